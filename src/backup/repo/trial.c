#include "backup/repo/trial.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repo/internal.h"
#include "backup/target/internal.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

#define SCRATCH_PREFIX "skerry-trial-"

enum {
    SCRATCH_SIZE = 4096,
    FOUND_MAX = 32,   /* versions of scratch files that one trial deals with */
    ORPHAN_S = 3600,  /* another caller's scratch file of this age belongs to no running trial */
    LOCK_S = 5,       /* locks end on a whole second, and must still lie ahead when they arrive */
    SKEW_S_MAX = 900, /* S3 refuses signatures from a clock that is further off */
    UNLOCK_TRIES = 2 * LOCK_S,
};

/* One version of a file, as it was listed. */
struct found {
    char name[BACKUP_FILE_SIZE];
    char version[BACKUP_VERSION_SIZE];
    int64_t written_s;
};

struct trying {
    struct backup_trial *trial;
    struct backup_target *target;
    struct problem error; /* of the last call that failed */
    int64_t skew_s;       /* the target's clock less this machine's */
    bool knows_skew;      /* only a freshly written file shows that clock */

    bool has_marker, has_marker_copy;

    /* The scratch files in the last listing: the versions of `wanted`, or any if that is NULL. */
    const char *wanted;
    struct found found[FOUND_MAX];
    size_t found_count;

    uint8_t pattern[SCRATCH_SIZE]; /* what scratch files are written with */
    uint8_t whole[SCRATCH_SIZE];   /* what read_whole() has read last */
    size_t whole_len;
};

/* ---- Flaws. These return false, for `return`. ---- */

static bool note(struct trying *y, enum backup_flaw flaw)
{
    if ((y->trial->flaws & 1u << flaw) == 0)
        y->trial->errors[flaw] = y->error;
    y->trial->flaws |= 1u << flaw;
    return false;
}

/* Blames the step that has failed, unless the error is about the target as a whole. */
static bool note_error(struct trying *y, enum backup_flaw step)
{
    if (backup_error_is(&y->error, BACKUP_UNREACHABLE))
        return note(y, BACKUP_FLAW_UNREACHABLE);
    if (backup_error_is(&y->error, BACKUP_NO_REPOSITORY))
        return note(y, BACKUP_FLAW_NO_REPOSITORY);
    return note(y, backup_error_is(&y->error, BACKUP_FULL) ? BACKUP_FLAW_FULL : step);
}

/* The target has reported success, but the result is wrong. */
static bool note_result(struct trying *y, enum backup_flaw flaw, const char *name, const char *what)
{
    backup_fail(&y->error, BACKUP_REFUSED, "%s in %.200s %s", name, y->target->url, what);
    return note(y, flaw);
}

/* ---- Listing ---- */

static int collect(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct trying *y = arg;

    (void)p;
    y->has_marker |= strcmp(object->name, MARKER_NAME) == 0;
    y->has_marker_copy |= strcmp(object->name, MARKER_COPY_NAME) == 0;
    if (strncmp(object->name, SCRATCH_PREFIX, strlen(SCRATCH_PREFIX)) != 0 ||
        (y->wanted != NULL && strcmp(object->name, y->wanted) != 0) || y->found_count == FOUND_MAX)
        return 0;
    struct found *f = &y->found[y->found_count++];
    check(str_copy(f->name, sizeof(f->name), object->name));
    check(str_copy(f->version, sizeof(f->version), object->version));
    f->written_s = object->written_s;
    return 0;
}

static bool list(struct trying *y, const char *prefix)
{
    const struct backup_listing listing = {.prefix = prefix, .each = collect, .arg = y};

    y->found_count = 0;
    return backup_target_list(y->target, &listing, &y->error) == 0 ||
           note_error(y, BACKUP_FLAW_LIST);
}

/* A key that may not delete leaves any number of other callers' scratch files. */
static bool list_scratch(struct trying *y, const char *wanted)
{
    y->wanted = wanted;
    return list(y, SCRATCH_PREFIX);
}

static const struct found *find(const struct trying *y, const char *name)
{
    for (size_t i = 0; i < y->found_count; i++) {
        if (strcmp(y->found[i].name, name) == 0)
            return &y->found[i];
    }
    return NULL;
}

/* Listing the marker's copy also tries a folder, which may have other permissions than the top. */
static bool find_repository(struct trying *y)
{
    if (!list(y, MARKER_COPY_NAME) || !list(y, MARKER_NAME))
        return false;
    if (y->trial->writes && backup_target_is_own(y->target))
        note_result(y, BACKUP_FLAW_OWN_BUCKET, "the repository",
                    "would be lost with the cluster, and each run would back up the one before");
    return y->has_marker || y->has_marker_copy || y->trial->is_new ||
           note_result(y, BACKUP_FLAW_NO_REPOSITORY, MARKER_NAME, "is missing");
}

/* ---- Reading ---- */

static int read_whole(struct trying *y, const char *name)
{
    struct backup_range range = {.name = name, .len = sizeof(y->whole), .buf = y->whole};
    const int result = backup_target_get(y->target, &range, &y->error);

    y->whole_len = range.received;
    return result;
}

/* Reads the middle third of the file that read_whole() has just read, and compares the two. */
static bool read_middle(struct trying *y, const char *name, const char *version,
                        enum backup_flaw flaw)
{
    uint8_t part[SCRATCH_SIZE];
    const size_t third = y->whole_len / 3;
    struct backup_range range = {
        .name = name, .version = version, .offset = third, .len = third, .buf = part};

    if (third == 0)
        return true;
    if (backup_target_get(y->target, &range, &y->error) < 0)
        return note(y, flaw);
    return (range.received == third && memcmp(part, y->whole + third, third) == 0) ||
           note_result(y, flaw, name, "was read with the wrong bytes");
}

/* Damage to the marker is no flaw of the target: whoever opens the repository deals with it. */
static void read_marker(struct trying *y)
{
    if (read_whole(y, MARKER_NAME) == 0)
        read_middle(y, MARKER_NAME, NULL, BACKUP_FLAW_READ_RANGE);
    else if (!backup_error_is_loss(&y->error))
        note_error(y, BACKUP_FLAW_READ);
}

static void read_missing(struct trying *y)
{
    struct backup_range range = {.name = SCRATCH_PREFIX "missing", .len = 1, .buf = y->whole};

    if (backup_target_get(y->target, &range, &y->error) == 0)
        note_result(y, BACKUP_FLAW_READ_MISSING, range.name, "was read, but does not exist");
    else if (!backup_error_is(&y->error, BACKUP_MISSING) || range.was_refused)
        note(y, BACKUP_FLAW_READ_MISSING);
}

static bool reads_as_written(struct trying *y, const char *name, enum backup_flaw flaw)
{
    if (read_whole(y, name) < 0)
        return note_error(y, flaw);
    return (y->whole_len == SCRATCH_SIZE && memcmp(y->whole, y->pattern, SCRATCH_SIZE) == 0) ||
           note_result(y, flaw, name, "no longer has the bytes that were written");
}

/* ---- Scratch files ---- */

/* Deletes every version of the file that the last listing had, and lists it again. */
static bool remove_listed(struct trying *y, const char *name)
{
    for (const struct found *f = y->found; f < y->found + y->found_count; f++) {
        if (strcmp(f->name, name) == 0 &&
            backup_target_remove(y->target, name, f->version, &y->error) < 0)
            return false;
    }
    if (!list_scratch(y, name))
        return false;
    if (find(y, name) == NULL)
        return true;
    backup_fail(&y->error, BACKUP_REFUSED, "%s in %.200s is still listed after its deletion", name,
                y->target->url);
    return false;
}

/*
 * Writes a scratch file, unless an earlier trial's cannot be deleted. Returns the file in the last
 * listing, or NULL after noting a flaw.
 */
static const struct found *scratch_make(struct trying *y, const char *name, int64_t lock_until_s,
                                        bool *is_fresh)
{
    const struct slice data = {y->pattern, SCRATCH_SIZE};

    if (!list_scratch(y, name))
        return NULL;
    *is_fresh = find(y, name) == NULL || remove_listed(y, name);
    if (!*is_fresh)
        return find(y, name);
    if (backup_target_put(y->target, name, data, lock_until_s, &y->error) < 0) {
        note_error(y, lock_until_s != 0 ? BACKUP_FLAW_LOCK : BACKUP_FLAW_WRITE);
        return NULL;
    }
    if (list_scratch(y, name) && find(y, name) == NULL)
        note_result(y, BACKUP_FLAW_LIST, name, "was written, but is not listed");
    return find(y, name);
}

/* Removes what killed trials and removed nodes have left. `now_s` is by the target's clock. */
static void remove_orphans(struct trying *y, int64_t now_s)
{
    if (!list_scratch(y, NULL))
        return;
    for (const struct found *f = y->found; f < y->found + y->found_count; f++) {
        if (f->written_s < now_s - ORPHAN_S &&
            backup_target_remove(y->target, f->name, f->version, &y->error) < 0)
            return;
    }
}

/* Returns whether there was a scratch file to work on. */
static bool try_writing(struct trying *y)
{
    char name[BACKUP_FILE_SIZE];
    bool is_fresh;

    snprintf(name, sizeof(name), SCRATCH_PREFIX "%s", y->trial->caller);
    const struct found *f = scratch_make(y, name, 0, &is_fresh);
    if (f == NULL)
        return false;
    const int64_t written_s = f->written_s, skew_s = written_s - time(NULL);
    y->knows_skew = is_fresh && llabs(skew_s) <= SKEW_S_MAX;
    y->skew_s = y->knows_skew ? skew_s : 0;
    if (reads_as_written(y, name, BACKUP_FLAW_READ) &&
        read_middle(y, name, NULL, BACKUP_FLAW_READ_RANGE) && f->version[0] != '\0')
        read_middle(y, name, f->version, BACKUP_FLAW_READ_VERSION);
    if (remove_listed(y, name))
        remove_orphans(y, written_s);
    else
        note(y, BACKUP_FLAW_DELETE);
    return true;
}

/* ---- Locks ---- */

static int64_t lock_end_s(const struct trying *y)
{
    return time(NULL) + y->skew_s + LOCK_S;
}

static bool lock_is_there(struct trying *y, const struct found *f, int64_t until_s)
{
    int64_t read_s;

    if (backup_target_read_lock(y->target, f->name, f->version, &read_s, &y->error) < 0)
        return note_error(y, BACKUP_FLAW_LOCK);
    if (read_s == BACKUP_LOCK_HIDDEN)
        note_result(y, BACKUP_FLAW_READ_LOCK, f->name, "has a lock that the key may not read");
    return read_s == BACKUP_LOCK_HIDDEN || read_s >= until_s ||
           note_result(y, BACKUP_FLAW_LOCK, f->name, "was not locked, although it was accepted");
}

static void extend_lock(struct trying *y, const struct found *f)
{
    const int64_t until_s = lock_end_s(y) + 1;

    if (backup_target_lock(y->target, f->name, f->version, until_s, &y->error) < 0)
        note_error(y, BACKUP_FLAW_LOCK);
    else if (reads_as_written(y, f->name, BACKUP_FLAW_LOCK))
        lock_is_there(y, f, until_s);
}

/* Runs lock files in two ways: as they write them, and later by extending the lock. */
static void try_locking(struct trying *y)
{
    const bool may_delete = (y->trial->flaws & 1u << BACKUP_FLAW_DELETE) == 0;
    const int64_t until_s = lock_end_s(y);
    char name[BACKUP_FILE_SIZE];
    bool is_fresh;

    snprintf(name, sizeof(name), SCRATCH_PREFIX "%s.locked", y->trial->caller);
    const struct found *f = scratch_make(y, name, until_s, &is_fresh);
    if (f == NULL)
        return;
    if (!is_fresh || lock_is_there(y, f, until_s))
        extend_lock(y, f);
    for (int tries = 0; may_delete && tries < UNLOCK_TRIES && !remove_listed(y, name); tries++) {
        if (!backup_error_is(&y->error, BACKUP_REFUSED) || !target_sleep(y->target, 1000))
            return;
    }
}

/* A target whose clock is ahead refuses a short lock, since that has ended already. If the key may not
 * delete the scratch file anyway, a longer lock costs nothing. */
static void try_locking_despite_skew(struct trying *y)
{
    const uint32_t flaws = y->trial->flaws;

    try_locking(y);
    if (y->knows_skew || (flaws & 1u << BACKUP_FLAW_DELETE) == 0 ||
        (y->trial->flaws & 1u << BACKUP_FLAW_LOCK) == 0)
        return;
    y->trial->flaws = flaws;
    y->skew_s = SKEW_S_MAX;
    try_locking(y);
}

/* ---- The trial ---- */

static int try_target(struct backup_target *t, void *arg, struct problem *p)
{
    struct trying *y = arg;

    y->target = t;
    if (y->trial->is_new && backup_target_prepare(t, p) < 0)
        return -1;
    if (!find_repository(y))
        return 0;
    if (y->has_marker)
        read_marker(y);
    read_missing(y);
    if (y->trial->writes && try_writing(y) && y->trial->locks)
        try_locking_despite_skew(y);
    return 0;
}

int backup_trial_run(const struct backup_repo_config *config, struct backup_trial *trial,
                     struct problem *p)
{
    struct trying *y = mem_zalloc(sizeof(*y));
    struct storage storage;

    y->trial = trial;
    trial->flaws = 0;
    for (uint32_t at = 0; at < SCRATCH_SIZE; at += 4)
        put_u32(y->pattern + at, at * 2654435761u); /* No two ranges are alike. */
    const int result =
        storage_init(&storage, config, p) < 0 ? -1 : storage_do(&storage, try_target, y, p);
    storage_deinit(&storage);
    free(y);
    return result;
}
