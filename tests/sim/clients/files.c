#include "tests/sim/clients/files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "tests/sim/checks/checks.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum {
    CLIENTS = 6,
    NAMES = 3, /* of each client, in the root folder */
    REPLY_BYTES = 16 << 10,
    PATIENCE_MS = 400, /* for an answer, then it may ask again */
    CALL_LIMIT_S = 1000,
    ATIME_MAX = 1000000000, /* what is above it was there in the beginning */
};

struct asker;

/* A request on its way. It may outlive the client's interest. */
struct ask {
    struct list link;
    struct asker *asker;
    uint32_t node;
    struct volume_call call;
    uint8_t bytes[FS_REQUEST_MAX], reply[REPLY_BYTES];
};

struct asker {
    struct files *files;
    uint32_t number, node;
    uint64_t id;             /* of what it wants; one thing at a time */
    bool wants;              /* an answer */
    const struct ask *asked; /* where it waits for one; NULL: it is to be asked */
    enum fs_op op;
    uint32_t from, to;     /* names */
    uint64_t found[NAMES]; /* the folder's number; 0: there is none */
    uint64_t value, call_ns, asked_ns, next_ns;
    uint32_t looked; /* behind files_stop() */
};

struct files {
    struct run *run;
    struct prng prng;
    bool stopping;
    uint32_t volume;
    uint64_t value_last;
    struct history atime;
    struct asker all[CLIENTS];
    struct list asks;
};

/* ---- What an answer must say ---- */

static void expect(struct asker *a, int status, int wanted)
{
    if (status != wanted)
        run_fail(a->files->run, "client %u of files: operation %u of name %u answers %d, not %d",
                 a->number, a->op, a->from, status, wanted);
}

static void take_attribute(struct asker *a, const struct fs_reply *r)
{
    bool write = a->op == FS_SETATTR;
    uint64_t found = (uint64_t)r->attr.atime_ns;

    expect(a, r->status, 0);
    history_add(&a->files->atime, &(const struct history_op){
                                      .write = write,
                                      .worker = a->number,
                                      .value = write               ? a->value
                                               : found < ATIME_MAX ? found
                                                                   : 0,
                                      .call_ns = a->call_ns,
                                      .answer_ns = sim_now(a->files->run->sim),
                                  });
}

static void take_rename(struct asker *a, const struct fs_reply *r)
{
    uint64_t file = a->found[a->from];

    expect(a, r->status, file != 0 ? 0 : -ENOENT);
    if (file == 0)
        return;
    a->found[a->from] = 0;
    a->found[a->to] = file;
}

static void take_lookup(struct asker *a, const struct fs_reply *r)
{
    uint64_t file = a->found[a->from];

    expect(a, r->status, file != 0 ? 0 : -ENOENT);
    if (r->status == 0 && r->attr.file != file)
        run_fail(a->files->run, "client %u of files: name %u is file %llu, not %llu", a->number,
                 a->from, (unsigned long long)r->attr.file, (unsigned long long)file);
}

static void take_reply(struct asker *a, const struct fs_reply *r)
{
    bool is_there = a->found[a->from] != 0;

    switch ((int)a->op) {
    case FS_MKDIR:
        expect(a, r->status, is_there ? -EEXIST : 0);
        if (!is_there)
            a->found[a->from] = r->attr.file;
        return;
    case FS_RMDIR:
        expect(a, r->status, is_there ? 0 : -ENOENT);
        a->found[a->from] = 0;
        return;
    case FS_RENAME:
        take_rename(a, r);
        return;
    case FS_LOOKUP:
        take_lookup(a, r);
        return;
    case FS_CHECK:
        if (r->status != 0 || r->text.len != 0)
            run_fail(a->files->run, "the volume does not fit together: %d %.*s", r->status,
                     (int)r->text.len, (const char *)r->text.base);
        return;
    default:
        take_attribute(a, r);
        return;
    }
}

/* ---- Asking ---- */

static bool changes(enum fs_op op)
{
    return op == FS_MKDIR || op == FS_RMDIR || op == FS_RENAME || op == FS_SETATTR;
}

static void ask_on_done(struct volume_call *call)
{
    struct ask *k = container_of(call, struct ask, call);
    struct asker *a = k->asker;
    struct files *f = a->files;
    struct fs_reply r = {.status = 0};

    if (a->asked == k) {
        a->asked = NULL;
        a->next_ns = sim_now(f->run->sim) + prng_below(&f->prng, 400) * NS_PER_MS;
        if (call->result != 0 ||
            fs_reply_decode((struct slice){k->reply, call->reply_len}, &r) != 0) {
            run_fail(f->run, "client %u of files: operation %u ends with %d", a->number, a->op,
                     call->result);
        } else if (r.status == -ENOSPC) { /* again, as something new */
            checks_see_answer(f->run, r.status, a->call_ns, "a client of files");
        } else {
            take_reply(a, &r);
            a->looked += f->stopping;
        }
        a->wants = false;
        f->run->result->file_ops++;
    }
    list_remove(&k->link);
    free(k);
}

static void ask_start(struct asker *a)
{
    struct cluster_node *n = &a->files->run->cluster.nodes[a->node];
    struct ask *k = mem_zalloc(sizeof(*k));
    char from[16], to[16];
    struct fs_request q = {.op = a->op, .file = FS_ROOT};

    snprintf(from, sizeof(from), "%u.%u", a->number, a->from);
    snprintf(to, sizeof(to), "%u.%u", a->number, a->to);
    if (a->op == FS_SETATTR) {
        q.set_mask = FS_SET_ATIME;
        q.set.atime_ns = (int64_t)a->value;
    } else if (a->op != FS_GETATTR && a->op != FS_CHECK) {
        q.name = (struct slice){from, strlen(from)};
    }
    if (a->op == FS_RENAME) {
        q.to_folder = FS_ROOT;
        q.to_name = (struct slice){to, strlen(to)};
    }
    k->asker = a;
    k->node = a->node;
    k->call = (struct volume_call){
        .volume = a->files->volume,
        .request = {k->bytes, fs_request_encode(&q, k->bytes, sizeof(k->bytes))},
        .changes = changes(a->op),
        .client = changes(a->op) ? 1 + a->number : 0,
        .id = changes(a->op) ? a->id : 0,
        .reply = k->reply,
        .reply_size = sizeof(k->reply),
        .deadline_ns = loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = ask_on_done,
    };
    check(k->call.request.len > 0);
    list_init(&k->link);
    list_push(&a->files->asks, &k->link);
    a->asked = k;
    a->asked_ns = sim_now(a->files->run->sim);
    volume_call_start(n->volumes, &k->call);
}

static void asker_choose(struct asker *a)
{
    static const enum fs_op ops[] = {FS_MKDIR,  FS_MKDIR,   FS_RMDIR,   FS_RENAME,
                                     FS_LOOKUP, FS_SETATTR, FS_GETATTR, FS_GETATTR};
    struct files *f = a->files;

    a->from = (uint32_t)prng_below(&f->prng, NAMES);
    a->to = (uint32_t)prng_below(&f->prng, NAMES);
    a->op = ops[prng_below(&f->prng, COUNT_OF(ops))];
    if (f->stopping) {
        a->from = a->looked % NAMES;
        a->op = a->looked < NAMES ? FS_LOOKUP : FS_CHECK;
    }
    a->value = a->op == FS_SETATTR ? ++f->value_last : 0;
    a->id++;
    a->wants = true;
    a->call_ns = sim_now(f->run->sim);
}

/* ---- Time ---- */

/* One of them looks at everything too. */
static bool asker_has_seen_all(const struct asker *a)
{
    return a->looked >= NAMES + (a->number == 0);
}

static bool gateway_serves(const struct files *f, uint32_t node)
{
    const struct cluster_node *n = &f->run->cluster.nodes[node];
    const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;

    return map != NULL && map_volume(map, f->volume) != NULL;
}

static void asker_step(struct asker *a, uint64_t now)
{
    struct files *f = a->files;

    if (a->asked != NULL && now > a->asked_ns + PATIENCE_MS * NS_PER_MS &&
        prng_chance(&f->prng, 1, 20)) {
        MARK(request_of_a_file_is_asked_again);
        a->asked = NULL;
        a->node = (a->node + (uint32_t)prng_below(&f->prng, CLUSTER_FOUNDERS)) % CLUSTER_FOUNDERS;
    }
    if (a->asked != NULL || (!a->wants && (f->stopping ? asker_has_seen_all(a) : now < a->next_ns)))
        return;
    if (!gateway_serves(f, a->node)) {
        a->node = (a->node + 1) % CLUSTER_FOUNDERS;
        return;
    }
    if (!a->wants)
        asker_choose(a);
    ask_start(a);
}

void files_step(struct files *f)
{
    for (uint32_t i = 0; f != NULL && f->volume != 0 && i < CLIENTS; i++)
        asker_step(&f->all[i], sim_now(f->run->sim));
}

void files_lost(struct files *f, uint32_t node)
{
    struct list *next;

    if (f == NULL)
        return;
    for (struct list *pos = f->asks.next; pos != &f->asks; pos = next) {
        struct ask *k = container_of(pos, struct ask, link);
        struct asker *a = k->asker;
        next = pos->next;
        if (k->node != node)
            continue;
        if (a->asked == k) {
            a->asked = NULL;
            a->node = (node + 1 + (uint32_t)prng_below(&f->prng, CLUSTER_FOUNDERS - 1)) %
                      CLUSTER_FOUNDERS;
        }
        list_remove(pos);
        free(k);
    }
}

void files_stop(struct files *f)
{
    if (f != NULL)
        f->stopping = true;
}

bool files_idle(const struct files *f)
{
    for (uint32_t i = 0; f != NULL && i < CLIENTS; i++) {
        if (f->all[i].wants || !asker_has_seen_all(&f->all[i]))
            return false;
    }
    return f == NULL || list_empty(&f->asks);
}

void files_check(struct files *f)
{
    uint64_t a, b;
    const char *why = f != NULL ? history_check(&f->atime, &a, &b) : NULL;

    if (why != NULL)
        run_fail(f->run, "an attribute of a folder: %s (%llu, %llu)", why, (unsigned long long)a,
                 (unsigned long long)b);
}

/* ---- All of them ---- */

struct files *files_create(struct run *r)
{
    struct files *f = mem_zalloc(sizeof(*f));

    f->run = r;
    prng_init(&f->prng, mix64(r->result->seed ^ 0x66696c6573ull));
    history_init(&f->atime);
    list_init(&f->asks);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        f->all[i].files = f;
        f->all[i].number = i;
        f->all[i].node = i % CLUSTER_FOUNDERS;
    }
    return f;
}

bool files_setup(struct files *f, uint32_t pool)
{
    struct meta_result result;
    struct meta_command volume = {
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = "home", .kind = MAP_VOLUME_FILES, .pool = pool}};

    if (f == NULL)
        return true;
    bool made = cluster_command(&f->run->cluster, 0, &volume, &result);
    f->volume = (uint32_t)result.id;
    return made;
}

void files_free(struct files *f)
{
    if (f == NULL)
        return;
    check(list_empty(&f->asks));
    history_deinit(&f->atime);
    free(f);
}
