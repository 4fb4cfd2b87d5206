#!/bin/bash
# An image of release 0.2 becomes the hidden parent of that release's clone, which takes long labels.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start 2231a5c3 --size 256M
head -c 64K /dev/urandom >"$dir/data"
cli image import "$dir/data" parent
cli snapshot create parent@s
cli image clone parent@s clone

upgrade
cli image delete parent --yes --any-order
cli image set clone --labels "claim=$(printf '%0300d' 0)"
restart 0
cli image list --hidden | has parent || fail "the hidden parent is gone after a restart"
"$new" --dir "$(of 0 dir)" image export clone - | cmp - "$dir/data" || fail "the clone has changed"
cli image delete clone --yes --now
says '. == []' image list --hidden || fail "the hidden parent is left"
