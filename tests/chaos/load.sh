# shellcheck shell=bash
# The loads, and what they say in the end. Sourced by run.sh.

extra='{}' # figures of the scenario's own
loads=()
load_names=()

say() { echo "$(date +%T) $*" | tee -a "$dir/story" >&2; }
note() { extra=$(jq -c ". + {$1: $2}" <<<"$extra"); } # KEY JSON

# qsd NODE IMAGE: what is written to $dir/qsd.sock goes to that node, and again when it is back.
qsd() {
    spawn c qemu-storage-daemon \
        --blockdev "driver=nbd,node-name=vol,server.type=inet,server.host=$(addr "$1"),server.port=10809,export=$2,reconnect-delay=600" \
        --nbd-server "addr.type=unix,addr.path=$dir/qsd.sock" \
        --export "type=nbd,id=vol,node-name=vol,name=vol,writable=on" >"$dir/qsd.out" 2>&1
    until_true 30 test -S "$dir/qsd.sock" || { cat "$dir/qsd.out" >&2; fail "qemu-storage-daemon does not listen"; }
}

limit_load() { [ -z "${iops:-}" ] || until_true 20 cli 1 image set "$1" --iops "$iops" || fail "no limit for $1"; } # IMAGE

# Each an image that was never written.
load_client() { # IMAGE [OPTION...]
    limit_load "$1"
    client_command --mixed --image "$1" --journal "$dir/journal" --seconds 7200 --until "$dir/until" --drain 120 \
        --blocks 512 --stride 65536 --depth 16 "${@:2}"
    spawn c "${command[@]}" >"$dir/client.out" 2>"$dir/client.log"
    loads+=("$pid") load_names+=(client)
}
load_nbd() { # NODE IMAGE: through that node
    limit_load "$2"
    qsd "$1" "$2"
    spawn c "$build/tests/chaos/nbd_load" "$dir/qsd.sock" vol --seconds 7200 --until "$dir/until" --drain 120 \
        --blocks 256 --threads 8 >"$dir/nbd.out" 2>"$dir/nbd.log"
    loads+=("$pid") load_names+=(nbd)
}

# A virtual machine that looks at each byte of its disk, and the `skerry vhost` that serves it.
declare -A server_of=()
serve_machine() { # IMAGE
    : >"$dir/$1-server.out"
    spawn c "$skerry" --dir "$dir/n1" vhost "$1" "$dir/$1.sock" >"$dir/$1-server.out" 2>>"$dir/$1-server.log"
    server_of[$1]=$pid
    until_true 120 grep -q "served at" "$dir/$1-server.out" || fail "image $1 is not served"
}
load_machine() { # IMAGE
    serve_machine "$1"
    spawn c "$build/tests/process/vhost_client" "$dir/$1.sock" endure "$dir/until" "$dir/full" >"$dir/$1.out" 2>"$dir/$1.log"
    loads+=("$pid") load_names+=("$1")
}
load_machine_with_cache() { # IMAGE
    cli 1 image set "$1" --cache writeback >/dev/null
    load_machine "$1"
    await_cache "${server_of[$1]}"
}

# They end, and it must have been as promised.
load_off() {
    local i rc name bad=""
    touch "$dir/until"
    for i in "${!loads[@]}"; do
        rc=0 name=${load_names[i]}
        wait "${loads[i]}" || rc=$?
        [ $rc = 0 ] && continue
        cat "$dir/$name.log" "$dir/$name.out" >&2
        bad="$bad $name"
    done
    [ -z "$bad" ] || fail "not as promised, by the load of:$bad"
    loads=()
}
# One line of JSON: what the loads saw, and what the scenario noted.
figures() {
    local name
    for name in "${load_names[@]}"; do
        note "$name" "$(jq -c '{answers, violations, bad_blocks, errors, no_space, unanswered, gap_max_ms, gap_max_at_ms, servers_lost} |
            del(.[] | nulls)' "$dir/$name.out")"
    done
    jq -cn --arg scenario "$scenario" --argjson seconds $SECONDS --argjson revived "$revived" --argjson extra "$extra" \
        '{chaos: $scenario, ok: true, seconds: $seconds} + $extra + {revived: $revived}'
}
