#!/bin/bash
# Mappings and refs keep meaning the same image, snapshot or volume: after a rename, a pool conversion and a deletion.
#
#   tests/process/attach/refs.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
until_true 60 is_whole 0 || fail "not whole"
run=("$skerry" --dir "$(of 0 dir)")
cli() { "${run[@]}" -o json "$@"; }
quietly() { cli "$@" >/dev/null; }
holds() { qemu-io -r -f raw -c "read -P $2 0 4k" "$(of 1 nbd)/$1" >/dev/null; }

image=$(cli image create vm 8M | jq -r .ref)
"${run[@]}" map vm --foreground --socket "$dir/vm.sock" >"$dir/map.out" 2>&1 &
pids+=($!)
until_true 20 grep -q "served at" "$dir/map.out" || fail "not served"
by_id=$(cli image show vm | jq -r .nbd_by_id)
holds vm 0
quietly image rename vm old
quietly image create vm 8M
qemu-io -f raw -c "write -P 7 0 4k" "nbd+unix:///vm?socket=$dir/vm.sock" >/dev/null
holds vm 0 || fail "a client of a mapping has written to the image that took its name"
holds "$image" 7 || fail "the ref is no export name"
qemu-io -r -f raw -c "read -P 7 0 4k" "$by_id" >/dev/null || fail "the URL by id does not follow its image"
quietly unmap "$image"

volume=$(cli volume create files | jq -r .ref)
"${run[@]}" export add "$volume" 127.0.0.1 | grep ":/files " >/dev/null || fail "the suggested mount lacks the volume's name"
quietly snapshot create "volume:$volume@s"
quietly snapshot delete "$(cli snapshot list "volume:$volume" | jq -r '.[0].ref')"
quietly volume delete "$volume" --yes
quietly volume create files
refused 3 "no volume" "${run[@]}" volume show "$volume"
quietly volume delete files --yes

quietly snapshot create "$image@s"
snapshot=$(cli snapshot list "$image" | jq -r '.[0].ref')
quietly image attach "$image" n2
quietly pool convert default --ec 2+1
cli image show old | jq -e ".ref == \"$image\" and \"id:\" + .id != .ref and .attachments[0].host == \"n2\"" >/dev/null ||
    fail "the conversion has lost the ref or the attachment"
quietly image resize "$image" 16M
qemu-io -f raw -c "write -P 8 0 4k" "$(of 1 nbd)/$image" >/dev/null || fail "the attached host cannot write"
holds "$snapshot" 7 || fail "the conversion has lost the snapshot's ref"
quietly image copy "$snapshot" copy
quietly image attach copy n2 # it is closed, like its source
holds copy 7 || fail "a copy by ref differs"
quietly snapshot create old@later
quietly image export "$snapshot" "$dir/first.diff" --diff
quietly image import "$dir/first.diff" backup --diff || fail "a diff that was exported by ref does not import"
quietly image export "$(cli snapshot show old@later | jq -r .ref)" "$dir/second.diff" --since "$snapshot"
quietly image import "$dir/second.diff" backup --diff
holds backup@later 8 || fail "a backup by ref differs"

quietly snapshot delete "$snapshot"
quietly snapshot create old@s
refused 3 "no snapshot" "${run[@]}" image clone "$snapshot" clone
quietly image delete "$image" --yes
quietly image create old 8M
refused 3 "no image" "${run[@]}" image delete "$image" --yes
quietly trash restore "$image" restored
holds restored@s 8 2>/dev/null && fail "an image comes back from the trash open"
demo_stop
