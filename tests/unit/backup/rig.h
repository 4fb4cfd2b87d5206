/*
 * A repository in memory, with tiny packs and pages, and a model of an object. The model has a seed for
 * each of a few hundred keys, in several files. Each point carries its model, so any point that is found
 * can be checked.
 *
 * Failures are check()s, because some of this runs on the repository's other threads.
 */

#ifndef TESTS_BACKUP_RIG_H
#define TESTS_BACKUP_RIG_H

#include <stdio.h>

#include "backup/repo/read.h"
#include "backup/repo/verify.h"
#include "backup/repo/writer.h"
#include "base/prng.h"
#include "tests/unit/backup/memory_target.h"

#define must(call)                                                      \
    do {                                                                \
        struct problem p;                                               \
        if ((call) < 0) {                                               \
            fprintf(stderr, "%s: %s (%s)\n", p.code, p.message, p.why); \
            never(#call);                                               \
        }                                                               \
    } while (0)

enum { SLOTS = 384, SLOTS_IN_FILE = 64, SEED_LOST = 0xffff };

/* ---- The model ---- */

struct model {
    uint16_t seeds[SLOTS]; /* 0: zeros */
};

static inline uint64_t slot_key(size_t slot)
{
    return slot < SLOTS
               ? (uint64_t)(slot / SLOTS_IN_FILE) << BACKUP_FILE_SHIFT | slot % SLOTS_IN_FILE * 2
               : BACKUP_KEY_END;
}

/* The first slot from this key on. */
static inline size_t key_slot(uint64_t key)
{
    size_t low = 0, high = SLOTS;

    while (low < high) {
        if (slot_key((low + high) / 2) < key)
            low = (low + high) / 2 + 1;
        else
            high = (low + high) / 2;
    }
    return low;
}

/* Incompressible bytes that begin with their seed. Returns the length. */
static inline size_t seed_data(uint16_t seed, uint8_t *data)
{
    const size_t len = seed == 0 ? 0 : 1000 + (size_t)seed % 64 * 8;

    for (size_t at = 0; at < len; at += 8)
        put_u64(data + at, mix64((uint64_t)seed << 16 | at) | UINT64_C(1) << 56);
    if (len > 0)
        put_u16(data, seed);
    return len;
}

static inline void model_change(struct model *m, struct prng *prng, size_t count)
{
    while (count-- > 0)
        m->seeds[prng_below(prng, SLOTS)] = (uint16_t)(1 + prng_below(prng, SEED_LOST - 1));
}

static inline json_t *model_to_json(const struct model *m)
{
    char hex[2 * sizeof(*m) + 1];

    hex_encode(m, sizeof(*m), hex, sizeof(hex));
    return json_string(hex);
}

/* All zeros for NULL. */
static inline struct model model_of(const struct backup_object *object)
{
    struct model m = {0};

    check(object == NULL || hex_decode(json_string_value(object->description.info), &m, sizeof(m)));
    return m;
}

static inline bool model_equals(const struct model *a, const struct model *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

/* ---- Reading into a model ---- */

struct applier {
    struct model model;
    uint64_t next_key;
    size_t chunks, lost; /* delivered */
};

static inline int applier_take(void *arg, const struct backup_change *change, struct problem *p)
{
    struct applier *a = arg;
    uint8_t expected[2048];

    (void)p;
    check(change->key >= a->next_key && change->end > change->key);
    a->next_key = change->end;
    if (change->kind == BACKUP_DATA) {
        check(slot_key(key_slot(change->key)) == change->key && change->end == change->key + 1);
        a->chunks++;
        if (change->data == NULL)
            return 0;
        check(seed_data(get_u16(change->data), expected) == change->len);
        check(memcmp(change->data, expected, change->len) == 0);
        check(change->data[change->len] == 0 && change->data[BACKUP_CHUNK - 1] == 0);
        a->model.seeds[key_slot(change->key)] = get_u16(change->data);
        return 0;
    }
    a->lost += change->kind == BACKUP_LOST;
    check(change->kind == BACKUP_LOST ||
          change->key >> BACKUP_FILE_SHIFT == (change->end - 1) >> BACKUP_FILE_SHIFT);
    for (size_t slot = key_slot(change->key); slot_key(slot) < change->end; slot++)
        a->model.seeds[slot] = change->kind == BACKUP_LOST ? SEED_LOST : 0;
    return 0;
}

static inline struct backup_sink applier_sink(struct applier *a)
{
    return (struct backup_sink){.take = applier_take, .arg = a};
}

static inline void check_object(struct backup_repo *r, const struct backup_object *object)
{
    const struct model expected = model_of(object);
    struct applier a = {0};
    const struct backup_sink sink = applier_sink(&a);

    must(backup_read(r, &object->index, NULL, 0, BACKUP_KEY_END, &sink, &p));
    check(model_equals(&a.model, &expected));
    check(a.chunks == backup_index_chunks(&object->index));
}

static inline void check_point(struct backup_repo *r, uint64_t run)
{
    struct backup_point *point;

    must(backup_point_load(r, run, &point, &p));
    check(point->run == run && point->objects_count > 0);
    for (size_t i = 0; i < point->objects_count; i++)
        check_object(r, &point->objects[i]);
    backup_point_free(point);
}

/* ---- The repository ---- */

struct rig {
    struct memory_target target;
    struct backup_repo *repo;
};

static inline struct backup_repo_config rig_config(struct rig *rig)
{
    return (struct backup_repo_config){.target = &rig->target.target,
                                       .key = {{1, 2, 3}},
                                       .pack_size = 16 << 10,
                                       .page_entries = 8};
}

/* Creates the repository if there is none. */
static inline void rig_open(struct rig *rig, struct memory *memory)
{
    rig->target = memory_target(memory);
    const struct backup_repo_config config = rig_config(rig);
    must(memory->count == 0 ? backup_repo_create(&config, "owner", &rig->repo, &p)
                            : backup_repo_open(&config, &rig->repo, &p));
}

/* Every listed point restores. Returns the newest, or 0. */
static inline uint64_t check_points(struct memory *memory)
{
    struct backup_points list;
    struct rig rig;

    rig_open(&rig, memory);
    must(backup_points_list(rig.repo, &list, &p));
    for (size_t i = 0; i < list.count; i++) {
        check(!list.points[i].is_damaged);
        check_point(rig.repo, list.points[i].run);
    }
    const uint64_t newest = list.count > 0 ? list.points[list.count - 1].run : 0;
    backup_points_deinit(&list);
    backup_repo_close(rig.repo);
    return newest;
}

/* ---- Runs, as a cluster makes them ---- */

struct plan {
    uint64_t number;
    const struct model *model;
    const char *name;        /* NULL: "a" */
    size_t keeps;            /* points, the new one included; 0: all */
    bool is_full;            /* else only if it must be */
    bool overlaps;           /* its last uploads with what follows */
    size_t checkpoint_every; /* slots */
    struct backup_run_stats stats;
};

static inline int model_fetch(void *arg, uint64_t key, uint8_t *data, struct problem *p)
{
    const struct plan *plan = arg;

    (void)p;
    seed_data(plan->model->seeds[key_slot(key)], data);
    return 0;
}

/* A NULL base: everything. Zeros are given as ranges, and as chunks. */
static inline int write_slots(struct backup_writer *w, const struct plan *plan,
                              const struct model *base, size_t slot, struct problem *p)
{
    const uint16_t *seeds = plan->model->seeds;
    uint8_t data[2048];

    for (size_t end; slot < SLOTS; slot = end) {
        end = slot + 1;
        if (plan->checkpoint_every != 0 && end % plan->checkpoint_every == 0 &&
            backup_writer_checkpoint(w, slot_key(slot), p) < 0)
            return -1;
        if (seeds[slot] == (base != NULL ? base->seeds[slot] : 0))
            continue;
        while (seeds[slot] == 0 && end < SLOTS && seeds[end] == 0)
            end++;
        if ((end > slot + 1
                 ? backup_writer_zero(w, slot_key(slot), slot_key(end), p)
                 : backup_writer_put(w, slot_key(slot), data, seed_data(seeds[slot], data), p)) < 0)
            return -1;
    }
    return backup_writer_finish(w, p);
}

/* Resumes a draft of the same model, or writes a diff if it can, or everything. */
static inline int write_object(struct backup_run *run, struct plan *plan, struct problem *p)
{
    const char *name = plan->name != NULL ? plan->name : "a";
    const struct backup_object *draft = backup_point_find(backup_run_drafts(run), name);
    const struct backup_object *object = backup_point_find(backup_run_point(run), name);
    const struct model base = model_of(object), drafted = model_of(draft);
    const bool is_full = plan->is_full || object == NULL || backup_run_needs_full_pass(run, name);
    const bool resumes = draft != NULL && model_equals(&drafted, plan->model);
    const uint64_t first = resumes ? draft->next_key : 0;
    const struct backup_writer_config config = {.name = name,
                                                .description.info = model_to_json(plan->model),
                                                .on_draft = is_full || resumes,
                                                .full_from = is_full ? first : BACKUP_KEY_END,
                                                .overlaps = plan->overlaps,
                                                .fetch = model_fetch,
                                                .arg = plan};
    struct backup_writer *w;
    int result = backup_writer_open(run, &config, &w, p);

    if (result == 0)
        result = write_slots(w, plan, is_full ? NULL : &base, key_slot(first), p);
    backup_writer_close(w);
    json_decref(config.description.info);
    if (result == 0)
        backup_run_take(run, name);
    return result;
}

static inline int begin_run(struct backup_repo *r, uint64_t number, struct backup_run **run,
                            struct problem *p)
{
    return backup_run_begin(r, &(struct backup_run_config){.number = number, .owner = "owner"}, run,
                            p);
}

static inline int end_run(struct backup_run *run, const struct plan *plan, struct problem *p)
{
    const struct backup_points *list = backup_run_retained(run);

    while (plan->keeps != 0 && list->count >= plan->keeps)
        backup_run_forget(run, list->points[0].run);
    if (backup_run_commit(run, &(struct backup_commit){.time_ms = (int64_t)plan->number * 1000},
                          p) < 0)
        return -1;
    return backup_run_prune(run, p);
}

static inline int run_plan(struct backup_repo *r, struct plan *plan, struct problem *p)
{
    struct backup_run *run;

    if (begin_run(r, plan->number, &run, p) < 0)
        return -1;
    const int result = write_object(run, plan, p) < 0 ? -1 : end_run(run, plan, p);
    plan->stats = backup_run_stats(run);
    backup_run_close(run);
    return result;
}

#endif /* TESTS_BACKUP_RIG_H */
