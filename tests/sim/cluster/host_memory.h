/* What a host keeps for write-back beyond the end of a process: the memory of one image. */

#ifndef TESTS_SIM_HOST_MEMORY_H
#define TESTS_SIM_HOST_MEMORY_H

#include "io/keeper.h"

struct host_memory {
    struct keeper keeper;
    void *kept; /* NULL: nothing */
    char name[KEPT_NAME_MAX];
};

void host_memory_init(struct host_memory *m);
/* The host has lost power, or the run is over. */
void host_memory_lose(struct host_memory *m);

#endif /* TESTS_SIM_HOST_MEMORY_H */
