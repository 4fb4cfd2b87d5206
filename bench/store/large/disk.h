/*
 * A simulated disk of any size, and a loop with virtual time that has only this disk.
 *
 * A sparse file keeps the log and the pages that were written, and one byte for each data block, since all
 * written data is the same. Whatever was never written is computed (aged.h). So the disk takes none of
 * the process's memory, and outlives it.
 */

#ifndef BENCH_STORE_LARGE_DISK_H
#define BENCH_STORE_LARGE_DISK_H

#include "bench/store/large/aged.h"

enum area { AREA_LOG, AREA_PAGES, AREA_DATA, AREAS };

struct traffic {
    uint64_t read[AREAS], written[AREAS]; /* blocks */
    uint64_t read_transfers;
};

/* With a size, it creates the file and formats an empty store. NULL: see errno. */
struct loop *disk_open(const char *path, uint64_t size);
const struct aged *disk_shape(void);
const struct traffic *disk_traffic(void);
const uint8_t *disk_payload(void); /* the only data that it accepts, AGED_BLOCKS times */
void disk_put(uint64_t slot, const uint8_t *block);
/* Completes everything in flight, or waits for the next timer. */
void disk_turn(void);

#endif /* BENCH_STORE_LARGE_DISK_H */
