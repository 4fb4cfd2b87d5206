#!/bin/bash
# What programs and people depend on is still there: commands, options, exit codes, JSON, routes, metrics, files, protocols,
# libskerry's ABI, the drivers' options, the chart's values and the custom resources.
#
#   tests/process/upgrade/interface.sh BUILD_DIR                  compares with the last release's tests/fixtures/interface-COMMIT.txt
#   tests/process/upgrade/interface.sh BUILD_DIR --mixed          the same, with the last release's commands on our nodes, and the reverse
#   tests/process/upgrade/interface.sh BUILD_DIR --write FILE     writes such a file, from a release's build and its source tree
#
# More is fine. What was changed because it was wrong is in tests/fixtures/interface.excused, each with its reason.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/release.sh"
need python3 gcc nm objdump pahole perl
what=${2:-}
[ "$what" != --write ] || to=$(realpath "${3:?"to which file?"}")
cd "$(dirname "$0")/../../.."
export PYTHONPATH=$PYTHONPATH:tests/process/upgrade:tests/process/storms PYTHONDONTWRITEBYTECODE=1

sources=$top
[ "$what" != --write ] || sources=$(sed -n 's/^CMAKE_HOME_DIRECTORY:INTERNAL=//p' "$build/CMakeCache.txt")
level=$(level_of "$sources")
python3 -m interface declared "$sources" "$build/libskerry.so" >"$dir/declared"

# record FILE COMMANDS [NODES [DISK_TOOLS]]: of one program, or of commands of one on nodes of another.
record() {
    local file=$1
    shift
    mkdir "$dir/clusters"
    python3 -m interface record "$level" "$1" "$dir/clusters" "${@:2}" >"$file" 2>"$dir/record.log" &
    pids+=($!)
    wait $! || fail "the program cannot be recorded"
    cat "$dir/declared" >>"$file"
    rm -r "$dir/clusters"
}

# check COMMANDS [NODES [DISK_TOOLS]]; $excuses: files of lines that need not hold
excuses=(tests/fixtures/interface.excused)
compare() { python3 -m interface compare "tests/fixtures/interface-$last_release.txt" "$dir/recording" "${excuses[@]}"; }
check() {
    record "$dir/recording" "$@"
    compare && return
    # A recording may catch a passing state, such as a recovery whose end is not known yet. What is gone is in neither.
    record "$dir/second" "$@"
    cat "$dir/second" >>"$dir/recording"
    compare || fail "others depend on these lines"
}

case $what in
--write)
    for i in 1 2 3; do record "$dir/recording$i" "$skerry"; done
    python3 -m interface common "$dir"/recording? >"$to"
    ;;
--mixed)
    release_select "$last_release"
    release_program
    level=$old_level
    export FOUNDER=$old
    check "$skerry" "$old"
    [ "$new_level" = "$old_level" ] || excuses+=(tests/fixtures/interface.mixed)
    check "$old" "$skerry" "$skerry" # no release reads a later disk format
    ;;
'') check "$skerry" ;;
*) fail "not understood: $what" ;;
esac
