#!/bin/bash
# Storms of random requests at every limit of the HTTP side, against gateways with sanitizers: S3 over buckets in memory,
# the admin API and the port for figures of a demo's node.
#
#   tests/process/storms/storm_s3.sh BUILD_DIR [--seconds N] [--seed S]     60 s; without a seed: another one each time
. "$(dirname "$0")/../lib.sh"
need jq python3
shift
seconds=60 seed=$RANDOM
while [ $# -gt 0 ]; do
    case $1 in
    --seconds) seconds=$2 ;;
    --seed) seed=$2 ;;
    *) fail "not understood: $1" ;;
    esac
    shift 2
done
here=$(dirname "$0")
echo "seed $seed"

"$build/bench/bench_gw_s3_memory" --domain s3.test >"$dir/s3.out" 2>"$dir/s3.log" &
server=$!
pids+=("$server")
until_true 10 grep -q '^port ' "$dir/s3.out" || fail "the S3 gateway does not listen"
port=$(sed -n 's/^port //p' "$dir/s3.out")

demo_start --nodes 1 --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create known 1M >/dev/null
figures=$(of 0 metrics)

storms=()
storm() { # NAME COMMAND...
    "${@:2}" >"$dir/$1.storm" 2>&1 &
    storms+=("$!:$1")
}
for n in 1 2; do # beside each other
    storm "s3-$n" python3 -B "$here/storm_s3.py" "127.0.0.1:$port" memory the-secret-of-memory "$seconds" "$seed$n"
done
storm admin python3 -B "$here/storm_admin.py" "$(of 0 admin)" "$(cut -d/ -f3 <<<"$figures")" "$dir/nothing" "$seconds" "$seed"
for storm in "${storms[@]}"; do
    wait "${storm%%:*}" || { tail -n 30 "$dir/${storm#*:}.storm" >&2; fail "the storm against ${storm#*:}, seed $seed"; }
done

kill -0 "$server" || fail "the S3 gateway is gone, seed $seed"
kill -0 "$(of 0 pid)" || fail "the node is gone, seed $seed"
kill "$server"
wait "$server" || fail "the S3 gateway did not end well, seed $seed"
grep -q '"memory_bytes_now": 0' "$dir/s3.out" || fail "memory is still held: $(tail -n 1 "$dir/s3.out")"
demo_stop
for storm in "${storms[@]}"; do tail -n 1 "$dir/${storm#*:}.storm"; done
