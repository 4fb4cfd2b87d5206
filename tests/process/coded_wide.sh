#!/bin/bash
# The widest code, 16+4, on twenty disks of five nodes; and scrub finds shards that are wrong under a checksum that fits.
#
#   tests/process/coded_wide.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/lib.sh"
need jq qemu-img qemu-io python3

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

# ---- A shard of data is wrong in each of two pools: to add the polynomial of a crc does not change that ----

cli pool create narrow --ec 4+2 --domain osd --pgs 1 >/dev/null
cli image create w 8M --pool narrow >/dev/null
python3 -c 'print("".join(("other %4d " % i).ljust(4096, "x") for i in range(2048)), end="")' >"$dir/other"
qemu-img convert -n -f raw -O raw "$dir/other" "$(of 0 nbd)/w"
python3 - "$dir"/demo/n*/disk* <<'PYTHON' || fail "the blocks are not on the disks"
import mmap, sys
spoiled = set()
for path in sys.argv[1:]:
    with open(path, "r+b") as f, mmap.mmap(f.fileno(), 0) as disk:
        for name in (b"block    1 xxx", b"other    5 xxx"):
            at = disk.find(name)
            if at > 0:
                disk[at + 100:at + 105] = bytes(a ^ b for a, b in zip(b"xxxxx", bytes.fromhex("f176ec0501")))
                spoiled.add(name)
        disk.flush()
assert len(spoiled) == 2
PYTHON
is_mended() { qemu-img compare -q -f raw -F raw "$dir/other" "$(of 0 nbd)/w"; }
rc=0
is_mended || rc=$?
[ $rc = 1 ] || fail "the damage is not one that checksums miss"
cli config set scrub.period 1m >/dev/null
until_true 240 is_mended || fail "scrub does not mend the shard"
until_true 240 grep -q "the shard of osd.[0-9]* does not fit the others, and is left" "$dir"/demo/*.log ||
    fail "the shard of the wide code is not named"
