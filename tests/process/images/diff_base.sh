#!/bin/bash
# A diff applies only to its own base, in any cluster, and one that is refused changes nothing.
#
#   tests/process/images/diff_base.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
cd "$dir"
near=("$skerry" -o json --dir "$(of 0 dir)")
far=("$skerry" -o json --dir "$dir/far")
cli() { "${near[@]}" "$@" >cli.out || fail "skerry $*"; }
remote() { "${far[@]}" "$@" >cli.out || fail "skerry $*, in the other cluster"; }
io() { qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >/dev/null || fail "$1: $2"; }
same() { cmp <("${near[@]}" image export "$1" -) <("${far[@]}" image export "$2" -) || fail "$2 differs from $1"; }
by_name() { jq -e '.warning // "" | test("only by name")' cli.out >/dev/null; }
send() { "${near[@]}" image export "$1" - "${@:2}" | remote image import --diff - vm; }

"$skerry" init --dir far --name far --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
"$skerry" node --dir "$dir/far" --admin "$dir/far.sock" --nbd off --nfs off --s3 off --http off >far.log 2>&1 &
pids+=("$!")
until_true 20 "${far[@]}" disk add "$dir/far.disk" --size 256M || fail "disk add"
until_true 20 "${far[@]}" pool show default || fail "the other cluster has no pool"

cli image create vm 4M
io vm "write -P 1 0 1M"
cli snapshot create vm@monday
send vm@monday --diff

echo "another snapshot of the same name is refused, from a file or a pipe"
cli image clone vm@monday other
io other "write -P 2 0 4k"
cli snapshot create other@monday
cli image resize other 8M
io other "write -P 3 2M 4k"
cli snapshot create other@tuesday
cli image export other@tuesday wrong.diff --since monday
refused 6 '"wrong_base"' "${far[@]}" image import --diff wrong.diff vm
refused 6 '"wrong_base"' "${far[@]}" image import --diff - vm <wrong.diff
refused 6 '"wrong_base"' "${near[@]}" image import --diff wrong.diff vm
same vm@monday vm

echo "a diff that breaks off is undone"
cli image resize vm 6M
io vm "write -P 4 1M 1M"
cli snapshot create vm@tuesday
cli image export vm@tuesday tuesday.diff --since monday
head -c -1 tuesday.diff | refused 2 '"bad_diff"' "${far[@]}" image import --diff - vm
same vm@monday vm

echo "a chain continues through renames and copies, and back to its origin"
send vm@tuesday --since monday
! by_name || fail "a known base gets a warning"
cli image copy vm moved --snapshots
cli image rename moved renamed
io renamed "write -P 5 3M 4k"
cli snapshot create renamed@wednesday
send renamed@wednesday --since tuesday
! by_name || fail "a copied base gets a warning"
"${far[@]}" image export vm@wednesday - --since tuesday | cli image import --diff - vm
! by_name || fail "the original base gets a warning"
same vm@wednesday vm@wednesday

echo "a base that came another way needs its checksum, or the user's word"
cli image export vm@monday monday.img
cli image export vm@tuesday checked.diff --since monday --manifest checked.json
for image in checked trusted; do
    remote image import monday.img $image
    remote snapshot create $image@monday
    refused 6 '"wrong_base"' "${far[@]}" image import --diff tuesday.diff $image
done
remote image import --diff checked.diff checked --manifest checked.json
remote image import --diff tuesday.diff trusted --trust-base
same vm@tuesday checked
same vm@tuesday trusted

echo "diffs without lineages start and continue a chain, with a warning"
printf 'rbd diff v1\nt\6\0\0\0mondays\0\0\100\0\0\0\0\0e' | remote image import --diff - foreign
remote image import --diff tuesday.diff foreign
by_name || fail "a base of unknown origin gets no warning"
printf 'rbd diff v1\nf\7\0\0\0tuesdayt\1\0\0\0xs\0\0\140\0\0\0\0\0e' | remote image import --diff - foreign
by_name || fail "a diff without lineages gets no warning"
demo_stop
