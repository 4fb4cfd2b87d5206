#!/bin/bash
# Sixteen hosts use an NFS gateway on four loops as if it had one. It is then stopped under load.
# As root, in a network of its own, because the hosts' lock manager needs port 111.
#
#   tests/process/nfs/nfs_loops.sh BUILD_DIR
if [ -z "${SKERRY_OWN_NET:-}" ] && [ "$(id -u)" = 0 ]; then
    exec env SKERRY_OWN_NET=1 unshare -n "$0" "$@"
fi
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../common/loops.sh"
[ -n "${SKERRY_OWN_NET:-}" ] || skip "not root"
need jq curl python3 ip

ip link set lo up
demo_start
cli volume create home >/dev/null
cli export add home 127.0.0.0/8 --squash none --any-port >/dev/null
hosts=(python3 -B "$here/nfs_loops.py")
story() { timeout 150 "${hosts[@]}" "$1" "$(of 0 nfs.port)" || fail "$1"; }
is_empty() { metric_is skerry_nfs_connections 0 && metric_is skerry_nfs_memory_bytes 0; }

before=$(loop_seconds gateway)
story writes
loops_shared_the_work gateway "$before"
[ "$(metric 'skerry_nfs_calls_total{procedure="create"}')" = 17 ] || fail "the metrics do not add up"
story sessions
story locks
until_true 30 is_empty || fail "connections or buffers are left"
[ "$(metric skerry_nfs_memory_max_bytes)" -le $((160 << 20)) ] || fail "too much memory"

cli config set nfs.connections_max 17 >/dev/null
story eviction
cli config set nfs.connections_max 100 >/dev/null
until_true 30 is_empty || fail "connections are left"

"${hosts[@]}" load "$(of 0 nfs.port)" "$(of 1 nfs.port)" >"$dir/load.out" 2>&1 &
load=$!
pids+=("$load")
until_true 60 grep -q running "$dir/load.out" || fail "the load does not start"
cli -o json top | jq -e '[.[] | select(.node == "n1").protocols[] | select(.name == "nfs").connections] == [16]' >/dev/null ||
    fail "skerry top does not show the connections of all loops"
stop_first_node
! grep 'requests of clients were still in flight' "$dir/demo/n1.log" || fail "a loop kept its connections"
kill -TERM "$load"
wait "$load" || fail "a client ended with $?"
demo_stop
