#!/bin/bash
# Runs the README's "Try it" commands against a demo. libnfs stands in for the lines that need sudo.
#
#   tests/process/install/readme.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io s3cmd nfs-cp nfs-cat
[ "$(id -u)" = 0 ] || skip "the export admits only privileged ports"

cp "$(dirname "$0")/../../../README.md" "$dir"
cd "$dir"
ln -s "$build" build
demo_start --size 1G

awk '/^```/ { is_script = /sh$/; next } is_script && !/^sudo /' README.md | sed "s,/tmp/skerry-demo,$dir/demo," >try.sh
bash -ex try.sh >try.out 2>&1 || fail "a command of the README failed"

qemu-io -f raw -c 'read -P 7 0 1M' "$(of 1 nbd)/disk1" >/dev/null || fail "the disk lacks its data"
[ "$("$skerry" --admin "$(of 1 admin)" -o json bucket show docs | jq .objects)" = 1 ] || fail "the bucket lacks its object"
file="nfs://127.0.0.1/shared/file?nfsport=$(of 0 nfs.port)&mountport=$(of 0 nfs.port)"
nfs-cp README.md "$file" >/dev/null || fail "cannot write to the volume"
nfs-cat "$file" | cmp - README.md || fail "the volume returns other data"
demo_stop
