#!/bin/bash
# A cluster of release 0.3 gets a recovery key once its last node is upgraded. Its disks keep the state's copy current
# although they are full, and the cluster is recovered from them.
#
#   tests/process/upgrade/recovery_key.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select cd3ead54
release_program

skerry=$old demo_start --size 96M --nodes 2
cli() { "$skerry" --admin "$(of 0 admin)" -o json "$@"; }
io() { timeout 60 qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >"$dir/io.out" 2>&1; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
is_upgraded() { cli status | jq -e '.upgrade == null'; }

cli image create old 1M >/dev/null
io old "write -P 7 0 1M" || fail "no write"
upgrade 0
refused 1 "not every node of the cluster can do this yet" "$skerry" --admin "$(of 0 admin)" recovery-key create "$dir/key"
upgrade 1
until_true 60 is_upgraded || fail "the feature level does not rise"
cli image create filler 1G >/dev/null
for at in $(seq 0 4 96); do
    io filler "write -P 8 ${at}M 4M" || break
done
grep -q "No space" "$dir/io.out" || fail "the disks are not full: $(cat "$dir/io.out")"
cli recovery-key set "$dir/key" >/dev/null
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
