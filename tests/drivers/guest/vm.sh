#!/bin/dash
# In a guest: uses a device as a virtual machine would, with direct I/O.
#
#   vm write|check DEVICE N [MIB]   pattern N, at that offset
#   vm start DEVICE FIRST           keep the device open, and write numbered blocks to it from FIRST on
#   vm progress                     wait for more blocks to be acknowledged; fails if a write has failed
#   vm stop                         print the number of the next block; fails if a write has failed
#   vm verify DEVICE COUNT          the first COUNT blocks are all there
set -e
state=/tmp/vm

write() { dd if="/x/pattern$2" of="$1" bs=1M seek="${3:-0}" oflag=direct conv=nocreat,fsync status=none; }
check() { dd if="$1" bs=256K skip=$((${3:-0} * 4)) count=1 iflag=direct status=none | cmp - "/x/pattern$2"; }

write_blocks() { # FIRST
    block=$1
    while [ ! -e $state/stop ]; do
        printf '%4095d\n' "$block" |
            dd of=/dev/fd/4 bs=4K seek="$block" iflag=fullblock oflag=direct status=none || return 1
        block=$((block + 1))
        : >$state/wrote
        sleep 0.2
    done
    echo "$block" >$state/next
}

start() {
    [ -b "$1" ]
    rm -rf $state
    mkdir $state
    { write_blocks "$2" 4<>"$1" || :; : >$state/ended; } </dev/null >$state/log 2>&1 &
    progress
}

progress() {
    for _ in 1 2 3; do
        rm -f $state/wrote
        until [ -e $state/wrote ]; do
            [ ! -e $state/ended ] || { cat $state/log >&2; return 1; }
            sleep 0.2
        done
    done
}

stop() {
    : >$state/stop
    until [ -e $state/ended ]; do sleep 0.2; done
    cat $state/log $state/next
}

verify() {
    seq -f %4095.0f 0 $(($2 - 1)) >/tmp/expected
    dd if="$1" bs=$(($2 * 4096)) count=1 iflag=direct status=none | cmp - /tmp/expected
}

"$@"
