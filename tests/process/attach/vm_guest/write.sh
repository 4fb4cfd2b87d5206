# In a guest, run by busybox: write to a file or device until a write has had to wait for the node, and for a little
# longer. Then read back what was written last. See ../vm.sh, which waits for these lines.
# shellcheck shell=sh
b=/bin/busybox
piece() { $b yes "this is piece $1" | $b head -c 65536; }
now() { $b cut -d. -f1 /proc/uptime; }
n=0 last=2000
while [ $n -lt $last ]; do
    begin=$(now)
    piece $n | $b dd of="$1" bs=64k seek=$((n % 25 * 4)) iflag=fullblock conv=notrunc,fsync 2>/dev/null ||
        { echo "error: write $n" && break; }
    n=$((n + 1))
    echo "wrote $n $1"
    [ $last != 2000 ] || [ $(($(now) - begin)) -lt 4 ] || last=$((n + 5))
    $b sleep 0.5
done
[ $last != 2000 ] || echo "error: no write has waited"
echo 3 >/proc/sys/vm/drop_caches
k=$((n > 25 ? n - 25 : 0))
while [ $k -lt $n ]; do
    piece $k >"/tmp/${1##*/}"
    $b dd if="$1" bs=64k skip=$((k % 25 * 4)) count=1 2>/dev/null | $b cmp -s - "/tmp/${1##*/}" || echo "error: read $k"
    k=$((k + 1))
done
