#!/bin/bash
# What a newer version of skerry has written is refused in words that say so, and nothing of it is changed.
#
#   tests/process/upgrade/newer.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(dirname "$0")
need xz python3
tar -C "$dir" -xJf "$here/../../fixtures/3e3ae5a/nodes.tar.xz" ./n1
ln -sfn "$dir/n1/disk" "$dir/n1/osd/1"
sed -i '1a "protocol_version": 99,' "$dir/n1/ports" # as that version has left it
mv "$dir/n1" "$dir/whole"

start=("$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --listen 127.0.0.1:0 --nbd off --nfs off --s3 off --http off)
newer() { # WHAT FILE
    rm -rf "$dir/n1"
    cp -a "$dir/whole" "$dir/n1"
    python3 "$here/newer.py" "$1" "$dir/n1/$2"
    cp "$dir/n1/$2" "$dir/before"
}

name() { ls "$dir/whole/raft/$1"; } # of the only file there
for file in "term raft/term" "segment raft/log/$(name log)" "record raft/log/$(name log)" "snapshot raft/snap/$(name snap)" \
    "state raft/snap/$(name snap)"; do
    # shellcheck disable=SC2086
    newer $file
    refused 1 'a newer version of skerry' "${start[@]}"
    cmp "$dir/before" "$dir/n1/${file#* }" || fail "changed: $file"
done

rm -rf "$dir/n1"
cp -a "$dir/whole" "$dir/n1"
sed -i 's/^version = 1$/version = 2/' "$dir/n1/identity"
refused 1 'a newer version of skerry' "${start[@]}"

newer superblock disk
refused 2 'use the version of skerry that created it' "$skerry" store check "$dir/n1/disk"
cmp "$dir/before" "$dir/n1/disk" || fail "changed: a newer disk"
newer ring disk
refused 1 'use the version of skerry that wrote' "$skerry" store check "$dir/n1/disk"
cmp "$dir/before" "$dir/n1/disk" || fail "changed: a newer log"
