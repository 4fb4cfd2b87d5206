#!/bin/bash
# No grant, no access: over NBD, to clones and copies, and after a move or a restore.
#
#   tests/process/attach/grants.sh BUILD_DIR
if [ -z "${SKERRY_OWN_NETWORK:-}" ]; then
    { [ "$(id -u)" = 0 ] && unshare -n true; } 2>/dev/null || { echo "skipped: needs root"; exit 77; }
    SKERRY_OWN_NETWORK=1 exec unshare -n "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/common/visitors.sh
. "$(dirname "$0")/../common/visitors.sh"
nobody=$(id -u nobody)

is_logged() { has "type=.refusal.*$1" <"$dir/demo/n1.log" || fail "the log lacks: $1"; }

an_open_port_grants_nothing() {
    cli image create plain 1M
    cli snapshot create plain@s
    host_gets refused 10.0.0.7 plain
    host_gets refused 10.0.0.7 plain@s
    host_gets refused 10.0.0.7 plain@absent
    [ -z "$(visit 10.0.0.7 0)" ] || fail "a stranger lists images"
    is_logged "skerry image allow plain 10.0.0.7"
    user_gets read 0 plain
    refused 2 invalid_value "$skerry" --dir "$(of 0 dir)" -o json config set nbd.allow 10.0.0.7/8
    cli config set nbd.allow 10.0.0.6/31,fd00::/8
    says '.value == "10.0.0.6/31,fd00::/8"' config get nbd.allow || fail "nbd.allow is not shown"
    host_gets write 10.0.0.7 plain
    host_gets refused 10.0.0.8 plain
    [ "$(visit 10.0.0.7 0 | grep -c '^plain$')" = 1 ] || fail "a named host does not list its images"
    cli config set nbd.allow all
}

the_refusals_command_grants_access() {
    local command
    cli image create guest 1M
    user_gets refused "$nobody" guest
    read -ra command < <(grep -o 'image allow guest user:.*' "$dir/user.out") || fail "the client is told no command"
    is_logged "${command[*]}"
    cli "${command[@]}"
    user_gets read "$nobody" guest
    user_gets refused "$nobody" guest 1
    user_gets refused 1234 guest
    cli image create named 1M --allow user:nobody@n1=read
    user_gets read "$nobody" named
    refused 2 invalid_client "$skerry" --dir "$(of 0 dir)" -o json image allow named user:nobody@elsewhere
}

is_asked() { refused 6 needs_yes "$skerry" --dir "$(of 0 dir)" -o json "$@"; }
has_clients() { says "map(select(.image == \"$2\")) | length == $1" client list; } # COUNT IMAGE

start_guests() { # IMAGE: on a host in nbd.allow, and over loopback
    local address
    cli image create "$1" 1M --writers many
    guests=()
    for address in 10.0.0.7 127.0.0.1; do
        visit $address 0 "$1" "$dir/$1.done" 2>>"$dir/guests.log" &
        guests+=($!) pids+=($!)
    done
    until_true 20 has_clients 2 "$1" || { cli client list >&2; fail "the guests of $1 do not start"; }
}

the_first_rule_spares_running_clients() {
    local code guest
    start_guests busy
    is_asked image allow busy 10.0.0.8
    cli image allow busy 10.0.0.7 >"$dir/refusal" 2>&1 && fail "root's client is cut off"
    jq -e '.error.message | contains("127.0.0.1") and (contains("10.0.0.7") | not)' "$dir/refusal" || fail "it names other clients"
    code=$(jq -r .error.confirm "$dir/refusal")
    is_asked image allow busy 10.0.0.8 --confirm "$code"
    says '.restricted != true' image show busy || fail "a refused rule restricts the image"
    says '.allowed | map([.who, .kept]) | sort == [["10.0.0.7", true], ["10.0.0.8", null], ["127.0.0.1", true]]' \
        image allow busy 10.0.0.8 --keep-clients || fail "the running clients get no grants"
    host_gets write 10.0.0.8 busy
    host_gets refused 127.0.0.9 busy
    cli image allow busy 192.0.2.1
    touch "$dir/busy.done"
    for guest in "${guests[@]}"; do wait "$guest" || fail "a running client was cut off"; done

    start_guests denied
    cli image deny denied 10.0.0.7
    until_true 20 has_clients 1 denied || fail "a denial leaves another number of clients"
    wait "${guests[0]}" && fail "a denied client goes on"
    touch "$dir/denied.done"
    wait "${guests[1]}" || fail "a denial cuts another client off"

    start_guests taken
    code=$(cli image allow taken 10.0.0.8 2>&1 | jq -r .error.confirm) || true
    cli image allow taken 10.0.0.8 --confirm "$code"
    until_true 20 has_clients 0 taken || fail "clients stay without a rule"
    wait "${guests[@]}" || true
}

the_first_rule_spares_a_mapping() {
    local mapping guest
    cli image create mapped 1M
    "$skerry" --dir "$(of 1 dir)" map mapped --socket "$dir/mapped.sock" --foreground &
    mapping=$!
    until_true 20 test -S "$dir/mapped.sock" || fail "the mapping does not start"
    mkfifo "$dir/commands"
    qemu-io -f raw "nbd+unix:///mapped?socket=$dir/mapped.sock" <"$dir/commands" >"$dir/io.log" 2>&1 &
    guest=$!
    exec 7>"$dir/commands"
    until_true 20 has_clients 1 mapped || fail "the guest does not start"
    is_asked image allow mapped 10.0.0.8
    cli image allow mapped 10.0.0.8 --keep-clients
    echo "write 0 4k" >&7
    exec 7>&-
    wait $guest
    has "wrote 4096" <"$dir/io.log" || fail "the mapping was cut off"
    kill $mapping
    wait $mapping
}

the_last_rule_opens_nothing() {
    cli image create lost 1M --allow 10.0.0.7
    cli image deny lost 10.0.0.7 --forget
    host_gets refused 10.0.0.8 lost
    user_gets refused 0 lost
}

clones_and_copies_are_no_more_open() {
    local name
    cli image create secret 1M --allow 10.0.0.7=read --writers many
    cli snapshot create secret@s
    cli image clone secret@s clone
    cli image clone secret live --live
    cli image copy secret copy
    cli image copy secret@s later --background
    until_true 60 cli image show later || fail "the background copy does not end"
    cli pool create other --pgs 4
    cli image move copy --pool other
    for name in clone live copy later; do
        host_gets read 10.0.0.7 $name
        host_gets refused 10.0.0.8 $name
        says '.writers == "many"' image show $name || fail "$name has another policy for writers"
    done
    cli image clone secret@s own --allow 10.0.0.8 --writers turns
    host_gets write 10.0.0.8 own
    says '.writers == "turns" and (.allowed | length == 1)' image show own || fail "a clone's own options do not count"
    cli image create closed 1M --closed
    cli image copy closed closed-copy
    host_gets refused 10.0.0.8 closed-copy
}

a_restore_keeps_the_restriction() {
    cli backup target add off "$dir/repository" --new-key "$dir/key"
    cli backup run off lost named
    cli backup restore off lost --as lost-again
    cli backup restore off named --as named-again
    host_gets refused 10.0.0.8 lost-again
    user_gets read "$nobody" named-again
    user_gets refused 1234 named-again
    cli image unrestrict lost-again
    host_gets write 10.0.0.8 lost-again
}

demo_start --size 256M
until_true 60 is_whole 0 || fail "the cluster does not become whole"
{
    an_open_port_grants_nothing
    the_refusals_command_grants_access
    the_first_rule_spares_running_clients
    the_first_rule_spares_a_mapping
    the_last_rule_opens_nothing
    clones_and_copies_are_no_more_open
    a_restore_keeps_the_restriction
} >/dev/null
demo_stop
