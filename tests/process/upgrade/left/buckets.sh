#!/bin/bash
# Release 0.3 leaves two conversions stuck behind a locked object, and stores a policy with mistakes. After the upgrade
# both conversions finish, and the policy is in force.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need qemu-io
need_python boto3
release_start cd3ead54 --size 1G
step() { SKERRY=$skerry python3 "$left/buckets.py" "$1" || fail "$1"; }

# An image in use keeps the first conversion open after the buckets have moved.
cli pool create cold --replicas 3
cli volume create s3/cold --buckets --pool cold
cli bucket create cold --pool cold
cli image create busy 1M
qemu-io -f raw -c 'write 0 4k' -c 'sleep 600000' "$(of 0 nbd)/busy" &
writer=$!
pids+=("$writer")
until_true 30 says 'tostring | test("busy")' client list || fail "the image is not in use"
! cli pool convert default --ec 2+1 || fail "an image in use has moved"
kill "$writer"
step store
cli snapshot create volume:s3@old
for words in "default --cancel" "default --resume" "cold --ec 2+1"; do
    # shellcheck disable=SC2086
    refused 5 "compliance retention" "$old" --admin "$(of 0 admin)" pool convert $words
done

upgrade
cli pool convert default --resume
cli pool convert cold --resume
says 'map(.name) | sort == ["cold", "default"]' pool list || fail "a conversion has not ended"
refused 5 "compliance retention" "$new" --admin "$(of 0 admin)" snapshot rollback volume:s3@old --yes
"$new" --admin "$(of 0 admin)" bucket show warm | has 'warning  *Statement 2: An action' || fail "bucket show does not warn"
step upgraded
cli volume check s3
cli volume check s3/cold
