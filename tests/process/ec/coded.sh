#!/bin/bash
# Erasure-coded pools as their users have them: images, files and objects while nodes die, a disk that is
# replaced, snapshots, the room that they take, and images read from the disks alone.
#
#   tests/process/ec/coded.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq fio qemu-img qemu-io python3

demo_start --nodes 5 --size 1G
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }
same() { qemu-img compare -q -f raw -F raw "$dir/$1" "$(of 0 nbd)/$2" || fail "$2 is not what was written: $3"; }

# ---- A library that computes wrongly ----

cc -shared -fPIC -o "$dir/wrong.so" "$(dirname "$0")/wrong_coding.c" -lisal
wrong=(env LD_PRELOAD="$dir/wrong.so" ASAN_OPTIONS=verify_asan_link_order=0 "$skerry" --dir "$(of 0 dir)")
refused 1 "fails its self-test" "${wrong[@]}" node
refused 1 "fails its self-test" "${wrong[@]}" store export none "$dir/none" --output "$dir/export"

# ---- Pools ----

refused 2 "is not a valid erasure code" "${ask[@]}" pool create none --ec 4
refused 2 "2 to 16 data shards" "${ask[@]}" pool create none --ec 17+3
refused 2 "1 to 4 parity shards" "${ask[@]}" pool create none --ec 8+5
refused 2 "not both" "${ask[@]}" pool create none --ec 2+1 --replicas 3
refused 2 "min_size is 3 to 5" "${ask[@]}" pool create none --ec 3+2 --min-size 2
refused 1 "see classes and tags" "${ask[@]}" pool create none --ec 2+1 --class hhd
refused 1 "needs 6, one for each shard" "${ask[@]}" pool create none --ec 4+2
cli pool create wide --ec 3+2 --pgs 16 | grep -q "survives the loss of any 2 shards" || fail "it is not said what 3+2 survives"
says_spare() { cli status | tr -s '\n ' ' ' | has "shards at worst, $1 more may fail without loss (pool ${3:-[a-z]*}); $2 above min_size"; }
until_true 60 says_spare 2 1 wide || fail "status does not say how many shards are spare"
cli pool create narrow --ec 2+1 --pgs 16 | grep -q "one more bad disk" || fail "2+1 comes without a warning"
refused 2 "has a fixed number of shards" "${ask[@]}" pool set wide --replicas 4
refused 2 "pool convert wide" "${ask[@]}" pool set wide --replicas 3
cli -o json pool show wide | jq -e '.ec == "3+2" and .min_size == 4' >/dev/null || fail "pool show"

# ---- An image, its snapshot, and their room ----

head -c 48M /dev/urandom >"$dir/then"
cli image create kept 48M --pool wide >/dev/null
qemu-img convert -n -f raw -O raw "$dir/then" "$(of 0 nbd)/kept"
counted() {
    cli -o json df | jq -e --argjson n $((48 << 20)) 'any(.pools[]; .name == "wide" and
        .stored_bytes >= $n and .stored_bytes < 1.1 * $n and .used_bytes < 1.67 * .stored_bytes)'
}
until_true 30 counted || { cli df; fail "df does not say what is stored"; }
cli df | grep -q '^wide  *3+2 ' || fail "df does not show the code"
cli snapshot create kept@then >/dev/null
cp "$dir/then" "$dir/now"
for to in "$dir/now" "$(of 1 nbd)/kept"; do # parts of blocks, of rows and of objects
    qemu-io -f raw -c "write -P 1 512 1k" -c "write -P 2 20k 4k" -c "write -P 3 500k 3M" -c "write -z -u 8196k 2M" \
        -c "write -z 20M 12k" "$to" >/dev/null
done
same now kept "after a snapshot"
same "then" kept@then "after writes"
curl -sS "$(of 0 metrics)" | has '^skerry_client_shard_reads_total[^ ]* [1-9]' || fail "nothing is read from the shards themselves"

# ---- Files and objects ----

cli volume create files --pool wide >/dev/null
cli export add files 127.0.0.1 --squash none --any-port >/dev/null
cli volume delete s3 --yes >/dev/null
cli volume create s3 --buckets --pool wide >/dev/null
gateways() { # put|get: a file and an object
    PYTHONDONTWRITEBYTECODE=1 timeout 120 python3 "$(dirname "$0")/coded.py" "$1" "$dir/demo" "$dir/then" ||
        fail "files and objects: $1"
}
gateways put

# ---- Nodes die ----

cli image create busy 128M --pool narrow >/dev/null
fio_start "$(of 0 nbd)/busy" 20
warns() { cli -o json status | jq -e 'any(.checks[]; .code == "NO_PARITY" and (.message | endswith("pool narrow")))'; }
for i in 3 4; do
    cli image set busy --iops none >/dev/null # so that the kill meets a full queue
    sleep 2
    node_kill $i
    until_true 60 cli image set busy --iops 400 || fail "the load is not limited"
    same now kept "without node $i"
    until_true 30 warns || fail "health does not say that 2+1 has no parity left"
    says_spare 0 0 || fail "status counts a dead node's shards as spare"
    node_restart $i
    until_true 120 is_whole 0 || { cli status; fail "not whole after node $i is back"; }
done
fio_stop
cli image set busy --iops none >/dev/null
fio_end 2

# ---- Small writes that follow each other go together ----

for size in 4k 6k; do
    fio --name=stream --thread --ioengine=nbd --uri="$(of 0 nbd)/busy" --rw=write --bs=$size --iodepth=64 --size=6M \
        --verify=crc32c --verify_state_save=0 >"$dir/stream.log" 2>&1 || fail "writes of $size in sequence"
done
curl -sS "$(of 0 metrics)" | has '^skerry_client_joined_writes_total.* [1-9][0-9][0-9]' || fail "hardly any writes were joined"

# ---- Two disks are lost for good, one after the other ----

for i in 1 2; do
    node_kill $i
    rm "$(of $i dir)/disk" "$(of $i dir)"/osd/*
    node_restart $i
    until_true 60 cli osd remove "osd.$((i + 1))" --lost --yes || fail "the disk of node $i is not given up"
    until_true 60 "$skerry" --admin "$(of $i admin)" disk add "$(of $i dir)/disk" --size 1G || fail "no new disk"
    until_true 120 is_whole 0 || { cli status; fail "not whole with a new disk in node $i"; }
done
until_true 120 is_placed 0 || fail "shards do not come to where they are to be"
gateways get

# ---- A bad block, while no parity is left: its row is lost, and nothing else ----

cli pool create bare --ec 4+1 --pgs 1 >/dev/null
cli image create marked 1M --pool bare >/dev/null
python3 -c 'print("".join(("block %4d " % i).ljust(4096, "x") for i in range(256)), end="")' >"$dir/marked"
qemu-img convert -n -f raw -O raw "$dir/marked" "$(of 0 nbd)/marked"
read -r -a holders < <(cli meta dump | jq -r '.pg[-1].holders | map(tostring) | join(" ")')
node_of() { cli -o json osd list | jq -r ".[] | select(.id == $1) | .node | ltrimstr(\"n\") | tonumber - 1"; }
spoiled=$(node_of "${holders[0]}") gone=$(node_of "${holders[1]}")
[ "$gone" != 0 ] || gone=$(node_of "${holders[2]}")
node_kill "$gone"
qemu-io -f raw -c "write -P 5 256k 4k" "$(of 0 nbd)/marked" >/dev/null # so that its shard is made again
qemu-io -f raw -c "write -P 5 256k 4k" "$dir/marked" >/dev/null
rot "$spoiled" "block    0 xxx"
refused 1 "Input/output error" qemu-io -f raw -c "read 0 4k" "$(of 0 nbd)/marked"
node_restart "$gone"
until_true 180 is_whole 0 || { cli status; fail "a lost row keeps a shard out"; }
refused 1 "Input/output error" qemu-io -f raw -c "read 0 4k" "$(of 0 nbd)/marked"
head -c 64k "$dir/marked" >"$dir/rows"
qemu-img convert -n -f raw -O raw "$dir/rows" "$(of 0 nbd)/marked"
same marked marked "after a lost row was written anew"
until_true 120 is_placed 0 || fail "shards do not come home"

# ---- Parity that a write is to change is bad: it is made anew. If the rest of its row is bad too, the write fails ----

cli pool create changed --ec 2+1 --pgs 1 >/dev/null
cli image create changed 1M --pool changed >/dev/null
python3 -B "$(dirname "$0")/coded_rows.py" make "$dir/changed"
qemu-img convert -n -f raw -O raw "$dir/changed" "$(of 0 nbd)/changed"
spoil() { python3 -B "$(dirname "$0")/coded_rows.py" spoil "$@" "$dir"/demo/n*/disk || fail "no such block: $*"; }
own=$(cli meta dump | jq '.pg[-1] | .primary as $p | .holders | index($p)') # the primary reads its own old data
spoil 0 2
for to in "$dir/changed" "$(of 0 nbd)/changed"; do qemu-io -f raw -c "write -P 6 $((own * 16))k 4k" "$to" >/dev/null; done
spoil 0 $((1 - own))
same changed changed "from parity that was made anew"
spoil 80 2
spoil 80 "$own"
for to in "$dir/changed" "$(of 0 nbd)/changed"; do
    qemu-io -f raw -c "write -P 8 $((640 + own * 16))k 4k" "$to" >/dev/null || fail "a lost block cannot be written anew"
done
spoil 40 2
spoil 40 $((1 - own))
refused 1 "Input/output error" timeout 60 qemu-io -f raw -c "write -P 7 $((320 + own * 16))k 4k" "$(of 0 nbd)/changed"
head -c 352k "$dir/changed" >"$dir/rows"
qemu-img convert -n -f raw -O raw "$dir/rows" "$(of 0 nbd)/changed"
same changed changed "after a write that could not change its parity"

# ---- From any three disks, the new ones among them ----

# All at once: a node that saw another one go would take its shards for old ones.
all=()
for i in 0 1 2 3 4; do all+=("$(node_pid "$(of $i dir)")"); done
kill -STOP "${all[@]}"
for i in 0 1 2 3 4; do node_kill $i; done

export_from() { # IMAGE NODE...
    local disks=() i
    for i in "${@:2}"; do disks+=("$(of "$i" dir)/disk"); done
    rm -f "$dir/export"
    "$skerry" store export "$1" "${disks[@]}" --dir "$(of 0 dir)" --output "$dir/export" >"$dir/export.out" 2>&1
}
for three in "0 1 2" "1 2 4"; do
    # shellcheck disable=SC2086
    { export_from kept $three && cmp "$dir/now" "$dir/export"; } || fail "the image from disks $three"
done
{ export_from kept@then 2 3 4 && cmp "$dir/then" "$dir/export"; } || fail "the snapshot from the disks"
! export_from kept 1 2 || fail "two disks are said to be enough"
