#include "tests/sim/faults/logs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raft/log.h"
#include "raft/term.h"

enum { SECTOR = 512, GARBLED_BITS = 64, TRIES = 12, PATH_MAX_LEN = 64 };

static const char log_dir[] = "/node/raft/log";
static const char snapshots_dir[] = "/node/raft/snap";
static const char term_path[] = "/node/raft/term";

/* One file of a folder, of those that have a number for a name. */
enum which { FILE_FIRST, FILE_LAST, FILE_ANY };

struct pick {
    enum which which;
    struct prng *prng; /* for any */
    uint32_t count;
    char name[24];
};

static void pick_look(void *arg, const char *name)
{
    struct pick *k = arg;
    bool better = k->which == FILE_ANY     ? prng_chance(k->prng, 1, k->count + 1)
                  : k->which == FILE_FIRST ? strcmp(name, k->name) < 0
                                           : strcmp(name, k->name) > 0;

    if (strlen(name) != 16)
        return; /* one that is being written */
    k->count++;
    if (better || k->count == 1)
        snprintf(k->name, sizeof(k->name), "%s", name);
}

static uint32_t pick_file(struct cluster_node *n, const char *dir, enum which which, struct prng *p,
                          char *path)
{
    struct loop *loop = sim_loop_create(n->host);
    struct pick k = {.which = which, .prng = p};

    (void)loop_dir_list(loop, dir, pick_look, &k);
    loop_destroy(loop);
    snprintf(path, PATH_MAX_LEN, "%s/%s", dir, k.name);
    return k.count;
}

static bool page_is_used(struct cluster_node *n, const char *path, uint64_t page)
{
    uint8_t bytes[RAFT_LOG_HEADER];

    return sim_disk_peek(n->host, path, page * RAFT_LOG_PAGE, bytes, sizeof(bytes)) == 0 &&
           (get_u64(bytes) | get_u64(bytes + 8)) != 0;
}

/* Of the last record, which others may not have, or rather one that holds something. */
static uint64_t pick_page(struct cluster_node *n, const char *path, struct prng *p, uint64_t pages)
{
    uint64_t page = pages - 1;

    if (prng_chance(p, 1, 3)) {
        while (page > 0 && !page_is_used(n, path, page))
            page--;
        return page;
    }
    for (uint32_t i = 0; i < TRIES; i++) {
        page = prng_below(p, pages);
        if (page_is_used(n, path, page))
            break;
    }
    return page;
}

/* A bit, or much of a sector. */
static bool damage(struct cluster_node *n, const char *path, uint64_t page, bool garbled,
                   struct prng *p)
{
    uint64_t sector = page * RAFT_LOG_PAGE / SECTOR;
    bool done = true;

    /* The first one has the header of whatever the page holds. */
    sector += prng_chance(p, 1, 2) ? 0 : prng_below(p, RAFT_LOG_PAGE / SECTOR);
    for (uint32_t i = 0; i < (garbled ? GARBLED_BITS : 1); i++)
        done = sim_disk_flip(n->host, path,
                             8ull * SECTOR * sector + prng_below(p, 8ull * SECTOR)) == 0 &&
               done;
    return done;
}

/* Where copies are, more than some flipped bits would look like copies of records that are lost. */
static bool damage_log(struct cluster_node *n, struct prng *p)
{
    const uint64_t pages = CLUSTER_RAFT_SEGMENT / RAFT_LOG_PAGE;
    const uint64_t slots_end = 2 + (pages * RAFT_LOG_HEADER + RAFT_LOG_PAGE - 1) / RAFT_LOG_PAGE;
    char path[PATH_MAX_LEN];

    if (pick_file(n, log_dir, prng_chance(p, 1, 3) ? FILE_ANY : FILE_LAST, p, path) == 0)
        return false;
    uint64_t page = pick_page(n, path, p, pages);
    return damage(n, path, page, page >= slots_end && prng_chance(p, 1, 2), p);
}

/* The newer one of two, if the log goes on behind the older one: not when it came from the leader,
 * in place of the log. */
static bool damage_snapshot(struct cluster_node *n, struct prng *p)
{
    char path[PATH_MAX_LEN];
    uint8_t first[8];

    if (pick_file(n, snapshots_dir, FILE_FIRST, p, path) < 2)
        return false;
    uint64_t older = strtoull(path + sizeof(snapshots_dir), NULL, 16);
    if (pick_file(n, log_dir, FILE_FIRST, p, path) == 0 ||
        sim_disk_peek(n->host, path, 16, first, sizeof(first)) != 0 || get_u64(first) > older + 1)
        return false;
    pick_file(n, snapshots_dir, FILE_LAST, p, path);
    return damage(n, path, prng_below(p, 2), prng_chance(p, 1, 2), p);
}

bool cluster_damage_log(struct cluster *c, uint32_t index, struct prng *p)
{
    struct cluster_node *n = &c->nodes[index];

    check(!n->running);
    switch (prng_below(p, 6)) {
    case 0:
        return damage(n, term_path, prng_below(p, 2), prng_chance(p, 1, 2), p);
    case 1:
        return damage_snapshot(n, p);
    default:
        return damage_log(n, p);
    }
}
