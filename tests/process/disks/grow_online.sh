#!/bin/bash
# Disks grow under verified writes, without a restart, and then hold more than they could before.
#
#   tests/process/disks/grow_online.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-io

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; }
osd_of() { echo "osd.$(basename "$(of "$1" dir)"/osd/*)"; }
grow() { cli "$1" osd grow "$(osd_of "$1")" "${@:2}"; }
osds() { cli 2 meta dump | jq -c .osd; }
io() { qemu-io -f raw -c "$2" "$(of "$1" nbd)/big" >"$dir/io.out"; }

demo_start --size 96M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
cli 0 config set disk.memory 1M >/dev/null
cli 0 image create load 16M >/dev/null
cli 0 image create big 128M >/dev/null
for i in 0 1 2; do until_true 30 grow $i || fail "the disk of node $i does not serve"; done
before=$(osds)

ask=("$skerry" --admin "$(of 0 admin)" osd grow)
refused 2 'cannot shrink' "${ask[@]}" "$(osd_of 0)" --size 80M
refused 2 'must be smaller than' "${ask[@]}" "$(osd_of 0)" --size 64T
refused 1 'not enough space' "${ask[@]}" "$(osd_of 0)" --size 63T
refused 1 'run the command on n2' "${ask[@]}" "$(osd_of 1)" --size 1G
refused 3 'osd.9' "${ask[@]}" osd.9
grow 0 | has 'already has 96' || fail "a refused growth has changed the file"

fio_start "$(of 0 nbd)/load" 4 --size=16M
sleep 1
grow 0 --size 192M | has 'has grown by 96' || fail "a file is not extended"
[ "$(du -m "$(disk_of 0)" | cut -f1)" -ge 96 ] || fail "the added part is not preallocated"
grow 1 --size 128M --sparse >/dev/null
grow 1 --size 192M --sparse >/dev/null
truncate -s 192M "$(disk_of 2)"
grow 2 --sparse -o json | jq -e '.size_bytes == 2 * .added_bytes' >/dev/null || fail "a larger file is not filled"
wait "$fio_pid" || fail "fio has failed: $(cat "$dir/fio.out")"
osds | jq -e --argjson before "$before" '[., $before] | transpose |
    all(.[0].size_bytes > 1.9 * .[1].size_bytes and .[0].weight > 1.8 * .[1].weight and .[0].incarnation == .[1].incarnation)' >/dev/null ||
    fail "the map had $before, and has $(osds)"

io 0 'write -P 7 0 100M' || fail "the added space takes no data"
for i in 0 1 2; do node_kill $i; done
for i in 0 1 2; do
    "$skerry" store verify "$(disk_of $i)" >"$dir/verify.out" || fail "node $i: $(cat "$dir/verify.out")"
    node_restart $i
done
until_true 60 is_whole 1 || fail "the grown disks do not come back"
io 1 'read -P 7 0 100M' || fail "the data is not the same after a crash"
