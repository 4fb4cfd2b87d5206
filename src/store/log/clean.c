#include "store/internal.h"

/*
 * Cleaning makes room at the tail of the ring: it writes the objects whose newest full record lies
 * there again, in full, at the head (S6).
 *
 * Usually, ordinary records pay for the copies. That works while the index fits into memory, and nothing
 * holds the tail (T2). Otherwise, and whenever a write waits for the ring, a checkpoint moves the tail.
 *
 * Cleaning *hurries* only if the ring lacks the reserve for a checkpoint (T11), as a disk of 0.3 may that
 * stopped in the middle of a round. Writing all objects again takes at most clean_reserve(ring_bytes) blocks, and
 * no other record enters the ring unless that many stay free. Copies are made in the order of age, in groups that
 * fill several blocks. So a whole round costs no more than the reserve, and leaves nothing but copies. A group only waits for records
 * that are already in the ring, and those only wait for the device. Writes that are not composed
 * yet do not delay the copy of their object: the copy takes them in, and becomes their record. Only the blocks of a
 * torn copy are wasted: in the smallest rings, two crashes in the copy of thousands of dedup records can use up the reserve.
 */
enum {
    CLEAN_SLACK = STORE_START_RESERVE + 8,
    CLEAN_GROUP_BYTES = 8 * BLOCK_ROOM,
    CLEAN_GROUP_MAX = 2048,  /* objects; there must be records for them */
    CLEAN_FILL_BEGIN = 500,  /* thousandths of the play */
    CLEAN_PLAY_LIVE = 3,     /* the play is not more than so many times what lives … */
    CLEAN_PLAY_MIN = 524288, /* … or so many blocks */
    CLEAN_STALE_WEIGHT = 2,  /* it grows faster than the log does, so paying begins sooner */
    CLEAN_BATCH_BYTES =
        768,        /* cleaning rarely hurries, so even the shortest batch pays for so many */
    CLEAN_PACE = 8, /* bytes of copies for one of the head's when the play is used up */
};

static_assert(CLEAN_GROUP_BYTES + RECORD_BYTES_MAX < (STORE_BATCH_BLOCKS - 2) * BLOCK_ROOM,
              "a group fits into a batch");

uint64_t clean_blocks(uint64_t bytes)
{
    return (bytes + bytes / 4) / BLOCK_ROOM + 1;
}

uint64_t clean_reserve(uint64_t bytes)
{
    return clean_blocks(bytes) + CLEAN_SLACK;
}

/*
 * The "play" is the space between "nothing but copies" and "no ordinary record may enter". Returns
 * how much of it is used, in thousandths; if `play_max` is less than the play, how much of
 * `play_max`.
 */
static uint64_t clean_fill(const struct store *s, uint64_t play_max)
{
    uint64_t least = clean_reserve(s->live_bytes), reserve = clean_reserve(s->ring_bytes);
    uint64_t used = ring_used(s);
    uint64_t limit = s->ring_limit > reserve ? s->ring_limit - reserve : 0;

    if (limit > least + play_max)
        limit = least + play_max;
    if (used <= least)
        return 0;
    return used >= limit || limit <= least ? 1000 : (used - least) * 1000 / (limit - least);
}

/*
 * What was deleted or zeroed counts in ring_bytes until its object is copied, and there is a limit to that, too
 * (ring_admits()). Returns how much of the way there is gone, in thousandths.
 */
static uint64_t clean_stale(const struct store *s)
{
    const uint64_t least = clean_reserve(s->live_bytes), reserve = clean_reserve(s->ring_bytes);
    const uint64_t limit = ring_half(s->ring_limit);

    if (reserve <= least)
        return 0;
    return reserve >= limit ? 1000 : (reserve - least) * 1000 / (limit - least);
}

uint64_t clean_urgency(const struct store *s)
{
    const uint64_t play = CLEAN_PLAY_LIVE * clean_reserve(s->live_bytes);
    const uint64_t fill = clean_fill(s, play > CLEAN_PLAY_MIN ? play : CLEAN_PLAY_MIN);
    const uint64_t stale = CLEAN_STALE_WEIGHT * clean_stale(s);

    return stale <= fill ? fill : stale < 1000 ? stale : 1000;
}

bool clean_is_cheap(const struct store *s)
{
    const uint64_t blocks = CLEAN_PLAY_LIVE * clean_reserve(s->live_bytes);

    return blocks <= s->budget.blocks_max && blocks <= s->ring_limit * 3 / 4 &&
           CLEAN_PLAY_LIVE * (uint64_t)s->objects.count <= s->budget.records_max;
}

/*
 * Ordinary records pay for copies: the fuller the ring, the more bytes of copies each of their
 * bytes buys. So the tail keeps pace with the head, and no write ever waits for a big cleaning.
 * Since a start reads all blocks that are used, they are kept to a few times the live records.
 *
 * But the ring is not emptied more than needed, either. Writes that come one by one take a block
 * each, and all objects are copied once while the log goes round: N objects in a log of L blocks
 * cost N / L copies per write. So the log may always use CLEAN_PLAY_MIN, 2 GiB, which costs a start
 * about two seconds.
 */
void clean_pay(struct store *s, uint64_t bytes)
{
    const uint64_t fill = s->budget.clean_permille;

    if (fill <= CLEAN_FILL_BEGIN) {
        s->clean_credit = 0;
        return;
    }
    if (bytes > 0 && bytes < CLEAN_BATCH_BYTES)
        bytes = CLEAN_BATCH_BYTES;
    s->clean_credit += bytes * CLEAN_PACE * (fill - CLEAN_FILL_BEGIN) / (1000 - CLEAN_FILL_BEGIN);
    if (s->clean_credit > CLEAN_GROUP_BYTES)
        s->clean_credit = CLEAN_GROUP_BYTES;
}

static uint64_t clean_want(struct store *s, uint64_t limit)
{
    uint64_t bytes = 0;
    uint32_t count = 0;

    for (struct object *o = object_at(s, s->age_first); o != NULL; o = object_at(s, o->age_next)) {
        if (bytes >= limit || count == CLEAN_GROUP_MAX)
            break;
        list_push(&s->wanted, &object_work_make(s, o)->in_wanted);
        bytes += object_bytes(s, o);
        count++;
    }
    const struct object *oldest = object_at(s, s->age_first);
    struct note *note = notes_oldest(s, oldest != NULL ? object_full(s, oldest) : 0);
    if (note != NULL)
        note_log(s, note);
    return bytes;
}

void clean_abandon(struct store *s)
{
    while (!list_empty(&s->wanted))
        object_rest(s, container_of(list_pop(&s->wanted), struct work, in_wanted)->object);
    s->clean_credit = 0;
    s->budget.clean_permille = 0;
}

bool clean_must_hurry(const struct store *s)
{
    return clean_may_hurry(s) && (s->queue_blocked || s->copies_blocked ||
                                  ring_used(s) + clean_reserve(s->ring_bytes) > s->ring_limit);
}

void clean_gather(struct store *s)
{
    s->cleaning = clean_must_hurry(s);
    if (!list_empty(&s->wanted))
        return;
    if (s->cleaning) {
        clean_want(s, PAGED_GROUP_BYTES);
    } else if (s->clean_credit >= BLOCK_ROOM / 4) {
        uint64_t bytes = clean_want(s, s->clean_credit);
        s->clean_credit -= bytes < s->clean_credit ? bytes : s->clean_credit;
    }
}

/* S7: nothing of these objects is in flight. */
bool clean_is_ready(const struct store *s)
{
    if (list_empty(&s->wanted))
        return false;
    list_for_each (l, &s->wanted) {
        const struct work *x = container_of(l, struct work, in_wanted);
        if (!list_empty(&x->records))
            return false;
    }
    return true;
}
