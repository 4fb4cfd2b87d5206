#!/bin/bash
# A pool of release 0.4 keeps its placement through the upgrade, and gets teams when it is asked to.
#
#   tests/process/upgrade/teams.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select d7b88dc7
release_program

node_dirs=("$dir/n1" "$dir/n2")
nbd=127.0.0.1:$(free_port)
run_node() { # PROGRAM NAME NBD
    "$1" node --dir "$dir/$2" --admin "$dir/$2.sock" --nbd "$3" --nfs off --s3 off --http off >>"$dir/$2.log" 2>&1 &
    pids+=($!)
    until_true 30 "$1" --dir "$dir/$2" node list || fail "$2 does not start"
}
cli() { "$skerry" --dir "$dir/n1" -o json "$@"; }
targets() { cli meta dump | jq -c '.pg | map(.target | sort)'; }
is_settled() { cli status | jq -e '.pgs | .total > 0 and .whole == .total and .misplaced == 0'; }
has_teams() { is_settled && targets | jq -e "unique | length == $1"; }

"$old" init --dir "$dir/n2" --name n2 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$old" n2 off
old_pid=${pids[-1]}
until_true 20 grep -q "feature level 4: the cluster's rises" "$dir/n2.log" || fail "the cluster stays below level 4"
"$old" token create --dir "$dir/n2" | "$skerry" join - --dir "$dir/n1" --name n1 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$skerry" n1 "$nbd"
for disk in 1 2; do
    "$old" --dir "$dir/n2" disk add "$dir/old$disk" --size 256M >/dev/null
    cli disk add "$dir/new$disk" --size 256M >/dev/null
done
cli pool create p --replicas 2 --pgs 32 >/dev/null
cli image create vm 8M --pool p >/dev/null
qemu-io -f raw -c 'write -P 7 0 8M' "nbd://$nbd/vm" >/dev/null
until_true 30 has_teams 4 || fail "below level 5, a pool is not spread over all pairs"
[ "$(cli pool set p --teams auto | jq -r .error.reason)" = upgrade_unfinished ] || fail "teams are set below level 5"
before=$(targets)

kill "$old_pid"
wait "$old_pid" || true
run_node "$skerry" n2 off
until_true 60 cli pool set p --teams auto --dry-run || fail "teams cannot be planned after the upgrade"
until_true 60 is_settled || fail "the pool does not become whole"
sleep 3 # the leader plans a second after a change
[[ $(targets) = "$before" && $(cli pool show p | jq -r .teams) = off ]] || fail "the upgrade has changed the pool"

cli pool set p --teams auto | jq -e '.moving_bytes > 0 and .moving_bytes <= 6291456' >/dev/null || fail "it does not say what will move"
until_true 60 has_teams 2 || fail "the pool gets no teams"
qemu-io -f raw -c 'read -P 7 0 8M' "nbd://$nbd/vm" >/dev/null || fail "the data has changed"
