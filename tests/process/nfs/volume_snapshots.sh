#!/bin/bash
# Snapshots of volumes, as their users have them: files that are written meanwhile, a volume that begins with a
# snapshot, and buckets that go back to one.
#
#   tests/process/nfs/volume_snapshots.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3 aws

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

# over_nfs VOLUME STATEMENTS: of a client that has mounted it, whose folder is `root`.
over_nfs() {
    PYTHONDONTWRITEBYTECODE=1 python3 -u -c "
from nfs_load import Client, CREATE, GUARDED
client = Client([$(of 1 nfs.port)])
root = client.mount('$1')
def text(number):
    return b'%06d' % number * 3000
$2"
}
for volume in files other room; do
    cli volume create $volume >/dev/null
    cli export add $volume 127.0.0.1 --squash none --any-port >/dev/null
done

# Room of files that a snapshot has: what was written over it goes at once when the file is cut, and two minutes after
# the file is removed. That comes last, and so does the snapshot.
used() { # MiB on all disks
    local i
    for i in 0 1 2; do
        "$skerry" --admin "$(of $i admin)" -o json osd list | jq 'map(.used_bytes // 0) | add'
    done | jq -s 'add / 1048576 | floor'
}
is_below() { [ "$(used)" -lt "$1" ]; }
write_files() { # BYTE: 16 MiB each
    over_nfs room "
for name in 'cut', 'removed':
    file = client.lookup(root, name) if name in client.names(root) else client.make(CREATE, root, name, GUARDED)
    for i in range(16):
        client.write(file, b'$1' * (1 << 20), i << 20)"
}
write_files a
cli snapshot create volume:room@full >/dev/null || fail "no snapshot of the volume"
write_files b
both=$(used)
[ "$both" -ge 192 ] || fail "four times 16 MiB take $both MiB on three disks"
over_nfs room "
client.cut(client.lookup(root, 'cut'), 0)
client.remove(root, 'removed')"
removed=$SECONDS
until_true 30 is_below $((both - 45)) || fail "a file that was cut keeps its room beside a snapshot's"

# What was answered before the snapshot is in it; a file that was being written may be there in part.
over_nfs files "
number = 0
while number < 100000:
    client.write(client.make(CREATE, root, 'file%d' % number, GUARDED), text(number))
    number += 1
    print(number)" >"$dir/written" 2>/dev/null &
writer=$!
pids+=("$writer")
written() { [ "$(wc -l <"$dir/written")" -ge "$1" ]; }
until_true 60 written 50 || fail "no files are written"
before=$(tail -n 1 "$dir/written")
cli snapshot create volume:files@monday volume:other@monday >/dev/null || fail "no snapshot of two volumes"
until_true 60 written $((before + 100)) || fail "nothing is written after the snapshot"
kill "$writer"

cli volume clone files@monday back | grep -q 'Created volume back' || fail "no volume begins with the snapshot"
refused 4 'skerry volume list' "$skerry" --admin "$(of 0 admin)" volume clone files@monday back
cli export add back 127.0.0.1 --squash none --any-port >/dev/null
over_nfs back "
for number in range($before):
    found = client.read(client.lookup(root, 'file%d' % number))
    assert found == text(number), (number, found[:60])
client.write(client.make(CREATE, root, 'new', GUARDED), text(7))" || fail "the clone is not what was there"
cli volume check back >/dev/null || fail "the clone's metadata"
files() { cli -o json volume check "$1" | jq .files; }
[ "$(files back)" -lt "$(files files)" ] || fail "the clone has $(files back) files, and the volume $(files files)"
over_nfs files "assert 'new' not in client.names(root)" || fail "the clone and its volume are one"

# They are taken by themselves, and the oldest of these go.
cli snapshot schedule volume:other --every 1m --keep 1 | grep -q 'every minute; the last 1' || fail "a volume has no schedule"
cli volume show other | grep -q '^snapshots *every 1 min' || fail "volume show does not say how often: $(cli volume show other)"
auto() { cli -o json snapshot list volume:other | jq -r '[.[].snapshot | select(startswith("auto-"))] | join(" ")'; }
has_auto() { [ -n "$(auto)" ]; }
until_true 20 has_auto || fail "no snapshot of a volume is taken by itself"
refused 3 'volume:other' "$skerry" --admin "$(of 0 admin)" snapshot schedule other --every none
first_auto=$(auto)

refused 2 'clone the snapshot' "$skerry" --admin "$(of 0 admin)" snapshot rollback volume:files@monday --yes
refused 6 'has snapshots' "$skerry" --admin "$(of 0 admin)" volume delete files --yes
refused 3 'no snapshot' "$skerry" --admin "$(of 0 admin)" volume clone files@tuesday more
cli snapshot delete volume:files@monday >/dev/null || fail "snapshot delete"
refused 6 'skerry image flatten volume:back' "$skerry" --admin "$(of 0 admin)" volume delete files --yes
over_nfs back "assert client.read(client.lookup(root, 'file1')) == text(1)" || fail "the clone needs the snapshot"
cli image flatten volume:back >/dev/null || fail "a volume is not flattened"
until_true 60 cli volume delete files --yes || fail "the volume is not deleted: $(cli jobs)"
over_nfs back "assert client.read(client.lookup(root, 'file1')) == text(1)" || fail "the clone needs its original"
cli volume check back >/dev/null || fail "the metadata of a clone that was flattened"
cli volume delete back --yes >/dev/null || fail "the clone is not deleted"

# Buckets are one volume, which goes back as a whole.
export AWS_CONFIG_FILE=$dir/none AWS_SHARED_CREDENTIALS_FILE=$dir/none AWS_EC2_METADATA_DISABLED=true
eval "$(grep '^ *export AWS' "$dir/demo.out")"
s3() { timeout 60 aws --endpoint-url "$(of 1 s3)" s3 "$@" >"$dir/aws.out" 2>&1; }
s3 mb s3://photos || { cat "$dir/aws.out" >&2; fail "no bucket"; }
head -c 3000000 /dev/urandom >"$dir/photo"
s3 cp "$dir/photo" s3://photos/one || fail "no object"
cli snapshot create volume:s3@before >/dev/null || fail "no snapshot of the buckets"
s3 rm s3://photos/one || fail "no delete"
s3 cp "$dir/demo.out" s3://photos/two || fail "no second object"
cli snapshot rollback volume:s3@before --yes >/dev/null || fail "no rollback of the buckets"
s3 cp s3://photos/one "$dir/again" || fail "the object is not back: $(cat "$dir/aws.out")"
cmp "$dir/photo" "$dir/again" || fail "the object is another one"
s3 cp s3://photos/two "$dir/again" && fail "what was written after the snapshot is still there"
s3 cp "$dir/photo" s3://photos/three || fail "nothing can be written after a rollback"
cli volume check s3 >/dev/null || fail "the buckets' metadata"
has_next() { [ "$(auto)" != "$first_auto" ] && [ "$(auto | wc -w)" = 1 ]; }
until_true 70 has_next || fail "scheduled snapshots of a volume: $first_auto, then $(auto)"

# Two files of 16 MiB are left in the snapshot, on three disks, and nothing without it. The buckets have some 20 MiB.
until_true $((150 - SECONDS + removed)) is_below 140 ||
    fail "a file that was removed keeps its room beside a snapshot's: $(used) MiB are used"
cli snapshot delete volume:room@full >/dev/null || fail "the snapshot is not deleted"
until_true 30 is_below 44 || fail "the files' room stays without snapshots: $(used) MiB are used"
demo_stop
