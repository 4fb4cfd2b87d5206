#!/bin/bash
# Two replicas on three disks, and more data than two disks hold. Moves stop before the trash would be
# purged. When a disk dies, groups with no space for a second replica serve reads and refuse writes.
#
#   tests/process/pools/no_space.sh BUILD_DIR [moves|reads]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
only=${2:-}

demo_start --size 128M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
io() { timeout 45 qemu-io -f raw "${@:2}" "$(of 0 nbd)/$1"; }
is_refused() { { io "$1" -c "$2" 2>&1 || true; } | has "No space left"; }
free_percent() { cli -o json pool show two | jq '100 * .free_bytes / .size_bytes | floor'; }
pgs() { cli meta dump | jq "[.pg[] | select(.id | startswith(\"2.\")) | select($1)] | length"; }
pgs_on_3() { pgs '.in_sync | index(3)'; }

cli pool create two --replicas 2 --min-size 2 --pgs 32 >/dev/null
for image in kept filler trashed; do cli image create $image 256M --pool two >/dev/null; done
io kept -c "write -P 1 0 8M" >/dev/null
io trashed -c "write -P 2 0 1M" >/dev/null
until_true 30 free_percent || fail "the pool has no size"
filled=$(cli -o json pool show two | jq '.size_bytes * 0.62 / 1048576 - 9 | floor')
io filler -c "write -P 3 0 ${filled}M" >/dev/null
cli image delete trashed --yes >/dev/null

if [ "$only" != reads ]; then
    before=$(pgs_on_3)
    cli osd out osd.3 --yes >/dev/null
    moves_have_ended() {
        local count
        count=$(pgs_on_3)
        sleep 6
        [ "$count" -lt "$before" ] && [ "$count" = "$(pgs_on_3)" ]
    }
    until_true 90 moves_have_ended || fail "the moves that fit are not made"
    [ "$(free_percent)" -ge 20 ] || fail "moves have left only $(free_percent) % free"
    cli -o json status | has "empty the trash" || fail "health does not say what holds up the drain"
fi
[ "$only" != moves ] || exit 0

is_refused filler "write -P 3 ${filled}M 100M" || fail "the pool does not fill up"
node_kill 2
cli osd out osd.3 --yes >/dev/null
io kept -r -c "read -P 1 0 8M" >/dev/null || fail "groups without space for a second replica serve no reads"
[ "$(pgs '.in_sync | length == 1')" -gt 0 ] || fail "every group has found space"
is_refused kept "write -P 4 0 8M" || fail "writes to such groups are not refused"

cli image delete filler --now --yes >/dev/null
until_true 60 io kept -c "write -P 5 0 8M" -c "read -P 5 0 8M" || fail "writes do not resume when there is space"
echo ok
