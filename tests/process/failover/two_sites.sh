#!/bin/bash
# Follows docs/how-to/two-sites.md with five hosts in network namespaces. Under verified writes, the link between the
# sites fails, and then the lead site. Last, the site that alone has the newest data fails. Needs root.
#
#   tests/process/failover/two_sites.sh BUILD_DIR
if [ -z "${SKERRY_OWN_HOSTS:-}" ]; then
    unshare --net --mount true 2>/dev/null || { echo "skipped: namespaces are refused"; exit 77; }
    SKERRY_OWN_HOSTS=1 exec unshare --net --mount "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/../health/checks.sh"
need jq ip iptables-legacy nsenter fio qemu-io

how_to=$(dirname "$0")/../../../docs/how-to/two-sites.md
declare -A address=([e1]=192.0.2.1 [e2]=192.0.2.2 [w1]=192.0.2.65 [w2]=192.0.2.66 [witness]=192.0.2.129)
declare -A location=([e1]=east/e1 [e2]=east/e2 [w1]=west/w1 [w2]=west/w2 [witness]=third/witness)
east=192.0.2.0/26 west=192.0.2.64/26 fio_host=e1

on() { nsenter --net="/run/netns/$1" "${@:2}"; }
ask() { "$skerry" --admin "$dir/$1.sock" "${@:2}"; }
io() { on "$1" timeout 90 qemu-io -f raw -c "$2 0 8M" nbd://127.0.0.1/marks >"$dir/io.$1" 2>&1 && ! grep -q failed "$dir/io.$1"; }
# fio_start runs this in the background.
fio() { exec nsenter --net="/run/netns/$fio_host" fio "$@"; }

start() {
    nsenter --net="/run/netns/$1" "$skerry" node --dir "$dir/$1" --admin "$dir/$1.sock" \
        --nbd 127.0.0.1:10809 --nfs off --s3 off --http off >>"$dir/$1.log" 2>&1 &
    pids+=($!)
}

cut_link() {
    for host in e1 e2; do on $host iptables-legacy -A INPUT -s $west -j DROP; done
    for host in w1 w2; do on $host iptables-legacy -A INPUT -s $east -j DROP; done
}
heal_link() { for host in e1 e2 w1 w2; do on $host iptables-legacy -F INPUT; done; }

# As in a power cut, nobody is told that the connections have ended.
lose_east() {
    for host in e1 e2; do ip link set "to-$host" nomaster; done
    for host in e1 e2; do
        local pid
        pid=$(node_pid "$dir/$host")
        kill -KILL "$pid"
        wait "$pid" 2>/dev/null || true
    done
}
restore_east() {
    for host in e1 e2; do
        ip link set "to-$host" master switch
        start $host
    done
}

# is_on HOST NODE...: by that host's word, every PG is active on exactly the disks of these nodes.
is_on() {
    ask "$1" meta dump | jq -e --args '
        [.node[] | select(.name | IN($ARGS.positional[])) | .id] as $nodes
        | [.osd[] | select(.node | IN($nodes[])) | .id] as $osds
        | all(.pg[]; .active and .in_sync == $osds)' "${@:2}" >/dev/null
}
expect_on() { until_true 60 is_on "$@" || { ask "$1" pg list >&2; fail "the PGs are not on ${*:2}"; }; }
owner_is_in_east() {
    ask e1 meta dump | jq -e '[.node[] | select(.location | startswith("east/")) | .id] as $east | all(.volume[]; .owner | IN($east[]))' >/dev/null
}
needs_witness() { [ "$(ask "$1" -o json osd ok-to-stop witness | jq .cluster_ok)" = false ]; }
# fio_end counts killed nodes, and a site has two.
end_load() {
    fio_end 2 >"$dir/load.out"
    echo "$1:$(cut -d ';' -f 2- "$dir/load.out")"
}
show_status() { echo "-- $2"; ask "$1" status || true; }

set_up() {
    mount -t tmpfs none /run
    ip link add name switch up type bridge || skip "no bridge"
    for host in "${!address[@]}"; do
        ip netns add "$host"
        ip link add name "to-$host" up master switch type veth peer name eth0 netns "$host"
        on "$host" ip address add "${address[$host]}/24" dev eth0
        on "$host" ip link set eth0 up
        on "$host" ip link set lo up
    done
    on e1 iptables-legacy -F INPUT || skip "no packet filter"
    # The first node leads Raft, and is not in the lead site: the hardest case for a broken link.
    on w1 "$skerry" init --dir "$dir/w1" --name w1 --listen "${address[w1]}" >/dev/null
    for host in w1 w2 e1 e2 witness; do
        [ $host = w1 ] || "$skerry" token create --dir "$dir/w1" | on $host "$skerry" join - --dir "$dir/$host" --name $host >/dev/null
        printf '[node]\nlocation = %s\n' "${location[$host]}" >>"$dir/$host/node.conf"
        start $host
        until_true 30 ask $host osd list || fail "$host does not start"
        [ $host = witness ] || ask $host disk add "$dir/$host.disk" --size 512M >/dev/null
    done
    until_true 30 ask w1 image create vm 128M || fail "there is no default pool"
    read -ra words < <(grep -m 1 '^skerry pool set default' "$how_to")
    ask w1 "${words[@]:1}"
    ask w1 image create marks 8M >/dev/null
    ask w1 volume create home >/dev/null
    expect_on w1 e1 e2 w1 w2
    expect w1 90 '.health == "ok" and .raft.voters == 5 and .survives_another_failure' "two sites and a witness are not healthy"
    show_status w1 "both sites work"
}

link_fails() {
    io w1 "write -P 1" || fail "the west cannot write"
    fio_host=e1 fio_start nbd://127.0.0.1/vm 16 --rate_iops=200
    sleep 2
    cut_link
    expect_on witness e1 e2
    end_load "the link fails"
    until_true 30 owner_is_in_east || fail "a volume's owner stays in the west"
    io e2 "read -P 1" || fail "a write of the west is lost"
    io e2 "write -P 2" || fail "the east cannot write without the link"
    io w1 "read -P 2" &
    local reader=$!
    expect_check witness PG_DEGRADED .
    expect_check witness NODE_UNREACHABLE .
    show_status witness "the link is down"
    for host in witness e1; do
        until_true 30 needs_witness $host || fail "$host lets the witness stop, which would end quorum"
    done
    ask witness osd ok-to-stop w1 >/dev/null || fail "a host of the site that waits may not stop"
    sleep 3
    kill -0 $reader 2>/dev/null || fail "a read in the west did not wait for the link"
    heal_link
    wait $reader || fail "the read that waited in the west has failed, or is stale"
    expect_on witness e1 e2 w1 w2
}

lead_site_fails() {
    io e1 "write -P 3" || fail "the east cannot write"
    fio_host=w1 fio_start nbd://127.0.0.1/vm 16 --rate_iops=200
    sleep 2
    lose_east
    expect_on w1 w1 w2
    end_load "the lead site fails"
    io w2 "read -P 3" || fail "a write of the east is lost"
    io w2 "write -P 4" || fail "the west cannot write alone"
    expect_check w1 PG_DEGRADED .
    show_status w1 "the east is down"
    restore_east
    expect_on w1 e1 e2 w1 w2
    io e1 "read -P 4" || fail "the east reads old data"
}

outdated_site_waits() {
    expect w1 60 '.raft.voters == 5' "the east does not get its votes back"
    cut_link
    expect_on witness e1 e2
    io e1 "write -P 5" || fail "the east cannot write without the link"
    lose_east
    heal_link
    io w1 "read -P 5" &
    local reader=$!
    expect w1 30 '.osds.up == 2 and (.writable | not)' "the west serves without the newest data"
    sleep 5
    kill -0 $reader 2>/dev/null || fail "a read in the west did not wait for the east"
    show_status w1 "the east is down, and alone has the newest data"
    restore_east
    wait $reader || fail "the read that waited in the west has failed, or is stale"
    expect_on w1 e1 e2 w1 w2
}

set_up
link_fails
lead_site_fails
outdated_site_waits
expect_healthy w1 "the cluster does not become healthy again"
echo "two sites: the link and a site failed under load, and nothing was lost"
