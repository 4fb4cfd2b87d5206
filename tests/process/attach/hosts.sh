#!/bin/bash
# Which host has an image, and which image a guest has: with clients of 127.0.0.1, servers that are killed, and names
# that go to other images.
#
#   tests/process/attach/hosts.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
client=$build/tests/process/vhost_client
[ -x "$client" ] || skip "no $client"

cli() { "$skerry" --dir "$dir/n" --admin "$dir/n.sock" "$@"; }
node_dirs+=("$dir/n")
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.7:$(free_port)" >/dev/null 2>&1 || fail "init"
nbd=127.0.0.1:$(free_port)
"$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd "$nbd" --nfs off --s3 off --http off >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli disk add "$dir/disk" --size 512M || fail "disk add"
until_true 20 cli image create vm 64M --writers one || fail "no image"

shows() { cli -o json image show vm | jq -e "$1" >/dev/null; }
serve() {
    : >"$dir/vhost.out"
    "$skerry" --dir "$dir/n" vhost vm "$dir/vm.sock" >"$dir/vhost.out" 2>>"$dir/vhost.log" &
    server=$!
    pids+=("$server")
    until_true 20 grep -q "served at" "$dir/vhost.out" || fail "not served"
}
kill_server() {
    kill -KILL "$server"
    wait "$server" 2>/dev/null || true
}
start_guest() {
    "$client" "$dir/vm.sock" use "$dir/never" >"$dir/guest.out" 2>&1 &
    guest=$!
    pids+=("$guest")
    until_true 20 has_written || fail "the guest does not write"
}
has_written() { grep -q '"writes": [1-9]' "$dir/n/maps/vm.map"; }

# ---- Each host is 127.0.0.1 to its own node ----

qemu-io -f raw -c "sleep 600000" "nbd://$nbd/vm" >/dev/null &
pids+=($!)
until_true 20 shows '.host == "127.0.0.7"' || fail "a client of 127.0.0.1 is not its node's host: $(cli image show vm)"
kill "${pids[-1]}"
until_true 20 shows '.host == null' || fail "the image is not given back"
cli image lock vm 127.0.0.1 | has 127.0.0.7 || fail "an image is locked for 127.0.0.1, which no host is"
cli image unlock vm >/dev/null

# ---- A guest of skerry vhost has it open, until its server is gone ----

serve
start_guest
refused 6 "force" "$skerry" --admin "$dir/n.sock" image unlock vm
kill_server
kill "$guest"
refused 1 "cannot listen" "$skerry" --dir "$dir/n" vhost vm "$dir/missing/vm.sock"
serve
until_true 20 shows '.host_has_it_open | not' || fail "a server that was killed keeps the image"

# ---- The name goes to another image ----

start_guest
kill_server
cli image rename vm old >/dev/null
cli image create vm 64M >/dev/null
serve
writes_to() { cli -o json client list "$1" | jq -e 'any(.writes > 0)'; }
until_true 20 writes_to old || fail "a restarted server does not follow its image"
kill_server
cli unmap vm >/dev/null
serve
until_true 20 grep -q "another image has got the name" "$dir/vhost.log" || fail "a running guest gets another image"
kill "$guest" 2>/dev/null || true
wait "$guest" || true
cli image export vm "$dir/new" >/dev/null
cmp -s -n $((64 << 20)) "$dir/new" /dev/zero || fail "a guest has written to another image"

cli image rename vm older >/dev/null
cli image create vm 64M >/dev/null
cli image allow older 127.0.0.7 --read-only >/dev/null
[ "$("$client" "$dir/vm.sock" look)" = "read-only vm" ] || fail "a new guest gets another image"

# ---- A server ends when its image is closed, or detached from its host ----

cli image allow older 127.0.0.7 >/dev/null
cli image attach older --exclusive >/dev/null
until_true 20 has_no_files "$server" || fail "a server continues under an attachment that is newer than itself"
cli image attach vm >/dev/null
serve
start_guest
cli image detach vm >/dev/null
until_true 20 has_no_files "$server" || fail "a server outlives its attachment"
