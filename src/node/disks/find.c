/*
 * Finds the disks of this node's OSDs. A disk is identified by its superblock, never by its name:
 * devices get other names when the machine starts, appear late, or go away for a while. A link in
 * the node directory only says where a disk was last seen.
 *
 * A thread checks every two seconds. While all OSDs are running, that takes one call to the control
 * loop, and a test that their devices are still present. Otherwise:
 *
 *   - an OSD whose device is gone fails, even if nobody writes to it;
 *   - an OSD that has failed closes its disk, so that the device is free;
 *   - an OSD that has left the cluster, or moved to another node, is forgotten with its link;
 *   - an OSD is *missed* if the cluster's state assigns it to this node, its device has not failed
 *     permanently, and it is not running;
 *   - the thread reads the superblocks of all new or changed devices, and of the links' targets,
 *     which may be files;
 *   - a disk with the UUID of a missed OSD is opened, whatever its name, unless it is an older copy
 *     of the disk that the OSD last ran with. Each start increments a disk's boot number, so the
 *     cluster would eventually take that copy for the newest (S12).
 *
 * If an OSD fails again soon, the wait before it is reopened doubles each time. An OSD whose log is
 * damaged is reopened only once the cluster works without it, and then discards that log.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/setup.h"
#include "store/store.h"

enum {
    FIND_EVERY_MS = 2000,
    FIND_REST_MS = 1000,
    FIND_DEVICES_MAX = 1024,
    FIND_AGAIN_S = 60,
    FIND_STOP_S = 1
};

/* An OSD that is missed, and the disk that was found for it. */
struct missed {
    uint32_t osd;
    uint8_t uuid[16];
    char last[NODEDIR_PATH_MAX]; /* where the disk was last; empty: there is nothing now */
    uint32_t incarnation;        /* a disk that was started less often is an older state */
    char path[NODEDIR_PATH_MAX]; /* where it is; empty: nowhere so far */
    uint32_t boots;              /* how often that disk was started */
    bool is_refused;             /* the cluster has refused that disk for an older state */
    bool is_twice;               /* several disks claim to be it, and none of them is newer */
    bool is_free;                /* nobody else has it open */
};

/* What is on a device. */
struct seen {
    struct disk_mark mark;
    int result; /* 0: this store; -EINVAL: another thing; otherwise an error of the device … */
    uint64_t again_ns; /* … which is asked again then */
    struct store_format store;
};

struct finder {
    struct node *node;
    struct loop *loop; /* for the blocking calls of the store */
    pthread_t thread;
    sem_t stop;
    bool is_stopping; /* under osds_lock */
    struct device {
        struct node_osd *osd;
        struct disk_mark mark;
    } devices[NODE_OSDS_MAX]; /* that are served */
    uint32_t devices_count;
    struct node_osd *down[NODE_OSDS_MAX];
    uint32_t down_count;
    uint32_t gone[NODE_OSDS_MAX]; /* OSDs that are not this node's any more: since this look */
    uint32_t gone_count;
    struct missed missed[NODE_OSDS_MAX];
    uint32_t missed_count;
    struct seen seen[2][FIND_DEVICES_MAX]; /* at this look, and at the one before */
    uint32_t seen_count[2], look;
    uint32_t told_twice; /* the last OSD of which that was said */
};

/* ---- Who is missed ---- */

static bool find_may_open(const struct node_osd *o, const struct map *m, uint64_t now)
{
    if (o == NULL)
        return true;
    return o->outcome == NODE_OSD_FAILED &&
           now >= o->started_ns + (FIND_REST_MS * NS_PER_MS << o->failures) &&
           (o->error != -EBADMSG || (o->can_discard_log && osd_is_dispensable(m, o->id)));
}

/* An older map may not know yet that an OSD came to this node. One that knows this start of the node
 * knows all that was before; since then, an OSD that is down has not come. */
static bool find_has_left(const struct node *n, const struct map *m, const struct node_osd *o)
{
    const struct map_osd *row = map_osd(m, o->id);
    const struct map_node *self = map_node(m, n->identity.node);

    if (row == NULL)
        return map_osd_is_removed(m, o->id);
    return row->node != n->identity.node && self != NULL && self->incarnation == n->incarnation;
}

static void find_who_is_down(struct finder *f, const struct map *m)
{
    f->devices_count = f->down_count = f->gone_count = 0;
    for (uint32_t i = 0; i < f->node->osds_count; i++) {
        struct node_osd *o = f->node->osds[i];
        if (o->outcome == NODE_OSD_SERVING && o->device.number != 0)
            f->devices[f->devices_count++] = (struct device){o, o->device};
        if (o->outcome < NODE_OSD_FAILED)
            continue;
        f->down[f->down_count++] = o;
        if (o->outcome == NODE_OSD_GONE || m == NULL || !find_has_left(f->node, m, o))
            continue;
        o->outcome = NODE_OSD_GONE;
        f->gone[f->gone_count++] = o->id;
    }
}

static int find_ask_on_control(void *arg)
{
    struct finder *f = arg;
    struct node *n = f->node;
    const struct map *m = meta_map(n->meta);
    uint64_t now = loop_now(n->control.loop);

    find_who_is_down(f, m);
    f->missed_count = 0;
    for (uint32_t i = 0; m != NULL && i < m->osds_count && f->missed_count < NODE_OSDS_MAX; i++) {
        const struct map_osd *row = &m->osds[i];
        const struct node_osd *o = node_osd_find(n, row->id);
        if (row->node != n->identity.node || row->failed || !find_may_open(o, m, now))
            continue;
        struct missed *w = &f->missed[f->missed_count++];
        *w = (struct missed){.osd = row->id, .incarnation = row->incarnation};
        memcpy(w->uuid, row->uuid, sizeof(w->uuid));
        if (o != NULL && o->refused != 0) { /* another one has to be newer */
            str_copy(w->path, sizeof(w->path), o->path);
            w->boots = o->refused;
            w->is_refused = true;
        }
    }
    return 0;
}

static void find_who_is_missed(struct finder *f)
{
    node_thread_call(&f->node->control, find_ask_on_control, f);
    for (uint32_t i = 0; i < f->devices_count; i++) {
        if (!disk_is_there(&f->devices[i].mark))
            node_osd_device_gone(f->devices[i].osd);
    }
    for (uint32_t i = 0; i < f->down_count; i++)
        node_osd_let_go(f->down[i]);
    for (uint32_t i = 0; i < f->gone_count; i++) {
        log_info("node", "osd.%u is not of this node any more: its disk is let go", f->gone[i]);
        if (node_disk_unlink(f->node, f->loop, f->gone[i]) < 0)
            log_warn("node", "cannot forget where osd.%u was", f->gone[i]);
    }
}

/* ---- Which disk is whose ---- */

/* Of several copies, the one that was started most often is the newest. */
static void find_match(struct finder *f, const char *path, const struct store_format *store)
{
    for (uint32_t i = 0; i < f->missed_count; i++) {
        struct missed *w = &f->missed[i];
        bool is_first = w->path[0] == '\0';
        if (store->osd != w->osd || memcmp(store->uuid, w->uuid, sizeof(w->uuid)) != 0 ||
            memcmp(store->cluster, f->node->identity.cluster, sizeof(store->cluster)) != 0 ||
            store->boots < w->incarnation || (!is_first && store->boots < w->boots) ||
            disk_is_same(path, w->path))
            continue;
        w->is_twice = !is_first && store->boots == w->boots;
        w->is_refused = false;
        w->boots = store->boots;
        str_copy(w->path, sizeof(w->path), path);
    }
}

static int find_probe(struct finder *f, const char *path, bool is_new, struct store_format *store)
{
    char what[DISK_HOLDS_MAX] = "";
    struct loop_file *file;

    if (!disk_answers(path, NODE_DISK_ANSWER_S))
        return -ETIMEDOUT;
    int result = loop_file_open(f->loop, path, 0, &file);
    if (result < 0)
        return result;
    result = store_probe(file, store);
    if (result == 0 && is_new) /* half of a mirror, say, which is not to be written to by itself */
        result = disk_signatures(file, what);
    loop_file_close(file);
    return what[0] != '\0' ? -EINVAL : result;
}

/* Files are only found by links. */
static void find_where_they_were(struct finder *f)
{
    char last[NODEDIR_PATH_MAX];
    struct store_format store;

    for (uint32_t i = 0; i < f->missed_count; i++) {
        node_disk_last_path(f->node, f->missed[i].osd, last);
        char *real = disk_answers(last, NODE_DISK_ANSWER_S) ? realpath(last, NULL) : NULL;
        if (real != NULL && str_copy(f->missed[i].last, sizeof(f->missed[i].last), real) &&
            find_probe(f, real, false, &store) == 0)
            find_match(f, real, &store);
        free(real);
    }
}

static const struct seen *find_seen(const struct finder *f, const struct disk_mark *mark)
{
    uint32_t before = 1 - f->look;

    for (uint32_t i = 0; i < f->seen_count[before]; i++) {
        if (memcmp(&f->seen[before][i].mark, mark, sizeof(*mark)) == 0)
            return &f->seen[before][i];
    }
    return NULL;
}

static void find_on_disk(void *arg, const struct disk_device *d)
{
    struct finder *f = arg;
    uint64_t now = loop_now(f->loop);

    if (d->is_read_only || d->has_partitions || d->holder[0] != '\0' || d->size < STORE_SIZE_MIN ||
        f->seen_count[f->look] == FIND_DEVICES_MAX)
        return;
    const struct seen *before = find_seen(f, &d->mark);
    struct seen *s = &f->seen[f->look][f->seen_count[f->look]++];
    if (before != NULL && now < before->again_ns) {
        *s = *before;
    } else {
        *s = (struct seen){.mark = d->mark};
        s->result = find_probe(f, d->path, true, &s->store);
        bool is_sure = s->result == 0 || s->result == -EINVAL || s->result == -ENOTSUP;
        s->again_ns = is_sure ? UINT64_MAX : now + FIND_AGAIN_S * NS_PER_S;
    }
    if (s->result == 0)
        find_match(f, d->path, &s->store);
}

/* Somebody may check it, or a process that was killed has not ended yet. */
static bool find_is_free(struct finder *f, const char *path)
{
    struct loop_file *file;

    if (path[0] == '\0' || loop_file_open(f->loop, path, LOOP_FILE_LOCK, &file) < 0)
        return false;
    loop_file_close(file);
    return true;
}

/* Blocks, and a bad device may take its time. */
static void find_disks(struct finder *f)
{
    find_where_they_were(f);
    f->look = 1 - f->look;
    f->seen_count[f->look] = 0;
    disks_list(find_on_disk, f);
    for (uint32_t i = 0; i < f->missed_count; i++) {
        struct missed *w = &f->missed[i];
        w->is_free = !w->is_refused && find_is_free(f, w->path);
    }
}

/* ---- Opening them ---- */

static void find_open(struct finder *f, const struct missed *w)
{
    struct problem p;

    if (w->is_twice) {
        if (f->told_twice != w->osd)
            log_error("node", "several disks claim to be osd.%u, %s among them: add one by hand",
                      w->osd, w->path);
        f->told_twice = w->osd;
        return;
    }
    log_info("node", "found osd=%u path=%s", w->osd, w->path);
    if (node_osd_start(f->node, w->osd, w->path, NULL, &p) < 0)
        log_error("node", "%s: %s", p.message, p.why);
    else if (strcmp(w->path, w->last) != 0 && node_disk_link(f->node, f->loop, w->osd, w->path) < 0)
        log_warn("node", "cannot note where osd.%u is", w->osd);
}

/* Meanwhile, somebody may have added a disk by hand. */
static bool find_is_still_missed(struct finder *f, const struct missed *w)
{
    const struct node_osd *o = node_osd_find(f->node, w->osd);

    return w->is_free && (o == NULL || o->is_closed);
}

static void find_once(struct finder *f)
{
    struct node *n = f->node;

    f->missed_count = 0;
    pthread_mutex_lock(&n->osds_lock);
    if (!f->is_stopping)
        find_who_is_missed(f);
    pthread_mutex_unlock(&n->osds_lock);
    if (f->missed_count == 0)
        return;
    find_disks(f);
    pthread_mutex_lock(&n->osds_lock);
    for (uint32_t i = 0; i < f->missed_count && !f->is_stopping; i++) {
        if (find_is_still_missed(f, &f->missed[i]))
            find_open(f, &f->missed[i]);
    }
    pthread_mutex_unlock(&n->osds_lock);
}

/* ---- The thread ---- */

static void *find_main(void *arg)
{
    struct finder *f = arg;

    while (!node_sem_wait(&f->stop, FIND_EVERY_MS))
        find_once(f);
    return NULL;
}

int node_finder_start(struct node *n, struct problem *p)
{
    struct finder *f = mem_zalloc(sizeof(*f));
    int result = loop_create(&f->loop, n->conf.io, 16);

    if (result < 0) {
        free(f);
        return setup_no_loop(n->conf.io, result, p);
    }
    f->node = n;
    sem_init(&f->stop, 0, 0);
    result = pthread_create(&f->thread, NULL, find_main, f);
    if (result != 0) {
        loop_destroy(f->loop);
        free(f);
        return problem_set(p, PROBLEM_FAILED, "no_thread",
                           "the system refuses to start a thread: %s", strerror(result));
    }
    n->finder = f;
    return 0;
}

/* A device that does not answer may hold it for long. Then it is left alone: it touches nothing any
 * more. */
void node_finder_stop(struct node *n)
{
    struct finder *f = n->finder;
    struct timespec end;

    if (f == NULL)
        return;
    pthread_mutex_lock(&n->osds_lock);
    f->is_stopping = true;
    pthread_mutex_unlock(&n->osds_lock);
    sem_post(&f->stop);
    clock_gettime(CLOCK_REALTIME, &end);
    end.tv_sec += FIND_STOP_S;
    if (pthread_timedjoin_np(f->thread, NULL, &end) != 0)
        return;
    n->finder = NULL;
    loop_destroy(f->loop);
    sem_destroy(&f->stop);
    free(f);
}
