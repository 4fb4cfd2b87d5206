#!/bin/bash
# Backups against an S3 server that misbehaves at random requests: see random_faults.py. BUILD_DIR is any folder with a skerry.
#
#   tests/process/backup/random_faults.sh BUILD_DIR [--seed N] [--steps N] [--only NAMES] [--without NAMES]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need python3
need_python boto3 nbd
shift

python3 -B "$(dirname "$0")/random_faults.py" "$skerry" "$dir" "" "$@" &
pids+=($!)
wait $! || fail "random_faults $*"
