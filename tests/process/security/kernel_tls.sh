#!/bin/bash
# Kernel TLS, in an emulated machine: calls with the kernel on one side or both, new keys, and a node and a client of which one uses it.
#
#   tests/process/security/kernel_tls.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)

mkdir -p "$dir/files/lib"
strip -o "$dir/files/skerry" "$skerry"
cp "$build/tests/unit/test_net_uring" "$dir/files"
ldd "$dir"/files/{skerry,test_net_uring} | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/files/lib"
"$here/../guest.sh" --seconds 600 --files "$dir/files" "$here/kernel_tls_guest.sh"
