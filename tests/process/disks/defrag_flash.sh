#!/bin/bash
# SSDs rejoin the replicas, shards and snapshot layers that a client finds scattered, with little index memory and
# after a node was killed amid its moves. The data stays what it was.
#
#   tests/process/disks/defrag_flash.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq curl fio qemu-img fallocate

objects=128 # of an image
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
metric() { curl -sS "${urls[@]}" | awk "/^skerry_osd_$1{/ { sum += \$2 } END { print sum + 0 }"; }
overwrite() {
    fio --name=scatter --ioengine=nbd --uri="$nbd/$1" --rw=randwrite --bs=4k --iodepth=32 --size=16M --io_size="$2" \
        --randrepeat=0 --refill_buffers >"$dir/fio.out"
}
copy() { qemu-img convert -f raw -O raw "$nbd/$1" "$dir/$2"; }
has_moved() { [ "$(metric defragmented_bytes_total)" -gt 0 ]; }
is_at_rest() { [ "$(metric defragmenting)" = 0 ]; }

# Reads the image, and prints how many device reads an object took.
verify() {
    local before
    before=$(metric read_transfers_total)
    copy "$1" now || fail "$1 cannot be read"
    cmp "$dir/$1.data" "$dir/now" >&2 || fail "$1 has other data than before"
    echo $((($(metric read_transfers_total) - before) / objects))
}

demo_start --size 256M
demo_stop
for i in 0 1 2; do
    fallocate -l 256M "$(disk_of $i)" # a sparse file is left alone
    printf '\n[disk]\ndiscard = off\n' >>"$(of $i dir)/node.conf"
done
demo_start --size 256M
nbd=$(of 0 nbd) urls=("$(of 0 metrics)" "$(of 1 metrics)" "$(of 2 metrics)")
for osd in 1 2 3; do cli osd set "osd.$osd" --class ssd >/dev/null; done
cli config set disk.memory 64K >/dev/null
cli config set disk.defrag_wear off >/dev/null
cli config set read.near_max off >/dev/null # so that each pass reads the same replicas
cli pool create coded --ec 2+1 --pgs 8 >/dev/null
cli image create plain 16M >/dev/null
cli image create layered 16M >/dev/null
cli image create shards 16M --pool coded >/dev/null
for image in plain layered shards; do overwrite $image 16M; done
cli snapshot create layered@before >/dev/null
overwrite layered 4M
for image in plain layered shards; do
    copy $image $image.data
    [ "$(verify $image)" -ge 20 ] || fail "$image is not scattered"
done
has_moved && fail "data is moved although disk.defrag_wear is off"

cli config set disk.defrag_wear 5% >/dev/null
reads_and_moves() { verify plain && has_moved; }
until_true 60 reads_and_moves || fail "nothing is moved"
node_kill 1
node_restart 1
until_true 90 is_whole 0 || fail "not whole after the kill"
until_true 30 curl -fsS "${urls[1]}" || fail "no metrics after the kill"

# Primaries may still return to the node, so one pass need not be enough.
is_rejoined() { verify "$1" >/dev/null && until_true 60 is_at_rest && [ "$(verify "$1")" -le "$2" ]; }
until_true 120 is_rejoined plain 1 || fail "a replica takes $(verify plain) reads"
until_true 120 is_rejoined layered 3 || fail "two layers take $(verify layered) reads"
until_true 120 is_rejoined shards 2 || fail "two shards take $(verify shards) reads"
[ "$(metric crc_errors_total)" = 0 ] || fail "checksum errors"
echo "$(($(metric defragmented_bytes_total) >> 20)) MiB were moved"

node_kill 1
demo_stop
for i in 0 1 2; do "$skerry" store check "$(disk_of $i)" >"$dir/check.out" || fail "disk $i is not sound"; done
