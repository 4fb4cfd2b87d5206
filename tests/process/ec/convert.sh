#!/bin/bash
# A pool goes from copies to a code and back, while a client writes, and the command and all nodes are killed.
# Every byte of its images and snapshots is compared, and all that was said of them.
#
#   tests/process/ec/convert.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need qemu-io qemu-img jq

demo_start --size 1G
sk=("$skerry" --admin "$(of 0 admin)")
nbd=$(of 1 nbd)
cli() { "${sk[@]}" "$@"; }
quiet() { cli "$@" >"$dir/quiet.out" 2>&1 || fail "$*"; }
both() { # IMAGE COMMAND...: in the cluster, and in a file
    local image=$1 command commands=() target
    shift
    for command in "$@"; do commands+=(-c "$command"); done
    for target in "$nbd/$image" "$dir/$image.raw"; do
        qemu-io -d unmap -f raw "${commands[@]}" "$target" >"$dir/io.out" 2>&1 || fail "$target: $*"
    done
}
make_image() {
    quiet image create "$1" "$2" --pool p
    truncate -s "$2" "$dir/$1.raw"
}
snapshot() {
    quiet snapshot create "$1"
    cp --sparse=always "$dir/${1%@*}.raw" "$dir/$1.raw"
}
said() { # but for what a conversion is to change
    cli -o json image list | jq 'map(del(.id, .epoch, .writer, .used_bytes, .own_bytes,
        .object_size_bytes)) | sort_by(.name)'
    cli -o json image show small | jq .allowed
    cli -o json snapshot list | jq 'map(del(.own_bytes)) | sort_by(.name)'
    cli -o json pool list | jq 'map({name, class, tags, domain, quota_bytes, conversion}) | sort_by(.name)'
}
is_as_before() { # CODE
    local file name
    for file in "$dir"/*.raw; do
        name=$(basename "$file" .raw)
        qemu-img compare -f raw -F raw "$file" "$nbd/$name" >/dev/null || fail "$name differs with $1"
    done
    said | diff "$dir/said" - >&2 || fail "something else has changed with $1"
    [ "$(cli -o json pool show p | jq -r '.ec // .replicas')" = "$1" ] || fail "the pool does not have $1"
    cli meta dump | jq -e '.image | all(.name | startswith("@copy") | not)' >/dev/null || fail "a copy is left"
}
is_open() { cli -o json client list big | jq -e 'length > 0'; }
is_closed() { ! is_open; }
open_big() { # its commands come from file 7
    rm -f "$dir/commands"
    mkfifo "$dir/commands"
    qemu-io -f raw "$nbd/big" <"$dir/commands" >"$dir/writer.out" 2>&1 &
    writer=$!
    pids+=("$writer")
    exec 7>"$dir/commands"
    until_true 30 is_open || fail "the writer does not come"
}
close_big() {
    exec 7>&-
    wait "$writer" || fail "the writer got an error"
    until_true 30 is_closed || fail "the writer does not go"
}

for osd in 1 2 3; do quiet osd set "osd.$osd" --class ssd --tag blue; done
quiet pool create p --class ssd --tag blue --domain osd --quota 600M --pgs 8
make_image small 8M
both small "write -P 1 0 8M"
snapshot small@wide
quiet image resize small 4M --shrink
truncate -s 4M "$dir/small.raw"
until_true 30 cli snapshot create small@narrow || fail "no snapshot after a cut"
cp "$dir/small.raw" "$dir/small@narrow.raw"
quiet image resize small 6M
truncate -s 6M "$dir/small.raw"
both small "write -P 2 5M 700" "write -z -u 1M 1M"
quiet image set small --access read --protect on --labels team=web --description "a small one" --iops 90000
quiet image allow small 127.0.0.0/8
quiet image lock small 127.0.0.1
make_image big 128M
head -c 1000003 /dev/urandom >"$dir/noise"
both big "write -s $dir/noise 0 30M" "write -s $dir/noise 30M 30M" "write -P 5 100M 3000"
snapshot big@one
both big "write -P 6 5M 1M" "write -z -u 20M 2M"
snapshot big@two
quiet snapshot rollback big@one --yes
cp "$dir/big@one.raw" "$dir/big.raw"
both big "write -P 7 25000000 700" "write -z -u 40M 300k"
quiet image set big --writers many

# What is refused, before anything is changed.
convert=("${sk[@]}" pool convert p)
refused 2 'give exactly one of' "${convert[@]}"
refused 2 'is not a valid erasure code' "${convert[@]}" --ec two
refused 2 'at least 2 data shards' "${convert[@]}" --ec 1+1
refused 2 'skerry pool set p --replicas 2' "${convert[@]}" --replicas 2
refused 3 'no pool' "${sk[@]}" pool convert q --ec 2+1
refused 1 '6 failure domains' "${convert[@]}" --ec 4+2
quiet image clone big@one child
refused 6 'add --flatten' "${convert[@]}" --ec 2+1
quiet image delete child --yes
refused 6 'child in the trash' "${convert[@]}" --ec 2+1
quiet trash purge child --yes
said >"$dir/said"
grep -q '127.0.0.0/8' "$dir/said" || fail "rules are not compared"
refused 0 'needs up to .* MiB' "${convert[@]}" --ec 2+1 --dry-run
"${convert[@]}" --ec 2+1 --dry-run -o json | jq -e '.dry_run and .needs_bytes > 1048576' >/dev/null ||
    fail "--dry-run does not tell a program what is needed"
is_as_before 3

# It runs in short steps until a part of a snapshot of big is copied. If it is past that, it is given up, and tried again.
is_half_way() { cli meta dump | jq -e '.note | any((.copy_done | tonumber) > 8388608)' >/dev/null; }
try_half_way() {
    "${convert[@]}" "$@" >"$dir/convert.out" 2>&1 7>&- &
    tool=$!
    pids+=("$tool")
    while sleep 0.03 && kill -STOP "$tool" 2>/dev/null; do
        is_half_way && return 0
        kill -CONT "$tool" 2>/dev/null || true
    done
    quiet pool convert p --cancel
    return 1
}
stop_half_way() { # OPTION...
    open_big
    for _ in $(seq 20); do
        try_half_way "$@" && close_big && return 0
    done
    fail "it is never seen half-way"
}
stop_half_way --ec 2+1
{ kill -KILL "$tool" && wait "$tool"; } 2>/dev/null && fail "it was not killed"
for i in 0 1 2; do node_kill $i; done
for i in 0 1 2; do node_restart $i; done
until_true 60 is_whole 0 || fail "the cluster does not come back"
for command in "pool show p" "pool list" jobs status; do
    # shellcheck disable=SC2086
    cli $command | tr -s ' \n' ' ' | grep -q 'from pool p to pool p.new: 1 of 2 images and volumes to go.*convert p --resume' || fail "$command does not tell of it"
done
[ "$(cli pool convert p --ec 2+1 --dry-run | grep -c '^  ')" = 1 ] || fail "--dry-run does not name what is left"
refused 4 'skerry pool convert p --ec 2+1' "${convert[@]}" --replicas 3
refused 2 'being converted' "${sk[@]}" pool delete p.new

# It goes on beside a writer, and leaves that image for later. All that was written until then arrives.
open_big
for n in $(seq 300); do echo "write -P $((n % 250 + 1)) $((n * 7 % 250 * 524288 + n)) 20k"; done >"$dir/load"
head -n 200 "$dir/load" >&7
cli image rename big large --force >/dev/null # its client knows it by the old name
refused 8 'large: client .* has it open' "${convert[@]}" --ec 2+1
grep -q 'going on at byte' "$dir/refused.out" || fail "it began anew"
cli image rename large big --force >/dev/null
writers_node=$(node_pid "$(of 1 dir)")
kill -STOP "$writers_node"
cli pool convert p --ec 2+1 --dry-run >"$dir/dry.out" 2>&1 || true
kill -CONT "$writers_node"
grep -q 'big: client .* (nbd) has it open' "$dir/dry.out" || fail "a silent node has no clients: $(cat "$dir/dry.out")"
until_true 60 is_whole 0 || fail "the cluster is not whole after a pause"
tail -n 100 "$dir/load" >&7
close_big
qemu-io -f raw "$dir/big.raw" <"$dir/load" >/dev/null
quiet pool convert p --ec 2+1
is_as_before 2+1
refused 0 'nothing to convert' "${convert[@]}" --ec 2+1

# It is given up after small has moved.
open_big
refused 8 'have not moved yet: 1' "${convert[@]}" --replicas 3
close_big
refused 0 'move back' "${convert[@]}" --cancel
is_as_before 2+1

# A clone gets all that it shows.
quiet image clone big@two child --writers turns
cp "$dir/big@two.raw" "$dir/child.raw"
both child "write -P 3 21M 5000"
said | sed 's/"clone_of": "big@two"/"clone_of": null/' >"$dir/said"
mkfifo "$dir/export"
"${sk[@]}" image export big - >"$dir/export" 2>"$dir/export.out" &
pids+=("$!")
exec 8<"$dir/export"
head -c 1 <&8 >/dev/null
refused 8 'big: client .* (tool) has it open' "${convert[@]}" --replicas 3 --flatten
cat <&8 >/dev/null
wait "${pids[-1]}" || fail "a conversion breaks an export"
quiet pool convert p --replicas 3 --flatten
is_as_before 3

# With a node dead, three copies have one to spare, and 2+1 has none: the images stay until the node is back.
stop_half_way --ec 2+1
node_kill 2
kill -CONT "$tool"
until_true 60 grep -q 'waiting: the new pool lacks' "$dir/convert.out" || fail "it does not wait for the node"
[ "$(cli -o json image show big | jq -r .pool)" = p ] || fail "an image has moved to a pool without parity"
is_an_event() { cli events | has 'pool p is being converted'; }
until_true 30 is_an_event || fail "events say nothing of it: $(cli events)"
node_restart 2
wait "$tool" || fail "the conversion ended with $? when the node was back"
until_true 60 is_whole 0 || fail "the cluster does not become whole"
is_as_before 2+1

# A client comes and goes after the conversion has taken its snapshot.
stop_half_way --replicas 3
own=$(cli -o json snapshot list | jq -er 'map(select(.snapshot | startswith("pool-convert."))) | last | .name')
both "${own%@*}" "write -P 8 127M 1M" "write -z -u 0 1M" "write -P 9 2000001 77"
refused 2 'reserved for .pool convert.' "${sk[@]}" snapshot create big@pool-convert.1
for source in "${own%@*}" "$own"; do
    quiet image copy "$source" aside --snapshots --pool default
    qemu-img compare -f raw -F raw "$nbd/$source" "$nbd/aside" >/dev/null || fail "a copy of $source differs"
    for name in $(cli -o json snapshot list aside | jq -r '.[].name'); do
        [[ $name != *pool-convert* ]] || fail "a copy has the conversion's snapshot"
        quiet snapshot delete "$name"
    done
    quiet image delete aside --now --yes
done
kill -CONT "$tool"
wait "$tool" || fail "the conversion back ended with $?"
is_as_before 3
echo "a pool that was converted there and back has every byte, snapshot and setting"
