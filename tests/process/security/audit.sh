#!/bin/bash
# The audit log of a running cluster.
#
#   tests/process/security/audit.sh BUILD_DIR lines|input|kills|stall
#
#   lines     each interface logs who did what, at any log level; no secrets, no forged lines, limited refusals
#   input     misplaced secrets are masked, refs are resolved, and durations, dates and keys are read one way
#   kills     of 2,000 changes with leader kills, every acknowledged one is logged with its actor
#   stall     a node serves on while nobody reads its log, and loses no line
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
need jq
/usr/bin/python3 -c "import jsonschema, nbd" || skip "no python3-jsonschema or python3-libnbd"

printf '[http]\napi = on\n[disk]\nkey_dir = %s\n' "$dir" >"$dir/node.conf"
export SKERRY_LOG=error
node_dirs=("$dir"/demo/n{1,2,3})
[ "$2" != lines ] || need nfs-ls nfs-cp
demo_start --size 256M
until_true 60 has_voters 0 3 || fail "there are not three voters"
/usr/bin/python3 -B "$here/audit.py" "$skerry" "$dir" "$2" "$(free_port)"
