#include "meta/programs.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/prng.h"
#include "base/text.h"
#include "meta/state/state.h"

void programs_init(struct programs *p, uint64_t stamp)
{
    p->nodes = mem_zalloc((META_NODES_MAX + 1) * sizeof(*p->nodes));
    p->stamp = stamp;
}

void programs_deinit(struct programs *p)
{
    free(p->nodes);
}

const struct program *programs_of(const struct programs *p, uint32_t node)
{
    return &p->nodes[node <= META_NODES_MAX ? node : 0];
}

void programs_heard(struct programs *p, uint32_t node, uint32_t level, const char *name)
{
    if (name == NULL)
        name = "";
    if (node == 0 || node > META_NODES_MAX)
        return;
    struct program *at = &p->nodes[node];
    if (at->level == level && strcmp(at->name, name) == 0)
        return;
    at->level = level;
    str_copy(at->name, sizeof(at->name), name);
    p->stamp = mix64(p->stamp ^ ((uint64_t)node << 32 | level)); /* leaders hear different things */
}

void programs_put(const struct programs *p, uint64_t known, struct pack *out, size_t size)
{
    uint32_t count = 0;

    pack_array(out, 2);
    pack_u64(out, p->stamp);
    if (known == p->stamp) {
        pack_nil(out);
        return;
    }
    size_t place = pack_array_begin(out);
    for (uint32_t i = 1; i <= META_NODES_MAX && out->len + PROGRAM_NAME_MAX + 16 <= size; i++) {
        if (p->nodes[i].level == 0)
            continue;
        pack_array(out, 3);
        pack_u64(out, i);
        pack_u64(out, p->nodes[i].level);
        pack_str(out, p->nodes[i].name);
        count++;
    }
    pack_array_end(out, place, count);
}

void programs_get(struct programs *p, struct unpack *u)
{
    char name[PROGRAM_NAME_MAX];

    unpack_array_exact(u, 2);
    uint64_t stamp = unpack_u64(u, UINT64_MAX);
    if (unpack_try_nil(u))
        return;
    uint32_t count = unpack_array(u, META_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        unpack_array_exact(u, 3);
        uint32_t node = unpack_u32(u), level = unpack_u32(u);
        unpack_text(u, name, sizeof(name));
        if (!u->failed)
            programs_heard(p, node, level, name);
    }
    if (!u->failed)
        p->stamp = stamp;
}
