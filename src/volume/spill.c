#include "volume/spill.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "io/loop.h"

/*
 * The states of one file's spill:
 *
 *   advance --> WRITING --the block is durable--> WRITTEN --record--> freed
 *                  +------the write has failed--> FAILED --reported to a request, or stale--> freed
 */

enum { HELD_MAX = 4096 }; /* each has a block in memory; further files wait for a turn */

/* Gateways repeat a waiting request much sooner. After this long, its failure says nothing about the disks. */
enum { STALE_S = 2 };

struct spill {
    struct hash_link by_file; /* in spills.held, unless it has failed */
    struct list link;
    uint64_t file;
    enum spill_state state;
    int error;
    uint64_t asked_ns; /* when a request last came for it */
};

static struct spill *spill_of(struct list *link)
{
    return container_of(link, struct spill, link);
}

static struct spill *spill_find(struct spills *s, uint64_t file)
{
    struct hash_link *link = hash_find(&s->held, file);

    if (link != NULL)
        return container_of(link, struct spill, by_file);
    list_for_each (pos, &s->in_state[SPILL_FAILED]) {
        if (spill_of(pos)->file == file)
            return spill_of(pos);
    }
    return NULL;
}

static bool spill_is_stale(const struct spill *spill, uint64_t now_ns)
{
    return now_ns > spill->asked_ns + STALE_S * NS_PER_S;
}

static void spill_free(struct spills *s, struct spill *spill)
{
    if (spill->state != SPILL_FAILED)
        hash_remove(&s->held, &spill->by_file);
    list_remove(&spill->link);
    free(spill);
}

static void spill_add(struct spills *s, uint64_t file)
{
    struct spill *spill = mem_zalloc(sizeof(*spill));

    spill->file = file;
    hash_insert(&s->held, &spill->by_file, file);
    list_init(&spill->link);
    list_push(&s->in_state[SPILL_WRITING], &spill->link);
}

static void spill_end(struct spills *s, uint64_t file, int result)
{
    struct spill *spill = spill_find(s, file);

    check(spill != NULL && spill->state == SPILL_WRITING);
    spill->state = result == 0 ? SPILL_WRITTEN : SPILL_FAILED;
    spill->error = result == 0 || zero_must_wait(result) ? result : -EAGAIN;
    if (result != 0)
        hash_remove(&s->held, &spill->by_file);
    list_remove(&spill->link);
    list_push(&s->in_state[spill->state], &spill->link);
}

/* Starts the writes in s->batch, and takes the results of any. */
static int writes_exchange(struct spills *s, uint64_t awaited)
{
    int result = s->disk->spill(s->disk->arg, awaited, &s->batch);

    if (result < 0)
        return result;
    for (uint32_t i = 0; i < s->batch.count; i++) {
        const struct zero_range *ended = &s->batch.ranges[i];
        spill_end(s, ended->file, ended->result);
        if (ended->result < 0 && !zero_must_wait(ended->result))
            result = ended->result; /* it may still execute, unless the epoch ends */
    }
    return result;
}

static int write_start(struct spills *s, uint64_t file)
{
    uint8_t block[FS_INLINE_MAX];
    size_t len = 0;
    const int rc = fs_inline_get(s->files, file, block, &len);

    if (rc != 0 || len == 0)
        return rc;
    spill_add(s, file);
    if (!RULE(spilled_bytes)) {
        spill_end(s, file, 0);
        return 0;
    }
    s->batch.count = 1;
    s->batch.ranges[0] =
        (struct zero_range){.tag = file, .file = file, .len = sizeof(block), .bytes = block};
    return writes_exchange(s, file);
}

int spills_advance(struct spills *s, uint64_t file, uint64_t now_ns, int *outcome)
{
    struct spill *spill = spill_find(s, file);
    const bool is_stale = spill != NULL && spill_is_stale(spill, now_ns);
    int result = 0;

    *outcome = -EINPROGRESS;
    if (spill == NULL && s->held.count >= HELD_MAX)
        return 0;
    s->batch.count = 0;
    if (spill == NULL)
        result = write_start(s, file);
    else if (spill->state == SPILL_WRITING)
        result = writes_exchange(s, file);
    spill = spill_find(s, file);
    MARK_IF(spill != NULL && spill->state == SPILL_WRITING, volume_goes_on_during_a_spill);
    if (spill == NULL || spill->state == SPILL_WRITTEN) {
        *outcome = 0;
    } else if (spill->state == SPILL_WRITING) {
        spill->asked_ns = now_ns;
    } else {
        *outcome = is_stale ? -EAGAIN : spill->error;
        spill_free(s, spill);
    }
    return result;
}

int spills_collect(struct spills *s, uint64_t now_ns)
{
    struct list *failed = &s->in_state[SPILL_FAILED];

    while (!list_empty(failed) && spill_is_stale(spill_of(failed->next), now_ns))
        spill_free(s, spill_of(list_pop(failed)));
    s->batch.count = 0;
    return list_empty(&s->in_state[SPILL_WRITING]) ? 0 : writes_exchange(s, 0);
}

/* A written block is used once, even if the commit fails: the row may change next. */
int spills_record(struct spills *s, bool may_write)
{
    int rc = 0;

    for (struct list *link; (link = list_pop(&s->in_state[SPILL_WRITTEN])) != NULL;) {
        MARK_IF(may_write, inline_file_is_spilled);
        if (may_write && rc == 0)
            rc = fs_inline_drop(s->files, spill_of(link)->file);
        spill_free(s, spill_of(link));
    }
    return rc;
}

void spills_init(struct spills *s)
{
    hash_init(&s->held, 0);
    for (int state = 0; state < SPILL_STATES; state++)
        list_init(&s->in_state[state]);
}

void spills_deinit(struct spills *s)
{
    for (int state = 0; state < SPILL_STATES; state++) {
        for (struct list *link; (link = list_pop(&s->in_state[state])) != NULL;)
            spill_free(s, spill_of(link));
    }
    hash_deinit(&s->held);
}
