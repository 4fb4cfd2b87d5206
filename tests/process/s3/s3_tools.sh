#!/bin/bash
# The programs that people back up and copy with, through S3: a backup is made, added to, checked, restored and thinned
# out; a folder is copied there and back. Of these programs, Debian has restic; mc and s5cmd are used if they are there.
#
#   tests/process/s3/s3_tools.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq restic

demo_start --size 1G
url=$(of 0 s3)
AWS_ACCESS_KEY_ID=$(jq -r .s3_key "$dir/demo/demo.json")
AWS_SECRET_ACCESS_KEY=$(jq -r .s3_secret "$dir/demo/demo.json")
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_REGION=us-east-1 HOME=$dir/home
mkdir -p "$HOME" "$dir/data/folder"
head -c 20000000 /dev/urandom >"$dir/data/large"
for i in $(seq 30); do head -c $((i * i)) /dev/urandom >"$dir/data/folder/file $i+ä"; done

# same WHAT: what came back is what there was.
same() { diff -r "$dir/data" "$dir/back$1" >&2 || fail "$1 gave other data"; }

cd "$dir/data"
export RESTIC_PASSWORD=secret RESTIC_REPOSITORY=s3:$url/backups
{ restic -q init && restic -q backup .; } || fail "a backup"
echo more >folder/more
{ restic -q backup . && restic -q check --read-data; } || fail "a second backup"
restic -q forget --keep-last 1 --prune || fail "the first backup is not forgotten"
restic -q restore latest --target "$dir/backrestic" || fail "no restore"
same restic

if command -v mc >/dev/null; then
    mc -q alias set here "$url" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >/dev/null
    { mc -q mb here/mirror && mc -q mirror . here/mirror && mc -q mirror here/mirror "$dir/backmc"; } >"$dir/mc.out" || fail "mc"
    same mc
    { mc -q rm --recursive --force here/mirror && mc -q rb here/mirror; } >"$dir/mc.out" || fail "mc leaves something"
fi
if command -v s5cmd >/dev/null; then
    export S3_ENDPOINT_URL=$url
    { s5cmd mb s3://copies && s5cmd cp . s3://copies/ && s5cmd cp 's3://copies/*' "$dir/backs5cmd/"; } >"$dir/s5cmd.out" || fail "s5cmd"
    same s5cmd
fi
demo_stop
