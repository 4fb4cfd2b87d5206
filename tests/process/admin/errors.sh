#!/bin/bash
# Common errors that no other test meets. Those of docs/reference/errors.md need one (tests/errors.py).
#
#   tests/process/admin/errors.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

listen=127.0.0.1:$(free_port) nbd=127.0.0.1:$(free_port) nfs=127.0.0.1:$(free_port)
"$skerry" init --dir "$dir/n1" --name one --replicas 1 --listen "$listen" >/dev/null
token=$("$skerry" token show --dir "$dir/n1")
node_dirs=("$dir/n1")
node=("$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --nbd "$nbd" --nfs "$nfs" --s3 off --http off)
cli=("$skerry" --admin "$dir/n1.sock")

refused 7 "no node answers at" "${cli[@]}" status
refused 5 "this is not a join token" "$skerry" join "${token:0:20}" --dir "$dir/n3"

# A node that hangs: its port takes connections, and nobody answers.
python3 -c '
import socket
import time

with socket.create_server(("127.0.0.1", 0)) as s:
    print(s.getsockname()[1], flush=True)
    time.sleep(60)' >"$dir/silent" &
pids+=($!)
until_true 10 [ -s "$dir/silent" ] || fail "no mock"
"$skerry" init --dir "$dir/n0" --name zero --listen "127.0.0.1:$(cat "$dir/silent")" >/dev/null
"$skerry" token show --dir "$dir/n0" |
    "$skerry" join - --dir "$dir/n3" --name three --listen "127.0.0.1:$(free_port)" >"$dir/join.out" 2>&1 &
joining=$!

# A node of the first release would answer so, to a command that it does not know.
python3 - "$dir/old.sock" <<'P' &
import socket
import sys

with socket.socket(socket.AF_UNIX) as s:
    s.bind(sys.argv[1])
    s.listen()
    c, _ = s.accept()
    c.recv(65536)
    body = b'{"error": {"code": "no_such_route", "message": "there is no such route"}}'
    c.sendall(b"HTTP/1.1 404 Not Found\r\nContent-Type: application/problem+json\r\nConnection: close\r\n"
              b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
    c.close()
P
pids+=($!)
until_true 10 [ -S "$dir/old.sock" ] || fail "no mock"
refused 3 "is older than this tool" "$skerry" --admin "$dir/old.sock" events

rc=0
wait $joining || rc=$?
[ $rc = 7 ] || fail "join ends with $rc without an answer"
grep -q "no node of the cluster answered in time" "$dir/join.out" || fail "join without an answer: $(cat "$dir/join.out")"

# Why a directory has no node. Only who has named a socket hears of it.
refused 3 "that directory does not exist" "$skerry" node --dir "$dir/none"
refused 3 'it has no file "identity"' "$skerry" recover --dir "$dir"
refused 3 'it has no file "identity"' "${cli[@]}" token create --dir "$dir"
refused 3 "join was started there" "$skerry" status --dir "$dir/n3"
if [ ! -e /var/lib/skerry ]; then
    refused 3 "that directory does not exist" "$skerry" token create
    for command in "token create" "token show" "ca show"; do
        # shellcheck disable=SC2086
        refused 3 "its admin socket is not enough" "${cli[@]}" $command
    done
fi

# Its last life was killed just now, and has not let go of the directory yet.
python3 -c 'import fcntl, sys, time
lock = open(sys.argv[1], "a")
fcntl.lockf(lock, fcntl.LOCK_EX)
print("locked", flush=True)
time.sleep(0.5)' "$dir/n1/lock" >"$dir/dying" &
pids+=($!)
until_true 20 grep -q locked "$dir/dying" || fail "no lock"
"${node[@]}" >"$dir/n1.log" 2>&1 &
pids+=($!)
until_true 20 "${cli[@]}" status || fail "no node"

# ---- Another one beside it ----

refused 4 "a node already runs in" "${node[@]}"
"$skerry" init --dir "$dir/n2" --name two --listen "$listen" >/dev/null
other=("$skerry" node --dir "$dir/n2" --s3 off --http off)
refused 1 "for the other nodes" "${other[@]}" --nbd off --nfs off
other+=(--listen "127.0.0.1:$(free_port)")
refused 1 "for NBD clients" "${other[@]}" --nbd "$nbd" --nfs off
refused 1 "for NFS clients" "${other[@]}" --nbd off --nfs "$nfs"
refused 1 "cannot listen on the admin socket" "${other[@]}" --nbd off --nfs off --admin "$dir/n1.sock"
rm -r "$dir/n2/raft"
refused 1 "the cluster state in .* is missing" "${other[@]}" --nbd off --nfs off

# ---- Disks, images and pools ----

refused 3 "there is no pool" "${cli[@]}" image create vol1 1G
refused 2 "is neither a file nor a block device" "${cli[@]}" disk add "$dir"
refused 1 "there is not enough space for" "${cli[@]}" disk add "$dir/huge" --size 60T
"${cli[@]}" disk add "$dir/disk" --size 512M >/dev/null
cp --sparse=always "$dir/disk" "$dir/copy"
refused 6 "looks like its disk" "${cli[@]}" disk add "$dir/copy" --yes
refused 2 "is not a valid name" "${cli[@]}" image create "my disk" 1G
refused 2 "is not a valid size" "${cli[@]}" image create vol1 1X
refused 1 "too few .* are up: the pool needs .*, one for each .*, but has" "${cli[@]}" pool create many --replicas 3
"${cli[@]}" pool create one --replicas 1 >/dev/null
"${cli[@]}" -o json pool set one --replicas 1 2>"$dir/warned" | jq -e '.replicas == 1' >/dev/null || fail "pool set"
grep -q "lost for good" "$dir/warned" || fail "nobody warns of a single copy"
[ -z "$("${cli[@]}" pool set one --quota none 2>&1 >/dev/null)" ] || fail "a warning for what was not asked"
until_true 20 "${cli[@]}" image create vol1 64M --pool one || fail "no image"
refused 6 "has 1 image or volume: delete it first" "${cli[@]}" pool delete one
knows_room() { "${cli[@]}" -o json pool show one | jq -e '.size_bytes > 0'; }
until_true 60 knows_room || fail "nobody knows the room of the pool"
"${cli[@]}" image create huge 900T --pool one >"$dir/huge.out" 2>&1 || fail "an image that is thin is refused"
grep -q "larger than its pool" "$dir/huge.out" || fail "nobody warns of an image that never fits"
