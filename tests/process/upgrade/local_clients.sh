#!/bin/bash
# A client and its node move large blocks over TCP if one of them runs the last release, whose shared memory differs.
#
#   tests/process/upgrade/local_clients.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq curl
release_select "$last_release"
release_program
new=$skerry
head -c 16M /dev/urandom >"$dir/random"

copy_through() { # CLIENT
    local node=(--dir "$(of 0 dir)" --admin "$(of 0 admin)")
    "$1" "${node[@]}" image import "$dir/random" disk >/dev/null
    "$1" "${node[@]}" image export disk - | cmp - "$dir/random" || fail "$1 has read wrong data"
    for k in 0 1 2; do curl -sS "$(of $k metrics)"; done >"$dir/metrics"
    awk '/^skerry_net_shared_memory_bytes_total/ { count++; sum += $NF } END { exit !(count > 0 && sum == 0) }' "$dir/metrics" ||
        fail "$1 has used shared memory"
}

demo_start --size 256M
copy_through "$old"
demo_stop
rm -r "$dir/demo"

skerry=$old
demo_start --size 256M
copy_through "$new"
demo_stop
