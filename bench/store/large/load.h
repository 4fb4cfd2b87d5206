/* A store on the simulated disk, and requests to it as an OSD makes them: pinned, and with dedup records. */

#ifndef BENCH_STORE_LARGE_LOAD_H
#define BENCH_STORE_LARGE_LOAD_H

#include "bench/store/large/disk.h"

enum { LOAD_DEPTH_MAX = 128 };

struct request {
    struct store_id id;
    enum store_write_kind kind; /* 0: a read */
    uint32_t first, count;      /* blocks; a read has one */
};

/* Each start writes versions from its incarnation times 2^32 on. Any error ends the program. */
struct store *load_open(struct loop *loop, uint64_t memory, uint32_t depth, uint32_t *incarnation);
uint64_t load_pg(uint32_t number);
bool load_is_full(void);
void load_submit(struct request request); /* first waits while the queue is full */
void load_drain(void);
/* Moves everything into the tree. */
void load_checkpoint(void);

#endif /* BENCH_STORE_LARGE_LOAD_H */
