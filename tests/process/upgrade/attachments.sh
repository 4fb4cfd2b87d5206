#!/bin/bash
# Attachments wait for the last node of release 0.2, and then hold against a mapping that still runs that release.
#
#   tests/process/upgrade/attachments.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select 2231a5c3
release_program

skerry=$old demo_start --size 256M
until_true 60 is_whole 0 || fail "not whole"
run=("$skerry" --dir "$(of 0 dir)")
upgrade() {
    local i
    for i in "$@"; do
        node_kill "$i"
        node_restart "$i" "$skerry"
        until_true 60 is_whole "$i" || fail "node $i does not come back"
    done
}
io() { timeout "${3:-60}" qemu-io -f raw -c "$2 0 4k" "$1" >/dev/null; }

"${run[@]}" image create vm 8M >/dev/null
"$old" --dir "$(of 2 dir)" map vm --foreground --socket "$dir/old.sock" >"$dir/map.out" 2>&1 &
pids+=($!)
until_true 20 grep -q "served at" "$dir/map.out" || fail "not served"
old_mapping="nbd+unix:///vm?socket=$dir/old.sock"

portal=$(free_port)
printf '[nvme]\nlisten = 127.0.0.1:%s\n' "$portal" >"$(of 1 dir)/node.conf"
upgrade 0 1
ref=$("${run[@]}" -o json image show vm | jq -r .ref)
io "$(of 0 nbd)/$ref" "write -P 1" || fail "no write by ref in a mixed cluster"
refused 1 "finish the upgrade" "${run[@]}" image attach vm
refused 1 "finish the upgrade" "${run[@]}" image delete "$ref" --yes
refused 1 "finish the upgrade" "${run[@]}" map vm --attach --exclusive --socket "$dir/new.sock"
upgrade 2
io "$old_mapping" "write -P 2" || fail "an old mapping does not survive the upgrade"

until_true 60 "${run[@]}" image attach "$ref" n1 --exclusive || fail "no attachment after the upgrade"
io "$old_mapping" "write -P 3" 2 && fail "an old mapping writes to a closed image"
upgrade 0 # the attachment is read back from disk
io "$(of 0 nbd)/vm" "read -P 2" || fail "the attached host does not find the data"
io "$(of 0 nbd)/vm" "write -P 4" || fail "the attached host cannot write"

# The target has been listening since before the cluster knew of paths.
subsystem=$("${run[@]}" -o json image attach vm nqn.2014-08.org.example:host --from 127.0.0.1 --exclusive | jq -r .nvme.nqn)
PYTHONPATH=$(dirname "$0")/../common python3 -B - "$portal" "$subsystem" <<'END' || fail "no NVMe after the upgrade"
import sys
from nvme_host import Controller
c = Controller(("127.0.0.1", int(sys.argv[1])), sys.argv[2]).promoted()
assert c.read() == b"\4" * 4096 and c.write(bytes(4096)) == 0
END
