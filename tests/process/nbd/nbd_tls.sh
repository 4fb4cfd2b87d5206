#!/bin/bash
# NBD clients that encrypt: with the cluster's certificate, and with keys. On other addresses than the machine's own,
# they have to if the operator says so. And who may open which image, by address and key. It runs in a network of its own.
#
#   tests/process/nbd/nbd_tls.sh BUILD_DIR
if [ -z "${SKERRY_OWN_NETWORK:-}" ]; then
    unshare -rn true 2>/dev/null || { echo "skipped: no network of its own"; exit 77; }
    SKERRY_OWN_NETWORK=1 exec unshare -rn "$0" "$@"
fi
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need jq ip nbdinfo nbdcopy qemu-img openssl python3
ip link set lo up
ip address add 10.9.9.1/32 dev lo

node_dirs+=("$dir/n")
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
start() { # the lines of [nbd]
    printf '[nbd]\n%s\n' "$1" >"$dir/node.conf"
    "$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" --nbd "0.0.0.0:10809,unix:$dir/nbd.sock" \
        --nfs off --s3 off --http off >>"$dir/n.log" 2>&1 &
    pids+=($!)
    until_true 20 cli osd list || fail "the node does not start"
}
stop() {
    kill "${pids[-1]}"
    wait "${pids[-1]}" || fail "the node ended with $?"
}
is_encrypted() { timeout 20 nbdinfo "$1" 2>&1 | grep -q 'with TLS'; }
is_plain() { timeout 20 nbdinfo "$1" 2>&1 | grep -q 'without TLS'; }

start "tls = required"
until_true 20 cli disk add "$dir/disk" --size 512M || fail "disk add"
cli image create disk 64M >/dev/null || fail "image create"
cli config set nbd.allow 10.9.9.1 >/dev/null
mkdir "$dir/pki" "$dir/others"
"$skerry" ca show --dir "$dir/n" >"$dir/pki/ca-cert.pem" || fail "ca show"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj "/CN=other" \
    -keyout "$dir/other.key" -out "$dir/others/ca-cert.pem" 2>/dev/null

far=10.9.9.1:10809/disk near=127.0.0.1:10809/disk
is_encrypted "nbds://$far?tls-certificates=$dir/pki" || fail "no TLS with the cluster's certificate"
is_encrypted "nbds://$near?tls-certificates=$dir/pki" || fail "no TLS on the machine itself"
is_plain "nbd://$near" || fail "a client of the machine itself has to encrypt"
is_plain "nbd+unix:///disk?socket=$dir/nbd.sock" || fail "a client of the unix socket has to encrypt"
refused 1 "TLS" nbdinfo "nbd://$far"
refused 1 "certificate" nbdinfo "nbds://$far?tls-certificates=$dir/others"
head -c 40M /dev/urandom >"$dir/data"
truncate -s 64M "$dir/data"
timeout 60 nbdcopy "$dir/data" "nbds://$far?tls-certificates=$dir/pki"
timeout 60 nbdcopy "nbds://$far?tls-certificates=$dir/pki" "$dir/back"
cmp "$dir/data" "$dir/back" || fail "other data came back"
qemu=driver=nbd,server.type=inet,server.host=10.9.9.1,server.port=10809,export=disk,tls-creds=t
timeout 60 qemu-img compare -q --object "tls-creds-x509,id=t,endpoint=client,dir=$dir/pki" --image-opts \
    "driver=file,filename=$dir/data" "$qemu" || fail "QEMU reads other data with a certificate"
stop

mkdir "$dir/ann" "$dir/ben"
echo "ann:$(openssl rand -hex 32)" >"$dir/ann/keys.psk"
echo "ben:$(openssl rand -hex 32)" >"$dir/ben/keys.psk"
cp "$dir/ann/keys.psk" "$dir/keys"
start "tls = required
keys = $dir/keys"
is_encrypted "nbds://ann@$far?tls-psk-file=$dir/ann/keys.psk" || fail "no TLS with a key"
refused 1 "gnutls_handshake" nbdinfo "nbds://ben@$far?tls-psk-file=$dir/ben/keys.psk"
refused 1 "gnutls_handshake" nbdinfo "nbds://$far?tls-certificates=$dir/pki"
for result in tls_required tls_failed; do
    until_true 5 grep -q "sub=audit .*via=\"nbd\".*result=\"$result\"" "$dir/n.log" || fail "no $result in the audit log"
done
shake() { timeout 20 python3 -B "$(dirname "$0")/nbd_key_name.py" 10.9.9.1 10809 "$1" "$(cut -d : -f 2 "$dir/ann/keys.psk")"; }
shake 616e6e || fail "ann is refused"
! shake 616e6e0078 || fail "ann's key is taken under a name that no rule for her fits"
echo 'ben=00' >>"$dir/keys"
refused 1 "gnutls_handshake" nbdinfo "nbds://ben@$far?tls-psk-file=$dir/ben/keys.psk"
until_true 5 grep -q 'line 2 of .*keys is not NAME:KEY' "$dir/n.log" || fail "the log does not name a wrong line"
refused 1 "line 2 of" "$skerry" node --check "$dir/node.conf"
is_encrypted "nbds://ann@$far?tls-psk-file=$dir/ann/keys.psk" || fail "a wrong line shuts out others"
printf '\xef\xbb\xbf%s\r\n\r\n# new\r\n%s \r\n' "$(cat "$dir/ann/keys.psk")" "$(sed 's/:/: /' "$dir/ben/keys.psk")" >"$dir/keys"
"$skerry" node --check "$dir/node.conf" >/dev/null || fail "keys as an editor saves them are refused"
is_encrypted "nbds://ben@$far?tls-psk-file=$dir/ben/keys.psk" || fail "no TLS with a new key"
timeout 60 qemu-img compare -q --object "tls-creds-psk,id=t,endpoint=client,dir=$dir/ann,username=ann" --image-opts \
    "driver=file,filename=$dir/data" "$qemu" || fail "QEMU reads other data with a key"

# ---- Who may open an image ----

ann="nbds://ann@$far?tls-psk-file=$dir/ann/keys.psk" ben="nbds://ben@$far?tls-psk-file=$dir/ben/keys.psk"
may() { timeout 20 nbdinfo "$2" 2>&1 | grep -q "is_read_only: $1"; }
refused 2 "is not a valid client" "$skerry" --admin "$dir/n.sock" image allow disk 10.9.9.1/8
cli image allow disk 10.9.9.0/24 --read-only | grep -q '10.9.9.0/24 *read' || fail "image allow"
may true "$ann" || fail "a client may write that may only read"
refused 1 "may not open the image" qemu-img info "nbd://$near"
timeout 20 nbdinfo --list "nbd://${near%/disk}" | grep -q disk && fail "an image is listed for a client that may not open it"
cli image allow disk key:ben >/dev/null
may false "$ben" || fail "a key's rule does not count before that of its address"
may true "$ann" || fail "another key's rule counts"

mkfifo "$dir/commands"
qemu-io --object "tls-creds-psk,id=t,endpoint=client,dir=$dir/ben,username=ben" --image-opts "$qemu" \
    <"$dir/commands" >"$dir/io.log" 2>&1 &
pids+=($!)
exec 7>"$dir/commands"
echo "write -P 5 0 4k" >&7
until_true 20 grep -q 'wrote 4096' "$dir/io.log" || fail "no write"
cli image deny disk key:ben >/dev/null
until_true 5 grep -q 'disconnected.*image=disk' "$dir/n.log" || fail "a client goes on that may not any longer"
echo "write -P 6 0 4k" >&7
until_true 20 grep -q 'write failed' "$dir/io.log" || fail "a client writes that may not any longer"
exec 7>&-
unset "pids[-1]"
refused 1 "opt_go" nbdinfo "$ben"
cli image deny disk key:ben --forget >/dev/null
cli image deny disk 10.9.9.0/24 --forget >/dev/null
refused 1 "opt_go" nbdinfo "$ann"
cli image unrestrict disk >/dev/null
may false "$ann" || fail "an unrestricted image does not open"
cli image allow disk all >/dev/null
cli image delete disk --yes --now >/dev/null
"$skerry" --admin "$dir/n.sock" meta dump | jq -e '.rule == []' >/dev/null || fail "rules of an image stay when it is deleted"
stop

printf '[nbd]\ntls = on\nkeys = %s\n' "$dir/none" >"$dir/node.conf"
refused 1 "$dir/none cannot be read" "$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" \
    --nbd 127.0.0.1:0 --nfs off --s3 off --http off
refused 1 "$dir/none cannot be read" "$skerry" node --check "$dir/node.conf"
iconv -t UTF-16 "$dir/ann/keys.psk" >"$dir/none"
refused 1 "save it as UTF-8" "$skerry" node --check "$dir/node.conf"
printf '[nbd]\nkeys = %s\n' "$dir/keys" >"$dir/node.conf"
refused 1 "nobody would be asked" "$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" \
    --nbd 127.0.0.1:0 --nfs off --s3 off --http off
echo "NBD clients encrypt, with certificates and keys"
