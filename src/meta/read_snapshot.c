#include "meta/read_snapshot.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"

void read_snapshot_name(uint64_t client, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, READ_SNAPSHOT_PREFIX "%" PRIu64, client);
}

uint64_t read_snapshot_client(const char *name)
{
    const size_t prefix = strlen(READ_SNAPSHOT_PREFIX);
    uint64_t client;

    return strncmp(name, READ_SNAPSHOT_PREFIX, prefix) == 0 && name[prefix] != '0' &&
                   str_to_u64(name + prefix, &client)
               ? client
               : 0;
}

const struct map_snapshot *read_snapshot_of(const struct map *m, uint64_t client)
{
    for (uint32_t i = 0; client != 0 && i < m->snapshots_count; i++) {
        if (read_snapshot_client(m->snapshots[i].name) == client)
            return &m->snapshots[i];
    }
    return NULL;
}
