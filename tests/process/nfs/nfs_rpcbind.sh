#!/bin/bash
# Ordinary clients that are given no port, where Debian's rpcbind has port 111: the node registers with it. The test has
# a network, a /run and an rpcbind of its own. It needs root, because rpcbind changes its user.
#
#   tests/process/nfs/nfs_rpcbind.sh BUILD_DIR
if [ -z "${SKERRY_OWN_RUN:-}" ]; then
    unshare -nm true 2>/dev/null || { echo "skipped: no network and mounts of its own"; exit 77; }
    SKERRY_OWN_RUN=1 exec unshare -nm "$0" "$@"
fi
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need jq ip rpcbind rpc.statd rpcinfo showmount nfs-ls python3
setpriv --reuid _rpc --clear-groups true 2>/dev/null || skip "rpcbind cannot change its user"
mount -t tmpfs -o mode=755 none /run
mkdir /run/rpcbind
host=192.0.2.1
ip link set lo up
ip address add $host/32 dev lo

declare -A pid_of
cli() { "$skerry" --admin "$dir/$1.sock" "${@:2}"; }
answers() { cli "$1" -o json status | jq -e '.raft.leader != 0'; }
# start NODE ADDRESS [COMMAND...]: each is a cluster of its own.
start() {
    [ -d "$dir/$1" ] || "$skerry" init --dir "$dir/$1" --name "$1" --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
    "${@:3}" "$skerry" node --dir "$dir/$1" --admin "$dir/$1.sock" --nfs "$2" --nbd off --s3 off --http off >"$dir/$1.log" 2>&1 &
    pid_of[$1]=$!
    pids+=($!)
    until_true 60 answers "$1" || fail "node $1 does not answer"
}
stop() {
    kill "${pid_of[$1]}"
    wait "${pid_of[$1]}" || fail "$1 ended with $?"
}
crash() {
    kill -KILL "${pid_of[$1]}"
    wait "${pid_of[$1]}" 2>/dev/null || true
}
rpcbind_start() {
    rpcbind -f >>"$dir/rpcbind.log" 2>&1 &
    pid_of[rpcbind]=$!
    pids+=($!)
    until_true 60 rpcinfo -p 127.0.0.1 || fail "rpcbind does not answer"
}

# "PROGRAM NETID ADDRESS" of all that rpcbind has of others. To ask for the list drops no entry of a dead server.
entries() { rpcinfo 127.0.0.1 | awk 'NR > 1 && $1 != 100000 { print $1, $3, $4 }' | sort; }
# of_node NETID ADDRESS...
of_node() {
    while [ $# -gt 0 ]; do
        printf "%s $1 $2\n" 100003 100003 100005 100021 100024
        printf "%s ${1/tcp/udp} $2\n" 100021 100024
        shift 2
    done | sort
}
are() { [ "$(entries)" = "$1" ]; }
expect_now() { are "$2" || fail "$1: rpcbind has: $(entries)"; }
expect() { until_true 60 are "$2" || expect_now "$@"; }
says() { until_true 60 grep -q "$2" "$dir/$1.log" || fail "the log of $1 does not say: $2"; }
lines() { grep -c 'rpcbind\|portmapper' "$dir/$1.log" || true; }

rpcbind_start

# The entries follow a port that the setting opens, moves and closes.
"$skerry" init --dir "$dir/own" --name own --listen $host >/dev/null
"$skerry" node --dir "$dir/own" --admin "$dir/own.sock" --nbd off --s3 off --http off >"$dir/own.log" 2>&1 &
pid_of[own]=$!
pids+=($!)
until_true 60 cli own config set nfs.port 2049 || fail "the port does not open"
expect "an opened port" "$(of_node tcp $host.8.1)"
cli own config set nfs.port 2050 >/dev/null 2>&1
expect "a moved port" "$(of_node tcp $host.8.2)"
cli own config unset nfs.port >/dev/null 2>&1
expect "a closed port" ""
stop own

start a $host:2049
expect "a node" "$(of_node tcp $host.8.1)"
cli a disk add "$dir/disk" --size 512M >/dev/null
until_true 60 cli a volume create home || fail "no volume"
cli a export add home $host --squash none >/dev/null
until_true 60 timeout 30 nfs-ls nfs://$host/home || fail "libnfs without a port"
showmount --no-headers --exports $host | grep '^/home ' >/dev/null || fail "showmount -e"
[ "$(rpcinfo -p $host | grep -cE '10000[35] +3 +tcp +2049')" = 2 ] || fail "rpcinfo -p"
rpcinfo -T udp $host nlockmgr 4 >/dev/null || fail "NLM is not found over UDP"
rpcinfo -T tcp $host status 1 >/dev/null || fail "NSM is not found over TCP"
cli a config set nfs.v4 off >/dev/null
expect "without version 4" "$(of_node tcp $host.8.1 | uniq)"
cli a config set nfs.v4 on >/dev/null
expect "with version 4 again" "$(of_node tcp $host.8.1)"
[ "$(lines a)" = 0 ] || fail "the log speaks of rpcbind though all is well"

# Another server on the host leaves the entries alone, also when it stops. It gets them when the first is dead.
start b $host:3049
says b "rpcbind has another NFS server, at $host:2049"
stop b
expect_now "a second node came and went" "$(of_node tcp $host.8.1)"
start b $host:3049
says b "rpcbind has another NFS server"
crash a
expect "the first node is dead" "$(of_node tcp $host.11.233)"
says b "registered with rpcbind"
[ "$(lines b)" = 2 ] || fail "the log repeats itself"

# Its own entries of before; then an rpcbind that has forgotten all.
crash b
start b '[::]:4049'
both=$(of_node tcp 0.0.0.0.15.209 tcp6 ::.15.209)
expect "killed, and started at another address" "$both"
crash rpcbind
says b "no rpcbind answers"
rpcbind_start
expect "rpcbind was restarted" "$both"
rpcinfo -T tcp6 ::1 nfs 3 >/dev/null || fail "NFS is not found over IPv6"
rpcinfo -T udp6 ::1 nlockmgr 4 >/dev/null || fail "NLM is not found over UDP and IPv6"
stop b
expect_now "the node has stopped" ""

# Nodes that leave rpcbind alone: on loopback, told so, and in another network with the same /run. Whatever a node
# registers at its start is there long before it has a leader.
start a 127.0.0.1:2049
expect_now "a node on loopback" ""
stop a
printf '[nfs]\nportmapper = off\n' >"$dir/a/node.conf"
start a $host:2049
expect_now "portmapper = off" ""
stop a
rm "$dir/a/node.conf"
start a 0.0.0.0:3049 unshare -n sh -c 'ip link set lo up && exec "$@"' -
says a "no rpcbind answers"
expect_now "a node in another network" ""
stop a

# As the kernel's server does it: whoever has an entry loses it. Its lock manager is no rival, its MOUNT is.
# kernel PROGRAM VERSION: registered at port 5000, which listens.
kernel() {
    python3 - "$@" <<'PY' &
import socket, struct, sys, time
server = socket.create_server(("192.0.2.1", 5000), reuse_port=True)
def text(s): return struct.pack(">I", len(s)) + s + bytes(-len(s) % 4)
with socket.socket(socket.AF_UNIX) as s:
    s.connect("/run/rpcbind.sock")
    while True:  # the node may be faster between the two
        for procedure in 2, 1:  # UNSET, SET
            call = struct.pack(">12I", 1, 0, 2, 100000, 3, procedure, 0, 0, 0, 0, *map(int, sys.argv[1:]))
            call += text(b"tcp") + text(b"0.0.0.0.19.136") + text(b"")
            s.sendall(struct.pack(">I", 1 << 31 | len(call)) + call)
            is_done = s.recv(32, socket.MSG_WAITALL)[-1]
        if is_done:
            break
time.sleep(600)
PY
    pids+=($!)
}
kernel 100021 4
expect "a lock manager" "100021 tcp 0.0.0.0.19.136"
start a $host:2049
expect "beside a lock manager" "$(of_node tcp $host.8.1 | sed '/^100021 tcp/s/ [^ ]*$/ 0.0.0.0.19.136/')"
kernel 100005 3
expect "another server came later" "$(printf '%s tcp 0.0.0.0.19.136\n' 100005 100021)"
stop a

# The host's own statd still starts, and takes its entry over.
crash rpcbind
rpcbind_start
start a 0.0.0.0:2049
expect "before statd" "$(of_node tcp 0.0.0.0.8.1)"
mkdir -p "$dir"/statd/sm{,.bak}
# statd_start STATE
statd_start() {
    python3 -c "import os, struct; os.write(1, struct.pack('i', $1))" >"$dir/statd/state"
    rpc.statd --foreground --no-syslog --no-notify --port 5001 --state-directory-path "$dir/statd" 2>"$dir/statd.log" &
    pid_of[statd]=$!
    pids+=($!)
}
statd_start 5
has_statd() { entries | has '^100024 udp 0.0.0.0.19.137'; }
until_true 60 has_statd || fail "statd does not start beside a node"

# That statd gets all reboot notices, so the node polls. The host is also the client here, and NAT router for another.
python3 -B "$(dirname "$0")/locks.py" hold $host behind-nat 3
python3 -B "$(dirname "$0")/locks.py" hold $host rebooting 5
was_polled() { [ "$(grep -c 'Received SM_STAT' "$dir/statd.log")" -ge "$1" ]; }
holders_are() { [ "$(cli a -o json volume locks home | jq -r '[.locks[].host] | join(" ")')" = "$1" ]; }
until_true 40 was_polled 4 || fail "the client's statd is not polled"
holders_are "behind-nat rebooting" || fail "a running client lost its lock"
crash statd
statd_start 7
until_true 40 was_polled 3 || fail "the client's statd is not polled after its reboot"
until_true 40 holders_are behind-nat || fail "wrong locks after a reboot"

# The client reboots while the gateway that granted its lock is down. Only the volume knows of either.
python3 -B "$(dirname "$0")/locks.py" hold $host rebooting 7
until_true 40 was_polled $(($(grep -c 'Received SM_STAT' "$dir/statd.log") + 4)) || fail "the new lock is not polled"
crash a
crash statd
statd_start 9
until_true 60 has_statd || fail "statd does not start again"
start a 0.0.0.0:2049
until_true 40 holders_are behind-nat || fail "wrong locks after a reboot that the gateway has not seen"

# Two locks that only the sweep finds. A loopback client may be another node's, so this host's statd says nothing of it.
crash statd
cli a export add home 127.0.0.1 --squash none >/dev/null
python3 -B "$(dirname "$0")/locks.py" hold 127.0.0.1 loopback 9
python3 -B "$(dirname "$0")/locks.py" hold $host rebooting 9
crash a
statd_start 9
until_true 60 has_statd || fail "statd does not start again"
start a 0.0.0.0:2049
until_true 40 was_polled 3 || fail "the sweep does not poll every client"
sleep 1 # for the last reply
crash statd
statd_start 11
until_true 60 was_polled 5 || fail "the sweep does not come round twice"
holders_are "behind-nat loopback" || fail "wrong locks after a reboot of the sweeping host"
stop a
has_statd || fail "the node removed the entry of statd"

# An rpcbind that hangs keeps the node neither from starting, nor from serving, nor from stopping.
kill -STOP "${pid_of[rpcbind]}"
start a $host:2049
until_true 60 timeout 30 nfs-ls "nfs://$host/home?nfsport=2049&mountport=2049" || fail "no NFS while rpcbind hangs"
says a "no rpcbind answers.*timed out"
stop a
crash rpcbind

# Something else has the port, and answers with a record of 2 GiB, then with one that is no reply.
python3 -c 'import itertools, socket
server, kept = socket.create_server(("0.0.0.0", 111)), []
for answer in itertools.cycle([b"\xff" * 4, b"\x80\0\0\4junk"]):
    kept.append(server.accept()[0])
    kept[-1].sendall(answer)' &
pids+=($!)
until_true 60 grep -q ':006F 00000000:0000 0A' /proc/net/tcp || fail "nobody has port 111"
start a $host:2049
says a "no rpcbind answers.*Message too long"
says a "no rpcbind answers.*Bad message"
stop a
echo "showmount, rpcinfo and libnfs find NFS through rpcbind, and other servers keep their entries"
