/*
 * The work of `skerry store rebuild`: opens the store on a disk that no node serves, so that the
 * store recounts its space and rewrites its index.
 */

#ifndef CLI_OFFLINE_STORE_REBUILD_H
#define CLI_OFFLINE_STORE_REBUILD_H

#include "meta/problem.h"
#include "store/store.h"

struct store_rebuild {
    const char *path;
    const struct store_format *format;
    bool empties_logdev; /* all pages go to the disk */
    /* Results. */
    uint32_t boot;
    struct store_status status; /* without `logdev` */
};

/* Blocks, for as long as it takes to read and write the whole index, and warns of lost pages. 0, or -1 with the problem. */
int store_rebuild_run(struct store_rebuild *r, struct problem *p);

#endif /* CLI_OFFLINE_STORE_REBUILD_H */
