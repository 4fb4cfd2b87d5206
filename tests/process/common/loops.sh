# shellcheck shell=bash disable=SC2154
# For tests of a gateway on four loops, at the first node of a demo; sourced after lib.sh.

export SKERRY_LOOPS=4
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

# A loop that is late is left out of a scrape, and so are the sums.
scrape() { curl -sf "$(of 0 metrics)" >"$dir/metrics" && grep -qx 'skerry_loop_silent_loops 0' "$dir/metrics"; }

# metric NAME: its value; fails unless there is exactly one.
metric() {
    until_true 30 scrape || fail "no complete metrics"
    awk -v name="$1" '$1 == name { print $2; found++ } END { exit found != 1 }' "$dir/metrics"
}
metric_is() { [ "$(metric "$1")" = "$2" ]; }

# loop_seconds NAME: of the first loop
loop_seconds() {
    for loop in "$1" "$1".{1..3}; do metric "skerry_loop_cpu_seconds_total{loop=\"$loop\"}"; done
}

# loops_shared_the_work NAME BEFORE: what loop_seconds printed then. The bound is wide, because other tests share the CPUs.
loops_shared_the_work() {
    paste <(echo "$2") <(loop_seconds "$1") | awk '
        { used[NR] = $2 - $1; all += used[NR] }
        END {
            for (i = 1; i <= 4; i++) {
                printf "loop %d: %.0f %%\n", i - 1, 100 * used[i] / all
                is_uneven += used[i] < all / 10
            }
            exit is_uneven
        }' || fail "a loop does nearly nothing"
}

stop_first_node() {
    local pid
    pid=$(node_pid "$(of 0 dir)")
    kill -TERM "$pid"
    until_true 60 has_no_files "$pid" || fail "n1 does not stop"
    tail -n 1 "$dir/demo/n1.log" | has 'msg="stopped"' || fail "n1 did not stop in order"
}
