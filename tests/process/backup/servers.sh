#!/bin/bash
# Provides the S3 servers that backups are tested against: rclone, SeaweedFS and MinIO (servers.py starts them).
#
#   servers.sh install            installs them from conda-forge, with micromamba, unless they are on the PATH
#   servers.sh run COMMAND...     runs COMMAND with them on its PATH
#
#   SKERRY_S3_SERVERS   where they are installed (default: ~/.cache/skerry/s3-servers-VERSIONS)
set -euo pipefail
rclone=1.73.3 seaweedfs=4.18 minio=2025.01.20.14.49.07
tools=${SKERRY_S3_SERVERS:-${XDG_CACHE_HOME:-$HOME/.cache}/skerry/s3-servers-$rclone-$seaweedfs-$minio}

die() {
    echo "servers.sh: $*" >&2
    exit 1
}

# Debian 12's rclone has no `serve s3`.
are_on_path() {
    command -v weed >/dev/null && command -v minio >/dev/null && [[ $(rclone serve s3 --help 2>&1) == *--auth-key* ]]
}

are_on_path || PATH=$tools/bin:$PATH
case ${1:-} in
install)
    ! are_on_path || exit 0
    command -v micromamba >/dev/null || die "install micromamba, or put rclone, weed and minio on the PATH"
    micromamba create -q -y -p "$tools" --override-channels -c conda-forge rclone=$rclone seaweedfs=$seaweedfs minio-server=$minio
    ;;
run)
    are_on_path || die "run '$0 install' first"
    exec "${@:2}"
    ;;
*) die "usage: $0 install | run COMMAND..." ;;
esac
