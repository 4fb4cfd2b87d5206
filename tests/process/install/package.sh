#!/bin/bash
# The Debian package, unpacked into a folder of its own, on three hosts with a network, disks and folders of their own:
# the commands of docs/tutorials/three-nodes.md, as they stand there. In place of systemd, something starts the node as
# the unit says, as its user and with its capabilities; in place of mount, a client lists the file system. Each host has
# an /etc of its own, so this machine gets no user. Also what `cmake --install` puts into a prefix.
#
#   tests/process/install/package.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
need jq ip qemu-io cpack clang++-14 pkg-config dpkg-deb man nfs-ls promtool systemd-analyze systemd-sysusers useradd setpriv
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"

# ---- What is in the package ----

(cd "$build" && rm -rf install && cpack -G DEB -B "$dir/made") >"$dir/cpack.out" 2>&1 || fail "cpack"
root=$dir/root
dpkg-deb -x "$dir"/made/skerry_*.deb "$root" || fail "dpkg-deb"
dpkg-deb -e "$dir"/made/skerry_*.deb "$dir/control" || fail "dpkg-deb"
skerry=$root/usr/bin/skerry
unit=$root/usr/lib/systemd/system/skerry.service
dpkg-deb -f "$dir"/made/skerry_*.deb Depends | grep -q libsqlite3 || fail "the package names no libraries"
dpkg-deb -f "$dir"/made/skerry_*.deb Depends | grep -q ca-certificates || fail "the package lacks the CAs for HTTPS targets"
dpkg-deb -f "$dir"/made/skerry_*.deb Depends | grep -q libcurl || fail "the package lacks libcurl, which is loaded on demand"
"$skerry" node --check "$root/etc/skerry/node.conf" >/dev/null || fail "its node file is wrong"
for page in "$root"/usr/share/man/man?/*; do
    man --warnings=w -l "$page" >"$dir/page" 2>"$dir/page.all" || fail "man -l $page"
    grep -v "\(can't break\|cannot adjust\) line" "$dir/page.all" >"$dir/page.err" || true
    [ ! -s "$dir/page.err" ] || { cat "$dir/page.err"; fail "$page is not right"; }
    grep -q '^NAME' "$dir/page" || fail "$page has no name"
done
promtool check config "$root/usr/share/skerry/prometheus/prometheus.yml" >/dev/null || fail "the package has no rules for Prometheus"
[ -f "$root/usr/lib/udev/rules.d/59-skerry.rules" ] || fail "the package has no udev rule"
grep -qx tls "$root/usr/lib/modules-load.d/skerry.conf" || fail "the package does not load kernel TLS"
grep -qx /etc/needrestart/conf.d/skerry.conf "$dir/control/conffiles" || fail "the package has no rule for needrestart"
# shellcheck disable=SC2016 # Perl expands them
spared=$(perl -le '$nrconf{override_rc} = {qr(^dbus) => 0}; do shift or $@ and die; %rules = %{$nrconf{override_rc}};
    for $unit (@ARGV) { print $unit if grep { $unit =~ $_ && !$rules{$_} } keys %rules }' \
    "$root/etc/needrestart/conf.d/skerry.conf" {dbus,skerry,skerry-map@vm,skerry-other,ssh}.service | xargs)
[ "$spared" = "dbus.service skerry.service skerry-map@vm.service" ] || fail "needrestart spares $spared"
map_unit=${unit%.service}-map@.service
said=$(systemd-analyze verify --man=no "$unit" "$map_unit" 2>&1 || true)
[ -z "$said" ] || ! grep -v 'usr/bin/skerry is not executable' <<<"$said" || fail "systemd does not take the units"
exposure=$(systemd-analyze security --offline=true "$unit" | sed -n 's/.*Overall exposure level.*: \([0-9.]*\) .*/\1/p')
awk -v e="$exposure" 'BEGIN { exit !(e != "" && e <= 2.5) }' || fail "the unit's exposure is '$exposure'"

# ---- Programs that use the library ----

flags=$(PKG_CONFIG_PATH=$(dirname "$(find "$root" -name skerry.pc)") PKG_CONFIG_SYSROOT_DIR=$root pkg-config --cflags --libs skerry)
libraries=$(grep -o "\(^\| \)-L[^ ]*" <<<"$flags" | sed "s/^ *-L//")
# shellcheck disable=SC2086
gcc -std=c99 -D_DEFAULT_SOURCE -Wall -Wextra -Werror "$root"/usr/share/doc/skerry/examples/save.c $flags -o "$dir/save" || fail "no program in C can be made with the library"
# shellcheck disable=SC2086
clang++-14 -Wall -Wextra -Werror "$here/../attach/library.cpp" $flags -o "$dir/library" || fail "no program in C++ can be made with the library"
nm -D --defined-only "$libraries/libskerry.so" | grep -v ' skerry_[a-z_]*@@SKERRY_[12]$\| A SKERRY_[12]$' && fail "the library shows what is its own"

# ---- Without a package ----

prefixed=$dir/opt
cmake --install "$build" --prefix "$prefixed" >"$dir/install.out" 2>&1 || fail "cmake --install"
grep -qx "ExecStart=$prefixed/bin/skerry node .*" "$prefixed/lib/systemd/system/skerry.service" || fail "its unit starts another program"
[ -f "$prefixed/lib/sysusers.d/skerry.conf" ] || fail "it does not describe its user"
MANPATH=$prefixed/share/man man -w skerry-pool >/dev/null || fail "it installs no man pages"
[ "$(PKG_CONFIG_PATH=$(dirname "$(find "$prefixed" -name skerry.pc)") pkg-config --variable=prefix skerry)" = "$prefixed" ] ||
    fail "its library is looked for elsewhere"

# completes EXPECTED WORD...: what bash offers for the last of these words, by the function that is registered.
completes() {
    local offered
    offered=$(cd "$dir" && bash -c '. "$0" && COMP_WORDS=("$@") && COMP_CWORD=$(($# - 1)) &&
        "$(complete -p skerry | sed "s/.*-F \([^ ]*\).*/\1/")"; echo "${COMPREPLY[*]}"' \
        "$prefixed/share/bash-completion/completions/skerry" skerry "${@:2}")
    [ "$offered" = "$1" ] || fail "bash completes 'skerry ${*:2}' to '$offered'"
}
completes pool poo
completes rename node ren
completes --object-size pool create fast --obj
completes create -o json token cr
completes opt disk add op
cmp {"$prefixed","$root/usr"}/share/bash-completion/completions/skerry || fail "the package completes otherwise"

# What was installed runs a cluster where neither the sources nor what was built from them can be seen.
unshare --mount true 2>/dev/null || skip "mount namespaces are refused"
alone=$dir/alone
cat >"$alone" <<EOF
#!/bin/sh
cd / && exec unshare --mount sh -c 'mount -t tmpfs none "\$1" && mount -t tmpfs none "\$2" && shift 2 && exec "\$@"' \\
    - "$build" "$(realpath "$here/../../..")" "$prefixed/bin/skerry" "\$@"
EOF
chmod +x "$alone"
skerry=$alone demo_start --size 256M
"$alone" --admin "$(of 0 admin)" image create vm 8M >/dev/null || fail "what was installed makes no image"
qemu-io -f raw -c "write -P 5 0 1M" -c "read -P 5 0 1M" "$(of 0 nbd)/vm" >/dev/null || fail "what was installed does not serve"
demo_stop

# ---- The tutorial ----

names=(- one two three)
mkdir -p "$dir/bin"
cat >"$dir/bin/systemctl" <<EOF
#!/bin/sh
[ "\$1" = cat ] && exec cat "$unit"
case "\$*" in *skerry-map@*) shift && exec "$dir/bin/map-service" "\$@" ;; esac
[ "\$*" = "enable --now skerry.service" ] || exit 1
set -e
said() { sed -n "s/^\$1=//p" "$unit"; }
caps() { # those that this machine has
    printf %s -all
    for cap in \$(said "\$1" | sed 's/CAP_//g' | tr A-Z a-z); do
        if setpriv --dump | grep -q "bounding set:.*\$cap"; then printf ,+%s "\$cap"; fi
    done
}
user=\$(said User) group=\$(said Group)
for folder in "/var/lib/\$(said StateDirectory)" "/run/\$(said RuntimeDirectory)"; do
    mkdir -p "\$folder"
    [ "\$(stat -c %U:%G "\$folder")" = "\$user:\$group" ] || chown -hR "\$user:\$group" "\$folder"
done
\$(said ExecStartPre | sed -n 's/^+//p')
umask "\$(said UMask)"
env -i setsid setpriv --reuid "\$user" --regid "\$group" --init-groups --no-new-privs \\
    --bounding-set "\$(caps CapabilityBoundingSet)" --inh-caps "\$(caps AmbientCapabilities)" \\
    --ambient-caps "\$(caps AmbientCapabilities)" $root/\$(said ExecStart) >>"$dir/\$(hostname).log" 2>&1 &
echo \$! >>"$dir/started"
EOF
# VERB UNIT [OPTION]. As long as there is map.wanted, systemd would start the process again.
cat >"$dir/bin/map-service" <<EOF
#!/bin/sh
case "\$1 \$3" in "stop " | "disable --now") rm -f "$dir/map.wanted" ;; esac
case \$1 in
reset-failed) rm -f "$dir/map.exit" ;;
start)
    touch "$dir/map.wanted"
    image=\$(systemd-escape --unescape --instance "\$2")
    eval "set -- \$(sed -n 's/^ExecStart=//p' "$map_unit" | sed "s|%I|\$image|")"
    {
        NOTIFY_SOCKET= setsid $root/"\$@" &
        echo \$! >>"$dir/started"
        wait \$!
        echo \$? >"$dir/map.exit"
    } >>"$dir/map.log" 2>&1 &
    ;;
is-failed)
    ! grep -qsx 5 "$dir/map.exit" || kill \$PPID # as Ctrl-C does: skerry map would wait for a minute
    grep -qsx '[23]' "$dir/map.exit"
    ;;
enable | disable | is-enabled) exec $(command -v systemctl) --quiet --root="$root" "\$1" "\$2" ;;
esac
EOF
chmod +x "$dir/bin/systemctl" "$dir/bin/map-service"
: >"$dir/started"
end_services() {
    local pid
    while read -r pid; do
        [ "$(readlink "/proc/$pid/exe")" != "$skerry" ] || kill -KILL "$pid"
    done <"$dir/started"
}
at_end+=(end_services)

cluster_net 3
# on HOST COMMAND...: with folders and a name of its own.
on() {
    local k=$1
    shift
    # shellcheck disable=SC2016 # the other shell knows them
    in_space "$k" unshare --mount --uts sh -c '
        mount --bind "$0/lib" /var/lib && mount --bind "$0/run" /run && mount --bind "$0/log" /var/log &&
            mount --bind "$0/../root/usr/lib/sysusers.d" /usr/lib/sysusers.d && mount --bind "$0/etc" /etc &&
            hostname "$1" && shift && exec "$@"' \
        "$dir/host$k" "${names[k]}" env PATH="$dir/bin:$root/usr/bin:$PATH" "$@"
}
for k in 1 2 3; do
    mkdir -p "$dir/host$k"/{lib,run,log,etc}
    echo 'root:x:0:0::/root:/bin/sh' >"$dir/host$k/etc/passwd"
    echo 'root:x:0:' >"$dir/host$k/etc/group"
    truncate -s 1G "$dir/disk$k"
    chmod 660 "$dir/disk$k" # as a device is
done
chmod 755 "$dir"

# Host one has systemd-sysusers, and host two has not. Host three is as `cmake --install` leaves it: without the user.
mkdir "$dir/few"
for tool in getent groupadd useradd; do ln -s "$(command -v $tool)" "$dir/few/"; done
for _ in installed upgraded; do
    on 1 "$dir/control/postinst" configure >"$dir/postinst.out" 2>&1 || fail "postinst"
    on 2 env PATH="$dir/few" "$dir/control/postinst" configure >"$dir/postinst.out" 2>&1 || fail "postinst without sysusers"
done
for k in 1 2; do
    grep -qx 'skerry:[x!]:[0-9]\{3\}:[0-9]\{3\}:Skerry node:/var/lib/skerry:/usr/sbin/nologin' "$dir/host$k/etc/passwd" ||
        fail "host $k has no such user: $(cat "$dir/host$k/etc/passwd")"
done
# The directory of host two is left of a node that was wiped: it is the user's, and what join writes there is root's.
on 2 install -d -m 700 -o skerry -g skerry /var/lib/skerry

: >"$dir/token"
typed=0
while IFS='#' read -r name command <&3; do
    for k in 1 2 3; do [ "${names[k]}" != "$name" ] || break; done
    command=${command//\/dev\/nvme1n1/$dir/disk$k}
    typed=$((typed + 1))
    case $command in
    *' mount '*) until_true 20 on "$k" nfs-ls "nfs://127.0.0.1/files" || fail "nothing to mount" ; break ;;
    esac
    # shellcheck disable=SC2086
    on "$k" $command <"$dir/token" >"$dir/said" 2>&1 || { cat "$dir/said"; fail "$name# $command"; }
    cat "$dir/said" >>"$dir/tutorial.out"
    [[ $command != *' token create'* ]] || cp "$dir/said" "$dir/token"
done 3< <(sed -n '/^## Create/,$s/^\(one\|two\|three\)#/\1#/p' "$here/../../../docs/tutorials/three-nodes.md")
if [ $typed -lt 4 ] || [ $typed -gt 8 ]; then fail "$typed commands to a mounted file system"; fi
! grep -q 'skerry1\.' "$dir/tutorial.out" || fail "the tutorial shows the token that has the cluster's secret"
refused 5 'used or revoked' ip netns exec "${prefix}c" "$skerry" join - --dir "$dir/four" --name four <"$dir/token"

whole() { on 2 skerry -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == 3'; }
until_true 30 whole || { on 2 skerry status; fail "not whole"; }
[ "$(on 3 skerry -o json pool show default | jq .replicas)" = 3 ] || fail "not three copies"

# ---- The service's user ----

# is_the_users HOST: its node runs as skerry with two capabilities, and all in its directory is that user's.
is_the_users() {
    local uid status
    uid=$(on "$1" id -u skerry)
    status=/proc/$(cat "$dir/host$1/lib/skerry/pid")/status
    grep -qP "^Uid:(\t$uid){4}$" "$status" || fail "node $1 runs as $(grep ^Uid "$status")"
    grep -qP '^CapEff:\t0*402$' "$status" || fail "node $1 has $(grep ^CapEff "$status")"
    [ -z "$(on "$1" find /var/lib/skerry ! -user skerry)" ] || fail "node $1 does not own its directory"
    [ "$(stat -c %u "$dir/disk$1")" = 0 ] || fail "node $1 was given its disk"
}
for k in 1 2 3; do is_the_users $k; done
on 1 setpriv --reuid skerry --regid skerry --clear-groups skerry --dir /var/lib/skerry status >/dev/null ||
    fail "the node does not answer its own user"
# Members of its group may use an NBD socket, but not this one.
rc=0
on 1 setpriv --reuid 12345 --regid skerry --clear-groups skerry --admin /run/skerry/admin.sock status >"$dir/said" 2>&1 || rc=$?
if [ $rc != 5 ] || ! grep -q 'only root and uid' "$dir/said"; then fail "a member of the group: $rc $(cat "$dir/said")"; fi

# stop HOST
stop() {
    local pid
    pid=$(cat "$dir/host$1/lib/skerry/pid")
    kill "$pid"
    until_true 30 has_no_files "$pid" || fail "node $1 does not stop"
}

# ---- An image for a guest on host one, without its node ----

# systemd escapes the dash of its name.
on 1 skerry image create vm-1 64M >/dev/null
on 1 skerry map vm-1 --persist --socket /run/skerry-map/vm-1.sock || { cat "$dir/map.log"; fail "map"; }
wanted=$root/etc/systemd/system/multi-user.target.wants/'skerry-map@vm\x2d1.service'
[ -L "$wanted" ] || fail "the image is not mapped again after a restart"
stop 1
on 1 qemu-io -f raw -c "write -P 7 0 1M" -c "read -P 7 0 1M" "nbd+unix:///vm-1?socket=/run/skerry-map/vm-1.sock" >/dev/null ||
    fail "the image does not outlive the node"
on 2 env LD_LIBRARY_PATH="$libraries" "$dir/library" vm-1 || fail "C++"
on 2 env LD_LIBRARY_PATH="$libraries" "$dir/save" vm-1 "$dir/saved" || fail "save"
cmp <({ head -c 1M /dev/zero | tr '\0' '\7'; head -c 1M /dev/zero | tr '\0' +; head -c 62M /dev/zero; }) "$dir/saved" || fail "the saved image"
[ "$(stat -c %b "$dir/saved")" -le 4160 ] || fail "the saved image has no holes"
on 1 skerry maps | grep -q '^vm-1 .*yes *$' || fail "maps"
on 1 skerry unmap vm-1 || fail "unmap"
[ ! -L "$wanted" ] || fail "it is mapped again after a restart"
[ "$(on 1 skerry -o json maps)" = "[]" ] || fail "it is still mapped"
said=$(on 1 timeout 20 skerry map vm-1 --foreground --saved 2>&1) && fail "it is served without its options"
grep -q 'no options are saved' <<<"$said" || fail "without its options: $said"

# ---- A service that does not get to serve its image ----

is_given_up() { [ ! -e "$dir/map.wanted" ] && [ -z "$(ls "$dir/host2/lib/skerry/maps")" ]; }
on 2 skerry map none --socket /run/none.sock 2>/dev/null && fail "an image that is not there is mapped"
is_given_up || fail "map has given up, and its service has not"
on 2 skerry image allow vm-1 192.0.2.1 >/dev/null
on 2 skerry map vm-1 --persist --socket /run/vm-1.sock && fail "mapped against its rules"
grep -qx 5 "$dir/map.exit" || fail "the service is not refused"
on 2 skerry unmap vm-1 || fail "unmap of what is refused"
{ is_given_up && [ ! -L "$wanted" ]; } || fail "unmap does not end the attempt"

# ---- What root leaves in a node's directory ----

# A node that has run as root until now is taken over with its disk.
on 1 chown -hR root:root /var/lib/skerry
on 1 systemctl enable --now skerry.service || fail "no start in a directory of root's"
until_true 30 on 1 skerry image create later 8M || fail "the node does not answer in a directory of root's"
until_true 30 whole || { on 2 skerry status; fail "not whole in a directory of root's"; }
is_the_users 1

for k in 1 2 3; do stop $k; done
on 1 skerry recover --yes >/dev/null || fail "recover"
on 1 systemctl enable --now skerry.service || fail "no start after recover"
until_true 30 on 1 skerry image create recovered 8M || fail "the node changes nothing after recover"
is_the_users 1
on 1 skerry disk add "$dir/file" --size 256M >/dev/null || fail "no file for a disk in a folder of root's"
stop 1

# A directory elsewhere is not given to the user. The node must see all the same that it is an old copy.
cp -a "$dir/host2/lib/skerry" "$dir/elsewhere"
chown -hR root:root "$dir/elsewhere"
touch "$dir/elsewhere/outdated"
refused 6 'is an old copy' ip netns exec "${prefix}c" setpriv --reuid 12345 --regid 12345 --clear-groups \
    --inh-caps +dac_override --ambient-caps +dac_override "$skerry" node --dir "$dir/elsewhere" --admin "$dir/elsewhere.sock"
echo "$typed commands from three hosts to a file system with 3 copies; exposure $exposure"
