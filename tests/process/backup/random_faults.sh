#!/bin/bash
# Backups against an S3 server that misbehaves at random requests: see random_faults.py. BUILD_DIR is any folder with a skerry.
#
#   tests/process/backup/random_faults.sh BUILD_DIR [--seed N] [--steps N] [--only NAMES] [--without NAMES]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need python3
python3 -c 'import boto3, nbd' 2>/dev/null || skip "no boto3 or libnbd for Python"
shift

python3 -B "$(dirname "$0")/random_faults.py" "$skerry" "$dir" "" "$@" &
pids+=($!)
wait $! || fail "random_faults $*"
