#!/bin/bash
# Exporting, copying and shrinking a huge image cost what it stores. The work is counted in the bytes that nodes send.
#
#   tests/process/nbd/thin.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-io

size=$((64 << 50))
offsets=($((2 << 20)) $((5 << 30)) $((32 << 40)) $((size / 3 / 4096 * 4096)) $((size / 2 + (1 << 30))) $((size - 4096)))
own=$((size / 5 / 4096 * 4096)) # the clone's
bytes_max=$((8 << 20))

demo_start --size 1G
cli() { "$skerry" --dir "$(of 0 dir)" --admin "$(of 0 admin)" "$@" >/dev/null; }
pages=("$(of 0 metrics)" "$(of 1 metrics)" "$(of 2 metrics)")
metric() { curl -s --noproxy '*' "${pages[@]}" | awk "/^skerry_($1)[{ ]/"' { sum += $NF } END { printf "%.0f\n", sum }'; }
sent() { metric 'net_sent_bytes_total|net_shared_memory_bytes_total'; }
io() { # IMAGE COMMAND OFFSET...
    for offset in "${@:3}"; do echo "$2 $offset 4k"; done | qemu-io -f raw "$(of 0 nbd)/$1" >"$dir/io.out" 2>&1 || true
    [ "$(grep -c ' 4096/4096 ' "$dir/io.out")" = $(($# - 2)) ] || fail "$1, $2: $(cat "$dir/io.out")"
    ! grep failed "$dir/io.out" || fail "$1 has wrong data"
}

# is_cheap WHAT COMMAND...: it fails as soon as the command has cost too much.
is_cheap() {
    local before pid cost is_running=true
    before=$(sent)
    "${@:2}" &
    pid=$!
    pids+=("$pid")
    while $is_running; do
        sleep 0.2
        kill -0 $pid 2>/dev/null || is_running=false
        cost=$(($(sent) - before))
        [ $cost -le $bytes_max ] || fail "$1 has taken $cost bytes"
    done
    wait $pid || fail "$1 has failed"
    echo "$1: $((cost >> 10)) KiB"
}

# An image cannot grow until its tail is zeroed.
shrink_and_grow() {
    cli image resize "$1" 1M --shrink
    until_true 120 cli image resize "$1" $size
}

make_family() { # POOL NAME
    cli image create "$2" $size --pool "$1"
    io "$2" 'write -P 7' 0 "${offsets[@]}"
    cli snapshot create "$2@base"
    cli image clone "$2@base" "$2-clone"
    io "$2-clone" 'write -P 7' $own
}

use_family() { # NAME
    is_cheap "$1, export" cli image export "$1@base" "$dir/$1.diff" --diff
    cli image import "$dir/$1.diff" "$1-back" --diff
    io "$1-back" 'read -P 7' 0 "${offsets[@]}"
    is_cheap "$1, copy of its clone" cli image copy "$1-clone" "$1-copy"
    io "$1-copy" 'read -P 7' 0 $own "${offsets[@]}"
    for image in "$1" "$1-clone"; do
        is_cheap "$image, shrink" shrink_and_grow "$image"
        io "$image" 'read -P 7' 0
        io "$image" 'read -P 0' $own "${offsets[@]}"
    done
}

cli jobs pause scrub
cli pool create coded --ec 2+1
for pool in default coded; do
    make_family $pool $pool
    use_family $pool
    make_family $pool $pool-paged
done

# Many other objects push these out of memory.
cli config set disk.memory 64K
cli pool create small --object-size 4K --pgs 1
cli image create filler 1G --pool small
at=0
until [ "$(metric osd_checkpoints_total)" -ge 6 ]; do
    [ $at -lt $((64 << 20)) ] || fail "the index stays in memory"
    seq -f "write %.0f 64k" $at 65536 $((at + (2 << 20) - 1)) | qemu-io -f raw "$(of 0 nbd)/filler" >/dev/null
    at=$((at + (2 << 20)))
done
reads=$(metric osd_index_page_reads_total)
for pool in default coded; do use_family $pool-paged; done
[ "$(metric osd_index_page_reads_total)" -gt "$reads" ] || fail "no index page was read"
demo_stop
