#include "io/segment.h"

#include <stdbool.h>
#include <sys/mman.h>
#include <sys/shm.h>

void *segment_attach(uint32_t id, size_t len)
{
    struct shmid_ds status;
    void *base = shmat((int)id, NULL, 0);

    if ((intptr_t)base == -1)
        return NULL;
    if (shmctl((int)id, IPC_STAT, &status) != 0 || status.shm_segsz != len) {
        shmdt(base);
        return NULL;
    }
    madvise(base, len, MADV_DONTFORK);
    return base;
}

/* The system has few segments, usually 4,096. Other programs, such as databases, cannot start
 * without one, so half of them are left alone. */
static bool has_spare_segments(void)
{
    struct shminfo limits;
    struct shm_info usage;

    return shmctl(0, IPC_INFO, (void *)&limits) >= 0 && shmctl(0, SHM_INFO, (void *)&usage) >= 0 &&
           (uint64_t)usage.used_ids < limits.shmmni / 2;
}

void *segment_create(size_t len, uint32_t *id)
{
    /* The creator keeps its rights. A mapping's service is root, but lacks CAP_IPC_OWNER. */
    struct shmid_ds owned_by_root = {.shm_perm = {.uid = 0, .gid = 0, .mode = 0600}};
    const int created = has_spare_segments() ? shmget(IPC_PRIVATE, len, IPC_CREAT | 0600) : -1;

    if (created < 0)
        return NULL;
    *id = (uint32_t)created;
    void *base = segment_attach(*id, len);
    shmctl(created, IPC_RMID, NULL); /* Linux still lets others attach it */
    if (base != NULL)
        shmctl(created, IPC_SET, &owned_by_root);
    return base;
}

void segment_detach(void *base)
{
    shmdt(base);
}
