#!/bin/bash
# On a node, only root, the node's own user and the group skerry act as that host: at every front end, and at every
# node's port. Needs root. The users and the group exist only in this test's mount namespace.
#
#   tests/process/security/local_users.sh BUILD_DIR
if [ "$(id -u)" = 0 ] && [ -z "${HAS_OWN_USERS:-}" ]; then
    HAS_OWN_USERS=1 exec unshare --mount "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/chaos/cluster.sh
. "$(dirname "$0")/../../chaos/cluster.sh"
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

cluster_net 3
printf '%s:x:%s:%s::/:/bin/false\n' root 0 0 qemu 61001 61001 alice 61002 61002 >"$dir/passwd"
printf '%s\n' root:x:0: skerry:x:61000:qemu >"$dir/group"
chmod 644 "$dir/passwd" "$dir/group"
chmod 711 "$dir"
mount --bind "$dir/passwd" /etc/passwd
mount --bind "$dir/group" /etc/group

start() { # K
    local sockets=()
    [ "$1" != 1 ] || sockets=(--nbd "[::]:10809,unix:$dir/nbd.sock")
    ip netns exec "$prefix$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" "${sockets[@]}" >>"$dir/n$1.log" 2>&1 &
    node[$1]=$!
}
scenarios() { /usr/bin/python3 -B "$(dirname "$0")/local_users.py" "$skerry" "$dir" "$prefix" "$1" || fail "see above"; }

cluster_start
for k in 1 2 3; do disk "$k" 256M; done
until_true 60 is_whole 1 || fail "the cluster does not start"
for port in nbd.port=10809 nvme.port=4420; do cli 1 config set "${port%=*}" "${port#*=}" >/dev/null; done
in_space 1 ip address add 10.77.0.50/24 dev e1 # a floating address
chmod 666 "$dir/nbd.sock" "$dir/n1.sock"       # so that the node has to judge their clients itself
scenarios NodeIsUp

stop_node 1
scenarios NodeIsDown &
pids+=($!)
until_true 60 test -e "$dir/start-n1" || fail "the scenarios for a stopped node did not get to its return"
start 1
wait "${pids[-1]}"
no_rule_broken
