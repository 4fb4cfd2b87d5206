#!/bin/bash
# Attachments with real mappings and NBD clients: migration, a frozen host that wakes up, closed images.
#
#   tests/process/attach/attachments.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/chaos/cluster.sh
. "$(dirname "$0")/../../chaos/cluster.sh"
/usr/bin/python3 -c 'import nbd' 2>/dev/null || skip "no python3-libnbd"

cluster_net 3
cluster_start --replicas 3
allow_nbd
for k in 1 2 3; do disk $k 256M; done
until_true 60 is_whole 1 || fail "not whole"
in_space c ip address add 10.77.0.101/24 dev "$(in_space c ip -j route get "$(addr 1)" | jq -r '.[0].dev')"
in_space c /usr/bin/python3 "$(dirname "$0")/attachments.py" "$skerry" "$dir" || fail "see above"
no_rule_broken
