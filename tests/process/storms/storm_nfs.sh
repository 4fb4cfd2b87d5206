#!/bin/sh
# The NFS gateway alone, under calls at random, at every limit and beyond it: storm_nfs.py says which.
#
#   tests/process/storms/storm_nfs.sh BUILD_DIR [--seconds N] [--seed S]
exec python3 -B "$(dirname "$0")/storm_nfs.py" "$@"
