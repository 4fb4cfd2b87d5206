#!/bin/bash
# S3 beside MinIO, SeaweedFS or another build, in a network namespace of its own (root). See --help.
#
#   bench/s3/s3.sh BUILD_DIR [OPTIONS]
set -eu
# MinIO wants its drives named by an address outside 127/8.
exec unshare -n sh -c 'ip link set lo up && ip addr add 192.0.2.1/32 dev lo && exec python3 -B "$@"' sh "$(dirname "$0")/s3.py" "$@"
