#!/bin/bash
# Images are written and snapshotted while one shard of a 2+1 pool is away, and another shard is then lost.
# Health, `pool accept-loss` and the log name exactly the images whose reads fail afterwards, clones included.
#
#   tests/process/ec/missing_names.sh BUILD_DIR
#   tests/process/ec/missing_names.sh BUILD_DIR many   with more images than the records of missed objects can hold
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
damaged=(db staging web)
has_many=${2:-}

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; } # NODE WORD...
io() { timeout 100 qemu-io -f raw -c "$3" "$(of "$1" nbd)/$2" >/dev/null 2>&1; } # NODE IMAGE COMMAND
reports_all() {
    cli 0 -o json status | jq -e '.checks[] | select(.code == "OBJECTS_MISSING") | .message |
        sub(".* in "; "") | split(", ") | sort == $ARGS.positional' --args "${damaged[@]}"
}
listed() { { cli 0 pool accept-loss ec 2>/dev/null || true; } | sed -n 's/^  //p' | sort; }
lists_all() { [ -z "$(comm -13 <(listed) <(printf '%s\n' "${damaged[@]}" | sort))" ]; }
logs_all() { [ "$(grep 'missing' "$dir/demo/n1.log" | grep -o 'image=[a-z]*' | cut -d= -f2 | sort -u | xargs)" = "${damaged[*]}" ]; }

demo_start --size 256M
cli 0 pool create ec --ec 2+1 --pgs 3 >/dev/null
for image in template db; do
    cli 0 image create $image 1M --pool ec >/dev/null
    io 0 $image "write -P 1 0 256k"
done
cli 0 snapshot create template@gold >/dev/null
for clone in web idle; do cli 0 image clone template@gold $clone >/dev/null; done
until_true 60 is_whole 0 || fail "the pool is not whole"

node_stop 0
for image in web db; do
    io 1 $image "write -P 2 0 4k" || fail "writes do not go on without a node"
    cli 1 snapshot create $image@last >/dev/null
done
cli 1 image clone db@last staging >/dev/null
for n in ${has_many:+$(seq 10)}; do
    cli 1 image clone db@last "copy-of-the-database-$n" >/dev/null
    damaged+=("copy-of-the-database-$n")
done
node_stop 1
node_stop 2
rm "$(disk_of 1)"
for node in 0 1 2; do node_restart $node; done

if [ "$has_many" ]; then
    until_true 90 lists_all || fail "accept-loss does not first name ${damaged[*]}: $(cli 0 pool accept-loss ec 2>&1)"
    cli 0 -o json osd ok-to-stop osd.2 >"$dir/verdict.json" || true
    jq -e '$ARGS.positional - .damaged_if_lost - .maybe_damaged_if_lost == []' --args "${damaged[@]}" <"$dir/verdict.json" >/dev/null ||
        fail "the disk's removal would not name them: $(cat "$dir/verdict.json")"
    demo_stop
    exit 0
fi
until_true 90 reports_all || fail "OBJECTS_MISSING does not name ${damaged[*]}: $(cli 0 health)"
[ "$(listed | xargs)" = "${damaged[*]}" ] || fail "accept-loss first names: $(listed)"
cli 0 -o json pool accept-loss ec --yes | jq -e '.affected | split(", ") | sort == $ARGS.positional' --args "${damaged[@]}" >/dev/null ||
    fail "accept-loss does not name what it gives up"
until_true 30 logs_all || fail "the log does not name ${damaged[*]}"
for image in "${damaged[@]}"; do
    ! io 0 "$image" "read 0 256k" || fail "$image is named, but intact"
done
for image in template idle; do
    io 0 $image "read -P 1 0 256k" || fail "$image is damaged, but not named"
done
demo_stop
