#!/bin/bash
# How a build gets what it needs: libraft from a local copy or a mirror, the minimum versions of libraries, and packages on
# systems without apt. Those systems are a PATH with a few programs, where dnf is a stand-in.
#
#   tests/process/install/dependencies.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need cmake curl pkg-config
top=$(cd "$(dirname "$0")/../../.." && pwd)

# ---- libraft ----

# A copy of the script pins an archive that is made here, so that the test needs no network.
name=raft_0.15.0.orig.tar.gz
mkdir -p "$dir"/{good,bad}/pool/main/r/raft
archive=$dir/good/pool/main/r/raft/$name other=$dir/bad/pool/main/r/raft/$name
tar -czf "$archive" -C "$build" raft-0.15.0
tar -czf "$other" -C "$build" raft-0.15.0/LICENSE
sed "s/^sha256=.*/sha256=$(sha256sum <"$archive" | cut -d ' ' -f 1)/" "$top/deploy/fetch-libraft.sh" >"$dir/with_apt"
sed 's,/usr/lib/apt/apt-helper,/nonexistent,' "$dir/with_apt" >"$dir/with_curl"

fetches() { # SCRIPT VARIABLE=VALUE
    env -u SKERRY_LIBRAFT "$2" bash "$dir/$1" "$dir/raft" || return
    cmp {"$dir/raft","$build/raft-0.15.0"}/include/raft.h || fail "$* unpacks something else"
    rm -r "$dir/raft"
}
fetches with_apt SKERRY_LIBRAFT="$archive" || fail "a local copy is refused"
! fetches with_apt SKERRY_LIBRAFT="$other" || fail "a wrong local copy is taken"
! fetches with_apt SKERRY_LIBRAFT="$dir/none" || fail "a missing local copy is taken"
for script in with_apt with_curl; do
    fetches $script SKERRY_DEBIAN_MIRROR="file://$dir/none file://$dir/bad file://$dir/good" || fail "$script tries only one mirror"
    ! fetches $script SKERRY_DEBIAN_MIRROR="file://$dir/bad" || fail "$script takes a wrong archive"
done
! compgen -G "$dir/raft*" || fail "a failure leaves files behind"

# ---- Minimum versions ----

mkdir "$dir/pc"
printf 'Name: old\nDescription: old\nVersion: %s\n' 7.76.1 >"$dir/pc/libcurl.pc"
printf 'Name: old\nDescription: old\nVersion: %s\n' 3.34.1 >"$dir/pc/sqlite3.pc"
! PKG_CONFIG_PATH=$dir/pc SKERRY_LIBRAFT=$dir/none cmake -G Ninja -S "$top" -B "$dir/old" >/dev/null 2>"$dir/said" || fail "old libraries are taken"
[ "$(grep -o '[a-z0-9-]*>=' "$dir/said" | sort -u | xargs)" = "libcurl>= sqlite3>=" ] || fail "CMake names others: $(cat "$dir/said")"

# ---- Packages ----

mkdir "$dir/bin"
for program in awk cut pkg-config sort; do ln -s "$(command -v $program)" "$dir/bin"; done
printf '#!/bin/sh\necho 0\n' >"$dir/bin/id"
chmod +x "$dir/bin/id"
installs() { # PACKAGE...
    # shellcheck disable=SC2016 # the inner shell expands them
    PATH=$dir/bin PKG_CONFIG_LIBDIR=$dir/pc "$BASH" -euc '. "$0"; packages_install things "$@"' "$top/deploy/packages.sh" "$@" \
        >"$dir/out" 2>"$dir/said"
}
listed() { sed -n 's/.*apt: \(.*\))$/\1/p' "$dir/said" | xargs; }

installs libsqlite3-dev pkg-config gojq || fail "what is there is missed"
! installs libsqlite3-dev libisal-dev ninja-build || fail "what is missing goes unnoticed"
[ "$(listed)" = "libisal-dev ninja-build" ] || fail "it lists $(listed)"

cat >"$dir/bin/dnf" <<DNF
#!/bin/sh
echo "\$*" >>"$dir/dnf.log"
$(command -v ln) -sf "$dir/bin/id" "$dir/bin/ninja"
DNF
chmod +x "$dir/bin/dnf"
! installs libsqlite3-dev libisal-dev ninja-build || fail "what dnf lacks goes unnoticed"
[ "$(listed)" = libisal-dev ] || fail "after dnf, it lists $(listed)"
rm "$dir/bin/ninja"
installs libsqlite3-dev ninja-build || fail "dnf installs nothing"
installs libsqlite3-dev ninja-build || fail "what dnf has installed is missed"
[ "$(sed 's/.* install //' "$dir/dnf.log" | paste -sd ,)" = "isa-l-devel ninja-build,ninja-build" ] || fail "dnf got: $(cat "$dir/dnf.log")"

# apt may neither start a service nor, through needrestart, restart one.
mkdir "$dir/apt"
sed "s,/usr/sbin/policy-rc.d,$dir/policy," "$top/deploy/packages.sh" >"$dir/packages.sh"
cat >"$dir/apt/apt-get" <<APT
#!/bin/sh
case \$* in *install*) "$dir/policy"; echo "\$? \${NEEDRESTART_SUSPEND:+suspended}" >"$dir/apt.log" ;; esac
APT
printf '#!/bin/sh\nexit 1\n' >"$dir/apt/dpkg-query"
cp "$dir/bin/id" "$dir/apt"
chmod +x "$dir"/apt/*
# shellcheck disable=SC2016 # the inner shell expands it
PATH=$dir/apt:$PATH "$BASH" -euc '. "$0"; packages_install things gcc' "$dir/packages.sh" >/dev/null || fail "apt installs nothing"
[ "$(cat "$dir/apt.log")" = "101 suspended" ] || fail "apt may start services: $(cat "$dir/apt.log")"
[ ! -e "$dir/policy" ] || fail "services stay forbidden"

# shellcheck source=deploy/packages.sh
. "$top/deploy/packages.sh"
core=$(cd "$top" && python3 -B -c 'import pathlib, tests.runner.table as t
print(*{p for test in t.Table(pathlib.Path("tests/tests.toml")).select(["core"], []) for p in test.packages})')
for package in $PACKAGES_BUILD $PACKAGES_SHOW $PACKAGES_RPM $core; do
    grep -q "^$package " <<<"$PACKAGES_ELSEWHERE" || fail "PACKAGES_ELSEWHERE in deploy/packages.sh lacks $package"
done
