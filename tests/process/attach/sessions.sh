#!/bin/bash
# The cluster knows who has an image open: with mappings that are frozen or killed, and a node that does not answer.
#
#   tests/process/attach/sessions.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 512M
sk=("$skerry" --dir "$(of 0 dir)")
cli() { "${sk[@]}" "$@"; }
says() { cli -o json "${@:2}" | jq -e "$1" >/dev/null; }
warns() { says "any(.checks[]; .code == \"$1\")" status; }
prints() { refused 0 "$1" "${sk[@]}" "${@:2}"; }
is_calm() { ! warns "$1"; }
cli config set session.timeout 3s >/dev/null

serve() { # NODE IMAGE: sets $server and $uri
    : >"$dir/$2.$1.out"
    "$skerry" --dir "$(of "$1" dir)" map "$2" --foreground --socket "$dir/$2.$1.sock" >"$dir/$2.$1.out" 2>&1 &
    server=$!
    pids+=("$server")
    uri="nbd+unix:///$2?socket=$dir/$2.$1.sock"
    until_true 20 grep -q "served at" "$dir/$2.$1.out" || fail "$2 is not served"
}
write="h.pwrite(b'x' * 4096, 0)"
once() { /usr/bin/python3 -m nbd -u "$1" -c "$2"; }
# hold URI [CODE]: $user stays connected, and never reconnects. On SIGUSR1 it writes and exits.
hold() {
    rm -f "$dir/held"
    /usr/bin/python3 -m nbd -u "$1" -c "${2:-pass}" -c "
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
open('$dir/held', 'w').close()
signal.sigwait([signal.SIGUSR1])
$write" &
    user=$!
    pids+=("$user")
    until_true 20 test -e "$dir/held" || fail "cannot open $1"
}
write_last() { kill -USR1 "$user" && wait "$user"; }

# ---- A frozen mapping goes on, unless it was replaced ----

cli image create one 8M --writers one >/dev/null
serve 1 one
hold "$uri" "$write"
sleep 4
refused 6 "has one since" "${sk[@]}" image lock one 10.9.9.9
kill -STOP "$server"
until_true 30 says '.host_has_it_open | not' image show one || fail "a silent mapping keeps its hold"
kill -CONT "$server"
until_true 30 says .host_has_it_open image show one || fail "a mapping that returns has no hold"
write_last || fail "a pause costs a connection"

hold "$uri" "$write"
kill -STOP "$server"
until_true 30 cli image lock one 10.9.9.9 || fail "another host cannot take over"
until_true 20 grep -q "image one was taken from an unresponsive program" "$dir/demo/n1.log" || fail "the takeover is not logged"
cli image unlock one >/dev/null
kill -CONT "$server"
! write_last 2>/dev/null || fail "a replaced mapping writes"
until_true 30 grep -q "was taken over" "$dir/one.1.out" || fail "a replaced mapping goes on"
wait "$server" || true
restart=(timeout 20 "$skerry" --dir "$(of 1 dir)" map one --foreground --socket "$dir/one.1.sock")
refused 3 "was taken over" "${restart[@]}"
"$skerry" --dir "$(of 1 dir)" unmap one >/dev/null

serve 1 one
hold "$uri" "$write"
kill -KILL "$server" "$user"
until_true 30 cli image lock one 10.9.9.9 || fail "a killed mapping keeps its hold"
cli image unlock one >/dev/null
refused 3 "was taken over" "${restart[@]}"

# ---- Write-back data of a killed process ----

cli image create cached 8M >/dev/null
cli image set cached --cache writeback >/dev/null
serve 1 cached
hold "$uri" "$write"
kill -KILL "$server" "$user"
until_true 30 warns WRITES_STRANDED || fail "health does not name the image"
says '.[0].state == "stranded" and .[0].node == "n2"' client list cached || fail "not listed: $(cli client list)"
refused 6 "write-back data" "${sk[@]}" image attach cached
refused 6 "write-back data" "${sk[@]}" image delete cached --yes --if-unused
prints "left on n2 is not included" image export cached "$dir/cached.raw"
prints "left on n2 is not included" snapshot create cached@s
serve 1 cached
once "$uri" "$write; h.flush()"
until_true 30 is_calm WRITES_STRANDED || fail "the warning stays"
says '.warning == null' snapshot create cached@whole || fail "a complete snapshot has a warning"
cli image set cached --cache none >/dev/null

for name in fenced unlocked; do
    cli image create $name 8M --writers one >/dev/null
    cli image set $name --cache writeback >/dev/null
    serve 1 $name
    says 'length == 0' client list $name || fail "a socket without a guest has a session"
    hold "$uri" "$write"
    cache=$(grep -om1 '/dev/shm/skerry-.*' "/proc/$server/maps")
    kill -KILL "$server" "$user"
    rm "$cache" # it would outlast the test
done
prints "left on n2 is discarded" image fence fenced
until_true 30 says '.[0].state == "stranded"' client list unlocked || fail "not stranded: $(cli client list)"
refused 6 "which --force discards" "${sk[@]}" image unlock unlocked
prints "left on n2 is discarded" image unlock unlocked --force
cli config set session.timeout 10m >/dev/null

# ---- Two hosts, an idle connection, and a benchmark ----

cli image create both 8M >/dev/null
serve 1 both
hold "$uri"
idle=$user
serve 2 both
grep -q "has mapped this image too" "$dir/both.2.out" || fail "the second host is not warned"
hold "$uri" "$write"
until_true 20 warns MAPPED_TWICE || fail "health does not warn of two hosts"
until_true 20 says 'map([.node, .state]) | sort == [["n2", "stale"], ["n3", "ok"]]' client list both ||
    fail "the idle connection is not shown as stale: $(cli client list)"
refused 6 "writes to image both" "${sk[@]}" bench both --pattern write --ops 1 --yes
kill "$idle"
until_true 20 is_calm MAPPED_TWICE || fail "the warning stays"
once "$uri" "$write"
write_last || fail "a host cannot use two connections"

# ---- A fenced guest ----

cli image create vm 64M >/dev/null
"${sk[@]}" vhost vm "$dir/vm.sock" >"$dir/vhost.out" 2>&1 &
pids+=($!)
until_true 20 grep -q "served at" "$dir/vhost.out" || fail "vm is not served"
"$build/tests/process/vhost_client" "$dir/vm.sock" use "$dir/never" >/dev/null 2>&1 &
guest=$!
pids+=("$guest")
until_true 20 says '.[0].state == "ok" and .[0].writes > 0' client list vm || fail "the guest does not write"
refused 6 "client vhost has it open on node n1" "${sk[@]}" image delete vm --yes --if-unused
kill -STOP "$guest" # it would exit at its first error
cli image fence vm >/dev/null
until_true 20 says '.[0].state == "fenced"' client list vm || fail "client list does not show the fence"
cli maps | has "vm was fenced" || fail "maps does not show the fence"
kill -KILL "$guest"

# ---- A writer comes and goes during an import ----

cli image create source 8M >/dev/null
cli image create shared 8M --writers many >/dev/null
cli snapshot create source@base >/dev/null
cli snapshot create shared@base >/dev/null
once "$(of 0 nbd)/source" "h.pwrite(b'y' * (6 << 20), 0)"
cli snapshot create source@next >/dev/null
cli image export source@next "$dir/diff" --since base >/dev/null
interrupted_diff() {
    head -c -1 "$dir/diff"
    once "$(of 1 nbd)/shared" "$write"
    tail -c 1 "$dir/diff"
}
! interrupted_diff | cli image import --diff - shared --trust-base 2>"$dir/import.out" || fail "an import misses a writer"
grep -q "written to meanwhile" "$dir/import.out" || fail "the import says: $(cat "$dir/import.out")"

# ---- A node does not answer, and a reader's image is renamed ----

cli pool create p --ec 2+1 --pgs 8 >/dev/null
for name in read unused; do cli image create $name 4M --pool p >/dev/null; done
serve 2 read
hold "$uri"
hold "$(of 2 nbd)/shared" "$write"
cli image rename read renamed >/dev/null
kill -STOP "$(node_pid "$(of 2 dir)")"
until_true 60 warns PG_DEGRADED || fail "the node is not missed"
refused 6 "writes to image shared" "${sk[@]}" image import --diff "$dir/diff" shared --trust-base
refused 8 "renamed: client .* (map) has it open" "${sk[@]}" pool convert p --replicas 2
says '.pool == "p.new"' image show unused || fail "an unused image waits for the node"
cli image delete renamed --yes | has "^mapping .* renamed  *n3" || fail "a deletion does not warn"
kill -CONT "$(node_pid "$(of 2 dir)")"
