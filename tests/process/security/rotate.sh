#!/bin/bash
# The certificates of all nodes are replaced while clients write, and what a thief or a removed node has gets nobody in.
#
#   tests/process/security/rotate.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq curl qemu-io openssl python3

node_dirs=("$dir/n1" "$dir/n2" "$dir/n3")
cat >"$dir/node.conf" <<END
[net]
tls = always
END
declare -A node_pids
start() { # NODE [OPTION...]
    "$skerry" node --dir "$dir/n$1" --config "$dir/node.conf" --admin "$dir/n$1.sock" --nfs off "${@:2}" >>"$dir/n$1.log" 2>&1 &
    pids+=($!) node_pids[$1]=$!
}
ask() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
join() { "$skerry" join - --dir "$dir/$1" --name "$1" --listen "127.0.0.1:$(free_port)"; }

"$skerry" init --dir "$dir/n1" --name n1 --listen "127.0.0.1:$(free_port)" >/dev/null 2>&1 || fail "init"
printf '[http]\ntls = on\n' >>"$dir/node.conf"
start 1 --nbd 127.0.0.1:0 --http 127.0.0.1:0 --s3 127.0.0.1:0
until_true 20 ask 1 node list || fail "no leader"
for k in 2 3; do
    "$skerry" token create --dir "$dir/n1" | join n$k >/dev/null || fail "join of n$k"
    start $k --nbd off --http off --s3 off
done
for k in 1 2 3; do until_true 20 ask $k disk add "$dir/disk$k" --size 512M || fail "disk add on n$k"; done
until_true 30 ask 1 image create vm 64M || fail "no image"
voters() { ask 1 -o json node list | jq -e '[.[] | select(.voter)] | length == 3'; }
until_true 60 voters || fail "no three voters"
timeout 60 "$skerry" --dir "$dir/n2" image export vm "$dir/vm.raw" >/dev/null || fail "tools of this host do not encrypt"

# Buckets of a user from before: the secret of his key is encrypted with what the nodes have.
ask 1 -o json s3 key create ann >"$dir/ann.json" || fail "s3 key create"
s3=$(jq -r .s3 "$dir/n1/ports")
buckets() { # are listed
    PYTHONDONTWRITEBYTECODE=1 python3 - "$s3" "$dir/ann.json" <<'PY'
import hashlib
import json
import sys
import urllib.request

import s3_sign

host, key = sys.argv[1], json.load(open(sys.argv[2]))
headers = s3_sign.signed(host, key["id"], key["secret"], "GET", "/", {}, hashlib.sha256(b"").hexdigest())
assert b"ListAllMyBuckets" in urllib.request.urlopen(urllib.request.Request(f"http://{host}/", headers=headers)).read()
PY
}
until_true 30 buckets 2>"$dir/buckets.err" || fail "a new key is refused"

# ---- What a thief takes ----

cp -r "$dir/n3" "$dir/stolen"
ca() { "$skerry" ca show --dir "$dir/$1"; }
key() { ca "$1" | openssl x509 -noout -pubkey; } # signatures differ each time
ca n1 >"$dir/old.pem"
key n1 >"$dir/old.key"
token=$("$skerry" token create --dir "$dir/n1")

# ---- Replaced, while a client writes ----

nbd=$(jq -r .nbd "$dir/n1/ports") http=$(jq -r .http "$dir/n1/ports")
write() { # until the file is there: 4 KiB, and how long the slowest took in ms
    local from took slowest=0 count=0
    while [ ! -e "$dir/until" ]; do
        from=$(date +%s%N)
        timeout 30 qemu-io -f raw -c "write -P 7 $((count % 1000 * 64))k 4k" "nbd://$nbd/vm" >>"$dir/write.out" 2>&1 || { echo "failed $count"; return; }
        took=$((($(date +%s%N) - from) / 1000000)) count=$((count + 1))
        [ $took -le $slowest ] || slowest=$took
        sleep 0.1
    done
    echo "$slowest $count"
}
write >"$dir/slowest" &
writer=$!
pids+=("$writer")
# An export that goes on only afterwards. It has more to read than it reads ahead.
qemu-io -f raw -c 'write -P 7 0 64M' "nbd://$nbd/vm" >/dev/null
mkfifo "$dir/export"
timeout 150 "$skerry" --dir "$dir/n2" image export vm - >"$dir/export" 2>"$dir/export.err" &
exporter=$!
pids+=("$exporter")
exec {exported}<"$dir/export"
head -c 1 <&"$exported" >/dev/null
begin=$(date +%s)
timeout 90 "$skerry" --admin "$dir/n2.sock" ca rotate >"$dir/rotate.out" || { cat "$dir/rotate.out"; fail "ca rotate"; }
took=$(($(date +%s) - begin))
sleep 1
touch "$dir/until"
wait "$writer"
read -r slowest count <"$dir/slowest"
[ "$slowest" != failed ] || { tail -3 "$dir/write.out"; fail "a write failed while certificates were replaced"; }
timeout 40 cat <&"$exported" >/dev/null || fail "an export hangs after certificates were replaced"
wait "$exporter" || { cat "$dir/export.err"; fail "an export fails after certificates were replaced"; }

ca n1 >"$dir/new.pem"
key n1 >"$dir/new.key"
cmp -s "$dir/old.key" "$dir/new.key" && fail "the authority is the same"
for k in 2 3; do key n$k | cmp -s - "$dir/new.key" || fail "n$k has another authority"; done
curl -fsS --cacert "$dir/new.pem" "https://$http/healthz" >/dev/null || fail "HTTPS has no certificate of the new authority"
curl -fsS --cacert "$dir/old.pem" "https://$http/healthz" >/dev/null 2>&1 && fail "HTTPS shows the old authority"
grep -rqF "$(cut -d ' ' -f 3 "$dir/n1/authority")" "$dir"/n?/raft && fail "the secret is in the log"

buckets || fail "a key from before is refused"

# ---- Nodes start again, and others join ----

kill "${node_pids[2]}"
wait "${node_pids[2]}" || fail "n2 does not stop"
start 2 --nbd off --http off --s3 off
until_true 30 ask 2 image list || fail "n2 does not come back"
join n4 <<<"$token" >"$dir/n4.out" 2>&1 && fail "a token from before is taken"
refused 1 'skerry token create' "$skerry" token show --dir "$dir/n1"
"$skerry" token create --dir "$dir/n2" | join n5 >/dev/null || fail "nobody can join"
key n5 | cmp -s - "$dir/new.key" || fail "who joined has another authority"

# Once more: nothing depends on the first secret. Who has joined is waited for until he starts, and nobody joins meanwhile.
timeout 60 "$skerry" --admin "$dir/n1.sock" ca rotate --overlap 1h >"$dir/rotate.out" &
rotating=$!
pids+=("$rotating")
until_true 20 grep -q 'down: n5\.' "$dir/rotate.out" || fail "a node that joined and has not started is not waited for"
"$skerry" token create --dir "$dir/n1" | join n6 >"$dir/n6.out" 2>&1 && fail "a node joins while certificates are replaced"
grep -q 'its certificates are being replaced' "$dir/n6.out" || { cat "$dir/n6.out"; fail "who wants to join meanwhile is not told why he cannot"; }
start 5 --nbd off --http off --s3 off
wait "$rotating" || { cat "$dir/rotate.out"; fail "ca rotate, again"; }
key n5 | cmp -s - <(key n1) || fail "a node that started meanwhile has another authority"
[ "$(grep -c 'secret before are refused' "$dir/n1.log")" = 2 ] || fail "nodes accept the old certificates while HTTPS clients see them"
curl -fsS --cacert "$dir/new.pem" "https://$http/healthz" >/dev/null || fail "HTTPS clients have no time to change"
ca n1 >"$dir/both.pem"
curl -fsS --cacert "$dir/both.pem" "https://$http/healthz" >/dev/null || fail "ca show does not print what HTTPS clients need"
buckets || fail "a key is refused after the second time"

# ---- The thief, with the node gone whose directory he has ----

kill "${node_pids[3]}"
wait "${node_pids[3]}" || fail "n3 does not stop"
is_down() { ask 1 -o json node list | jq -e '.[] | select(.name == "n3") | .up | not'; }
until_true 30 is_down || fail "n3 is not missed" # else it may still count as up when the thief is looked at
mv "$dir/n3" "$dir/n3.away"
mv "$dir/stolen" "$dir/n3"
: >"$dir/n3.log"
start 3 --nbd off --http off --s3 off
until_true 20 grep -q 'certificates were replaced' "$dir/n3.log" || fail "the log does not say why it is not let in"
sleep 2
is_down >/dev/null || fail "a stolen directory gets in"
echo "replaced in $took s; the slowest of $count writes took $slowest ms"
