#!/bin/bash
# Images as files, pipes and differences: each comes back, and is compared with a file that had the same done to it.
#
#   tests/process/images/image_files.sh BUILD_DIR [SEED]
. "$(dirname "$0")/../lib.sh"
need qemu-io qemu-img nbdinfo jq cmp
seed=${2:-$RANDOM}
RANDOM=$seed
echo "seed $seed"

demo_start --size 1G
cd "$dir"
SKERRY_ADMIN=$(of 0 admin)
export SKERRY_ADMIN
quiet() { "$skerry" "$@" >cli.out 2>&1 || { cat cli.out >&2; fail "skerry $*"; }; }
same() { are_same_files "$1" "$2" || fail "$3"; }

# ---- Files and pipes: holes and zeros are neither moved nor kept ----

truncate -s 1G disk.img
head -c 5000000 /dev/urandom | dd of=disk.img bs=1M seek=300 conv=notrunc status=none
head -c 8M /dev/zero | dd of=disk.img bs=1M seek=600 conv=notrunc status=none
moved=$("$skerry" -o json image import disk.img vm | jq .written_bytes)
((moved >= 5000000 && moved <= 5100000)) || fail "$moved bytes were moved for 5000000"
quiet image export vm back.img
same disk.img back.img "a file"
[ "$(du -m back.img | cut -f1)" -le 6 ] || fail "the exported file has no holes"

quiet image copy vm copied
quiet image export copied back2.img
same disk.img back2.img "a copy"

quiet pool create small --replicas 2 --pgs 8 --object-size 64K
quiet image copy vm elsewhere --pool small
"$skerry" -o json image show elsewhere | jq -e '.pool == "small" and .object_size_bytes == 65536' >/dev/null ||
    fail "a copy is not in its pool: $("$skerry" image show elsewhere)"
qemu-img compare -q -f raw -F raw disk.img "$(of 1 nbd)/elsewhere" || fail "a copy in another pool"
refused 3 "no pool" "$skerry" image copy vm nowhere --pool none

# ---- What other programs are told of them over NBD ----

# The data begin at 300 MiB, and end within an object or with it.
qemu-img map -f raw --output json "$(of 1 nbd)/vm" >map.out || fail "qemu-img map"
jq -e 'map([.data, .zero]) == [[false, true], [true, false], [false, true]] and (map(.length) | add) == 1073741824 and
    .[1].start == 314572800 and .[1].length >= 5000000 and .[1].length <= 5111808' map.out >/dev/null ||
    fail "qemu-img map does not find the data and the holes"
qemu-img measure -f raw -O qcow2 --output json "$(of 1 nbd)/vm" >measure.out || fail "qemu-img measure"
jq -e '.required >= 5000000 and .required < 6000000 and ."fully-allocated" > 1073741824' measure.out >/dev/null ||
    fail "qemu-img measure counts holes, or no data"
qemu-img bench -f raw -w --pattern 7 -c 512 -d 16 -s 4k --flush-interval 128 "$(of 1 nbd)/copied" >bench.out 2>&1 ||
    fail "qemu-img bench cannot write"
qemu-img bench -f raw -c 512 -d 16 -s 4k "$(of 2 nbd)/copied" >bench.out 2>&1 || fail "qemu-img bench cannot read"
qemu-io -f raw -c "read -P 7 0 2M" -c "read -P 0 2M 1M" "$(of 2 nbd)/copied" >io.out || fail "what qemu-img bench has written"

quiet snapshot create elsewhere@then
quiet image resize elsewhere 2G
descriptions() { nbdinfo --json --no-content "$@" | jq -r '.exports[].description'; }
is_described() { [ "$(descriptions "$(of 1 nbd)/$1")" = "$2" ]; }
for export in "vm=1.00 GiB in pool default" "elsewhere=2.00 GiB in pool small" "elsewhere@then=snapshot, 1.00 GiB in pool small"; do
    until_true 30 is_described "${export%=*}" "${export#*=}" ||
        fail "${export%=*} is described as: $(descriptions "$(of 1 nbd)/${export%=*}")"
done
lists() { [ "$(descriptions --list "$(of 1 nbd)" | sort -u | paste -sd ';')" = "$1" ]; }
until_true 30 lists "1.00 GiB in pool default;2.00 GiB in pool small" ||
    fail "the list of exports says: $(descriptions --list "$(of 1 nbd)")"

head -c 70000001 /dev/urandom >part.img # no whole block at its end, and more than one step of a pipe
"$skerry" image import - piped <part.img >/dev/null || fail "import of standard input"
"$skerry" image export piped - | head -c 70000001 | cmp - part.img || fail "export to a pipe"
"$skerry" image export piped /dev/stdout | cmp - <("$skerry" image export piped -) || fail "export to /dev/stdout"
head -c 70000001 part.img | "$skerry" image import - piped2 >/dev/null || fail "import from a pipe"
quiet image export piped2 piped2.img
cmp -n 70000001 piped2.img part.img || fail "import from a pipe"

# ---- What is refused leaves nothing behind ----

refused 4 "already exists" "$skerry" image export vm back.img
touch new.img.unready
refused 4 "new.img.unready already exists" "$skerry" image export vm new.img
refused 4 "image vm already" "$skerry" image import disk.img vm
refused 3 "no image none" "$skerry" image export none none.img
refused 3 "no snapshot none" "$skerry" image export vm none.img --since none
[ ! -e none.img ] || fail "a file was left of an image that is not there"
printf 'QFI\xfb and so on' >disk.qcow2
refused 2 "QCOW2" "$skerry" image import disk.qcow2 other
refused 2 "more data than --size" "$skerry" image import part.img other --size 1M
refused 2 "not begin with" "$skerry" image import --diff part.img other

mkfifo slow
import_slowly() { # import_slowly NAME: until `slow` is closed
    "$skerry" image import slow "$1" >cut.out 2>&1 &
    importer=$!
    pids+=("$importer")
    exec 8>slow
    head -c 65M part.img >&8
    until_true 20 "$skerry" image show "$1.unready" || fail "$1.unready is not there: $(cat cut.out)"
}
cut_off() { # cut_off SIGNAL NAME
    import_slowly "$2"
    kill "-$1" "$importer"
    wait "$importer" && fail "an import that was cut off ended well"
    exec 8>&-
}
import_slowly late
quiet image create late 1M
exec 8>&-
wait "$importer" && fail "an import has replaced an image"
grep -q "image rename late.unready late" cut.out || fail "an import without its name says $(cat cut.out)"
quiet image rename late.unready late2
"$skerry" image export late2 - | cmp -n 65M - part.img || fail "an import without its name lacks data"
import_slowly twice
quiet image delete twice.unready --yes --now
quiet image create twice.unready 1M
kill -TERM "$importer"
wait "$importer" && fail "an import that was cut off ended well"
exec 8>&-
quiet image delete twice.unready --yes --now # it was another's
cut_off TERM cut
grep -q "interrupted" cut.out || fail "an interrupted import says $(cat cut.out)"
cut_off KILL killed
[ "$("$skerry" -o json image list | jq -r '[.[].name] | sort | join(" ")')" = "copied elsewhere killed.unready late late2 piped piped2 vm" ] ||
    fail "not what should be left: $("$skerry" image list)"
[ "$("$skerry" -o json trash list)" = "[]" ] || fail "half an image is in the trash: $("$skerry" trash list)"
refused 4 "image delete killed.unready" "$skerry" image import part.img killed

# An image that becomes smaller while it is exported: the export is held up after its first 70 MB.
quiet image import part.img shrinking
quiet image resize shrinking 10G
mkfifo stuck
"$skerry" image export shrinking stuck --diff >cut.out 2>&1 &
exporter=$!
pids+=("$exporter")
exec 8<stuck
head -c 1M <&8 >shrinking.diff
quiet image resize shrinking 6G --shrink
timeout 30 cat <&8 >>shrinking.diff || fail "the export of an image that became smaller does not end"
exec 8<&-
wait "$exporter" || fail "an image became smaller, and its export says $(cat cut.out)"
quiet image delete shrinking --yes --now
"$skerry" -o json image import --diff shrinking.diff shrinking | jq -e '.size_bytes == 10737418240' >/dev/null ||
    fail "the export does not have the size that the image had at its start"
quiet image delete shrinking --yes --now

# ---- Differences, by random changes ----

number() { echo $((RANDOM * 32768 + RANDOM)); }
changes() { # the same for the image and for the file
    local offset len i
    for ((i = 0; i < 6; i++)); do
        len=$(($(number) % (RANDOM % 4 ? 65536 : 6000000) / 512 * 512 + 512))
        offset=$(($(number) % (size - len) / 512 * 512))
        case $((i == 5 ? 2 : RANDOM % 4)) in # zeros alone may change nothing
            0) echo "write -z -u $offset $len" ;;
            1) echo "write -z $offset $len" ;;
            *) echo "write -P $((RANDOM % 255 + 1)) $offset $len" ;;
        esac
    done
}
size=$((64 << 20))
truncate -s $size model.img
quiet image create model $size
for round in 1 2 3 4; do
    if [ $((RANDOM % 2)) = 0 ]; then
        size=$((size + (RANDOM % 50 << 20) + 4096))
        truncate -s $size model.img
        quiet image resize model $size
    fi
    changes >commands
    for disk in "$(of 1 nbd)/model" model.img; do
        qemu-io -d unmap -f raw "$disk" <commands >io.out 2>&1 || { cat io.out >&2; fail "qemu-io"; }
    done
    quiet snapshot create "model@s$round"
    cp --sparse=always model.img "model$round.img"
done

# step COPY ROUND OPTION...: a difference brings the copy to the moment of that round.
step() {
    local copy=$1 round=$2
    shift 2
    "$skerry" image export "model@s$round" - "$@" | "$skerry" image import --diff - "$copy" >cli.out ||
        fail "difference $* to s$round"
    quiet image export "$copy@s$round" copy.img
    same copy.img "model$round.img" "$copy after the difference $* to s$round"
    rm copy.img
}
step copy 1 --diff
step copy 2 --since s1
step copy 3 --since s2
step copy 4 --since s3
step short 2 --diff
quiet image copy model moved --snapshots
quiet image copy model@s2 moved2 --snapshots
[ "$("$skerry" -o json snapshot list moved | jq -r 'map(.snapshot) | join(" ")')" = "s1 s2 s3 s4" ] || fail "a copy lacks snapshots"
[ "$("$skerry" -o json snapshot list moved2 | jq length)" = 2 ] || fail "a copy has other snapshots"
for round in 1 2 3 4; do
    "$skerry" image export "moved@s$round" - | cmp - "model$round.img" || fail "a copy differs at s$round"
done
"$skerry" image export moved - | cmp - model4.img || fail "a copy differs"
"$skerry" image export moved2 - | cmp - model2.img || fail "a copy of s2 differs"
step short 4 --since s2
quiet image create rolled 8M
quiet snapshot create rolled@a
quiet image resize rolled 16M
quiet snapshot create rolled@b
quiet snapshot rollback rolled@a --yes
refused 1 "became smaller" "$skerry" image copy rolled other --snapshots
"$skerry" image list | grep "^other" && fail "a copy was left that did not succeed"
diff_of_odd_size() { # diff_of_odd_size FROM TO: 1,025 bytes, as only other clusters can have
    printf 'rbd diff v1\n'
    [ -z "$1" ] || printf 'f\1\0\0\0%s' "$1"
    printf 't\1\0\0\0%ss\1\4\0\0\0\0\0\0w\0\0\0\0\0\0\0\0\1\4\0\0\0\0\0\0%1025se' "$2" "$2"
}
diff_of_odd_size "" a | quiet image import --diff - odd
diff_of_odd_size a b | quiet image import --diff - odd
"$skerry" image export odd - | cmp -n 1025 - <(printf '%1025s' b) || fail "a difference of an odd size"
{ diff_of_odd_size b c; diff_of_odd_size c d; } >two.diff
refused 2 "only the first diff was imported" "$skerry" image import --diff two.diff odd
"$skerry" image export odd@c - | cmp -n 1025 - <(printf '%1025s' c) || fail "the first of two differences"
quiet image create shrunk 8M
qemu-io -f raw -c "write 7M 4k" "$(of 0 nbd)/shrunk" >/dev/null || fail "qemu-io"
quiet snapshot create shrunk@a
quiet image resize shrunk 4M --shrink
printf 'rbd diff v1\nf\1\0\0\0at\1\0\0\0bs\0\0\200\0\0\0\0\0e' >shrunk.diff
refused 6 "since its snapshot" "$skerry" image import --diff shrunk.diff shrunk
until_true 30 "$skerry" image resize shrunk 8M || fail "the image does not grow again"
refused 6 "since its snapshot" "$skerry" image import --diff shrunk.diff shrunk
printf 'rbd diff v1\nt\16\0\0\0pool-convert.1s\0\4\0\0\0\0\0\0e' >taken.diff
refused 2 "a name that is not possible here" "$skerry" image import --diff taken.diff taken
quiet image export model@s4 s4.diff --since s3
refused 4 "already has a snapshot s4" "$skerry" image import --diff s4.diff copy
refused 3 "no snapshot s3" "$skerry" image import --diff s4.diff short
head -c -1 s4.diff >bad.diff
quiet snapshot delete copy@s4
refused 6 "was written to since its snapshot" "$skerry" image import --diff s4.diff copy
quiet snapshot rollback copy@s3 --yes
quiet image lock copy 10.0.0.5
refused 6 "10.0.0.5 has image copy" "$skerry" image import --diff s4.diff copy
quiet image unlock copy
quiet image set copy --access read
refused 6 "copy is read-only" "$skerry" image import --diff s4.diff copy
quiet image set copy --access write
refused 2 "this diff cannot be used" "$skerry" image import --diff bad.diff copy
grep -q "ends in the middle" refused.out || fail "a difference that was cut off: $(cat refused.out)"
"$skerry" image export copy - | cmp - model3.img || fail "a difference that was cut off is not undone"
qemu-io -f raw -c "write 0 512" -c "sleep 60000" "$(of 1 nbd)/copy" >/dev/null 2>&1 &
guest=$!
pids+=("$guest")
is_written() { "$skerry" -o json client list copy | jq -e '.[0].writer'; }
until_true 20 is_written || fail "the writer is not listed"
refused 6 "writes to image" "$skerry" image import --diff s4.diff copy
kill "$guest"
until_true 20 eval '! is_written' || fail "a writer that has gone is listed"
refused 6 "was written to since" "$skerry" image import --diff s4.diff copy
quiet snapshot rollback copy@s3 --yes
"$skerry" image import --diff slow copy >cut.out 2>&1 &
importer=$!
pids+=("$importer")
exec 8>slow
head -c -1 s4.diff >&8
sleep 1
quiet snapshot rollback copy@s3 --yes
printf e >&8
exec 8>&-
wait "$importer" && fail "a difference that was rolled back has got its snapshot"
quiet snapshot rollback copy@s3 --yes
quiet image import --diff s4.diff copy
quiet image export copy copy.img
same copy.img model4.img "a difference that was imported again"

# ---- Without a majority it waits, and says so ----

node_kill 1
node_kill 2
"$skerry" image export copy late.img 2>late.out >/dev/null &
late=$!
"$skerry" image export unknown unknown.img >unknown.out 2>&1 &
unknown=$!
pids+=("$late" "$unknown")
until_true 90 grep -q "waiting: a request has got no answer" late.out || fail "an export waits in silence"
sleep 4 # longer than one question to the state may take
! grep "no image" unknown.out || fail "a map that may be old is believed"
node_restart 1
! wait "$unknown" || fail "an image that is not there is exported"
wait "$late" || fail "an export that had to wait fails"
same late.img model4.img "an export that had to wait"
