#!/bin/bash
# Two hosts with disks, and a small third one that has only a vote: each is killed under verified load.
# Whoever was alone with the newest data is waited for.
#
#   tests/process/failover/witness.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-io

for k in 1 2 3; do ports[k]=$(free_port); done
start() {
    "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nbd "127.0.0.1:${ports[$1]}" --nfs off --s3 off --http off \
        >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 20 "$skerry" --admin "$dir/n$1.sock" status || fail "n$1 does not start"
}
ask() { "$skerry" --admin "$dir/n$asked.sock" "$@"; }
stop() {
    local pid
    pid=$(node_pid "$dir/n$1")
    kill -KILL "$pid"
    wait "$pid" 2>/dev/null || true
}
says() { ask -o json status | jq -e "$1" >/dev/null; }
expect() { until_true "$1" says "$2" || { ask status; fail "$3"; }; }
whole='.pgs.total > 0 and .pgs.whole == .pgs.total and .writable and .osds.up == 2 and .nodes.up == 3'

asked=1
"$skerry" init --dir "$dir/n1" --name a --replicas 2 --listen "127.0.0.1:$(free_port)" >/dev/null
start 1
for k in 2 3; do
    "$skerry" join "$("$skerry" token show --dir "$dir/n1")" --dir "$dir/n$k" --name "n$k" \
        --listen "127.0.0.1:$(free_port)" >/dev/null
    start $k
done
for k in 1 2; do "$skerry" --admin "$dir/n$k.sock" disk add "$dir/disk$k" --size 512M >/dev/null; done
expect 30 "$whole and .health == \"ok\" and .raft.voters == 3" "two hosts with disks and a witness are not a healthy cluster"

# As the pool is made, it asks for both copies: writes wait for the host that is missing.
says '.survives_another_failure | not' || { ask -o json status; fail "status says that writes go on with one host"; }
ask image create vm 128M >/dev/null
nbd() { timeout 60 qemu-io -f raw -c "$2" "nbd://127.0.0.1:${ports[$1]}/vm" >"$dir/io.out" 2>&1 && ! grep -q failed "$dir/io.out"; }
nbd 3 "write -P 1 0 1M" || fail "the witness does not serve an image"
stop 1
asked=3
expect 20 '.writable | not' "one copy is enough, though min_size is 2"
nbd 3 "write -P 2 0 1M" &
writer=$!
sleep 1
kill -0 $writer 2>/dev/null || fail "a write did not wait for the second copy"
start 1
wait $writer || fail "a write that waited met an error"
expect 30 "$whole" "not whole after a host with a disk was away"

# With one copy enough, each of the three can die.
ask pool set default --min-size 1 >/dev/null
expect 10 '.survives_another_failure' "status says that a host cannot be missed"
fio_start "nbd://127.0.0.1:${ports[3]}/vm" 24 --rate_iops=400
for k in 1 2; do
    sleep 2
    stop $k
    expect 10 '.writable' "writes stop when n$k dies"
    sleep 2
    start $k
    expect 30 "$whole" "not whole after n$k was away"
done
fio_end 2
asked=1
stop 3
nbd 1 "write -P 3 0 1M" || fail "writes stop without the witness"
ask volume create made >/dev/null || fail "nothing can be changed without the witness"
start 3
expect 30 "$whole" "not whole after the witness was away"

# The last one that was there has what the other one lacks.
stop 2
nbd 1 "write -P 4 0 1M" || fail "writes stop without the second host"
stop 1
start 2
asked=2
sleep 3
says '.writable | not' || fail "old data is served as if it were the newest"
start 1
expect 30 "$whole" "not whole when the newest data is back"
nbd 2 "read -P 4 0 1M" || { cat "$dir/io.out"; fail "a write that was answered is lost"; }

# The witness is drained as it leads. It votes to the end, so that any of the three may still die.
leads() { ask -o json node list | jq -e --arg name "$1" 'any(.[]; .name == $name and .leader)' >/dev/null; }
for k in 1 2 1 2; do
    if leads n3; then break; fi
    if leads n2; then stop 2; start 2; else asked=2; stop 1; start 1; fi
    expect 30 "$whole" "not whole after the leader was away"
done
asked=1
refused 4 "its vote is needed" "$skerry" --admin "$dir/n1.sock" node remove n3
timeout 60 "$skerry" --admin "$dir/n1.sock" node drain n3 >/dev/null || fail "the witness is not drained"
leads n3 && fail "a drained node leads"
says '.raft.voters == 3' || fail "a drained node of three has no vote"
ask osd ok-to-stop n3 >/dev/null || fail "a drained node may not be turned off"
stop 2
ask volume create later >/dev/null || fail "nothing can be changed when a node dies while another is drained"
expect 10 '.nodes.up == 2' "nobody notices a dead node"
refused 4 "its vote is needed" "$skerry" --admin "$dir/n1.sock" node remove n3
stop 3
expect 10 '.nodes.up == 1' "nobody notices a second dead node"
refused 4 "is down and its vote is needed" "$skerry" --admin "$dir/n1.sock" node remove n3
start 3
start 2
expect 30 "$whole" "not whole after a node was away during a drain"
ask node remove n3 >/dev/null || fail "a drained node is not removed"
ended() { ! kill -0 "$(node_pid "$dir/n3")"; }
until_true 10 ended || fail "a removed voter runs on"
ask volume create last >/dev/null || fail "nothing can be changed after a voter was removed"
expect 45 '.raft.voters == 1 and .nodes.up == 2 and .writable' "the two that are left do not go on"
echo "two hosts and a witness: each died under load, and nothing was lost"
