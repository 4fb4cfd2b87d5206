#!/bin/bash
# A host that has lost an image stays out, through every front end, until it leaves in order or is let in.
#
#   tests/process/attach/lockout.sh BUILD_DIR [SCENARIO]...
if [ -z "${SKERRY_OWN_NETWORK:-}" ]; then
    unshare -rn true 2>/dev/null || { echo "skipped: no network of its own"; exit 77; }
    SKERRY_OWN_NETWORK=1 exec unshare -rn "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need jq ip qemu-img
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

ip link set lo up
for host in 10.0.0.7 10.0.0.8; do ip address add "$host" dev lo; done
demo_start --size 256M
until_true 60 is_whole 0 || fail "the cluster does not become whole"
"$skerry" --admin "$(of 0 admin)" config set nbd.allow 10.0.0.7,10.0.0.8 >/dev/null
/usr/bin/python3 -B "$(dirname "$0")/lockout.py" "$dir/demo" "$build/tests/process" "${@:2}" || fail "see above"
demo_stop
