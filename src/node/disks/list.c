/*
 * Lists the machine's block devices, for an operator who looks for a disk to add, and the files
 * that already serve as disks. node_disk_add() accepts any device that is listed as free, without
 * being forced.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/pool.h"
#include "base/text.h"

struct list_job {
    struct node_job job;
    struct admin_disks *q;
};

__attribute__((format(printf, 3, 4))) static void say(struct admin_disk_row *row, const char *code,
                                                      const char *fmt, ...)
{
    va_list args;
    row->code = code;
    va_start(args, fmt);
    vsnprintf(row->why, sizeof(row->why), fmt, args);
    va_end(args);
}

static void say_osd(struct node *n, const struct store_format *store, struct admin_disk_row *row)
{
    struct disk_known k;
    if (memcmp(store->cluster, n->identity.cluster, sizeof(store->cluster)) != 0) {
        say(row, "other_cluster", "osd.%u of another cluster", store->osd);
        return;
    }
    node_disk_known(n, row->path, store, &k);
    if (k.is_removed)
        say(row, "osd_removed", "was osd.%u, which was removed: disk add --yes makes it a new one",
            store->osd);
    else if (!k.is_known)
        say(row, "osd_unknown", "was osd.%u, which this cluster does not know", store->osd);
    else if (k.is_served && k.is_same)
        say(row, "osd", "osd.%u of this node", store->osd);
    else if (k.is_twin)
        say(row, "osd_twin", "osd.%u, which is up: another path to it, or a copy", store->osd);
    else if (k.is_served || k.is_old)
        say(row, "osd_copy", "a copy of osd.%u", store->osd);
    else if (k.has_failed)
        say(row, "osd_failed", "osd.%u, which has failed", store->osd);
    else if (k.node == n->identity.node)
        say(row, "osd_down", "osd.%u of this node, which is down", store->osd);
    else
        say(row, "osd_elsewhere", "osd.%u of another node: disk add moves it here", store->osd);
}

static void look_inside(struct node *n, struct loop *l, struct admin_disk_row *row)
{
    char what[DISK_HOLDS_MAX] = "";
    struct store_format store;
    struct loop_file *file;
    if (!disk_answers(row->path, NODE_DISK_ANSWER_S)) {
        say(row, "no_answer", "does not answer: it hangs, or is just starting");
        return;
    }
    int result = loop_file_open(l, row->path, 0, &file);
    if (result < 0) {
        say(row, "unreadable", "cannot be opened: %s", strerror(-result));
        return;
    }
    int is_store = store_probe(file, &store);
    result = is_store == 0 || is_store == -ENOTSUP ? 0 : disk_holds(file, what);
    loop_file_close(file);
    if (is_store == 0)
        say_osd(n, &store, row);
    else if (is_store == -ENOTSUP)
        say(row, "newer_version", "an OSD of a newer version");
    else if (result < 0)
        say(row, "unreadable", "cannot be read: %s", strerror(-result));
    else if (what[0] != '\0')
        say(row, "holds_data", "holds %s", what);
}

static void judge(struct list_job *j, const struct disk_device *d, struct admin_disk_row *row)
{
    char where[DISK_HOLDS_MAX];
    if (disk_is_mounted(d->mark.number, where, sizeof(where)))
        say(row, "mounted", "mounted at %s", where);
    else if (disk_is_swap(d->mark.number))
        say(row, "swap", "used as swap");
    else if (d->holder[0] != '\0')
        say(row, "part_of_device", "part of %s", d->holder);
    else if (d->has_partitions)
        say(row, "has_partitions", "has partitions");
    else
        look_inside(j->job.node, j->job.loop, row);
    if (row->code != NULL)
        return;
    if (d->is_read_only)
        say(row, "read_only", "read-only");
    else if (d->size < NODE_DISK_SIZE_MIN)
        say(row, "too_small", "smaller than %d MiB", NODE_DISK_SIZE_MIN >> 20);
    else if (d->size >= NODE_DISK_SIZE_MAX)
        say(row, "too_large", "64 TiB or larger");
    else if (disk_is_taken(d->path))
        say(row, "in_use", "in use by a process or the system");
}

static void list_add(void *arg, const struct disk_device *d)
{
    struct list_job *j = arg;
    struct admin_disks *q = j->q;
    if (q->count == ADMIN_DISKS_MAX)
        return;
    struct admin_disk_row *row = &q->rows[q->count++];
    row->size_bytes = d->size;
    str_copy(row->path, sizeof(row->path), d->path);
    str_copy(row->model, sizeof(row->model), d->model);
    judge(j, d, row);
}

struct list_files {
    struct node *node;
    struct admin_disk_row *rows; /* of the OSDs of this node */
    uint32_t count;
};

static int list_paths_on_control(void *arg)
{
    struct list_files *f = arg;
    for (uint32_t i = 0; i < f->node->osds_count; i++) {
        if (strncmp(f->node->osds[i]->path, "/dev/", 5) != 0 &&
            str_copy(f->rows[f->count].path, sizeof(f->rows[0].path), f->node->osds[i]->path))
            f->count++;
    }
    return 0;
}

/* Files that are disks of this node. */
static void list_add_files(struct list_job *j)
{
    struct list_files f = {.node = j->job.node, .rows = &j->q->rows[j->q->count]};
    if (j->q->count + NODE_OSDS_MAX > ADMIN_DISKS_MAX)
        return;
    node_thread_call(&f.node->control, list_paths_on_control, &f);
    for (uint32_t i = 0; i < f.count; i++) {
        struct admin_disk_row *row = &f.rows[i];
        struct stat st = {0};
        if (disk_answers(row->path, NODE_DISK_ANSWER_S) &&
            (stat(row->path, &st) != 0 || !S_ISREG(st.st_mode)))
            continue;
        row->size_bytes = (uint64_t)st.st_size;
        look_inside(f.node, j->job.loop, row);
        if (row->code == NULL)
            say(row, "empty", "was a disk of this node, and is empty");
        j->q->rows[j->q->count++] = *row;
    }
}

static int list_compare(const void *a, const void *b)
{
    const struct admin_disk_row *x = a, *y = b;
    return strverscmp(x->path, y->path);
}

static void list_run(struct node_job *job)
{
    struct list_job *j = container_of(job, struct list_job, job);
    disks_list(list_add, j);
    list_add_files(j);
    qsort(j->q->rows, j->q->count, sizeof(j->q->rows[0]), list_compare);
}

static void list_done(struct node_job *job)
{
    struct list_job *j = container_of(job, struct list_job, job);
    struct admin_disks *q = j->q;
    q->problem = job->problem;
    free(j);
    q->done(q);
}

void node_disks_list(void *node, struct admin_disks *q)
{
    struct list_job *j = mem_zalloc(sizeof(*j));
    j->job.run = list_run;
    j->job.done = list_done;
    j->q = q;
    node_job_start(node, &j->job);
}
