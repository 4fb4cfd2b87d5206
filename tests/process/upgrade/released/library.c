/*
 * A user's program, built against a release's libskerry. In each round it writes a batch of random
 * blocks, reads the whole image back, and prints a line. It ends when FILE exists.
 *
 *     library NODE_DIR IMAGE FILE
 */

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/skerry.h"

enum { BLOCK = 4096, BLOCKS = 512, DEPTH = 16, PAUSE_US = 500000 };

static uint64_t expected[BLOCKS][BLOCK / sizeof(uint64_t)], found[BLOCKS][BLOCK / sizeof(uint64_t)];
static int in_flight;

static void must(int result, const char *what)
{
    if (result < 0) {
        fprintf(stderr, "%s: %s\n", what, strerror(-result));
        exit(1);
    }
}

static void on_done(void *what, int result)
{
    must(result, what);
    in_flight--;
}

static void run(struct skerry *s, int count)
{
    struct pollfd fd = {.fd = skerry_fd(s), .events = POLLIN};

    in_flight = count;
    while (in_flight > 0) {
        (void)poll(&fd, 1, -1);
        (void)skerry_run(s);
    }
}

static void write_and_compare(struct skerry *s, struct skerry_image *image, uint64_t round)
{
    const struct iovec all = {found, sizeof(found)};
    struct iovec blocks[DEPTH];

    for (uint64_t i = 0; i < DEPTH; i++) {
        const uint64_t block = (round * DEPTH + i) * 37 % BLOCKS;
        for (size_t word = 0; word < BLOCK / sizeof(uint64_t); word++)
            expected[block][word] = round << 32 | block << 16 | word;
        blocks[i] = (struct iovec){expected[block], BLOCK};
        must(skerry_writev(image, &blocks[i], 1, block * BLOCK, on_done, "write"), "write");
    }
    run(s, DEPTH);
    must(skerry_readv(image, &all, 1, 0, on_done, "read"), "read");
    run(s, 1);
    if (memcmp(found, expected, sizeof(found)) != 0) {
        fprintf(stderr, "wrong data in round %llu\n", (unsigned long long)round);
        exit(1);
    }
}

int main(int argc, char **argv)
{
    struct skerry *s;
    struct skerry_image *image;

    if (argc != 4)
        return 2;
    must(skerry_open(argv[1], 30000, &s), "open");
    must(skerry_image_open(s, argv[2], &image), argv[2]);
    for (uint64_t round = 1; access(argv[3], F_OK) != 0; round++) {
        write_and_compare(s, image, round);
        printf("%llu\n", (unsigned long long)round);
        (void)fflush(stdout);
        (void)usleep(PAUSE_US);
    }
    must(skerry_image_close(image), "close");
    skerry_close(s);
    return 0;
}
