#!/bin/bash
# Unaligned writes in flight together keep each other's bytes: in replicated and EC pools, and on top of a snapshot.
#
#   tests/process/nbd/unaligned.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@" >/dev/null; }

cli pool create ec --ec 2+1
cli image create replicated 256K
cli image create coded 256K --pool ec
for image in replicated coded; do
    for seed in 1 2; do
        /usr/bin/python3 -B "$(dirname "$0")/unaligned.py" "$(of 0 nbd)/$image" $seed || fail "$image, seed $seed"
        cli snapshot create "$image@s$seed"
    done
done
demo_stop
