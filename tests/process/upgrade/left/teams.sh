#!/bin/bash
# A pool of release 0.4 keeps its placement through the upgrade, and gets teams when it is asked to.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need qemu-io
release_start d7b88dc7 --size 256M --nodes 2
targets() { cli meta dump | jq -c '.pg[-32:] | map(.target | sort)'; } # those of the newest pool
is_settled() { says '.pgs | .total > 0 and .whole == .total and .misplaced == 0' status; }
has_teams() { is_settled && targets | jq -e "unique | length == $1"; }

for node in 0 1; do "$old" --admin "$(of $node admin)" disk add "$dir/second$node" --size 256M >/dev/null; done
cli pool create p --replicas 2 --pgs 32 >/dev/null
cli image create vm 8M --pool p >/dev/null
qemu-io -f raw -c 'write -P 7 0 8M' "$(of 0 nbd)/vm" >/dev/null
until_true 60 has_teams 4 || fail "the release does not spread the pool over all pairs"
before=$(targets)

upgrade
until_true 60 is_settled || fail "the pool does not become whole"
sleep 3 # the leader plans a second after a change
[[ $(targets) = "$before" && $(cli pool show p | jq -r .teams) = off ]] || fail "the upgrade has changed the pool"
until_true 30 says '.moving_bytes > 0' pool set p --teams auto --dry-run || fail "the disks do not report the pool's data"
says '.moving_bytes > 0 and .moving_bytes <= 6291456' pool set p --teams auto || fail "it does not say what will move"
until_true 60 has_teams 2 || fail "the pool gets no teams"
qemu-io -f raw -c 'read -P 7 0 8M' "$(of 0 nbd)/vm" >/dev/null || fail "the data has changed"
