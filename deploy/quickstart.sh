#!/bin/bash
# Builds Skerry and shows it: a 3-node cluster on this machine keeps a disk image (NBD), a tree of files
# (NFS) and an object (S3). Each is written through one node while another is killed, read back through a
# third, and compared byte for byte.
#
#   deploy/quickstart.sh [--keep-running] [--installed]
#
# It installs missing packages with apt or dnf, as root or with sudo, and elsewhere lists them. Everything else
# is below build/ and a temporary directory. Exit 0: every comparison held.
#
#   --keep-running   leave the cluster up; the last lines say how to use and how to stop it
#   --installed      use the skerry in PATH, such as the package's, instead of building one
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/packages.sh
PATH=$PATH:/usr/sbin:/sbin # for mke2fs, which a Debian user's PATH lacks

keep_running=0 installed=0
for arg in "$@"; do
    case $arg in
    --keep-running) keep_running=1 ;;
    --installed) installed=1 ;;
    -h | --help) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
    *) echo "usage: deploy/quickstart.sh [--keep-running] [--installed]" >&2; exit 2 ;;
    esac
done

work="" demo_pid="" restarted_pids=()
cleanup() {
    local rc=$?
    trap - EXIT INT TERM
    [ $rc != 0 ] || [ $keep_running = 0 ] || exit 0
    if [ -n "$demo_pid" ]; then
        kill -TERM "$demo_pid" 2>/dev/null || true
        wait "$demo_pid" 2>/dev/null || true
    fi
    [ ${#restarted_pids[@]} = 0 ] || wait "${restarted_pids[@]}" 2>/dev/null || true
    if [ $rc = 130 ]; then
        echo "quickstart: interrupted; what it started is stopped, what it wrote is removed" >&2
    elif [ $rc != 0 ] && [ -n "$work" ]; then
        echo "quickstart failed (exit $rc); the last lines of the logs:" >&2
        tail -n 20 "$work"/demo.out "$work"/demo/*.log >&2 2>/dev/null || true
    fi
    [ -z "$work" ] || rm -rf "$work"
    exit $rc
}
trap cleanup EXIT
trap 'exit 130' INT TERM

now() { date +%s.%N; }
since() { echo "$(now) $1" | awk '{ printf "%.1f", $1 - $2 }'; }
say() { printf '%-34s %s\n' "$1" "$2"; }

# ---- Packages and build ----

mkdir -p build
# shellcheck disable=SC2086
if [ $installed = 1 ]; then
    skerry=$(command -v skerry) || { echo "error: no skerry in PATH; install it, or omit --installed" >&2; exit 1; }
    packages_install "the clients" gcc libc6-dev $PACKAGES_SHOW
    gcc -O2 -D_GNU_SOURCE deploy/nfs_tree.c -lnfs -o build/nfs_tree
else
    packages_install "what is needed to build and to show it" $PACKAGES_BUILD $PACKAGES_SHOW
    echo "Building build/skerry; the first time takes up to a few minutes"
    begin=$(now)
    cmake -G Ninja -S . -B build -DSKERRY_TESTS=OFF >/dev/null
    ninja -C build --quiet skerry nfs_tree
    skerry=$PWD/build/skerry
    say "built build/skerry in" "$(since "$begin") s"
fi

# ---- A cluster ----

work=$(mktemp -d "${TMPDIR:-/tmp}/skerry-quickstart-XXXXXX")
begin=$(now)
# In a session of its own, so that with --keep-running it outlives this shell and its terminal.
setsid "$skerry" demo --dir "$work/demo" --keep-data >"$work/demo.out" 2>&1 </dev/null &
demo_pid=$!
for _ in $(seq 600); do
    grep -qx ready "$work/demo.out" && break
    kill -0 $demo_pid 2>/dev/null || break
    sleep 0.1
done
grep -qx ready "$work/demo.out" || exit 1
say "3 nodes ready in" "$(since "$begin") s"

json=$work/demo/demo.json
say "watch it in the console" "$(jq -r .console "$json")"
mapfile -t pids < <(jq -r '.nodes[].pid' "$json")
of() { jq -r ".nodes[$1].$2" "$json"; }
export SKERRY_ADMIN
SKERRY_ADMIN=$(of 0 admin)
"$skerry" status | sed -n '/^health/,/^nodes/{/^nodes/!p}'

# ---- A real file system ----

# Files of this machine, up to 300 MiB of them, as an ext4 image.
mkdir "$work/files"
{ find /usr/lib/gcc /usr/lib/*-linux-gnu /usr/lib64 /usr/bin /usr/include /usr/share /usr/lib -xdev -type f \
    -readable -size -65536k -printf '%s %p\n' 2>/dev/null || true; } | grep -v '[^[:print:]]' |
    awk -v left=$((300 << 20)) '!seen[$0]++ && $1 <= left { left -= $1; sub(/^[0-9]+ /, ""); print }' \
        >"$work/list"
(cd / && tr '\n' '\0' <"$work/list" | xargs -0 -r cp --parents -p -t "$work/files")
bytes=$(du -sb "$work/files" | cut -f1)
raw=$work/fs.img
mke2fs -q -t ext4 -d "$work/files" -E root_owner=0:0 "$raw" 512M >/dev/null
rm -rf "$work/files"
[ "$bytes" -ge $((280 << 20)) ] || { echo "too few files on this machine" >&2; exit 1; }
say "an ext4 image of" "$((bytes >> 20)) MiB of files, 512 MiB in all"

"$skerry" image create fs1 512M >/dev/null
"$skerry" image create fs2 512M >/dev/null

# ---- Write it; kill a node; write it again ----

copy() { qemu-img convert -n -f raw -O raw -m 8 -W "$raw" "$(of 0 nbd)/$1"; }
rate() { echo "$(stat -c %s "$raw") $(now) $1" | awk '{ printf "%.1f s, %.0f MiB/s", $2 - $3, $1 / 1048576 / ($2 - $3) }'; }

begin=$(now)
copy fs1
say "written through node n1" "$(rate "$begin")"

victim=2
begin=$(now)
copy fs2 &
copy_pid=$!
sleep 0.3
kill -0 $copy_pid || { echo "the copy ended before the node could be killed" >&2; exit 1; }
kill -KILL "${pids[$victim]}"
wait $copy_pid
say "again, with node n3 killed meanwhile" "$(rate "$begin")"
"$skerry" status | sed -n '/^health/,/^nodes/{/^nodes/!p}'

# ---- Read it back from another node, and compare ----

read_back() {
    qemu-img convert -f raw -O raw -m 8 -W "$(of "$1" nbd)/$2" "$work/back"
    cmp "$raw" "$work/back"
    e2fsck -fn "$work/back" >"$work/fsck.out" 2>&1 || { cat "$work/fsck.out"; exit 1; }
    rm -f "$work/back"
}
begin=$(now)
read_back 1 fs1
read_back 1 fs2
say "both read back through node n2 in" "$(since "$begin") s: same bytes, e2fsck clean"

# ---- Start the killed node again, and wait until every copy is there ----

is_whole() {
    "$skerry" -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == 3' >/dev/null
}
start_again() { # INDEX
    local argv
    mapfile -t argv < <(jq -r ".nodes[$1].argv[]" "$json")
    setsid "${argv[@]}" >>"$work/demo/n$(($1 + 1)).log" 2>&1 </dev/null &
    restarted_pids+=($!)
    pids[$1]=$!
    for _ in $(seq 600); do
        ! is_whole || return 0
        sleep 0.2
    done
    "$skerry" status
    exit 1
}
begin=$(now)
start_again $victim
say "node n3 back, every PG whole in" "$(since "$begin") s"
read_back 2 fs2
say "and read back through it" "same bytes, e2fsck clean"
rm -f "$raw" "$work/list" "$work/fsck.out"

# ---- Files and objects: the node that owns their names is killed on the way ----

choose() { # VOLUME: its owner is the victim, the two others write and read
    victim=$("$skerry" -o json volume show "$1" | jq -r '.owner[1:] | tonumber - 1')
    writer=$(((victim + 1) % 3)) reader=$(((victim + 2) % 3))
    SKERRY_ADMIN=$(of $reader admin)
}
while_killed() { # COMMAND...
    "$@" >"$work/copy.out" 2>&1 &
    copy_pid=$!
    sleep 0.5
    kill -0 $copy_pid || { cat "$work/copy.out" >&2; echo "the copy ended before the node could be killed" >&2; exit 1; }
    kill -KILL "${pids[$victim]}"
    wait "${pids[$victim]}" 2>/dev/null || true # or bash speaks of it
    wait $copy_pid || { cat "$work/copy.out" >&2; exit 1; }
}

"$skerry" volume create home --uid "$(id -u)" >/dev/null
"$skerry" export add home 127.0.0.1 --squash none --any-port >/dev/null
url() { echo "nfs://127.0.0.1/home?nfsport=$(of "$1" nfs.port)&mountport=$(of "$1" nfs.port)"; }
mkdir "$work/tree" "$work/back"
cp -r src tests docs "$work/tree"
choose home
begin=$(now)
while_killed build/nfs_tree put "$work/tree" "$(url $writer)"
say "a source tree through NFS on n$((writer + 1))" "$(cat "$work/copy.out") in $(since "$begin") s, n$((victim + 1)) killed meanwhile"
build/nfs_tree get "$(url $reader)" "$work/back" >/dev/null
diff -r "$work/tree" "$work/back"
say "and read back through n$((reader + 1))" "the same"
rm -rf "$work/tree" "$work/back"
start_again $victim

key=$("$skerry" -o json s3 key create tour)
s3() { # INDEX ARGUMENT...
    local at
    at=$(of "$1" s3 | sed 's,.*//,,')
    shift
    s3cmd -c "$work/s3cfg" --host="$at" --host-bucket="$at" --no-progress "$@"
}
s3_host=$(of 0 s3 | sed 's,.*//,,')
(umask 077 && jq -r --arg host "$s3_host" '"[default]\naccess_key = \(.id)\nsecret_key = \(.secret)\nuse_https = False\nhost_base = \($host)\nhost_bucket = \($host)"' <<<"$key" >"$work/s3cfg")
head -c 200M /dev/urandom >"$work/object"
choose s3
s3 $writer mb s3://tour >/dev/null
begin=$(now)
while_killed s3 $writer put "$work/object" s3://tour/object
say "200 MiB in parts through S3 on n$((writer + 1))" "in $(since "$begin") s, n$((victim + 1)) killed meanwhile"
s3 $reader get s3://tour/object "$work/back" >/dev/null
cmp "$work/object" "$work/back"
say "and read back through n$((reader + 1))" "the same"
rm -f "$work/object" "$work/back" "$work/copy.out"
start_again $victim
"$skerry" status | sed -n '/^health/,/^nodes/{/^nodes/!p}'

if [ $keep_running = 1 ]; then
    echo
    sed -n '/^Try:/,/^Kill a node/{/^Kill a node/!p}' "$work/demo.out"
    echo "Kill a node, and keep reading from another one:"
    echo "  kill -9 ${pids[1]}"
    echo
    echo "Console: $(jq -r .console "$json")"
    echo
    echo "The cluster keeps running, with the images fs1 and fs2, the volume home and the bucket tour"
    echo "(its addresses: $json; the bucket: s3cmd -c $work/s3cfg ls s3://tour)."
    echo "Stop it and remove its data with: kill $demo_pid; tail --pid=$demo_pid -f /dev/null; rm -r $work"
else
    echo
    echo "To play with such a cluster: ${skerry#"$PWD"/} demo, or deploy/quickstart.sh --keep-running"
fi
echo "quickstart: all held"
