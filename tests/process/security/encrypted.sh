#!/bin/bash
# What nodes say to each other cannot be read on the way. Three of them, each with a network namespace of its own, write
# an image, and somebody listens at their switch.
#
#   tests/process/security/encrypted.sh BUILD_DIR [new|own_host|takeover|mixed]
#
#   new        a new cluster; then with `[net] tls = off`, where all can be read
#   own_host   a tool does not encrypt to the node on its own host, unless that has `tls = always`
#   takeover   a stopped cluster of the first release starts with this program. release.sh says where the old one comes from
#   mixed      nodes and tools of this program and of the last release open each other's TLS records
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
need qemu-io python3
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$here/../upgrade/release.sh"
new=$skerry

# ---- The wire ----

# overhear COMMAND...: what passes the switch meanwhile is in $dir/heard.out (wire.py).
overhear() {
    local listener
    : >"$dir/heard.out"
    spawn "${listener_space:-x}" python3 "$here/wire.py" >>"$dir/heard.out"
    listener=$pid
    until_true 60 grep -q listens "$dir/heard.out" || return 1
    "$@" || touch "$dir/failed"
    kill "$listener"
    wait "$listener"
}
heard() { tail -n 1 "$dir/heard.out" | jq -e "$1"; }
write_through_each() {
    local k
    for k in 1 2 3; do io $k vm 60 "write -P 0x5a 0 4M" "read -P 0x5a 0 4M" || return 1; done
}

# wire_is CONDITION: of each node's packets. A busy machine lets the listener miss most of them, and connections are made
# again a moment after their node knows that they are to be encrypted: so it may take several rounds. The
# connections of clients, which are plain, show that the listener notices what can be read.
wire_is() {
    in_space x python3 -c 'import socket; socket.socket(socket.AF_PACKET, socket.SOCK_RAW)' || skip "packets cannot be read here"
    until_true 90 round_is "$1" || { tail -n 1 "$dir/heard.out" >&2; return 1; }
    [ ! -e "$dir/failed" ] || fail "a client has met an error"
}
round_is() { overhear write_through_each && heard ".clients.data > 0 and (.nodes | length == 3 and all($1))"; }
is_readable() { wire_is '.data > 0 and .frames > 0'; }
is_unreadable() { wire_is '.packets > 50 and .data == 0 and .frames == 0'; }

# ---- Nodes ----

begin() {
    local k
    cluster_net 3
    cluster_start --replicas 3
    allow_nbd
    for k in 1 2 3; do disk $k; done
    all_are_whole
    cli 1 image create vm 64M >/dev/null
}
all_are_whole() {
    local k
    for k in 1 2 3; do until_true 90 is_whole $k || fail "not whole by node $k"; done
}
all_encrypt() {
    local k
    for k in 1 2 3; do until_true 60 test -e "$dir/n$k/encrypted" || fail "node $k does not encrypt"; done
}
# shellcheck disable=SC2120 # overhear passes the wrapper
tool_works() { # [WRAPPER...]
    in_space 1 timeout 60 "$@" "$new" --dir "$dir/n1" bench vm --ops 200 >"$dir/bench.out" 2>&1 ||
        { cat "$dir/bench.out" >&2; fail "a tool does not reach the other nodes"; }
}

# ---- A new cluster ----

new_cluster() {
    begin
    all_encrypt
    is_unreadable || fail "what nodes say can be read"
    tool_works
    turned_off
    echo "nothing that nodes say can be read, unless tls is off"
}

health_names_all() { cli 1 -o json status | has "despite host keys: n1, n2, n3"; }
turned_off() {
    local k
    for k in 1 2 3; do
        printf '[net]\ntls = off\n' >"$dir/n$k/node.conf"
        stop_node $k
        back $k
        all_are_whole
    done
    until_true 30 health_names_all || fail "health does not name the nodes with tls = off"
    grep -q 'the node listens on .* without encryption' "$dir/n1.log" || fail "no warning that tls is off"
    is_readable || fail "nodes encrypt though tls is off"
    tool_works
    [ ! -e "$dir/n1/encrypted" ] || fail "tools encrypt though tls is off"

    # The cluster's secrets are in the answer, so this is encrypted all the same.
    "$new" token create --dir "$dir/n1" |
        in_space c "$new" join - --dir "$dir/n4" --name n4 >"$dir/join.out" 2>&1 || fail "no join with a token while tls is off"
    until_true 60 new_host_encrypts || fail "a host that has not turned tls off sends plain data"
}
tool_of_new_host() { in_space c timeout 60 "$new" --dir "$dir/n4" bench vm --ops 200 >"$dir/bench.out" 2>&1; }
new_host_encrypts() {
    rm -f "$dir/failed"
    overhear tool_of_new_host && [ ! -e "$dir/failed" ] && heard ".nodes[\"$(addr c)\"] | .packets > 50 and .frames == 0"
}

# ---- Within a host ----

tool_is_heard() { overhear tool_works "${@:2}" && heard ".nodes | length == 1 and all(.packets > 50 and $1)"; }
own_host() {
    local listener_space=1
    cluster_net 1
    cluster_start --replicas 1
    disk 1
    until_true 90 is_whole 1 || fail "not whole"
    until_true 60 test -e "$dir/n1/encrypted" || fail "the node does not encrypt"
    cli 1 image create vm 64M >/dev/null
    tool_works
    until_true 30 tool_is_heard '.frames > 0' || fail "a tool encrypts to its own node"
    until_true 10 tool_is_heard '.frames > 0' python3 "$here/../common/no_io_uring.py" || fail "with libuv, a tool encrypts to its own node"
    printf '[net]\ntls = always\n' >"$dir/n1/node.conf"
    stop_node 1
    back 1
    until_true 30 tool_is_heard '.frames == 0' || fail "no TLS with tls = always"
    echo "within a host, TLS is used only where it is demanded"
}

# ---- A cluster of the first release ----

takeover() {
    local k
    release_select 3e3ae5a
    release_program
    skerry=$old
    begin
    is_readable || fail "the listener notices nothing"
    skerry=$new
    for k in 1 2 3; do stop_node $k; done
    for k in 1 2 3; do start $k; done
    all_are_whole
    allow_nbd
    all_encrypt
    is_unreadable || fail "what nodes say can still be read"
    tool_works
    echo "a cluster of the first release encrypts after its upgrade"
}

mixed() {
    release_select "$last_release"
    release_program
    skerry=$old
    begin
    all_encrypt
    skerry=$new
    stop_node 2
    start 2
    all_are_whole
    is_unreadable || fail "what nodes say can be read"
    tool_works
    new=$old tool_works
    echo "two releases encrypt to each other, as client and as server"
}

case ${2:-new} in
new) new_cluster ;;
own_host) own_host ;;
takeover) takeover ;;
mixed) mixed ;;
*) fail "no form $2" ;;
esac
no_rule_broken
