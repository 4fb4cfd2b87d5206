#!/bin/bash
# An NFS client loses its gateway, sends its WRITEs again through another one, and then newer data to the same places.
# What the first gateway still has, or the kernel of its dead process, is carried out afterwards: it must undo nothing.
# As root, in a network of its own.
#
#   tests/process/nfs/late_nfs.sh BUILD_DIR [pause|alive|loop|kill]...
if [ -z "${SKERRY_OWN_NET:-}" ] && [ "$(id -u)" = 0 ]; then
    exec env SKERRY_OWN_NET=1 unshare -n "$0" "$@"
fi
. "$(dirname "$0")/../lib.sh"
[ -n "${SKERRY_OWN_NET:-}" ] || skip "not root"
need jq python3 ip ss iptables
modes=("${@:2}")
[ ${#modes[@]} != 0 ] || modes=(pause alive loop kill)

ip link set lo up
SKERRY_LOOPS=4 demo_start --nodes 5 --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
until_true 60 is_whole 0 || fail "the cluster does not become whole"
cli volume create home >/dev/null
cli export add home 127.0.0.0/8 --squash none --any-port >/dev/null
is_owned() { cli -o json volume show home | jq -e '.owner != null'; }
until_true 20 is_owned || fail "nobody owns the volume"

for mode in "${modes[@]}"; do
    owner=$(cli -o json volume show home | jq -r '.owner[1:] | tonumber - 1')
    first=$((owner == 4 ? 3 : 4)) next=$((owner == 1 ? 2 : 1))
    [ "$mode" != loop ] || next=$first
    # The nodes whose disks the first gateway is to lose.
    ports=$(cli meta dump | jq -r --argjson a $((first + 1)) --argjson b $((owner + 1)) \
        '[.node[] | select(.id != $a and .id != $b) | .addr | split(":")[-1]] | join(",")')
    python3 -B "$(dirname "$0")/late_nfs.py" "$mode" home "$(of $first nfs.port)" "$(node_pid "$(of $first dir)")" \
        "$(of $next nfs.port)" "$ports" || fail "$mode: a late WRITE won"
done
