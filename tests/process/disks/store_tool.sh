#!/bin/bash
# The store commands, as somebody uses them who has a disk and no node: format, check, dump, verify;
# on a file, on a disk that a node wrote, on a device if there is one to be had, and after damage.
#
#   tests/process/disks/store_tool.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-img python3 truncate

disk=$dir/disk
check() { "$skerry" -o json store check "$1"; }
# flip FILE BYTE: one bit of it.
flip() {
    python3 - "$1" "$2" <<'PY'
import sys
with open(sys.argv[1], "r+b") as f:
    f.seek(int(sys.argv[2]))
    byte = f.read(1)[0] ^ 1
    f.seek(int(sys.argv[2]))
    f.write(bytes([byte]))
PY
}
# code EXIT_CODE COMMAND...: it ends with that code; what it says is in $dir/said.
code() {
    local want=$1 rc=0
    shift
    timeout 120 "$@" >"$dir/said" 2>&1 || rc=$?
    [ $rc = "$want" ] || { cat "$dir/said" >&2; fail "exit $rc instead of $want: $*"; }
}
says() { grep -q -- "$1" "$dir/said" || { cat "$dir/said" >&2; fail "it does not say '$1'"; }; }

# ---- format ----

refused 2 'use --size' "$skerry" store format "$disk" --osd 3
refused 2 '--osd N is required' "$skerry" store format "$disk" --size 256M
refused 2 'at least 64 MiB' "$skerry" store format "$disk" --size 1M --osd 3
refused 2 'a quarter' "$skerry" store format "$disk" --size 64M --osd 3 --log-blocks 5000
refused 2 'not a UUID' "$skerry" store format "$disk" --size 64M --osd 3 --cluster 1-2
[ ! -e "$disk" ] || fail "a refused format made a file"
cluster=6ba7b810-9dad-11d1-80b4-00c04fd430c8
"$skerry" -o json store format "$disk" --size 256M --osd 3 --cluster $cluster --log-blocks 1000 |
    jq -e --arg c $cluster '.osd == 3 and .cluster == $c and .size_bytes == 268435456' >/dev/null || fail "format -o json"
check "$disk" | jq -e --arg c $cluster '.verdict == "sound" and .superblocks[0].paged and .superblocks[0].log_blocks == 1000 and .objects == 0 and
    ([.superblocks[] | select(.whole and .cluster == $c and .osd == 3)] | length) == 3' >/dev/null || fail "check of a new store"
refused 6 'already holds a Skerry store' "$skerry" store format "$disk" --osd 3
code 0 "$skerry" store format "$disk" --osd 4 --force
check "$disk" | jq -e '.superblocks[0].osd == 4' >/dev/null || fail "format --force"

# ---- What is no store ----

head -c 1M /dev/urandom >"$dir/junk"
refused 2 'holds no Skerry store' "$skerry" store check "$dir/junk"
refused 2 'holds no Skerry store' "$skerry" store dump "$dir/junk"
refused 2 'does not exist' "$skerry" store verify "$dir/none"
refused 2 'neither a file nor' "$skerry" store check "$dir"
refused 6 'data of an unknown kind' "$skerry" store format "$dir/junk" --size 64M --osd 1
code 2 "$skerry" -o json store check "$dir/junk"
jq -e '.error.code == "not_a_store"' "$dir/said" >/dev/null || fail "an error with -o json"

# ---- More than 4 GiB, and a device ----

code 0 "$skerry" store format "$dir/large" --size 40G --osd 1
code 0 "$skerry" store verify "$dir/large"
says '40.00 GiB'
rm "$dir/large"
detach() {
    local rc=$?
    [ -z "$device" ] || losetup -d "$device" || true
    return $rc
}
trap 'detach; finish' EXIT
device=$(losetup --find --show "$disk" 2>/dev/null || true)
if [ -n "$device" ]; then
    SKERRY_TEST_DEVICE=$device "$build/tests/unit/test_io_device" >"$dir/device.log" 2>&1 ||
        { cat "$dir/device.log"; fail "files that are block devices"; }
    ! grep -q SKIPPED "$dir/device.log" || fail "the device was not tried"
    code 0 "$skerry" store format "$device" --osd 5 --force
    code 0 "$skerry" store check "$device"
    losetup -d "$device"
    device=""
    check "$disk" | jq -e '.superblocks[2].osd == 5' >/dev/null || fail "format of a device"
else
    echo "no loop device: not tried on one"
fi

# ---- A disk that a node wrote ----

start() {
    "$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --nbd "127.0.0.1:$port" --nfs off --s3 off --http off >>"$dir/n1.log" 2>&1 &
    node=$!
    pids+=("$node")
}
stop() { kill "-$1" "$node"; wait "$node" 2>/dev/null || true; }
cli() { "$skerry" --admin "$dir/n1.sock" "$@"; }
is_whole() { cli -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .writable'; }

port=$(free_port)
node_dirs=("$dir/n1")
"$skerry" init --dir "$dir/n1" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
until_true 20 cli status || fail "no node"
refused 2 '256 to 32768 blocks' "$skerry" --admin "$dir/n1.sock" disk add "$dir/d1" --size 512M --log-blocks 40000
until_true 20 cli disk add "$dir/d1" --size 512M --log-blocks 6000 || { cat "$dir/n1.log"; fail "disk add"; }
until_true 30 is_whole || fail "not whole"
cli image create v 64M >/dev/null
head -c 20M /dev/urandom >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "nbd://127.0.0.1:$port/v"
for _ in 1 2; do # each pause ends a parity group
    sleep 0.3
    qemu-img convert -n -f raw -O raw "$dir/data" "nbd://127.0.0.1:$port/v"
done
refused 2 'is in use' "$skerry" store check "$dir/d1"
refused 2 'is in use' "$skerry" store format "$dir/d1" --osd 1 --force
stop KILL

sum=$(sum_of "$dir/d1")
code 0 "$skerry" store check "$dir/d1"
says 'sound, as far as'
"$skerry" -o json store dump "$dir/d1" --superblock | jq -es '.[0].log_blocks == 6000' >/dev/null || fail "--log-blocks"
check "$dir/d1" >"$dir/check"
jq -e '.objects > 100 and ([.images[].blocks] | add) >= 5120 and .used_bytes == 4096 * ([.images[].blocks] | add)' \
    "$dir/check" >/dev/null || { cat "$dir/check"; fail "check does not count what was written"; }
code 0 "$skerry" -o json store verify "$dir/d1"
jq -e --slurpfile c "$dir/check" '.blocks_bad == 0 and .blocks_read == ([$c[0].images[].blocks] | add)' "$dir/said" >/dev/null ||
    fail "verify does not read every block"
code 0 "$skerry" -o json store dump "$dir/d1"
jq -es --slurpfile c "$dir/check" '
    ([.[] | select(.type == "superblock")] | length) == 3 and
    ([.[] | select(.type == "object" and (.deleted | not))] | length) == $c[0].objects and
    ([.[] | select(.type == "record" and .kind == "full")] | length) == $c[0].records.full and
    ([.[] | select(.type == "block" and .standing == "needed")] | length) == $c[0].log.end - $c[0].log.tail + 1' \
    "$dir/said" >/dev/null || fail "dump and check disagree"
jq -rs 'map(select(.type == "object" and .blocks > 0))[0] | "\(.image)/\(.object)"' "$dir/said" >"$dir/one"
code 0 "$skerry" store dump "$dir/d1" --object "$(cat "$dir/one")"
says 'in slots'
says 'its records in the log'
refused 3 'no object 1/987654321' "$skerry" store dump "$dir/d1" --object 1/987654321
code 0 "$skerry" store dump "$dir/d1" --from 2 --count 2
[ "$(grep -c '^block ' "$dir/said")" = 2 ] || fail "dump --count"
[ "$sum" = "$(sum_of "$dir/d1")" ] || fail "looking at a disk changed it"

# ---- Damage: data, log, superblock; each is named, undone, and gone ----

"$skerry" -o json store dump "$dir/d1" --object "$(cat "$dir/one")" >"$dir/object"
byte=$(jq -s '.[0].runs[0].slot * 4096 + 100' "$dir/object")
flip "$dir/d1" "$byte"
code 0 "$skerry" store check "$dir/d1"
code 1 "$skerry" -o json store verify "$dir/d1"
jq -e --argjson b "$byte" '.verdict == "bad_data" and .blocks_bad == 1 and .bad[0].byte == $b - 100' "$dir/said" >/dev/null ||
    { cat "$dir/said"; fail "verify does not name the bad block"; }
code 1 "$skerry" store verify "$dir/d1"
says "byte $((byte - 100)): checksum"
flip "$dir/d1" "$byte"

# Parity makes up for a block, but not if its parity block is damaged too.
"$skerry" -o json store dump "$dir/d1" --ring >"$dir/ring"
byte=$(jq -s 'map(select(.parity))[-32].byte - 4096 + 700' "$dir/ring") # the last block of the last group but one
parity=$((byte + 16 * 4096))
flip "$dir/d1" "$byte"
code 0 "$skerry" store check "$dir/d1"
says "log_rebuilt, at block $((byte / 4096)) of the device"
flip "$dir/d1" $parity
code 1 "$skerry" store check "$dir/d1"
says "log_block_lost, at block $((byte / 4096)) of the device"
says 'damaged: no node serves this disk'
says 'skerry store export'
! grep -q -e 'store format' -e '--force' -e '--yes' "$dir/said" || fail "it advises erasing the only replica"
code 0 "$skerry" store dump "$dir/d1" --ring
says ': broken, beyond_end'
start
until_true 30 grep -q 'damaged' "$dir/n1.log" || fail "the node does not say that the disk is damaged"
cli -o json status | jq -e '.checks[] | select(.code == "DISK_REFUSED") | .message | test("osd.1: .*damaged")' >/dev/null ||
    { cli status; fail "status does not say that the disk is refused"; }
stop TERM
flip "$dir/d1" "$byte"
flip "$dir/d1" $parity

flip "$dir/d1" 20
code 0 "$skerry" store check "$dir/d1"
says 'superblock 1 of 3 is damaged'
start
until_true 40 is_whole || fail "the node does not serve the disk again"
qemu-img compare -q -f raw -F raw "$dir/data" "nbd://127.0.0.1:$port/v" || fail "other data"
stop TERM
check "$dir/d1" | jq -e '.verdict == "sound" and .findings == [] and .records.beyond_mark == 0' >/dev/null ||
    { check "$dir/d1"; fail "not sound after all"; }

# ---- An index in pages, and its leaves damaged ----

start
until_true 40 is_whole || fail "not served"
cli config set disk.memory 256K >/dev/null
head -c 64M /dev/urandom >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "nbd://127.0.0.1:$port/v"
stop KILL
code 0 "$skerry" -o json store verify "$dir/d1"
jq -e '.tree.pages_checked > 3 and .blocks_read == ([.images[].blocks] | add)' "$dir/said" >/dev/null || fail "verify skips the tree"
code 0 "$skerry" store export v "$dir/d1" --dir "$dir/n1" --output "$dir/whole"
cmp "$dir/data" "$dir/whole" || fail "export from the tree"
code 0 "$skerry" store dump "$dir/d1" --objects
one=$(awk '/in the tree$/ { print $2; exit }' "$dir/said")

python3 -B - "$dir/d1" <<'PY'
import sparse, sys
sparse.flip(sys.argv[1], [at + 100 for at in sparse.blocks(sys.argv[1], b"SKPG\1\0\0\0")])
PY
code 0 "$skerry" store check --quick "$dir/d1"
code 1 "$skerry" -o json store check "$dir/d1"
jq -e '.verdict == "bad_index" and .findings_count.page_lost > 0' "$dir/said" >/dev/null || fail "bad leaves are not reported"
refused 1 'lost with an index page' "$skerry" store dump "$dir/d1" --object "$one"
code 8 "$skerry" store export v "$dir/d1" --dir "$dir/n1" --output "$dir/part"
says 'it may be old, or missing'

echo "format, check, dump and verify say what is there"
