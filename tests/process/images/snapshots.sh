#!/bin/bash
# Snapshots and clones, as their users have them: what they hold, what is written meanwhile, and the room they take.
#
#   tests/process/images/snapshots.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need qemu-io qemu-img jq

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create vm 256M >/dev/null
cli image create data 64M >/dev/null

# io EXPORT COMMAND...: through another node than the commands.
io() {
    local export=$1 command commands=()
    shift
    for command in "$@"; do commands+=(-c "$command"); done
    qemu-io ${read_only:+-r} -d unmap -f raw "${commands[@]}" "$(of 1 nbd)/$export" >"$dir/io.out" 2>&1 &&
        ! grep -q 'Pattern verification failed' "$dir/io.out"
}
must() { io "$@" || { cat "$dir/io.out" >&2; fail "$*"; }; }
look() { read_only=1 must "$@"; }
used() {
    local i
    for i in 0 1 2; do
        "$skerry" --admin "$(of $i admin)" -o json osd list | jq 'map(.used_bytes // 0) | add'
    done | jq -s 'add / 3 / 1048576 | floor'
}
holds() { [ "$(used)" = "$1" ]; }
expect() { until_true 30 holds "$1" || fail "each disk holds $(used) MiB instead of $1: $2"; }

# MiB used, and of them its own
room_of() { cli -o json image show "$1" | jq -r '[.used_bytes, .own_bytes] | map(. / 1048576) | join(" ")'; }
takes() { [ "$(room_of "$1")" = "$2" ] || fail "$1 takes $(room_of "$1") MiB instead of $2"; }

must vm "write -P 1 0 16M"
must data "write -P 11 0 4M"
takes vm "16 16"
# Who has it open.
qemu-io -f raw -c "write 0 64k" -c "sleep 20000" "$(of 1 nbd)/data" >/dev/null 2>&1 &
client=$!
pids+=("$client")
is_listed() { cli -o json client list data | jq -e 'length == 1 and .[0].writer and .[0].node == "n2" and .[0].written_bytes == 65536'; }
until_true 15 is_listed || fail "the client is not listed: $(cli client list)"
cli image show data | grep -q '^127.0.0.1:.* data .* n2 ' || fail "image show does not name the client"
kill "$client"
nobody() { [ "$(cli -o json client list)" = "[]" ]; }
until_true 10 nobody || fail "a client that has gone is listed"
must data "write -P 11 0 64k"

cli snapshot create vm@one data@one >/dev/null || fail "two images at one moment"
must vm "write -P 2 0 8M" "write -z -u 8M 1M"
look vm@one "read -P 1 0 16M"
look data@one "read -P 11 0 4M"
must vm "read -P 2 0 8M" "read -P 0 8M 1M" "read -P 1 9M 7M"
read_only='' io vm@one "write -P 9 0 4k" && fail "a snapshot was written to"
qemu-img info "$(of 2 nbd)/vm@one" | grep -q '256 MiB' || fail "qemu-img does not know the snapshot"
cli snapshot create vm@one >/dev/null 2>&1 && fail "two snapshots of one name"
refused() { # WORDS COMMAND...: what the refusal has to say
    local words=$1
    shift
    cli "$@" >"$dir/refused" 2>&1 && fail "not refused: $*"
    grep -qF -- "$words" "$dir/refused" || { cat "$dir/refused" >&2; fail "$* does not say: $words"; }
}
refused "skerry snapshot delete vm@one" image delete vm --yes --now

cli image clone vm@one twin >/dev/null || fail "no clone"
must twin "read -P 1 0 16M" "write -P 3 4M 1M" "read -P 1 0 4M" "read -P 3 4M 1M" "read -P 1 5M 11M"
look vm@one "read -P 1 0 16M"
must vm "read -P 2 0 8M"
takes twin "17 1"
[ "$(cli -o json snapshot list | jq -c 'map([.name, .own_bytes / 1048576]) | sort')" = \
    '[["data@one",4],["vm@one",16]]' ] || fail "$(cli snapshot list)"

cli snapshot create vm@two >/dev/null
must vm "write -P 4 0 1M"
cli snapshot rollback vm@two >/dev/null 2>&1 && fail "a rollback without --yes"
cli snapshot rollback vm@two --yes >/dev/null || fail "no rollback"
must vm "read -P 2 0 8M" "read -P 0 8M 1M" "read -P 1 9M 7M"

cli image resize data 128M >/dev/null || fail "an image does not grow"
must data "write -P 12 100M 1M" "read -P 12 100M 1M" "read -P 11 0 4M" "write -z -u 100M 1M"
qemu-img info "$(of 2 nbd)/data@one" | grep -q ' 64 MiB' || fail "the snapshot has grown"
cli image rename data logs >/dev/null || fail "no other name"
must logs "read -P 11 0 4M"
cli image rename logs data >/dev/null

# In any order; what only they had is given back, and everything else stays.
cli snapshot delete vm@one >/dev/null || fail "a snapshot below a clone is not deleted"
must vm "read -P 2 0 8M" "read -P 0 8M 1M" "read -P 1 9M 7M"
must twin "read -P 1 0 4M" "read -P 3 4M 1M" "read -P 1 5M 11M"
must twin "discard 0 16M" "read -P 0 0 16M"
takes twin "16 0"
cli image delete twin --yes --now >/dev/null || fail "the clone is not deleted"
cli snapshot delete vm@two data@one >/dev/null || fail "two snapshots are not deleted at once"
[ "$(cli -o json snapshot list)" = "[]" ] || fail "snapshots are left: $(cli snapshot list)"
expect 19 "15 MiB of vm and 4 of data are left"
must vm "read -P 2 0 8M" "read -P 0 8M 1M" "read -P 1 9M 7M"
must data "read -P 11 0 4M"

# The trash: the name is free at once, the data is there until it is purged, also with a disk away.
cli image delete vm --yes | grep -q 'skerry trash restore vm' || fail "an image is not put in the trash"
io vm "read 0 4k" && fail "a deleted image serves"
cli image create vm 1M >/dev/null || fail "the name of a deleted image is not free"
cli image create gone 1M >/dev/null
cli image delete gone --yes >/dev/null
trashed() { [ "$(cli -o json df | jq '.pools[0].trash_bytes / 1048576 | floor')" = "$1" ]; }
until_true 20 trashed 15 || { cli df; fail "df does not show what is in the trash"; }
refused 'trash restore vm NEW-NAME' trash restore vm
cli trash restore vm old >/dev/null || { cli trash list; fail "a deleted image does not come back"; }
must old "read -P 2 0 8M" "read -P 0 8M 1M" "read -P 1 9M 7M"
cli image delete old --yes >/dev/null
cli image delete data --yes >/dev/null
cli pool set default --quota 10M >/dev/null # a slip
sleep 5
cli pool set default --quota none >/dev/null || fail "the quota stays"
expect 19 "the trash keeps what it has"
node_kill 2
cli trash purge --all >/dev/null 2>&1 && fail "purged without --yes"
cli trash purge --all --yes >/dev/null || fail "the trash is not purged"
[ "$(cli -o json trash list)" = "[]" ] || fail "something is left in the trash"
node_restart 2
expect 0 "everything is purged"

# What is trimmed gives its own room back at once, and that of the snapshot when this is deleted.
cli image create trims 64M >/dev/null
must trims "write -P 5 0 64M"
cli snapshot create trims@one >/dev/null || fail "no snapshot to trim over"
must trims "write -P 6 0 64M"
expect 128 "an image of 64 MiB and its snapshot are full"
must trims "discard 0 64M" "read -P 0 0 64M"
expect 64 "all of the image is trimmed, and the snapshot has its own"
look trims@one "read -P 5 0 64M"
must trims "write -P 7 1M 1M" "read -P 0 0 1M" "read -P 7 1M 1M" "read -P 0 2M 62M"
cli snapshot delete trims@one >/dev/null
expect 1 "the snapshot is deleted"
must trims "read -P 0 0 1M" "read -P 7 1M 1M" "read -P 0 2M 62M"
must trims "discard 0 64M"
expect 0 "an image without snapshots is trimmed"
cli image delete trims --yes --now >/dev/null

# What is set of an image holds on every node.
is_box() { cli -o json image show box | jq -e "$1" >/dev/null; }
cli image create box 64M --writers one >/dev/null
must box "write -P 5 0 4M" "write -P 6 40M 1M"
cli snapshot create box@whole >/dev/null
cli image set box --access read --protect on --labels team=web,env=test >/dev/null || fail "nothing can be set"
io box "write 0 4k" && fail "a read-only image was written to"
look box "read -P 5 0 4M"
for command in "image delete box --yes" "image resize box 32M --shrink" "snapshot rollback box@whole --yes"; do
    read -ra words <<<"$command"
    refused "skerry image set box --protect off" "${words[@]}"
done
cli image set box --protect off >/dev/null
refused "skerry image set box --access write" snapshot rollback box@whole --yes
cli image show box | grep -q '^labels *env=test,team=web$' || fail "image show has no labels"
cli image set box --access write --protect off --iops 20 >/dev/null
reads=() before=$(date +%s%3N)
for _ in $(seq 40); do reads+=("read 0 4k"); done
must box "${reads[@]}"
[ $(($(date +%s%3N) - before)) -ge 1500 ] || fail "40 requests at 20 a second took no time"
cli image set box --iops none >/dev/null

[ "$(cli image list --label team=web -o json | jq -r '.[].name')" = box ] || fail "an image is not found by its label"
[ "$(cli image list --label team -o json | jq length) $(cli image list --label team=we -o json | jq length)" = "1 0" ] ||
    fail "labels do not select"

# Each node knows what was done through another one a moment ago.
for k in 0 1 2 0 1 2; do
    "$skerry" --admin "$(of $k admin)" snapshot create "box@now$k" >/dev/null || fail "no snapshot is taken"
    "$skerry" --admin "$(of $(((k + 1) % 3)) admin)" snapshot delete "box@now$k" >/dev/null || fail "a node is behind"
done

# One host at a time.
qemu-io -f raw -c "write -P 5 0 64k" -c "sleep 30000" "$(of 1 nbd)/box" >/dev/null 2>&1 &
client=$!
pids+=("$client")
until_true 10 is_box '.host == "127.0.0.1" and .host_node == "n2"' || fail "nobody has the image: $(cli image show box)"
cli image unlock box >/dev/null 2>&1 && fail "an image that is open was unlocked"
must box "read -P 5 0 64k" # the same host
kill "$client"
until_true 10 is_box '.host == null' || fail "the image is not given back"
cli image lock box 10.9.9.9 >/dev/null || fail "an image cannot be locked"
io box "read 0 4k" && fail "another host was let in"
grep -q '10.9.9.9 has box since 20' "$dir/io.out" || { cat "$dir/io.out" >&2; fail "nobody says who has the image"; }
cli image unlock box >/dev/null || fail "an image cannot be unlocked"

# A smaller image has lost what was behind its end, and its snapshot has not.
cli image resize box 32M >/dev/null 2>&1 && fail "an image was cut without --shrink"
cli image resize box 32M --shrink >/dev/null || fail "an image does not shrink"
io box "read 40M 1M" && fail "something is behind the end"
until_true 20 cli image resize box 64M || fail "an image that was cut does not grow again"
must box "read -P 5 0 4M" "read -P 0 40M 1M"
look box@whole "read -P 6 40M 1M"

cli snapshot schedule box --every 1d --keep 3 >/dev/null
by_itself() { cli snapshot list box | grep -q '^box@auto-20'; }
until_true 15 by_itself || fail "no snapshot is taken by itself"
refused "skerry snapshot schedule box --every none && skerry snapshot delete box@whole box@auto-20" image delete box --yes --now

# An image takes its snapshots along into the trash, and has them when it is back.
cli image clone box@whole twin2 >/dev/null || fail "no clone"
refused "skerry image flatten twin2" image delete box --yes
cli image delete twin2 --yes --now >/dev/null
cli image delete box --yes >/dev/null || fail "an image with snapshots cannot be deleted"
[ "$(cli -o json snapshot list)" = "[]" ] || fail "snapshots of a deleted image are listed: $(cli snapshot list)"
cli -o json trash list | jq -e '.[] | select(.name == "box") | .snapshots >= 2' >/dev/null || fail "the trash does not say how many snapshots an image has: $(cli trash list)"
cli trash restore box >/dev/null || fail "an image with snapshots does not come back"
look box@whole "read -P 6 40M 1M"
cli image delete box --yes >/dev/null
cli trash purge box --yes >/dev/null || fail "an image is not purged with its snapshots"
[ "$(cli meta dump | jq '.snapshot | length')" = 0 ] || fail "snapshots of a purged image are left"

# A client that reconnects goes on when its image is restored.
cli image create back 1M >/dev/null
qemu-io --image-opts "driver=nbd,server.type=inet,server.host=127.0.0.1,server.port=$(of 1 nbd | sed 's/.*://'),export=back,reconnect-delay=60" \
    -c "write 0 64k" -c "sleep 6000" -c "write -P 7 64k 64k" >"$dir/back.out" 2>&1 &
client=$!
pids+=("$client")
is_open() { cli -o json client list back | jq -e 'length == 1 and .[0].writer' >/dev/null; }
until_true 5 is_open || fail "the client does not write"
cli image delete back --yes | has '^nbd .* back  *n2' || fail "nobody says who had the image open"
until_true 5 nobody || fail "a deleted image has a client: $(cli client list)"
cli trash restore back >/dev/null || fail "the image does not come back"
wait "$client" || { cat "$dir/back.out" >&2; fail "the client does not come back"; }
must back "read -P 7 64k 64k"

# A name may be another image's number.
number=$(cli -o json image create first 1M | jq -r .id)
cli image create "$number" 1M >/dev/null
for name in first "$number"; do cli image delete "$name" --yes >/dev/null; done
refused "and the number of another" trash purge "$number" --yes
cli trash purge "id:$number" --yes >/dev/null || fail "an image is not purged by its number"
cli trash restore "$number" >/dev/null || fail "the image of that name is gone"
echo "images, their snapshots and the trash hold what they should"
