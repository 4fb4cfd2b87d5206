#!/bin/bash
# Kernel TLS, in an emulated machine: calls with the kernel on one side or both, new keys, and release 0.2 as the peer.
#
#   tests/process/security/kernel_tls.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/process/upgrade/release.sh
. "$here/../upgrade/release.sh"
release_select 2231a5c3
release_program

mkdir -p "$dir/files/lib"
strip -o "$dir/files/new" "$skerry"
strip -o "$dir/files/old" "$old"
cp "$build/tests/unit/test_net_uring" "$dir/files"
ldd "$dir"/files/{new,old,test_net_uring} | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/files/lib"
"$here/../guest.sh" --seconds 600 --files "$dir/files" "$here/kernel_tls_guest.sh"
