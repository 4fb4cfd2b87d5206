#!/bin/bash
# Three nodes and a client, each on a host of its own. Settings open and close the client ports, and hints name only
# addresses that listen. Needs root.
#
#   tests/process/cluster/listen.sh BUILD_DIR
if [ -z "${SKERRY_OWN_HOSTS:-}" ]; then
    unshare --net --mount true 2>/dev/null || { echo "skipped: namespaces are refused"; exit 77; }
    SKERRY_OWN_HOSTS=1 exec unshare --net --mount "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/../health/checks.sh"
need jq ip ss nsenter curl qemu-io nfs-ls python3

mount -t tmpfs none /run
on() { nsenter --net="/run/netns/host$1" "${@:2}"; }
client() { on 4 timeout 20 "$@"; }
ask() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
start() { # NODE
    SKERRY_LOOPS=2 nsenter --net="/run/netns/host$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 30 ask "$1" osd list || fail "n$1 does not start"
}
stop() {
    local pid
    pid=$(node_pid "$dir/n$1")
    kill "$pid"
    wait "$pid" || fail "n$1 ends with $?"
    ! grep -q "still in flight" "$dir/n$1.log" || fail "n$1 has waited for a server in vain"
}
listens() { on "$1" ss -Hln "-$2" "src 192.0.2.$1:$3" | has .; } # NODE t|u PORT
is_closed() { ! listens "$@"; }
says() { # PATTERN ARGUMENT...
    ask 1 "${@:2}" >"$dir/said" 2>&1 || { cat "$dir/said"; fail "${*:2} fails"; }
    grep -q -- "$1" "$dir/said" || { cat "$dir/said"; fail "${*:2} does not say $1"; }
}
has_not_said() { ! grep -- "$1" "$dir/said" || fail "the hint names $1"; }

ip link add name switch up type bridge || skip "no bridge"
for k in 1 2 3 4; do
    ip netns add "host$k"
    ip link add name "port$k" up master switch type veth peer name eth0 netns "host$k"
    on $k ip address add "192.0.2.$k/24" dev eth0
    on $k ip link set eth0 up
    on $k ip link set lo up
done

on 1 "$skerry" init --dir "$dir/n1" --name n1 --listen 192.0.2.1 >/dev/null
start 1
for k in 2 3; do
    "$skerry" token create --dir "$dir/n1" | on $k "$skerry" join - --dir "$dir/n$k" --name "n$k" >/dev/null
    [ $k != 2 ] || printf '[nbd]\nlisten = off\n[s3]\nlisten = 127.0.0.1:9001\n' >>"$dir/n2/node.conf"
    start $k
done
for k in 1 2 3; do ask $k disk add "$dir/disk$k" --size 256M >/dev/null; done
expect 1 60 '.health == "ok" and .raft.voters_up == 3' "the cluster does not become healthy"
ask 1 volume create home >/dev/null

hints_say_how_to_open_a_port() {
    says "config set nfs.port 2049" export add home 192.0.2.0/25 --any-port --squash none
    has_not_said "mount -t"
    says "config set s3.port 9000" s3 key create ann
    ask 1 image create db 16M >/dev/null
    says "config set nvme.port 4420" image attach db nqn.2026-01.org.example:host --from 192.0.2.4
    has_not_said "nvme connect"
}

a_client_host_is_given_no_loopback_address() {
    ask 1 console >/dev/null
    "$skerry" token create --client --dir "$dir/n1" | client "$skerry" join - --dir "$dir/client" --name client >/dev/null
    for command in "image create vm 16M" "image show vm" "image list"; do
        # shellcheck disable=SC2086
        client "$skerry" $command --dir "$dir/client" >"$dir/said" || fail "a client host cannot run $command"
        has_not_said 127.0.0.1
    done
}

nfs_opens_with_its_side_protocols() {
    says "n3 listens on 192.0.2.3:2049" config set nfs.port 2049
    client nfs-ls nfs://192.0.2.2/home || fail "a client cannot mount through the portmapper"
    listens 2 u 2049 || fail "locks are not served over UDP"
    listens 2 u 111 || fail "the portmapper is not served over UDP"
    ask 1 volume create private >/dev/null
    says " 127.0.0.1:/private" export add private 127.0.0.1
    ! client nfs-ls nfs://192.0.2.2/private 2>/dev/null || fail "a client mounts what is not exported to it"
    says " 192.0.2.1:/private" export add private 192.0.2.200
    says "192.0.2.1:2050" config set nfs.port 2050
    client nfs-ls "nfs://192.0.2.1/home?nfsport=2050&mountport=2050" || fail "the port has not moved"
    listens 1 u 2050 || fail "UDP has not moved"
    for old in "t 2049" "u 2049" "t 111" "u 111"; do
        is_closed 1 "${old% *}" "${old#* }" || fail "$old stays open"
    done
    ask 1 config set nfs.port 2049 >/dev/null 2>&1
    client nfs-ls nfs://192.0.2.1/home || fail "the port does not open again"
}

nbd_opens_with_its_guards() {
    write() { client qemu-io -f raw -c "write 0 4k" "nbd://192.0.2.1/$1" >/dev/null 2>&1; }
    says "nbd.allow" config set nbd.port 10809
    is_closed 2 t 10809 || fail "the setting overrides a node file's off"
    says "nbd://192.0.2.1:10809/open" image create open 16M
    grep -q "image allow open" "$dir/said" || fail "the hint for an open port names no grant"
    ! write open || fail "an open port is a grant"
    ask 1 config set nbd.allow 192.0.2.4 >/dev/null
    write open || fail "a client cannot write"
    ask 1 image allow open 192.0.2.200 >/dev/null
    ! write open || fail "an allow list does not hold"
    ask 1 image create closed 16M --closed >/dev/null
    ! write closed || fail "a closed image is served"
}

nvme_portals_follow() {
    ask 1 config set nvme.port 4420 >/dev/null 2>&1
    says "traddr=192.0.2.3 --trsvcid=4420" image attach db nqn.2026-01.org.example:host --from 192.0.2.4
    listens 3 t 8009 || fail "there is no discovery"
}

a_taken_port_shows_in_health() {
    nsenter --net=/run/netns/host3 python3 -c 'import socket, time; s = socket.create_server(("192.0.2.3", 9000)); time.sleep(120)' &
    local other=$!
    pids+=("$other")
    until_true 10 listens 3 t 9000 || fail "the other program does not listen"
    refused 1 listen_failed "$skerry" --admin "$dir/n1.sock" -o json config set s3.port 9000
    expect_check 1 LISTEN_FAILED "S3 on n3"
    kill "$other"
    expect_healthy 1 "the node does not try again"
    [ "$(client curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://192.0.2.3:9000/)" = 403 ] || fail "S3 is not served"
    is_closed 2 t 9000 || fail "the setting overrides a node file's address"
    says "endpoint-url http://192.0.2.1:9000" s3 key create bob
}

a_node_that_is_down_is_not_offered_and_opens_its_ports_again() {
    stop 3
    expect_check 1 NODE_DOWN n3
    status_is 1 'any(.checks[]; .code == "NODE_DOWN" and (.action | contains("DIR") | not))' || fail "the advice has a placeholder"
    says "traddr=192.0.2.1" image attach db nqn.2026-01.org.example:host --from 192.0.2.4
    has_not_said "traddr=192.0.2.3"
    start 3
    for port in 2049 4420 9000 10809; do until_true 20 listens 3 t $port || fail "port $port is closed after a restart"; done
    expect_healthy 1 "n3 does not come back"
}

closing_names_and_cuts_off_a_client() {
    is_listed() { ask 1 client list in-use | has 192.0.2.4; }
    ask 1 image create in-use 16M >/dev/null
    client qemu-io -f raw -c "write 0 4k" -c "sleep 4000" -c "write 0 4k" nbd://192.0.2.1/in-use >/dev/null 2>&1 &
    local writer=$!
    until_true 3 is_listed || fail "the client does not connect"
    says 192.0.2.4 config unset nbd.port
    ! wait $writer || fail "a client writes through a closed port"
    ask 1 config set nbd.port 10809 >/dev/null 2>&1
}

closing_ends_only_the_connections_of_that_port() {
    connections() { on 1 ss -Htn state established "src $1" | wc -l; }
    has_connections() { [ "$(connections "$1")" = "$2" ]; }
    hold() { # HOST ADDRESS PORT
        nsenter --net="/run/netns/host$1" bash -c "exec 3<>/dev/tcp/$2/$3 && exec sleep 60" &
        pids+=($!)
        until_true 5 has_connections "$2:$3" 1 || fail "no connection to $2:$3"
    }
    for protocol in nbd:10809 nfs:2049 s3:9000 nvme:4420; do
        local port=${protocol#*:}
        hold 4 192.0.2.1 "$port"
        [ "$port" = 4420 ] || hold 1 127.0.0.1 "$port"
        ask 1 config set "${protocol%:*}.port" off >/dev/null 2>&1
        for k in 1 3; do is_closed $k t "$port" || fail "n$k still listens on $port"; done
        until_true 2 has_connections "192.0.2.1:$port" 0 || fail "a connection to $port outlasts it"
        [ "$port" = 4420 ] || has_connections "127.0.0.1:$port" 1 || fail "a connection on loopback has ended"
    done
    ask 1 -o json node list | jq -e 'all(.nvme == null)' >/dev/null || fail "a portal outlasts its port"
    for k in 1 2 3; do stop $k; done
}

hints_say_how_to_open_a_port
a_client_host_is_given_no_loopback_address
nfs_opens_with_its_side_protocols
nbd_opens_with_its_guards
nvme_portals_follow
a_taken_port_shows_in_health
a_node_that_is_down_is_not_offered_and_opens_its_ports_again
closing_names_and_cuts_off_a_client
closing_ends_only_the_connections_of_that_port
echo ok
