#!/bin/bash
# Health reports an SSD that has too little free space to defragment, until data is deleted.
#
#   tests/process/disks/defrag_blocked.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq fallocate

cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
bench() { "$skerry" bench --dir "$dir/n" "$@"; }
is_served() { cli -o json status | jq -e .writable; }
is_blocked() { cli -o json status | jq -e '.checks[] | select(.code == "DEFRAG_BLOCKED")'; }
is_not_blocked() { is_served && ! is_blocked; }

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
printf '\n[disk]\ndiscard = off\n' >>"$dir/n/node.conf"
"$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd off --nfs off --s3 off --http off >>"$dir/n.log" 2>&1 &
pids+=($!)
fallocate -l 96M "$dir/disk" # what the image leaves of it is too little to clear a region
until_true 20 cli disk add "$dir/disk" || fail "disk add"
cli osd set osd.1 --class ssd >/dev/null
until_true 60 is_served || fail "not served"
cli image create vm 72M >/dev/null
bench vm --yes --fill >/dev/null
bench vm --yes --pattern randwrite --depth 32 --ops 30000 >/dev/null
is_not_blocked >/dev/null || fail "it is reported before anybody has read"

bench vm --pattern read --size 128K --depth 8 --ops 576 >/dev/null
until_true 60 is_blocked || fail "it is not reported"
cli image delete vm --yes --now >/dev/null
until_true 120 is_not_blocked || fail "the report outlasts its cause"
