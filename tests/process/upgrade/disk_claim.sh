#!/bin/bash
# A disk of release 0.3 moves between upgraded nodes. Its superblock records a claim only once the last node is upgraded.
# Until then, new disks keep the old format, and cannot grow, but `disk.memory` and `disk.defrag_wear` can be set.
#
#   tests/process/upgrade/disk_claim.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
release_select cd3ead54
release_program

cli() { "$skerry" --admin "$(of "$1" admin)" -o json "${@:2}"; }
is_upgraded() { cli 0 status | jq -e '.upgrade == null'; }
has_budget() { cli 2 osd list | jq -e '.[] | select(.node == "n3") | .index.budget_bytes == 48 * 1048576'; }
start() {
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
move() { # FROM TO CLAIMANT
    node_kill "$1"
    until_true 30 cli "$2" disk add "$dir/disk" || fail "the disk does not move to node $2"
    [ "$(od -An -tu4 -j360 -N4 "$dir/disk")" -eq "$3" ] || fail "its claimant is not $3"
    start "$1"
}

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
cli 0 disk add "$dir/disk" --size 128M >/dev/null
node_kill 1
start 1
move 0 1 0
added=$(cli 1 disk add "$dir/new" --size 128M | jq -r .name)
refused 1 'disk format of release 0.3' "$skerry" --admin "$(of 1 admin)" osd grow "$added" --size 256M
[ "$(od -An -tu4 -j8 -N4 "$dir/new")" -eq 2 ] || fail "the release could not open a new disk"
cli 1 config set disk.memory 48M >/dev/null
cli 1 config set disk.defrag_wear 20% >/dev/null
node_kill 2
start 2
until_true 60 is_upgraded || fail "the feature level does not rise"
until_true 30 cli 1 osd grow osd.4 --size 256M || fail "the release's disk does not grow"
until_true 30 has_budget || fail "the budget that was set before the last upgrade is lost"
cli 2 config get disk.defrag_wear | has '"20%"' || fail "so is the budget of wear"
move 1 0 1
