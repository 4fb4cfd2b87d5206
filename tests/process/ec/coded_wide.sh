#!/bin/bash
# The widest code, 16+4, on twenty disks of five nodes; and scrub finds shards that are wrong under a checksum that fits.
#
#   tests/process/ec/coded_wide.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl fio jq qemu-img qemu-io python3

demo_start --nodes 5 --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
same() { qemu-img compare -q -f raw -F raw "$dir/data" "$(of 0 nbd)/v" || fail "not what was written: $1"; }
write() { for to in "$dir/data" "$(of 0 nbd)/v"; do qemu-io -f raw "$@" "$to" >/dev/null; done; }

for i in 1 2 3 4 5; do cli osd set "osd.$i" --tag first >/dev/null; done
cli pool set default --tag first >/dev/null # it stays where it is
for i in 0 1 2 3 4; do
    for disk in b c d; do
        until_true 30 "$skerry" --admin "$(of $i admin)" disk add "$(of $i dir)/disk-$disk" --size 256M || fail "disk add"
    done
done
cli pool create wide --ec 16+4 --domain osd --min-size 16 --pgs 1 >/dev/null
cli image create v 16M --pool wide >/dev/null
python3 -c 'print("".join(("block %4d " % i).ljust(4096, "x") for i in range(4096)), end="")' >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "$(of 0 nbd)/v"
write -c "write -P 1 2052k 4k" -c "write -P 2 2100000 70000" -c "write -z -u 2600k 300k"
same "at first"

# ---- Four shards are away ----

node_kill 4
write -c "write -P 3 2200k 4k" -c "write -P 4 2304k 256k"
same "without four shards"
node_restart 4
until_true 120 is_whole 0 || { cli status; fail "not whole after node 4 is back"; }
node_kill 3
same "from the shards that were made anew"
node_restart 3
until_true 120 is_whole 0 || { cli status; fail "not whole after node 3 is back"; }

# ---- A disk with a log device takes the place of one, and is emptied. Each disk has a shard of the wide code ----

cli pool create narrow --ec 4+2 --domain osd --pgs 1 >/dev/null
cli image create w 8M --pool narrow >/dev/null
python3 -c 'print("".join(("other %4d " % i).ljust(4096, "x") for i in range(2048)), end="")' >"$dir/other"
qemu-img convert -n -f raw -O raw "$dir/other" "$(of 0 nbd)/w"
mkdir "$dir/ssd"
timeout 200 "$skerry" --admin "$(of 0 admin)" osd replace osd.6 "$(of 0 dir)/disk-e" --size 256M --log "$dir/ssd" >/dev/null ||
    fail "osd replace"
cli -o json osd list | jq -e '.[-1].log != null and all(.[]; .id != 6)' >/dev/null || fail "the new disk has no log device"
cli disk add "$(of 0 dir)/disk-f" --size 256M >/dev/null
timeout 200 "$skerry" --admin "$(of 0 admin)" osd drain osd.21 >/dev/null || fail "osd drain"
until_true 60 cli osd remove osd.21 || fail "the disk is not empty"
node_kill 4
same "after shards have moved, without four others"
node_restart 4
until_true 120 is_whole 0 || fail "not whole after shards have moved"

# ---- Shards are wrong, beside other writes: adding the product of both CRC polynomials changes neither checksum ----

cli pool create bare --ec 2+1 --domain osd --pgs 1 >/dev/null
cli image create x 1M --pool bare >/dev/null
cli image create busy 1M --pool narrow >/dev/null
python3 -c 'print("".join(("third %4d " % i).ljust(4096, "x") for i in range(256)), end="")' >"$dir/third"
qemu-img convert -n -f raw -O raw "$dir/third" "$(of 0 nbd)/x"
until_true 120 is_placed 0 || fail "shards do not come to where they are to be"
fio --name=busy --thread --ioengine=nbd --uri="$(of 0 nbd)/busy" --rw=randwrite --size=1M --rate_iops=20 --time_based --runtime=300 \
    >/dev/null 2>&1 &
pids+=($!)

# spoil POOL POSITION TEXT...: the block of that shard that is the XOR of those with these texts. Prints whose it is.
spoil() {
    local osd
    osd=$(cli meta dump | jq --arg pg "$(cli -o json pool show "$1" | jq .id).0" ".pg[] | select(.id == \$pg).holders[$2]")
    python3 -B - "$dir"/demo/n*/osd/"$osd" "${@:3}" <<'PYTHON' || fail "osd.$osd does not have $3"
import functools, operator, sparse, sys
blocks = (int.from_bytes(f"{text} ".ljust(4096, "x").encode()) for text in sys.argv[2:])
block = functools.reduce(operator.xor, blocks).to_bytes(4096)
assert any(block)
places = [at + 100 for at in sparse.blocks(sys.argv[1], block)]
assert places
sparse.flip(sys.argv[1], places, bytes.fromhex("fbcd0fa092d7b03ca586282e01"))
PYTHON
    echo "osd.$osd"
}
wide=$(spoil wide 0 "block    1")
data=$(spoil narrow 1 "other  133")
parity=$(spoil narrow 4 "other   96" "other  100" "other  104" "other  108")
spoil bare 0 "third    1" >/dev/null

is_mended() { qemu-img compare -q -f raw -F raw "$dir/other" "$(of 0 nbd)/w"; }
is_said() { until_true 240 grep -q "$1" "$dir"/demo/*.log || fail "no node says: $1"; }
warns() { cli -o json status | jq -e 'any(.checks[]; .code == "DATA_DIFFERS" and (.message | test(": (v, x|x, v)$")))'; }
has_mended() { [ "$(for i in 0 1 2 3 4; do curl -sS "$(of $i metrics)"; done | awk '/^skerry_osd_mended_objects_total/ { n += $2 } END { print n }')" = 2 ]; }
rc=0
is_mended || rc=$?
[ $rc = 1 ] || fail "the damage is not one that checksums miss"
cli config set scrub.period 1m >/dev/null
is_said "the shard of $data does not fit the others. object=1 "
is_said "the shard of $parity does not fit the others. object=0 "
is_said "the shard of $wide does not fit the others, and is left"
is_said "shards do not fit together, and nobody can tell"
{ until_true 30 has_mended && is_mended; } || fail "scrub does not mend both shards"
until_true 30 warns || fail "status does not name just the images that are not mended"
