#include "node/security/removal.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "host/erase.h"
#include "meta/map/map_drain.h"
#include "node/internal.h"

#define DRAINED_FILE "drained"

int node_removal_check(const char *dir, struct problem *p)
{
    if (!erase_has_begun(dir))
        return 0;
    return nodedir_lock(dir, p) < 0 ? -1 : erase_finish(dir, p);
}

static bool record_drained(const char *dir, bool is_drained)
{
    char path[NODEDIR_PATH_MAX];
    struct problem p;

    if (is_drained)
        return nodedir_write_file(dir, DRAINED_FILE, "", &p) == 0;
    return nodedir_path(dir, DRAINED_FILE, path, sizeof(path)) &&
           (unlink(path) == 0 || errno == ENOENT) && nodedir_sync_name(path) == 0;
}

/* A map from before this start may be a replay of the log, and show a drain that was undone since. */
static void follow_map(struct node *n, const struct map *map)
{
    struct node_removal *r = &n->removal;
    const struct map_node *self = map != NULL ? map_node(map, n->identity.node) : NULL;

    if (self == NULL || !meta_map_shows_start(n->meta, map))
        return;
    r->is_empty = map_node_is_empty(map, self);
    const bool is_drained = r->is_empty && self->leaving;
    if (r->is_recorded != is_drained && record_drained(n->conf.dir, is_drained))
        r->is_recorded = is_drained;
}

static void on_map(struct map_feed *feed, const struct map *map)
{
    follow_map(container_of(feed, struct node, removal.feed), map);
}

void node_removal_start(struct node *n)
{
    struct node_removal *r = &n->removal;
    struct meta_access *meta = meta_access(n->meta);
    char path[NODEDIR_PATH_MAX];
    struct stat st;

    r->is_recorded =
        nodedir_path(n->conf.dir, DRAINED_FILE, path, sizeof(path)) && stat(path, &st) == 0;
    r->is_empty = r->is_recorded;
    r->feed = (struct map_feed){.loop = n->control.loop, .on_map = on_map};
    meta->feed_add(meta, &r->feed);
}

void node_on_removed(void *node)
{
    struct node *n = node;
    struct problem p;

    follow_map(n, meta_map(n->meta)); /* the feed may not have had it yet */
    if (!n->removal.is_empty)
        log_warn("node",
                 "this node was not drained, or has lost a disk, so its directory keeps the "
                 "cluster's secrets: delete it once no data needs to be saved");
    else if (erase_node(n->conf.dir, &n->identity, &p) < 0)
        log_error("node", "%s: %s", p.message, p.why);
    else
        log_info("node", "this node has erased its secrets and its copy of the cluster's state");
}
