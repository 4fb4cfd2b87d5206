# shellcheck shell=bash
# What both platforms run on: three storage nodes, and two hypervisors that are emulated guests. See README.md.
# shellcheck source=../process/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../process/lib.sh"
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=../chaos/cluster.sh
. "$here/../chaos/cluster.sh"

collect_guest_files() {
    local k
    mkdir -p "$dir/files/lib"
    cp "$skerry" "$here"/guest/* "$dir"/root/{etc/sudoers.d/skerry-opennebula,usr/lib/skerry-opennebula/device} \
        "$here"/../../deploy/package/{skerry-map@.*,map-helper,59-skerry.rules} "$dir/files"
    sed -n 's/^global_filter.*/devices { & }/p' "$here/../../docs/how-to/host-guest-disks.md" >"$dir/files/lvmlocal.conf"
    strip --strip-debug "$dir/files/skerry"
    ldd "$skerry" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | xargs cp -L -t "$dir/files/lib"
    for k in 101 102; do # a mapping needs its host's identity, but no running node
        in_space c ip addr add "10.77.0.$k/32" dev lo
        "$skerry" token show --dir "$dir/n1" |
            in_space c "$skerry" join - --dir "$dir/files/guest$k" --name "guest$k" --listen "10.77.0.$k:7400" >/dev/null
        in_space c ip addr del "10.77.0.$k/32" dev lo
    done
    for k in 1 2 3; do in_space $k ip neigh flush all; done
}

join_client_host() { # DIR NAME [OPTION OF THE TOKEN...]
    cli 1 console >/dev/null
    "$skerry" token create --dir "$dir/n1" --client "${@:3}" | in_space c "$skerry" join - --dir "$1" --name "$2" >/dev/null
}

storage_start() {
    local k
    need dpkg-deb perl qemu-img strip
    unpack_drivers "$here/../.."
    cluster_net 3
    cluster_start --replicas 3
    for k in 1 2 3; do disk $k; done
    until_true 60 is_whole 1 || fail "the cluster did not become healthy"
    mkdir "$dir/files"
    for k in 1 2 3; do head -c 256K /dev/urandom >"$dir/files/pattern$k"; done
}

hosts_start() { # [OPTION OF guest.sh...]
    local k
    "$here/../process/guest.sh" --prepare || exit
    storage_start
    collect_guest_files
    for k in 101 102; do
        spawn x "$here/../process/guest.sh" --seconds 3000 --udev --files "$dir/files" --tap bridge0 "10.77.0.$k" \
            --qemu "-pidfile $dir/guest$k.pid" "$@" "$here/guest/boot.sh" >"$dir/guest$k.log" 2>&1
    done
    for k in 101 102; do
        until_true 300 grep -xE 'ready|failed' "$dir/guest$k.log" || fail "guest$k did not boot"
        grep -qx ready "$dir/guest$k.log" || fail "guest$k could not be set up"
    done
}

on_front_end() { # COMMAND...
    in_space c env PATH="$here/bin:/usr/bin:/usr/sbin" TEST_DIR="$dir" TEST_SKERRY="$skerry" "$@" </dev/null
}
