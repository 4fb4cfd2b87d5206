#!/bin/bash
# Real S3 clients, each with its defaults, against the gateway alone, over buckets in memory that answer in a
# shuffled order.
#
#   tests/process/s3/s3_memory.sh BUILD_DIR [CLIENT...]     aws boto s3cmd rclone javascript raw page asked; without: all
#   tests/process/s3/s3_memory.sh BUILD_DIR --prepare       fetches the JavaScript SDK, for runs without a network
#
# Exit 0: all is well; 77: a client is not installed (the others were tested).
set -euo pipefail

build=$(realpath "${1:?"usage: $0 BUILD_DIR [CLIENT...]"}")
shift
clients=${*:-raw page asked aws boto s3cmd rclone javascript}
here=$(cd "$(dirname "$0")/../.." && pwd)
export PYTHONPATH=$here/process/common
server=$build/bench/bench_gw_s3_memory
key=memory secret=the-secret-of-memory

dir=$(mktemp -d)
pid= wrapper=()
finish() {
    [ -z "$pid" ] || kill "$pid" 2>/dev/null || true
    rm -rf "$dir"
}
trap finish EXIT

run() { timeout 120 "$@"; }
fail() { echo "FAILED: $*" >&2; exit 1; }
same() { cmp "$1" "$2" || fail "other data came back: $2"; }

start() { # OPTION...: a server
    : >"$dir/log" # or what the last one said may be read before this one begins
    "${wrapper[@]}" "$server" "$@" >"$dir/log" 2>"$dir/err" &
    pid=$!
    for _ in $(seq 200); do
        ! grep -q '^port ' "$dir/log" || break
        sleep 0.1
    done
    port=$(sed -n 's/^port //p' "$dir/log")
    [ -n "$port" ] || { cat "$dir/err" >&2; fail "the server does not listen"; }
}
stop() {
    kill "$pid"
    wait "$pid" || { cat "$dir/err" >&2; fail "the server did not end well"; }
    pid=
    grep -q '"memory_bytes_now": 0' "$dir/log" || { cat "$dir/log" >&2; fail "memory is still held"; }
}

is_range() { # bytes 9999999 to 15000000 of the large file
    [ "$(stat -c %s "$1")" = 5000002 ] && cmp -i 9999999:0 -n 5000002 "$dir/files/20000003" "$1" || fail "a range"
}

sizes="0 1 2048 2049 262144 1048577 20000003"
mkdir "$dir/files"
for size in $sizes; do head -c "$size" /dev/urandom >"$dir/files/$size"; done
mkdir "$dir/files/in a folder"
echo hello >"$dir/files/in a folder/ä & b"

test_aws() {
    export AWS_ACCESS_KEY_ID=$key AWS_SECRET_ACCESS_KEY=$secret AWS_DEFAULT_REGION=us-east-1
    export AWS_CONFIG_FILE=$dir/none AWS_SHARED_CREDENTIALS_FILE=$dir/none AWS_EC2_METADATA_DISABLED=true
    a() { run "$program" --endpoint-url "http://127.0.0.1:$port" "$@"; }
    a s3 mb s3://aws
    a s3 cp --recursive --quiet "$dir/files" s3://aws/
    a s3 cp --recursive --quiet s3://aws/ "$dir/back"
    diff -r "$dir/files" "$dir/back" || fail "aws: other files came back"
    a s3 ls s3://aws/ >"$dir/out"
    [ "$(wc -l <"$dir/out")" = 8 ] || { cat "$dir/out"; fail "aws: another list"; }
    a s3api get-object --bucket aws --key 20000003 --range bytes=9999999-15000000 "$dir/range" >"$dir/out"
    is_range "$dir/range"
    a s3 cp --quiet s3://aws/20000003 s3://aws/copy # in parts
    a s3 cp --quiet s3://aws/copy "$dir/copy"
    same "$dir/files/20000003" "$dir/copy"
    a s3 mv --quiet s3://aws/1048577 s3://aws/moved
    a s3 cp --quiet s3://aws/moved "$dir/copy"
    same "$dir/files/1048577" "$dir/copy"
    a s3api put-object --bucket aws --key copy --body "$dir/files/1" --if-none-match '*' >"$dir/out" 2>&1 &&
        fail "aws: If-None-Match was not heard"
    printf '[default]\ns3 =\n  signature_version = s3v4\n' >"$dir/v4" # version 1 of aws signs with version 2 else
    for config in none v4; do
        AWS_CONFIG_FILE=$dir/$config a s3 presign s3://aws/2049 >"$dir/out"
        run curl -sf -o "$dir/copy" "$(cat "$dir/out")" || fail "aws: a presigned URL: $(cat "$dir/out")"
        same "$dir/files/2049" "$dir/copy"
    done
    a s3 rb --force s3://aws >"$dir/out" || { cat "$dir/out"; fail "aws: rb"; }
    rm -rf "$dir/back" "$dir/copy" "$dir/range"
}

test_s3cmd() {
    : >"$dir/s3cfg"
    c() {
        run s3cmd --config="$dir/s3cfg" --access_key=$key --secret_key=$secret --no-ssl --no-progress \
            --host="127.0.0.1:$port" --host-bucket="127.0.0.1:$port" "$@"
    }
    c mb s3://cmd
    for size in $sizes; do c -q put "$dir/files/$size" "s3://cmd/$size"; done # the largest in parts
    for size in $sizes; do
        c -q --force get "s3://cmd/$size" "$dir/copy"
        same "$dir/files/$size" "$dir/copy"
    done
    c ls s3://cmd >"$dir/out"
    [ "$(wc -l <"$dir/out")" = 7 ] || { cat "$dir/out"; fail "s3cmd: another list"; }
    c -q cp s3://cmd/20000003 s3://cmd/copy
    c -q --force get s3://cmd/copy "$dir/copy"
    same "$dir/files/20000003" "$dir/copy"
    c info s3://cmd/copy >"$dir/out" || fail "s3cmd: info"
    c info s3://cmd >"$dir/out" || fail "s3cmd: info of a bucket"
    url=http://127.0.0.1:$port/cmd/copy
    c -q setacl --acl-public s3://cmd/copy
    run curl -sf "$url" | cmp - "$dir/files/20000003" || fail "s3cmd: an object that was made public"
    c -q setacl --acl-private s3://cmd/copy
    ! run curl -sf "$url" >"$dir/out" || fail "s3cmd: an object that was made private"
    c -q del --recursive --force s3://cmd
    c rb s3://cmd
    rm -f "$dir/copy"
}

test_rclone() {
    export RCLONE_CONFIG=$dir/rclone.conf
    cat >"$dir/rclone.conf" <<END
[memory]
type = s3
provider = Other
access_key_id = $key
secret_access_key = $secret
endpoint = http://127.0.0.1:$port
END
    c() { run env -u AWS_CA_BUNDLE rclone "$@"; }
    c copy --s3-upload-cutoff 5M --s3-chunk-size 5M "$dir/files" memory:rclone
    c check --download "$dir/files" memory:rclone 2>"$dir/out" || { cat "$dir/out"; fail "rclone: check"; }
    c cat --offset 9999999 --count 5000002 memory:rclone/20000003 >"$dir/range"
    is_range "$dir/range"
    c copyto memory:rclone/20000003 memory:rclone/copy
    c cat memory:rclone/copy | cmp - "$dir/files/20000003" || fail "rclone: a copy"
    [ "$(c lsf -R memory:rclone | wc -l)" = 10 ] || fail "rclone: another list"
    c purge memory:rclone
    rm -f "$dir/range"
}

install_javascript() {
    mkdir -p "$build/s3-js"
    cp "$here"/s3-js/* "$here/s3-js/.npmrc" "$build/s3-js"
    (cd "$build/s3-js" && { cmp -s package-lock.json installed || {
        timeout 300 npm ci --silent >"$dir/npm" 2>&1 && cp package-lock.json installed
    }; })
}
test_javascript() {
    install_javascript || return 77
    run node "$build/s3-js/client.mjs" "http://127.0.0.1:$port" $key $secret
}

test_boto() {
    "$program" -c 'import boto3' 2>/dev/null || return 77
    run env AWS_CONFIG_FILE="$dir/none" AWS_SHARED_CREDENTIALS_FILE="$dir/none" AWS_EC2_METADATA_DISABLED=true \
        "$program" -B "$here/process/s3/s3_boto.py" "http://127.0.0.1:$port" $key $secret "$dir/files"
}

test_raw() { timeout 300 python3 -B "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret; }
test_asked() {
    "$program" -c 'import botocore' 2>/dev/null || return 77
    timeout 300 "$program" -B "$here/process/s3/s3_asked.py" "127.0.0.1:$port" $key $secret
}
test_page() { run python3 -B "$here/process/s3/s3_page.py" "127.0.0.1:$port" $key $secret; }

# A function whose failure ends it, and is told: in a condition "set -e" would not count.
try() {
    set +e
    (set -e; "$@")
    rc=$?
    set -e
}

if [ "$clients" = --prepare ]; then
    install_javascript
    exit
fi

missing= tested=
start --memory 16M --refused-one-in 10 --domain other.test,s3.test
for client in $clients; do
    case $client in
    raw | page | asked | boto) programs=python3 ;;
    javascript) programs=npm ;;
    *) programs=$client ;;
    esac
    programs=$(type -ap "$programs" | xargs -rn 1 realpath | sort -u) # there may be one of today beside Debian's
    rc=77
    for program in $programs; do
        echo "$client: $program"
        try "test_$client"
        [ $rc = 0 ] || [ $rc = 77 ] || fail "$client: $program"
        [ $rc != 0 ] || tested=$client
        [ "$client" = aws ] || [ "$client" = boto ] || break
    done
    [ "$tested" != "$client" ] || rc=0
    [ $rc = 0 ] || missing="$missing $client"
done
stop
figures=$(tail -n 1 "$dir/log")

# Blocks of zeros take no room.
start
run python3 -B "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret holes
stop
grep -q '"written_bytes": 8388609, "stored_bytes": 4097,' "$dir/log" || { cat "$dir/log"; fail "zeros were stored"; }

# Who sends by fits and starts.
start --delay 5
run python3 "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret slow
stop

# Who takes no answer.
start --requests 64
run python3 -B "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret unread
stop

# A connection that the library cannot watch is counted off once.
cc -D_GNU_SOURCE -shared -fPIC -o "$dir/no_first_watch.so" "$here/process/s3/no_first_watch.c"
wrapper=(env LD_PRELOAD="$dir/no_first_watch.so" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0")
start
wrapper=()
run python3 -B "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret first_dropped
stop

# A node that dies of a deadline: the loop ends while requests wait for it.
start --delay 2000
run python3 -B "$here/process/s3/s3_raw.py" "127.0.0.1:$port" $key $secret waiting >"$dir/out" &
client=$!
until grep -q waiting "$dir/out" || ! kill -0 $client; do sleep 0.1; done
kill -INT $pid
wait $pid || { cat "$dir/err" >&2; fail "the server did not end well with requests under way"; }
pid=
wait $client || fail "clients of a server that ended"

[ -z "$missing" ] || { echo "skipped: no$missing"; exit 77; }
echo "$figures"
