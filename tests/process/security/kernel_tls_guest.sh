#!/bin/bash
# What kernel_tls.sh runs in its guest.
set -eu
modprobe -a tls gcm aesni_intel
cp -n /x/lib/* /usr/lib/x86_64-linux-gnu/
/x/test_net_uring '*tls*'

export SKERRY_ADMIN=/tmp/admin.sock
fail() {
    echo "FAILED: $*"
    tail -n 20 /tmp/log
    exit 1
}
counter() { awk -v name="$1" '$1 == name { print $2 }' /proc/net/tls_stat; }
start() {
    /x/skerry --dir /tmp/node node >/tmp/log 2>&1 &
    node=$!
    until grep -qs 'msg="ready"' /tmp/log && [ -e /tmp/node/encrypted ]; do
        kill -0 $node || fail "the node has exited"
        sleep 0.2
    done
}
load_uses_kernel() { # a client writes, reads and compares
    local before
    before=$(counter TlsRxSw)
    /x/skerry --dir /tmp/node bench vm --verify --yes --size 128K --depth 4 --ops 24 >>/tmp/log 2>&1 || fail "the client"
    [ "$(counter TlsRxSw)" -gt "$before" ]
}

/x/skerry --dir /tmp/node init --name n1 --replicas 1 >/dev/null
printf '[net]\ntls = always\n' >/tmp/node/node.conf
SKERRY_KERNEL_TLS=off start
/x/skerry disk add /tmp/disk --size 128M
/x/skerry image create vm 2M
load_uses_kernel || fail "a client does not use kernel TLS"
if SKERRY_KERNEL_TLS=off load_uses_kernel; then fail "kernel TLS cannot be turned off"; fi
kill $node
wait $node
rm /tmp/log
start
SKERRY_KERNEL_TLS=off load_uses_kernel || fail "a node does not use kernel TLS"
echo "kernel TLS talks to our own records, as client and as server"
