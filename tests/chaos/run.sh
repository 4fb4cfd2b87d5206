#!/bin/bash
# Five nodes, each in a network namespace of its own, while things go wrong: as named scenarios, each
# after what really happened to some storage system, or as weather, at random from a seed.
#
#   tests/chaos/run.sh BUILD_DIR [--minutes N] [--seed N] [--kinds "KIND..."] [--ec K+M] [--ssd DIR | --log self]     weather
#   tests/chaos/run.sh BUILD_DIR --scenario NAME [--outage SECONDS]
#   tests/chaos/run.sh --list
#
# With --logs DIR what everybody said is kept there. With --ec the images of weather are erasure-coded.
# With --ssd each disk has a log device, in a folder that is made in DIR. With --log self each disk of weather is its own.
# With --disks N each node of weather has so many disks, which share loops as SKERRY_DISK_LOOPS says.
# With --iops N the images of the two loads have that limit. Otherwise these take all processors.
# With --memory SIZE that is disk.memory. Otherwise the seed of weather draws it, and two seeds in three get a tiny one.
# Nodes and clients have four loops and lend calls to them, unless SKERRY_LOOPS says otherwise.
# The kind `defrag` comes only if --kinds names it, and makes all disks rotating ones.
#
# Two loads go on meanwhile: one by our client library, one through NBD by qemu-storage-daemon, which
# reconnects to the same node. What either saw of each block must be linearizable: the checker is
# the simulator's (tests/sim/checks/history.c). In the end all is healed, and every placement group must be
# whole, by every node's word. Weather also has two virtual machines with disks of `skerry vhost`, one
# with write-back. The last line on standard output is JSON.
#
# Kinds of weather: kill pause cut partial one_way split corrupt full servers. Needs root. Only what it
# made is touched, and nothing is left. README.md says more.
here=$(cd "$(dirname "$0")" && pwd)
if [ "${1:-}" = --list ]; then
    sed -n 's/^# scenario \([a-z0-9_]*\): \(.*\)/\1\t\2/p' "$here/scenarios.sh" | expand -t 24
    exit 0
fi
. "$here/../process/lib.sh"
. "$here/cluster.sh"
. "$here/load.sh"
. "$here/scenarios.sh"
. "$here/defrag.sh"
. "$here/memory.sh"
. "$here/merges.sh"
. "$here/weather.sh"
shift
export SKERRY_LOOPS=${SKERRY_LOOPS:-4}
minutes=1 seed=$$ scenario=weather outage=600 ec="" ssd="" weather_disk=256M disks=1 iops=""
kinds="kill kill kill pause pause cut cut partial one_way split corrupt full servers"
while [ $# -gt 0 ]; do
    [ $# -ge 2 ] || fail "no value: $1"
    case $1 in
    --minutes) minutes=$2 ;;
    --seed) seed=$2 ;;
    --kinds) kinds=$2 ;;
    --ec) ec=$2 ;;
    --disks) disks=$2 ;;
    --iops) iops=$2 ;;
    --memory) memory=$2 ;;
    --ssd) ssd=$(mktemp -d "$2/skerry-XXXXXX") && at_end+=(remove_ssd) ;;
    --log) ssd=$2 weather_disk=1G ;;
    --scenario) scenario=$2 ;;
    --outage) outage=$2 ;;
    --logs) logs=$2 ;;
    *) fail "not understood: $1" ;;
    esac
    shift 2
done
declare -F "scenario_$scenario" >/dev/null || fail "no scenario $scenario: $0 --list"
need jq ip python3 qemu-io qemu-img qemu-storage-daemon
[ -x "$build/bench/bench_client_stall" ] && [ -x "$build/tests/chaos/nbd_load" ] || skip "the loads are not built"

"scenario_$scenario"
no_rule_broken
[ -z "$memory" ] || note_misses
figures
