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

# The rule for an older front end is there with the original sudo, and only until the package is removed.
DPKG_ROOT=$(mktemp -d)
trap 'rm -rf "$DPKG_ROOT"' EXIT
export DPKG_ROOT
install -D -t "$DPKG_ROOT/usr/share/skerry-opennebula" "$package/sudoers-0.4"
mkdir -p "$DPKG_ROOT"/{bin,etc/sudoers.d}

# Like the original, the stand-in for sudo translates what it says.
run_script() { # SCRIPT WHAT_SUDO_SAYS: prints the rules afterwards
    install /dev/stdin "$DPKG_ROOT/bin/sudo" <<SUDO
#!/bin/sh
[ "\$LC_ALL" = C ] && echo "$2" || echo "$2" | sed 's/ version/-Version/'
SUDO
    LC_ALL='' LANGUAGE=de PATH=$DPKG_ROOT/bin:$PATH "$package/DEBIAN/$1"
    find "$DPKG_ROOT/etc/sudoers.d" -type f ! -name '*.*' -exec cat {} +
}

for ending in postinst postrm; do
    [[ $(run_script postinst "Sudo version 1.9.13") = *'/usr/bin/skerry ^(map|unmap) '* ]] || fail "no rule for an older driver"
    [ -z "$(run_script $ending "sudo-rs 0.2.8")" ] || fail "$ending left the rule"
done
