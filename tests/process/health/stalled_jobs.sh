#!/bin/bash
# A flatten, a snapshot deletion and a schedule need a disk that is down, and a conversion waits for a client.
# Status names all four until they go on.
#
#   tests/process/health/stalled_jobs.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/checks.sh"
need jq qemu-io

demo_start --size 512M
ask() { "$skerry" --dir "$(of "$1" dir)" "${@:2}"; }
cli() { ask 0 "$@" >/dev/null; }
write() { qemu-io -f raw -c "write -P 7 0 4M" "$(of 0 nbd)/$1" >/dev/null; }

cli pool create single --replicas 1 --pgs 8
for image in base merged planned; do cli image create $image 4M --pool single; done
for image in base merged; do
    write $image
    cli snapshot create $image@old
    write $image
done
cli image clone base@old clone
cli pool create moving --pgs 4
cli image create busy 4M --pool moving --writers one
qemu-io -f raw -c "write 0 4k" -c "sleep 600000" "$(of 0 nbd)/busy" >/dev/null &
client=$!
pids+=("$client")
is_open() { ask 0 -o json image show busy | jq -e .host_has_it_open; }
until_true 20 is_open || fail "the client does not open its image"
expect_healthy 0 "the cluster is not healthy"
cli pool convert moving --ec 2+1 --background
is_held_up() { ask 0 jobs | has "held up"; }
until_true 60 is_held_up || fail "the conversion does not wait for the client"

node_kill 2
SECONDS=0
cli image flatten clone
cli snapshot delete merged@old
cli snapshot schedule planned --every 1h --keep 2
for job in "flatten of clone" "snapshot deletion of merged" "conversion of pool moving" "snapshot schedule of planned"; do
    expect_check 1 JOB_STALLED "$job" 60
    echo "the $job is named after $SECONDS s"
done

kill "$client"
node_restart 2
until_true 60 is_whole 0 || fail "the node does not come back"
is_converted() { status_is 0 '.conversions | length == 0' || cli pool convert moving --resume; }
until_true 60 is_converted || fail "the conversion does not go on"
expect_healthy 1 "the warning outlasts its causes"
