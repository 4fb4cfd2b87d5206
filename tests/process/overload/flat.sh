#!/bin/bash
# Memory does not grow with what is written: one large object through S3, and one large file through NFS, mostly zeros.
#
#   tests/process/overload/flat.sh BUILD_DIR [MIB]     512 MiB; or 10240, which takes minutes
. "$(dirname "$0")/../lib.sh"
need jq python3
mib=${2:-512}

demo_start --size $((mib * 2 / 1024 + 2))G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json") s3=$(of 1 s3)

large() { # PROTOCOL MIB; prints seconds
    case $1 in
    s3) python3 -B "$(dirname "$0")/large.py" s3 "${s3##*:}" "$2" "$key" "$secret" ;;
    nfs) python3 -B "$(dirname "$0")/large.py" nfs "$(of 1 nfs.port)" "$2" home ;;
    esac || fail "$1"
}
# The most that each node has had since the last time, in MiB.
peaks() {
    local i pid
    for i in 0 1 2; do
        pid=$(node_pid "$(of $i dir)")
        awk '/VmHWM/ { printf "%d ", $2 / 1024 }' "/proc/$pid/status"
        echo 5 >"/proc/$pid/clear_refs"
    done
}

line=
for protocol in s3 nfs; do
    large $protocol 64 >/dev/null # what it takes at first stays
    peaks >/dev/null
    large $protocol 64 >/dev/null
    read -ra before <<<"$(peaks)"
    seconds=$(large $protocol "$mib")
    read -ra after <<<"$(peaks)"
    line="$line${line:+; }$protocol: $mib MiB in $seconds s, nodes' memory ${before[*]} MiB before, ${after[*]} MiB after"
    for i in 0 1 2; do # the index of objects takes 2 MiB for a GiB
        [ "${after[i]}" -le $((before[i] + 16 + mib / 512)) ] || fail "node $i grows: $line"
    done
done
demo_stop
echo "$line"
