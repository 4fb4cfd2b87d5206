#!/bin/bash
# A disk of a 2+1 pool is put back to an earlier state while another one is away. When that is back, two shards have
# everything again, and the third gets it: whichever two are asked afterwards, nothing is missing.
#
#   tests/process/ec/coded_lapse.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; } # NODE WORD...
io() { timeout 90 qemu-io -f raw -c "$2" "$(of "$1" nbd)/vol" >/dev/null; }
pg_is() { cli "$first" meta dump | jq -e ".pg[-1] | $1"; }

demo_start --size 256M
cli 0 pool create coded --ec 2+1 --pgs 1 >/dev/null
cli 0 image create vol 4M --pool coded >/dev/null
io 0 "write -P 1 0 1M"
primary=$(cli 0 meta dump | jq '.pg[-1].primary')
first=$(cli 0 -o json osd list | jq -r ".[] | select(.id == $primary) | .node | ltrimstr(\"n\") | tonumber - 1")
away=$(((first + 1) % 3)) put_back=$(((first + 2) % 3))

pid=$(node_pid "$(of $put_back dir)")
kill -STOP "$pid"
cp --sparse=always "$(disk_of $put_back)" "$dir/earlier"
kill -CONT "$pid"
until_true 60 is_whole "$first" || fail "not whole after a pause"
io "$first" "write -P 2 1M 1M"
sleep 2 # until all have heard that everybody has it

node_kill $away
until_true 30 pg_is '.active and (.in_sync | length == 2)' || fail "the shard that is away does not leave"
node_kill $put_back
cp --sparse=always "$dir/earlier" "$(disk_of $put_back)"
node_restart $put_back
until_true 60 grep -q "too few shards have them" "$dir"/demo/n?.log || fail "nobody notices what is lost"
node_restart $away
io "$first" "write -P 3 2M 1M" || fail "writes do not go on"
until_true 90 is_whole "$first" || fail "the shard that was put back is not made anew"

node_kill "$first"
for i in 1 2 3; do io $away "read -P $i $((i - 1))M 1M" || fail "megabyte $i is not what was written"; done
node_restart "$first"
demo_stop
echo "a shard that has lapsed is made anew"
