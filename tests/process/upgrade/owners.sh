#!/bin/bash
# Beside a node of release 0.4, owners stay as they are and `volume move` is refused. After its upgrade they even out.
#
#   tests/process/upgrade/owners.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select d7b88dc7
release_program

node_dirs=("$dir/n1" "$dir/n2")
run_node() { # PROGRAM NAME
    "$1" node --dir "$dir/$2" --admin "$dir/$2.sock" --nbd off --nfs off --s3 off --http off >>"$dir/$2.log" 2>&1 &
    pids+=($!)
    until_true 30 "$1" --dir "$dir/$2" node list || fail "$2 does not start"
}
cli() { "$skerry" --dir "$dir/n1" -o json "$@"; }
n1_owns() { cli volume list | jq -e "all(.owner != null) and (map(select(.owner == \"n1\")) | length == $1)"; }

"$old" init --dir "$dir/n1" --name n1 --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$old" n1
first_pid=${pids[-1]}
until_true 20 grep -q "feature level 4: the cluster's rises" "$dir/n1.log" || fail "the cluster stays below level 4"
until_true 30 cli disk add "$dir/disk1" --size 256M || fail "no disk"
for name in a b c d; do until_true 30 cli volume create $name || fail "no volume"; done
until_true 20 n1_owns 4 || fail "the volumes have no owner"
"$old" token create --dir "$dir/n1" | "$old" join - --dir "$dir/n2" --name n2 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$old" n2
second_pid=${pids[-1]}
until_true 30 "$old" --dir "$dir/n2" disk add "$dir/disk2" --size 256M || fail "no second disk"

kill "$first_pid"
wait "$first_pid" || true
run_node "$skerry" n1
until_true 30 cli config set volume.balance 1s || fail "the setting is refused"
[ "$(cli volume move a n2 | jq -r .error.reason)" = upgrade_unfinished ] || fail "a move is not refused below level 5"
before=$(cli volume list | jq -c 'map(.owner)')
sleep 4
[ "$(cli volume list | jq -c 'map(.owner)')" = "$before" ] || fail "owners change below level 5"
"$old" --dir "$dir/n2" -o json status | jq -e '.nodes.up == 2 and all(.checks[]; .code != "NODE_UNREACHABLE")' >/dev/null ||
    fail "the old node does not hear the new one"

kill "$second_pid"
wait "$second_pid" || true
run_node "$skerry" n2
until_true 60 n1_owns 2 || fail "owners do not even out after the upgrade"
cli volume move a n2 >/dev/null || fail "a volume does not move after the upgrade"
