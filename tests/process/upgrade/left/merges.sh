#!/bin/bash
# Release 0.4 leaves snapshots with data, and merges that it has begun, with replicas and with erasure coding.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need curl nbdcopy
release_start d7b88dc7 --size 256M
shows() { api "$1" | jq -e "$2" >/dev/null; }
await_merges() { until_true 60 shows jobs 'all(.kind != "merge")' || fail "merges do not end"; }

# Writes random runs of blocks to the image and to its model, which is a file of the same name.
change() { # IMAGE
    local i block count
    rm -f "$dir/runs"
    truncate -s 16M "$dir/runs" "$dir/$1"
    for ((i = 0; i < 12; i++)); do
        block=$((RANDOM % 3584)) count=$((1 + RANDOM % (i % 2 ? 8 : 512)))
        dd if=/dev/urandom of="$dir/runs" bs=4K seek=$block count=$count conv=notrunc status=none
        dd if="$dir/runs" of="$dir/$1" bs=4K skip=$block seek=$block count=$count conv=notrunc status=none
    done
    nbdcopy --destination-is-zero "$dir/runs" "$(of 0 nbd)/$1"
}
match_models() { # SUFFIX...
    local image suffix
    for image in default coded; do
        for suffix in "$@"; do
            nbdcopy "$(of 1 nbd)/$image$suffix" - | cmp - "$dir/$image$suffix" || fail "$image$suffix has changed"
        done
    done
}
delete() { for image in default coded; do cli snapshot delete "$image@$1"; done; } # SNAPSHOT

RANDOM=1
cli pool create coded --ec 2+1 --pgs 8
for image in default coded; do
    cli image create $image 16M --pool $image
    for snapshot in a b c d; do
        change $image
        cli snapshot create $image@$snapshot
        cp "$dir/$image" "$dir/$image@$snapshot"
    done
    change $image
done
delete a # the pause usually stops these merges halfway
cli jobs pause merge
delete c

upgrade
shows jobs 'map(select(.kind == "merge")) | length >= 2' || fail "no merges are pending"
cli jobs resume merge
await_merges
match_models @b @d ""
delete d
delete b
await_merges
match_models ""
shows meta '.layer == []' || fail "layers are left"
