#!/bin/bash
# Commands that run in another PID namespace, as in a container, see that a mapping or a node is running.
#
#   tests/process/attach/pid_namespace.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io unshare
unshare --pid --fork true 2>/dev/null || skip "PID namespaces are refused"

demo_start --size 256M
outside=("$skerry" --dir "$(of 0 dir)")
inside=(unshare --pid --fork "${outside[@]}")
"${outside[@]}" image create vm 8M >/dev/null
"${outside[@]}" map vm --foreground --socket "$dir/vm.sock" >"$dir/map.out" 2>&1 &
pids+=($!)
until_true 30 grep -q 'served at' "$dir/map.out" || fail "the image is not served"
writes() { qemu-io -f raw -c "write 0 4k" "nbd+unix:///vm?socket=$dir/vm.sock" >/dev/null 2>&1; }

refused 1 'another PID namespace' "${inside[@]}" unmap vm
writes || fail "a failed unmap has ended the mapping"
"${inside[@]}" -o json maps | jq -e '.[0].served' >/dev/null || fail "maps does not show it as served"
"${inside[@]}" image list >/dev/null || fail "the node is taken for stopped"

"${outside[@]}" unmap vm >/dev/null || fail "unmap in the mapping's own namespace"
! writes || fail "the image takes writes after unmap"
echo "unmap fails if it cannot stop the mapping"
