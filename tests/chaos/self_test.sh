#!/bin/bash
# Would the load notice? A server that keeps what it is given passes; one that forgets a write now and
# then, though it said that it was done, does not, nor one whose blocks are from another time.
#
#   tests/chaos/self_test.sh BUILD_DIR
. "$(dirname "$0")/../process/lib.sh"
need nbdkit jq
load() { # SECONDS THREADS BLOCKS
    "$build/tests/chaos/nbd_load" "$dir/sock" "" --seconds "$1" --threads "$2" --drain 10 --blocks "$3" --stride 4096 \
        >"$dir/load.json" 2>"$dir/load.log"
}
serve() { # PLUGIN...
    rm -f "$dir/sock"
    nbdkit -f -U "$dir/sock" "$@" 2>"$dir/nbdkit.log" &
    pids+=($!)
    until_true 10 test -S "$dir/sock" || skip "nbdkit does not start: $(tail -n 1 "$dir/nbdkit.log")"
}

# What a block held is seen only if it is read before it is written: every second time. Hence many blocks.
serve memory 256K
load 1 8 64 || { cat "$dir/load.json" "$dir/load.log" >&2; fail "a good server is not good enough"; }
! load 1 8 64 || fail "blocks of another run pass"
jq -e '.bad_blocks > 0' "$dir/load.json" >/dev/null || fail "blocks of another run are not bad"

# One request at a time, of all connections: a read of a file may see half of a write.
truncate -s 64K "$dir/disk"
# shellcheck disable=SC2016
disk=$dir/disk serve eval get_size='echo 65536' thread_model='echo serialize_all_requests' \
    pread='dd if="$disk" bs=4096 skip=$(($4 / 4096)) count=1 status=none' \
    pwrite='if [ $(($(od -An -N 1 -t u1 /dev/urandom) % 4)) = 0 ]; then cat >/dev/null; else dd of="$disk" bs=4096 seek=$(($4 / 4096)) conv=notrunc iflag=fullblock status=none; fi'
! load 10 2 4 || { cat "$dir/load.json" >&2; fail "a server that forgets writes passes"; }
jq -e '.violations > 0 and .bad_blocks == 0 and .errors == 0' "$dir/load.json" >/dev/null || { cat "$dir/load.json" "$dir/load.log" >&2; fail "what it forgot is not said to be lost"; }
jq -c '{answers, violations}' "$dir/load.json"
