#!/bin/bash
# Beside a large image whose index is on disk, snapshots, diffs, merges, flattens and purges read pages only for what they concern.
#
#   tests/process/disks/index_work.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-io qemu-img

objects=65536 changes=32
nbd=127.0.0.1:$(free_port) http=127.0.0.1:$(free_port)

cli() { "$skerry" --admin "$dir/n.sock" --dir "$dir/n" "$@"; }
metric() { curl -sS "http://$http/metrics" | awk "/^skerry_osd_$1{/ { print \$2 }"; }
has_objects() { [ "$(metric objects)" = "$1" ] && [ "$(metric checkpointing)" = 0 ]; }
scattered() { # IMAGE COMMAND
    seq -f "$2 -q %.0f 4k" 0 $((2047 * 4096)) $(((changes - 1) * 2047 * 4096)) | qemu-io -f raw "nbd://$nbd/$1" >"$dir/io.out" ||
        fail "$2 fails on $1"
}
# Afterwards the caches are cold, and no checkpoint is due.
page_out() {
    cli config set disk.memory 1M >/dev/null
    qemu-io -f raw -c "write -q 0 8M" "nbd://$nbd/filler"
    cli config set disk.memory 64M >/dev/null
}
# The command must change the number of objects by DELTA. A walk of the index would read all its pages.
costs() { # PAGES DELTA COMMAND...
    local before reads
    page_out
    until_true 60 has_objects $objects || fail "it has $(metric objects) objects, and not $objects"
    before=$(metric index_page_reads_total)
    "${@:3}" >/dev/null
    objects=$((objects + $2))
    until_true 60 has_objects $objects || fail "${*:3} leaves $(metric objects) objects, and not $objects"
    reads=$(($(metric index_page_reads_total) - before))
    echo "${*:3:4}: $reads of $(($(metric index_page_bytes) / 4096)) pages"
    [ "$reads" -le "$1" ] || fail "more than $1"
}

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
"$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd "$nbd" --nfs off --s3 off --http "$http" >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli disk add "$dir/disk" --size 512M --log-blocks 32768 || fail "disk add"
cli config set scrub.period off >/dev/null
for pool in p other; do cli pool create $pool --replicas 1 --object-size 4K --pgs 4 >/dev/null; done
for image in big small; do cli image create $image 256M --pool p >/dev/null; done
cli image create filler 8M --pool other >/dev/null
qemu-io -f raw -c "write -q -P 1 0 256M" "nbd://$nbd/big"
cli snapshot create big@old >/dev/null
scattered big "write -P 2"
scattered small "write -P 3"
objects=$((objects + 2 * changes + 2048))

costs 0 0 cli snapshot create small@s
costs 0 0 cli image clone small@s clone
costs $((4 * changes)) 0 cli image export big "$dir/diff" --since old
[ $(($(stat -c %s "$dir/diff") / 4096)) = $changes ] || fail "the diff has $(stat -c %s "$dir/diff") bytes"
costs $((4 * changes)) 0 qemu-img map -f raw "nbd://$nbd/small"
costs $((4 * changes)) $changes cli image flatten clone
scattered clone "read -P 3"
costs $((4 * changes)) -$changes qemu-io -f raw -c "write -z -u 0 256M" "nbd://$nbd/clone"
scattered clone "read -P 0"
costs $((4 * changes)) -$changes cli snapshot delete big@old
scattered big "read -P 2"
cli snapshot delete small@s >/dev/null
costs $((4 * changes)) -$changes cli image delete small --yes --now
