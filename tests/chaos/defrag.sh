# shellcheck shell=bash disable=SC2154
# Weather on disks that rotate: a node dies or is cut off while its disk joins scattered data. Sourced by run.sh.

scatterings=0
moves_hit=0 # faults just before which the disk said that it was at work

# scattered NODE OPTION...: fio's; each block says where it belongs, and of which scattering it is.
scattered() {
    in_space c timeout 300 fio --name=scatter --ioengine=nbd --uri="nbd://$(addr "$1"):10809/scattered" --size=48M --bs=4k \
        --iodepth=64 --verify=pattern --verify_pattern="%o\"round$scatterings\"" --verify_state_save=0 "${@:2}" >"$dir/fio.out" 2>&1
}
osd_metric() { # K NAME
    in_space "$1" curl -sS -m 5 http://127.0.0.1:7480/metrics | awk "/^skerry_osd_$2{/ { print \$2 }"
}
is_at_work() { # K BYTES: and has moved more than these
    [ "$(osd_metric "$1" defragmented_bytes_total)" -gt "$2" ] && [ "$(osd_metric "$1" defragmenting)" = 1 ]
}

disks_rotate() {
    local k
    need fio curl
    for k in $(seq "$nodes"); do cli 1 osd set "osd.$k" --class hdd >/dev/null || fail "osd.$k gets no class"; done
    until_true 20 cli 1 image create scattered 48M --pool "$pool" || fail "no image"
}

hit_a_move() { # K OTHER
    local before
    until_true 120 is_whole "$2" || fail "not whole"
    scatterings=$((scatterings + 1))
    until_true 60 cli "$2" config set disk.defrag off || fail "disk.defrag stays on"
    until_true 120 scattered "$2" --rw=randwrite --do_verify=0 --randseed=$RANDOM || fail "nothing is scattered: $(cat "$dir/fio.out")"
    before=$(osd_metric "$1" defragmented_bytes_total)
    until_true 60 cli "$2" config set disk.defrag 100% || fail "disk.defrag stays off"
    if until_true 25 is_at_work "$1" "$before"; then moves_hit=$((moves_hit + 1)); fi
    if [ $((RANDOM % 3)) = 0 ]; then cut_off "$1"; else kill_node "$1"; fi
    sleep $((1 + RANDOM % 6))
    mend
    runs "$1" || back "$1"
    until_true 120 is_whole "$1" || fail "not whole after a move was hit"
    scattered "$1" --rw=read || fail "other data than was scattered: $(cat "$dir/fio.out")"
}

judge_moves() {
    [ "$moves_hit" -gt 0 ] || fail "no fault met a move, in $scatterings tries"
    scattered 1 --rw=read || fail "other data than was scattered: $(cat "$dir/fio.out")"
    note moves_hit "$moves_hit"
}
