#!/bin/bash
# The RPM has no errors by rpmlint, beyond those in deploy/package/rpmlint.toml. rpm then installs, upgrades and removes it in
# a scratch root, and the installed program runs a cluster there. The root has a few of this system's programs and libraries,
# so rpm cannot check the dependencies. systemd does not run in it.
#
#   tests/process/install/rpm.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
top=$(cd "$(dirname "$0")/../../.." && pwd)
PATH=$PATH:/usr/sbin:/sbin
need cpack jq qemu-io rpm rpmbuild rpmlint systemctl systemd-sysusers
unshare --mount true 2>/dev/null || skip "mount namespaces are refused"

(cd "$build" && cpack -G RPM -B "$dir/made") >"$dir/cpack.out" 2>&1 || fail "cpack"
package=$(echo "$dir"/made/skerry-*.rpm)
rpmlint --config "$top/deploy/package/rpmlint.toml" "$package" || fail "rpmlint"
requires=$(rpm -qp --requires "$package")
[[ $requires = *libsqlite3.so* && $requires = *libcurl.so.4* && $requires = *ca-certificates* ]] || fail "it requires only: $requires"
scripts=$(rpm -qp --scripts "$package")
for script in postinst prerm postrm; do
    [[ $scripts = *"$(cat "$top/deploy/package/$script")"* ]] || fail "rpmbuild has changed $script"
done

# ---- The root ----

root=$dir/root
mkdir -p "$root"/{usr/{bin,sbin,lib,lib64},etc,dev,proc,sys,tmp,var/lib} "$root$dir"
for folder in bin sbin lib lib64; do ln -s usr/$folder "$root"; done
echo 'root:x:0:0::/root:/bin/sh' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
copy_libraries() { ldd "$1" | grep -o '/[^ ]*' | xargs -I {} install -D {} "$root{}"; }
for program in bash ldconfig systemctl systemd-sysusers; do
    cp "$(command -v $program)" "$root/usr/bin"
    copy_libraries "$(command -v $program)" 2>/dev/null || [ $program = ldconfig ] # which is static
done
ln -s bash "$root/usr/bin/sh" # as in RHEL
ln -s ../bin/ldconfig "$root/usr/sbin"
copy_libraries "$build/skerry"

cat >"$dir/mounted" <<SCRIPT
#!/bin/sh
exec unshare --mount sh -ec 'for folder in /dev /proc /sys; do mount --rbind \$folder "\$0\$folder"; done; exec "\$@"' "$root" "\$@"
SCRIPT
printf '#!/bin/sh\nexec "%s" chroot "%s" skerry "$@"\n' "$dir/mounted" "$root" >"$dir/skerry"
chmod +x "$dir"/{mounted,skerry}
skerry=$dir/skerry

in_rpm() { # ARGUMENT...
    "$dir/mounted" rpm --root "$root" --dbpath /var/lib/rpm --nodeps "$@" >"$dir/rpm.out" 2>&1 || fail "rpm $*: $(cat "$dir/rpm.out")"
    ! grep 'scriptlet failed\|not found' "$dir/rpm.out" || fail "a script fails in rpm $*"
}

# ---- Install ----

in_rpm --install "$package"
in_rpm --verify skerry
grep -q '^skerry:x:[0-9]*:[0-9]*:Skerry node:/var/lib/skerry:' "$root/etc/passwd" || fail "it creates no user"
grep -q libskerry.so.1 "$root/etc/ld.so.cache" || fail "the loader does not know its library"
"$skerry" node --check /etc/skerry/node.conf >/dev/null || fail "its node file is wrong"

mkdir "$root$dir/demo"
ln -s "$root$dir/demo" "$dir/demo"
demo_start --size 256M
"$skerry" --admin "$(of 0 admin)" image create vm 8M >/dev/null || fail "it creates no image"
qemu-io -f raw -c "write -P 5 0 1M" "$(of 0 nbd)/vm" >/dev/null || fail "it does not write"

# ---- Upgrade: the service stays enabled, the node file stays edited, and the nodes keep running ----

enabled=$root/etc/systemd/system/multi-user.target.wants/skerry.service
systemctl --quiet --root="$root" enable skerry.service
echo '# edited' >>"$root/etc/skerry/node.conf"
in_rpm --reinstall "$package"
[ -L "$enabled" ] || fail "an upgrade disables the service"
grep -qx '# edited' "$root/etc/skerry/node.conf" || fail "an upgrade replaces the node file"
qemu-io -f raw -c "read -P 5 0 1M" "$(of 1 nbd)/vm" >/dev/null || fail "it does not read after an upgrade"
demo_stop

# ---- Remove: only the node's data and the edited file stay ----

install -D /dev/null "$root/var/lib/skerry/data"
in_rpm --erase skerry
[ ! -L "$enabled" ] || fail "the service is still enabled"
[ -e "$root/var/lib/skerry/data" ] || fail "the node's directory is gone"
grep -qx '# edited' "$root/etc/skerry/node.conf.rpmsave" || fail "the edited node file is gone"
! find "$root/usr" -name '*skerry*' | grep . || fail "files are left"
