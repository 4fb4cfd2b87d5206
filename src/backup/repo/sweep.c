#include "backup/repo/sweep.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { SLOTS = 2 * BACKUP_CALLS_MAX }; /* so that one slow request does not leave threads idle */

struct slot {
    struct storage_call call;
    const struct sweep *sweep;
    struct backup_listed file;
    char name[BACKUP_FILE_SIZE], version[BACKUP_VERSION_SIZE];
};

struct sweeping {
    struct storage *storage;
    const struct stored_files *files; /* NULL: it lists the target */
    const struct sweep *sweep;
    struct slot slots[SLOTS];
    uint64_t started, retired;
    bool is_stopped, has_failed;
    struct problem failure; /* the first */
};

static int request(struct backup_target *t, void *arg, struct problem *p)
{
    const struct slot *slot = arg;

    return slot->sweep->request(t, slot->sweep->arg, &slot->file, p);
}

static void retire_oldest(struct sweeping *w)
{
    struct slot *slot = &w->slots[w->retired++ % SLOTS];
    struct problem problem;
    const int result = storage_join(w->storage, &slot->call, &problem);

    if (w->sweep->ended(w->sweep->arg, &slot->file, result < 0 ? &problem : NULL) || w->has_failed)
        return;
    check(result < 0);
    w->has_failed = true;
    w->failure = problem;
}

static int on_file(void *arg, const struct backup_listed *file, struct problem *p)
{
    struct sweeping *w = arg;

    if (w->started - w->retired == SLOTS)
        retire_oldest(w);
    const enum sweep_choice choice =
        w->has_failed ? SWEEP_STOP : w->sweep->choose(w->sweep->arg, file);
    w->is_stopped = choice == SWEEP_STOP;
    if (w->is_stopped)
        return problem_set(p, PROBLEM_INTERRUPTED, "interrupted", "interrupted");
    if (choice == SWEEP_SKIP)
        return 0;
    struct slot *slot = &w->slots[w->started++ % SLOTS];
    check(str_copy(slot->name, sizeof(slot->name), file->name) &&
          str_copy(slot->version, sizeof(slot->version), file->version));
    slot->file = *file;
    slot->file.name = slot->name;
    slot->file.version = slot->version;
    slot->sweep = w->sweep;
    slot->call = (struct storage_call){.run = request, .arg = slot};
    storage_start(w->storage, &slot->call);
    return 0;
}

static int replay(struct sweeping *w, struct problem *p)
{
    for (size_t i = 0; i < w->files->count; i++) {
        const struct stored_file *f = &w->files->at[i];
        if (on_file(w, &(struct backup_listed){f->name, f->version, f->size, f->written_s}, p) < 0)
            return -1;
    }
    return 0;
}

static int list_and_retire(struct backup_target *t, void *arg, struct problem *p)
{
    struct sweeping *w = arg;
    const struct backup_listing listing = {
        .prefix = w->sweep->prefix, .after = w->sweep->after, .each = on_file, .arg = w};
    const int result = w->files != NULL ? replay(w, p) : backup_target_list(t, &listing, p);

    while (w->retired < w->started)
        retire_oldest(w);
    if (!w->has_failed)
        return w->is_stopped ? 0 : result;
    *p = w->failure;
    return -1;
}

int sweep_files(struct storage *s, const struct sweep *sweep, const struct stored_files *files,
                struct problem *p)
{
    struct sweeping *w = mem_zalloc(sizeof(*w));

    w->storage = s;
    w->files = files;
    w->sweep = sweep;
    const int result = storage_do(s, list_and_retire, w, p);
    free(w);
    return result;
}

int sweep_run(struct storage *s, const struct sweep *sweep, struct problem *p)
{
    return sweep_files(s, sweep, NULL, p);
}
