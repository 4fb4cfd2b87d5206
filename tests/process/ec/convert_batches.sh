#!/bin/bash
# A conversion takes many idle images at a time. That costs few entries of Raft's log, an image's trouble
# holds up no other, and a command that is killed leaves nothing that the next one does not clean up.
#
#   tests/process/ec/convert_batches.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need qemu-io jq curl

count=70
demo_start --size 1G
sk=("$skerry" --admin "$(of 0 admin)")
nbd=$(of 0 nbd)
cli() { "${sk[@]}" "$@"; }
quiet() { cli "$@" >"$dir/quiet.out" 2>&1 || fail "$*"; }
io() { qemu-io -f raw -c "$2" "$nbd/$1" >"$dir/io.out" 2>&1 && ! grep -q failed "$dir/io.out"; }
entries() {
    for i in 0 1 2; do curl -sf --noproxy '*' "$(of $i metrics)"; done |
        awk '/^skerry_meta_proposed_entries_total/ { sum += $NF } END { print sum }'
}
are_in() { cli -o json image list | jq -e "map(select(.pool == \"$1\") | .name) == $2" >/dev/null; }
are_closed() { cli -o json client list | jq -e 'length == 0'; }
is_as_before() {
    for n in $(seq $count); do io "i$n" "read -P $n 0 8k" || fail "i$n differs $1"; done
    qemu-io -r -f raw -c "read -P 99 0 8k" "$nbd/i5@old" | has '^read 8192' || fail "a snapshot differs $1"
    cli meta dump | jq -e '(.image | all(.name | startswith("@copy") | not)) and (.note | all(.frozen == 0)) and
        (.snapshot | map(.name) == ["old"])' >/dev/null || fail "something is left $1"
    until_true 30 are_closed || fail "clients stay"
}

quiet jobs pause scrub
quiet pool create p --pgs 8
for n in $(seq $count); do
    quiet image create "i$n" 1M --pool p
    if [ "$n" = 5 ]; then
        until_true 30 io i5 "write -P 99 0 8k" || fail "i5 cannot be written"
        quiet snapshot create i5@old
    fi
    until_true 30 io "i$n" "write -P $n 0 8k" || fail "i$n cannot be written"
done
until_true 30 are_closed || fail "clients stay"

has_data() { cli -o json image list | jq -e "map(select(.pool == \"$1\") | .used_bytes) | min >= $2" >/dev/null; }
until_true 30 has_data p 8192 || fail "the images' usage is not reported"
cli -o json pool convert p --ec 2+1 --dry-run | jq -e ".needs_bytes >= 64 * 8192 * 3 / 2" >/dev/null ||
    fail "the space that is needed does not hold a batch"

before=$(entries)
quiet pool convert p --ec 2+1
spent=$(($(entries) - before))
echo "$count images took $spent entries"
[ "$spent" -le $((4 * count)) ] || fail "that is more than 4 for each"
is_as_before "with the code"

# The command is interrupted, and then killed, while a batch is frozen.
are_frozen() { cli meta dump | jq -e '.note | map(select(.frozen > 0)) | length > 1' >/dev/null; }
stop_while_frozen() { # OPTION...
    "${sk[@]}" pool convert p "$@" >"$dir/convert.out" 2>&1 &
    tool=$!
    pids+=("$tool")
    while sleep 0.005 && kill -STOP "$tool" 2>/dev/null && ! has_no_files "$tool" >/dev/null; do
        are_frozen && sleep 0.3 && are_frozen && return 0
        kill -CONT "$tool" 2>/dev/null || true
    done
    wait "$tool" || fail "a conversion in small steps ended with $?"
    return 1
}
catch_frozen() {
    for _ in $(seq 10); do
        ! stop_while_frozen --replicas 3 || return 0
        quiet pool convert p --ec 2+1
    done
    fail "no batch is seen frozen"
}
catch_frozen
kill -INT "$tool"
kill -CONT "$tool"
wait "$tool" && fail "it was not interrupted"
cli meta dump | jq -e '.note | all(.frozen == 0)' >/dev/null || fail "an interrupt leaves images read-only"
catch_frozen
{ kill -KILL "$tool" && wait "$tool"; } 2>/dev/null && fail "it was not killed"
quiet pool convert p --resume
is_as_before "after a kill"

# One image of a batch cannot be read.
quiet pool create q --pgs 8
echo "this block rots on all disks" >"$dir/block"
for name in first rotten last; do
    quiet image create $name 1M --pool q
    until_true 30 io $name "write -P 7 0 1M" || fail "$name cannot be written"
done
io rotten "write -s $dir/block 64k 4k" || fail "rotten cannot be written"
for i in 0 1 2; do rot $i "this block rots"; done
until_true 30 are_closed || fail "clients stay"
refused 1 "rotten: snapshot pool-convert.*cannot be read at byte 65536" "${sk[@]}" pool convert q --ec 2+1
are_in q '["rotten"]' || fail "an image that cannot be read has held up its batch"
for name in first last; do io $name "read -P 7 0 1M" || fail "$name differs"; done
io rotten "write -P 7 0 4k" || fail "the image that has failed is not writable"

# Images grow beyond a batch while the command runs. A full pipe holds it at its first line, when it has listed them.
quiet pool create r --pgs 8
for name in one two; do quiet image create $name 8M --pool r; done
until_true 30 has_data r 0 || fail "the images' usage is not reported"
mkfifo "$dir/pipe"
exec {pipe}<>"$dir/pipe"
dd if=/dev/zero of="$dir/pipe" bs=4k oflag=nonblock 2>/dev/null || true
quiet jobs pause convert
quiet pool convert r --ec 2+1 --background
quiet pool set r.new --quota 32M
"${sk[@]}" pool convert r --resume >"$dir/pipe" {pipe}>&- &
tool=$!
pids+=("$tool")
until_true 30 grep -q pipe_w "/proc/$tool/wchan" || fail "the command does not wait for its output"
for name in one two; do io $name "write -P 7 0 6M" || fail "$name cannot be written"; done
until_true 30 has_data r $((6 << 20)) || fail "the images' growth is not reported"
exec {out}<"$dir/pipe" {pipe}>&-
tr -d '\0' <&"$out" >"$dir/convert.out"
wait "$tool" || fail "the conversion of images that have grown ended with $?"
has '^Copying one\.$' <"$dir/convert.out" || fail "a batch takes over a quarter of the space: $(cat "$dir/convert.out")"
