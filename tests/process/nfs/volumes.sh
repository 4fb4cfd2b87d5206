#!/bin/bash
# Volumes and their exports by the command line, over three nodes: made, shown, refused, taken away.
#
#   tests/process/nfs/volumes.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq curl python3 qemu-img qemu-io

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
other() { "$skerry" --admin "$(of 1 admin)" "$@"; }

# The demo's buckets are in a volume, too.
cli volume delete s3 --yes >/dev/null || fail "the demo has no volume s3"

# A volume, also seen by a node that did not make it.
cli volume create home >"$dir/made.out" || fail "volume create"
grep -q "skerry export add home" "$dir/made.out" || fail "volume create does not tell what is next"
other -o json volume show home | jq -e '.name == "home" and .kind == "files" and .pool == "default" and .exports == []' >/dev/null ||
    fail "another node shows another volume"
cli volume create build --pool default >/dev/null || fail "volume create --pool"
other -o json volume list | jq -e 'map(.name) == ["home", "build"]' >/dev/null || fail "volume list"
cli volume list | grep -q "^home *files *default" || fail "volume list as a table"
refused 4 'named home already' "$skerry" --admin "$(of 1 admin)" volume create home
refused 2 'not a valid name' "$skerry" --admin "$(of 0 admin)" volume create ..
refused 3 'no pool "fast"' "$skerry" --admin "$(of 0 admin)" volume create x --pool fast
refused 3 'no volume "x"' "$skerry" --admin "$(of 0 admin)" volume show x

# Its image is nobody's block device.
cli -o json image list | jq -e '. == []' >/dev/null || fail "a volume's image is listed"
cli -o json status | jq -e '.images == 0' >/dev/null || fail "a volume's image is counted"
for name in home @1 @2 @3; do
    refused 3 "no image" "$skerry" --admin "$(of 0 admin)" image show "$name"
    refused 3 "no image" "$skerry" --admin "$(of 0 admin)" image delete "$name" --yes
    refused 3 "no image" "$skerry" --admin "$(of 0 admin)" image fence "$name"
    refused 1 '' qemu-img info "$(of 0 nbd)/$name"
done

# Its owner says how much there is, and whether it fits together, whoever is asked.
has_files() { "$skerry" --admin "$(of "$1" admin)" -o json volume show home | jq -e ".files == $2"; }
until_true 20 has_files 0 1 || fail "the owner does not say how many files there are"
for i in 0 1 2; do
    "$skerry" --admin "$(of $i admin)" volume check home | grep -q "1 file: all metadata is consistent" || fail "volume check through node $i"
done
refused 3 'no volume "x"' "$skerry" --admin "$(of 0 admin)" volume check x

# Exports.
cli export add home 10.0.0.0/8 >/dev/null || fail "export add"
other export add home fd00::/8 --read-only --squash all --any-port >/dev/null || fail "export add with options"
cli export add build 127.0.0.1 --squash none >/dev/null || fail "export add of one address"
cli -o json export list home | jq -e '. == [
    {"volume": "home", "network": "10.0.0.0/8", "squash": "root", "read_only": false, "any_port": false,
     "anon_uid": 65534, "anon_gid": 65534, "server_groups": false, "holders": ""},
    {"volume": "home", "network": "fd00::/8", "squash": "all", "read_only": true, "any_port": true,
     "anon_uid": 65534, "anon_gid": 65534, "server_groups": false, "holders": ""}]' >/dev/null || fail "export list"
other export list | grep -q "^build *127.0.0.1 *none *no *no" || fail "export list as a table"
other export add home 10.0.0.0/8 --read-only | has 'home, read-only' || fail "an export is changed"
is_told() { other -o json events | has 'exported volume home: network=10.0.0.0/8, read_only=yes'; }
until_true 5 is_told || fail "events do not say what was exported: $(other events)"
cli -o json volume show home | jq -e '.exports | length == 2 and .[0].read_only' >/dev/null || fail "an export that was changed"
refused 2 'use 10.0.0.0/8' "$skerry" --admin "$(of 0 admin)" export add home 10.0.0.1/8
refused 2 'not a valid network' "$skerry" --admin "$(of 0 admin)" export add home example.org
refused 2 'squash must be none' "$skerry" --admin "$(of 0 admin)" export add home 10.0.0.0/8 --squash some
refused 3 'no volume' "$skerry" --admin "$(of 0 admin)" export add x 10.0.0.0/8
refused 3 'not exported' "$skerry" --admin "$(of 0 admin)" export remove home 10.0.0.0/9
refused 3 'no volume' "$skerry" --admin "$(of 0 admin)" export list x
cli export remove home fd00::/8 >/dev/null || fail "export remove"
other -o json export list | jq -e 'map(.network) == ["10.0.0.0/8", "127.0.0.1"]' >/dev/null || fail "an export that was removed is listed"

# What is asked for again under the same id has the same answer, from another node too.
again() { # INDEX METHOD PATH [BODY]; a new volume gets its owner in between, and each node names its own NFS address
    curl -s --unix-socket "$(of "$1" admin)" -X "$2" -H "Idempotency-Key: $key" ${4:+-d "$4"} "http://x/api/v1/$3" |
        jq -c 'del(.owner, .nfs)'
}
for request in 'POST volumes {"name":"twice"}' 'POST exports {"volume":"twice","network":"10.0.0.0/8"}' \
    'DELETE exports/twice%3A10.0.0.0%2F8' 'DELETE volumes/twice'; do
    key=$(md5sum <<<"$request" | cut -c 1-32)
    # shellcheck disable=SC2086
    first=$(again 0 $request) second=$(again 1 $request)
    [ "$first" = "$second" ] && jq -e 'has("error") | not' <<<"$first" >/dev/null ||
        fail "$request: first $first, then $second"
done

# Deleted with all that is its own.
refused 6 'add --yes' "$skerry" --admin "$(of 0 admin)" volume delete home
cli volume delete home --yes >/dev/null || fail "volume delete"
refused 3 'no volume' "$skerry" --admin "$(of 1 admin)" volume delete home --yes
other -o json export list | jq -e 'map(.volume) == ["build"]' >/dev/null || fail "exports of a volume that is gone"
other meta dump | jq -e '.volume, .image | length == 1' >/dev/null || fail "more than one volume's image is left"

# Nothing of it stays on the disks, nor of what a client discards, in pieces too.
objects() {
    local i
    for i in 0 1 2; do
        "$skerry" --admin "$(of $i admin)" -o json osd list | jq 'map(.objects // 0) | add'
    done | jq -s add
}
# over_nfs STATEMENT: of a client that has mounted the volume `build`, whose folder is `root`.
over_nfs() {
    PYTHONDONTWRITEBYTECODE=1 python3 -c "
from nfs_load import Client, CREATE, GUARDED
client = Client([$(of 1 nfs.port)])
root = client.mount('build')
$1"
}
cli export add build 127.0.0.1 --squash none --any-port >/dev/null
before=$(objects)
over_nfs "client.write(client.make(CREATE, root, 'file', GUARDED), bytes(range(1, 251)) * 4001)" || fail "write over NFS"
[ "$(objects)" -ge $((before + 24)) ] || fail "only $(objects) objects of a file of 1 MB"
over_nfs "client.cut(client.lookup(root, 'file'), 0)" || fail "cut over NFS"
is_freed() { [ "$(objects)" -le $((before + 12)) ]; }
until_true 30 is_freed || fail "$(objects) objects, $before before, when a file was cut to nothing"
no_objects() { [ "$(objects)" = 0 ]; }
cli volume delete build --yes >/dev/null || fail "volume delete of the last one"
until_true 30 no_objects || fail "$(objects) objects of deleted volumes stay"

# With objects so small, a file can be longer than its bytes can be.
cli pool create tiny --object-size 4K --pgs 4 >/dev/null
cli volume create build --pool tiny >/dev/null
cli export add build 127.0.0.1 --squash none --any-port >/dev/null
over_nfs "file = client.make(CREATE, root, 'long', GUARDED); client.cut(file, 2 << 40); client.cut(file, (1 << 40) - 8192); client.write(file, b'x')" ||
    fail "a long file was cut, and its volume stands still"
cli volume delete build --yes >/dev/null
until_true 30 no_objects || fail "$(objects) objects of a deleted volume stay"

cli image create disk 16M >/dev/null
qemu-io -f raw -c "write 0 1M" -c "write 5000k 12k" "$(of 1 nbd)/disk" >/dev/null || fail "write"
[ "$(objects)" -ge 27 ] || fail "only $(objects) objects of what was written"
qemu-io -d unmap -f raw -c "discard 0 900k" -c "discard 900k 124k" -c "discard 5000k 4k" -c "discard 5004k 8k" "$(of 2 nbd)/disk" >/dev/null || fail "discard"
until_true 30 no_objects || fail "$(objects) objects stay that were discarded"
demo_stop
