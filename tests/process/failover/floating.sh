#!/bin/bash
# docs/how-to/set-up-a-floating-ip.md, with its very files: three hosts have one address between them. Clients of NFS and S3 go
# on when the node there is killed, and when the host is gone.
#
#   tests/process/failover/floating.sh BUILD_DIR
#
# Needs root: each host is a network namespace.
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/../../chaos/cluster.sh"
PATH=$PATH:/usr/sbin:/sbin
page=$here/../../../docs/how-to/set-up-a-floating-ip.md
need keepalived curl python3 jq ss

# block FIRST: the page's block that begins so, without its indentation.
block() { awk -v first="$1" '/^ *```/ { inside = 0 } $0 == "   " first { inside = 1 } inside' "$page" | sed 's/^   //'; }

cluster_net 3
for k in 1 2 3; do
    mkdir -p "$dir/n$k"
    block '[nfs]' >"$dir/n$k/node.conf"
done
cluster_start
for k in 1 2 3; do disk "$k" 3G; done # objects that were replaced take room for five minutes
until_true 60 is_whole 1 || fail "the cluster does not become whole"
cli 1 volume create home >/dev/null
cli 1 export add home 10.77.0.0/24 --squash none --any-port >/dev/null
cli 1 -o json s3 key create tester >"$dir/key"

keeper=()
for k in 1 2 3; do
    block 'global_defs {' | sed "s/eth0/e$k/; s/10\.0\.0\.100/10.77.0.50/" >"$dir/keepalived$k.conf"
    spawn "$k" keepalived --dont-fork --log-console --log-detail --use-file "$dir/keepalived$k.conf" --pid "$dir/k$k.pid" \
        --vrrp_pid "$dir/v$k.pid" --checkers_pid "$dir/c$k.pid" >"$dir/keepalived$k.log" 2>&1
    keeper[k]=$pid
done
holder() { # prints who has the address, if it is one alone
    local k found=""
    for k in 1 2 3; do ! in_space "$k" ip -brief address | grep -q 10.77.0.50 || found=$found$k; done
    [ ${#found} = 1 ] && echo "$found"
}
until_true 20 holder || fail "nobody has the address"

# load SECONDS: clients of both kinds, at the address; returns when they are at work.
are_connected() { [ "$(in_space c ss -Htn state established dst 10.77.0.50 | wc -l)" -ge 8 ]; }
load() {
    local -x GATEWAY=10.77.0.50 PAUSE_AFTER=$dir/struck
    rm -f "$PAUSE_AFTER"
    PAUSE_SECONDS=0.05 spawn c python3 -B "$here/../common/nfs_load.py" home "$1" 2049 >"$dir/nfs.out" 2>&1
    nfs=$pid
    PAUSE_SECONDS=0.2 READ_TIMEOUT=10 spawn c python3 -B "$here/../common/s3_load.py" "$(jq -r .id "$dir/key")" "$(jq -r .secret "$dir/key")" load "$1" \
        9000 >"$dir/s3.out" 2>&1
    s3=$pid
    until_true 30 are_connected || fail "the clients do not begin"
    sleep 1
}
# has_moved FROM WHAT: it did, and clients have seen no error.
has_moved() {
    touch "$dir/struck"
    wait "$nfs" || { cat "$dir/nfs.out" >&2; fail "$2: NFS"; }
    wait "$s3" || { cat "$dir/s3.out" >&2; fail "$2: S3"; }
    jq -se 'all(.[]; .repeated_calls > 0)' "$dir/nfs.out" "$dir/s3.out" >/dev/null || fail "$2: clients have not noticed"
    until_true 10 holder || fail "$2: not one node has the address"
    [ "$(holder)" != "$1" ] || fail "$2: the address has not moved"
    echo "$2: longest call $(jq .longest_ms "$dir/nfs.out") ms over NFS, $(jq .longest_ms "$dir/s3.out") ms over S3"
}

first=$(holder)
load 15
kill_node "$first"
has_moved "$first" "node killed"
second=$(holder)
back "$first"
until_true 60 is_whole "$second" || fail "not whole again"
sleep 3
[ "$(holder)" = "$second" ] || fail "the address goes back by itself"

load 20
unplug "$second"
kill_node "$second"
kill "${keeper[second]}"
has_moved "$second" "host gone"
