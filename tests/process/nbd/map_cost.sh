#!/bin/bash
# Block status: holes cost no more requests with more PGs, and an HDD reads no page for each object.
#
#   tests/process/nbd/map_cost.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-io qemu-img

nbd=127.0.0.1:$(free_port) http=127.0.0.1:$(free_port)

cli() { "$skerry" --admin "$dir/n.sock" --dir "$dir/n" "$@" >/dev/null; }
metric() { curl -sS "http://$http/metrics" | awk "/^skerry_$1[{ ]/ { sum += \$2 } END { print sum + 0 }"; }
is_idle() { [ "$(metric osd_checkpointing)" = 0 ]; }
write() { qemu-io -f raw -c "write -q $2 $3" "nbd://$nbd/$1" || fail "a write to $1"; }
# Afterwards the caches are cold, and no checkpoint is due.
page_out() {
    cli config set disk.memory 1M
    write filler 0 32M
    cli config set disk.memory 64M
    until_true 60 is_idle || fail "a checkpoint does not end"
}
# Leaves the image's data in $found, as OFFSET+LENGTH, and what that cost in $requests and $reads.
map() {
    local start
    requests=$(metric client_requests_total) reads=$(metric osd_index_page_reads_total) start=$(date +%s%3N)
    found=$(qemu-img map -f raw --output json "nbd://$nbd/$1" | jq -r '.[] | select(.data) | "\(.start)+\(.length)"' | xargs)
    echo -n "$1: $(($(date +%s%3N) - start)) ms, "
    requests=$(($(metric client_requests_total) - requests)) reads=$(($(metric osd_index_page_reads_total) - reads))
    echo "$requests requests, $reads page reads"
}

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
"$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd "$nbd" --nfs off --s3 off --http "$http" >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli disk add "$dir/disk1" --size 512M || fail "disk add"
cli osd set osd.1 --class hdd --tag big
for disk in 2 3 4 5; do
    cli disk add "$dir/disk$disk" --size 256M
    cli osd set osd.$disk --class ssd
done
cli config set scrub.period off
cli pool create hdd --replicas 1 --tag big --object-size 8K --pgs 4
cli image create filler 32M --pool hdd

for pgs in 64 1024; do
    cli pool create "p$pgs" --replicas 1 --class ssd --domain osd --pgs $pgs
    cli image create "empty$pgs" 1T --pool "p$pgs"
    cli image create "thin$pgs" 1T --pool "p$pgs"
    write "thin$pgs" 0 128M # waits for all PGs
    write "thin$pgs" 700G 4k
    for image in empty thin; do
        map "$image$pgs"
        [ "$found" = "$([ $image = empty ] || echo "0+$((128 << 20)) $((700 << 30))+4096")" ] || fail "data at $found"
        # QEMU asks about 1 or 2 GiB at a time, so each disk gets up to 1,024 requests. The rest is for the data.
        [ "$requests" -le $((4 * 4 * 1024)) ] || fail "too many requests"
    done
done

cli image create dense 1G --pool hdd
write dense 512M 4k
map dense
[ "$found" = "$((512 << 20))+4096" ] || fail "a cached object is not exact: $found"
write dense 0 128M
page_out
map dense
[ "$found" = "0+$((128 << 20)) $((512 << 20))+8192" ] || fail "data at $found"
coarse_reads=$reads
cli osd set osd.1 --class nvme
map dense
[ "$found" = "0+$((128 << 20)) $((512 << 20))+4096" ] || fail "flash is not exact: $found"
[ "$reads" -gt "$coarse_reads" ] || fail "the HDD has read the entries"
