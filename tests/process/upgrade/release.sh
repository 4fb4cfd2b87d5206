# shellcheck shell=bash disable=SC2034,SC2154
# The releases whose data this program must take over. Only the last one runs beside it. Sourced after lib.sh.
#
# SKERRY_RELEASES=DIR: take the program of a release from DIR/COMMIT/skerry. Otherwise it is built from git, which only
# works on Debian 12.

releases=(3e3ae5a 2231a5c3 cd3ead54 d7b88dc7 481e98b6)
declare -A release_levels=([3e3ae5a]=1 [2231a5c3]=2 [cd3ead54]=3 [d7b88dc7]=4 [481e98b6]=5)
last_release=${releases[-1]}
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
level_of() { sed -n 's/.*\bNET_VERSION = \([0-9]*\).*/\1/p' "$1/src/net/rpc.h"; } # SOURCE_TREE
new_level=$(level_of "$top")

# Sets $release and its feature level, $old_level.
release_select() { # COMMIT
    release=$1 old_level=${release_levels[$1]:-}
    [ -n "$old_level" ] || fail "$1 is not one of the releases: ${releases[*]}"
}

# release_files FOLDER PATH...: those sources of $release.
release_files() {
    git -C "$top" cat-file -e "$release^{commit}" 2>/dev/null || skip "no $release in this checkout"
    mkdir -p "$1"
    git -C "$top" archive "$release" "${@:2}" | tar -x -C "$1"
}

# Sets $old to the program of $release. It is built once, below the build directory, and without optimisation: compiling costs more than running.
# Any build type but Debug adds LTO, which generates code twice.
release_program() {
    local tree=$build/release-$release
    if [ -n "${SKERRY_RELEASES:-}" ]; then
        old=$(realpath -e "$SKERRY_RELEASES/$release/skerry") || fail "SKERRY_RELEASES has no $release/skerry"
        return
    fi
    old=$tree/build/skerry
    exec 9>"$build/release.lock" # others may build it, too
    flock 9
    if [ ! -x "$old" ]; then
        need git cmake ninja
        rm -rf "$tree"
        release_files "$tree"
        mkdir "$tree/build"
        cp -a "$build/raft-0.15.0" "$tree/build" # from 0.5 on it would be fetched, and tests have no network
        { cmake -G Ninja -S "$tree" -B "$tree/build" -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_FLAGS_DEBUG="-O0 -DNDEBUG -w -pipe" \
            -DSKERRY_TESTS=OFF -DCMAKE_C_COMPILER_LAUNCHER="$top/tests/process/upgrade/release_cc.sh" &&
            ninja -C "$tree/build" skerry; } >"$dir/release.log" 2>&1 || fail "$release cannot be built"
    fi
    exec 9>&-
}

# Puts the release's libskerry beside $old.
release_library() {
    [ -n "${SKERRY_RELEASES:-}" ] || flock "$build/release.lock" ninja -C "${old%/*}" libskerry >"$dir/release.log" 2>&1 ||
        fail "the libskerry of $release cannot be built"
}
