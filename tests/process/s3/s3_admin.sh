#!/bin/bash
# Users of S3 and their buckets by the command line, over three nodes: made, shown, refused, taken away.
#
#   tests/process/s3/s3_admin.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq curl aws

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
other() { "$skerry" --admin "$(of 1 admin)" "$@"; }

# Words of a command may be three.
refused 2 'continue with one of: key create, key import, key list' "$skerry" s3 key
refused 2 'usage is: skerry s3 key create USER' "$skerry" s3 key create
"$skerry" help s3 key | grep -c '^usage: skerry s3 key' | grep -qx 6 || fail "help of s3 key"

# Whoever has the printed lines can begin.
try_key() { # FILE WORDS; in a shell of its own: it sets the environment
    export AWS_CONFIG_FILE=$dir/none AWS_SHARED_CREDENTIALS_FILE=$dir/none AWS_EC2_METADATA_DISABLED=true
    eval "$(grep '^ *export AWS' "$1")"
    eval "timeout 60 $(sed -n 's/^.* \(aws --endpoint-url [^ ]* s3 \).*/\1/p' "$1") $2"
}
(try_key "$dir/demo.out" "mb s3://my-bucket") >/dev/null || fail "the demo's key does not do"
cli -o json bucket list | jq -e 'map({name, user}) == [{"name": "my-bucket", "user": "demo"}]' >/dev/null || fail "the demo's bucket"

# Without a user there are no buckets.
cli s3 key delete "$(jq -r .s3_key "$dir/demo/demo.json")" >/dev/null || fail "s3 key delete of the demo's"
(try_key "$dir/demo.out" "ls") >"$dir/aws.out" 2>&1 && fail "a deleted key goes on"
grep -q InvalidAccessKeyId "$dir/aws.out" || fail "a deleted key is refused as $(cat "$dir/aws.out")"
cli volume delete s3 --yes >/dev/null || fail "volume delete of the demo's buckets"
cli -o json bucket list | jq -e '. == []' >/dev/null || fail "buckets before there is a key"
refused 3 'no S3 user has a key' "$skerry" --admin "$(of 0 admin)" bucket create photos
refused 3 'no bucket "photos"' "$skerry" --admin "$(of 0 admin)" bucket delete photos

# Keys: the secret is told once.
cli -o json s3 key create ann >"$dir/ann.json" || fail "s3 key create"
jq -e '.user == "ann" and (.id | test("^[A-Z2-7]{20}$")) and (.secret | test("^[A-Za-z0-9+/]{40}$"))' "$dir/ann.json" >/dev/null ||
    fail "not a key: $(cat "$dir/ann.json")"
id=$(jq -r .id "$dir/ann.json") secret=$(jq -r .secret "$dir/ann.json")
other s3 key create bob >"$dir/bob.out" || fail "s3 key create by another node"
grep -q 'export AWS_SECRET_ACCESS_KEY=.\{40\}$' "$dir/bob.out" || fail "s3 key create does not tell the secret"
other -o json s3 key list >"$dir/keys.json" || fail "s3 key list"
jq -e --arg id "$id" 'map(.user) == ["ann", "bob"] and .[0].id == $id' "$dir/keys.json" >/dev/null || fail "another node lists other keys"
age=$(($(date +%s) - $(date -d "$(jq -r '.[0].made' "$dir/keys.json")" +%s)))
[ $age -ge 0 ] && [ $age -le 60 ] || fail "a key that was made $age s ago"
for shown in "s3 key list" "-o json s3 key list" "meta dump"; do
    # shellcheck disable=SC2086
    cli $shown | grep -qF "$secret" && fail "$shown tells a secret"
done
for i in 0 1 2; do
    grep -rqF "$id" "$(of $i dir)/raft" || fail "the log of node $i does not have the key"
    grep -rqF "$secret" "$(of $i dir)/raft" && fail "the log of node $i tells a secret"
done
refused 2 'not a valid name' "$skerry" --admin "$(of 0 admin)" s3 key create 'a b'
refused 3 'no key NONE' "$skerry" --admin "$(of 0 admin)" s3 key delete NONE

# What is asked for again under the same id is done once, by another node too.
again() { # INDEX METHOD PATH [BODY]
    curl -s --unix-socket "$(of "$1" admin)" -X "$2" -H "Idempotency-Key: $key" ${4:+-d "$4"} "http://x/api/v1/$3" |
        jq -c 'del(.s3)'
}
twice() { # METHOD PATH [BODY]; prints the answer
    local first second
    key=$(md5sum <<<"$*" | cut -c 1-32)
    first=$(again 0 "$@") second=$(again 1 "$@")
    [ "$first" = "$second" ] && jq -e 'has("error") | not' <<<"$first" >/dev/null ||
        fail "$*: first $first, then $second"
    echo "$first"
}
carl=$(twice POST s3-keys '{"user":"carl"}') || exit 1
cli -o json s3 key list | jq -e 'map(.user) == ["ann", "bob", "carl"]' >/dev/null || fail "a repeated request made two keys"
twice POST buckets '{"name":"twice","user":"carl"}' >/dev/null
twice DELETE buckets/twice >/dev/null
twice DELETE "s3-keys/$(jq -r .id <<<"$carl")" >/dev/null
twice DELETE s3-users/carl >/dev/null

# Buckets.
refused 2 'who should own the bucket' "$skerry" --admin "$(of 0 admin)" bucket create photos
refused 3 'no S3 user "carl"' "$skerry" --admin "$(of 0 admin)" bucket create photos --user carl
refused 2 'not a valid bucket name' "$skerry" --admin "$(of 0 admin)" bucket create Photos --user ann
cli bucket create photos --user ann | grep -q "for user ann" || fail "bucket create"
other -o json bucket list | jq -e 'map({name, user, objects, used_bytes}) == [{"name": "photos", "user": "ann", "objects": 0, "used_bytes": 0}]' >/dev/null ||
    fail "bucket list"
refused 4 'photos already exists' "$skerry" --admin "$(of 2 admin)" bucket create photos --user bob
refused 3 'no bucket "x"' "$skerry" --admin "$(of 0 admin)" bucket delete x
echo 12345 >"$dir/object"
(try_key "$dir/bob.out" "mb s3://bobs") >/dev/null || fail "the key that was told does not do"
(try_key "$dir/bob.out" "cp $dir/object s3://bobs/a/b") >/dev/null || fail "aws s3 cp"
cli -o json bucket list | jq -e '.[0] | .name == "bobs" and .user == "bob" and .objects == 1 and .used_bytes == 6' >/dev/null ||
    fail "a bucket with an object"
refused 4 'is not empty' "$skerry" --admin "$(of 0 admin)" bucket delete bobs
other s3 key create eve >"$dir/eve.out" || fail "s3 key create of another user"
[ -z "$(try_key "$dir/eve.out" "ls")" ] || fail "a user sees the buckets of others"
(try_key "$dir/eve.out" "cp s3://bobs/a/b $dir/stolen") >"$dir/aws.out" 2>&1 && fail "a user reads the objects of others"
(try_key "$dir/eve.out" "rm s3://bobs/a/b") >"$dir/aws.out" 2>&1 && fail "a user deletes the objects of others"
grep -q AccessDenied "$dir/aws.out" || fail "another's bucket is refused as $(cat "$dir/aws.out")"
other s3 key delete "$(other -o json s3 key list | jq -r '.[] | select(.user == "eve") | .id')" >/dev/null || fail "s3 key delete"
(try_key "$dir/bob.out" "rm s3://bobs/a/b") >/dev/null || fail "aws s3 rm"
other bucket delete bobs >/dev/null || fail "bucket delete"
cli s3 key delete "$(jq -r '.[1].id' "$dir/keys.json")" >/dev/null || fail "s3 key delete"
other bucket create films | grep -q "for user ann" || fail "a bucket of the only user"

# More than fit in one reply of their owner.
longest=$(printf 'u%.0s' $(seq 127)) count=1050 admin=$(of 0 admin)
other s3 key create "$longest" >/dev/null || fail "s3 key create of a long name"
for i in $(seq -w "$count"); do
    printf 'url = http://x/api/v1/buckets\ndata = "{\\"name\\":\\"%s%059d\\",\\"user\\":\\"%s\\"}"\noutput = /dev/null\nnext\nunix-socket = %s\n' \
        "$i" 0 "$longest" "$admin"
done | sed '$d' | sed '$d' >"$dir/many"
curl -sf -Z --parallel-max 50 --unix-socket "$admin" -K "$dir/many" 2>"$dir/curl.out" || fail "buckets made by curl"
other -o json bucket list >"$dir/buckets.json" || fail "a long bucket list"
jq -e --argjson count "$count" 'length == $count + 2 and . == (sort_by(.name) | unique_by(.name))' "$dir/buckets.json" >/dev/null ||
    fail "$(jq length "$dir/buckets.json") of $((count + 2)) buckets are listed"

# They are in a volume, which may have another name than `s3`.
cli -o json volume show s3 | jq -e '.kind == "buckets" and .files == 0' >/dev/null || fail "the volume of buckets"
refused 2 'already has its volume' "$skerry" --admin "$(of 0 admin)" volume create more --buckets
cli volume delete s3 --yes >/dev/null || fail "volume delete"
other -o json bucket list | jq -e '. == []' >/dev/null || fail "buckets without a volume"
refused 3 'volume create NAME --buckets' "$skerry" --admin "$(of 1 admin)" bucket create photos --user ann
cli volume create s3 >/dev/null || fail "a volume of files named s3"
refused 4 'volume create NAME --buckets' "$skerry" --admin "$(of 1 admin)" s3 key create dora
cli volume create objects --buckets | grep -q 's3 key create' || fail "volume create --buckets"
other s3 key create dora >/dev/null || fail "s3 key create beside a volume s3"
other bucket create photos --user dora >/dev/null || fail "a bucket in another volume"

# A demo that comes back keeps its key, or makes another one where it was deleted.
demo_key() { jq -r '.s3_key + " " + .s3_secret' "$dir/demo/demo.json"; }
keys=("$(demo_key)")
printf '[s3]\ndomain = s3.test\n' >>"$(of 0 dir)/node.conf"
for _ in 1 2; do
    demo_stop
    demo_start
    keys+=("$(demo_key)")
done
[ "${keys[0]}" != "${keys[1]}" ] && [ "${keys[1]}" = "${keys[2]}" ] || fail "the demo's keys: ${keys[*]}"
(try_key "$dir/demo.out" "ls") >/dev/null || fail "the key of a demo that came back does not do"

# Buckets in the host name, as the node file has it.
cli -o json s3 key create host >"$dir/host.json" || fail "s3 key create"
by_host() { # BUCKET [CURL_OPTION...]
    local port
    port=$(of 0 s3 | sed 's/.*://')
    curl -sf --resolve "$1.s3.test:$port:127.0.0.1" --aws-sigv4 aws:amz:any:s3 --user "$(jq -r '.id + ":" + .secret' "$dir/host.json")" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "http://$1.s3.test:$port/"
}
by_host my.host -X PUT || fail "a bucket that the host names"
by_host my.host | grep -q '<Name>my.host</Name>' || fail "the list of a bucket that the host names"
other -o json bucket list | jq -e 'any(.name == "my.host" and .user == "host")' >/dev/null || fail "no bucket my.host"
demo_stop
