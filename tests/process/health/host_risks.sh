#!/bin/bash
# A node in an emulated guest whose kernel is its NVMe and NFS client. Health names a missing capability and a log device in
# RAM, and its advice works. Then both clients write more than fits into the memory that is left.
#
#   tests/process/health/host_risks.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
here=$(dirname "$0")
"$here/../guest.sh" --prepare || exit

mkdir -p "$dir/files/lib"
strip -o "$dir/files/skerry" "$skerry"
ldd "$skerry" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | xargs cp -L -t "$dir/files/lib"
cp -L /lib64/ld-linux-x86-64.so.2 "$dir/files/ld.so"
truncate -s 1G "$dir/drive"
"$here/../guest.sh" --seconds 400 --tsc --files "$dir/files" --qemu "-drive file=$dir/drive,format=raw,if=virtio,cache=unsafe" \
    "$here/host_risks_guest.sh" || fail "the guest ended with $?"
