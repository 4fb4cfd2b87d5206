/*
 * Random reads, writes and truncations of one file, each compared with a copy in memory.
 *
 *   random_io [--holes] [--direct] SEED OPERATIONS PATH...
 *
 * With several paths to the same file, each is used for a while, then closed, and the next one
 * opened: what was written through one must be seen through the other. --direct: O_DIRECT, past the
 * client's cache. --holes: it also allocates, punches and seeks.
 * Exit 0: all was as it should be; 1: says what was not.
 */

#define _GNU_SOURCE

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { SIZE_MAX_ = 1 << 20, LEN_MAX = 96 << 10, TURN = 40, PAGE = 4096 };

static uint64_t seed, state;
static long step;
static bool is_direct, has_holes;
static int fd;
static size_t size; /* of the file */
static uint8_t model[SIZE_MAX_];
static uint8_t *buffer; /* LEN_MAX bytes */

static uint32_t random_below(uint32_t end)
{
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)((state >> 33) % end);
}

static void fail(const char *what, size_t at)
{
    printf("random_io: seed %llu, operation %ld, byte %zu of %zu: %s: %m\n",
           (unsigned long long)seed, step, at, size, what);
    exit(1);
}

static size_t random_len(size_t at, size_t end)
{
    size_t max = end - at < LEN_MAX ? end - at : LEN_MAX;

    return max == 0 ? 0 : 1 + random_below((uint32_t)max);
}

static void compare(const uint8_t *found, size_t at, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (found[i] != model[at + i])
            fail("another byte than was written", at + i);
    }
}

static void random_read(void)
{
    size_t at = random_below((uint32_t)size + 1), len = random_len(at, size);

    if (pread(fd, buffer, len, (off_t)at) != (ssize_t)len)
        fail("a short read", at);
    compare(buffer, at, len);
}

static void fill(uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++)
        bytes[i] = (uint8_t)(step + (long)i * 7);
}

static void grow(size_t end)
{
    if (end > size)
        size = end;
}

static void random_write(void)
{
    size_t at = random_below(SIZE_MAX_), len = random_len(at, SIZE_MAX_);

    fill(buffer, len);
    if (pwrite(fd, buffer, len, (off_t)at) != (ssize_t)len)
        fail("a short write", at);
    memcpy(model + at, buffer, len);
    grow(at + len);
}

static void random_truncate(void)
{
    size_t to = random_below(SIZE_MAX_);

    if (ftruncate(fd, (off_t)to) != 0)
        fail("not truncated", to);
    if (to < size)
        memset(model + to, 0, size - to);
    size = to;
}

/* Written through a mapping, or only looked at. */
static void random_map(void)
{
    size_t at = random_below((uint32_t)size + 1), len = random_len(at, size);
    size_t from = at / PAGE * PAGE;

    if (len == 0)
        return;
    uint8_t *map = mmap(NULL, at + len - from, PROT_READ | PROT_WRITE, MAP_SHARED, fd, (off_t)from);
    if (map == MAP_FAILED)
        fail("not mapped", at);
    compare(map + (at - from), at, len);
    if (random_below(2)) {
        fill(model + at, len);
        memcpy(map + (at - from), model + at, len);
    }
    if (munmap(map, at + len - from) != 0)
        fail("not unmapped", at);
}

static void random_fallocate(bool punches)
{
    size_t at = random_below(SIZE_MAX_), len = random_len(at, SIZE_MAX_);

    if (fallocate(fd, punches ? FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE : 0, (off_t)at,
                  (off_t)len) != 0)
        fail("not punched or allocated", at);
    if (punches)
        memset(model + at, 0, len);
    else
        grow(at + len);
}

static void random_seek(void)
{
    size_t at = random_below((uint32_t)size + 1);
    const off_t data = lseek(fd, (off_t)at, SEEK_DATA);

    if (data < 0 && errno != ENXIO)
        fail("no answer to a seek", at);
    for (; at < (data < 0 ? size : (size_t)data); at++) {
        if (model[at] != 0)
            fail("data in a hole", at);
    }
}

static void random_step(void)
{
    const uint32_t what = random_below(has_holes ? 12 : 8);

    switch (what) {
    case 8:
    case 9:
    case 10:
        random_fallocate(what != 8);
        break;
    case 11:
        random_seek();
        break;
    case 0:
        random_truncate();
        break;
    case 1:
        if (!is_direct)
            random_map();
        break;
    case 2:
    case 3:
    case 4:
        random_write();
        break;
    default:
        random_read();
    }
}

static void use(const char *path)
{
    if (fd > 0 && close(fd) != 0)
        fail("not closed", 0);
    fd = open(path, O_RDWR | O_CREAT | (is_direct ? O_DIRECT : 0), 0644);
    if (fd < 0)
        fail("not opened", 0);
    if (lseek(fd, 0, SEEK_END) != (off_t)size)
        fail("another size", (size_t)lseek(fd, 0, SEEK_END));
}

int main(int argc, char **argv)
{
    has_holes = argc > 1 && strcmp(argv[1], "--holes") == 0;
    argc -= has_holes;
    argv += has_holes;
    is_direct = argc > 1 && strcmp(argv[1], "--direct") == 0;
    argc -= is_direct;
    argv += is_direct;
    if (argc < 4)
        return 2;
    state = seed = strtoull(argv[1], NULL, 10);
    buffer = aligned_alloc(PAGE, LEN_MAX);
    for (step = 0; step < atol(argv[2]); step++) {
        if (step % TURN == 0)
            use(argv[3 + step / TURN % (argc - 3)]);
        random_step();
    }
    use(argv[3]);
    for (size_t at = 0; at < size; at += LEN_MAX) {
        size_t len = size - at < LEN_MAX ? size - at : LEN_MAX;
        if (pread(fd, buffer, len, (off_t)at) != (ssize_t)len)
            fail("a short read in the end", at);
        compare(buffer, at, len);
    }
    printf("random_io: seed %llu: %ld operations\n", (unsigned long long)seed, step);
    return 0;
}
