#!/bin/bash
# `skerry version` and the support bundle name the git commit, if the program was built from a checkout of its own.
#
#   tests/process/admin/version.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need cmake git jq
top=$(cd "$(dirname "$0")/../../.." && pwd)

# ---- What the build finds ----

export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_SYSTEM=/dev/null
in_tree() { git -C "$dir/tree" -c user.name=test -c user.email=test@example.org "$@"; }
finds() { # SOURCE COMMIT IS_MODIFIED
    cmake -DSOURCE="$dir/$1" -DOUTPUT="$dir/commit.c" -P "$top/deploy/commit.cmake"
    grep -qF "{\"$2\", $3}" "$dir/commit.c" || fail "not \"$2\", $3: $(cat "$dir/commit.c")"
}
mkdir -p "$dir/tree/src" "$dir/tree/archive/src"
touch "$dir/tree/src/a.c" "$dir/tree/archive/src/a.c"
finds tree "" false
in_tree init -q
finds tree "" false
in_tree add src
in_tree commit -qm first
commit=$(in_tree rev-parse HEAD)
finds tree/archive "" false
GIT_DIR=$dir/tree/.git finds tree/archive "" false
ln -s tree "$dir/link"
finds link "$commit" false
touch -d @0 "$dir/commit.c"
finds tree "$commit" false
[ "$(stat -c %Y "$dir/commit.c")" = 0 ] || fail "the same commit is compiled again"
touch "$dir/tree/src/b.c"
finds tree "$commit" true
rm "$dir/tree/src/b.c"
echo changed >"$dir/tree/src/a.c"
finds tree "$commit" true
in_tree commit -qam second
finds tree "$(in_tree rev-parse HEAD)" false

# ---- What the program says ----

read -r commit is_modified < <(sed -n 's/.*{"\([0-9a-f]*\)", \([a-z]*\)}.*/_\1 \2/p' "$build/commit.c")
commit=${commit#_}
"$skerry" -o json version >"$dir/version.json"
expected="skerry $(jq -r .version "$dir/version.json")"
if [ -n "$commit" ]; then
    jq -e ".commit == \"$commit\" and .modified == $is_modified" "$dir/version.json" >/dev/null || fail "JSON names another commit"
    expected+=" (commit ${commit:0:12}$([ "$is_modified" = false ] || echo ', modified'))"
else
    jq -e '.commit == null and .modified == null' "$dir/version.json" >/dev/null || fail "JSON names a commit"
fi
[ "$("$skerry" version)" = "$expected" ] || fail "not \"$expected\": $("$skerry" version)"
"$skerry" --dir "$dir/none" support-bundle "$dir/bundle.tar" >"$dir/bundle.out" 2>&1 || true # it has no node to ask
tar -xOf "$dir/bundle.tar" --wildcards '*here-system.txt' | grep -xF "$expected" >/dev/null || fail "the bundle lacks the commit"
