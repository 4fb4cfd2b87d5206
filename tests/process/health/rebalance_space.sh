#!/bin/bash
# Data that does not fit where it is to move: every node says which disk lacks space, and that the trash is to blame.
#
#   tests/process/health/rebalance_space.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/checks.sh"
need jq

demo_start --size 128M
ask() { "$skerry" --dir "$(of "$1" dir)" "${@:2}"; }
cli() { ask 0 -o json "$@" >/dev/null; }
disk_bytes() { ask 0 -o json df | jq -e '.pools[] | select(.name == "default") | .size_bytes'; }

until_true 20 disk_bytes || fail "the disks do not report their size"
cli pool create single --replicas 1 --pgs 16
head -c $(($(disk_bytes) * 9 / 10)) /dev/urandom | cli image import - data --pool single
cli image create trashed 1M
cli image delete trashed --yes
cli osd set osd.3 --tag chosen
cli pool set single --tag chosen
expect_check 0 JOB_STALLED rebalancing 90
ask 1 -o json jobs | has "waiting: osd.3 has no space.*trash" || fail "jobs does not say why: $(ask 1 jobs)"
cli trash purge trashed --yes
until_true 90 is_placed 0 || fail "the rebalance does not go on"
expect 0 30 'all(.checks[]; .code != "JOB_STALLED")' "the warning outlasts its cause"
