#!/bin/bash
# Disks and node directories move between builds for different CPUs: each reads what the other has written, and changes it.
#
#   tests/process/upgrade/other_cpu.sh BUILD_DIR OTHER_PROGRAM     tests/arm64.sh calls it
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/stored.sh
. "$(dirname "$0")/stored.sh"
native=$skerry other=$(realpath -e "${2:?"which other program?"}") old_level=4

cd "$dir"
demo_start --size 2G
cli config set disk.memory 256K >/dev/null # so that the index is in pages, not only in the log
fill little
on_node 1 -o json osd list | jq -e 'any(.[]; (.tags | index("encrypted")) and .used_bytes > 0)' >/dev/null || fail "no encrypted data"
note
demo_stop

skerry=$other
for disk in "$dir"/demo/n?/osd/*; do
    env -u XDG_RUNTIME_DIR "$other" store verify "$disk" --dir "${disk%/osd/*}" >"$dir/verify.out" 2>&1 ||
        fail "the other program cannot verify $disk"
done
demo_start
same 1 "through the other program"
checked
more
note
demo_stop

skerry=$native
demo_start
same 2 "after the other program has changed it"
checked
demo_stop
echo "each program reads the other's disks: $(wc -l <"$dir/shown") lines of names, attributes and hashes are the same"
