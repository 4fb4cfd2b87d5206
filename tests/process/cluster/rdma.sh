#!/bin/bash
# RDMA without such hardware: calls between two loops over soft-RoCE, in an emulated machine. Every byte is compared, and
# blocks must have been put in their places by the device. Then it measures, beside TCP; both are emulated. Then three nodes
# use it, with faults (rdma_guest.sh).
#
#   tests/process/cluster/rdma.sh BUILD_DIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
build=${1:?usage: rdma.sh BUILD_DIR}
dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-rdma-XXXXXX")
trap 'rm -rf "$dir"' EXIT

mkdir -p "$dir/files/lib"
cp "$build"/{skerry,tests/unit/test_net_uring,bench/bench_net_rpc} "$dir/files"
ldd "$dir"/files/{skerry,test,bench}* | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/files/lib"
# Its /tmp, half of the memory, holds three disks and node directories.
SKERRY_GUEST_RDMA=1 "$here/../guest.sh" --seconds 1200 --qemu "-m 1536" --files "$dir/files" "$here/rdma_guest.sh"
