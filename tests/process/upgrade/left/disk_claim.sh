#!/bin/bash
# A disk of release 0.3 grows, obeys `disk.memory`, and records its claimant when it moves to another node.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start cd3ead54 --size 256M
has_budget() { says 'any(.index.budget_bytes == 48 * 1048576)' osd list; }
moved=$(cli disk add "$dir/disk" --size 128M | jq -r .name)

upgrade
cli config set disk.memory 48M >/dev/null
until_true 30 cli osd grow "$moved" --size 256M || fail "the release's disk does not grow"
until_true 30 has_budget || fail "the release's disks ignore the budget"
node_kill 0
until_true 30 "$new" --admin "$(of 1 admin)" disk add "$dir/disk" || fail "the disk does not move"
[ "$(od -An -tu4 -j360 -N4 "$dir/disk")" -eq 2 ] || fail "the disk does not name its new node"
