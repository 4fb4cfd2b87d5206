#!/bin/bash
# A client host runs no node, holds no secret of the cluster, and uses only the images in its scope.
#
#   tests/process/attach/client_hosts.sh BUILD_DIR
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-io nbdinfo

demo_start
library=$build/tests/process/library
admin=("$skerry" --dir "$(of 0 dir)")
host=("$skerry" --dir "$dir/pve")
reader=("$skerry" --dir "$dir/reader")
uri() { echo "nbd+unix:///vms/$1?socket=$dir/$1.sock"; }
io() { timeout 30 qemu-io -f raw "${@:2}" "$(uri "$1")" >"$dir/io.out" 2>&1; }

join() { # NAME [OPTION OF THE TOKEN...]
    "${admin[@]}" token create --client "${@:2}" | "$skerry" join - --dir "$dir/$1" --name "$1" >/dev/null
}

map() { # HOST NAME: maps vms/NAME, and sets $mapping
    : >"$dir/$2.log" # or an earlier mapping's line may be read before this one begins
    "$skerry" --dir "$dir/$1" map "vms/$2" --foreground --socket "$dir/$2.sock" >"$dir/$2.log" 2>&1 &
    mapping=$!
    pids+=("$mapping")
    until_true 20 grep 'is served' "$dir/$2.log" || fail "$1 cannot map $2"
}

stop() {
    kill "$1"
    wait "$1"
}

head -c 1M /dev/urandom >"$dir/data"
{
    "${admin[@]}" image import "$dir/data" payroll
    "${admin[@]}" snapshot create payroll@s
    "${admin[@]}" image clone payroll@s vms/clone
    "${admin[@]}" pool create slow --pgs 4
    "${admin[@]}" image create vms/slow 1M --pool slow
} >/dev/null
join pve --pool default --prefix vms/
join reader --read-only

echo "reading needs no API, and a clone reads through its foreign parent"
"${host[@]}" image export vms/clone - | cmp - "$dir/data"
"${admin[@]}" console off >/dev/null
refused 7 api_off "${host[@]}" image list -o json
"${admin[@]}" console on --port "$(free_port)" >/dev/null

echo "commands work within the scope"
[ "$("${host[@]}" image list -o json | jq -c 'map([.name, .clone_of])')" = '[["vms/clone",null]]' ] || fail "image list"
{
    "${host[@]}" image import "$dir/data" vms/imported
    "${host[@]}" image copy vms/imported vms/copy
    "${host[@]}" image delete vms/imported --yes
    "${host[@]}" image create vms/a 64M
    "${host[@]}" snapshot create vms/a@before
} >/dev/null
"${reader[@]}" image export vms/copy - | cmp - "$dir/data"
"${admin[@]}" events | has host:pve || fail "the events do not name the host"

echo "and not outside it"
for name in payroll vms/slow; do
    refused 3 "there is no image" "${host[@]}" image export $name "$dir/no"
    refused 3 "there is no image" "${host[@]}" image delete $name --yes
done
refused 5 "host's scope" "${host[@]}" image create other 1M
refused 5 "host's scope" "${host[@]}" image rename vms/a other
refused 5 "host's scope" "${host[@]}" volume create vms/files
refused 5 "host's scope" "${reader[@]}" status
refused 5 "on a node" "${host[@]}" host remove reader
refused 2 "on a node" "${host[@]}" image copy vms/a@before vms/later --background
refused 5 "on a node" "${reader[@]}" image delete vms/a --yes
is_audited() { grep -h 'host:pve' "$dir"/demo/n?.log | grep out_of_scope; }
until_true 5 is_audited || fail "the audit log lacks the refusals"

echo "EC pools and diffs, after the CA was replaced"
join backup --prefix ec/
backup=("$skerry" --dir "$dir/backup")
{
    "${admin[@]}" pool create ec --ec 2+1 --pgs 4
    "${admin[@]}" ca rotate
    "${backup[@]}" image import "$dir/data" ec/a --pool ec
    "${backup[@]}" snapshot create ec/a@1
    "${backup[@]}" snapshot create ec/a@2
    "${backup[@]}" image export ec/a@2 "$dir/diff" --since 1
} >/dev/null
"${backup[@]}" image export ec/a@2 - | cmp - "$dir/data"
[ "$(stat -c %s "$dir/diff")" -lt 65536 ] || fail "the diff has unchanged blocks"

# In a mount namespace, with a /var/lib and a user skerry of its own. The token is on stdin.
use_default_directory() { # PROGRAM
    mount -t tmpfs none /var/lib
    cp "$1" /var/lib/program
    printf 'root:x:0:0:::\nskerry:x:987:987:::\n' >/var/lib/passwd
    mount --bind /var/lib/passwd /etc/passwd
    unset SKERRY_ADMIN
    /var/lib/program join - --name front
    : >/var/lib/skerry/peers # root rewrites it, without CAP_CHOWN like a mapping's service
    setpriv --bounding-set -chown /var/lib/program image export vms/clone - | wc -c
    setpriv --reuid 987 --regid 987 --clear-groups sh -c 'grep . /var/lib/skerry/peers && /var/lib/program image show vms/a'
}
if unshare --mount true 2>/dev/null; then
    echo "root and the user skerry share the default directory"
    "${admin[@]}" token create --client |
        unshare --mount bash -ec "$(declare -f use_default_directory); use_default_directory \"\$0\"" "$skerry" >/dev/null
fi

echo "libskerry and vhost"
"$library" all "$dir/pve" vms/a
writes() { # ERRNO DIR IMAGE
    local code=0
    timeout 20 "$library" try "$2" "$3" || code=$?
    [ $code = "$1" ] || fail "writing $3 from $2 ended with $code"
}
writes 2 "$dir/pve" payroll
writes 30 "$dir/reader" vms/a
"${host[@]}" image allow vms/a 10.9.9.9 >/dev/null
writes 13 "$dir/pve" vms/a
"${host[@]}" image allow vms/a 127.0.0.1 >/dev/null
writes 0 "$dir/pve" vms/a
"${host[@]}" image create vms/vm 64M >/dev/null
"${host[@]}" vhost vms/vm "$dir/vhost.sock" >"$dir/vhost.log" 2>&1 &
vhost=$!
pids+=("$vhost")
until_true 20 test -S "$dir/vhost.sock" || fail "no vhost socket"
(sleep 1 && touch "$dir/enough") &
"$build/tests/process/vhost_client" "$dir/vhost.sock" use "$dir/enough"
stop $vhost

echo "a read-only host maps read-only"
map reader clone
nbdinfo --is read-only "$(uri clone)" || fail "it is offered for writing"
io clone -r -c 'read 0 4k' || fail "it cannot be read"
stop "$mapping"

echo "writes fail when their host becomes read-only"
"${host[@]}" image create vms/busy 16M >/dev/null
is_writing() { "${admin[@]}" client list "$1" -o json | jq -e 'any(.writer and .node == "pve")'; }
map pve busy
fio_start "$(uri busy)" 60 --size=16M
until_true 10 is_writing vms/busy || fail "client list does not show the host"
"${admin[@]}" host set pve --access read >/dev/null
until_true 5 has_no_files "$fio_pid" || fail "they go on, or hang"
wait "$fio_pid" && fail "fio met no error"
"${admin[@]}" host set pve --access write >/dev/null
until_true 5 io busy -c 'write 0 4k' || fail "it cannot write again"
stop "$mapping"

echo "write-back caching"
"${host[@]}" image set vms/busy --cache writeback >/dev/null
map pve busy
io busy -c 'write -P 9 0 4k' || fail "a cached write"
stop "$mapping"
"${admin[@]}" image export vms/busy "$dir/busy" >/dev/null
qemu-io -f raw -c 'read -P 9 0 4k' "$dir/busy" >/dev/null

echo "locks name the host, and a mapping loses an image that leaves the scope"
"${host[@]}" image set vms/copy --writers one >/dev/null
"${admin[@]}" image lock vms/copy pve >/dev/null
map pve copy
io copy -c 'write -P 7 0 4k' || fail "its own lock keeps the host out"
writes 16 "$(of 0 dir)" vms/copy # although the node has the same address
"${admin[@]}" image rename vms/copy moved >/dev/null
cannot_read() { ! io "$1" -r -c 'read 0 4k'; }
until_true 5 cannot_read copy || fail "it still reads"
stop "$mapping"

echo "attachments name the host"
"${host[@]}" map vms/vm --attach --socket "$dir/vm.sock" >/dev/null
pids+=("$("${host[@]}" maps -o json | jq '.[0].pid')")
hosts_of() { "${admin[@]}" image attachments "$1" -o json | jq -r '.attachments[].host'; }
[ "$(hosts_of vms/vm)" = pve ] || fail "attached to '$(hosts_of vms/vm)'"
io vm -c 'write -P 8 0 4k' -c 'read -P 8 0 4k' || fail "I/O on an attached image"
"${admin[@]}" events | has 'attached image vms/vm' || fail "no event"
"${host[@]}" unmap vms/vm --detach >/dev/null
[ -z "$(hosts_of vms/vm)" ] || fail "still attached"

echo "I/O and commands survive the loss of each node"
"${host[@]}" image attach vms/a pve >/dev/null
map pve a
fio_start_bursts "$(uri a)" 15 --size=16M
for node in 0 1 2; do
    node_kill $node
    "${host[@]}" snapshot create "vms/clone@without$node" >/dev/null
    node_restart $node
    until_true 60 is_whole $node || fail "node $node did not recover"
done
fio_end 3

echo "its directory has no secret of the cluster, and no foreign name"
secret=$(sed -n 's/^secret = //p' "$(of 0 dir)/identity")
[ ${#secret} = 64 ] || fail "the node has no secret to look for"
grep -rlF -e "$secret" -e payroll "$dir/pve" && fail "it is in these files"

echo "removing the host stops its mapping within 5 s, and ends its access to the API"
fio_start_bursts "$(uri a)" 60 --size=16M
until_true 10 is_writing vms/a || fail "client list does not show the host"
begun=$(date +%s%3N)
"${admin[@]}" host remove pve >/dev/null
until_true 10 has_no_files "$mapping" || fail "the mapping still runs"
took=$(($(date +%s%3N) - begun))
echo "after $took ms"
[ $took -lt 5000 ] || fail "too late"
wait "$fio_pid" && fail "fio met no error"
[ -z "$(hosts_of vms/a)" ] || fail "still attached"
refused 5 "refuses this host" "${host[@]}" image list
demo_stop
