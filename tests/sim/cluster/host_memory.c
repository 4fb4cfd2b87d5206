#include "tests/sim/cluster/host_memory.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/list.h"
#include "base/pool.h"
#include "base/text.h"

enum { PAGE = 4096 };

static int keeper_open(struct keeper *k, const char *name, size_t len, bool makes, struct kept *out)
{
    struct host_memory *m = container_of(k, struct host_memory, keeper);

    if (!makes && (m->kept == NULL || strcmp(name, m->name) != 0))
        return -ENOENT;
    str_copy(m->name, sizeof(m->name), name);
    if (m->kept == NULL)
        m->kept = memset(mem_alloc_aligned(len, PAGE), 0, len);
    *out = (struct kept){.base = m->kept, .len = len};
    return 0;
}

static void keeper_close(struct keeper *k, struct kept *kept, bool removes)
{
    (void)kept;
    if (removes)
        host_memory_lose(container_of(k, struct host_memory, keeper));
}

void host_memory_init(struct host_memory *m)
{
    *m = (struct host_memory){.keeper = {keeper_open, NULL, keeper_close}};
}

void host_memory_lose(struct host_memory *m)
{
    free(m->kept);
    m->kept = NULL;
}
