#!/bin/bash
# Without quorum a node's state may predate a resize, so nothing is refused, or served to a writer, by that state.
#
#   tests/process/attach/no_quorum.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 512M
sk=("$skerry" --dir "$(of 0 dir)")
until_true 60 has_voters 0 3 || fail "not every node votes"
for image in guest device reader program; do
    "${sk[@]}" image create $image 8M >/dev/null
done
node_kill 1
node_kill 2

declare -A pid_of
start() { # NAME COMMAND...
    "${@:2}" >"$dir/$1.out" 2>&1 &
    pid_of[$1]=$!
    pids+=($!)
}
is_served() { grep -q "served at" "$dir/$1.out"; }
start guest "${sk[@]}" vhost guest "$dir/guest.sock"
start device "${sk[@]}" map device --foreground --socket "$dir/device.sock"
start reader "${sk[@]}" vhost reader "$dir/reader.sock" --read-only
start missing "${sk[@]}" vhost missing "$dir/missing.sock" --read-only
start program "$build/tests/process/library" beyond "$(of 0 dir)" program
until_true 30 is_served reader || fail "a reader needs quorum"
until_true 30 grep -q open "$dir/program.out" || fail "libskerry needs quorum to open an image"
sleep 1
wrong=()
for name in guest device; do
    ! is_served $name || wrong+=("$name is served")
done
for name in missing program; do
    kill -0 "${pid_of[$name]}" || wrong+=("$name is refused")
done
[ ${#wrong[@]} = 0 ] || fail "without quorum: ${wrong[*]}"

node_restart 1
for name in guest device; do
    until_true 60 is_served $name || fail "$name is not served with quorum"
done
ends_with() { # NAME CODE
    local code=0
    wait "${pid_of[$1]}" || code=$?
    [ $code = "$2" ] || fail "$1 ended with $code"
}
ends_with missing 3
ends_with program 22
