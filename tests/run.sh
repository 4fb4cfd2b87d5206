#!/bin/bash
# The tests. Installs what they need (as root or with sudo), builds, runs.
#
#   tests/run.sh [STAGE...]     stages: static unit tsan process sim fuzz; without: all of them
#   tests/run.sh campaigns      what is too long for each change: all mutants, and many more crashes of the store
#
# The last line is `N passed, N failed`; exit 0 only when something passed and nothing failed.
# A test that ends with 77 could not be run here: it is named, and counts as neither.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
. deploy/packages.sh

stages=${*:-static unit tsan process sim fuzz}
jobs=$(nproc)
passed=0 failed=0
logs=$(mktemp -d "${TMPDIR:-/tmp}/skerry-tests-XXXXXX")
declare -A name_of=() begin_of=() # of tests that run, by process
trap '[ ${#name_of[@]} = 0 ] || kill "${!name_of[@]}" 2>/dev/null; rm -rf "$logs"' EXIT
trap 'exit 130' INT TERM

wanted() { case " $stages " in *" $1 "*) return 0 ;; *) return 1 ;; esac; }
headline() { printf '\n== %s (%s s)\n' "$*" "$SECONDS"; }
pass() { passed=$((passed + 1)); printf 'pass     %s\n' "$*"; }
fail() { failed=$((failed + 1)); printf 'FAILED   %s\n' "$*" | tee -a "$logs/failures"; }
# What a failed test said: all of it where it stands, and its end once more after all tests.
evidence() {
    sed 's/^/    /' >"$logs/evidence"
    cat "$logs/evidence"
    tail -n 12 "$logs/evidence" | cut -c -200 >>"$logs/failures"
}

log_of() { echo "$logs/$(tr -c 'A-Za-z0-9\n' _ <<<"$1").log"; }

# A network of its own for each test, if that is allowed: else a test may get a port that another one's node had, and
# wants again after its restart.
alone=()
if unshare --net ip link set lo up 2>/dev/null; then
    # shellcheck disable=SC2016
    alone=(unshare --net sh -c 'ip link set lo up && exec "$0" "$@"')
fi

# Tests get Debian's Python: it has the packages, and starts faster than one behind a version manager.
mkdir "$logs/bin" && ln -s /usr/bin/python3 "$logs/bin/python3"

# "${counted[@]}" LOG COMMAND...: runs it, and leaves in LOG.cpu what it took of the processors.
# shellcheck disable=SC2016
counted=(bash -c 'trap : TERM INT; "$@"; rc=$?; times >"$0.cpu"; exit $rc')
cpu_of() { tr ms '  ' <"$1.cpu" | awk 'END { printf "%d", ($1 + $3) * 60 + $2 + $4 }'; }

# start NAME SECONDS COMMAND...: a test beside others; they mostly wait, so there are more of them than processors.
lanes=$((jobs + 1))
start() {
    local name=$1 limit=$2 log
    log=$(log_of "$name")
    shift 2
    while [ ${#name_of[@]} -ge "$lanes" ]; do reap; done
    PATH=$logs/bin:$PATH timeout -k 10 "$limit" "${counted[@]}" "$log" "${alone[@]}" "$@" >"$log" 2>&1 </dev/null &
    name_of[$!]=$name begin_of[$!]=$SECONDS
}
reap() {
    local pid rc=0
    wait -n -p pid "${!name_of[@]}" || rc=$?
    result "${name_of[$pid]}" $rc "$(log_of "${name_of[$pid]}")" "${begin_of[$pid]}"
    unset "name_of[$pid]" "begin_of[$pid]"
}
finish() { while [ ${#name_of[@]} -gt 0 ]; do reap; done; }

# try NAME SECONDS COMMAND...: one test by itself.
try() {
    finish
    start "$@"
    finish
}

# meanwhile NAME SECONDS COMMAND...: one that depends on no clock. It runs on processors that the process tests leave idle,
# and may then take an hour in place of SECONDS.
deferred=()
meanwhile() {
    local name=$1
    if wanted process; then
        deferred+=("$name")
        printf '%q ' "${@:3}" >"$(log_of "$name").sh"
    else
        try "$@"
    fi
}
run_deferred() {
    local name log begin
    for name in "${deferred[@]}"; do
        log=$(log_of "$name") begin=$SECONDS
        timeout -k 10 3600 "${counted[@]}" "$log" bash "$log.sh" >"$log" 2>&1 </dev/null
        echo $? $((SECONDS - begin)) >"$log.rc"
    done
}
tell_deferred() {
    local name log rc took
    for name in "${deferred[@]}"; do
        log=$(log_of "$name")
        read -r rc took <"$log.rc" || rc=1 took=0
        result "$name" "$rc" "$log" $((SECONDS - took))
    done
}

result() {
    local name=$1 rc=$2 log=$3 begin=$4
    case $rc in
    0) pass "$name ($((SECONDS - begin)) s, CPU $(cpu_of "$log") s) $(tail -n 1 "$log" | grep -a 'kills;\|ready after\|^{' || true)" ;;
    77) printf 'not run  %s: %s\n' "$name" "$(tail -n 1 "$log")" ;;
    *)
        fail "$name (exit $rc)"
        # The ends of the nodes' logs, then the end of what the test itself said.
        { sed -n '/^==> /,$p' "$log" | tail -n 40; sed '/^==> /,$d' "$log" | tail -n 40; grep -a '^FAILED\|: not so: ' "$log"; } |
            evidence
        ;;
    esac
}

# build DIR TARGETS OPTION...: configure and build; a failure is a failed test.
build() {
    local to=$1 targets=$2
    shift 2
    # shellcheck disable=SC2086
    if cmake -G Ninja -S . -B "$to" "$@" >"$logs/build" 2>&1 && ninja -C "$to" $targets >>"$logs/build" 2>&1; then
        return 0
    fi
    fail "build of $to"
    grep -a -E 'error|warning|FAILED|undefined' "$logs/build" | head -n 30 | evidence
    return 1
}

# unit DIR [NAMES [BUT]]: the unit tests built there, or those that match, without those that match BUT.
unit() {
    local to=$1 pattern=${2:-.} but=${3:-^$} line name
    while read -r line; do
        name=$(sed -n 's/.*Test *#[0-9]*: \([^ ]*\) .*/\1/p' <<<"$line")
        [ -n "$name" ] || continue
        case $line in
        *Passed*) pass "$to $name ($(awk '{ printf "%d", $(NF - 1) }' <<<"$line") s)" ;;
        *Skipped*) printf 'not run  %s %s\n' "$to" "$name" ;;
        *)
            fail "$to $name"
            sed -n "/ Test: $name\$/,/^Test time/p" "$to"/Testing/Temporary/LastTest.log* | grep -av '\[ RUN \|\[       OK' |
                tail -n 40 | evidence
            ;;
        esac
    done < <(cd "$to" && ctest -j "$jobs" --timeout 1200 -R "$pattern" -E "$but" 2>&1 | grep -a 'Test *#')
}

# Large blocks are zeroed, not mapped anew: a third less time for the tests of the store. Whole stacks cost a tenth.
export ASAN_OPTIONS=detect_stack_use_after_return=1:clear_shadow_mmap_threshold=1073741824:malloc_context_size=6
export UBSAN_OPTIONS=print_stacktrace=1
export TSAN_OPTIONS=halt_on_error=1

# shellcheck disable=SC2086
packages_install "what the tests need" $PACKAGES_BUILD $PACKAGES_SHOW $PACKAGES_TEST || fail "packages"

# Where nobody will use a debugger: the same code, with line numbers only, compiles a quarter faster.
lean=(-UCMAKE_C_FLAGS_RELWITHDEBINFO)
[ -z "${CI:-}" ] || lean=("-DCMAKE_C_FLAGS_RELWITHDEBINFO=-O2 -g1 -DNDEBUG")

plain=0
if wanted static || wanted unit || wanted process || wanted sim; then
    headline "plain build"
    build build "skerry pages benchmarks test_clients simulator rule_tests" -DSKERRY_TESTS=ON "${lean[@]}" && plain=1
fi

if wanted static; then
    headline "the tree itself"
    for check in tests/*.py; do
        [ ! -e "$check" ] || try "$check" 120 python3 "$check" .
    done
    [ ! -e tests/purity.sh ] || try "tests/purity.sh" 120 tests/purity.sh build
    [ $plain = 0 ] || try "tests/hardened.sh" 120 tests/hardened.sh build
    [ $plain = 0 ] || meanwhile "tests/lint.sh" 600 tests/lint.sh build
    [ $plain = 0 ] || try "docs/reference/cli.md is what the program says" 10 \
        bash -c 'diff <(build/skerry help --reference) docs/reference/cli.md'
    [ $plain = 0 ] || try "docs/reference/metrics.md is what the program says" 10 \
        bash -c 'diff <(build/skerry help --metrics) docs/reference/metrics.md'
    [ $plain = 0 ] || try "docs/reference/health.md is what the program says" 10 \
        bash -c 'diff <(build/skerry help --health) docs/reference/health.md'
    [ $plain = 0 ] || try "docs/reference/settings.md is what the program says" 10 \
        bash -c 'diff <(build/skerry help --settings) docs/reference/settings.md'
    # shellcheck disable=SC2016
    try "nothing is switched off or left to do" 10 bash -c \
        '! grep -rnE "TO''DO|FIX''ME|-W''no-|#i''f 0" src tests bench CMakeLists.txt'
fi

if wanted unit || wanted process; then
    headline "build with AddressSanitizer and UndefinedBehaviorSanitizer"
    asan=0
    build build-asan "skerry unit_tests test_clients bench_gw_nbd_memory bench_gw_nfs_memory bench_gw_s3_memory" \
        "-DSKERRY_SANITIZE=address;undefined" && asan=1
fi
if wanted unit && [ "$asan" = 1 ]; then
    headline "unit tests"
    unit build-asan ^test_ '^test_store_mutants$'
    [ $plain = 0 ] || unit build '^mutants_by_rule$'
fi

# Process tests mostly wait. Meanwhile idle processors build what later stages need; errors are met again there.
tsan_tests="test_io_uring test_io_contract test_io_uv test_io_uv_contract test_net_uring test_admin_http test_gw_http_guests"
fuzzers=$(ls tests/fuzz/fuzz_*.c 2>/dev/null | xargs -r -n 1 basename -s .c | tr '\n' ' ')
build_tsan() { build build-tsan "skerry bench_gw_s3_memory $tsan_tests" -DSKERRY_SANITIZE=thread; }
build_fuzz() { build build-fuzz "$fuzzers" -DCMAKE_C_COMPILER=clang-14 "-DSKERRY_SANITIZE=address;undefined" -DSKERRY_FUZZ=ON; }
build_ahead() {
    chrt --idle --pid 0 $BASHPID
    run_deferred
    logs=$logs/ahead
    mkdir "$logs" || return
    ! wanted tsan || build_tsan
    ! wanted fuzz || build_fuzz
}

if wanted sim; then
    headline "simulator"
    # campaign NAME SECONDS BUILD_DIR OPTION...: many seeds, one test; its last line is its figures.
    campaign() { meanwhile "$1" "$2" "$3/tests/sim/run" "${@:4}" --jobs "$jobs"; }
    seeds=${SKERRY_SEEDS:-160}
    marks=tests/sim/marks/marks.required
    [ "$seeds" -ge 160 ] || marks=/dev/null # fewer seeds do not meet all of them
    if build build-asan simulator "-DSKERRY_SANITIZE=address;undefined"; then
        campaign "4 seeds, ASan" 600 build-asan --from 1 --count 4 --set cached=1 --set near=1
        campaign "a seed with conversions and objects of 4 MiB, ASan" 600 build-asan --from 2 --count 1 --set converts=1 --set object_kib=4096
        campaign "2 seeds with shards, log devices and vhost, ASan" 600 build-asan --from 1 --count 2 --set coded=3 --set log_devices=1 --set near=1 --set vhost=2
    fi
    if [ $plain = 1 ]; then
        # These three use one processor, so they come while the process tests use the others.
        meanwhile "no operation takes more instructions than before" 600 bench/gate.sh build
        meanwhile "a log device makes a rotating disk fast" 300 build/bench/bench_store_rotating new log
        campaign "a failing seed is shrunk to what is needed" 300 build --self-test
        campaign "$seeds seeds, and every mark that they must hit" 900 build --from 1 --count "$seeds" --require-marks "$marks"
        campaign "12 seeds beyond tolerance: nobody lies" 300 build --from 1 --count 12 --beyond --seconds 15
        campaign "10 seeds over RDMA" 300 build --from 1 --count 10 --set rdma=2 --require-marks tests/sim/marks/marks.rdma
        campaign "10 seeds with write-back and near reads" 300 build --from 9 --count 10 --set cached=1 --set near=1
        campaign "6 seeds with log devices" 300 build --from 1 --count 6 --set log_devices=1
        campaign "4 seeds with disks that defragment" 300 build --from 1 --count 4 --set defrag=1
        campaign "4 seeds with disks that are their own log devices" 300 build --from 7 --count 4 --set log_devices=2
        campaign "4 seeds with 2+1 on disks that rot and lie" 300 build --from 1 --count 4 --set coded=1 --set near=1 --set only=1 \
            --set rotten_blocks=60 --set lost_writes=60 --set gap_ms=1500
        campaign "2 seeds with 3+2 and objects as large as users get" 300 build --from 1 --count 2 --set coded=3 --set object_kib=512
        campaign "3 seeds with two parities that are changed" 300 build --from 1 --count 3 --set coded=5 --require-marks tests/sim/marks/marks.changes
        campaign "6 seeds with conversions" 300 build --from 10 --count 6 --set converts=1 --require-marks tests/sim/marks/marks.converts
        campaign "4 seeds with copies in the background" 300 build --from 1 --count 4 --set copies=1 --require-marks tests/sim/marks/marks.copies
        campaign "3 seeds with vhost, twice" 300 build --from 1 --count 3 --set vhost=1 --twice --require-marks tests/sim/marks/marks.vhost
        campaign "3 seeds with bad blocks on every copy" 300 build --from 1 --count 3 --set salvage=1 --require-marks tests/sim/marks/marks.salvage
        campaign "3 seeds with a wrong copy before a move" 300 build --from 1 --count 3 --set wrong_move=1 --require-marks tests/sim/marks/marks.moves
        campaign "5 seeds twice: the same trace" 300 build --from 1 --count 5 --twice
        campaign "seeds that found a bug" 300 build --regress tests/sim/regress
        # shellcheck disable=SC2016
        try "the simulator names what it does not know" 30 bash -c \
            'out=$(build/tests/sim/run 1 --set nonsense=1 2>&1); [ $? = 2 ] && grep -q "no knob nonsense" <<<"$out" && grep -q lease_ms <<<"$out"'
    fi
fi

if wanted process; then
    headline "process tests"
    build_ahead >/dev/null 2>&1 &
    ahead=$!
    tests/process/guest.sh --prepare || true # while there is a network; tests that need it say what is missing
    if [ "$asan" = 1 ]; then
        tests/process/s3/s3_memory.sh build-asan --prepare || true
        start "scrub and discard" 600 tests/process/disks/scrub.sh build-asan
        start "a cluster by hand" 600 tests/process/cluster/by_hand.sh build-asan
        start "bad input" 600 tests/process/admin/bad_input.sh build-asan
        start "files of a newer version" 600 tests/process/upgrade/newer.sh build-asan
        start "the store tool" 600 tests/process/disks/store_tool.sh build-asan
        start "a conversion that is left to the cluster" 600 tests/process/ec/convert_background.sh build-asan
        start "a copy that is left to the cluster" 600 tests/process/images/copy_background.sh build-asan
        start "an image is fenced" 600 tests/process/images/fence.sh build-asan
        start "reads from the reader's own node" 300 tests/process/nbd/near.sh build-asan
        start "volumes and exports" 600 tests/process/nfs/volumes.sh build-asan
        start "keys and buckets" 600 tests/process/s3/s3_admin.sh build-asan
        start "S3 through a cluster" 600 tests/process/s3/s3.sh build-asan
        start "S3 without a key" 600 tests/process/s3/s3_public.sh build-asan
        start "S3 changes that come late" 600 tests/process/s3/s3_late.sh build-asan
        start "a node that refuses connections and lives" 600 tests/process/failover/refused.sh build-asan
        start "skerry bench" 600 tests/process/admin/bench.sh build-asan
        start "without io_uring" 600 tests/process/cluster/without_uring.sh build-asan
        [ ! -e build-asan/bench/bench_gw_nbd_memory ] ||
            start "real NBD clients" 600 tests/process/nbd/nbd_memory.sh build-asan
        [ ! -e build-asan/bench/bench_gw_nbd_memory ] ||
            start "a storm of NBD requests" 600 tests/process/storms/storm_nbd.sh build-asan --seconds 15
        [ ! -e build-asan/bench/bench_gw_nfs_memory ] ||
            start "real NFS clients" 600 tests/process/nfs/nfs_memory.sh build-asan
        [ ! -e build-asan/bench/bench_gw_nfs_memory ] ||
            start "a storm of NFS calls" 600 tests/process/storms/storm_nfs.sh build-asan --seconds 15
        [ ! -e build-asan/bench/bench_gw_s3_memory ] ||
            start "real S3 clients" 900 tests/process/s3/s3_memory.sh build-asan
        [ ! -e build-asan/bench/bench_gw_s3_memory ] ||
            start "storms of HTTP requests at the limits" 600 tests/process/storms/storm_s3.sh build-asan --seconds 30
    fi
    if [ $plain = 1 ]; then
        # Emulated machines are slow: no two of them should run beside each other.
        start "Linux' own NFS client" 1000 tests/process/nfs/nfs_kernel.sh build 5000
        start "a firewall that rejects" 600 tests/process/failover/rejected.sh build
        start "chaos: two copies, one after the other" 600 tests/chaos/run.sh build --scenario split_brain
        start "what others depend on" 600 tests/process/upgrade/interface.sh build
        start "commands of the first release, and its nodes" 600 tests/process/upgrade/interface.sh build --mixed
        start "a real Prometheus" 600 tests/process/admin/metrics.sh build
        start "the demo as an ordinary user" 600 tests/process/install/demo_user.sh build
        start "NFS while nodes die" 600 tests/process/nfs/nfs.sh build
        start "NFS writes that come late" 600 tests/process/nfs/late_nfs.sh build
        start "NFS clients that are given no port" 600 tests/process/nfs/nfs_ports.sh build
        start "NFS clients that ask the host's rpcbind" 600 tests/process/nfs/nfs_rpcbind.sh build
        start "the room of a disk with two volumes" 600 tests/process/nfs/nfs_room.sh build
        start "what everybody says of the room of three disks" 1000 tests/process/pools/room.sh build
        start "a full volume" 600 tests/process/nfs/nfs_full.sh build
        start "programs that use libskerry" 600 tests/process/attach/library.sh build
        start "write-back, while its process is killed" 600 tests/process/attach/writeback.sh build
        start "a machine whose memory is shared, while all are killed" 600 tests/process/attach/vhost.sh build
        start "which host has an image, and which image a guest" 600 tests/process/attach/hosts.sh build
        start "commands that would fill disks, or lose several pools" 600 tests/process/admin/warnings.sh build
        start "an address that moves to a node that serves" 600 tests/process/failover/floating.sh build
        start "bad blocks on every copy" 600 tests/process/disks/bad_blocks.sh build
        start "no room" 600 tests/process/pools/full.sh build
        start "chaos: an image deleted with a node away" 600 tests/chaos/run.sh build --scenario delete_degraded
        start "nodes that the first release has left" 600 tests/process/upgrade/upgrade.sh build kept
        start "upgrade of the first release, all nodes at once" 600 tests/process/upgrade/upgrade.sh build offline
        start "upgrade of the first release, node by node" 600 tests/process/upgrade/upgrade.sh build rolling
        start "upgrade of the first release, and back" 600 tests/process/upgrade/upgrade.sh build back
        start "upgrade of the first release, snapshots, and back" 600 tests/process/upgrade/upgrade.sh build snapshots
        start "a disk is added" 600 tests/process/cluster/move.sh build
        start "an image as a device of Linux, while a node dies" 1000 tests/process/attach/map.sh build
        start "requests that come again" 600 tests/process/admin/again.sh build
        start "snapshots, clones and rollbacks" 600 tests/process/images/snapshots.sh build
        start "a snapshot of several images under load is a cut" 300 tests/process/images/group_cut.sh build
        start "a clone that outlives its original" 300 tests/process/images/flatten.sh build
        start "images as files, pipes and differences" 300 tests/process/images/image_files.sh build
        start "snapshots of files and buckets" 300 tests/process/nfs/volume_snapshots.sh build
        start "what NBD clients ask for with a flag" 600 tests/process/nbd/nbd_flags.sh build
        start "NBD clients that encrypt" 300 tests/process/nbd/nbd_tls.sh build
        start "S3 and metrics over HTTPS" 600 tests/process/security/https.sh build
        start "what nodes say to each other cannot be read" 600 tests/process/security/encrypted.sh build
        start "a cluster of the first release is taken over to TLS" 600 tests/process/security/encrypted.sh build takeover
        start "the package, and the commands of the tutorial" 600 tests/process/install/package.sh build
        start "a majority is lost for good" 600 tests/process/cluster/recover.sh build
        start "the node that goes on alone is behind the disks" 300 tests/process/cluster/recover_behind.sh build
        start "the node that goes on alone has joined later" 300 tests/process/cluster/recover_joined.sh build
        start "a node that knew more follows the one that goes on alone" 300 tests/process/cluster/recover_survivor.sh build
        start "a node from a backup" 600 tests/process/cluster/outdated.sh build
        start "users of the admin API over HTTPS" 300 tests/process/security/users.sh build
        start "certificates are replaced, and thieves are shut out" 300 tests/process/security/rotate.sh build
        start "the cluster in a browser" 300 tests/process/admin/dashboard.sh build
        start "virtual machines, as the manual starts them" 600 tests/process/attach/vm.sh build
        start "fio in a virtual machine, while its server and nodes are killed" 600 tests/process/attach/vm_fio.sh build
        start "tokens for one join" 600 tests/process/security/tokens.sh build
        start "pools change" 600 tests/process/pools/pools.sh build
        start "a pool that is down stops no other" 600 tests/process/pools/pool_down.sh build
        start "a shard that has lapsed is made anew" 600 tests/process/ec/coded_lapse.sh build
        start "a disk that was put back brings nothing back" 300 tests/process/disks/put_back.sh build
        start "the trash of each pool gives way" 300 tests/process/pools/trash_room.sh build
        start "a rollback overtakes a shrink" 300 tests/process/images/shrink_rollback.sh build
        start "a disk hangs where the buckets are owned" 300 tests/process/disks/hung_disk.sh build
        start "erasure-coded pools" 600 tests/process/ec/coded.sh build
        start "the widest code, and shards that do not fit" 600 tests/process/ec/coded_wide.sh build
        start "a pool that is converted" 300 tests/process/ec/convert.sh build
        start "files and buckets move to another pool under load" 600 tests/process/ec/convert_volumes.sh build
        start "objects of 4 MiB" 300 tests/process/pools/large_objects.sh build
        start "disks with a log device" 300 tests/process/disks/log_device.sh build
        start "a disk joins scattered data" 600 tests/process/disks/defrag.sh build
        start "a pool gets more placement groups by itself" 300 tests/process/pools/split.sh build
        start "two hosts and a witness" 300 tests/process/failover/witness.sh build
        start "settings" 120 tests/process/admin/operator.sh build
        start "errors that operators meet" 120 tests/process/admin/errors.sh build
        start "disks and nodes leave" 600 tests/process/cluster/leave.sh build
        start "a cluster grows and shrinks, and each node is restarted" 600 tests/process/cluster/grow.sh build
        start "disks as machines have them" 600 tests/process/disks/disks.sh build
        start "a disk that is pulled out, and put back" 600 tests/process/disks/pulled.sh build
        start "file systems as machines have them" 600 tests/process/disks/file_systems.sh build
        start "chaos: no quorum for a while" 600 tests/chaos/run.sh build --scenario quorum_lost --outage 15
        start "other nodes killed under fio" 600 tests/process/failover/kill_under_fio.sh build 30
        start "many images keep several loops of a node busy" 300 tests/process/nbd/many_cores.sh build 12
        start "the served node killed under fio" 600 tests/process/failover/kill_served_node.sh build 40
        start "all nodes killed at once" 600 tests/process/failover/kill_all.sh build
        start "the chaos load notices a write that is forgotten" 600 tests/chaos/self_test.sh build
        start "chaos at random" 600 tests/chaos/run.sh build --minutes 1
        start "a web page of another origin uploads" 300 tests/process/s3/s3_browser.sh build
        start "backups through S3" 300 tests/process/s3/s3_tools.sh build
        start "S3 while nodes die" 600 tests/process/s3/s3_kills.sh build
        start "what NFS promises, byte by byte" 600 tests/process/nfs/nfs_protocol.sh build
        start "a crowd of idle and slow clients" 600 tests/process/overload/crowd.sh build
        start "a slow network" 300 tests/process/overload/slow_link.sh build
        start "deep queues on a slow disk" 300 tests/process/overload/deep_queue.sh build
        start "more clients than descriptors" 120 tests/process/overload/descriptors.sh build
        start "memory while much is written" 600 tests/process/overload/flat.sh build
    fi
    finish
    wait $ahead
    tell_deferred
fi

if wanted tsan; then
    headline "ThreadSanitizer, for what crosses threads"
    # The other tests run in one thread.
    if build_tsan; then
        unit build-tsan "^(${tsan_tests// /|})\$"
        start "a cluster by hand, under ThreadSanitizer" 600 tests/process/cluster/by_hand.sh build-tsan 60
        start "a node that refuses connections, under ThreadSanitizer" 600 tests/process/failover/refused.sh build-tsan
        start "connections that move between loops, under ThreadSanitizer" 600 tests/process/nbd/many_cores.sh build-tsan 8
        start "S3, under ThreadSanitizer" 600 tests/process/s3/s3_memory.sh build-tsan raw page
        start "storms of HTTP requests, under ThreadSanitizer" 600 tests/process/storms/storm_s3.sh build-tsan --seconds 20
        finish
    fi
fi

if wanted fuzz; then
    headline "fuzzers, ${SKERRY_FUZZ_SECONDS:-3} s each"
    if build_fuzz; then
        lanes=$jobs
        for fuzzer in $fuzzers; do
            start "$fuzzer" 90 "build-fuzz/tests/fuzz/$fuzzer" -max_total_time="${SKERRY_FUZZ_SECONDS:-3}" \
                -print_final_stats=1 -artifact_prefix="$logs/"
        done
        finish
    fi
fi

if wanted campaigns; then
    headline "campaigns"
    # Stores that are wrong on purpose, and more crashes than AddressSanitizer has time for.
    long_tests="test_store_mutants test_store_crash test_store_random test_store_flip"
    if build build "simulator $long_tests" -DSKERRY_TESTS=ON; then
        unit build "^(${long_tests// /|})\$"
        try "every mutant is caught" 3600 build/tests/sim/run --mutants --jobs "$jobs"
    fi
fi

printf '\n'
[ ! -e "$logs/failures" ] || cat "$logs/failures"
echo "$passed passed, $failed failed"
[ $passed -gt 0 ] && [ $failed = 0 ]
