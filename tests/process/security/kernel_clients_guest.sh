#!/bin/bash
# What kernel_clients.sh runs in its guest.
set -eu
PATH=/x:$PATH
cp -n /x/lib/* /usr/lib/x86_64-linux-gnu/
modprobe -a nvme-tcp nbd
cd /tmp
host=nqn.2014-08.org.example:guest

fail() {
    echo "FAILED: $*"
    tail -n 20 ./*.log
    exit 1
}
eventually() {
    local end=$((SECONDS + 90))
    until "$@" >last.log 2>&1; do
        [ $SECONDS -lt $end ] || fail "$*"
        sleep 1
    done
}
cli() { skerry --admin /tmp/n1.sock -o json "$@"; }
start() {
    skerry --dir /tmp/n1 --admin /tmp/n1.sock node --nbd 127.0.0.1:10809 --nvme 127.0.0.1:4420 --nfs off --s3 off --http off >>n1.log 2>&1 &
    node=$!
}
reads() { timeout 90 dd if="$1" of=/dev/null bs=4k count=1 iflag=direct status=none; }
nbd_admits_only_root() {
    nbd-client -N plain 127.0.0.1 10809 /dev/nbd0 >nbd.log 2>&1 || fail "root is refused over NBD $1"
    reads /dev/nbd0
    nbd-client -d /dev/nbd0 >nbd.log
    ! setpriv --reuid=65534 --regid=65534 --clear-groups qemu-img info nbd://127.0.0.1:10809/plain >nobody.log 2>&1 ||
        fail "nobody is admitted $1"
    grep -q 'user:65534@n1' nobody.log || fail "nobody is not recognized $1"
}

skerry --dir /tmp/n1 init --name n1 --listen 127.0.0.1:7400 --replicas 1 >/dev/null
start
eventually cli disk add /tmp/disk --size 128M
for image in plain attached; do eventually cli image create $image 1M; done
subsystem=$(cli image attach attached $host --from 127.0.0.1 | grep -o -m 1 'nqn.2014-08.org.nvmexpress:uuid:[0-9a-f-]*' | head -n 1)

nvme connect -t tcp -a 127.0.0.1 -s 4420 -n "$subsystem" -q $host -I "$(cat /proc/sys/kernel/random/uuid)" -c 1 -l -1
eventually reads /dev/nvme0n1
nbd_admits_only_root "with sock_diag"

# A thread of the kernel makes the sockets of a reconnect.
kill -KILL $node
wait $node || true
modprobe -r tcp_diag inet_diag
find /usr/lib/modules -name '*_diag.ko*' -delete
start
eventually reads /dev/nvme0n1
nbd_admits_only_root "without sock_diag"
[ ! -e /sys/module/tcp_diag ] || fail "the kernel still has sock_diag"
