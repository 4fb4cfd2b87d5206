#!/bin/bash
# An image is fenced while clients have it open: they get errors from then on and change nothing, and
# their host goes on once it is admitted; with a node dead too. And what a host has to itself.
#
#   tests/process/images/fence.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io qemu-img

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create vm 64M >/dev/null

# own IMAGE: an owner does what it is told through node 2, by one connection.
own() {
    coproc owner { exec stdbuf -oL qemu-io -f raw "$(of 1 nbd)/$1" 2>&1; }
    # shellcheck disable=SC2154
    owner_pid=$owner_PID
    pids+=("$owner_pid")
}
tell() { echo "$1" >&"${owner[1]}"; }
# answers TEXT: a line of the owner's says so, within 20 s.
answers() {
    local line
    while IFS= read -r -t 20 line <&"${owner[0]}"; do
        [[ $line == *$1* ]] && return 0
    done
    return 1
}
own vm
tell "write -P 1 0 4k"
answers "wrote 4096/4096" || fail "the owner cannot write"

epoch=$(cli -o json image show vm | jq .epoch)
cli image fence vm || fail "fence"
[ "$(cli -o json image show vm | jq .epoch)" = $((epoch + 1)) ] || fail "the image has no new epoch"
tell "write -P 2 0 4k"
answers "Operation not permitted" || fail "the owner that was fenced may write"
tell "read -P 1 0 4k"
answers "Operation not permitted" || fail "the owner that was fenced may read"
refused 1 "image admit vm" qemu-io -f raw -c "read 0 4k" "$(of 2 nbd)/vm"
cli image admit vm >/dev/null
qemu-io -f raw -c "read -P 1 0 4k" -c "write -P 3 4k 4k" "$(of 2 nbd)/vm" >"$dir/next.out" 2>&1 || fail "the next owner"
! grep -q "failed" "$dir/next.out" || fail "the next owner reads other data"

# A host that has an image to itself has it until its last program ends, whichever began first.
cli image create one 16M --writers one >/dev/null
users=()
for k in 1 2; do
    stdbuf -oL qemu-io -f raw -c "read 0 4k" -c "sleep 600000" "$(of $k nbd)/one" >"$dir/user$k.out" 2>&1 &
    users+=($!)
    pids+=($!)
    until_true 20 grep -q "^read 4096" "$dir/user$k.out" || fail "program $k of the host cannot read"
done
kill "${users[1]}"
until_true 20 eval "! cli -o json client list one | jq -e '.[1]'" || fail "a program that has ended is listed"
refused 6 "127.0.0.1 has one since" "$skerry" --admin "$(of 0 admin)" image lock one 10.9.9.9
kill "${users[0]}"
until_true 20 cli image lock one 10.9.9.9 || fail "the image of a host whose programs have ended is not free"

# An image that is taken from its host by force is free, and that host is fenced.
kill "$owner_pid"
wait "$owner_pid" || true
cli image create taken 16M --writers one >/dev/null
until_true 20 qemu-img info "$(of 1 nbd)/taken" || fail "node 2 does not know the image"
own taken
tell "write -P 4 0 4k"
answers "wrote 4096/4096" || fail "the holder cannot write"
refused 6 "force" "$skerry" --admin "$(of 0 admin)" image unlock taken
tell "write -P 5 0 4k"
answers "wrote 4096/4096" || fail "an unlock that was refused has cut the holder off"
cli image unlock taken --force || fail "unlock --force"
tell "write -P 6 0 4k"
answers "Operation not permitted" || fail "the former holder may write"
until_true 20 cli image lock taken 10.9.9.9 || fail "another host cannot have the image, while the former holder is connected"
cli image unlock taken >/dev/null || fail "the other host does not give the image back"
cli image admit taken >/dev/null
until_true 20 qemu-io -f raw -c "read -P 5 0 4k" -c "write 4k 4k" "$(of 2 nbd)/taken" ||
    fail "the next holder does not find the last write that was answered"

# A node that is gone does not keep a fence waiting for longer than its failure takes to be seen.
node_kill 1
before=$SECONDS
cli image fence vm || fail "fence with a node dead"
[ $((SECONDS - before)) -le 15 ] || fail "a fence with a node dead took $((SECONDS - before)) s"
qemu-io -f raw -c "read -P 3 4k 4k" "$(of 2 nbd)/vm" | grep -q "read 4096" || fail "the data after that"
refused 3 "there is no image" "$skerry" --admin "$(of 0 admin)" image fence other
demo_stop
