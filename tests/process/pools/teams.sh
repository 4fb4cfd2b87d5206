#!/bin/bash
# Under verified writes, three disks grow into three teams, a pool is regrouped as its plan says, and
# its primaries go to the lead, leave it when it dies, and return.
#
#   tests/process/pools/teams.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
pgs() { cli -o json meta dump | jq -e --argjson node "${2:-0}" "(.osd | map(select(.node == \$node).id)) as \$own | .pg | $1"; }
# By one dump: a move that begins between two of them makes for many teams, too.
has_teams() { pgs "all((.in_sync | sort) == (.target | sort)) and (map(.in_sync) | unique | length | $1)" && is_whole 0; }
is_led_by() { pgs "all(.active and (.primary | IN(\$own[])))" "$1"; }
moving() { cli -o json pool set default "$@" | jq .moving_pg_replicas; }

[ "$(cli -o json pool show default | jq -r .teams)" = auto ] || fail "a new pool has no teams"
cli image create busy 32M >/dev/null
fio_start_bursts "$(of 0 nbd)/busy" 40
for disk in 0 1 2 3 4 5; do
    "$skerry" --admin "$(of $((disk % 3)) admin)" disk add "$dir/disk$disk" --size 256M >/dev/null || fail "disk add"
done
is_even() { has_teams '. == 3' && cli -o json osd list | jq -e 'all(.pgs | IN(21, 22))'; }
until_true 90 is_even || { cli osd list; fail "nine disks do not form three even teams"; }

[ "$(moving --teams auto --dry-run)" = 0 ] || fail "good teams would be formed anew"
before=$(pgs 'map(.in_sync)')
planned=$(moving --teams 3 --dry-run)
[ "$(cli -o json pool show default | jq -r .teams)" = auto ] || fail "a dry run changes the pool"
[ "$(moving --teams 3)" = "$planned" ] || fail "the command and its dry run disagree"
until_true 90 has_teams '. >= 9' || { cli status; fail "the pool is not regrouped"; }
moved=$(pgs 'map(.in_sync)' | jq --argjson before "$before" '[., $before] | transpose | map(.[0] - .[1] | length) | add')
[ "$moved" = "$planned" ] || fail "$moved replicas have moved, and $planned were planned"

lead=$(cli -o json node list | jq -r '.[] | select(.id == 3).name')
[ "$(moving --lead "$lead")" = 0 ] || fail "a lead among three hosts moves data"
until_true 30 is_led_by 3 || fail "the primaries do not go to the lead"
node_kill 2
until_true 30 pgs "all(.active and (.primary | IN(\$own[]) | not))" 3 || fail "nobody stands in for the lead"
node_restart 2
until_true 90 is_led_by 3 || fail "the primaries do not return to the lead"
fio_stop
wait "$fio_pid" || { cat "$dir/fio.out" >&2; fail "fio ended with an error"; }

code_of() { cli -o json pool set default "$@" | jq -r '.error | .reason // .code'; }
[ "$(code_of --teams many)" = invalid_teams ] || fail "a word is taken for a number of teams"
[ "$(code_of --lead 'a b')" = invalid_lead ] || fail "an invalid lead is taken"
[ "$(code_of --lead nowhere --dry-run)" = too_few_disks ] || fail "a dry run accepts a lead without disks"
demo_stop
