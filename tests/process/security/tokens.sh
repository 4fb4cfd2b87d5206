#!/bin/bash
# Tokens for one join: used once, revoked, over, changed on the way, and of another cluster.
#
#   tests/process/security/tokens.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

node_dirs=("$dir/n1" "$dir/n2")
port=$(free_port)
"$skerry" init --dir "$dir/n1" --name one --listen "127.0.0.1:$port" >/dev/null
"$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --nbd off --nfs off --s3 off --http off >"$dir/n1.log" 2>&1 &
pids+=($!)
cli() { "$skerry" --admin "$dir/n1.sock" "$@"; }
until_true 20 cli node list || fail "no leader"

join() { "$skerry" join - --dir "$dir/$1" --name "$1" --listen "127.0.0.1:$(free_port)"; }
create() { "$skerry" token create --dir "$dir/n1" "$@"; }
refuses() { # TOKEN WORDS NAME
    if join "$3" <<<"$1" >"$dir/$3.out" 2>&1; then fail "a token that is $3 is taken"; fi
    grep -q "$2" "$dir/$3.out" || { cat "$dir/$3.out"; fail "a token that is $3 is refused in other words"; }
    [ ! -e "$dir/$3/identity" ] || fail "a refused join left an identity"
}

token=$(create)
! grep -q "$(sed -n 's/^secret = //p' "$dir/n1/identity" | xxd -r -p | base64 | tr '+/' '-_' | cut -c 4-30)" <<<"$token" ||
    fail "the token has the cluster's secret"
join n2 <<<"$token" >/dev/null || fail "join"
cmp <(grep '^secret' "$dir/n1/identity") <(grep '^secret' "$dir/n2/identity") || fail "who joined does not know the secret"
refuses "$token" 'used or revoked' used
for time in first second; do
    cli token revoke "$token" 2>&1 | has 'has joined with it already' || fail "who revokes a token for the $time time is not told that it was used"
done

token=$(create --for 2h)
cli token revoke "$token" -o json | jq -e '.was_used == false' >/dev/null || fail "token revoke"
refuses "$token" 'used or revoked' revoked
refused 2 'cannot be revoked' "$skerry" --admin "$dir/n1.sock" token revoke "$("$skerry" token show --dir "$dir/n1")"
refused 2 'not a time' "$skerry" token create --dir "$dir/n1" --for 3s

listed() { cli token list -o json | jq -r '.[].id' | sort | xargs; }
is_listed() { [ "$(listed)" = "$1" ]; }
until_true 20 cli token list || fail "token list"
is_listed "" || fail "a used or revoked token is listed"
client=$(create --client --prefix vms/ --read-only -o json)
cli token list -o json | jq -e --argjson t "$client" '. == [{id: $t.id, role: "client", pool: null, prefix: "vms/", read_only: true,
    created_on: "one", until: $t.until}]' >/dev/null || fail "a new token is not listed at once, with its scope"
cli token revoke "token:$(jq -r .id <<<"$client")" -o json | jq -e .was_known >/dev/null || fail "token revoke token:ID"
token=$(create -o json)
cli token revoke "$(jq -r .id <<<"$token")" >/dev/null || fail "token revoke ID"
refuses "$token" 'used or revoked' 'revoked-by-id'
token=$(create)
fold -w 60 <<<"$token" | cli token revoke - >/dev/null || fail "token revoke -"
refuses "$token" 'used or revoked' 'revoked-from-stdin'
cli token revoke 00ffffffff000001 -o json 2>/dev/null | jq -e '.was_known == false' >/dev/null || fail "a mistyped ID passes for a known one"
is_listed "" || fail "a revoked token is listed"
token=$(create --client --pool nosuch 2>"$dir/warning")
grep -q 'warning: .*nosuch' "$dir/warning" || fail "a token for a missing pool gets no warning"
cli token revoke "$token" >/dev/null || fail "token revoke TOKEN"

kill "${pids[-1]}"
wait "${pids[-1]}" || true
offline=$(create -o json | jq -r .id)
"$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --nbd off --nfs off --s3 off --http off >>"$dir/n1.log" 2>&1 &
pids+=($!)
until_true 30 is_listed "$offline" || fail "a token from while the node was down is not listed"

# Tokens as release 0.3 made them from the shared secret.
make() { # SECONDS SECRET
    python3 - "$dir/n1/identity" "$1" "$2" "$port" <<'PY'
import base64
import hmac
import socket
import struct
import sys
import time

path, seconds, secret, port = sys.argv[1:]
identity = dict(line.strip().split(" = ", 1) for line in open(path) if " = " in line)
key = bytes.fromhex(secret or identity["secret"])
number = (int(time.time()) + int(seconds)) << 24 | 77
text = b"skerry token %016x" % number
own = hmac.new(key, text.ljust(40, b"\0"), "sha256").digest()
ip = b"\0" * 10 + b"\xff\xff" + socket.inet_aton("127.0.0.1")
body = bytes.fromhex(identity["cluster"]) + own + b"\1" + struct.pack("<I16sHQ", 1, ip, int(port), number)
crc = 0xFFFFFFFF
for byte in body:
    crc ^= byte
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
body += struct.pack("<I", crc ^ 0xFFFFFFFF)
print("skerry2." + base64.urlsafe_b64encode(body).decode().rstrip("="))
PY
}
refuses "$(make -5 "")" 'token has expired' over
refuses "$(make 600 "$(printf '11%.0s' {1..32})")" 'refuses this token' forged
refuses "$(make 600 "")" 'skerry host enforce' unsigned
