#include "meta/leader/expiry.h"

#include <stdlib.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "meta/read_snapshot.h"

enum { SCAN_MS = 500, PAUSE_MS = 2000 };

static int compare_id(const void *key, const void *item)
{
    const uint64_t id = *(const uint64_t *)key;
    const struct expiry_client *c = item;

    return id < c->id ? -1 : id > c->id;
}

static struct expiry_client *find(const struct expiry *e, uint64_t id)
{
    return e->count > 0 ? bsearch(&id, e->clients, e->count, sizeof(*e->clients), compare_id)
                        : NULL;
}

void expiry_deinit(struct expiry *e)
{
    free(e->clients);
}

/* Returns which clients have a read snapshot, by their places in the map. The caller frees it. */
static bool *find_readers(const struct map *map)
{
    bool *is_reader = mem_zalloc((map->clients_count + 1) * sizeof(*is_reader));

    for (uint32_t i = 0; i < map->snapshots_count; i++) {
        const struct map_client *c = map_client(map, read_snapshot_client(map->snapshots[i].name));
        if (c != NULL)
            is_reader[c - map->clients] = true;
    }
    return is_reader;
}

void expiry_watch(struct expiry *e, const struct map *map, uint64_t reign_ns, uint64_t now)
{
    const uint64_t setting_ns = map_config(map, SETTING_SESSION_TIMEOUT);
    struct expiry next = {.scanned_ns = now,
                          .timeout_ns = setting_ns != 0 ? setting_ns : READ_SNAPSHOT_TIMEOUT_NS};
    const bool has_listened = e->scanned_ns >= reign_ns &&
                              now - e->scanned_ns < PAUSE_MS * NS_PER_MS &&
                              e->timeout_ns == next.timeout_ns;

    if (has_listened && now - e->scanned_ns < SCAN_MS * NS_PER_MS)
        return;
    next.clients = mem_realloc(NULL, (map->clients_count + 1) * sizeof(*next.clients));
    bool *only = setting_ns == 0 ? find_readers(map) : NULL;
    for (uint32_t i = 0; i < map->clients_count; i++) {
        const struct map_client *c = &map->clients[i];
        if (!c->can_expire || c->is_expired || (only != NULL && !only[i]))
            continue;
        const struct expiry_client *known =
            has_listened || MUTANT(deaf_leader_expires) ? find(e, c->id) : NULL;
        next.clients[next.count++] = known != NULL ? *known : (struct expiry_client){c->id, now};
    }
    free(only);
    expiry_deinit(e);
    *e = next;
}

void expiry_renew(struct expiry *e, uint64_t client, uint64_t now)
{
    struct expiry_client *c = find(e, client);

    if (c != NULL)
        c->heard_ns = now;
}

uint64_t expiry_next(struct expiry *e)
{
    while (e->cursor < e->count && RULE(expiry)) {
        struct expiry_client *c = &e->clients[e->cursor++];
        if (c->heard_ns + e->timeout_ns <= e->scanned_ns) {
            c->heard_ns = e->scanned_ns;
            return c->id;
        }
    }
    return 0;
}
