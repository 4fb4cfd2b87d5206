#!/bin/bash
# Changes that wait at a node without quorum spare whatever has taken their subject's name meanwhile.
#
#   tests/process/admin/reused_names.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 256M
first=$(of 0 admin) third=$(of 2 admin)
cli() { "$skerry" --admin "$first" -o json "$@"; }
run_each() { xargs -L 1 "$skerry" --admin "$1" >/dev/null; }
signal() { for node in "${@:2}"; do kill "-$1" "$(node_pid "$(of "$node" dir)")"; done; }
is_current() { cli status | jq -e '.raft.voters == 3'; }
third_is_down() { cli osd list | jq -e 'any(.up | not)'; }
inventory() { cli meta dump | jq -c '[.image, .volume, .snapshot, .export, .trash | map([.id, .name, .size_bytes, .read_only])]'; }
until_true 30 is_current || fail "the cluster is not complete"

creations='image create the-disk 2M
snapshot create the-disk@s
volume create the-files
export add the-files 127.0.0.9'
changes='image set the-disk --access read
image set the-disk --access write
snapshot create the-disk@t volume:the-files@t
snapshot rollback the-disk@s --yes
snapshot delete the-disk@s
image close the-disk
volume set the-files --size 1G
volume set the-files --labels a
export add the-files 127.0.0.8
export remove the-files 127.0.0.9
volume delete the-files --yes --any-order
image delete the-disk --yes'

# Commands carry references, so they cannot go astray in Raft either. Events have a space before the name, and
# commands about one snapshot have its image's name beside its id. A command's origin, a number and six strings, is only logged.
origin='origin\x97.(?:(?:[\xa0-\xc0]|\xd9.)[ -~]*){6}'
names_in_log() { grep -raoP "$origin(*SKIP)(*FAIL)|(?<! )the-(disk|files)" "$(of 0 dir)/raft" | wc -l; }
export LC_ALL=C
run_each "$first" <<<"$creations"
count=$(names_in_log)
[ "$count" -gt 0 ] || fail "the Raft log cannot be searched"
grep -v '@s' <<<"$changes" | run_each "$first"
names_sent=$(($(names_in_log) - count))

run_each "$third" <<<"$creations
image create unchanged 1M"
signal STOP 2
until_true 60 third_is_down || fail "a frozen node stays up"
sleep 4 # until its connections are closed, or it would find the news in their buffers
run_each "$first" <<<"image delete the-disk --yes
volume delete the-files --yes
$creations
image create unheard-of 1M"
before=$(inventory)

signal STOP 0 1
signal CONT 2
requests=()
while read -ra words; do
    dir=$(mktemp -d -p "$dir") refused 6 'the name may have been reused while the request waited' \
        "$skerry" --admin "$third" -o json "${words[@]}" &
    requests+=($!)
done <<<"$changes
image resize the-disk 1M --shrink
image delete the-disk --yes --now
volume delete the-files --yes
image delete unheard-of --yes
trash purge the-disk --yes"
printf '%s\n' unchanged unheard-of | xargs -P 2 -L 1 "$skerry" --admin "$third" image set --iops 5 >"$dir/harmless.out" 2>&1 &
unambiguous=$!
sleep 3.5
if "$skerry" --admin "$third" meta dump | has unheard-of; then fail "the node was not cut off"; fi
signal CONT 0 1
accepted=0
for request in "${requests[@]}"; do wait "$request" || accepted=$((accepted + 1)); done

[ "$(inventory)" = "$before" ] || fail "a queued request has changed a namesake: $before became $(inventory)"
[ "$accepted" = 0 ] || fail "$accepted queued requests were not refused"
wait "$unambiguous" || fail "a queued request fails although its name was not reused"
[ "$names_sent" = 0 ] || fail "$names_sent names were sent through Raft"
run_each "$third" <<<"image delete the-disk --yes"
demo_stop
