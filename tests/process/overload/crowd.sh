#!/bin/bash
# A thousand clients that say nothing, and a hundred that are very slow, at the ports for NFS, S3 and figures: others work
# on, and memory is bounded.
#
#   tests/process/overload/crowd.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

demo_start --size 2G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json") s3=$(of 0 s3)
memory() { awk '/VmRSS/ { print int($2 / 1024) }' "/proc/$(node_pid "$(of 0 dir)")/status"; } # MiB

line=
crowd() { # PROTOCOL PORT ...
    local before after longest first
    before=$(memory)
    coproc CROWD { exec python3 -B "$(dirname "$0")/crowd.py" "$@" 2>"$dir/crowd.out"; }
    pids+=("$CROWD_PID")
    # Calls that waited for the slow clients, which move once a second, would take minutes.
    read -r -t 60 longest first <&"${CROWD[0]}" || fail "the crowd for $1: $(cat "$dir/crowd.out")"
    after=$(memory)
    echo >&"${CROWD[1]}"
    wait "$CROWD_PID" || true
    line="$line${line:+; }$1: the longest call $longest ms, the first $first ms, memory $before and $after MiB"
    [ "$longest" -lt 5000 ] && [ "$first" -lt 5000 ] || fail "others are held up: $line"
    [ "$after" -lt $((before + 100)) ] || fail "too much memory: $line"
}
crowd s3 "${s3##*:}" "$key" "$secret"
crowd nfs "$(of 0 nfs.port)" home
figures=$(of 0 metrics) figures=${figures%/metrics}
crowd http "${figures##*:}"
demo_stop
echo "$line"
