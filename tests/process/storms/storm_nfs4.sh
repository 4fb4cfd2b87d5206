#!/bin/sh
# As storm_nfs.sh, with clients of version 4.1.
#
#   tests/process/storms/storm_nfs4.sh BUILD_DIR [--seconds N] [--seed S]
here=$(dirname "$0")
PYTHONPATH=$here/../common exec python3 -B "$here/storm_nfs4.py" "$@"
