#!/bin/bash
# NFS calls per second of Skerry (three nodes, three replicas) beside nfs-ganesha (one copy), on the disk of $TMPDIR.
# With --baseline, another build takes the place of nfs-ganesha and rpcbind, which are then not needed.
#
#   bench/nfs/nfs.sh BUILD_DIR [--help] [OPTION...]
#
# Needs root, the targets skerry and benchmarks, and nfs-ganesha, nfs-ganesha-vfs, rpcbind, libnfs-dev and iproute2.
# It runs in network, mount and PID namespaces of its own, so no process outlives it.
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unshare --net --mount --pid --fork --kill-child --mount-proc \
    sh -c 'ip link set lo up && mount -t tmpfs run /run && mkdir /run/rpcbind /run/ganesha && exec "$@"' - \
    python3 -B "$(dirname "$0")/nfs.py" --work "$work" "$@"
