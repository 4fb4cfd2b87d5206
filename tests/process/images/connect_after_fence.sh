#!/bin/bash
# A writer that connects right after a command that fences, through another node, keeps its connection.
#
#   tests/process/images/connect_after_fence.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@" >/dev/null; }
until_true 60 is_whole 0 || fail "the cluster does not become whole"
cli image create vm 8M
cli snapshot create vm@empty

# writes_after PAUSE_MS COMMAND...
writes_after() {
    local uri
    uri=$(of 1 nbd)/vm
    qemu-io -f raw -c "write -P 1 3M 1M" "$uri" >/dev/null || fail "no write before: ${*:2}"
    "${@:2}" || fail "refused: ${*:2}"
    qemu-io -f raw -c "write -P 2 0 4k" -c "sleep $1" -c "write -P 3 0 4k" -c "read -P 3 0 4k" "$uri" >"$dir/io.out" ||
        fail "a writer that connected after '${*:2}' was cut off: $(cat "$dir/io.out")"
}
delete_and_restore() { cli image delete vm --yes && cli trash restore vm; }

writes_after 100 cli image fence vm
writes_after 100 cli snapshot rollback vm@empty --yes
writes_after 100 delete_and_restore
cli image set vm --writers many
writes_after 100 cli image set vm --writers turns
for _ in 1 2 3; do
    writes_after 1200 cli image resize vm 3584K --shrink
    until_true 30 cli image resize vm 8M || fail "the image does not grow again"
    qemu-io -r -f raw -c "read -P 1 3M 512k" -c "read -P 0 3584k 512k" "$(of 2 nbd)/vm" >/dev/null ||
        fail "the image has the wrong data around its former end"
done
demo_stop
