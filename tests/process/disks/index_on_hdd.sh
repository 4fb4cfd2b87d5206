#!/bin/bash
# `disk add` and health warn of a large HDD whose index has no SSD, and the advice ends the warning.
#
#   tests/process/disks/index_on_hdd.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq curl

cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
start() {
    "$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd off --nfs off --s3 off >>"$dir/n.log" 2>&1 &
    node=$!
    pids+=("$node")
}
stop() {
    kill "$node"
    wait "$node" || true
}
add() { # NAME BYTES
    curl -fsS --unix-socket "$dir/n.sock" http://localhost/api/v1/disks -H 'Content-Type: application/json' \
        -d "{\"path\": \"$dir/$1\", \"size_bytes\": $2, \"sparse\": true}" >"$dir/$1.json"
}
warns_of() { [ "$(cli -o json status | jq -r '.checks[] | select(.code == "INDEX_ON_HDD") | .message' | grep -o 'osd\.[0-9]*')" = "$1" ]; }
are_up() { cli -o json osd list | jq -e 'length == 2 and all(.up)'; }

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
until_true 20 add small $((1 << 30)) || fail "disk add"
add large $((2 << 40)) || fail "disk add of 2 TiB"
jq -e '.index_on_hdd == false' "$dir/small.json" >/dev/null || fail "a small disk gets a warning"
# A file has the class of the device below it.
is_hdd=$(cli -o json osd list | jq '.[] | select(.id == 2) | .class == "hdd"')
jq -e ".index_on_hdd == $is_hdd" "$dir/large.json" >/dev/null || fail "disk add: $(cat "$dir/large.json")"

cli osd set osd.2 --class ssd >/dev/null
until_true 30 warns_of "" || fail "an SSD gets a warning"
cli osd set osd.1 --class hdd >/dev/null
cli osd set osd.2 --class hdd >/dev/null
until_true 30 warns_of osd.2 || fail "no warning of the large HDD alone"

# A disk that comes back has its class already, whatever the host is.
stop
rm "$dir/n/osd/2"
start
readd() { cli disk add "$dir/large" >"$dir/add.out"; }
until_true 60 readd || fail "the disk is not taken back"
grep -q INDEX_ON_HDD "$dir/add.out" || fail "disk add does not warn: $(cat "$dir/add.out")"

stop
truncate -s 3G "$dir/ssd"
"$skerry" store set-log "$dir/large" "$dir/ssd" >/dev/null || fail "set-log"
start
until_true 60 are_up || fail "the disks do not return"
sleep 6 # health looks at the disks every 2.5 s
warns_of "" || fail "the advice does not end the warning"
stop
