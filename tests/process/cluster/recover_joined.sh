#!/bin/bash
# The node that goes on alone is not the one that began the cluster, and the majority was lost while certificates were
# replaced. It takes the disks of the lost nodes, and its tokens let others join.
#
#   tests/process/cluster/recover_joined.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 512M
left=$(of 2 dir)
ask=("$skerry" --admin "$(of 2 admin)")
join() { "$skerry" token create --dir "$left" | "$skerry" -o json join - --dir "$dir/new" --name new --listen "127.0.0.1:$(free_port)"; }
is_in() { "${ask[@]}" -o json node list | jq -e 'all(.up) and length == 2'; }
"${ask[@]}" pool create single --replicas 1 --pgs 8 >/dev/null
"${ask[@]}" image create spread 8M --pool single >/dev/null
qemu-io -f raw -c "write -P 7 0 8M" "$(of 2 nbd)/spread" >/dev/null

until_true 30 has_voters 2 3 || fail "no three voters"
node_kill 0
is_down() { "${ask[@]}" -o json osd list | jq -e 'any(.up | not)'; }
until_true 30 is_down || fail "the others do not go on"
"${ask[@]}" ca rotate >"$dir/rotate.out" 2>&1 &
pids+=($!)
until_true 30 grep -q "secret are accepted" "$dir/demo/n3.log" || fail "no next secret"
node_kill 1
node_kill 2

"$skerry" -o json recover --dir "$left" --yes | jq -e '(.voters | sort) == [1, 2, 3] and .takes_disks' >/dev/null || fail "recover"
node_restart 2
until_true 30 "${ask[@]}" image create more 1M || fail "it does not go on alone"
join >"$dir/join.out" 2>&1 && fail "a node joins while certificates are replaced"
grep -q "being replaced" "$dir/join.out" || fail "a token does not lead to the node that made it"
for node in 0 1; do
    until_true 30 "${ask[@]}" disk add "$(disk_of $node)" || fail "the disk of a lost node does not come back"
    "${ask[@]}" node remove "n$((node + 1))" --lost >/dev/null || fail "a lost node is not removed"
done
has_joined() { join >"$dir/join.out"; }
until_true 60 has_joined || fail "nobody can join"
jq -e '.token == ""' "$dir/join.out" >/dev/null || fail "a token for one join yields the one that never ends"
"$skerry" node --dir "$dir/new" --admin "$dir/new/admin.sock" --nbd off --nfs off --s3 off --http off >"$dir/new.log" 2>&1 &
pids+=($!)
until_true 30 is_in || fail "who has joined does not come up"
timeout 60 qemu-io -f raw -c "read -P 7 0 8M" "$(of 2 nbd)/spread" >/dev/null || fail "other data after the recovery"

# An only voter, beside another member. To look changes nothing.
until_true 30 grep -rqaF spread "$dir/new/raft" || fail "who has joined gets no log"
node_kill 2
look() { "$skerry" -o json recover --dir "$left" 2>&1 | jq -r .error.why || true; }
sums() { find "$left/raft" -type f -exec cksum {} + | sort; }
before=$(sums)
look | grep -q "term [1-9][0-9]*, change [1-9]" || fail "no term: $(look)"
[ "$(sums)" = "$before" ] || fail "a look changes the log"
"$skerry" store export spread "$dir"/demo/n?/disk --dir "$left" --output "$dir/spread" >/dev/null ||
    fail "store export with the state of an only voter"
qemu-io -f raw -c "read -P 7 0 8M" "$dir/spread" >/dev/null || fail "other data from the disks"
"$skerry" recover --dir "$left" --yes >/dev/null || fail "an only voter is not recovered"
node_restart 2
until_true 30 "${ask[@]}" image create last 1M || fail "it does not go on"
demo_stop
