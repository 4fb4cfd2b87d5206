# In a guest, as its first process: write files to the root file system and read them back from the disk, until a line
# comes in at the console. See ../vm_life.sh, which waits for these lines.
# shellcheck shell=bash
export PATH=/usr/sbin:/usr/bin LANG=C
mount -t proc none /proc
mount -t tmpfs none /tmp
files=16

piece() { yes "this is piece $1 of writer $2" | head -c 256K; }
verify() { # PIECE WRITER
    piece "$1" "$2" >"/tmp/$2"
    dd if="/root/$2.$(($1 % files))" bs=256K iflag=direct status=none | cmp -s - "/tmp/$2" || echo "error: read $1 of $2"
}

# Each file is read when it is new, and again before it is replaced. Programs are read from the disk again, too.
write_on() { # WRITER
    local n=0 k
    while [ ! -e /tmp/stop ]; do
        [ $n -lt $files ] || verify $((n - files)) "$1"
        piece $n "$1" | dd of="/root/$1.$((n % files))" bs=64K iflag=fullblock conv=fsync status=none || echo "error: write $n of $1"
        verify $n "$1"
        echo "$1 wrote $n"
        n=$((n + 1))
        [ $((n % files)) != 0 ] || echo 3 >/proc/sys/vm/drop_caches
    done
    for ((k = n > files ? n - files : 0; k < n; k++)); do verify $k "$1"; done
}
write_on a &
write_on b &
read -r
touch /tmp/stop
wait
mount -o remount,ro / || echo "error: remount"
dmesg | grep -i 'I/O error\|EXT4-fs error'
echo over
busybox poweroff -f
