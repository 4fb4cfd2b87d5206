#!/bin/bash
# Block status passes over terabytes of holes, and misses no block between them.
#
#   tests/process/nbd/sparse.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io qemu-img nbdinfo

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@" >/dev/null; }
write() { qemu-io -f raw -c "write $2 4k" "$(of 0 nbd)/$1" >/dev/null; }

# has_data_at EXPORT OFFSET...: and nowhere else, both for a client that takes many extents at once and for one that takes one.
has_data_at() {
    local uri found
    uri=$(of 0 nbd)/$1
    found=$(nbdinfo --map "$uri" | awk '$3 == 0 { print $1 }' | xargs)
    [ "$found" = "${*:2}" ] || fail "nbdinfo finds data of $1 at: $found"
    found=$(qemu-img map -f raw --output json "$uri" | jq '.[] | select(.data) | .start' | xargs)
    [ "$found" = "${*:2}" ] || fail "qemu-img finds data of $1 at: $found"
}

cli image create big 1T
has_data_at big
offsets=($(((1 << 30) - 4096)) $((3 << 30)) $(((500 << 30) + (129 << 20) + 8192)) $(((1 << 40) - 4096)))
for offset in "${offsets[@]}"; do write big "$offset"; done
cli snapshot create big@base
cli image clone big@base clone
write clone 4096
has_data_at big "${offsets[@]}"
has_data_at clone 4096 "${offsets[@]}"

cli pool create ec --ec 2+1
"$skerry" --dir "$(of 0 dir)" image copy big@base copy --pool ec >/dev/null
for offset in "${offsets[@]}"; do
    qemu-io -f raw -c "read -P 0xcd $offset 4k" "$(of 0 nbd)/copy" >/dev/null || fail "the copy lacks $offset"
done
[ "$(nbdinfo --map "$(of 0 nbd)/copy" | awk '$3 == 0 { print int($1 / 2^20) }' | uniq | wc -l)" = 4 ] || fail "the map of the copy"
demo_stop
