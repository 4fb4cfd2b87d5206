#!/bin/bash
# A flatten that release 0.3 has paused stays paused, and one that it has cancelled stays cancelled.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start cd3ead54 --size 256M
cli image create base 1M
cli snapshot create base@s
cli jobs pause flatten
for clone in kept a/b; do
    cli image clone base@s $clone
    cli image flatten $clone
done
cli jobs cancel a/b

upgrade
says 'map(select(.kind == "flatten") | [.name, .state]) == [["kept", "paused"]]' jobs || fail "the flatten is not carried over"
cli jobs resume flatten
until_true 60 says 'all(.kind != "flatten")' jobs || fail "the flatten does not finish"
