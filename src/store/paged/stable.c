#include "store/paged/stable.h"

#include <errno.h>
#include <stdlib.h>

#include "store/internal.h"
#include "store/paged/note.h"

/* Each record names the cluster's history. So `skerry recover`, which begins another one,
 * invalidates all stable versions without writing to any disk. */

enum { SHEET_ROWS = 62, SHEETS_MAX = PG_INDEX_MAX / SHEET_ROWS + 1 };

struct stable_row {
    struct hash_link by_pg;
    struct sheet *sheet;
    uint64_t pg; /* 0: the row is free */
    uint64_t wanted, encoded, durable;
};

struct sheet {
    struct note note;
    uint32_t number, used;
    struct stable_row rows[SHEET_ROWS];
};

struct stable {
    uint64_t history;
    struct hash rows;
    struct sheet **sheets; /* by number; NULL: never used */
    uint32_t sheets_count;
};

/* ---- Sheets ---- */

static uint32_t sheet_encode(struct store *s, struct note *n, uint8_t *record)
{
    struct sheet *sheet = container_of(n, struct sheet, note);
    struct stable_pair pairs[1 + SHEET_ROWS] = {{0, sheet->number}};
    uint32_t count = 1;

    for (struct stable_row *row = sheet->rows; row < sheet->rows + SHEET_ROWS; row++) {
        row->encoded = row->wanted;
        if (row->pg != 0)
            pairs[count++] = (struct stable_pair){row->pg, row->wanted};
    }
    stable_encode(record, s->stable->history, pairs, count);
    return stable_size(count);
}

static void sheet_on_durable(struct store *s, struct note *n)
{
    struct sheet *sheet = container_of(n, struct sheet, note);

    (void)s;
    for (struct stable_row *row = sheet->rows; row < sheet->rows + SHEET_ROWS; row++)
        row->durable = row->encoded;
}

static struct sheet *sheet_get(struct stable *t, uint32_t number)
{
    check(number < SHEETS_MAX);
    if (number >= t->sheets_count)
        t->sheets = mem_realloc(t->sheets, (number + 1) * sizeof(struct sheet *));
    while (t->sheets_count <= number)
        t->sheets[t->sheets_count++] = NULL;
    if (t->sheets[number] != NULL)
        return t->sheets[number];

    struct sheet *sheet = t->sheets[number] = mem_zalloc(sizeof(*sheet));
    sheet->number = number;
    sheet->note = (struct note){.encode = sheet_encode,
                                .durable = sheet_on_durable,
                                .bytes_max = stable_size(1 + SHEET_ROWS),
                                .is_kept = true};
    note_init(&sheet->note);
    return sheet;
}

static struct sheet *sheet_with_free_row(struct stable *t)
{
    uint32_t number = 0;

    while (sheet_get(t, number)->used == SHEET_ROWS)
        number++;
    return t->sheets[number];
}

/* ---- Rows ---- */

static struct stable_row *row_find(const struct stable *t, uint64_t pg)
{
    struct hash_link *link = hash_find(&t->rows, pg);

    return link != NULL ? container_of(link, struct stable_row, by_pg) : NULL;
}

static struct stable_row *row_add(struct stable *t, struct sheet *sheet, uint64_t pg)
{
    struct stable_row *row = sheet->rows;

    check(pg != 0 && sheet->used < SHEET_ROWS);
    while (row->pg != 0)
        row++;
    *row = (struct stable_row){.sheet = sheet, .pg = pg};
    hash_insert(&t->rows, &row->by_pg, pg);
    sheet->used++;
    return row;
}

static void row_remove(struct stable *t, struct stable_row *row)
{
    if (row == NULL || row->pg == 0)
        return;
    hash_remove(&t->rows, &row->by_pg);
    row->sheet->used--;
    row->pg = 0;
}

static void sheet_clear(struct stable *t, struct sheet *sheet)
{
    for (uint32_t i = 0; sheet != NULL && i < SHEET_ROWS; i++)
        row_remove(t, &sheet->rows[i]);
}

static struct stable *stable_enter_history(struct store *s, uint64_t history)
{
    if (s->stable == NULL) {
        s->stable = mem_zalloc(sizeof(*s->stable));
        hash_init(&s->stable->rows, 64);
    }
    struct stable *t = s->stable;
    for (uint32_t i = 0; t->history != history && i < t->sheets_count; i++)
        sheet_clear(t, t->sheets[i]);
    t->history = history;
    return t;
}

/* ---- Interface ---- */

void store_set_stable(struct store *s, uint64_t history, uint64_t pg, uint64_t version)
{
    if (s->is_unmigrated || s->failed != 0)
        return;
    struct stable *t = stable_enter_history(s, history);
    struct stable_row *row = row_find(t, pg);

    if (version == (row != NULL ? row->wanted : 0))
        return;
    if (row == NULL)
        row = row_add(t, sheet_with_free_row(t), pg);
    row->wanted = version;
    if (version == 0)
        row_remove(t, row);
    note_log(s, &row->sheet->note);
}

uint64_t store_stable(struct store *s, uint64_t history, uint64_t pg)
{
    const struct stable *t = s->stable;
    const struct stable_row *row = t != NULL && t->history == history ? row_find(t, pg) : NULL;

    return row != NULL ? row->durable : 0;
}

int stable_replay(struct store *s, const uint8_t *record, uint32_t len, uint64_t block)
{
    uint64_t history;
    const int count = stable_decode(record, len, &history);

    if (count < 1 || count > 1 + SHEET_ROWS)
        return -EBADMSG;
    const struct stable_pair head = stable_get(record, 0);
    if (head.pg != 0 || head.version >= SHEETS_MAX)
        return -EBADMSG;

    struct stable *t = stable_enter_history(s, history);
    struct sheet *sheet = sheet_get(t, (uint32_t)head.version);
    sheet_clear(t, sheet);
    for (uint32_t i = 1; i < (uint32_t)count; i++) {
        const struct stable_pair pair = stable_get(record, i);
        if (pair.pg == 0)
            return -EBADMSG;
        row_remove(t, row_find(t, pair.pg)); /* its old sheet may not have been logged since */
        struct stable_row *row = row_add(t, sheet, pair.pg);
        row->wanted = row->encoded = row->durable = pair.version;
    }
    note_found(s, &sheet->note, block);
    return 0;
}

void stable_free(struct store *s)
{
    struct stable *t = s->stable;

    if (t == NULL)
        return;
    for (uint32_t i = 0; i < t->sheets_count; i++)
        free(t->sheets[i]);
    free(t->sheets);
    hash_deinit(&t->rows);
    free(t);
    s->stable = NULL;
}
