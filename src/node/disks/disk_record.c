#include "node/disks/disk_record.h"

#include <string.h>

#include "base/text.h"
#include "io/wait.h"
#include "node/internal.h"

enum { WORKED_SLACK_MS = 24 * 3600 * 1000, RETRY_MS = 1000, AWAIT_MS = 3000, AWAIT_POLL_MS = 5 };

static_assert((int)META_DISKS_MAX == (int)NODE_OSDS_MAX, "one command has all disks of a node");
static_assert((int)MAP_DISK_KEY_MAX == (int)KEK_NAME_MAX, "a record has the whole name");

/* ---- Notes ---- */

/* Of a long text, keeps the end, which tells disks apart. */
static void copy_printable(char *dst, size_t dst_size, const char *text)
{
    const size_t len = strlen(text), skip = len < dst_size ? 0 : len + 1 - dst_size;

    memcpy(dst, text + skip, len + 1 - skip);
    if (skip > 0)
        memset(dst, '.', 3);
    for (char *c = dst; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~')
            *c = '?';
    }
}

void node_disk_note(struct node_osd *o, bool key_works)
{
    struct disk_note note = {.slots = o->keys.slots};
    struct map_disk *d = &note.disk;

    copy_printable(d->path, sizeof(d->path), o->path);
    copy_printable(d->model, sizeof(d->model), o->label.model);
    copy_printable(d->serial, sizeof(d->serial), o->label.serial);
    copy_printable(d->key_name, sizeof(d->key_name), note.slots.kek_name);
    d->key_fails = !key_works;
    if (key_works && key_slots_are_used(&note.slots))
        d->key_worked_ms = loop_wall_ms(o->loop->thread.loop);
    pthread_mutex_lock(&o->node->disk_records.lock);
    o->note = note;
    pthread_mutex_unlock(&o->node->disk_records.lock);
}

void node_disk_note_clear(struct node_osd *o)
{
    pthread_mutex_lock(&o->node->disk_records.lock);
    memset(&o->note, 0, sizeof(o->note));
    pthread_mutex_unlock(&o->node->disk_records.lock);
}

void node_disk_note_get(struct node_osd *o, struct disk_note *out)
{
    pthread_mutex_lock(&o->node->disk_records.lock);
    *out = o->note;
    pthread_mutex_unlock(&o->node->disk_records.lock);
}

bool node_disk_note_trial(struct node_osd *o, const struct key_slots *slots, bool key_works)
{
    struct map_disk *d = &o->note.disk;
    bool has_changed = false;

    pthread_mutex_lock(&o->node->disk_records.lock);
    /* Each wrapping of the key has a new random salt, so equal salts mean the same slots. */
    if (memcmp(o->note.slots.salt, slots->salt, sizeof(slots->salt)) == 0) {
        has_changed = d->key_fails == key_works;
        d->key_fails = !key_works;
        if (key_works)
            d->key_worked_ms = loop_wall_ms(o->node->control.loop);
    }
    pthread_mutex_unlock(&o->node->disk_records.lock);
    return has_changed;
}

/* ---- Records ---- */

/* A disk that has not been read since the node started keeps its record. */
static struct map_disk wanted_record(struct node *n, const struct map_osd *row)
{
    struct node_osd *o = node_osd_find(n, row->id);
    struct disk_note note = {0};

    if (o != NULL)
        node_disk_note_get(o, &note);
    struct map_disk d = map_disk_is_recorded(&note.disk) ? note.disk : row->disk;
    if (d.key_worked_ms == 0 && strcmp(d.key_name, row->disk.key_name) == 0)
        d.key_worked_ms = row->disk.key_worked_ms;
    d.is_locked = o != NULL && o->is_locked;
    return d;
}

static bool is_outdated(const struct map_disk *record, const struct map_disk *wanted)
{
    return strcmp(record->path, wanted->path) != 0 || strcmp(record->model, wanted->model) != 0 ||
           strcmp(record->serial, wanted->serial) != 0 ||
           strcmp(record->key_name, wanted->key_name) != 0 ||
           record->key_fails != wanted->key_fails || record->is_locked != wanted->is_locked ||
           wanted->key_worked_ms >= record->key_worked_ms + WORKED_SLACK_MS ||
           record->key_worked_ms >= wanted->key_worked_ms + WORKED_SLACK_MS; /* a clock was wrong */
}

/* Fills r->items with the outdated records, and with those that only their time would update.
 * Returns their number, or 0 if none is outdated. */
static uint32_t collect_records(struct node *n, const struct map *m)
{
    struct disk_records *r = &n->disk_records;
    uint32_t count = 0;
    bool is_due = false;

    for (uint32_t i = 0; i < m->osds_count && count < META_DISKS_MAX; i++) {
        const struct map_osd *row = &m->osds[i];
        struct map_disk *d = &r->wanted[count];
        if (row->node != n->identity.node)
            continue;
        *d = wanted_record(n, row);
        if (!map_disk_is_recorded(d))
            continue;
        if (is_outdated(&row->disk, d))
            is_due = true;
        else if (d->key_worked_ms == row->disk.key_worked_ms)
            continue;
        r->items[count++] = (struct meta_disk){.osd = row->id,
                                               .path = d->path,
                                               .model = d->model,
                                               .serial = d->serial,
                                               .key_name = d->key_name,
                                               .key_worked_ms = d->key_worked_ms,
                                               .key_fails = d->key_fails,
                                               .is_locked = d->is_locked};
    }
    return is_due ? count : 0;
}

static void records_on_written(struct meta_call *call)
{
    struct disk_records *r = container_of(call, struct disk_records, call);

    r->is_writing = false;
    if (call->result.code != 0)
        r->retry_ns = loop_now(call->loop) + RETRY_MS * NS_PER_MS;
}

bool node_disk_records_sync(struct node *n)
{
    struct disk_records *r = &n->disk_records;
    struct meta_access *access = meta_access(n->meta);
    const struct map *m = meta_map(n->meta);
    const uint64_t now = loop_now(n->control.loop);

    if (m == NULL)
        return true;
    /* Compare only with a map that includes this start of the node, and our last write. */
    if (r->is_writing || now < r->retry_ns || !meta_map_shows_start(n->meta, m) ||
        (r->call.result.code == 0 && m->revision < r->call.result.revision))
        return false;
    const uint32_t count = collect_records(n, m);
    if (count == 0)
        return true;
    r->is_writing = true;
    r->call = (struct meta_call){
        .loop = n->control.loop,
        .command = {.kind = META_DISKS_RECORD, .disks_record = {n->identity.node, r->items, count}},
        .deadline_ns = now + NODE_COMMAND_MS * NS_PER_MS,
        .done = records_on_written};
    access->submit(access, &r->call);
    return false;
}

static int sync_on_control(void *node)
{
    return node_disk_records_sync(node);
}

void node_disk_records_await(struct node *n)
{
    const struct poller poller = poller_start(AWAIT_POLL_MS, AWAIT_MS);

    while (!node_thread_call(&n->control, sync_on_control, n) && poller_wait(&poller))
        continue;
}
