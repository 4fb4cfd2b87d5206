#!/bin/bash
# Disks of release 0.3 keep the state's copy current although they are full, and the cluster is recovered from them.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need qemu-io
release_start cd3ead54 --size 96M --nodes 2
io() { timeout 60 qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >"$dir/io.out" 2>&1; }
cli image create old 1M >/dev/null
io old "write -P 7 0 1M" || fail "no write"

upgrade
cli image create filler 1G >/dev/null
for at in $(seq 0 4 96); do
    io filler "write -P 8 ${at}M 4M" || break
done
grep -q "No space" "$dir/io.out" || fail "the disks are not full: $(cat "$dir/io.out")"
cli recovery-key create "$dir/key" >/dev/null
cli image create last 1M >/dev/null
io last "read -P 0 0 1M" || fail "no read" # so a disk has the image in its copy

for node in 0 1; do
    node_kill $node
    mv "$(disk_of $node)" "$dir/disk$node"
    rm -r "$(of $node dir)"
done
"$skerry" -o json recover --dir "$(of 0 dir)" --key "$dir/key" "$dir/disk0" "$dir/disk1" --yes |
    jq -e .exact >/dev/null || fail "the copy is outdated"
node_restart 0 "$skerry"
until_true 30 cli image show last || fail "the last image is missing"
"$skerry" --dir "$(of 0 dir)" -o json token create | jq -r .token |
    "$skerry" join - --dir "$(of 1 dir)" --name n2 --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join"
node_restart 1 "$skerry"
until_true 30 "$skerry" --admin "$(of 1 admin)" disk add "$dir/disk1" || fail "the disk does not come back"
io old "read -P 7 0 1M" || fail "the data differs: $(cat "$dir/io.out")"
