#!/bin/bash
# Three disks, one of them smaller, with two volumes, images and buckets on them: whoever is asked says the same of what
# is left, and that much can be written, through each gateway.
#
#   tests/process/pools/room.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3 qemu-io
here=$(cd "$(dirname "$0")" && pwd)

ask() { "$skerry" --admin "$dir/n1.sock" "$@"; }
"$skerry" init --dir "$dir/n1" --name n1 --replicas 2 --listen "127.0.0.1:$(free_port)" >/dev/null
for k in 1 2 3; do
    [ $k = 1 ] || "$skerry" join "$("$skerry" token show --dir "$dir/n1")" --dir "$dir/n$k" --name n$k \
        --listen "127.0.0.1:$(free_port)" >/dev/null
    "$skerry" node --dir "$dir/n$k" --admin "$dir/n$k.sock" --nbd 127.0.0.1:0 --nfs 127.0.0.1:0 --s3 127.0.0.1:0 \
        --http 127.0.0.1:0 >"$dir/n$k.log" 2>&1 &
    pids+=($!)
    size=512M
    [ $k != 3 ] || size=384M
    until_true 20 "$skerry" --admin "$dir/n$k.sock" disk add "$dir/disk$k" --size $size || fail "no disk in node $k"
done
whole() { ask -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .pools[0].free_bytes > 0'; }
until_true 60 whole || { ask status; fail "the cluster does not become whole"; }
for volume in x y; do
    ask volume create $volume >/dev/null
    ask export add $volume 127.0.0.1 --squash none --any-port >/dev/null
done
ask -o json s3 key create tester >"$dir/key"

PYTHONDONTWRITEBYTECODE=1 timeout 900 python3 "$here/room.py" "$skerry" "$dir" || fail "the figures differ"
