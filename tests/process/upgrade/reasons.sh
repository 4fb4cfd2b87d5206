#!/bin/bash
# Refusals and properties through a new node: while a node of the last release leads, and after the upgrade. Its tools still
# understand a refusal then.
#
#   tests/process/upgrade/reasons.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
/usr/bin/python3 -c "import jsonschema" || skip "no python3-jsonschema"
release_select "$last_release"
release_program

export SKERRY_ADMIN=$dir/n.sock
printf '[http]\napi = on\n' >"$dir/node.conf"
start() { # PROGRAM NODE
    "$1" node --dir "$dir/$2" --config "$dir/node.conf" --admin "$dir/$2.sock" --s3 off \
        --nbd 127.0.0.1:0 --nfs 127.0.0.1:0 --http 127.0.0.1:0 >>"$dir/$2.log" 2>&1 &
    pids+=($!)
    until_true 60 "$1" --admin "$dir/$2.sock" osd list || fail "node $2 does not start"
}
has_level() { "$skerry" -o json status | jq -e ".writable and .level == $1"; }
check_at() { # LEVEL
    until_true 60 has_level "$1" || fail "the cluster is not writable at level $1"
    /usr/bin/python3 -B "$(dirname "$0")/../admin/api_reasons.py" "$skerry" "$dir" || fail "at level $1"
}

"$old" init --dir "$dir/leader" --name leader --replicas 1 --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
start "$old" leader
leader=${pids[-1]}
"$old" --admin "$dir/leader.sock" disk add "$dir/disk" --size 256M >/dev/null
"$old" --dir "$dir/leader" token show | "$skerry" join - --dir "$dir/n" --name n --listen 127.0.0.1:0 >/dev/null || fail "join"
start "$skerry" n
check_at "$old_level"

kill -TERM "$leader"
wait "$leader" || fail "the old node ended with $?"
start "$skerry" leader
check_at "$new_level"

# `map` submits its command itself, and OpenNebula's driver looks for this word.
for program in "$old" "$skerry"; do
    refused 6 "or --exclusive" "$program" --dir "$dir/n" map "level$new_level-mapped" --attach --socket "$dir/map.sock"
done
