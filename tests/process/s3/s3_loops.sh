#!/bin/bash
# Sixteen S3 clients check every answer of a gateway on four loops, which is then stopped under their load.
# The nodes encrypt.
#
#   tests/process/s3/s3_loops.sh BUILD_DIR
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../common/loops.sh"
need jq curl python3

demo_start
demo_stop
for i in 0 1 2; do printf '\n[net]\ntls = always\n' >>"$(of $i dir)/node.conf"; done
demo_start
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
port() { of "$1" s3 | sed 's/.*://'; }
[ "$(metric skerry_s3_memory_max_bytes)" -le $((88 << 20)) ] || fail "a further loop adds more than its 8 MiB of replies"

export STEPS_PER_UPLOAD=64 PAUSE_SECONDS=0.5 PAUSE_AFTER=$dir/stopped
before=$(loop_seconds s3) loads=()
for i in 1 2 3 4; do
    python3 -B "$here/../common/s3_load.py" "$key" "$secret" "bucket$i" 600 "$(port 0)" "$(port 1)" >"$dir/load$i.out" 2>&1 &
    loads+=($!)
    pids+=($!)
done
# Each load has four clients, and the one that has made its bucket.
until_true 60 metric_is skerry_s3_connections 20 || fail "$(metric skerry_s3_connections) connections in the metrics"
has_served() { [ "$(metric 'skerry_s3_requests_total{op="put",result="done"}')" -ge 400 ]; }
until_true 150 has_served || fail "the metrics show too few uploads"
loops_shared_the_work s3 "$before"
has_gateway_op() { cli -o json debug ops | jq -e 'any(.at == "gateway")'; }
until_true 30 has_gateway_op || fail "debug ops shows nothing of S3's loops"

stop_first_node
touch "$PAUSE_AFTER"
node_restart 0
# Recovery yields to clients, so its end is awaited only after theirs.
is_recovering() { cli -o json status | jq -e '.osds.up == .osds.total and .pgs.whole > 0'; }
until_true 60 is_recovering || fail "n1 does not come back"
kill -TERM "${loads[@]}"
for pid in "${loads[@]}"; do
    wait "$pid" || fail "a client ended with $?"
done
until_true 60 is_whole 0 || fail "recovery does not end"
demo_stop
