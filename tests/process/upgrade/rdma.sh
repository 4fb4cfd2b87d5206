#!/bin/bash
# Nodes of 0.5 that name an RDMA device, and have not turned TLS off, use TCP after their upgrade, and health names them.
# This needs no device: test_net_rdma and ../cluster/rdma.sh show what goes over one.
#
#   tests/process/upgrade/rdma.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$here/release.sh"
new=$skerry

configure() { printf '%s\n' '[net]' "${@:2}" >"$dir/n$1.conf"; } # K LINE...
restart_with() {                                                 # K LINE...
    configure "$@"
    stop_node "$1"
    back "$1"
}
checks() { cli 1 -o json status | jq -c --arg code "$1" '[.checks[] | select(.code == $code)]'; }
names() { [ "$(checks "$1" | grep -ow 'n[12]' | sort | xargs)" = "$2" ]; } # CODE NODES
cause() { checks RDMA_UNUSED | jq -r '.[0].action'; }

release_select 481e98b6
release_program
skerry=$old
cluster_net 2
for k in 1 2; do configure $k 'rdma = absent0'; done
cluster_start

skerry=$new
restart_with 2 'rdma = absent0' 'tls = off'
until_true 60 names NODE_TLS_OFF n2 || fail "0.5 does not read the report of an upgraded node"
restart_with 1 'rdma = absent0'
restart_with 2 'rdma = absent0' 'tls = always'
until_true 60 names RDMA_UNUSED 'n1 n2' || fail "health does not name both nodes that encrypt"
because_of_tls=$(cause)

restart_with 1
until_true 60 names RDMA_UNUSED n2 || fail "health names a node without rdma, or misses another's report"
restart_with 2 'rdma = absent0' 'tls = off'
until_true 60 names NODE_TLS_OFF n2 || fail "no new report"
names RDMA_UNUSED n2 || fail "health is silent about a missing device"
[ "$(cause)" != "$because_of_tls" ] || fail "a missing device is blamed on TLS"
no_rule_broken
