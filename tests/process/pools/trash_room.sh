#!/bin/bash
# Two pools share a disk that is nearly full. The first has only an empty image in its trash, which gives no room. That
# must not keep the second from purging the image that has it all. And overwritten S3 objects, even if a download holds
# them, must not cost an image.
#
#   tests/process/pools/trash_room.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq cc curl

cli() { "$skerry" --dir "$dir/n" --admin "$dir/admin" "$@"; }
is_purged() { cli events | has "purged image large from the trash: pool later needs space"; }
free_is() { cli -o json df | jq -e "all(.pools[]; .free_bytes $1)"; }

# A pool has to want room for 5 minutes. So the clock of the node's loops is ahead by a second for each byte of a file.
cc -shared -fPIC -D_GNU_SOURCE -DAHEAD="\"$dir/ahead\"" -o "$dir/ahead.so" -x c - <<'C'
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

static time_t ahead_s(void)
{
    struct stat file;

    return stat(AHEAD, &file) == 0 ? file.st_size : 0;
}

int clock_gettime(clockid_t id, struct timespec *t)
{
    int result = (int)syscall(SYS_clock_gettime, id, t);

    if (result == 0 && id == CLOCK_BOOTTIME)
        t->tv_sec += ahead_s();
    return result;
}

/* Without io_uring, a loop sleeps until a time of that clock. */
int timerfd_settime(int fd, int flags, const struct itimerspec *at, struct itimerspec *old)
{
    struct itimerspec real = *at;
    const time_t ahead = (flags & TFD_TIMER_ABSTIME) != 0 ? ahead_s() : 0;

    if (real.it_value.tv_sec > ahead)
        real.it_value.tv_sec -= ahead;
    return (int)syscall(SYS_timerfd_settime, fd, flags, &real, old);
}
C
: >"$dir/ahead"

s3=127.0.0.1:$(free_port)
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
LD_PRELOAD=$dir/ahead.so "$skerry" node --dir "$dir/n" --admin "$dir/admin" --nbd off --nfs off --s3 "$s3" --http off \
    >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli disk add "$dir/disk" --size 128M || fail "no disk"
until_true 20 cli image create empty 16M || fail "no image"
cli image delete empty --yes >/dev/null
cli pool create later --replicas 1 --pgs 1 >/dev/null
head -c 88M /dev/urandom | cli image import - large --pool later >/dev/null
cli image delete large --yes >/dev/null
until_true 20 free_is "< .size_bytes / 5" || fail "the pools are not nearly full"

for _ in 1 2 3; do # the node may notice the want only after a leap
    sleep 2
    truncate -s +300 "$dir/ahead"
    if until_true 7 is_purged; then break; fi
done
is_purged || fail "the later pool does not purge its trash"
until_true 20 free_is "> .size_bytes / 2" || fail "the room does not come back"
cli -o json trash list | jq -e 'map(.name) == ["empty"]' >/dev/null || fail "the empty image has not stayed"
echo "a pool whose trash has nothing to give is not in the way of another"

head -c 4M /dev/urandom >"$dir/object"
cli image import "$dir/object" precious --pool later >/dev/null
cli image delete precious --yes >/dev/null
key=$(cli -o json s3 key create user | jq -r '.id + ":" + .secret')
signed=(curl -sf --aws-sigv4 aws:amz:any:s3 -u "$key" -H "x-amz-content-sha256: UNSIGNED-PAYLOAD")
put() { "${signed[@]}" -m 30 -X PUT "$@"; }
until_true 20 put "http://$s3/state" || fail "no bucket"
for _ in $(seq 21); do put --data-binary "@$dir/object" "http://$s3/state/only" || fail "an upload fails"; done
sleep 2 # or df may still show the disk's report from before these uploads
until_true 30 free_is "> .size_bytes * 0.85" || fail "overwritten objects are not freed"
head -c 80M /dev/urandom | put --data-binary @- "http://$s3/state/only" || fail "the large upload fails"
"${signed[@]}" --limit-rate 200K -o "$dir/download" "http://$s3/state/only" &
pids+=($!)
until_true 10 test -s "$dir/download" || fail "the download does not begin"
put --data-binary "@$dir/object" "http://$s3/state/only" || fail "the last upload fails"
until_true 20 free_is "< .size_bytes / 5" || fail "the download does not fill the pools"
sleep 3
truncate -s +300 "$dir/ahead"
has_lost_image() { cli events | has "purged image precious"; }
! until_true 20 has_lost_image || fail "garbage of S3 has purged the trash"
cli -o json df | jq -e '.pools[0].freeing_bytes == 80 * 1048576' >/dev/null || fail "df does not show it: $(cli df)"
echo "garbage of S3 spares the trash, also that of another pool"
