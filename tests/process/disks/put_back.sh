#!/bin/bash
# A disk is put back to before a discard that the others have forgotten, and all nodes start again, so that nobody knows
# what was on all of them. That disk is the one that is made anew, in a pool of copies and in a coded one.
#
#   tests/process/disks/put_back.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io fio

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
io() { timeout 90 qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >/dev/null; }

demo_start --size 128M
cli pool create coded --ec 2+1 --pgs 1 >/dev/null
cli pool create copies --replicas 3 --pgs 1 >/dev/null
for pool in coded copies; do
    cli image create $pool 16M --pool $pool >/dev/null
    io $pool "write -P 1 0 4M"
done
sleep 1.5 # until the shards are committed

pid=$(node_pid "$(of 1 dir)")
kill -STOP "$pid"
cp --sparse=always "$(disk_of 1)" "$dir/earlier"
kill -CONT "$pid"
until_true 60 is_whole 0 || fail "not whole after a pause"
for pool in coded copies; do
    io $pool "discard 0 2M"
    io $pool "write -P 2 2M 2M"
    io $pool "write -P 3 4M 1M"
done
for pool in coded copies; do # the logs go round
    fio --name=w --ioengine=nbd --uri="$(of 0 nbd)/$pool" --rw=randwrite --bs=4k --offset=8M --size=1M --io_size=12M >/dev/null
done
sleep 1

for k in 0 1 2; do node_kill $k; done
cp --sparse=always "$dir/earlier" "$(disk_of 1)"
for k in 0 1 2; do node_restart $k; done
until_true 90 is_whole 0 || fail "the disk that was put back is not made anew"
if grep "osd.[13] has lost writes" "$dir"/demo/n?.log; then fail "a sound disk is accused"; fi
for pool in coded copies; do
    io $pool "read -P 0 0 2M" || fail "what was discarded of $pool is back"
    io $pool "read -P 2 2M 2M" || fail "what was overwritten of $pool is back"
    io $pool "read -P 3 4M 1M" || fail "what was new in $pool is gone"
done
demo_stop
echo "a disk that was put back brings nothing back"
