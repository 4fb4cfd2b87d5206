/*
 * Looks up what the cluster and this node know about the OSD that a disk's superblock names: for
 * example, whether that OSD is running, has failed or was removed, and whether the disk is an old
 * copy.
 */

#include "node/internal.h"

#include <string.h>

#include "base/text.h"

struct known_call {
    struct node *node;
    const struct store_format *store;
    struct disk_known *out;
    uint32_t refused;            /* the incarnation that this node came to … */
    char path[NODEDIR_PATH_MAX]; /* … with the disk here */
};

static int known_on_control(void *arg)
{
    struct known_call *c = arg;
    struct disk_known *k = c->out;
    const struct map *m = meta_map(c->node->meta);
    const struct map_osd *row = m != NULL ? map_osd(m, c->store->osd) : NULL;
    const struct node_osd *o = node_osd_find(c->node, c->store->osd);

    if (o != NULL) {
        k->is_served = o->outcome < NODE_OSD_FAILED;
        k->is_starting = o->outcome == NODE_OSD_STARTING;
        k->is_down = !k->is_served;
        c->refused = k->is_down ? o->refused : 0; /* else its loop may be writing that */
        str_copy(c->path, sizeof(c->path), o->path);
    }
    k->is_known = row != NULL && memcmp(row->uuid, c->store->uuid, sizeof(row->uuid)) == 0;
    k->is_removed = m != NULL && map_osd_is_removed(m, c->store->osd);
    const uint32_t self = c->node->identity.node, claimant = c->store->claimant;
    const bool was_ours = k->is_known ? row->node == self : o != NULL;
    k->needs_claim = (!was_ours && m != NULL) || (claimant != 0 && claimant != self);
    if (k->is_known) {
        k->node = row->node;
        k->has_failed = row->failed || (o != NULL && o->outcome == NODE_OSD_BROKEN);
        k->is_old = c->store->boots < row->incarnation;
        k->is_twin = row->up && !k->is_old;
    }
    return 0;
}

void node_disk_known(struct node *n, const char *path, const struct store_format *store,
                     struct disk_known *out)
{
    struct known_call c = {.node = n, .store = store, .out = out};

    *out = (struct disk_known){0};
    node_thread_call(&n->control, known_on_control, &c);
    out->is_same =
        c.path[0] != '\0' && disk_answers(c.path, NODE_DISK_ANSWER_S) && disk_is_same(path, c.path);
    out->is_twin = out->is_twin && !(out->is_same && out->node == n->identity.node);
    out->is_old = out->is_old || (store->boots <= c.refused && out->is_same);
}
