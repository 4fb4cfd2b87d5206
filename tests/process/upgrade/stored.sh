# shellcheck shell=bash disable=SC2154
# Images, a volume and buckets with something of everything, in a demo, and all that users see of them.
# Sourced after lib.sh.

need jq curl python3 nbdcopy qemu-io
python3 -c 'import boto3' 2>/dev/null || skip "no boto3"
export PYTHONDONTWRITEBYTECODE=1
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

files() { python3 "$here/stored_files.py" "$1" home "$(of "$2" nfs.port)"; } # fill|fill-little|more|show NODE
buckets() { # fill|early|late|more|show NODE
    python3 "$here/stored_buckets.py" "$1" "$(of "$2" s3)" "$(jq -r .s3_key "$dir/demo/demo.json")" \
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
}
more() {
    io 1 plain "write -P 9 1M 100k" "write -z 2M 100k"
    io 2 holes "write -P 10 20M 64k" "discard 0 128k"
    cli image create later 16M >/dev/null
    io 0 later "write -P 11 0 1M"
    files more 0 || fail "change a volume"
    buckets more 1 || fail "change buckets"
}

# show NODE: all that users see, through that node; but for what is named load…, which is written meanwhile.
show() {
    local image
    listed "$1" "image list" 'id, name, size_bytes, pool'
    listed "$1" "volume list" 'id, name, kind, pool, exports'
    listed "$1" "s3 key list" 'id, user, made'
    listed "$1" "pool list" 'id, name, replicas, min_size, pg_count, object_size_bytes'
    listed "$1" "osd list" 'id, name, node, uuid, size_bytes'
    listed "$1" "node list" 'id, name, location'
    for image in $(listed "$1" "image list" name | jq -r .name); do
        echo "$image $(nbdcopy "$(of "$1" nbd)/$image" - | md5sum)"
    done
    files show "$1"
    buckets show "$1"
}
listed() { # NODE COMMAND FIELDS: in this order, which gojq would not keep
    # shellcheck disable=SC2086
    "$skerry" --admin "$(of "$1" admin)" -o json $2 | command jq -c ".[] | select(.name // .user | startswith(\"load\") | not) | {$3}"
}
# same NODE WHEN: it shows what was noted in $dir/shown. Only headers may have been added.
same() {
    show "$1" >"$dir/now" || fail "cannot read all $2"
    diff "$dir/shown" "$dir/now" | grep '^[<>]' | grep -v '^> header ' | cut -c 1-300 >"$dir/differs" || true
    [ ! -s "$dir/differs" ] || { head -n 20 "$dir/differs" >&2; fail "not the same $2"; }
}
note() { show 0 >"$dir/shown" || fail "cannot read all"; }

checked() { # its volumes say that all fits
    local volume
    for volume in home s3; do cli volume check $volume >"$dir/check.out" || { cat "$dir/check.out" >&2; fail "volume $volume"; }; done
}
