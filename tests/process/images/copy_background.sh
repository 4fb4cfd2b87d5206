#!/bin/bash
# A copy that is left to the cluster: from copies to a code, with its snapshots. It is held up by a quota, goes on
# under another leader, and can be cancelled. Nobody else can change it meanwhile.
#
#   tests/process/images/copy_background.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need qemu-io nbdinfo jq

demo_start --size 1G
at=0
cli() { "$skerry" --admin "$(of $at admin)" "$@"; }
quiet() { cli "$@" >"$dir/quiet.out" 2>&1 || fail "$*"; }
io() { qemu-io -f raw -c "$2" "$(of $at nbd)/$1" >"$dir/io.out" 2>&1 && ! grep -q failed "$dir/io.out"; }
same() { cmp <(cli image export "$1" - 2>/dev/null || echo "no $1") <(cli image export "$2" - 2>/dev/null); }
names() { cli -o json image list | jq -r '[.[].name] | sort | join(" ")'; }
job() { cli -o json jobs | jq -e ".[] | select(.kind == \"copy\" and .name == \"$1\") | $2"; }
leader() { cli -o json status | jq .raft.leader; }

quiet pool create coded --ec 2+1 --pgs 8
quiet image create vm 48M
until_true 30 io vm "write -P 1 0 40M" || fail "vm cannot be written"
quiet snapshot create vm@one
quiet image resize vm 64M
{ io vm "write -P 2 30M 30M" && io vm "write -z 1M 2M"; } || fail "vm cannot be changed"
quiet snapshot create vm@two
io vm "write -P 3 0 1M" || fail "vm cannot be changed again"

ask=("$skerry" --admin "$(of 0 admin)")
refused 2 "only a snapshot" "${ask[@]}" image copy vm cold --background
refused 3 "no snapshot" "${ask[@]}" image copy vm@none cold --background
refused 3 "nowhere" "${ask[@]}" image copy vm@one cold --background --pool nowhere
refused 4 "already" "${ask[@]}" image copy vm@one vm --background
refused 2 "too long" "${ask[@]}" image copy vm@one "$(printf 'x%.0s' {1..110})" --background
refused 3 "no image" "${ask[@]}" jobs run cold
[ "$(names)" = vm ] || fail "a refused copy leaves an image: $(names)"

# A pool at its quota holds both up.
quiet image create ballast 9M --pool coded
until_true 30 io ballast "write -P 9 0 8M" || fail "ballast cannot be written"
quiet pool set coded --quota 1M
is_full() { ! io ballast "write -P 9 8M 1M" || ! io ballast "discard 8M 1M"; }
until_true 30 is_full || fail "the quota does not count"
cli -o json image copy vm@two cold --pool coded --snapshots --background | jq -e '.background and .size_bytes == 67108864' >/dev/null ||
    fail "the copy is not left to the cluster"
refused 4 "already being made" "${ask[@]}" image copy vm@one cold --background
quiet image copy vm@one unwanted --pool coded --background
for name in cold unwanted; do
    until_true 60 job $name '.text | test("vm@one is being copied to pool coded.*held up.*space")' || fail "jobs does not say why $name waits: $(cli jobs)"
done
refused 3 "cold" "${ask[@]}" image show cold
cli -o json status | jq -e '.checks[] | select(.code == "COPY_HELD_UP") | .message | test("cold")' >/dev/null ||
    fail "the status does not say that copies are held up"
unready=$(job cold .image | jq -r .)
! io "$unready" "read 0 1M" || fail "an unready copy can be opened"
nbdinfo --list "$(of 0 nbd)" >"$dir/list.out" 2>&1 || fail "images cannot be listed beside an unready copy"
refused 4 "being made" "${ask[@]}" image export "$unready" -
refused 4 "being made" "${ask[@]}" image copy vm@one cold
refused 6 "being made" "${ask[@]}" image create cold 1M
refused 6 "not complete" "${ask[@]}" image rename "$unready" cold
refused 6 "not complete" "${ask[@]}" image delete "$unready" --yes
refused 1 "not complete" "${ask[@]}" snapshot create "$unready@one"
quiet jobs cancel "$(job unwanted .image | jq -r .)"
[[ $(names) =~ ^ballast\ cold\.unready\.[0-9]+\ vm$ ]] || fail "a cancelled copy leaves something: $(names)"

# The next leader goes on. A run whose original is out of reach gives up.
quiet pool create single --replicas 1 --pgs 16
quiet image create lone 32M --pool single
until_true 30 io lone "write -P 5 0 32M" || fail "lone cannot be written"
quiet snapshot create lone@one
first=$(($(leader) - 1))
at=$(((first + 1) % 3))
node_kill $first
until_true 60 cli pool set single --quota 1G || fail "nobody else leads"
quiet image copy lone@one stuck --background
until_true 120 job stuck '.held_up_by | test("no answer")' || fail "a run waits for ever: $(cli jobs)"
quiet jobs cancel stuck
quiet pool set coded --quota none
node_restart $first
until_true 120 cli image show cold || fail "the copy does not end: $(cli jobs)"
[ "$(cli -o json image show cold | jq -r .pool)" = coded ] || fail "the copy is in another pool"
{ same vm@two cold && same vm@one cold@one && same vm@two cold@two; } || fail "the copy differs"
io cold "write -P 4 0 1M" || fail "the copy cannot be written"

# And back, without snapshots, under the name of one that was cancelled.
quiet image copy cold@two unwanted --background
until_true 120 cli image show unwanted || fail "the copy back does not end: $(cli jobs)"
same vm@two unwanted || fail "the copy back differs"
[ "$(cli -o json snapshot list unwanted | jq length)" = 0 ] || fail "a copy has snapshots that nobody asked for"
no_orders() { cli meta dump | jq -e '[.setting[] | select(.name | startswith("copy/"))] == []'; }
until_true 30 no_orders || fail "a setting is left"
demo_stop
