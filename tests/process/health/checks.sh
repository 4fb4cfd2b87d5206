# shellcheck shell=bash disable=SC2154
# What the tests of health checks share. The test defines `ask NODE ARGUMENT...`.

status_is() { ask "$1" -o json status | jq -e "$2" >/dev/null; }

# expect NODE SECONDS FILTER COMPLAINT
expect() { until_true "$2" status_is "$1" "$3" || { ask "$1" status >&2; fail "$4"; }; }

# expect_check NODE CODE PATTERN [SECONDS]: the node lists this check, with a message that matches.
expect_check() {
    expect "$1" "${4:-30}" "any(.checks[]; .code == \"$2\" and (.message | test(\"$3\")))" "node $1 does not report $2: $3"
}

expect_healthy() { expect "$1" 90 '.health == "ok"' "$2"; }
