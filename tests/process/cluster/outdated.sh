#!/bin/bash
# A node whose directory comes from a backup has forgotten what it voted for. It is found out before it takes part, also
# if the copy is newer than the node's last start while the node runs, and does not get in by trying again. `health` says
# so. With its newest directory the node goes on.
#
#   tests/process/cluster/outdated.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 512M
cp -a "$dir/demo/n3" "$dir/old"
node_kill 2
node_restart 2
until_true 60 is_whole 2 || fail "not whole after node 3 was killed"

# While the node runs, somebody starts a copy on another port: an old one, and one that was made since the last start.
starts_are() { "$skerry" --admin "$(of 0 admin)" -o json node list | jq -e ".[2].incarnation == $1"; }
until_true 20 starts_are 2 || fail "the second start of node 3 is not counted"
sleep 1 # it says the number of its start right after that
where() { "$skerry" --admin "$(of 0 admin)" node list | awk '$1 == "n3" { print $3 }'; }
before=$(where)
cp -a "$dir/old" "$dir/other"
until_true 30 grep -q '= 3@' "$dir/demo/n1/peers" || fail "node 1 does not write down where the others are"
cp -a "$dir/demo/n3" "$dir/fresh"
cp -a "$dir/demo/n1" "$dir/leader"
for copy in other fresh leader; do
    port=$(free_port)
    ! timeout 60 "$skerry" node --dir "$dir/$copy" --admin "$dir/$copy/admin.sock" --listen "127.0.0.1:$port" \
        --nbd off --nvme off --nfs off --s3 off --http off >"$dir/$copy.log" 2>&1 || fail "the copy \"$copy\" runs beside its node"
    [ -e "$dir/$copy/outdated" ] || fail "the copy \"$copy\" was not found out"
    ! grep -q 'leads now' "$dir/$copy.log" || fail "the copy \"$copy\" took part"
    [ "$(where)" = "$before" ] || fail "the others look for node 3 where its copy was"
    told() { "$skerry" --admin "$(of 1 admin)" -o json status | grep -q "refused: .*:$port"; }
    until_true 10 told || { "$skerry" --admin "$(of 1 admin)" health; fail "health does not name the copy \"$copy\""; }
    sleep 1
done
until_true 1 starts_are 2 || fail "a copy counts as a start of its node"
is_whole 0 >/dev/null || fail "not whole beside copies"

node_kill 2
mv "$dir/demo/n3" "$dir/new"
mv "$dir/old" "$dir/demo/n3"
node_restart 2
! wait "${pids[-1]}" || fail "a node runs from an old copy of its directory"
grep -q 'another copy of its directory' "$dir/demo/n3.log" || fail "the log does not say that the directory is an old copy"
mapfile -t argv < <(jq -r '.nodes[2].argv[]' "$dir/demo/demo.json")
for _ in 1 2 3; do refused 6 "is an old copy of this node's directory" "${argv[@]}"; done
rm -r "$dir/demo/n3"
mv "$dir/new" "$dir/demo/n3"
node_restart 2
until_true 60 is_whole 2 || fail "not whole with the newest directory"
