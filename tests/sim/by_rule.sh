#!/usr/bin/env bash
# Rules whose windows are too narrow for the simulator's seeds: the test that is about one of them
# passes, and with the rule left out it fails.
#
#     tests/sim/by_rule.sh BUILD_DIR [MUTANT]
set -u

build=$(realpath "${1:?usage: by_rule.sh BUILD_DIR [MUTANT]}") || exit 1
only=${2:-}
dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
cd "$dir" || exit 1 # a test that aborts leaves its files
out=$dir/out
missed=0

# It began, and ended well.
passes() { # PROGRAM TEST
    ONLY=$2 timeout 60 "$build/tests/sim/$1_mutants" >"$out" 2>&1 && grep -qxF "[       OK ] $2" "$out"
}

# It began and did not end well: by an assertion, or because it took the program with it.
fails() { # PROGRAM TEST
    { ONLY=$2 timeout 60 "$build/tests/sim/$1_mutants" >"$out" 2>&1; } 2>/dev/null # bash tells of aborts
    [ $? != 124 ] || return 1 # it says nothing that the machine was slow
    grep -qxF "[ RUN      ] $2" "$out" && ! grep -qxF "[       OK ] $2" "$out"
}

list=$("$build/tests/sim/run" --tests) && [ -n "$list" ] || exit 1
while read -r mutant program test; do
    [ -z "$only" ] || [ "$only" = "$mutant" ] || continue
    if ! passes "$program" "$test"; then
        echo "$mutant: $program, $test FAILS with nothing left out"
    elif ! LEAVE_OUT=$mutant fails "$program" "$test"; then
        echo "$mutant: NOT NOTICED by $program, $test"
    else
        echo "$mutant: $program, $test"
        continue
    fi
    tail -n 5 "$out"
    missed=$((missed + 1))
done <<<"$list"
[ $missed = 0 ]
