#!/bin/bash
# Images with write-back: writes are answered while the cluster stands still, and a flush is not. They outlive the process
# that answered them, and never overwrite what another host has written since. If they are lost, the cluster says so.
#
#   tests/process/attach/writeback.sh BUILD_DIR
#
# Needs root: it has a network and a /dev/shm of its own.
if [ -z "${SKERRY_OWN_MOUNTS-}" ]; then
    unshare --mount --net true 2>/dev/null || { echo "skipped: no mounts of its own"; exit 77; }
    SKERRY_OWN_MOUNTS=1 exec unshare --mount --net "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq ip curl
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"
mount -t tmpfs none /dev/shm
ip link set lo up
ip address add 10.9.9.1/32 dev lo

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli config set nbd.allow 10.9.9.1 >/dev/null
address=$(cli -o json node list | jq -er '.[0].address')
others=("$(node_pid "$(of 1 dir)")" "$(node_pid "$(of 2 dir)")")
says_lost() { # TEXT: by another node's word
    "$skerry" --admin "$(of 2 admin)" -o json status |
        jq -e --arg text "$1" 'any(.checks[]; .code == "WRITES_LOST" and (.message | contains($text)))' >/dev/null
}
is_shm_empty() { [ -z "$(ls /dev/shm)" ]; }

# nbd NODE IMAGE CODE [ADDRESS]: Python, with a connection from this address.
nbd() {
    local uri
    uri=$(of "$1" nbd)
    timeout 100 /usr/bin/python3 -c "
import nbd, os, select, signal, socket, time
h = nbd.NBD()
h.set_export_name('$2')
h.connect_socket(socket.create_connection(('127.0.0.1', ${uri##*:}), source_address=('${4:-127.0.0.1}', 0)).detach())
def others(number):
    for pid in (${others[0]}, ${others[1]}):
        os.kill(pid, number)
        # Other threads keep running until the main one has taken the signal.
        while number == signal.SIGSTOP and open(f'/proc/{pid}/stat').read().split()[2] != 'T':
            time.sleep(0.001)
def block(letter):
    return letter.encode() * 4096
def waits(cookie):
    end = time.time() + 0.3
    while time.time() < end:
        h.poll(50)
    return not h.aio_command_completed(cookie)
def flush_error():
    try:
        h.flush()
    except nbd.Error as error:
        return error.errno
$3"
}

# die_with_writes IMAGE [CODE]: node 1 is killed with writes that no other node has: b, then c over it, and d.
die_with_writes() {
    nbd 0 "$1" "
h.pwrite(block('a') * 2, 0)
h.flush()
${2-}
others(signal.SIGSTOP)
try:
    for letter, offset in ('b', 0), ('c', 0), ('d', 4096):
        h.pwrite(block(letter), offset)
    assert h.pread(4096, 0) == block('c')
    assert waits(h.aio_flush()), 'a flush is answered'
    assert waits(h.aio_pwrite(nbd.Buffer(4096), 8192, flags=nbd.CMD_FLAG_FUA)), 'a write with FUA is answered'
    victim = os.pidfd_open($(node_pid "$(of 0 dir)"))
    signal.pidfd_send_signal(victim, signal.SIGKILL)
    # If the others sent to it while it exits, they would see only resets, as from a firewall.
    # Its sockets outlive it until the kernel has torn down its rings.
    select.select([victim], [], [], 1)
    end = time.time() + 1
    while time.time() < end and os.popen('ss -Htl src $address').read():
        time.sleep(0.01)
finally:
    others(signal.SIGCONT)" || fail "writes are not answered from memory"
}
come_back() {
    node_restart 0
    until_true 60 is_whole 0 || fail "not whole"
}

# ---- The process is killed ----

cli image create vm 16M --writers one >/dev/null
cli image set vm --cache writeback >/dev/null
cli image show vm | grep -q '^cache  *writeback' || fail "image show does not say it"
die_with_writes vm
is_stranded() { "$skerry" --admin "$(of 2 admin)" -o json status | has WRITES_STRANDED; }
until_true 60 is_stranded || fail "status does not say that writes are left behind"
refused 6 "WRITES_STRANDED" "$skerry" --admin "$(of 2 admin)" image set vm --cache none
come_back
until_true 60 is_shm_empty || fail "the node keeps writes in memory until somebody opens the image"
nbd 1 vm "assert h.pread(8192, 0) == block('c') + block('d') and flush_error() is None" || fail "answered writes are lost"

die_with_writes vm "assert os.system('$skerry --admin $(of 0 admin) image set vm --writers turns >/dev/null') == 0; time.sleep(0.2)"
come_back
sleep 1
! is_shm_empty || fail "cached writes are done unasked, although another host may have the image open"
nbd 0 vm "assert h.pread(4096, 0) == block('c') and flush_error() is None" || fail "writes are lost after --writers turns"
until_true 20 is_shm_empty || fail "memory is kept for an image that nobody has open"
! says_lost "" || fail "status warns although nothing is lost"

cli image create gone 16M >/dev/null
cli image set gone --cache writeback >/dev/null
die_with_writes gone
come_back
cli image delete gone --now --yes >/dev/null
! is_shm_empty || fail "nothing was left behind"
nbd 0 vm "h.pwrite(block('c'), 0); h.pwrite(block('c'), 0)"
until_true 20 is_shm_empty || fail "memory is kept for an image that is deleted"

# ---- … and another host writes meanwhile ----

cli image create moved 16M --writers one >/dev/null
cli image set moved --cache writeback >/dev/null
die_with_writes moved
mv /dev/shm/skerry-* "$dir" # another host does not have it
until_true 30 "$skerry" --admin "$(of 1 admin)" image unlock moved || fail "the image is not free"
nbd 1 moved "h.pwrite(block('e'), 0)" 10.9.9.1 || fail "another host cannot write"
mv "$dir"/skerry-* /dev/shm
journal=$(echo /dev/shm/skerry-*)
come_back
until_true 60 says_lost "moved (on n1)" || fail "status does not say it until somebody opens the image"
! nbd 0 moved "" 2>/dev/null || fail "a host that was replaced opens the image"
cli image admit moved n1 >/dev/null
nbd 0 moved "assert h.pread(4096, 0) == block('e')" || fail "old writes were done again"
nbd 0 moved "assert flush_error() == 'EIO'" || fail "a flush succeeds after a loss"
cli image set moved --writers many >/dev/null # then nobody has the pen
cli image show moved | grep -q '^cache .*not in effect' || fail "image show promises a cache to many writers"
nbd 0 moved "
h.pwrite(block('e'), 0)
assert flush_error() == 'EIO' and flush_error() is None" || fail "the loss is not told as it should"
grep -q "writes that were not flushed are lost.*image=moved" "$dir/demo/n1.log" || fail "the log does not say it"
is_counted() { curl -sf "$(of 0 metrics)" | grep -x 'skerry_client_cache_losses_total 1'; }
until_true 20 is_counted || fail "the metrics do not say it"
until_true 20 is_shm_empty || fail "memory is kept after the loss was told"

# ---- … or the image is locked for another host, which may have read it ----

cli image create kept 16M >/dev/null
cli image set kept --cache writeback >/dev/null
die_with_writes kept
until_true 30 "$skerry" --admin "$(of 1 admin)" image lock kept 10.9.9.1 || fail "the image cannot be locked"
come_back
epoch=$(cli -o json image show kept | jq .epoch)
! nbd 0 kept "" 2>/dev/null || fail "a host opens an image that is locked for another one"
[ "$(cli -o json image show kept | jq .epoch)" = "$epoch" ] || fail "a host that is locked out writes what it has cached"
until_true 60 says_lost "kept (on n1)" || fail "status does not say what the lock has cost"
rm /dev/shm/skerry-*

# ---- Who does not end with this machine has no cache; nor has anybody without the setting ----

cli image set moved --writers turns >/dev/null
is_direct="
h.pwrite(block('f'), 0)
h.pwrite(block('g'), 0)
assert os.listdir('/dev/shm') == []"
nbd 0 moved "$is_direct" 10.9.9.1 || fail "a client of another host is answered from memory"
cli image set moved --cache none >/dev/null
nbd 0 moved "$is_direct" || fail "--cache none"

# ---- A virtual machine whose server is killed, and a program ----

cli image create vm1 64M >/dev/null
cli image set vm1 --cache writeback >/dev/null
serve() {
    : >"$dir/vhost.out"
    "$skerry" --dir "$(of 0 dir)" vhost vm1 "$dir/vm1.sock" >"$dir/vhost.out" 2>>"$dir/vhost.log" &
    server=$!
    pids+=("$server")
    until_true 20 grep -q "served at" "$dir/vhost.out" || fail "not served"
}
has_cache() { ! is_shm_empty; }
serve
"$build/tests/process/vhost_client" "$dir/vm1.sock" use "$dir/end" >"$dir/use.out" 2>&1 &
user=$!
pids+=("$user")
until_true 20 has_cache || fail "the machine has no cache"
for _ in 1 2 3 4; do
    sleep 0.5
    kill -KILL "$server"
    wait "$server" 2>/dev/null || true
    serve
done
touch "$dir/end"
wait "$user" || fail "the machine has lost a write"
! grep "are lost" "$dir/vhost.log" || fail "the server has lost writes"
! says_lost vm1 || fail "status says that the server has lost writes"

# What is no node tells the cluster, too: here of a journal that makes no sense.
kill -KILL "$server"
wait "$server" 2>/dev/null || true
journal=${journal%-*}-$(cli -o json image show vm1 | jq -r .id)
(umask 077 && echo damaged >"$journal")
serve
"$build/tests/process/vhost_client" "$dir/vm1.sock" look >/dev/null 2>&1 || true # its flush may fail
until_true 60 says_lost "vm1 (in a client)" || fail "status does not say what a server has lost"
has_event() { cli -o json events | jq -e 'any(.[]; .name == "WRITES_LOST" and (.text | contains("moved")))'; }
until_true 60 has_event || fail "events do not say it"

cli image create disk 64M >/dev/null
cli image set disk --cache writeback >/dev/null
"$build/tests/process/library" last "$(of 0 dir)" disk
nbd 1 disk "assert all(h.pread(4096, i * 4096) == block('l') for i in range(200))" || fail "closing an image does not flush"
demo_stop
