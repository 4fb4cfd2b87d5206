#!/bin/bash
# With its manifest, an export is imported only if it is complete and intact, and a diff only onto the right snapshot.
#
#   tests/process/images/manifest.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
cd "$dir"
SKERRY_ADMIN=$(of 0 admin)
export SKERRY_ADMIN
cli() { "$skerry" "$@" >/dev/null || fail "skerry $*"; }
io() { qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >/dev/null || fail "$1: $2"; }
holds() { "$skerry" image export "$1" - | cmp - "$2" || fail "$1 differs from $2"; }
mismatch() { refused 1 'the export does not match its manifest' "$skerry" image import "$@"; }
corrupt() { cp "$1" corrupt && printf '#' | dd of=corrupt bs=1 seek="$2" conv=notrunc status=none; }

cli image create vm 8M
io vm "write -P 1 1M 200k"
io vm "write -P 0 3M 64k"
cli snapshot create vm@monday
cli image resize vm 12M
io vm "write -P 2 9M 64k"
cli snapshot create vm@tuesday
cli image export vm@tuesday tuesday.img

# ---- Raw images ----

cli image export vm@monday monday.img --manifest raw.json
"$skerry" image export vm@monday - --manifest pipe.json | cmp - monday.img
cmp raw.json pipe.json || fail "a sparse file and a pipe have different manifests"

head -c 4M monday.img >short
mismatch short bad --manifest raw.json
mismatch - bad --manifest raw.json <short
mismatch - bad --manifest raw.json --size 8M <short
cat monday.img short | mismatch - bad --manifest raw.json
for offset in 1100000 7000000; do # in data, and in a hole
    corrupt monday.img $offset
    mismatch corrupt bad --manifest raw.json
    mismatch - bad --manifest raw.json <corrupt
done
refused 2 'cannot use the manifest' "$skerry" image import monday.img bad --manifest monday.img
refused 1 'cannot open' "$skerry" image import monday.img bad --manifest none.json

cli image import monday.img from-file --manifest raw.json
cli image import - from-pipe --manifest raw.json <monday.img
holds from-file monday.img
holds from-pipe monday.img

if device=$(head -c 9M /dev/urandom >device.img && losetup --find --show device.img 2>/dev/null); then
    detach() { losetup --detach "$device"; }
    at_end+=(detach)
    cli image export vm@monday "$device" --yes --manifest device.json
    cli image import "$device" from-device --manifest device.json
    holds from-device monday.img
else
    echo "no loop device: an export to a larger device is not tested"
fi

refused 4 'already exists' "$skerry" image export vm failed.img --manifest raw.json
refused 1 'cannot write' "$skerry" image export vm /dev/full --manifest failed.json
! compgen -G 'failed.*' || fail "a failed export left files"

# ---- Without --manifest: FILE.manifest, or a warning ----

imports() { "$skerry" -o json image import "${@:2}" | jq -e "$1" >/dev/null || fail "import ${*:2}: not $1"; }
imports '.verified and .warning == null' tuesday.img found
cli image export vm@tuesday auto.img
rm auto.img
cli image export vm@monday auto.img # replaces the stale manifest
imports .verified auto.img replaced
truncate -s 4M auto.img
mismatch auto.img bad
grep -q -- --ignore-manifest refused.out || fail "the refusal does not name its override"
mismatch auto.img bad --manifest auto.img.manifest
corrupt monday.img 1100000
cp corrupt auto.img
mismatch auto.img bad
refused 2 --ignore-manifest "$skerry" image import auto.img bad --ignore-manifest --manifest raw.json
imports '.verified == false and .warning != null' auto.img edited --ignore-manifest
holds edited auto.img
refused 0 'warning: .*not verified.*--manifest' "$skerry" image import - cut-stream <short
echo mine >taken.img.manifest
refused 0 'warning: the export has no manifest' "$skerry" image export vm@monday taken.img
[ "$(cat taken.img.manifest)" = mine ] || fail "somebody else's file was replaced"
imports '.warning | test("not a manifest")' taken.img foreign
"$skerry" image export vm@monday - 2>&1 >/dev/null | has 'warning: without --manifest' || fail "a raw pipe gets no warning"
"$skerry" image export vm@monday - 2>&1 | cmp - monday.img || fail "the warning is in the data"
cli image export vm@monday auto1.diff --diff
cli image export vm@tuesday auto2.diff --since monday
corrupt auto1.diff 5000
cp auto1.diff.manifest corrupt.manifest
mismatch --diff corrupt bad
rm corrupt.manifest
refused 2 'it is a diff' "$skerry" image import auto1.diff bad
imports '.verified and .warning == null' --diff auto1.diff chain
imports '.verified and .warning == null' auto2.diff chain --manifest auto2.diff.manifest

# ---- Diffs ----

cli image export vm@monday monday.diff --diff --manifest monday.json
cli image export vm@tuesday tuesday.diff --since monday --manifest tuesday.json
corrupt monday.diff 5000
mismatch --diff corrupt bad --manifest monday.json
! "$skerry" image list | grep '^bad' || fail "a failed import left an image"

cli image import --diff monday.diff restored --manifest monday.json
mismatch --diff - restored --manifest monday.json <tuesday.diff
corrupt tuesday.diff 5000
mismatch --diff corrupt restored --manifest tuesday.json
holds restored monday.img
! "$skerry" snapshot list restored | grep tuesday || fail "a corrupt diff got its snapshot"
cli image import --diff tuesday.diff restored --manifest tuesday.json
holds restored@tuesday tuesday.img

# The base counts by its contents, however it got there.
cli snapshot create from-file@monday
cli image import - from-file --manifest tuesday.json <tuesday.diff
holds from-file tuesday.img

io from-pipe "write -P 3 5M 512"
cli snapshot create from-pipe@monday
cli image export from-pipe before.img
refused 6 'is not the base of this diff' "$skerry" image import --diff tuesday.diff from-pipe --manifest tuesday.json
cp tuesday.json tuesday.diff.manifest
refused 6 'is not the base of this diff' "$skerry" image import --diff tuesday.diff from-pipe
holds from-pipe before.img
demo_stop
