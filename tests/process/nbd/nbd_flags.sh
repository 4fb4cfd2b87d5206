#!/bin/bash
# What a client asks for with a flag is done, or refused: on a cluster, by what the disks hold afterwards. And what it
# is told of holes and changes is so.
#
#   tests/process/nbd/nbd_flags.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need qemu-io qemu-img nbdinfo nbdcopy jq curl

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create disk 256M >/dev/null
uri=$(of 1 nbd)/disk

# MiB that the disks hold, all copies together.
used() {
    local i
    for i in 0 1 2; do
        "$skerry" --admin "$(of $i admin)" -o json osd list | jq 'map(.used_bytes // 0) | add'
    done | jq -s 'add / 1048576 | floor'
}
holds() { [ "$(used)" = "$1" ]; }
expect() { until_true 20 holds "$1" || fail "$(used) MiB are in use instead of $1 after: $2"; }
# io COMMAND...: -u may unmap, without it the range has to keep its room; -n: fast, or not at all; -f: durable.
io() {
    local command commands=()
    for command in "$@"; do commands+=(-c "$command"); done
    qemu-io -d unmap -f raw "${commands[@]}" "$uri" >"$dir/io.out" 2>&1
}
done_() { io "$@" || { cat "$dir/io.out" >&2; fail "$*"; }; }
is_refused() {
    ! io "$1" || fail "not refused: $1"
    grep -q 'Operation not supported' "$dir/io.out" || { cat "$dir/io.out" >&2; fail "refused with another error: $1"; }
}

done_ "write -P 7 0 40M"
expect 120 "40 MiB are written"
done_ "write -z 0 40M" "read -P 0 0 40M"
expect 120 "zeros that leave no hole"
done_ "write -z -f 100M 1M" "read -P 0 100M 1M"
expect 123 "zeros that leave no hole, where nothing was"
is_refused "write -z -n 0 40M"
is_refused "write -z -u -n 100 4000"
expect 123 "zeros that would not be fast"
done_ "write -P 7 0 1M" "write -z -u -n 0 40M" "write -z -u 100M 1M" "read -P 0 0 40M" "read -P 0 100M 1M"
expect 0 "zeros that may leave a hole"

# In pieces of less than a block: cheap, and free when all of a block was trimmed. Zeros have to be there at once.
# The figures of a loop that is late are missing.
scrape() { curl -s "$(of "$1" metrics)" >"$dir/metrics.$1" && grep -qx 'skerry_loop_silent_loops 0' "$dir/metrics.$1"; }
total() {
    local i
    for i in 0 1 2; do until_true 60 scrape $i || fail "no metrics of node $i"; done
    awk -v name="^$1" '$1 ~ name { n += $2 } END { print n }' "$dir"/metrics.?
}
subwrites() { total skerry_osd_subwrites_total; }
pieces() { qemu-io -d unmap -f raw "$uri" >"$dir/io.out" 2>&1 || { cat "$dir/io.out" >&2; fail "$1"; }; }
done_ "write -P 7 0 2M"
expect 6 "2 MiB are written"
before=$(subwrites)
seq 0 512 1048575 | sed 's/.*/discard & 512/' | pieces "small trims"
expect 3 "1 MiB is trimmed in pieces of 512 bytes"
writes=$((($(subwrites) - before) / 2))
[ "$writes" -le 300 ] || fail "$writes writes for 256 blocks that are trimmed in 2048 pieces"
seq 1048576 1000 1147576 | sed 's/.*/write -z -u & 1000/' | pieces "small zeros"
done_ "read -P 0 1M 100000" "read -P 7 1148576 20000" "write -z -u 1148576 948576"
expect 0 "1 MiB is zeroed, its beginning in pieces of 1000 bytes"

# Time by what is there, not by the size.
cli image create large 1T >/dev/null
qemu-img create -q -f qcow2 "$dir/large.qcow2" 1T
qemu-io -f qcow2 -c "write -P 5 700G 1M" "$dir/large.qcow2" >/dev/null
timeout 10 qemu-img convert -n --target-is-zero -O raw "$dir/large.qcow2" "${uri%/disk}/large" || fail "a large new image"
qemu-io -f raw -c "read -P 5 700G 1M" "${uri%/disk}/large" | grep -q "1 ops" || fail "a large new image has other bytes"

# The same for clients that zero all of an image first, as mkfs does and qemu-img without that option. What is counted
# are the requests to OSDs: a terabyte has 8 million objects, of which 8 hold something. The bound leaves room
# for an OSD that is too late to say where the holes are.
# is_cheap WHAT COMMAND...
is_cheap() {
    local before requests began
    before=$(total skerry_client_requests_total)
    began=$(date +%s%3N)
    timeout 120 "${@:2}" >"$dir/io.out" 2>&1 || fail "$1: exit $?"
    requests=$(($(total skerry_client_requests_total) - before))
    echo "$1: $requests requests, $(($(date +%s%3N) - began)) ms"
    ((requests > 0 && requests < 100000)) || fail "$1: not by what is there"
}
huge=${uri%/disk}/huge
cli image create huge 11T >/dev/null
qemu-io -f raw -c "write -P 5 10T 1M" -c "write -P 5 11263G 1M" "$huge" >/dev/null
seq 11200 11263 | sed 's/.*/write -z -u &G 1G/' | is_cheap "zeros over 64 GiB of 11 TiB" qemu-io -d unmap -f raw "$huge"
qemu-io -f raw -c "read -P 5 10T 1M" -c "read -P 0 11263G 1M" "$huge" >/dev/null || fail "zeros are not where they belong"
seq 0 11263 | sed 's/.*/discard &G 1G/' | is_cheap "trims over 11 TiB" qemu-io -d unmap -f raw "$huge"
qemu-io -f raw -c "read -P 0 10T 1M" -c "read -P 0 11263G 1M" "$huge" >/dev/null || fail "data is left after trims and zeros"
qemu-img create -q -f qcow2 "$dir/empty.qcow2" 1T
is_cheap "a copy of an empty terabyte" qemu-img convert -n -O raw "$dir/empty.qcow2" "${uri%/disk}/large"
qemu-io -f raw -c "read -P 0 700G 1M" "${uri%/disk}/large" >/dev/null || fail "data is left under a copy of an empty image"

# map CONTEXT EXPORT LINE...: "OFFSET LENGTH TYPE" for each extent.
map() {
    timeout 60 nbdinfo --map="$1" "${uri%/disk}/$2" | awk '{ print $1, $2, $3 }' >"$dir/map.out"
    printf '%s\n' "${@:3}" | diff - "$dir/map.out" || fail "the map of $2 by $1"
}
done_ "write -P 7 1M 4k" "write -P 7 100M 1M"
holes=("0 1048576 3" "1048576 4096 0" "1052672 103804928 3" "104857600 1048576 0" "105906176 162529280 3")
map base:allocation disk "${holes[@]}"
cli snapshot create disk@monday >/dev/null
done_ "write -P 8 100M 4k" "write -z -u 1M 4k" "write -P 8 200M 128k"
map qemu:dirty-bitmap:monday disk "0 1048576 0" "1048576 4096 1" "1052672 103804928 0" "104857600 4096 1" \
    "104861696 104853504 0" "209715200 131072 1" "209846272 58589184 0"
map base:allocation disk@monday "${holes[@]}"
map qemu:dirty-bitmap:monday disk@monday "0 268435456 0"
nbdcopy "$uri@monday" "$dir/copy"
qemu-img compare -q -f raw -F raw "$dir/copy" "$uri@monday" || fail "a copy of the snapshot has other bytes"
[ "$(du -k "$dir/copy" | cut -f 1)" -lt 2048 ] || fail "nbdcopy left no holes"
qemu-img convert -f raw -O qcow2 "$uri" "$dir/copy.qcow2"
qemu-img compare -q -f qcow2 -F raw "$dir/copy.qcow2" "$uri" || fail "a copy has other bytes"
[ "$(du -k "$dir/copy.qcow2" | cut -f 1)" -lt 2048 ] || fail "qemu-img convert left no holes"
demo_stop
echo "every flag is obeyed or refused, and holes and changes are told"
