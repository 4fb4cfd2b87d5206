#!/bin/bash
# Four hosts with an MTU of 9000 on one switch. A new host's firewall drops the node's port; later a switch port has
# an MTU of 1500. Status names both faults, and writes go on. Other scenarios have firewalls that send resets, or spare
# established connections. Needs root.
#
#   tests/process/health/links.sh BUILD_DIR [SCENARIOS]
if [ -z "${SKERRY_OWN_HOSTS:-}" ]; then
    unshare --net --mount true 2>/dev/null || { echo "skipped: namespaces are refused"; exit 77; }
    SKERRY_OWN_HOSTS=1 exec unshare --net --mount "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/checks.sh"
need jq ip iptables-legacy nsenter curl qemu-io

mount -t tmpfs none /run
mount -t tmpfs none /var/lib
on() { nsenter --net="/run/netns/host$1" "${@:2}"; }
ask() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
has_metric() { on 1 curl -s --noproxy '*' http://127.0.0.1:7409/metrics | has "^skerry_cluster_health_check{code=\"$1\"} [1-9]"; }
start() {
    nsenter --net="/run/netns/host$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" \
        --nbd 127.0.0.1:10809 --nfs off --s3 off --http 127.0.0.1:7409 >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 30 ask "$1" osd list || fail "n$1 does not start"
}

ip link add name switch up mtu 9000 type bridge || skip "no bridge"
for k in 1 2 3 4; do
    ip netns add "host$k"
    ip link add name "port$k" up mtu 9000 master switch type veth peer name eth0 mtu 9000 netns "host$k"
    on $k ip address add "192.0.2.$k/24" dev eth0
    on $k ip link set eth0 up
    on $k ip link set lo up
done
# A bridge forwards offloaded segments whatever their size. Host 1 sends single packets, as a real switch sees them.
on 1 ip link set eth0 gso_max_segs 1

on 1 "$skerry" init --dir "$dir/n1" --name n1 --listen 192.0.2.1 >/dev/null
start 1
token() { "$skerry" token create --dir "$dir/n1"; }
for k in 2 3; do
    token | on $k "$skerry" join - --dir "$dir/n$k" --name "n$k" >/dev/null
    start $k
done
for k in 1 2 3; do ask $k disk add "$dir/disk$k" --size 256M >/dev/null; done
expect_healthy 1 "the cluster does not become healthy"
ask 1 image create data 16M >/dev/null
io() { on "${2:-1}" timeout 60 qemu-io -f raw -c "$1 0 16M" nbd://127.0.0.1/data >/dev/null; }

firewall_is_named() {
    mkdir "$dir/bin"
    ln -s /bin/true "$dir/bin/systemd-sysusers"
    cat >"$dir/bin/systemctl" <<EOF
#!/bin/sh
[ "\$1" != enable ] || "$skerry" node --nbd off --nfs off --s3 off --http off >"$dir/n4.log" 2>&1 &
EOF
    chmod +x "$dir/bin/systemctl"
    node_dirs+=(/var/lib/skerry)
    ln -s /run/skerry/admin.sock "$dir/n4.sock"
    on 4 iptables-legacy -A INPUT -p tcp --dport 7400 -j DROP || skip "no packet filter"
    SECONDS=0
    PATH=$dir/bin:$PATH refused 1 "this node has joined and is running, but other nodes cannot reach it" \
        nsenter --net=/run/netns/host4 "$skerry" join "$(token)" --name n4 --service
    grep -q "n4 at 192.0.2.4:7400" "$dir/refused.out" || fail "join does not name the address"
    for k in 1 2 4; do expect_check $k NODE_UNREACHABLE "n4 at 192.0.2.4:7400"; done
    echo "the firewall is named after $SECONDS s"
    has_metric NODE_UNREACHABLE || fail "no metric shows the firewall"
    on 4 iptables-legacy -F INPUT
    expect_healthy 1 "the warning outlasts the firewall"
}

mtu_is_named() {
    ip link set port3 mtu 1500
    SECONDS=0
    io "write -P 1" || fail "writes hang on a link that drops large packets"
    echo "writes go on after $SECONDS s"
    io "read -P 1" || fail "reads fail on a link that drops large packets"
    for k in 1 2 3; do expect_check $k LINK_MTU "n1 to n3 .MTU 9000.*n2 to n3"; done
    echo "the MTU is named after $SECONDS s"
    status_is 1 'all(.checks[]; .message | test("n1 to n2|n2 to n1") | not)' || fail "a sound link is blamed"
    status_is 1 'all(.checks[]; .action | test("^(wait|start)") | not)' || fail "misleading advice: $(ask 1 status)"
    status_is 1 'any(.checks[]; .action | test("ping -M do -s 8972 [0-9.]+$"))' || fail "the advice names no address"
    has_metric LINK_MTU || fail "no metric shows the MTU"
    ip link set port3 mtu 9000
    expect_healthy 1 "the warning outlasts the wrong MTU"
}

nobody_was_dead() { ask 1 meta dump | jq -e 'all(.osd[]; .dead_incarnation == 0)' >/dev/null; }

resets_kill_no_osd() {
    local reset=(-j REJECT --reject-with tcp-reset)
    io "write -P 2" || fail "no first write"
    on 3 iptables-legacy -A INPUT -p tcp --dport 7400 "${reset[@]}" || skip "no packet filter that sends resets"
    expect_check 1 NODE_UNREACHABLE "n3 at 192.0.2.3:7400"
    nobody_was_dead || fail "resets on its port get a live OSD declared dead"
    io "read -P 2" || fail "reads hang on a node whose port is reset"
    io "write -P 3" || fail "writes hang on a node whose port is reset"
    on 3 iptables-legacy -A INPUT -p tcp "${reset[@]}"
    expect_check 1 NODE_DOWN n3
    io "write -P 4" || fail "writes hang on a node whose connections are all reset"
    nobody_was_dead || fail "resets of all connections get a live OSD declared dead"
    on 3 iptables-legacy -F INPUT
    expect_healthy 1 "the warning outlasts the resets"
}

resets_between_followers_are_bypassed() {
    local pair
    mapfile -t pair < <(ask 1 -o json node list | jq '.[] | select(.leader | not) | .id')
    for k in 0 1; do
        on "${pair[k]}" iptables-legacy -A INPUT -p tcp --dport 7400 -s "192.0.2.${pair[1 - k]}" -j REJECT --reject-with tcp-reset
    done
    io "write -P 5" "${pair[1]}" || fail "writes hang on resets between two followers"
    nobody_was_dead || fail "resets between two followers get a live OSD declared dead"
    for k in 0 1; do on "${pair[k]}" iptables-legacy -F INPUT; done
    expect_healthy 1 "the warning outlasts the resets between followers"
}

stateful_firewall_is_named() {
    on 2 iptables-legacy -A INPUT -p tcp --syn --dport 7400 -j DROP || skip "no packet filter"
    SECONDS=0
    for k in 1 2; do expect_check $k NODE_UNREACHABLE "n1 to n2 at 192.0.2.2:7400" 60; done
    echo "the stateful firewall is named after $SECONDS s"
    on 2 iptables-legacy -F INPUT
    expect_healthy 1 "the warning outlasts the stateful firewall"
}

silent_node_is_only_down() {
    local pid blamed=no
    pid=$(node_pid "$dir/n3")
    kill -STOP "$pid"
    ! until_true 18 status_is 1 'any(.checks[]; .code == "NODE_UNREACHABLE" or .code == "LINK_MTU")' || blamed=yes
    kill -CONT "$pid"
    [ $blamed = no ] || fail "the network is blamed for a node that is stopped"
}

for scenario in ${2:-firewall_is_named mtu_is_named silent_node_is_only_down}; do "$scenario"; done
