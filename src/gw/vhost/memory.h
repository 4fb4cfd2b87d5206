/*
 * Translates addresses in a guest's memory to pointers in this process. For any address that a
 * guest supplies, the result lies within the memory that was shared with us, or is NULL. Pure, and
 * fuzzed.
 */

#ifndef GW_VHOST_MEMORY_H
#define GW_VHOST_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

enum { VHOST_REGIONS_MAX = 32 };

struct vhost_region {
    uint64_t guest; /* its physical address in the guest */
    uint64_t user;  /* its virtual address in the hypervisor's process, such as QEMU */
    uint64_t size;
    uint8_t *base; /* its mapping in this process */
};

struct vhost_memory {
    uint32_t count;
    struct vhost_region regions[VHOST_REGIONS_MAX];
};

/* May the region be added? There must be a free slot, and the region must not be empty, wrap
 * around, or overlap another one in the guest. `base` is ignored. */
bool vhost_memory_takes(const struct vhost_memory *m, const struct vhost_region *r);

/* What the guest has at `at`. *len becomes less if the region ends before; NULL: there is nothing. */
uint8_t *vhost_memory_of_guest(const struct vhost_memory *m, uint64_t at, uint64_t *len);

/* Translates a range of the hypervisor's addresses. NULL: no single region holds all of it. */
void *vhost_memory_of_user(const struct vhost_memory *m, uint64_t at, uint64_t len);

#endif /* GW_VHOST_MEMORY_H */
