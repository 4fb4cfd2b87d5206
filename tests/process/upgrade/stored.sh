# shellcheck shell=bash disable=SC2154
# Images, a volume and buckets with something of everything, in a demo, and all that users see of them.
# Sourced after lib.sh. $old_level is the feature level of the release that fills it.

need jq curl python3 nbdcopy qemu-io
need_python boto3
export PYTHONDONTWRITEBYTECODE=1
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# A disk stores the absolute path of its log device. This one stays valid wherever the demo is unpacked, as long as nodes
# start in $dir.
log_devices=/proc/self/cwd/demo/logs
# shellcheck source=tests/process/upgrade/stored_level3.sh
. "$here/stored_level3.sh"
# shellcheck source=tests/process/upgrade/stored_level4.sh
. "$here/stored_level4.sh"
# shellcheck source=tests/process/upgrade/stored_level5.sh
. "$here/stored_level5.sh"

python3 "$here/with_boto3.py" "$dir/boto3.sock" >"$dir/boto3.out" 2>&1 &
pids+=($!)
until_true 30 test -S "$dir/boto3.sock" || fail "with_boto3.py does not start"
with_boto3() { python3 -S "$here/with_boto3.py" "$dir/boto3.sock" "$here/$1" "${@:2}"; } # SCRIPT ARGUMENT...

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

files() { python3 "$here/stored_files.py" "$1" "${3:-home}" "$(of "$2" nfs.port)"; } # fill|fill-little|more|show NODE [VOLUME]
buckets() { # fill|late|more|show NODE
    with_boto3 stored_buckets.py "$1" "$(of "$2" s3)" "$(jq -r .s3_key "$dir/demo/demo.json")" \
        "$(jq -r .s3_secret "$dir/demo/demo.json")" "$(jq -r .id "$dir/demo/other.key")" "$(jq -r .secret "$dir/demo/other.key")"
}
io() { # NODE IMAGE COMMAND...
    local to command commands=()
    to=$(of "$1" nbd)/$2
    for command in "${@:3}"; do commands+=(-c "$command"); done
    qemu-io -d unmap -f raw "${commands[@]}" "$to" >"$dir/io.out" || { cat "$dir/io.out" >&2; fail "image $2"; }
}

fill() { # [little]
    local image size=${1:+1M}
    [ "$old_level" -lt 2 ] || add_logged_disks
    for image in plain holes fenced gone a/name.with-signs_; do cli image create $image 48M >/dev/null; done
    head -c "${size:-48M}" < <(seq 9999999) >"$dir/plain"
    nbdcopy "$dir/plain" "$(of 0 nbd)/plain"
    io 1 holes "write -P 1 0 1M" "write -P 2 5000k 12k" "write -P 3 5004k 512" "write -P 4 40M 8M" "write -z 41M 1M" \
        "discard 42M 1M" "write -P 5 42500k 4k"
    io 2 fenced "write -P 6 0 64k"
    cli image fence fenced >/dev/null
    io 0 fenced "write -P 7 32k 64k"
    io 0 gone "write -P 8 0 1M"
    cli image delete gone --yes >/dev/null
    cli volume create home >/dev/null
    cli export add home 127.0.0.1 --squash none --any-port >/dev/null
    cli export add home fd00::/8 --squash all --read-only >/dev/null
    cli volume create empty >/dev/null
    cli -o json s3 key create other >"$dir/demo/other.key"
    files "fill${1:+-$1}" 1 || fail "fill a volume"
    buckets fill 2 || fail "fill buckets"
    [ "$old_level" -lt 2 ] || fill_level2
    [ "$old_level" -lt 3 ] || fill_level3
    [ "$old_level" -lt 4 ] || fill_level4 "$@"
    [ "$old_level" -lt 5 ] || fill_level5
}
add_logged_disks() {
    mkdir "$dir/demo/logs"
    "$skerry" --admin "$(of 1 admin)" disk add "$dir/demo/n2/logged" --size 256M --log-blocks 2048 --log $log_devices >/dev/null
    "$skerry" --admin "$(of 2 admin)" disk add "$dir/demo/n3/logged" --size 1G --log-blocks 2048 --log self >/dev/null
    until_true 60 is_placed 0 || fail "placement groups do not move to the new disks"
}
fill_level2() {
    local pool
    cli pool create ec --ec 2+1 --pgs 8 --quota 1G
    cli pool create large --object-size 4M --pgs 8
    for pool in default ec large; do
        cli image create $pool/base 8M --pool $pool
        head -c 300k "$dir/plain" | nbdcopy - "$(of 0 nbd)/$pool/base"
        io 0 $pool/base "write -P 20 3M 2M"
        cli snapshot create $pool/base@one
        io 1 $pool/base "write -P 21 4k 4k" "write -P 22 70000 100" "discard 3M 1M"
        cli snapshot create $pool/base@two
        cli image clone $pool/base@one $pool/clone
        io 2 $pool/base "write -P 23 0 12k"
        io 0 $pool/clone "write -P 24 8k 64k" "write -z 4M 128k"
    done
    cli image set default/clone --writers many --protect on --labels team=web --description "a clone" --iops 100000
    cli image allow default/clone 127.0.0.0/8
    cli snapshot create volume:home@one
    cli volume clone home@one branch
    cli export add branch 127.0.0.1 --squash none --any-port
    files more 2 branch || fail "change the clone of a volume"
    buckets late 0 || fail "make an object public"
    cli config set scrub.period 30d
    cli ca rotate
    "$skerry" ca show --dir "$(of 0 dir)" >"$dir/demo/ca.pem"
    cli -o json user create ann --role viewer | jq -r .token >"$dir/demo/ann.token"
    demo_stop
    printf '[net]\ntls = always\n[http]\ntls = on\napi = on\n' | tee "$dir"/demo/n{1,2,3}/node.conf
    demo_start
} >/dev/null

more() {
    io 1 plain "write -P 9 1M 100k" "write -z 2M 100k"
    io 2 holes "write -P 10 20M 64k" "discard 0 128k"
    cli image create later 16M >/dev/null
    io 0 later "write -P 11 0 1M"
    files more 0 || fail "change a volume"
    buckets more 1 || fail "change buckets"
    [ "$old_level" -lt 2 ] || more_level2
    [ "$old_level" -lt 3 ] || more_level3
    [ "$old_level" -lt 4 ] || more_level4
    [ "$old_level" -lt 5 ] || more_level5
}
more_level2() {
    local pool
    for pool in default ec large; do
        io 1 $pool/clone "write -P 25 12k 512" "read -P 24 8k 4k" "read -P 25 12k 512" "read -P 20 3M 1M"
        cli snapshot rollback $pool/base@two --yes
        cli snapshot delete $pool/base@two
        io 2 $pool/base "read -P 21 4k 4k" "read -P 0 3M 1M" "read -P 20 4M 1M"
    done
} >/dev/null

# show NODE: all that users see, through that node; but for what is named load…, which is written meanwhile.
show() {
    listed "$1" "image list" 'id, name, size_bytes, pool'
    listed "$1" "volume list" 'id, name, kind, pool, exports: [.exports[] | {volume, network, squash, read_only, any_port}]'
    listed "$1" "s3 key list" 'id, user, made'
    listed "$1" "pool list" 'id, name, replicas, min_size, pg_count, object_size_bytes'
    listed "$1" "osd list" 'id, name, node, uuid, size_bytes'
    listed "$1" "node list" 'id, name, location'
    listed "$1" "image list" name | jq -r .name | hashes "$1"
    files show "$1"
    buckets show "$1"
    [ "$old_level" -lt 2 ] || show_level2 "$1"
    [ "$old_level" -lt 3 ] || show_level3 "$1"
    [ "$old_level" -lt 4 ] || show_level4 "$1"
    [ "$old_level" -lt 5 ] || show_level5 "$1"
}
show_level2() {
    listed "$1" "image list" 'name, writers, protected, labels, description, iops'
    listed "$1" "pool list" 'name, ec, quota_bytes'
    listed "$1" "snapshot list" 'name, size_bytes, made'
    listed "$1" "trash list" 'id, name, size_bytes, deleted'
    listed "$1" "user list" 'name, role, until' | grep -v '"console-' # each start of a demo adds one
    listed "$1" "snapshot list" 'name, deleted_image' |
        jq -r 'select(.deleted_image | not).name | select(startswith("volume:") | not)' | hashes "$1"
    cli config get scrub.period
    files show "$1" branch
    over_https "$1" ann pools/ec | jq -r '"over HTTPS: " + .name'
}
over_https() { # NODE USER PATH: with the CA file and the token that the release handed out
    curl -fsS --cacert "$dir/demo/ca.pem" -H "Authorization: Bearer $(cat "$dir/demo/$2.token")" \
        "https://$(of "$1" metrics | cut -d/ -f3)/api/v1/$3"
}
hashes() { # NODE: of the images and snapshots that standard input names
    local image nbd
    nbd=$(of "$1" nbd)
    while read -r image; do
        printf '%s ' "$image"
        if [[ $image = closed/* ]]; then transfer export "$image" -; else nbdcopy "$nbd/$image" -; fi | md5sum
    done
}
listed() { # NODE COMMAND FIELDS
    # shellcheck disable=SC2086
    "$skerry" --admin "$(of "$1" admin)" -o json $2 | jq -c ".[] | select(.name // .user | startswith(\"load\") | not) | {$3}"
}
# same NODE WHEN: it shows what was noted in $dir/shown. Only headers may have been added.
same() {
    local file
    show "$1" >"$dir/now" || fail "cannot read all $2"
    for file in shown now; do sort_keys <"$dir/$file" >"$dir/$file.sorted" || fail "cannot sort what is shown $2"; done
    diff "$dir"/{shown,now}.sorted | grep '^[<>]' | grep -v '^> header ' | cut -c 1-300 >"$dir/differs" || true
    [ ! -s "$dir/differs" ] || { head -n 20 "$dir/differs" >&2; fail "not the same $2"; }
}
# Of the lines that are JSON objects: jq keeps their order, and gojq does not.
sort_keys() { command jq -RrcS '. as $line | if startswith("{") then try fromjson catch $line else . end'; }
note() {
    show 0 >"$dir/shown" & # in front of ||, it would go on after a failed command
    wait $! || fail "cannot read all"
}

checked() { # its volumes say that all fits
    local volume volumes=(home s3)
    [ "$old_level" -lt 3 ] || volumes+=(tenant orphan s3/ec s3/large)
    for volume in "${volumes[@]}"; do cli volume check "$volume" >"$dir/check.out" || { cat "$dir/check.out" >&2; fail "volume $volume"; }; done
}
