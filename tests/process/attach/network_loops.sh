#!/bin/bash
# One image uses several threads: in `skerry bench`, libskerry, `skerry vhost` and the NBD gateway, on nine OSDs. All data
# is compared, also while a node is killed. A lone request starts no thread.
#
#   tests/process/attach/network_loops.sh BUILD_DIR [SECONDS]
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../common/loops.sh"
seconds=${2:-5}
need jq curl fio

demo_start --size 256M
for number in {0..5}; do
    "$skerry" --admin "$(of $((number % 3)) admin)" disk add "$dir/disk$number" --size 256M >/dev/null || fail "disk add"
done
is_balanced() { cli -o json osd list | jq -e 'map(.pgs) | length == 9 and max <= 1.25 * min' && is_placed 0 && is_whole 0; }
until_true 120 is_balanced || fail "the PGs are not spread over nine OSDs"
for image in bench library vhost; do cli image create "$image" 64M >/dev/null; done
cli image create nbd 128M >/dev/null
tool=("$skerry" --dir "$(of 0 dir)" --admin "$(of 0 admin)")
"${tool[@]}" bench bench --fill --yes >/dev/null

network_loops() { cat /proc/"$1"/task/*/comm | grep -c '^skerry\.net' || true; }
has_network_loops() { [ "$(network_loops "$1")" = 3 ]; }
busiest_percent() { awk '{ all += $1; if ($1 > most) most = $1 } END { printf "%d", 100 * most / all }' /proc/"$1"/task/*/schedstat; }

bench_start() { # DEPTH SECONDS: writes of 128 KiB
    "${tool[@]}" bench bench --yes --pattern write --size 128K --depth "$1" --time "$2" >"$dir/bench.out" &
    load=$!
    pids+=("$load")
}

# The first thread also starts the program, and makes the calls until the others are connected. On a busy machine, it takes
# many seconds of load to outweigh that.
is_spread() { [ "$(busiest_percent "$load")" -le 60 ]; }
one_image_uses_several_threads() {
    bench_start 32 120
    sleep "$seconds"
    until_true 60 is_spread || fail "one thread did $(busiest_percent "$load") % of the work"
    kill -INT "$load"
    wait "$load" || [ $? = 130 ] || fail "the load failed"
}

a_lone_request_starts_no_thread() {
    bench_start 1 2
    sleep 1
    [ "$(network_loops "$load")" = 0 ] || fail "requests at depth 1 were lent"
    wait "$load" || fail "the load failed"
}

a_malformed_number_of_loops_is_refused() {
    SKERRY_LOOPS=17 refused 2 "SKERRY_LOOPS must be" "${tool[@]}" bench bench --time 1
}

# A network loop blocks SIGTERM, but not SIGBUS: those are the bits 15 and 7 of its mask.
check_signals() {
    local task mask
    for task in /proc/"$1"/task/*; do
        grep -q '^skerry\.net' "$task/comm" || continue
        mask=0x$(awk '$1 == "SigBlk:" { print $2 }' "$task/status")
        ((mask >> 14 & 1 && !(mask >> 6 & 1))) || fail "a network loop has the signal mask $mask"
    done
}

gateways_have_lent() {
    scrape && awk '/^skerry_net_lent_calls_total\{loop="gateway/ { lent += $2 } END { exit lent < 100 }' "$dir/metrics"
}

all_front_ends_lend_through_a_node_failure() {
    local library server guest
    "$build/tests/process/library" write "$(of 0 dir)" library 100000000 >"$dir/library.out" &
    library=$!
    "${tool[@]}" vhost vhost "$dir/vhost.sock" >"$dir/server.out" 2>&1 &
    server=$!
    pids+=("$library" "$server")
    until_true 60 grep -q "served at" "$dir/server.out" || fail "the image is not served"
    "$build/tests/process/vhost_client" "$dir/vhost.sock" use "$dir/until" >"$dir/guest.out" &
    guest=$!
    pids+=("$guest")
    fio_start "$(of 0 nbd)/nbd" $((3 * seconds))

    until_true 60 has_network_loops "$library" || fail "libskerry has $(network_loops "$library") network loops"
    until_true 60 has_network_loops "$server" || fail "skerry vhost has $(network_loops "$server") network loops"
    until_true 60 gateways_have_lent || fail "the gateway lends no calls"
    check_signals "$server"
    node_kill 1
    sleep 2
    node_restart 1

    wait "$fio_pid" || { cat "$dir/fio.out" >&2; fail "fio met an error"; }
    kill -USR1 "$library"
    touch "$dir/until"
    wait "$library" || fail "the program ended with $?"
    wait "$guest" || fail "the guest ended with $?"
    kill -TERM "$server"
    wait "$server" || fail "skerry vhost ended with $?"
}

one_image_uses_several_threads
a_lone_request_starts_no_thread
a_malformed_number_of_loops_is_refused
all_front_ends_lend_through_a_node_failure
stop_first_node
