#!/bin/bash
# Disks of release 0.4 get their records, and the tag `encrypted` follows them. A disk that stays away has no record,
# and its replacement does not guess the key.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start d7b88dc7 --size 96M --encrypt
mine=osd.$(basename "$(of 0 dir)"/osd/*) theirs=osd.$(basename "$(of 1 dir)"/osd/*)
plain=$(cli disk add "$dir/plain" --size 96M --no-encrypt | jq -r .name)
cli osd set "$plain" --tag encrypted,x >/dev/null
cli osd set "$mine" --tag y >/dev/null
until_true 60 is_placed 0 || fail "the moves do not end"

for node in $(all_nodes); do node_kill "$node"; done
away=$(disk_of 1)
mv "$away" "$dir/away"
upgrade_stopped
until_true 60 says 'map(select(.node == "n1") | [.tags, .key_name, .path != null]) ==
    [["encrypted,y", "cluster", true], ["x", null, true]]' osd list || fail "$(cli osd list)"
says 'map(select(.node == "n2").encrypted) == [null]' osd list || fail "a disk without a record is taken for plain"
refused 6 disk_key_unknown "$new" --dir "$(of 0 dir)" -o json osd replace "$theirs" "$dir/new" --size 96M

mv "$dir/away" "$away"
restart 1
until_true 60 says 'all(.path) and (map(.key_name) | sort) == [null, "cluster", "cluster", "cluster"]' osd list || fail "$(cli osd list)"
