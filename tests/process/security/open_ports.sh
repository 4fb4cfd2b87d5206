#!/bin/bash
# A node warns about the ports that it serves to other hosts without encryption, and only about those. Needs root.
#
#   tests/process/security/open_ports.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../../chaos/cluster.sh"

cluster_net 1
"$skerry" init --dir "$dir/n1" --name n1 --listen "$(addr 1):7400" >/dev/null
declare -A expected=([off]="NBD S3 HTTP" [on]=NBD)
for tls in off on; do
    printf '[%s]\nlisten = 0.0.0.0:%s\ntls = %s\n' s3 9000 $tls http 7480 $tls >"$dir/n1/node.conf"
    : >"$dir/n1.log"
    start 1
    until_true 60 cli 1 node list || fail "the node does not start"
    stop_node 1
    warned=$(sed -n 's/.*warning: \(.*\) listens on .* without encryption.*/\1/p' "$dir/n1.log" | xargs)
    [ "$warned" = "${expected[$tls]}" ] || fail "with tls = $tls, it warns about: $warned"
done
