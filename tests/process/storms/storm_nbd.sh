#!/bin/sh
# The NBD gateway alone, under requests at random, at every limit and beyond it: storm_nbd.py says which.
#
#   tests/process/storms/storm_nbd.sh BUILD_DIR [--seconds N] [--seed S]
exec python3 -B "$(dirname "$0")/storm_nbd.py" "$@"
