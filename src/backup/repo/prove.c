/*
 * Gathers the evidence that a new restore point can be restored, before older points expire in its
 * favour (K12 in ../README.md). A target's reply to an upload is no such evidence. So the packs (data
 * files) are checked against a listing, and one chunk is read the way a restore reads it.
 */

#include "backup/repo/run_internal.h"

#include "backup/repo/cursor.h"
#include "backup/repo/read.h"
#include "base/check.h"
#include "base/prng.h"

enum { SURVEY_LISTINGS = 2 }; /* a pack is missing only if so many listings lack it */

/* ---- The listing ---- */

static int note_pack(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct backup_run *run = arg;
    const struct backup_points *list = &run->head->retained;
    const uint64_t newest = list->count > 0 ? list->points[list->count - 1].run : 0;
    struct file_id id;
    const enum name_kind kind = storage_parse_pack(object->name, &id);

    (void)p;
    if (kind == NAME_FOREIGN)
        return 0;
    struct pack_row *row = kind == NAME_WHOLE ? table_find(&run->head->packs, id) : NULL;
    run->survey.bytes += object->size;
    if (row != NULL) {
        row->is_seen |= object->size >= row->size;
        return 0;
    }
    run->survey.unknown++;
    if (id.run > newest && !run_spares_pack(run, id, object))
        run->survey.failed_run = greater(run->survey.failed_run, id.run);
    return 0;
}

static bool is_newly_missing(const struct backup_run *run, const struct pack_row *row)
{
    return !row->is_seen && !row->is_damaged && table_row_is_needed(row, &run->head->retained);
}

int run_survey_packs(struct backup_run *run, const struct pack_row **missing, struct problem *p)
{
    const struct pack_table *table = &run->head->packs;
    struct backup_listing listing = {PACKS_FOLDER, NULL, note_pack, run};
    bool lacks_any = true;

    *missing = NULL;
    for (size_t i = 0; i < table->count; i++)
        table->rows[i].is_seen = false;
    for (int listings = 0; lacks_any && listings < SURVEY_LISTINGS; listings++) {
        run->survey = (struct pack_survey){0};
        if (storage_list(&run->repo->storage, &listing, p) < 0)
            return -1;
        lacks_any = false;
        for (size_t i = 0; i < table->count; i++)
            lacks_any |= is_newly_missing(run, &table->rows[i]);
    }
    for (size_t i = 0; i < table->count; i++) {
        struct pack_row *row = &table->rows[i];
        if (!is_newly_missing(run, row))
            continue;
        row->is_damaged = true;
        if (row->live > 0)
            *missing = row;
    }
    return 0;
}

/* ---- The sample ---- */

/* The scan begins at a place that depends on the run, so that each run samples other data. */
static uint32_t choose_entry(const struct index_page *page, uint64_t preferred)
{
    const uint32_t start = (uint32_t)(mix64(preferred + page->level) % page->count);
    uint32_t chosen = start, best = 0;

    for (uint32_t i = 0; i < page->count; i++) {
        const uint32_t at = (start + i) % page->count;
        const struct blob_place *place = &page->entries[at].place;
        const uint32_t score = 2u * (place->pack.run == preferred) + (place->offset > 0);
        if (score > best) {
            best = score;
            chosen = at;
        }
    }
    return chosen;
}

/* A chunk that arrives here has been authenticated and compared with its hash. */
static int accept_chunk(void *arg, const struct backup_change *change, struct problem *p)
{
    (void)arg, (void)change, (void)p;
    return 0;
}

int sample_object(struct backup_repo *r, const struct backup_object *object, uint64_t preferred,
                  struct file_id *pack, struct problem *p)
{
    struct index_cursor c;
    int result = cursor_init(&c, r, &object->index, 0, BACKUP_KEY_END, p);

    *pack = (struct file_id){0};
    while (result == 0 && cursor_frame(&c)->page.count > 0) {
        cursor_frame(&c)->at = choose_entry(&cursor_frame(&c)->page, preferred);
        const struct page_entry *e = cursor_entry(&c);
        *pack = e->place.pack;
        if (cursor_level(&c) == 0) {
            result = backup_read(r, &object->index, NULL, e->key, e->key + 1,
                                 &(struct backup_sink){.take = accept_chunk}, p);
            break;
        }
        result = cursor_enter(&c, p);
    }
    cursor_deinit(&c);
    return result;
}

/* One that this run has changed, or else any that has data and no known damage; or NULL. */
static const struct backup_object *choose_object(const struct backup_run *run)
{
    const struct backup_point *point = &run->head->point;
    const struct backup_object *unchanged = NULL;
    struct index_page root;

    for (size_t i = 0; i < point->objects_count; i++) {
        const struct backup_object *o = &point->objects[(run->number + i) % point->objects_count];
        if (!index_page_of_root(&o->index, &root) || root.count == 0 ||
            table_object_is_damaged(&run->head->packs, o->number))
            continue;
        if (root.entries[0].place.pack.run == run->number)
            return o;
        unchanged = unchanged != NULL ? unchanged : o;
    }
    return unchanged;
}

/* ---- Both ---- */

static int advise_rerun(struct problem *p)
{
    problem_action(p, "check the target, and run the backup again; no restore point has expired");
    return -1;
}

int backup_run_prove(struct backup_run *run, struct problem *p)
{
    const struct pack_row *missing;
    char name[BACKUP_FILE_SIZE];
    struct file_id pack;

    run_change(run);
    if (packer_flush(&run->packer, p) < 0 || run_survey_packs(run, &missing, p) < 0)
        return -1;
    if (missing != NULL) {
        storage_name_pack(missing->id, name);
        storage_damaged(&run->repo->storage, name,
                        "the target accepted its upload, but does not list all of it", p);
        return advise_rerun(p);
    }
    const struct backup_object *object = choose_object(run);
    run->is_proven = object == NULL || sample_object(run->repo, object, run->number, &pack, p) == 0;
    if (run->is_proven)
        return 0;
    if (!backup_error_is_loss(p))
        return -1;
    struct pack_row *row = table_find(&run->head->packs, pack);
    if (row != NULL)
        row->is_damaged = true;
    return advise_rerun(p);
}
