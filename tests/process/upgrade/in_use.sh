#!/bin/bash
# A cluster of the last release, with all its features in use, is upgraded node by node under verified load. That release's
# mapping, vhost server, libskerry, CSI controller and Cinder driver run from before the first node until after the last.
# Its Proxmox VE and OpenNebula drivers, which only start commands, run after each step.
#
#   tests/process/upgrade/in_use.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/stored.sh
. "$(dirname "$0")/stored.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
# shellcheck source=tests/process/upgrade/rolling.sh
. "$(dirname "$0")/rolling.sh"
need dpkg-deb gcc perl qemu-storage-daemon ruby
need_python cinder grpc
release_select "$last_release"
release_program
release_library
form=in_use new=$skerry skerry=$old step=0 servers=()

unpack_release() {
    release_files "$dir/source"
    unpack_drivers "$dir/source"
    gcc -std=c17 -D_GNU_SOURCE -O2 -I "$dir/source/src" "$here/released/library.c" -o "$dir/library" \
        -L "${old%/*}" -Wl,-rpath,"${old%/*}" -lskerry
}

serve() { # NAME READY_FILE ARGUMENT...: the release's program
    "$old" "${@:3}" >"$dir/$1-server.out" 2>&1 &
    pids+=($!) between+=($!) servers+=($!)
    until_true 30 test -S "$2" || fail "the release's $1 does not start"
}

start_block_clients() {
    cli image create load-map 32M --pool ec
    cli image create load-vhost 32M
    cli image set load-vhost --cache writeback --iops 50 # its client never pauses
    cli image create load-library 8M --writers one
    cli snapshot schedule load-library --every 1m --keep 2
    serve map "$dir/map.sock" --dir "$(of 0 dir)" map load-map --foreground --socket "$dir/map.sock"
    serve vhost "$dir/vhost.sock" --dir "$(of 1 dir)" vhost load-vhost "$dir/vhost.sock"
    load nbd3 "$build/tests/chaos/nbd_load" "$dir/map.sock" load-map --seconds 1200 --until "$dir/until" --threads 4 --pause 200
    load vhost "$build/tests/process/vhost_client" "$dir/vhost.sock" use "$dir/until"
    await_cache "${servers[-1]}"
    load library "$dir/library" "$(of 2 dir)" load-library "$dir/until"
} >/dev/null

start_api_drivers() {
    local i
    mkdir "$dir/api"
    cli -o json user create load --role operator --prefix load- | jq -r .token >"$dir/api/token"
    cp "$dir/demo/ca.pem" "$dir/api/ca.crt"
    for i in 0 1 2; do echo "https://$(of $i metrics | cut -d/ -f3)"; done | paste -sd, >"$dir/api/endpoints"
    serve csi "$dir/csi.sock" csi controller --socket "$dir/csi.sock" --cluster "$dir/api" --prefix load-csi-
    local -x PYTHONPATH=$PYTHONPATH:$top/tests/kubernetes/csi:$dir/root/usr/lib/python3/dist-packages TEST_DIR=$dir no_proxy='*'
    load csi python3 "$here/released/csi_load.py" "$build"
    load cinder python3 "$here/released/cinder_load.py"
}

# command_drivers NODE PROGRAM: on that node's host, which has this skerry.
command_drivers() {
    local home=$dir/step$((++step)) drivers=$top/tests/drivers
    mkdir -p "$home/files"
    ln -s "$dir/root" "$home"
    touch "$dir/rest" # the long-running drivers work while nodes are replaced, and in all_go_on
    local -x PATH=$drivers/bin:/usr/bin:/usr/sbin TEST_DIR=$home TEST_SKERRY=$2 TEST_CLIENT_HOST
    TEST_CLIENT_HOST=$(of "$1" dir)
    perl -T -I "$drivers/proxmox" -I "$dir/root/usr/share/perl5" "$here/released/proxmox.t" $step >"$dir/proxmox.out" 2>&1 ||
        fail "the release's Proxmox VE plugin, in step $step"
    STEP=$step ruby -I "$drivers/opennebula" "$here/released/opennebula.rb" >"$dir/opennebula.out" 2>&1 ||
        fail "the release's OpenNebula drivers, in step $step"
}

# Each long-running driver and the library finish a round that has begun after this call.
rounds_of() { wc -l <"$dir/$1.json"; }
has_rounds() { [ "$(rounds_of "$1")" -ge "$2" ]; }
all_go_on() {
    local name
    local -A wanted
    rm "$dir/rest"
    for name in library csi cinder; do wanted[$name]=$(($(rounds_of $name) + 2)); done
    for name in library csi cinder; do
        until_true 180 has_rounds $name "${wanted[$name]}" || fail "the release's $name has stopped, after step $step"
    done
}

cd "$dir"
unpack_release
demo_start --size 4G
fill little
note
start_api_drivers
start_block_clients
load_on 600 # slowly, beside so many other clients
command_drivers 0 "$old"
all_go_on

first=$(leader)
for turn in 0 1 2; do
    replace $(((first + turn) % 3)) "$new"
    command_drivers $(((first + turn) % 3)) "$new"
    [ $turn = 2 ] || command_drivers $(((first + 2) % 3)) "$old"
    all_go_on
done
skerry=$new
until_true 30 is_upgraded || fail "the level does not rise under load"
replace "$(leader)" "$new" # the release's programs reconnect to an upgraded cluster
command_drivers 0 "$old"
command_drivers 1 "$new"
all_go_on

load_off
jq -e '.answers > 0 and .servers_lost == 0' "$dir/vhost.json" >/dev/null || fail "the virtual machine lost its disk"
for pid in "${servers[@]}"; do
    { kill -TERM "$pid" && wait "$pid"; } || fail "one of the release's servers has ended, or does not stop cleanly"
done
same 2 "after the upgrade"
checked
more
checked
demo_stop
jq -c --slurpfile vhost "$dir/vhost.json" ".answers += \$vhost[0].answers | .rounds = {library: $(rounds_of library),
    csi: $(rounds_of csi), cinder: $(rounds_of cinder), proxmox: $step, opennebula: $step}" "$dir/figures"
