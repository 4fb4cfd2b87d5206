#!/bin/bash
# OpenNebula's sudo rules suit sudo-rs, and their wrapper passes on only what the driver needs. A stand-in replaces skerry.
set -euo pipefail
package=$(dirname "$0")/../../../deploy/opennebula
wrapper=$(sed 's,^exec /usr/bin/skerry ,echo ran ,' "$package/device")
[[ $wrapper != *exec* ]]

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

passes() { [ "$(sh -c "$wrapper" device "$@")" = "ran $*" ] || fail "not passed on: $*"; }

refuses() {
    local out rc=0
    out=$(sh -c "$wrapper" device "$@" 2>/dev/null) || rc=$?
    [[ $rc = 2 && -z $out ]] || fail "not refused: $*"
}

! grep -v '^#' "$package/sudoers" | grep -vE 'NOPASSWD: /[a-z/-]+$' || fail "a rule has arguments or a pattern"
passes map one-31-0 --attach --no-probe --persist --wait-for-space --shared
passes map one-31@backup.1 --attach --exclusive
passes unmap one_31 --detach
refuses
refuses map one-31
refuses node one-31 --attach
refuses map one-31 --attach --socket /tmp/socket
refuses map one-31 --attach another
refuses map one-31 '--attach --shared'
for image in '' --dir a/b ../a 'a b' $'a\nb' 'ä'; do refuses map "$image" --attach; done
