#!/bin/bash
# Weather over RDMA: three nodes on soft-RoCE in an emulated machine, under the loads and the checker of run.sh. The last
# line on standard output is JSON. README.md says what differs.
#
#   tests/chaos/rdma.sh BUILD_DIR [--minutes N] [--seed N]
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/process/lib.sh
. "$here/../process/lib.sh"
shift
minutes=3 seed=$$
while [ $# -gt 0 ]; do
    [[ ${2-} =~ ^[0-9]+$ ]] || fail "no number: $1"
    case $1 in
    --minutes) minutes=$2 ;;
    --seed) seed=$2 ;;
    *) fail "not understood: $1" ;;
    esac
    shift 2
done
need jq qemu-storage-daemon
programs=("$skerry" "$build/bench/bench_client_stall" "$build/tests/chaos/nbd_load")
for program in "${programs[@]}"; do [ -x "$program" ] || skip "$program is not built"; done

mkdir -p "$dir"/x/{bin,lib,scripts,build/bench,build/tests/chaos}
for program in "${programs[@]}"; do cp "$program" "$dir/x/build/${program#"$build"/}"; done
cp "$(command -v jq)" "$(command -v qemu-storage-daemon)" "$dir/x/bin"
ldd "${programs[@]}" "$dir"/x/bin/* | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/x/lib"
cp "$here/../process/lib.sh" "$here"/{cluster,load,weather}.sh "$dir/x/scripts"
echo "$minutes $seed" >"$dir/x/options"
# Its /tmp, half of the memory, holds three disks and node directories.
SKERRY_GUEST_RDMA=1 "$here/../process/guest.sh" --seconds $((minutes * 60 + 900)) --qemu "-m 1536" --files "$dir/x" "$here/rdma_guest.sh"
