/*
 * Reads the first 4 KiB of an image 1,000 times, one read after the other, and prints their mean latency.
 * The library runs in this program's event loop, without a thread of its own.
 *
 *     cc latency.c $(pkg-config --cflags --libs skerry) -o latency
 *     ./latency vm1
 */

#include <poll.h>
#include <skerry.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { READS = 1000 };

static struct skerry_image *image;
static char block[4096];
static const struct iovec buffer = {block, sizeof(block)};
static int reads_left = READS;

static void exit_on_error(const char *what, int result)
{
    if (result < 0) {
        fprintf(stderr, "%s: %s\n", what, strerror(-result));
        exit(1);
    }
}

static double now_us(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

/* A request that a callback starts is sent before skerry_run() returns. */
static void on_read(void *arg, int result)
{
    if (result == 0 && --reads_left > 0)
        result = skerry_readv(image, &buffer, 1, 0, on_read, arg);
    exit_on_error("cannot read the image", result);
}

int main(int argc, char **argv)
{
    const char *dir = getenv("SKERRY_DIR");
    struct skerry *cluster;

    if (argc != 2 || skerry_open_with(dir, 10000, SKERRY_CALLER_LOOP, &cluster) < 0) {
        fprintf(stderr, "%s\n", argc != 2 ? "usage: latency IMAGE" : skerry_error());
        return 1;
    }
    exit_on_error(argv[1], skerry_image_open(cluster, argv[1], &image));

    struct pollfd fd = {.fd = skerry_fd(cluster), .events = POLLIN};
    const double start_us = now_us();
    exit_on_error("cannot read the image", skerry_readv(image, &buffer, 1, 0, on_read, NULL));
    while (reads_left > 0) {
        poll(&fd, 1, -1);
        skerry_run(cluster);
    }
    printf("%.0f us per read\n", (now_us() - start_us) / READS);
    skerry_close(cluster);
    return 0;
}
