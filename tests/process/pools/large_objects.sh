#!/bin/bash
# Pools with objects of more than 1 MiB: they lie on one disk, and holes, zeros, differences and splits are as in any pool.
#
#   tests/process/pools/large_objects.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-img qemu-io

demo_start --size 512M
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }
objects() { for i in 0 1 2; do "$skerry" --admin "$(of $i admin)" -o json osd list | jq '[.[].objects] | add'; done; }
write() { for to in "$dir/data" "$(of 0 nbd)/$pool"; do qemu-io -f raw "$@" "$to" >/dev/null; done; }
same() { qemu-img compare -q -f raw -F raw "$dir/data" "$(of 0 nbd)/$pool" || fail "$pool: not what was written: $1"; }
data_of() { qemu-img map -f raw --output json "$(of 0 nbd)/$pool" | jq -c 'map(select(.data) | [.start, .length] | map(. / 1048576))'; }

refused 2 "4 KiB to 32 MiB" "${ask[@]}" pool create none --object-size 64M
refused 2 "a power of two" "${ask[@]}" pool create none --object-size 3M

cli pool create single --replicas 1 --pgs 3 --object-size 4M >/dev/null
cli -o json pool show single | jq -e '.object_size_bytes == 4194304' >/dev/null || fail "pool show"
cli image create single 64M --pool single >/dev/null
objects >"$dir/before"
qemu-io -f raw -c "write 8M 4M" "$(of 0 nbd)/single" >/dev/null
more=$(objects | paste - "$dir/before" | awk '{ print $1 - $2 }' | sort -n | xargs)
[ "$more" = "0 0 4" ] || fail "4 MiB are not on one disk: $more"

cli config set pool.groups_max 128 >/dev/null
cli pool create copies --pgs 3 --object-size 4M >/dev/null
cli pool create shards --pgs 3 --object-size 8M --ec 2+1 >/dev/null
for pool in copies shards; do
    rm -f "$dir/data"
    truncate -s 1G "$dir/data"
    cli image create "$pool" 1G --pool "$pool" >/dev/null
    write -c "write -P 1 3M 10M" -c "write -P 2 101M 1M" -c "write -P 3 502M 3M" -c "write -P 4 1023M 1M"
    [ "$(data_of)" = "[[3,10],[101,1],[502,3],[1023,1]]" ] || fail "$pool: data is said to be at $(data_of)"
    write -c "write -z -u 7M 700M"
    [ "$(data_of)" = "[[3,4],[1023,1]]" ] || fail "$pool: after zeros, data is said to be at $(data_of)"
    write -c "write -P 5 20M 60M"
    cli pool set "$pool" --pgs 6 >/dev/null
    is_split() { cli -o json pool show "$pool" | jq -e '.pg_count == 6 and .pgs_whole == 6'; }
    until_true 120 is_split || fail "$pool is not split"
    same "after a split"
    cli image export "$pool" "$dir/$pool.raw" >/dev/null
    are_same_files "$dir/data" "$dir/$pool.raw" || fail "$pool: the export"
done

cli pool convert shards --replicas 2 >/dev/null
cli -o json pool show shards | jq -e '.object_size_bytes == 8388608' >/dev/null || fail "a conversion forgets the size"
same "after a conversion"
