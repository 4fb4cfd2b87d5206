#!/bin/bash
# Three nodes on kernel TLS, in an emulated machine that loads the package's modules. Verified I/O goes on through a CA
# rotation, the leader's death and return, and a frozen node.
#
#   tests/process/security/kernel_tls_cluster.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)

mkdir -p "$dir/files/lib"
strip -o "$dir/files/skerry" "$skerry"
cp "$build/tests/unit/test_net_uring" "$here/../../../deploy/package/skerry.modules" "$dir/files"
cp "$(type -P gojq || type -P jq)" "$dir/files/jq"
{ ldd "$dir"/files/{skerry,test_net_uring} && { ldd "$dir/files/jq" 2>/dev/null || true; }; } | # gojq is static
    sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/files/lib"
"$here/../guest.sh" --seconds 600 --tsc --files "$dir/files" "$here/kernel_tls_cluster_guest.sh"
