#!/bin/bash
# Does an operation cost more where there is more of something: PGs, OSDs of a node, images, objects? In
# instructions of all processes, which do not depend on the machine (bench/gate.sh counts the same), so nobody needs
# many cores or disks to see it. What else there is stays as it is in each table.
#
#   bench/instructions/scaling.sh BUILD_DIR [OBJECTS]     OBJECTS: how many the longest row has (80000: 10 GB of image). 800000 take
#                                            13 GB of memory, and long
#
# Prints a table, says what is over 10 % more than the first row of its kind, and ends with a line of JSON.
# Exit 0 also then: a figure is not a failure.
set -euo pipefail

build=$(cd "${1:?"usage: $0 BUILD_DIR [OBJECTS]"}" && pwd)
most=${2:-80000}
cd "$(dirname "$0")"
command -v valgrind >/dev/null || { echo "no valgrind"; exit 77; }
[ "$most" -ge 8000 ] || { echo "OBJECTS is 8000 or more" >&2; exit 2; }

dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-scaling-XXXXXX")
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
kinds="write-4k-1 write-4k-32 read-4k-1 read-4k-32"

# row TABLE N OPTION...: appends "TABLE N KIND INSTRUCTIONS" for each kind, and "TABLE N index BYTES COPIES".
row() {
    local table=$1 n=$2 number=0 kind count rest
    shift 2
    # shellcheck disable=SC2086
    valgrind --tool=callgrind --instr-atstart=no --toggle-collect=path_measured --dump-after=path_measured \
        --callgrind-out-file="$dir/out" "$build/bench/bench_osd_path" "$@" $kinds >"$dir/kinds" 2>"$dir/log" ||
        { tail -n 20 "$dir/log" >&2; exit 1; }
    while read -r kind count rest; do
        number=$((number + 1))
        if [ "$kind" = index ]; then
            echo "$table $n index $count $rest"
        else
            grep -q ^calls= "$dir/out.$number" ||
                { echo "nothing was counted: built without valgrind/callgrind.h?" >&2; exit 1; }
            echo "$table $n $kind $(python3 layers.py "$dir/out.$number" "$count" | sed -n 's/^all //p')"
        fi
    done <"$dir/kinds" >>"$dir/rows"
    rm -f "$dir"/out*
}

for n in 1 16 64; do row pgs $n --pgs $n; done
for n in 1 3 10; do row osds $n --osds $n; done
for n in 1 30 1000; do row images $n --images $n; done
for ((n = 8000; n <= most; n *= 10)); do row objects $n --objects $n --room "$most"; done

awk '
    # What a further object takes: the table of buckets is as long as the device is large.
    $3 == "index" { if ($1 == before) further[$1, $2] = ($4 - bytes) / ($5 - copies)
                    if ($1 == "objects") { before = $1; bytes = $4; copies = $5 }
                    next }
    !(($1, $3) in first) { first[$1, $3] = $4 }
    !(($1, $2) in seen) { seen[$1, $2] = 1; order[++rows] = $1 SUBSEP $2 }
    { value[$1, $2, $3] = $4
      change = ($4 / first[$1, $3] - 1) * 100
      if (change > worst) worst = change
      if (change > 10) over = over sprintf("OVER 10 %%: %s with %d %s: %+.1f %%\n", $3, $2, $1, change) }
    END {
        count = split("write-4k-1 write-4k-32 read-4k-1 read-4k-32", kinds, " ")
        printf "%-15s", "instructions"
        for (k = 1; k <= count; k++) printf " %19s", kinds[k]
        print "  memory of a further copy"
        for (i = 1; i <= rows; i++) {
            split(order[i], at, SUBSEP)
            printf "%-8s %6d", at[1], at[2]
            json = json sprintf("%s{\"%s\": %d", i > 1 ? ", " : "", at[1], at[2])
            for (k = 1; k <= count; k++) {
                now = value[at[1], at[2], kinds[k]]
                printf " %9d (%+5.1f %%)", now, (now / first[at[1], kinds[k]] - 1) * 100
                json = json sprintf(", \"%s\": %d", kinds[k], now)
            }
            if ((at[1], at[2]) in further) {
                printf "  %d bytes", further[at[1], at[2]]
                json = json sprintf(", \"bytes_of_a_further_copy\": %d", further[at[1], at[2]])
            }
            print ""
            json = json "}"
        }
        printf "%s", over != "" ? over : "nothing is over 10 %\n"
        printf "{\"rows\": [%s], \"worst_percent\": %.1f, \"flat\": %s}\n", json, worst, over == "" ? "true" : "false"
    }' "$dir/rows"
