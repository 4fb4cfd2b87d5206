#!/bin/bash
# Scrub repairs replicas and shards of an object that is written without a pause.
#
#   tests/process/disks/scrub_busy.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io qemu-img

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
repaired() { "$skerry" --admin "$(of "$1" admin)" -o json osd list | jq 'map(select(.scrub != null))[0].repaired_objects'; }
all_are_repaired() { [ $(($(repaired 0) + $(repaired 1) + $(repaired 2))) -ge 4 ]; }

cli pool create coded --ec 2+1 --pgs 1 >/dev/null
until_true 60 is_whole 0 || fail "the new pool is not whole"
writers=()
for pool in default coded; do
    cli image create $pool 1M --pool $pool >/dev/null
    for block in $(seq 0 31); do
        printf '%-4096s' "$pool block $block."
    done >"$dir/data"
    qemu-io -f raw -c "write -s $dir/data 0 128k" "$(of 0 nbd)/$pool" >/dev/null
    # A step of the image's size writes one block again and again.
    timeout 200 qemu-img bench -f raw -w --pattern 1 -c 100000000 -d 8 -o 124k -s 4k -S 1M "$(of 0 nbd)/$pool" &>/dev/null &
    writers+=($!)
done

# Two disks of each pool, so at least one is not the primary. The two shards are damaged in different stripes.
rot 0 "default block 0."
rot 1 "default block 1."
for i in 0 1 2; do
    for block in 0 5; do
        (rot $i "coded block $block.") &>/dev/null || true
    done
done
cli config set scrub.period 1m >/dev/null
until_true 150 all_are_repaired || fail "repaired objects: $(repaired 0), $(repaired 1), $(repaired 2)"
for writer in "${writers[@]}"; do
    kill "$writer" || fail "a writer has stopped"
done
echo "scrub_busy: all is well"
