# shellcheck shell=bash disable=SC2154
# The first release, whose data and nodes this program must take over. Sourced after lib.sh.

release=3e3ae5a

# Sets $old to its program: SKERRY_OLD, or built from git once, in a folder of its own below the build directory.
release_program() {
    local tree=$build/release-$release
    old=${SKERRY_OLD:-$tree/build/skerry}
    exec 9>"$build/release.lock" # others may build it, too
    flock 9
    if [ ! -x "$old" ]; then
        need git cmake ninja
        git -C "$build" cat-file -e "$release^{commit}" 2>/dev/null || skip "no $release in this checkout: SKERRY_OLD=PATH names its program"
        rm -rf "$tree"
        mkdir "$tree"
        git -C "$(git -C "$build" rev-parse --show-toplevel)" archive $release | tar -x -C "$tree"
        { cmake -G Ninja -S "$tree" -B "$tree/build" -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE="-O1 -DNDEBUG" -DSKERRY_TESTS=OFF &&
            ninja -C "$tree/build" skerry; } >"$dir/release.log" 2>&1 || fail "$release cannot be built"
    fi
    exec 9>&-
}
