#!/bin/bash
# How fast is it, beside the raw device? Starts a cluster of three nodes, measures, writes a report.
#
#   bench/run.sh BUILD_DIR [--where memory,device,disk] [--rows ROW,ROW] [--rounds N] [--seconds N] [--tls] [--publish]
#
# bench/run.py has the method and what the options mean; `bench/run.sh BUILD_DIR --help` shows it.
set -euo pipefail
for tool in fio python3; do
    command -v $tool >/dev/null || { echo "skipped: no $tool"; exit 77; }
done
exec python3 "$(dirname "$0")/run.py" "$@"
