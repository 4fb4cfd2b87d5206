# shellcheck shell=bash disable=SC2154
# The steps of a rolling upgrade, and the verified load that runs beside them. Sourced after stored.sh. $new is the new program.

# ---- Load ----

end_load() { # a client of a server that is gone does not end by itself
    local rc=$?
    set +e
    [ ${#between[@]} = 0 ] || kill -KILL "${between[@]}" 2>/dev/null
    return $rc
}
trap 'end_load; finish' EXIT

# An image is written and read back through each node, a volume and a bucket through all of them, until load_off.
loads=() between=()
load_on() { # [PAUSE_MS]: of each NFS and S3 client between its steps; NBD clients take a third of it
    local i to ports=() pause=${1:-250}
    local -x PAUSE_SECONDS=${pause}e-3
    cli volume create load >/dev/null
    cli export add load 127.0.0.1 --squash none --any-port >/dev/null
    cli -o json s3 key create load >"$dir/load.key"
    for i in 0 1 2; do
        cli image create load$i 32M >/dev/null
        to=$(of $i nbd)
        qemu-storage-daemon --blockdev "driver=nbd,node-name=x,server.type=inet,server.host=127.0.0.1,server.port=${to##*:},export=load$i,reconnect-delay=120" \
            --nbd-server "addr.type=unix,addr.path=$dir/load$i.sock" --export type=nbd,id=x,node-name=x,name=x,writable=on >"$dir/qsd$i.out" 2>&1 &
        pids+=($!) between+=($!)
        until_true 30 qemu-img info "nbd+unix:///x?socket=$dir/load$i.sock" || fail "qemu-storage-daemon does not listen"
        load "nbd$i" "$build/tests/chaos/nbd_load" "$dir/load$i.sock" x --seconds 1200 --until "$dir/until" --threads 4 --pause $((pause / 3))
    done
    for i in 0 1 2; do ports+=("$(of $i nfs.port)"); done
    load nfs python3 "$here/../common/nfs_load.py" load 1200 "${ports[@]}"
    for i in 0 1 2; do ports[i]=$(of $i s3 | sed 's/.*://'); done
    load s3 python3 "$here/../common/s3_load.py" "$(jq -r .id "$dir/load.key")" "$(jq -r .secret "$dir/load.key")" load 1200 "${ports[@]}"
}
load() { # NAME COMMAND...
    "${@:2}" >"$dir/$1.json" 2>"$dir/$1.out" &
    pids+=($!) loads+=("$1:$!")
}
load_off() {
    local load bad=""
    touch "$dir/until"
    for load in "${loads[@]}"; do
        case $load in nfs:* | s3:*) kill -TERM "${load#*:}" 2>/dev/null || true ;; esac # the others watch the file
    done
    for load in "${loads[@]}"; do
        wait "${load#*:}" || { bad="$bad ${load%:*}"; cat "$dir/${load%:*}".{out,json} >&2; }
    done
    [ -z "$bad" ] || fail "not as promised, by the load of:$bad"
    jq -cn --arg form "$form" --slurpfile nbd <(cat "$dir"/nbd?.json) --slurpfile nfs "$dir/nfs.json" --slurpfile s3 "$dir/s3.json" \
        '{upgrade: $form, violations: ($nbd | map(.violations + .bad_blocks + .errors) | add),
          answers: (($nbd | map(.answers) | add) + $nfs[0].calls + $s3[0].calls),
          longest_stall_ms: {nbd: ($nbd | map(.gap_max_ms) | max | floor), nfs: $nfs[0].longest_ms, s3: $s3[0].longest_ms}}' >"$dir/figures"
}

# ---- Nodes ----

# Recovery yields to clients, down to 50 ms of each second where copies are slow, as on a busy machine. It must not stand still.
becomes_whole() { # NODE
    local before=-1 now
    until until_true 30 is_whole "$1"; do
        now=$("$skerry" --admin "$(of "$1" admin)" -o json status | jq .pgs.whole) && [ "$now" -gt "$before" ] || return 1
        before=$now
    done
}

# replace INDEX PROGRAM: that node stops in order, and starts with this program. Then all is whole, by every node's word.
replace() {
    local pid i
    pid=$(node_pid "$(of "$1" dir)")
    kill -TERM "$pid"
    until_true 20 has_no_files "$pid" || fail "node $1 does not stop"
    node_restart "$1" "$2"
    for i in 0 1 2; do
        becomes_whole $i ||
            fail "not whole by node $i, after node $1 was replaced: $("$skerry" --admin "$(of $i admin)" -o json status)"
    done
    sleep 2 # under load
}
leader() { cli -o json status | jq '.raft.leader - 1'; }

is_upgraded() {
    local i
    for i in 0 1 2; do
        "$new" --admin "$(of $i admin)" -o json status | jq -e ".level == $new_level and .upgrade == null" || return 1
    done
}
