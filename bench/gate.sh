#!/bin/bash
# Has an operation become more expensive? In instructions, which are the same each time: a fixed load in
# the simulator under callgrind (bench/instructions/bench_osd_path.c), of a plain build with gcc, compared with
# bench/instructions/gate.baseline. Fails when a kind of operation takes over 5 % more.
# The disks are paged, with their whole index in memory. Their second checksum, "crc2", is not in the totals.
# The kinds "9x-*" run on nine OSDs, three to a node, at three times the depth.
#
#   bench/gate.sh BUILD_DIR [--accept]     --accept: this is the baseline from now on
#   bench/gate.sh BUILD_DIR KIND...        only these, "write-4k-1" for instance: takes less long
set -euo pipefail

build=$(cd "${1:?"usage: $0 BUILD_DIR [--accept]"}" && pwd)
cd "$(dirname "$0")/instructions"
baseline=gate.baseline
shift
accept=
[ "${1:-}" != --accept ] || { accept=1; shift; }
[ -z "$accept" ] || [ $# = 0 ] || { echo "a baseline has all kinds" >&2; exit 2; }
command -v valgrind >/dev/null || { echo "no valgrind"; exit 77; }
grep -qE '^CMAKE_BUILD_TYPE:[A-Z]*=(RelWithDebInfo)?$' "$build/CMakeCache.txt" &&
    grep -q '^SKERRY_SANITIZE:[A-Z]*=$' "$build/CMakeCache.txt" ||
    { echo "$build is no plain build" >&2; exit 2; }

dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-gate-XXXXXX")
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM

# Prints "PREFIX+KIND FOLDER INSTRUCTIONS" lines. Callgrind writes one file a kind, in order.
measure() { # PREFIX ARGUMENT...
    local prefix=$1 number=0 kind count
    shift
    valgrind --tool=callgrind --toggle-collect=path_measured --dump-after=path_measured \
        --callgrind-out-file="$dir/out" "$build/bench/bench_osd_path" "$@" >"$dir/kinds" 2>"$dir/log" ||
        { tail -n 20 "$dir/log" >&2; exit 1; }
    while read -r kind count _ && [ "$kind" != index ]; do
        number=$((number + 1))
        python3 layers.py "$dir/out.$number" "$count" | sed "s/^/$prefix$kind /"
    done <"$dir/kinds"
}

plain=() nine=()
for kind; do
    if [[ $kind = 9x-* ]]; then nine+=("${kind#9x-}"); else plain+=("$kind"); fi
done
[ $# != 0 ] || nine=(write-4k-32 read-4k-32)
{
    [[ $# != 0 && ${#plain[@]} = 0 ]] || measure "" "${plain[@]}"
    # Callgrind counts each byte of "rep movsb", with which glibc would copy the data of a batch.
    export GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x1000000
    [ ${#nine[@]} = 0 ] || measure 9x- --osds 3 --pgs 64 --objects 256 "${nine[@]}"
} >"$dir/now"
[ -s "$dir/now" ] || { echo "nothing was measured" >&2; exit 1; }

if [ -n "$accept" ]; then
    cp "$dir/now" $baseline
    echo "$baseline is written: commit it with the change that it is about, and say why"
fi
awk '
    NR == FNR { before[$1, $2] = $3; next }
    $2 != "all" { parts[$1] = parts[$1] sprintf(" %s %d", $2, $3)
                  if (($1, $2) in before && before[$1, $2] != $3) parts[$1] = parts[$1] sprintf(" (%+d)", $3 - before[$1, $2])
                  next }
    !(($1, $2) in before) { printf "%-15s %7d instructions, and no baseline\n", $1, $3; worse = 1; next }
    { change = ($3 / before[$1, $2] - 1) * 100
      printf "%-15s %7d instructions, %+.1f %%:%s\n", $1, $3, change, parts[$1]
      if (change > 5) worse = 1
      if (change < -5) better = 1 }
    END {
        if (worse) print "FAILED: over 5 % more. If it is worth it: bench/gate.sh BUILD_DIR --accept"
        else if (better) print "Over 5 % less. Keep it so: bench/gate.sh BUILD_DIR --accept"
        else print "as before"
        exit worse
    }' $baseline "$dir/now"
