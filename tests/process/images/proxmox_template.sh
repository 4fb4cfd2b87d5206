#!/bin/bash
# The snapshot of a Proxmox VE template, __base__, arrives in an rbd diff and works like any other.
#
#   tests/process/images/proxmox_template.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@" || fail "skerry $*"; }
starts_with() { qemu-io -r -f raw -c "read -P $2 0 1" "$(of 1 nbd)/$1" >/dev/null || fail "$1 does not start with $2"; }
rbd_diff() { # SNAPSHOT_RECORDS FIRST_BYTE: of an image of 1 MiB
    printf 'rbd diff v1\n%bs\0\0\20\0\0\0\0\0w\0\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0%se' "$1" "$2"
}

rbd_diff 't\x08\0\0\0__base__' A | cli image import --diff - template
rbd_diff 'f\x08\0\0\0__base__t\x04\0\0\0next' B | cli image import --diff - template
starts_with template@__base__ 65
starts_with template@next 66

cli image clone template@__base__ clone
starts_with clone 65
cli image export template@__base__ - --diff | cli image import --diff - again
starts_with again@__base__ 65
cli snapshot delete again@__base__
cli snapshot rollback template@__base__ --yes
starts_with template 65
demo_stop
