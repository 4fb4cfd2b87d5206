#!/bin/bash
# A node whose firewall rejects connections while it lives (`iptables -j REJECT`). That is not the end of its process:
# it is not taken for dead, and its leases count. Others serve in its place all the same, as nobody reaches it.
#
#   tests/process/failover/rejected.sh BUILD_DIR
#
# Needs root. It has a network of its own, in which nothing but these nodes is.
if [ -z "${SKERRY_OWN_NET-}" ] && [ "$(id -u)" = 0 ]; then
    SKERRY_OWN_NET=1 exec unshare --net "$0" "$@"
fi
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root can have a network of its own"
need jq qemu-io ip iptables
ip link set lo up
firewall() { iptables -w "$1" INPUT -p tcp --dport 7403 -j REJECT "${@:2}"; }
if ! firewall -A 2>/dev/null; then
    iptables() { iptables-legacy "$@"; }
    firewall -A || skip "iptables cannot reject here"
fi
firewall -D

cli() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
answers() { cli "$1" -o json status | jq -e '.raft.leader != 0'; }
whole() { cli 1 -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == 3 and .writable'; }
start() {
    "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nbd "127.0.0.1:1080$1" --nfs off --s3 off --http off "${@:2}" >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 20 answers "$1" || fail "node $1 has no leader"
}
"$skerry" init --dir "$dir/n1" --name one --listen 127.0.0.1:7401 >/dev/null
join() { "$skerry" token show --dir "$dir/n1" | "$skerry" join - "$@" >/dev/null; }
start 1
join --dir "$dir/n2" --name two --listen 127.0.0.1:7402
start 2 --io uv # both ways to connect
join --dir "$dir/n3" --name three --listen 127.0.0.1:7403
start 3
for k in 1 2 3; do cli $k disk add "$dir/d$k" --size 256M >/dev/null || fail "disk add $k"; done
until_true 60 whole || { cli 1 status; fail "not every PG is whole"; }
cli 1 image create vm 32M >/dev/null

writes() { timeout "$2" qemu-io -f raw -c "write -P $1 0 32M" nbd://127.0.0.1:10801/vm | grep -q wrote; }
lives() { grep -c 'was declared dead and lives' "$dir/n3.log" || true; }
writes 1 20 || fail "the image cannot be written"
for how in icmp-port-unreachable icmp-admin-prohibited; do
    firewall -A --reject-with $how
    begin=$SECONDS
    writes 2 40 || fail "$how: no writes while node 3 rejects connections"
    echo "$how: all written again after $((SECONDS - begin)) s"
    sleep 3
    [ "$(lives)" = 0 ] || fail "$how is taken for the end of a process"
    firewall -D --reject-with $how
    until_true 60 whole || { cli 1 status; fail "$how: node 3 is reached again, but not every PG is whole"; }
done
