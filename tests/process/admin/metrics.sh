#!/bin/bash
# A real Prometheus watches a demo: it takes what every node shows, and answers questions about it. What
# strangers ask the port for is refused, and readiness follows what a node does.
#
#   tests/process/admin/metrics.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq cc python3 curl qemu-io nfs-cp nfs-ls prometheus promtool
root=$(cd "$(dirname "$0")/../../.." && pwd)

"$skerry" help --metrics | diff - "$root/docs/reference/metrics.md" >&2 || fail "docs/reference/metrics.md is out of date"
promtool check config "$root/deploy/prometheus/prometheus.yml" >/dev/null || fail "the example is no configuration of Prometheus"
GOGC=400 promtool test rules "$root"/tests/process/admin/alerts*.yml >&2 || fail "an alert is not what it should be"
sed -n 's/.*- alert: //p' "$root/deploy/prometheus/alerts.yml" | while read -r alert; do
    grep -q "alertname=\"$alert\"" "$root/tests/process/admin/alerts.yml" || fail "nothing makes $alert fire"
done

demo_start --size 1G
base=$(of 0 metrics)
base=${base%/metrics}
"$skerry" --admin "$(of 0 admin)" image create vm 64M >/dev/null
qemu-io -f raw -c "write -P 1 0 1M" -c "read -P 1 0 1M" -c "discard 0 64k" -c flush "$(of 0 nbd)/vm" >/dev/null

# scrape INDEX FILE
scrape() { curl -sS --fail --max-time 5 "$(of "$1" metrics)" >"$2"; }
knows_room() { scrape 0 "$dir/metrics.0" && grep skerry_cluster_pool_free_bytes "$dir/metrics.0"; }
until_true 20 knows_room || fail "node 0 does not show how much room is left"
for i in 0 1 2; do
    scrape $i "$dir/metrics.$i" || fail "node $i shows no metrics"
    promtool check metrics <"$dir/metrics.$i" >"$dir/lint.out" 2>&1 || { cat "$dir/lint.out" >&2; fail "promtool has complaints"; }
    [ ! -s "$dir/lint.out" ] || { cat "$dir/lint.out" >&2; fail "promtool has something to say"; }
done
# sample FILE NAME: its value.
sample() { awk -v name="$2" '$1 == name { print $2 }' "$1"; }
[ "$(sample "$dir/metrics.0" 'skerry_nbd_request_bytes_total{op="write"}')" = 1048576 ] || fail "other bytes written than were"
[ "$(sample "$dir/metrics.0" 'skerry_nbd_request_bytes_total{op="read"}')" = 1048576 ] || fail "other bytes read than were"
[ "$(sample "$dir/metrics.0" 'skerry_nbd_request_seconds_count{op="trim"}')" = 1 ] || fail "the discard was not counted"
[ "$(sample "$dir/metrics.0" skerry_loop_silent_loops)" = 0 ] || fail "a loop did not answer"
# All primaries together did what the gateway asked for, and what the demo's volume of buckets needs.
written=$(cat "$dir"/metrics.[012] | awk '/^skerry_osd_operation_bytes_total.*op="write"/ { n += $2 } END { print n }')
[ "$written" -ge 1048576 ] && [ "$written" -lt 1500000 ] || fail "OSDs were written $written bytes"

# A file over NFS.
"$skerry" --admin "$(of 0 admin)" volume create files >/dev/null
"$skerry" --admin "$(of 0 admin)" export add files 127.0.0.1 --squash none --any-port >/dev/null
head -c 123456 /dev/zero >"$dir/file"
timeout 60 nfs-cp "$dir/file" "nfs://127.0.0.1/files/file?nfsport=$(of 0 nfs.port)&mountport=$(of 0 nfs.port)" >/dev/null
scrape 0 "$dir/metrics.0"
[ "$(sample "$dir/metrics.0" 'skerry_nfs_call_bytes_total{op="write"}')" = 123456 ] || fail "other bytes written over NFS than were"
[ "$(sample "$dir/metrics.0" 'skerry_nfs_calls_total{procedure="create"}')" = 1 ] || fail "other files made over NFS than were"

"$skerry" --admin "$(of 0 admin)" backup target add off "$dir/backups" --new-key "$dir/key" >/dev/null

# What is shown is what the reference lists, and the other way round. Only its owner shows a file system.
shows_the_reference() {
    local k
    for k in 0 1 2; do scrape $k "$dir/all.$k"; done
    diff <(sed -n 's/^# TYPE \([^ ]*\) .*/\1/p' "$dir"/all.[012] | sort -u) \
        <(sed -n 's/^| `\(skerry_[a-z0-9_]*\)` .*/\1/p' "$root/docs/reference/metrics.md" | sort) >&2
}
until_true 20 shows_the_reference || shows_the_reference || fail "other metrics than the reference has"
for i in 0 1 2; do promtool check metrics <"$dir/all.$i" >&2 || fail "promtool has complaints"; done

# Clients come and go, and some are killed: no node has a word to say about it.
logs=("$dir"/demo/n[123].log)
have_begun() { [ "$(cat "${logs[@]}" | grep -c 'are encrypted from now on')" = 3 ]; }
until_true 30 have_begun || fail "not all nodes encrypt connections"
sort "${logs[@]}" >"$dir/said"
for i in 0 1 2; do
    qemu-io -f raw -c "read -P 1 64k 64k" "$(of $i nbd)/vm" >/dev/null
    nfs-ls "nfs://127.0.0.1/files?nfsport=$(of $i nfs.port)&mountport=$(of $i nfs.port)" >/dev/null
    curl -s -o /dev/null "$(of $i s3)/"
    "$skerry" --admin "$(of $i admin)" status >/dev/null
    "$skerry" bench --dir "$(of $i dir)" vm --ops 10 >/dev/null
    "$skerry" bench --dir "$(of $i dir)" vm --depth 8 >/dev/null 2>&1 &
    pids+=($!)
    sleep 0.5
    kill -KILL $!
    wait $! 2>/dev/null || true
done
sleep 1
said=$(sort "${logs[@]}" | comm -13 "$dir/said" - | sed "/ sub=audit /d")
[ -z "$said" ] || fail "the logs tell of clients that came and went: $said"

# Nothing but three paths, and GET, whatever comes; HEAD for those that say whether the node is there.
code() { curl -s -o "$dir/answer" -w '%{http_code}' --max-time 5 "$@" || true; }
[ "$(code "$base/healthz")" = 200 ] || fail "healthz"
[ "$(code "$base/readyz")" = 200 ] || fail "readyz: $(cat "$dir/answer")"
for path in / /metrics/ /api/v1/status /api/v1/meta /%6detrics "/$(printf 'x%.0s' $(seq 2000))"; do
    [ "$(code "$base$path")" = 404 ] || fail "GET $path is answered"
done
for path in healthz readyz; do
    [ "$(code --head "$base/$path")" = 200 ] || fail "HEAD /$path"
done
curl -s -D "$dir/answer" -o /dev/null -X PUT "$base/readyz"
grep -qi '^allow: GET, HEAD' "$dir/answer" || fail "a 405 does not say what is allowed: $(cat "$dir/answer")"
for method in POST PUT DELETE; do
    [ "$(code -X $method -d '{}' "$base/metrics")" = 405 ] || fail "$method is answered"
done
head -c 70000 /dev/zero >"$dir/long"
[ "$(code --data-binary "@$dir/long" "$base/healthz")" = 400 ] || fail "a long body is taken"

port=$(free_port)
jq '{global: {scrape_interval: "1s"},
     scrape_configs: [{job_name: "skerry", static_configs: [{targets: [.nodes[].metrics | sub("^http://"; "") | sub("/metrics$"; "")]}]}]}' \
    "$dir/demo/demo.json" >"$dir/prometheus.yml"
prometheus --config.file="$dir/prometheus.yml" --storage.tsdb.path="$dir/tsdb" --web.listen-address="127.0.0.1:$port" \
    >"$dir/prometheus.log" 2>&1 &
pids+=($!)
# asked QUERY: the value of its one answer.
asked() {
    curl -sS --max-time 5 "http://127.0.0.1:$port/api/v1/query" --data-urlencode "query=$1" | jq -r '.data.result[0].value[1]'
}
# says QUERY VALUE
says() { [ "$(asked "$1")" = "$2" ]; }
until_true 30 says 'sum(up{job="skerry"})' 3 || fail "Prometheus does not get all nodes: $(asked 'sum(up)')"
until_true 10 says 'sum(skerry_nbd_request_bytes_total{op="write"})' 1048576 || fail "Prometheus has other figures"
until_true 10 says 'sum(skerry_raft_leading)' 1 || fail "not one node leads"
until_true 10 says 'sum(skerry_volume_serving) == max(skerry_cluster_volumes)' 2 || fail "not each volume is served"
until_true 10 says 'min(skerry_cluster_survives)' 1 || fail "the cluster does not say that it survives a failure"
until_true 10 says 'histogram_quantile(0.99, sum by (le) (skerry_osd_operation_seconds_bucket{op="write"})) < bool 17' 1 ||
    fail "no quantile of the writes"

# Each question of the dashboard has an answer.
mapfile -t questions < <(jq -r '.panels[].targets[]?.expr | gsub("\\$__rate_interval"; "20s")' "$root/deploy/prometheus/dashboard.json")
[ ${#questions[@]} -ge 20 ] || fail "the dashboard asks only ${#questions[@]} questions"
has_answer() { asked "$1" | grep -v null; }
for question in "${questions[@]}"; do
    until_true 10 has_answer "$question" || fail "the dashboard asks what has no answer: $question"
done

# A node that is gone shows in the others' figures.
node_kill 2
until_true 20 says 'max(skerry_cluster_up_osds)' 2 || fail "the others do not show that an OSD is down"
until_true 10 says 'sum(up{job="skerry"})' 2 || fail "a killed node is up"

# It comes back as a service whose log goes to the journal: each line has its priority. A second one cannot start.
: >"$dir/journal.log"
JOURNAL_STREAM=$(stat -c %d:%i "$dir/journal.log")
export JOURNAL_STREAM
mapfile -t argv < <(jq -r '.nodes[2].argv[]' "$dir/demo/demo.json")
cc -shared -fPIC -D_GNU_SOURCE -o "$dir/clock_ahead.so" "$root/tests/process/admin/clock_ahead.c"
LD_PRELOAD=$dir/clock_ahead.so CLOCK_AHEAD_S=$((400 * 86400)) "${argv[@]}" 2>>"$dir/journal.log" >/dev/null &
pids+=($!)
until_true 20 grep -q '^<6>ts=.* msg="ready"' "$dir/journal.log" || fail "no line with its priority"
! "${argv[@]}" 2>>"$dir/journal.log" >/dev/null || fail "a node runs twice"
grep -q '^<3>error: ' "$dir/journal.log" || fail "journalctl -p err would not find the error"
! grep -v '^<[3-7]>' "$dir/journal.log" >&2 || fail "a line without a priority"
"${argv[@]}" 2>"$dir/second.log" >/dev/null || true
grep -q '^error: ' "$dir/second.log" || fail "what the journal does not read has other words: $(cat "$dir/second.log")"
unset JOURNAL_STREAM

# Its clock is 400 days ahead. So it refuses S3 signatures, and every node names it.
for i in 0 1 2; do
    says_clock() { "$skerry" --admin "$(of "$i" admin)" status | grep 'CLOCK_SKEW.*n3 is 400 days ahead'; }
    until_true 10 says_clock || fail "node $i does not say whose clock is wrong: $("$skerry" --admin "$(of $i admin)" status)"
done
# list INDEX: its buckets.
list() {
    curl -s --user "$(jq -r '.s3_key + ":" + .s3_secret' "$dir/demo/demo.json")" --aws-sigv4 aws:amz:us-east-1:s3 \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$(of "$1" s3)/"
}
list 1 | grep -q ListAllMyBuckets || fail "a node whose clock is right takes no signature: $(list 1)"
list 2 | grep -q RequestTimeTooSkewed || fail "a node whose clock is wrong takes signatures: $(list 2)"
until_true 10 says 'count(skerry_meta_clock_off_seconds > 34559000)' 1 || fail "Prometheus has no wrong clock"

# A node that has lost the others is not ready: an address that moves must leave it.
[ "$(code "$base/readyz")" = 200 ] || fail "readyz: $(cat "$dir/answer")"
node_kill 1
node_kill 2
is_cut_off() { [ "$(code "$base/readyz")" = 503 ] && grep -q 'no majority' "$dir/answer"; }
until_true 20 is_cut_off || fail "a node that is alone says: $(cat "$dir/answer")"
demo_stop
echo "$(grep -c '^skerry_' "$dir/metrics.0") samples of a node, $(stat -c %s "$dir/metrics.0") bytes"
