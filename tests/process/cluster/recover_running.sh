#!/bin/bash
# A node and a client that know more than the recovered node keep running. Their state does not mix with the new one,
# health names them, and its advice works.
#
#   tests/process/cluster/recover_running.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/../health/checks.sh"
need jq qemu-io

demo_start --size 512M
ask() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; }
io() { timeout 60 qemu-io -f raw -c "$2 0 4M" "$(of "$1" nbd)/kept" >/dev/null || fail "$2 through node $1"; }
images() { ask "$1" -o json image list | jq -c 'map([.name, .id])'; }
agrees() { [ "$(images "$1")" = "$(images 0)" ]; }
until_true 30 has_voters 0 3 || fail "no three voters"
ask 0 image create kept 4M >/dev/null
node_kill 0
until_true 30 ask 1 image create theirs 1M || fail "the others do not go on"
io 1 "write -P 7"

# An export into a pipe that nobody drains is a client that keeps running.
mkfifo "$dir/pipe"
exec 7<>"$dir/pipe"
"$skerry" image export kept - --dir "$(of 1 dir)" >"$dir/pipe" 2>"$dir/client.log" &
client=$!
pids+=("$client")
timeout 20 head -c 1 <&7 >/dev/null || fail "the client does not start: $(cat "$dir/client.log")"
node_kill 2

"$skerry" recover --dir "$(of 0 dir)" --yes >/dev/null || fail "recover"
node_restart 0
until_true 30 ask 0 image create ours 1M || fail "it does not go on alone"
expect_check 0 HISTORY_SPLIT "n2 at"
expect_check 1 HISTORY_SPLIT "n1 at"
expect_check 0 HISTORY_SPLIT "a client at"
! ask 1 meta dump | has '"ours"' || fail "the states have mixed"

kill -KILL "$client"
node_kill 1
for node in 1 2; do
    node_restart $node
    until_true 40 agrees $node || fail "node $node does not adopt the recovered state"
    compgen -G "$(of $node dir)/raft.before-*/term" >/dev/null || fail "node $node has not kept its old log"
done
expect_healthy 0 "the warning outlasts the restarts"
io 2 "read -P 7"
ask 0 disk add "$dir/disk" --size 256M >/dev/null
[ "$(ask 0 meta dump | jq '[.osd[].id] | max')" -gt 100 ] ||
    fail "a new disk gets an ID that the lost state may have given out"

# A recovery by mistake does not take over the others, even when they restart without quorum.
until_true 30 has_voters 0 3 || fail "no three voters again"
node_kill 2
mv "$(of 2 dir)/raft/log" "$dir/log"
before=$(cksum <"$(of 2 dir)/raft/term")
refused 1 "newest files of the log are missing" "$skerry" node --dir "$(of 2 dir)" --admin "$(of 2 admin)"
refused 1 "its log is damaged" "$skerry" recover --dir "$(of 2 dir)"
[ "$(cksum <"$(of 2 dir)/raft/term")" = "$before" ] || fail "a look at a short log changes it"
mv "$dir/log" "$(of 2 dir)/raft/log"
"$skerry" recover --dir "$(of 2 dir)" --yes >/dev/null || fail "the second recover"
node_restart 2
until_true 30 compgen -G "$(of 0 dir)/declined-*" || fail "a working cluster does not decline a recovery"
before=$(cat "$(of 0 dir)/history")
node_kill 0
node_kill 1
node_restart 0
expect_check 0 HISTORY_SPLIT "(n|node.)3 at"
sleep 12
[ "$(cat "$(of 0 dir)/history")" = "$before" ] || fail "a declined history is adopted"

node_kill 2
echo damaged >"$(of 2 dir)/history"
refused 1 "it is damaged" "$skerry" node --dir "$(of 2 dir)" --admin "$(of 2 admin)"
demo_stop
