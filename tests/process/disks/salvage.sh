#!/bin/bash
# Bits flip in the databases of a file system and of buckets that have one replica, and then in the headers of
# all volumes on all disks. `volume salvage` brings them back for libnfs and boto3.
#
#   tests/process/disks/salvage.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/disks/flip.sh
. "$(dirname "$0")/flip.sh"
need jq python3 "$build/nfs_tree"
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 1G
cli() { "$skerry" --dir "$(of "${node:-0}" dir)" "$@"; }
url() { echo "nfs://127.0.0.1/$1?nfsport=$(of 0 nfs.port)&mountport=$(of 0 nfs.port)"; }
s3() { PYTHONPATH=$(dirname "$0")/../s3 timeout 120 python3 -B - "$@"; }
warns_of() { cli -o json status | jq -e --arg about "$1" '[.checks[] | select(.code == "VOLUME_DAMAGED") | .message | sub(".*: "; "")] | join("") == $about'; }
is_held() { cli meta dump | has volume-salvage; }
is_merging() { cli meta dump | jq -e 'any(.layer[]; .folds)'; }
has_merged() { ! is_merging; }
is_full() { ! cli image import "$dir/ballast" ballast --pool single || ! cli image delete ballast --yes; }

cli pool create single --replicas 1 --pgs 1 >/dev/null
cli pool create coded --ec 2+1 --pgs 1 >/dev/null
for pool in single coded; do
    cli volume create $pool --pool $pool >/dev/null
    cli export add $pool 127.0.0.1 --squash none --any-port >/dev/null
done
refused 3 'no volume "none"' "$skerry" --dir "$(of 0 dir)" volume salvage none

# ---- Files. They are so many that the first pages have left the WAL. ----

cli snapshot create volume:single@empty >/dev/null
mkdir -p "$dir/tree/early" "$dir/tree/late"
for i in $(seq 20); do printf '%-900s' "small file $i." >"$dir/tree/early/\"small\" $i"; done
for i in $(seq 200); do printf '%5000s' "large file $i." >"$dir/tree/late/$i"; done
"$build/nfs_tree" put "$dir/tree/early" "$(url single)"
"$build/nfs_tree" put "$dir/tree/early" "$(url coded)"
"$build/nfs_tree" put "$dir/tree/late" "$(url single)"
cp "$dir"/tree/early/* "$dir/tree/late"
expected=$dir/tree/late
has_files() { rm -rf "$dir/back" && mkdir "$dir/back" && "$build/nfs_tree" get "$(url "$1")" "$dir/back" && diff -r "$2" "$dir/back"; }

# A PG that is down is waited for. A salvage that is killed meanwhile does not keep the next one out.
pool=$(cli -o json pool list | jq '.[] | select(.name == "single") | .id')
holder=$(cli meta dump | jq --arg pg "$pool.0" '.pg[] | select(.id == $pg) | .primary - 1')
node=$(((holder + 1) % 3))
node_kill "$holder"
"$skerry" --dir "$(of $node dir)" volume salvage single >"$dir/killed.out" 2>&1 &
pids+=($!)
until_true 30 is_held || fail "the salvage does not hold the volume"
kill -KILL "${pids[-1]}"
wait "${pids[-1]}" 2>/dev/null || true
"$skerry" --dir "$(of $node dir)" volume salvage single >"$dir/waiting.out" 2>&1 &
waiting=$!
pids+=("$waiting")
node_restart "$holder"
wait $waiting || fail "the salvage did not outlast a PG that was down"
grep -q "is not damaged" "$dir/waiting.out" || fail "a PG that was down counts as damage"
node=0
until_true 60 is_whole 0 || fail "the node does not come back"

flip 0d "small file 7."
refused 1 "skerry volume salvage single" "$skerry" --dir "$(of 0 dir)" volume check single
until_true 30 warns_of single || fail "health does not name the volume"
cli jobs pause merge >/dev/null
cli snapshot delete volume:single@empty >/dev/null
until_true 30 is_merging || fail "no merge begins"
cli volume salvage single --dry-run | tee "$dir/dry.out"
grep -qF 'path "/\"small\" 7"' "$dir/dry.out" || fail "the dry run does not name the file"
! has_files single "$expected" 2>/dev/null || fail "the dry run has repaired the volume"
warns_of single >/dev/null || fail "the dry run has ended the warning"

printf '%8192s' ballast >"$dir/ballast"
cli pool set single --quota 1M >/dev/null
until_true 30 is_full || fail "the quota does not count"
refused 1 "has no space for its new database" "$skerry" --dir "$(of 0 dir)" volume salvage single
cli pool set single --quota none >/dev/null

is_merging >/dev/null || fail "the merge is not pending"
cli -o json volume salvage single >"$dir/files.json"
jq -e '.salvaged and .unreadable_blocks == 1 and (.losses | length <= 4 and all(.kind == "file"))' "$dir/files.json" >/dev/null ||
    fail "more than a page is lost: $(cat "$dir/files.json")"
jq -r '.losses[].path' "$dir/files.json" | while read -r path; do rm "$expected$path"; done
has_files single "$expected" || fail "the other files are not as they were"
cli volume check single
cli jobs resume merge >/dev/null
until_true 60 has_merged || fail "the merge does not end"
until_true 30 warns_of "" || fail "the warning stays"
[ "$(cli -o json volume salvage single | jq -c '[.damaged, .earlier_losses]')" = "$(jq -c '[false, .losses]' "$dir/files.json")" ] ||
    fail "a second run does not repeat the report"

# ---- Buckets, on a shard ----

cli volume create s3/single --buckets --pool single >/dev/null
cli bucket create photos --pool single >/dev/null
cli bucket create sequestered --pool single >/dev/null
cli bucket create filler --pool default >/dev/null
s3 <<'PYTHON' || fail "no objects"
from s3_clients import client
s3 = client()
for i in range(250):
    s3.put_object(Bucket="photos", Key=f"key-{i:04}", Body=b"%05d" % i * 1000)
PYTHON
flip 0a key-0007
refused 1 "unreadable or malformed page" "$skerry" --dir "$(of 0 dir)" volume check s3/single
cli -o json volume salvage s3/single >"$dir/buckets.json"
cli volume check s3/single
s3 "$dir/buckets.json" <<'PYTHON' || fail "the objects are not as the report says"
import json, sys
from s3_clients import client, outcome, read, user
s3, losses = client(1), json.load(open(sys.argv[1]))["losses"]
[gap], found = ([loss for loss in losses if loss["kind"] == kind] for kind in ("keys", "found"))
bodies = {f"key-{i:04}": b"%05d" % i * 1000 for i in range(250)}
lost = {key for key in bodies if gap.get("after", "") < key < gap["before"]}
listed = {o["Key"] for o in s3.list_objects_v2(Bucket="photos")["Contents"]}
assert "key-0007" in lost and len(lost) < 70 and listed == set(bodies) - lost, (gap, listed)
assert all(read(s3, Bucket="photos", Key=key) == bodies[key] for key in sorted(listed)[::20])
s3.put_object(Bucket="photos", Key="key-0007", Body=b"new" * 2000)
assert outcome(s3.list_objects_v2, Bucket=found[0]["bucket"]) == "AccessDenied"
finder = user(found[0]["user"], "--existing-user")
assert {read(finder, Bucket=f["bucket"], Key=f["key"]) for f in found} == {bodies[key] for key in lost}
PYTHON

# ---- The catalog loses its forwards, and a name is taken before they are back ----

s3 <<'PYTHON' || fail "no objects to push the forwards out of the WAL"
from s3_clients import client
s3 = client()
for i in range(250):
    s3.put_object(Bucket="filler", Key=f"fill-{i:04}", Body=b"%05d" % i * 1000)
PYTHON
flip 0a sequestered
refused 1 "unreadable or malformed page" "$skerry" --dir "$(of 0 dir)" volume check s3/single
until_true 30 warns_of s3/single || fail "health does not name the shard"
refused 8 "since volume s3/single is damaged" "$skerry" --dir "$(of 0 dir)" volume salvage s3
cli bucket create sequestered --pool default --user "$(jq -r 'first(.losses[].user | values)' "$dir/buckets.json")" >/dev/null
refused 8 "bucket sequestered on a shard is hidden" "$skerry" --dir "$(of 0 dir)" volume salvage s3/single
cli bucket delete sequestered >/dev/null
cli volume salvage s3/single >/dev/null || fail "the bucket stays hidden"
s3 <<'PYTHON' || fail "the hidden bucket is not back"
from s3_clients import client
client(2).head_bucket(Bucket="sequestered")
PYTHON

# ---- No owner can open anything ----

flip 534b6462 SKdb
for i in 0 1 2; do node_kill $i; done
node_restart 0
node_restart 1
refused 6 "is down and may have it" "$skerry" --dir "$(of 0 dir)" volume salvage s3
node_restart 2
until_true 60 is_whole 0 || fail "the nodes do not come back"
refused 1 "skerry volume salvage single" "$skerry" --dir "$(of 0 dir)" volume check single
until_true 30 warns_of "s3, single, coded, s3/single" || fail "health does not name all volumes"
refused 8 "since volume s3 is damaged" "$skerry" --dir "$(of 0 dir)" volume salvage s3/single
for volume in single coded s3; do
    cli volume salvage $volume | has "Nothing is lost" || fail "$volume is not salvaged"
    cli volume check $volume
done
has_files single "$expected" || fail "files are lost with the headers"
has_files coded "$dir/tree/early" || fail "files of an EC pool are lost with the headers"
s3 <<'PYTHON' || fail "objects are lost with the headers"
from s3_clients import client, read
assert read(client(2), Bucket="photos", Key="key-0007") == b"new" * 2000
PYTHON
until_true 30 warns_of "" || fail "the warning stays"
echo "salvage: all is well"
