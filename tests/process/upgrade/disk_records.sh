#!/bin/bash
# Disks of release 0.4 get their records once the last node is upgraded. Without a record, no replacement guesses the key.
#
#   tests/process/upgrade/disk_records.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
# shellcheck source=tests/process/disks/encrypted_lib.sh
. "$(dirname "$0")/../disks/encrypted_lib.sh"
release_select d7b88dc7
release_program

upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    await_whole "$1" "after upgrading node $1"
}
osds_are() { on 0 osd list | is "$1"; }

skerry=$old demo_start --size 96M --nodes 2 --encrypt
mine=osd.$(basename "$(of 0 dir)"/osd/*) theirs=osd.$(basename "$(of 1 dir)"/osd/*)
skerry=$old on 0 disk add "$dir/plain" --size 96M --no-encrypt >/dev/null
skerry=$old on 0 osd set osd.3 --tag encrypted,x >/dev/null
skerry=$old on 0 osd set "$mine" --tag y >/dev/null

upgrade 0
osds_are 'map(select(.node == "n1") | [.encrypted, .path != null]) == [[true, true], [false, true]]' || fail "$(on 0 osd list)"
osds_are 'map(select(.node == "n2").encrypted) == [null]' || fail "a disk without a record is taken for plain"
{ on 0 osd ok-to-stop osd.3 || true; } | is 'has("ok")' || fail "ok-to-stop fails in a mixed cluster"
refused 6 disk_key_unknown "$skerry" --dir "$(of 0 dir)" -o json osd replace "$theirs" "$dir/new" --size 96M
skerry=$old on 1 osd set "$theirs" --tag z >/dev/null
until_true 10 osds_are 'map(select(.node == "n2").tags) == ["z"]' || fail "the disk still has its tag"
refused 6 disk_key_unknown "$skerry" --dir "$(of 0 dir)" -o json osd replace "$theirs" "$dir/new" --size 96M

echo "a disk that was rewrapped with a UTF-16 key opens after a rollback"
mkdir "$dir/keys"
new_key "$dir/ascii"
iconv -t UTF-16 "$dir/ascii" >"$dir/keys/rack1"
printf '[disk]\nkey_dir = %s\n' "$dir/keys" >>"$(of 0 dir)/node.conf"
upgrade 0
on 0 osd rewrap "$mine" rack1 >/dev/null
node_kill 0
node_restart 0 "$old"
skerry=$old until_true 30 osds_are "any(.name == \"$mine\" and .state == \"up\" and .key_name == \"rack1\")" ||
    fail "release 0.4 cannot open the disk"
upgrade 0

upgrade 1
until_true 60 osds_are 'all(.path) and (map(.tags) | sort) == ["encrypted,y", "encrypted,z", "x"]' || fail "$(on 0 osd list)"
osds_are '(map(.key_name) | sort) == [null, "cluster", "rack1"]' || fail "$(on 0 osd list)"
