/*
 * A repository's bytes, also as somebody with its key could write them. The input edits the marker, any
 * file, or the plain bytes of a point or an index page, which are then sealed again. Whatever comes of it is
 * read, compared, verified, and backed up to.
 */

#include "backup/repo/head.h"
#include "backup/repo/page.h"
#include "base/crc32c.h"
#include "tests/unit/backup/rig.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum victim { ANY_FILE, MARKER, POINT, PAGE, VICTIMS };

static const struct rank newest = {2, STEP_POINT};

/* The root page of "a" has pages below it, and that of "b" has chunks. */
static struct memory make_repository(void)
{
    struct model model = {{1, 2, 3}};
    struct memory memory = {0};
    struct rig rig;

    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &model, .name = "b"}, &p));
    for (size_t i = 0; i < 20; i++)
        model.seeds[i * 7] = 9;
    must(run_plan(rig.repo, &(struct plan){.number = 2, .model = &model}, &p));
    backup_repo_close(rig.repo);
    return memory;
}

/* ---- Forging ---- */

static void edit(uint8_t *bytes, size_t len, struct slice edits)
{
    const uint8_t *at = edits.base;

    for (size_t i = 0; i + 2 < edits.len; i += 3)
        bytes[get_u16(at + i) % len] = at[i + 2];
}

static void forge_page(struct rig *rig, struct repo_head *h, struct slice edits)
{
    struct backup_index *index = &h->point.objects[edits.len % 2].index;
    uint8_t bytes[PAGE_BYTES_MAX];
    char name[BACKUP_FILE_SIZE];
    struct index_page root, page;

    check(index_page_of_root(index, &root));
    must(index_page_load(rig->repo, root.entries, root.level - 1, &page, &p));
    const struct slice plain = {bytes,
                                index_page_encode(page.level, page.entries, page.count, bytes)};
    edit(bytes, plain.len, edits);
    struct page_entry entry = index_page_decode(plain, &page)
                                  ? index_page_summary(page.entries, page.count)
                                  : root.entries[0];

    struct pack_row *row = table_find(&h->packs, root.entries[0].place.pack);
    storage_name_pack(row->id, name);
    struct memory_file *file = memory_find(rig->target.memory, name);
    file->bytes = mem_realloc(file->bytes, file->len + BLOB_MAX);
    codec_select(&rig->repo->codec, FILE_PACK, row->id);
    entry.place = (struct blob_place){row->id, row->size, 0};
    entry.place.len =
        (uint32_t)codec_seal(&rig->repo->codec, row->size, plain, file->bytes + row->size);
    row->live += entry.place.len - root.entries[0].place.len;
    file->len = row->size += entry.place.len;
    index_page_encode(root.level, &entry, 1, index->root);
}

static void forge_head(struct memory *memory, enum victim victim, struct slice edits)
{
    char name[BACKUP_FILE_SIZE];
    struct repo_head *h;
    struct problem problem;
    struct rig rig;
    size_t len;

    rig_open(&rig, memory);
    must(head_fetch(rig.repo, newest, &h, &p));
    if (victim == PAGE)
        forge_page(&rig, h, edits);
    for (size_t i = 0; i < h->packs.count; i++)
        h->packs.rows[i].is_saved = true;
    for (size_t i = 0; i < h->point.objects_count; i++) /* long, and of no interest */
        json_string_set(h->point.objects[i].description.info, "");
    uint8_t *plain = head_encode(h, &len, &problem), *file = mem_zalloc(16 + codec_bound(len));
    if (victim == POINT)
        edit(plain, len, edits);
    memcpy(file, "SKRYHEAD", 8);
    codec_select(&rig.repo->codec, FILE_HEAD, (struct file_id){newest.run, 0});
    len = 16 + codec_seal(&rig.repo->codec, 16, (struct slice){plain, len}, file + 16);
    storage_name_rank(newest, name);
    memory_write(memory, name, (struct slice){file, len});
    free(plain);
    free(file);
    head_free(h);
    backup_repo_close(rig.repo);
}

static void forge(struct memory *memory, uint8_t choice, struct slice edits)
{
    const enum victim victim = choice % VICTIMS;

    check(memory->count > 0);
    struct memory_file *file = victim == MARKER ? memory_find(memory, MARKER_NAME)
                                                : &memory->files[choice / VICTIMS % memory->count];
    if (victim == POINT || victim == PAGE) {
        forge_head(memory, victim, edits);
        return;
    }
    edit(file->bytes, file->len, edits);
    file->len -= edits.len % 3 * (file->len / 3);
    if (victim == MARKER)
        put_u32(file->bytes + file->len - 4, crc32c(0, file->bytes, file->len - 4));
}

/* ---- Using it ---- */

static int take_in_order(void *arg, const struct backup_change *change, struct problem *p)
{
    uint64_t *next_key = arg;

    (void)p;
    check(change->key >= *next_key && change->end > change->key && change->len <= BACKUP_CHUNK);
    *next_key = change->end;
    return 0;
}

static void read_object(struct backup_repo *r, const struct backup_index *index,
                        const struct backup_index *base)
{
    uint64_t next_key = 0;
    const struct backup_sink sink = {.take = take_in_order, .arg = &next_key, .salvages = true};
    struct problem problem;

    backup_read(r, index, base, 0, BACKUP_KEY_END, &sink, &problem);
    next_key = 0;
    struct backup_comparison *c = backup_comparison_open(r, index, 0, &sink);
    must(backup_comparison_put(c, 2, "x", 1, &p));
    must(backup_comparison_finish(c, &p));
    backup_comparison_close(c);
}

static int fetch_anything(void *arg, uint64_t key, uint8_t *data, struct problem *p)
{
    (void)arg, (void)p;
    put_u64(data, key);
    return 0;
}

static void write_anything(struct backup_run *run, const char *name, uint64_t full_from)
{
    const struct backup_writer_config config = {
        .name = name, .on_draft = true, .full_from = full_from, .fetch = fetch_anything};
    struct backup_writer *w;
    struct problem p;
    const bool is_written =
        backup_writer_open(run, &config, &w, &p) == 0 && backup_writer_put(w, 2, "x", 1, &p) == 0 &&
        backup_writer_zero(w, 3, 100, &p) == 0 && backup_writer_finish(w, &p) == 0;

    backup_writer_close(w);
    if (is_written)
        backup_run_take(run, name);
}

static void use(struct backup_repo *r, bool is_full)
{
    struct backup_verified verified;
    struct backup_run *run;
    struct problem p;

    if (begin_run(r, 3, &run, &p) < 0)
        return;
    const struct backup_point *point = backup_run_point(run);
    for (size_t i = 0; i < point->objects_count; i++)
        read_object(r, &point->objects[i].index, i > 0 ? &point->objects[i - 1].index : NULL);
    if (is_full)
        backup_verify(r, &(struct backup_verify_config){.run = run}, &verified, &p);
    write_anything(run, "a", is_full ? 0 : BACKUP_KEY_END);
    write_anything(run, "b", is_full ? 0 : BACKUP_KEY_END);
    end_run(run, &(struct plan){.keeps = 2}, &p);
    backup_run_close(run);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct memory start;
    struct problem p;

    if (start.count == 0)
        start = make_repository();
    if (size == 0)
        return 0;
    struct memory memory = memory_copy(&start);
    struct rig rig = {.target = memory_target(&memory)};
    const struct backup_repo_config config = rig_config(&rig);
    forge(&memory, data[0] & 127, (struct slice){data + 1, size - 1});
    if (backup_repo_open(&config, &rig.repo, &p) == 0)
        use(rig.repo, data[0] > 127);
    backup_repo_close(rig.repo);
    memory_free(&memory);
    return 0;
}
