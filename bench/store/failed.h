/* Ends a benchmark whose store has failed. */

#ifndef BENCH_STORE_FAILED_H
#define BENCH_STORE_FAILED_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static inline void on_failed(void *arg, int error, const char *what)
{
    (void)arg;
    fprintf(stderr, "the store failed: %s: %s\n", what, strerror(-error));
    exit(1);
}

#endif /* BENCH_STORE_FAILED_H */
