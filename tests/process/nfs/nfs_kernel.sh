#!/bin/bash
# Linux' own NFS client, in a guest, on a volume of a demo cluster: it mounts the volume through two nodes, and what it
# does there is in nfs_guest/run.sh.
#
#   tests/process/nfs/nfs_kernel.sh BUILD_DIR [COUNT [STEPS [3|4.1|4.2]]]
#
# COUNT names are in the folder that is listed (default 20000). Of run.sh's steps, those are run that match STEPS.
# SKERRY_TREE names the source folders that tar and git work on. It must include src/volume/fs, as "src" does.
#
# With version 4.2, SKERRY_SUITES=DIR adds two suites, which take much longer: DIR/fsx, and DIR/pjdfstest, a checkout that
# has its program. Both programs must be linked statically.
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)

count=${2:-20000}

need jq cc tar curl python3
"$here/../guest.sh" --prepare || exit

mkdir "$dir/files"
for program in posix matrix random_io names v42; do
    cc -O2 -static -std=gnu17 -D_GNU_SOURCE= -o "$dir/files/$program" "$here/nfs_guest/$program.c"
done
if [ "${4:-}" = 4.2 ]; then # the guest lacks these programs, so they bring their libraries
    need rsync getfattr setfattr
    mkdir "$dir/files/lent"
    for program in $(command -v rsync getfattr setfattr); do
        ldd "$program" | grep -o '/[^ ]*' | xargs cp -t "$dir/files/lent" "$program"
    done
    [ -z "${SKERRY_SUITES:-}" ] || cp -r "$SKERRY_SUITES/fsx" "$SKERRY_SUITES/pjdfstest" "$dir/files"
fi
read -r -a tree <<<"${SKERRY_TREE:-src/base src/volume/fs}"
tar -C "$here/../../.." -cf "$dir/files/source.tar" --owner=0 --group=0 "${tree[@]}" README.md
echo "$count" >"$dir/files/count"
echo "${3:-.}" >"$dir/files/steps"
echo "${4:-3}" >"$dir/files/version"

demo_start --size 2G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
squash() { cli export add home 127.0.0.1 --any-port --squash "$1" >/dev/null; }
cli volume create home >/dev/null
squash none
python3 -B "$here/../common/nfs_names.py" home names "$count" "$(of 0 nfs.port)"
echo "$(of 0 nfs.port)" "$(of 1 nfs.port)" >"$dir/files/ports"

mkdir "$dir/fifo"
mkfifo "$dir"/fifo/host.{in,out}
seconds=${SKERRY_SUITES:+7200}
"$here/../guest.sh" --seconds "${seconds:-900}" --tsc --files "$dir/files" --host "$dir/fifo/host" "$here/nfs_guest/run.sh" &
guest=$!
pids+=("$guest")
exec 3<>"$dir/fifo/host.out" 4<>"$dir/fifo/host.in"

# NFS calls that these two gateways have answered.
calls() {
    curl -s "$(of 0 metrics)" "$(of 1 metrics)" | awk '/^skerry_nfs_calls_total/ { n += $NF } END { print n + 0 }'
}

# What the guest asks for.
{ tail --pid="$guest" -f /dev/null && echo end >&3; } &
while read -r what argument <&3 && [ "$what" != end ]; do
    answer="done"
    case $what in
    calls) answer=$(calls) ;;
    logged) answer=$(cat "$dir"/demo/n*.log | grep -cF "$argument" || true) ;;
    owner) answer=$(cli -o json volume show home | jq '.owner[1:] | tonumber - 1') ;;
    squash) squash "$argument" ;;
    cli) read -r -a words <<<"$argument" && cli "${words[@]}" >/dev/null ;;
    kill) node_kill "$argument" ;;
    start) node_restart "$argument" ;;
    *) answer="what?" ;;
    esac
    echo "$answer" >&4
done
wait "$guest" || fail "the guest ended with $?"
cli volume check home || fail "the volume's metadata"
demo_stop
