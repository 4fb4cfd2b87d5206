#!/bin/bash
# The kernel's NVMe and NBD clients act as the host on a node, in an emulated machine: with sock_diag, and without.
#
#   tests/process/security/kernel_clients.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)

mkdir -p "$dir/files/lib"
strip -o "$dir/files/skerry" "$skerry"
ldd "$skerry" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | xargs cp -L -t "$dir/files/lib"
"$here/../guest.sh" --tsc --files "$dir/files" "$here/kernel_clients_guest.sh"
