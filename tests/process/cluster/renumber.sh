#!/bin/bash
# All nodes get new addresses, and find each other through `[net] contacts`: by a name that resolves only later, while the
# name server never answers; and by an address that is corrected while they run.
#
#   tests/process/cluster/renumber.sh BUILD_DIR
if [ "${2:-}" != inside ]; then # with a network and resolver files of its own
    unshare --map-root-user --net --mount true 2>/dev/null || { echo "skipped: no namespaces"; exit 77; }
    exec unshare --map-root-user --net --mount "$0" "${1:?"usage: $0 BUILD_DIR"}" inside
fi
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need jq ip python3 qemu-io
ip link set lo up

echo '127.0.9.9 first.test' >"$dir/hosts"
echo 'hosts: files dns' >"$dir/nsswitch.conf"
printf 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n' >"$dir/resolv.conf"
for file in hosts nsswitch.conf resolv.conf; do mount --bind "$dir/$file" "/etc/$file" || skip "cannot cover /etc/$file"; done
python3 -u -c '
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
print("listening")
while True:
    print(server.recv(512))' >"$dir/queries" &
pids+=($!)
until_true 30 grep -q listening "$dir/queries" || fail "the silent name server does not start"

nodes=()
ask() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
start_all() { # NETWORK [CONTACTS]
    local k
    for k in 1 2 3; do
        printf '[net]\nlisten = %s:7400\n%s\n' "$1.$k" "${2:+contacts = $2}" >"$dir/n$k.conf"
        "$skerry" node --dir "$dir/demo/n$k" --config "$dir/n$k.conf" --admin "$dir/n$k.sock" --nbd "$1.$k:10809" \
            --nfs off --s3 off --http off >"$dir/n$k.log" 2>&1 &
        pids+=($!) nodes[k]=$!
    done
}
stop_all() {
    local k
    kill -TERM "${nodes[@]}"
    for k in 1 2 3; do
        wait "${nodes[k]}" || fail "node $k ended with $?"
        grep -q 'msg="stopped"' "$dir/n$k.log" || fail "node $k did not stop in order"
    done
}
advises_contacts() { ask 2 -o json status | jq -e '.checks[] | select(.code == "NO_QUORUM") | .action | contains("contacts")'; }
sees_all_in() { ask "$1" -o json node list | jq -e --arg net "$2." 'length == 3 and all(.up and (.address | startswith($net)))'; }
serves_in() { # NETWORK
    local k
    for k in 1 2 3; do until_true 90 sees_all_in $k "$1" || fail "node $k does not see all nodes in $1"; done
    timeout 90 qemu-io -f raw -c "read -P 7 0 1M" -c "write -P 7 0 1M" "nbd://$1.3/disk" >"$dir/io.out" || fail "no data in $1"
}

demo_start --size 256M
until_true 60 has_voters 0 3 || fail "not three voters"
"$skerry" --admin "$(of 0 admin)" image create disk 4M >/dev/null
qemu-io -f raw -c "write -P 7 0 1M" "$(of 0 nbd)/disk" >/dev/null
demo_stop

start_all 127.0.2 "silent.test, first.test"
for k in 1 2 3; do until_true 30 grep -q 'first.test is at 127.0.9.9:7400' "$dir/n$k.log" || fail "node $k resolves nothing"; done
until_true 30 grep -q silent "$dir/queries" || fail "the name server is not asked"
until_true 30 advises_contacts || fail "NO_QUORUM does not mention contacts"
echo '127.0.2.1 first.test' 1<>"$dir/hosts" # never empty, or the name server would be asked
begin=$SECONDS
serves_in 127.0.2
echo "serving $((SECONDS - begin)) s after the name was corrected"
stop_all

start_all 127.0.3 127.0.9.8:7400
for k in 1 2 3; do until_true 30 grep -q 'is at 127.0.9.8:7400' "$dir/n$k.log" || fail "node $k has not read its contacts"; done
sed -i s/127.0.9.8/127.0.3.2/ "$dir"/n?.conf
serves_in 127.0.3
stop_all
