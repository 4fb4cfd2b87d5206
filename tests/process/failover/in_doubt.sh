#!/bin/bash
# The only current replica that is up was restored from an old image. Its placement groups wait, health
# names the command that ends the wait, and that command does.
#
#   tests/process/failover/in_doubt.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
ask=("$skerry" --admin "$(of 0 admin)")
io() { timeout 60 qemu-io -f raw -c "$1" "$(of 0 nbd)/disk" >/dev/null; }
doubt() { "${ask[@]}" -o json status | jq -e '.checks[] | select(.code == "PG_IN_DOUBT")'; }

"${ask[@]}" image create disk 1M >/dev/null
io "write -P 1 0 4k"
cp --sparse=always "$(disk_of 0)" "$dir/old-disk"
io "write -P 2 0 4k"
io "write -P 2 0 4k" # tells the members that the first is acknowledged, in case their primary is killed next
node_kill 1
has_left() { "${ask[@]}" meta dump | jq -e 'all(.pg[]; .active and (.in_sync | length) == 2)'; }
until_true 30 has_left || fail "a dead disk stays in its placement groups"
node_kill 0
node_kill 2
cp --sparse=always "$dir/old-disk" "$(disk_of 0)"
node_restart 0
node_restart 1

until_true 60 doubt || fail "health does not report the doubt"
doubt | has "wait for osd.3" || fail "health does not name the missing disk"
doubt | has "skerry pool accept-loss default" || fail "health does not name the command"
refused 3 "nowhere" "${ask[@]}" pool accept-loss nowhere --yes
refused 6 "may lose acknowledged writes" "${ask[@]}" pool accept-loss default
doubt >/dev/null || fail "the loss was accepted without --yes"
# Besides the image's, a few: the demo's volume of buckets is written when it gets a new owner.
"${ask[@]}" -o json pool accept-loss default --yes | jq -e '.pgs >= 1 and .pgs <= 8 and .complete' >/dev/null ||
    fail "the loss is not accepted"
io "read -P 1 0 4k" || fail "the placement group does not serve what is left"
refused 2 "no placement group of pool default is in doubt" "${ask[@]}" pool accept-loss default --yes
is_logged() { "${ask[@]}" events | has "accepted the loss of writes in pool default"; }
until_true 10 is_logged || fail "no event records the decision"

node_restart 2
until_true 60 is_whole 0 || fail "the disk that was given up does not rejoin"
io "read -P 1 0 4k" || fail "the write that was given up is back"
echo ok
