#!/bin/bash
# `skerry vhost`, used by a machine that speaks as QEMU does: each byte is looked at while the nodes and the server are
# killed one after the other; whoever breaks the rules loses the disk, and nobody else does.
#
#   tests/process/attach/vhost.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
client=$build/tests/process/vhost_client
[ -x "$client" ] || skip "no $client"

demo_start --size 1G
cli() { "$skerry" --admin "$(of 1 admin)" "$@"; }
cli image create vm1 64M >/dev/null
socket=$dir/vm1.sock

serve() { # [IMAGE [OPTION...]]
    : >"$dir/vhost.out"
    env -C "$dir" "$skerry" --dir "$(of 1 dir)" vhost "${1:-vm1}" "${socket#"$dir/"}" "${@:2}" >"$dir/vhost.out" 2>>"$dir/vhost.log" &
    server=$!
    pids+=("$server")
    until_true 20 grep -q "served at" "$dir/vhost.out" || fail "not served"
}
stop() {
    kill -TERM $server
    wait $server || fail "the server ended with $?"
}

# ---- All are killed, one after the other ----

serve
"$client" "$socket" use "$dir/end" >"$dir/use.out" 2>&1 &
user=$!
pids+=("$user")
for k in 0 1 2; do
    node_kill $k
    sleep 1
    kill -KILL $server # requests are under way, and some wait for the dead node
    wait $server 2>/dev/null || true
    serve
    sleep 1
    node_restart $k
    until_true 60 is_whole $k || fail "not whole after node $k was killed"
done
stop # it answers what is under way
serve
touch "$dir/end"
wait $user || { cat "$dir/use.out" >&2 && fail "the machine"; }
cat "$dir/use.out"
grep -q '"servers_lost": 4}' "$dir/use.out" || fail "the machine has not lost its server four times"

# ---- One machine at a time, who keeps to the rules ----

"$client" "$socket" size $((96 << 20)) >"$dir/size.out" 2>&1 &
user=$!
pids+=("$user")
until_true 20 grep -qx $((64 << 20)) "$dir/size.out" || fail "the size is wrong"
is_listed() { cli -o json client list vm1 | jq -e '.[0].client == "vhost" and .[0].node == "n2"'; }
until_true 10 is_listed || fail "the machine is not among the clients"
refused 1 "vhost machine" "$client" "$socket" look
cli image resize vm1 96M >/dev/null
wait $user || { cat "$dir/size.out" >&2 && fail "the new size"; }

"$client" "$socket" break || fail "the rules"
[ "$(grep -c "loses its disk" "$dir/vhost.log")" = 8 ] || fail "the log does not say who lost a disk"
[ "$("$client" "$socket" look)" = "writable vm1" ] || fail "the disk cannot be used after that"
"$client" "$socket" dawdle || fail "a guest that takes its time"
"$client" "$socket" tear || fail "memory that is cut short under a write"
stop

# ---- As fast as it may be ----

serve
cli image set vm1 --iops 50 >/dev/null
sleep 1
begin=$SECONDS
(sleep 2 && touch "$dir/end_slow") &
answers=$("$client" "$socket" use "$dir/end_slow" | jq .answers)
[ "$answers" -le $(((SECONDS - begin + 2) * 50)) ] || fail "$answers requests in $((SECONDS - begin)) s"
"$client" "$socket" crowd || fail "two queues under a limit"
cli image set vm1 --iops 0 >/dev/null
stop

# ---- What can only be read ----

serve vm1 --read-only
[ "$("$client" "$socket" look)" = "read-only vm1" ] || fail "--read-only"
stop
cli snapshot create vm1@monday >/dev/null
serve vm1@monday
[ "$("$client" "$socket" look)" = "read-only vm1@monday" ] || fail "a snapshot"
stop

# ---- A guest waits while its image moves to another pool ----

cli snapshot delete vm1@monday >/dev/null
serve
"$client" "$socket" endure "$dir/end_moved" "$dir/never" >"$dir/use.out" 2>&1 &
user=$!
pids+=("$user")
until_true 10 is_listed || fail "the machine is not among the clients"
stop
until_true 60 cli --dir "$(of 1 dir)" pool convert default --ec 2+1 || fail "pool convert"
serve
touch "$dir/end_moved"
wait $user || { cat "$dir/use.out" >&2 && fail "a guest has lost its image by a conversion"; }
stop
demo_stop
