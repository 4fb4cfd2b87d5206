/*
 * A libskerry program that keeps reading an image, until it is killed. It prints "reading" once that works.
 * After SIGUSR1 it overwrites the memory that it shares with its nodes for a while. It then prints "recovered"
 * when reads succeed again.
 *
 *     rogue_client NODE_DIR IMAGE
 */

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/prng.h"
#include "lib/skerry.h"

enum { DEPTH = 16, BLOCK = 128 << 10, ENOUGH = 200, PAUSE_MS = 20 };

static struct skerry_image *image;
static struct prng prng;
static uint32_t reads_count;
static volatile sig_atomic_t is_provoked;

static void on_read(void *arg, int result)
{
    const uint64_t offset = prng_below(&prng, skerry_image_size(image) / BLOCK) * BLOCK;

    reads_count += result == 0;
    check(skerry_readv(image, arg, 1, offset, on_read, arg) == 0);
}

/* Half of the time it spares the first page, so that the node believes the rings' positions. */
static void scribble(void)
{
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[512], *rest;

    check(maps != NULL);
    while (fgets(line, sizeof(line), maps) != NULL) {
        if (strstr(line, "memfd:skerry-rings") == NULL)
            continue;
        const uintptr_t begin = strtoul(line, &rest, 16), end = strtoul(rest + 1, NULL, 16);
        for (uintptr_t at = begin + 4096 * prng_below(&prng, 2); at < end; at += 8)
            *(volatile uint64_t *)at = prng_next(&prng); /* NOLINT(performance-no-int-to-ptr) */
    }
    fclose(maps);
}

static void turn(struct skerry *cluster)
{
    poll(&(struct pollfd){.fd = skerry_fd(cluster), .events = POLLIN}, 1, 100);
    skerry_run(cluster);
}

static void read_enough(struct skerry *cluster, const char *message)
{
    for (reads_count = 0; reads_count < ENOUGH;)
        turn(cluster);
    puts(message);
    fflush(stdout);
}

static void on_signal(int number)
{
    is_provoked = number;
}

int main(int argc, char **argv)
{
    static uint8_t blocks[DEPTH][BLOCK];
    static struct iovec buffers[DEPTH];
    struct skerry *cluster;

    signal(SIGUSR1, on_signal);
    prng_init(&prng, 1);
    check(argc == 3 && skerry_open_with(argv[1], 10000, SKERRY_CALLER_LOOP, &cluster) == 0);
    check(skerry_image_open(cluster, argv[2], &image) == 0);
    for (int i = 0; i < DEPTH; i++) {
        buffers[i] = (struct iovec){blocks[i], BLOCK};
        on_read(&buffers[i], -1);
    }
    read_enough(cluster, "reading");
    for (; !is_provoked; turn(cluster))
        poll(NULL, 0, PAUSE_MS);
    for (const time_t start = time(NULL); time(NULL) < start + 2; turn(cluster))
        scribble();
    read_enough(cluster, "recovered");
    for (;; turn(cluster))
        poll(NULL, 0, PAUSE_MS);
}
