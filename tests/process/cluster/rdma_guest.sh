#!/bin/bash
# What rdma.sh runs in its guest: the contract of calls, their cost, and three nodes under verified load while one is killed,
# one is silent, and the device loses its link and gets it back. At last, one node turns TLS on.
set -eu
modprobe -a rdma_rxe ib_uverbs
rdma link add rxe0 type rxe netdev eth0
cp -n /x/lib/* /usr/lib/x86_64-linux-gnu/
SKERRY_RDMA=rxe0 /x/test_net_uring
/x/bench_net_rpc 2 rxe0

address=10.0.2.15
cd /tmp
fail() {
    echo "FAILED: $*"
    tail -n 15 ./*.log
    exit 1
}
until_true() { # SECONDS COMMAND...
    local end=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}
ask() { /x/skerry --admin "/tmp/n$1.sock" "${@:2}"; }
start() {
    /x/skerry node --dir "/tmp/n$1" --config /tmp/node.conf --admin "/tmp/n$1.sock" --nbd "127.0.0.1:1081$1" --http "127.0.0.1:748$1" \
        --nfs off --s3 off >>"n$1.log" 2>&1 &
    nodes[$1]=$!
}
sum() { # NODE PATTERN: of its metrics
    busybox wget -q -O - "http://127.0.0.1:748$1/metrics" | awk -v pattern="^$2" '$1 ~ pattern { sum += $2 } END { printf "%d", sum }'
}
has_rdma() { [ "$(sum "$1" 'skerry_net_connections.*rdma')" -gt 0 ]; }
is_whole() { ask 1 status --check; }

# A file goes in through node 1 while this happens, and comes out of node 2 when all are back.
round() { # WHAT BEGIN END
    head -c 16M /dev/urandom >data
    qemu-img convert -n -r 2M -f raw -O raw data nbd://127.0.0.1:10811/vm &
    local writer=$!
    sleep 2
    $2
    wait $writer || fail "a write has failed: $1"
    $3
    until_true 180 is_whole || fail "not whole: $1"
    qemu-img compare -q -f raw -F raw data nbd://127.0.0.1:10812/vm || fail "other bytes: $1"
    echo "$1: all bytes are there"
}
kill_3() { kill -KILL "${nodes[3]}"; }
start_3() { start 3; }
stop_3() { kill -STOP "${nodes[3]}"; }
continue_3() { kill -CONT "${nodes[3]}"; }
unplug() { ip address add $address/32 dev lo && ip address flush dev eth0 && ip link set eth0 down; }
plug() { # another address comes first, so that ours gets another GID index
    ip link set eth0 up && ip address add 10.0.2.16/24 dev eth0 && ip address add $address/24 dev eth0 && ip address del $address/32 dev lo
}

printf '[net]\ntls = off\nrdma = rxe0\nrdma_traffic_class = 106\n' >node.conf
/x/skerry init --dir /tmp/n1 --name n1 --listen $address:7401 >/dev/null 2>&1
start 1
until_true 60 ask 1 node list || fail "no leader"
for k in 2 3; do
    /x/skerry token create --dir /tmp/n1 | /x/skerry join - --dir /tmp/n$k --name n$k --listen $address:740$k >/dev/null
    start $k
done
for k in 1 2 3; do until_true 60 ask $k disk add /tmp/disk$k --size 128M || fail "no disk on n$k"; done
until_true 60 ask 1 image create vm 16M || fail "no image"
until_true 60 ask 1 health mute NODE_TLS_OFF || fail "no mute"
until_true 180 is_whole || fail "not whole"

round "all is well" true true
for k in 1 2 3; do has_rdma $k || fail "n$k does not use RDMA"; done
placed=$(sum 3 skerry_net_placed_bytes_total)
echo "the device has placed $placed bytes on n3, which has a copy of $((16 << 20))"
[ "$placed" -ge $((16 << 20)) ] || fail "data was copied"
round "a node is killed" kill_3 start_3
has_rdma 3 || fail "n3 does not use RDMA again"
round "a node is silent" stop_3 continue_3
round "the link is down" unplug true
grep -q "so TCP is used" n1.log || fail "RDMA without a link"
plug
for k in 1 2 3; do until_true 300 grep -q "RDMA is used again" n$k.log || fail "n$k does not return to RDMA"; done
grep -q "RDMA event" n1.log || fail "the device's events are not read"
round "the link is back" true true
for k in 1 2 3; do has_rdma $k || fail "n$k does not stay with RDMA"; done

until_true 60 ask 1 health mute RDMA_UNUSED || fail "no mute"
sed -i '/^tls/d' node.conf
round "a node returns with tls = on" kill_3 start_3
[ "$(sum 3 'skerry_net_(sent|received)_bytes_total.*tcp')" -gt 0 ] || fail "n3 does not use TCP"
[ "$(sum 3 'skerry_net_(sent|received)_bytes_total.*rdma')" = 0 ] || fail "n3 uses RDMA with tls = on"
has_rdma 1 || fail "the others have left RDMA"
kill "${nodes[@]}"
wait
