#!/bin/bash
# A node that meets nodes or clients of release 0.4 at its first start names them and stops, and no guest is cut off.
#
#   tests/process/upgrade/older.sh BUILD_DIR peers|client|mixed
#
#   peers    the other nodes run 0.4
#   client   the only node has run 0.4, and a mapping still does
#   mixed    the cluster runs 0.5, and serves a mapping of 0.4
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select "$last_release"
release_program
new=$skerry last=$old
release_select d7b88dc7
release_program
skerry=$old

cli() { "$skerry" --dir "$(of 0 dir)" --admin "$(of 0 admin)" -o json "$@"; }
has_level() { cli status | jq -e ".level == $1 and .writable"; }
has_planned_primaries() { cli meta dump | jq -e '.pg | all(.active and .primary == .target[0])'; }
await_whole() { until_true 60 is_whole "$1" || fail "node $1 does not serve"; }

start_mapping() { # NODE
    "$old" --dir "$(of "$1" dir)" map vm --foreground --socket "$dir/map.sock" >"$dir/map.out" 2>&1 &
    mapping=$!
    pids+=("$mapping")
    until_true 30 test -S "$dir/map.sock" || fail "the mapping does not start"
}

# The guest keeps one connection to the mapping, and is idle between calls of guest_io.
start_guest() {
    mkfifo "$dir/guest.in"
    : >"$dir/guest.out" # the shell opens it only once the pipe has a writer
    qemu-io -f raw "nbd+unix:///vm?socket=$dir/map.sock" <"$dir/guest.in" >"$dir/guest.out" 2>&1 &
    pids+=($!)
    exec 8>"$dir/guest.in"
    round=0
    guest_io
}
# It reads what it wrote last, and overwrites it. The image is spread over all disks.
guest_io() {
    guest_does "read -P $round 0 8M"
    round=$((round + 1))
    guest_does "write -P $round 0 8M"
}
guest_does() { # COMMAND
    local before
    before=$(guest_answers)
    echo "$1" >&8
    until_true 60 guest_has_answered "$before" || fail "the guest waits for: $1"
    ! grep -i fail "$dir/guest.out" || fail "the guest has met an error"
}
guest_answers() { grep -c ' ops; \|failed' "$dir/guest.out" || true; }
guest_has_answered() { [ "$(guest_answers)" -gt "$1" ]; }

# The names, sizes, times and contents of all that is in a node's directory, its disk included. Mappings write their own records.
state_of() { # NODE
    (cd "$(of "$1" dir)" && find . -path ./maps -prune -o -printf '%p %s %T@\n' -type f -exec cksum {} \;) | sort
}

run_new() { # NODE: its standard error is in $dir/new.log
    local argv
    mapfile -t argv < <(jq -r ".nodes[$1].argv[1:][]" "$dir/demo/demo.json")
    SKERRY_OUTPUT=json "$new" "${argv[@]}" >"$dir/new.log" 2>&1 &
    node=$!
    pids+=("$node")
}
expect_refusal() { # NAME...
    local name rc=0
    until_true 60 has_no_files "$node" || fail "the node does not stop"
    wait "$node" || rc=$?
    [ $rc = 6 ] || fail "the node has ended with $rc"
    grep -v '^ts=' "$dir/new.log" | jq -er '.error | select(.code == "older_programs").why' >"$dir/why" || fail "another error"
    for name in "$@"; do grep -qw -- "$name" "$dir/why" || fail "$name is not named: $(cat "$dir/why")"; done
}
refuses_unchanged() { # NODE NAME...
    state_of "$1" >"$dir/before"
    run_new "$1"
    expect_refusal "${@:2}"
    state_of "$1" | diff "$dir/before" - >&2 || fail "the node has changed its directory or its disk"
}
listen_of() { jq -r .listen "$(of "$1" dir)/ports"; }

peers() {
    demo_start --size 128M
    until_true 60 has_voters 0 3 || fail "there are not three voters"
    cli image create vm 8M >/dev/null
    start_mapping 0
    start_guest
    refused 1 "cannot work with" "$new" join "$("$old" --dir "$(of 0 dir)" token create)" --dir "$dir/n4" --listen 127.0.0.1:0
    node_stop 2
    refuses_unchanged 2 "$(listen_of 0)" "$(listen_of 1)" 0.4
    guest_io
    node_restart 2 "$old"
    await_whole 2
    until_true 30 grep -qF "$(listen_of 2)" "$(of 1 dir)/peers" || fail "node 1 has not written down who joined after it"
    node_kill 1 # so node 2 must serve, and a log that a crash has left is not mended either
    refuses_unchanged 1 "$(listen_of 0)" "$(listen_of 2)"
    guest_io
}

client() {
    demo_start --size 128M --nodes 1
    cli image create vm 8M >/dev/null
    start_mapping 0
    start_guest
    node_stop 0
    refuses_unchanged 0 vm 0.4
    refuses_unchanged 0 vm # a restart by a supervisor is a first start again
    node_restart 0 "$old"
    await_whole 0
    guest_io

    # The session of a crashed mapping is still recorded, and holds nothing up.
    node_kill 0
    kill -KILL "$mapping"
    skerry=$new
    node_restart 0 "$new"
    until_true 60 has_level "$new_level" || fail "a crashed mapping holds up the upgrade"
    qemu-io -r -f raw -c "read -P $round 0 8M" "$(of 0 nbd)/vm" >/dev/null || fail "the guest's data has changed"
    a_later_mapping_is_refused 0
}

a_later_mapping_is_refused() { # NODE
    "$old" --dir "$(of "$1" dir)" map vm --foreground --socket "$dir/later.sock" >"$dir/later.out" 2>&1 &
    pids+=($!)
    until_true 30 grep -q 'release 0\.4.*install' "$dir/demo/n$(($1 + 1)).log" || fail "the node does not say what to do"
    until_true 30 grep -q 'no protocol version in common' "$dir/later.out" || fail "the mapping does not learn why"
    kill -KILL "${pids[-1]}"
}

a_later_reader_does_not_stop() { # NODE
    "$old" --dir "$(of 0 dir)" image export vm "$dir/copy" >"$dir/export.out" 2>&1 &
    pids+=($!)
    until_true 60 grep -q 'release 0\.4.*target=osd' "$dir/demo/n$(($1 + 1)).log" || fail "the reader is not refused a disk"
    kill -KILL "${pids[-1]}"
    sleep 2 # the node would have begun to stop at once
    await_whole "$1"
}

mixed() {
    skerry=$last
    demo_start --size 128M
    until_true 60 has_level 5 || fail "the release stays below its level"
    until_true 60 has_voters 0 3 || fail "there are not three voters"
    cli image create vm 8M >/dev/null
    start_mapping 0
    start_guest
    node_stop 2
    run_new 2
    until has_no_files "$node" >/dev/null; do
        [ "$round" -lt 100 ] || fail "the node does not stop"
        guest_io
    done
    expect_refusal vm 0.4
    node_restart 2 "$last"
    await_whole 2
    guest_io

    kill -TERM "$mapping"
    wait "$mapping" || fail "the mapping has ended with $?"
    node_stop 2
    node_restart 2 "$new"
    await_whole 2
    until_true 60 has_planned_primaries || fail "the new node is no primary"
    a_later_reader_does_not_stop 2
}

case ${2:-} in
peers | client | mixed) "$2" ;;
*) fail "no form ${2:-}" ;;
esac
