#!/bin/bash
# What clang-tidy, shellcheck, flake8, mypy, perlcritic, RuboCop, ESLint and tsc find in the files that are not in tests/lint.old,
# which were there before. Whoever renames one of those renames it in that list too.
#
#     tests/lint.sh BUILD_DIR     (with skerry built)
set -euo pipefail
build=$(realpath "${1:?usage: lint.sh BUILD_DIR}")
cd "$(dirname "$0")/.."

# files SUFFIX
files() {
    find bench deploy docs src tests -name node_modules -prune -o -type f -name "*.$1" -print | LC_ALL=C sort |
        grep -vxFf tests/lint.old || true
}

# lint SUFFIX COMMAND...
lint() {
    files "$1" | xargs -r -d '\n' "${@:2}" || status=1
}

status=0
headers=$(files h | paste -sd '|')
lint sh shellcheck .ci/run deploy/opennebula/device tests/drivers/bin/{count-step,skerry,sudo,sync}
lint pm perlcritic --quiet tests/drivers/bin/ssh tests/drivers/proxmox/plugin.t tests/process/upgrade/released/proxmox.t
lint rb rubocop --cache false --format emacs deploy/opennebula/driver
lint py flake8
tests/lint-js/run.sh "$build" || status=1
# Python that is not a test has type annotations, and so have the runner and the recorder of interfaces.
files py | grep -v '^tests/' | MYPYPATH=tests/process/common:tests/process/storms:tests/process/upgrade xargs -d '\n' \
    mypy --strict --allow-untyped-calls --follow-imports=silent --cache-dir=/dev/null --no-error-summary \
    tests/runner tests/process/upgrade/interface || status=1
# Many files are compiled two or three times, and clang-tidy would look at each. One option is gcc's alone.
once=$(mktemp -d)
trap 'rm -rf "$once"' EXIT
jq 'unique_by(.file) | map(.command |= sub(" -ffat-lto-objects"; ""))' \
    "$build/compile_commands.json" >"$once/compile_commands.json"
# Paths of a function: a tenth of the usual number; the time goes with it.
lint c -P "$(nproc)" -n 1 clang-tidy-14 -p "$once" --quiet --header-filter="/(${headers:-none})\$" \
    --extra-arg={-Xclang,-analyzer-config,-Xclang,max-nodes=22500} --extra-arg="-isystem$build/proto" \
    2> >(grep -v ' warnings\? generated\.$' >&2)
[ $status != 0 ] || echo "lint: $({ files c; files h; files pm; files py; files rb; files sh; } | wc -l) files hold"
exit $status
