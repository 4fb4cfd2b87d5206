#!/bin/bash
# `cluster stop` under load keeps every member of every PG, and the cluster resumes by itself: with a dead disk, with a
# node that was frozen or down during the stop, and after the leader and the command were killed in the middle of it.
#
#   tests/process/cluster/cluster_stop.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-img qemu-io

demo_start --size 256M
admin=("$(of 0 admin)" "$(of 1 admin)" "$(of 2 admin)")
homes=("$(of 0 dir)" "$(of 1 dir)" "$(of 2 dir)")
disks=("$(disk_of 0)" "$(disk_of 1)" "$(disk_of 2)")
node_dirs+=("${homes[@]}")
nbd=$(of 0 nbd)
cli() { timeout 100 "$skerry" --admin "${admin[0]}" "$@"; }
says() { { cli -o json "${@:2}" || true; } | jq -e "$1" >/dev/null; }
has_exited() { [ ! -e "${homes[$1]}/pid" ]; } # a node removes that file only at an orderly exit
all_exited_with_0() { [ "$(grep -c 'exit code 0' "$dir/demo.out")" = 3 ]; }
all_are_up() { says '.writable and .raft.leader != 0' status && says 'all(.up)' node list; }
await_whole() { until_true 90 is_whole 0 || fail "the cluster does not resume $1: $(cli status)"; }
start_nodes() { for k in "$@"; do node_restart "$k"; done; }
check_image() { qemu-img compare -q -f raw -F raw "$dir/data" "$nbd/coded" || fail "the image has changed"; }

# stop_cluster EXIT_CODE STATES: the states of n1, n2 and n3.
stop_cluster() {
    local rc=0
    cli -o json cluster stop --yes >"$dir/stop.out" || rc=$?
    [ $rc = "$1" ] || fail "cluster stop exits with $rc"
    jq -e --arg states "$2" ".ok == ($1 == 0) and (.nodes | map(.state) | join(\" \")) == \$states" "$dir/stop.out" >/dev/null ||
        fail "the nodes are not reported as $2"
    has_exited 0 || fail "n1 still runs"
}

cli pool create coded --ec 2+1 --pgs 8 >/dev/null
until_true 60 has_voters 0 3 || fail "there are no three voters"
await_whole "at first"
head -c 8M /dev/urandom >"$dir/data"
cli image create coded 8M --pool coded >/dev/null
cli image create busy 8M --pool coded >/dev/null
qemu-img convert -n -f raw -O raw "$dir/data" "$nbd/coded"

echo "--- under load, and every PG keeps its members"
for i in $(seq 20000); do echo "write -P $((i % 251)) $((i % 2048 * 4096)) 4k"; done >"$dir/writes"
qemu-io -f raw "$(of 1 nbd)/busy" <"$dir/writes" >"$dir/written" 2>&1 &
writer=$!
pids+=("$writer")
until_true 30 grep -q wrote "$dir/written" || fail "nothing is written"
refused 6 needs_yes "$skerry" --admin "${admin[0]}" -o json cluster stop
jq -e '.error.why | contains("busy")' "$dir/refused.out" >/dev/null || fail "the confirmation does not name the client"
stop_cluster 0 "stopped stopped stopped"
jq -e '.pgs_degraded == 0' "$dir/stop.out" >/dev/null || fail "PGs count as degraded"
jq -e '.dependents | any(.uses == "busy")' "$dir/stop.out" >/dev/null || fail "the client is not named"
wait "$writer" || true
until_true 10 all_exited_with_0 || fail "systemd would restart a node"
grep 'sub=audit' "$dir/demo/n1.log" | grep 'stopCluster' | has 'result="ok"' || fail "the stop is not audited"
for disk in "${disks[@]}"; do mv "$disk" "$dir/hidden-${disk//\//-}"; done # so the PGs stay as they were
start_nodes 0 1 2
until_true 60 says 'any(.text == "stopped the cluster")' events || fail "the stop has no event"
says '.pg | all(.in_sync | length == 3)' meta dump || fail "a PG has lost a member: $(cli meta dump | jq -c .pg)"
until_true 60 says '.node | all(.stop_phase == 0)' meta dump || fail "a mark outlives the restart"

echo "--- remotely, by an admin only"
for role in operator admin; do cli -o json user create $role --role $role | jq -r .token >"$dir/$role"; done
url=$(grep 'the console is at' "$dir/demo/n1.log" | tail -n 1 | grep -o 'http://[0-9.:]*')
refused 5 '"error"' "$skerry" --connect "$url" --token-file "$dir/operator" -o json cluster stop --yes
"$skerry" --connect "$url" --token-file "$dir/admin" cluster stop --yes >"$dir/stop.out" || fail "an admin cannot stop it"
for k in 0 1 2; do until_true 20 has_exited $k || fail "n$((k + 1)) still runs"; done

echo "--- one disk is dead at power-on"
for disk in "${disks[@]:0:2}"; do mv "$dir/hidden-${disk//\//-}" "$disk"; done
start_nodes 0 1 2
until_true 90 all_are_up || fail "two disks do not serve: $(cli status)"
check_image
last=$(grep -c wrote "$dir/written")
for ((i = last; i > 0 && i > last - 2000; i--)); do echo "read -P $((i % 251)) $((i % 2048 * 4096)) 4k"; done >"$dir/reads"
qemu-io -f raw "$nbd/busy" <"$dir/reads" >"$dir/read" 2>&1 || fail "an acknowledged write is lost: $(grep -m 3 -i fail "$dir/read")"

echo "--- a node is down"
node_kill 2
until_true 30 says '.[2].up | not' node list || fail "n3 is not missed"
until_true 30 cli config set log.level info || fail "there is no new leader"
stop_cluster 0 "stopped stopped down"
jq -e '.pgs_degraded > 0' "$dir/stop.out" >/dev/null || fail "no PG counts as degraded"
mv "$dir/hidden-${disks[2]//\//-}" "${disks[2]}"
start_nodes 0 1 2
await_whole "after a node was down"

echo "--- a node is frozen until the others are back"
frozen=$(node_pid "${homes[2]}")
kill -STOP "$frozen"
until_true 30 says '.[2].up | not' node list || fail "n3 is not missed"
until_true 30 cli config set log.level info || fail "there is no new leader"
stop_cluster 8 "stopped stopped unreachable"
start_nodes 0 1
until_true 60 cli config set log.level info || fail "two nodes have no quorum"
kill -CONT "$frozen"
await_whole "after a node was frozen"
[ "$(node_pid "${homes[2]}")" = "$frozen" ] || fail "n3 has obeyed an outdated order"

echo "--- the leader, which was asked, dies in the middle with the command"
leader=$(cli -o json node list | jq 'map(.leader) | index(true)')
victim=$(node_pid "${homes[leader]}")
log=$dir/demo/n$((leader + 1)).log
stops=$(grep -c 'whole cluster is stopping' "$log" || true)
"$skerry" --admin "${admin[leader]}" cluster stop --yes >/dev/null 2>&1 &
command=$!
pids+=("$command")
for _ in $(seq 2000); do
    [ "$(grep -c 'whole cluster is stopping' "$log")" = "$stops" ] || break
    sleep 0.005
done
kill -KILL "$victim" "$command" || fail "the stop was over before the kill"
for k in 0 1 2; do
    [ $k = "$leader" ] || until_true 60 has_exited $k || fail "n$((k + 1)) does not finish the stop"
done
start_nodes 0 1 2
await_whole "after the leader died"
check_image
echo "cluster_stop: all is well"
