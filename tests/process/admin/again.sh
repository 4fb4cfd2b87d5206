#!/bin/bash
# Requests that are sent again under their Idempotency-Key, to another node: done once. Under the key of another request:
# refused, and not done. What was made and is gone: said.
#
#   tests/process/admin/again.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need curl jq

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

# ask NODE KEY METHOD PATH [BODY]: "STATUS CODE-OF-THE-ERROR"; the answer is in $dir/answer.
ask() {
    local status
    status=$(curl -s -o "$dir/answer" -w '%{http_code}' --unix-socket "$(of "$1" admin)" -X "$3" \
        -H "Idempotency-Key: $2" ${5:+-d "$5"} "http://x/api/v1/$4")
    echo "$status$(jq -r 'if type == "object" and has("error") then " " + .error.code else "" end' "$dir/answer")"
}
expect() { # ANSWER NODE KEY METHOD PATH [BODY]
    local answer
    answer=$(ask "${@:2}")
    [ "$answer" = "$1" ] || { cat "$dir/answer" >&2; fail "$answer instead of $1: ${*:2}"; }
}
reused="422 idempotency_key_reused"
gone="404 deleted_since"

# Each request that changes something: once, again, and then another one of its route under its key.
cli image create kept 1M >/dev/null
cli snapshot create kept@first >/dev/null
cli volume create files >/dev/null
cli s3 key create ann >/dev/null
number=0
while IFS='|' read -r status request other; do
    number=$((number + 1))
    key=$(printf '%032x' $number)
    # shellcheck disable=SC2086
    expect "$status" 0 "$key" $request
    cp "$dir/answer" "$dir/first"
    # shellcheck disable=SC2086
    expect "$status" 1 "$key" $request
    # What only a disk's own node knows is null elsewhere.
    jq -e -s '. as [$a, $b] | ($a | keys) == ($b | keys) and all($a | keys[];
        test("^(owner|s3|nbd|nbd_by_id|nfs|min_size|pgs_.*|free_bytes)$") or $a[.] == $b[.] or ($a.node != null and ($a[.] == null or $b[.] == null)))' \
        "$dir/first" "$dir/answer" >/dev/null ||
        { cat "$dir/first" "$dir/answer" >&2; fail "another answer when it comes again: $request"; }
    # shellcheck disable=SC2086
    expect "$reused" 2 "$key" $other
    expect "$reused" 0 "$key" POST images '{"name":"never","size_bytes":4096}'
done <<'REQUESTS'
201|POST images {"name":"a","size_bytes":1048576}|POST images {"name":"a","size_bytes":2097152}
200|PATCH images/a {"writers":"many"}|PATCH images/kept {"writers":"many"}
200|POST images/a/fence|POST images/kept/fence
200|PATCH nodes/n1 {"name":"first"}|PATCH nodes/n2 {"name":"first"}
200|PATCH osds/osd.1 {"share_percent":90}|PATCH osds/osd.2 {"share_percent":90}
201|POST pools {"name":"pool"}|POST pools {"name":"pool","replicas":2}
200|PATCH pools/pool {"replicas":2}|PATCH pools/default {"replicas":2}
200|DELETE pools/pool|DELETE pools/default
201|POST volumes {"name":"v"}|POST volumes {"name":"w"}
201|POST exports {"volume":"v","network":"10.0.0.0/8"}|POST exports {"volume":"v","network":"10.0.0.0/8","any_port":true}
201|POST s3-keys {"user":"ben"}|POST s3-keys {"user":"ann"}
201|POST buckets {"name":"photos","user":"ann"}|POST buckets {"name":"photos","user":"ben"}
200|DELETE buckets/photos|DELETE buckets/letters
200|DELETE exports/v:10.0.0.0%2F8|DELETE volumes/files
200|DELETE volumes/v|DELETE volumes/files
200|PATCH images/a {"name":"b"}|PATCH images/kept {"name":"b"}
201|POST snapshots/kept@first/clone {"name":"c"}|POST snapshots/kept@first/clone {"name":"d"}
200|DELETE images/c/now|DELETE images/kept/now
200|DELETE snapshots/kept@first|DELETE snapshots/kept@none
200|DELETE images/b|DELETE images/kept
200|POST trash/b/restore {"name":"a"}|POST trash/b/restore {"name":"e"}
200|DELETE images/a|DELETE images/kept
200|DELETE trash/a|DELETE trash/b
REQUESTS
[ "$(cli -o json image list | jq -c 'map([.name, .writers])')" = '[["kept","turns"]]' ] || fail "a request that was refused was done"
[ "$(cli -o json volume list | jq -c 'map(.name) | sort')" = '["files","s3"]' ] || fail "a volume is gone, or was made"

# What was never there.
expect "404 image_not_found" 0 "no image" PATCH images/kepd '{"name":"b"}'
grep -q 'no image \\"kepd\\".*kept' "$dir/answer" || fail "no name, or no suggestion: $(cat "$dir/answer")"
expect "404 snapshot_not_found" 0 "no snapshot" DELETE snapshots/kept@none
expect "404 snapshot_not_found" 0 "no moment" POST snapshots/kept@none/rollback
expect "404 image_not_found" 0 "no trash" DELETE trash/none

# A refusal comes again too, with the name that was sent.
expect "404 image_not_found" 0 "too early" DELETE images/late
cli image create late 1M >/dev/null
expect "404 image_not_found" 1 "too early" DELETE images/late
grep -q 'no image named late' "$dir/answer" || fail "a repeated refusal lacks the name: $(cat "$dir/answer")"

# Made, deleted by somebody, and then the first request comes again.
for noun in images pools volumes exports s3-keys buckets; do
    case $noun in
    images) body='{"name":"x","size_bytes":4096}' path=images/x ;;
    pools) body='{"name":"x"}' path=pools/x ;;
    volumes) body='{"name":"x"}' path=volumes/x ;;
    exports) body='{"volume":"files","network":"10.1.0.0/16"}' path=exports/files:10.1.0.0%2F16 ;;
    s3-keys) body='{"user":"eve"}' path=s3-keys/ ;;
    buckets) body='{"name":"letters","user":"ann"}' path=buckets/letters ;;
    esac
    expect 201 0 "gone $noun" POST $noun "$body"
    [ $noun != s3-keys ] || path=$path$(jq -r .id "$dir/answer")
    expect 200 1 "" DELETE "$path"
    expect "$gone" 2 "gone $noun" POST $noun "$body"
    query=
    if [ $noun = s3-keys ]; then
        expect "409 s3_user_exists" 0 "newcomer" POST $noun "$body"
        query='?existing_user=true'
    fi
    expect 201 0 "again $noun" POST "$noun$query" "$body"
    expect "$gone" 1 "gone $noun" POST $noun "$body" # another one has its name now
done

# A key is any text. What was not understood has not used it up.
for key in 6ba7b810-9dad-11d1-80b4-00c04fd430c8 7 "$(printf 'k%.0s' $(seq 255))"; do
    expect "400 invalid_size" 0 "$key" POST images '{"name":"text","size_bytes":5}'
    expect 201 0 "$key" POST images '{"name":"text","size_bytes":4096}'
    expect 201 1 "$key" POST images '{"size_bytes": 4096, "name": "text"}'
    expect "$reused" 1 "$key" DELETE images/text
    expect 200 2 "" DELETE images/text
done
expect "400 invalid_idempotency_key" 0 "$(printf 'k%.0s' $(seq 256))" POST images '{"name":"text","size_bytes":4096}'

# A rollback that comes again does not fence who has begun to write since.
cli snapshot create kept@then >/dev/null
expect 200 0 "roll back" POST snapshots/kept@then/rollback
epoch=$(jq .epoch "$dir/answer")
expect 200 1 "roll back" POST snapshots/kept@then/rollback
[ "$(jq .epoch "$dir/answer")" = "$epoch" ] || fail "a rollback that comes again fences again"
cli snapshot delete kept@then >/dev/null
expect "500 fence_unfinished" 2 "roll back" POST snapshots/kept@then/rollback

# A node that has not heard of two renames fences the image that has the name now.
cli image create next 1M >/dev/null
lagging=$(node_pid "$(of 2 dir)")
until_true 5 "$skerry" --admin "$(of 2 admin)" image show next || fail "no image"
kill -STOP "$lagging"
until_true 30 cli image rename kept former || fail "rename"
cli image rename next kept >/dev/null
epoch=$(cli -o json image show former | jq .epoch)
expect 200 2 "lagging" POST images/kept/fence &
asking=$!
sleep 0.3
kill -CONT "$lagging"
wait "$asking"
[ "$(cli -o json image show former | jq .epoch)" = "$epoch" ] || fail "another image was fenced"

# What is removed for good: a disk, and then its node.
node_kill 2
is_down() { "$skerry" --admin "$(of "$1" admin)" -o json "$2" list | jq -e 'map(select(.up | not)) | length == 1'; }
until_true 20 is_down 0 osd || fail "the disk of a killed node is up"
for node in 0 1; do until_true 20 is_down $node node || fail "a killed node is up"; done
for request in "POST osds/osd.3/lost" "DELETE nodes/n3"; do
    for node in 0 1 0; do
        # shellcheck disable=SC2086
        expect 200 $node "gone $request" $request
    done
    # shellcheck disable=SC2086
    expect "404 $(sed 's/.* \(.*\)s\/.*/\1/' <<<"$request")_not_found" 1 "" $request
done
demo_stop
echo "$number requests came again, and were done once"
