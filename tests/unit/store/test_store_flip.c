/*
 * What a device may do to a store that is at rest: flip a bit anywhere, lose a write, put it
 * somewhere else, give wrong bytes to one read. Nothing of it is ever returned as data: it does no
 * harm, or parity repairs it, or the block that it hit is -EBADMSG, or the store does not open and says why.
 *
 * The store has been through restarts, its log has gone round, and it had 400 ms of quiet. Before
 * 50 ms are over less is promised (README.md, "What is not promised"), and one test holds it to
 * exactly that. SWEEP=full: every byte of every block of the log.
 */

#include "test_store_ledger.h"

enum { STEPS_MIN = 100, STEPS_MAX = 2000, LIST_MAX = 2000, HEADER_BYTES = 96, SHARES = 100 };

/* Each start maps memory anew under AddressSanitizer, which therefore gets only the headers of the log. */
#ifdef __SANITIZE_ADDRESS__
enum { NEWEST_BYTES = HEADER_BYTES };
#else
enum { NEWEST_BYTES = STORE_BLOCK };
#endif

/* Where something of an object lies. */
struct place {
    uint64_t page;
    uint32_t item, block;
    bool prepared; /* of the prepared version */
};

struct rest {
    struct ledger ledger;
    struct sim_image *image, *before; /* … and some operations earlier */
    struct superblock super;
    uint64_t head, tail, last_record, vouched; /* blocks of the log */
    bool has_parity[RING_BLOCKS_MIN];          /* by place */
    struct place places[2 * LEDGER_ITEMS * LEDGER_BLOCKS];
    uint32_t places_count;
};

struct flip {
    struct probe probe;
    struct prng p;
    uint64_t harmless, refused, repaired, bad_blocks;
};

static bool flip_is_full(void)
{
    const char *sweep = getenv("SWEEP");

    return sweep != NULL && strcmp(sweep, "full") == 0;
}

/* ---- A store at rest ---- */

/* By shares: out of SHARES. */
static enum step_kind rest_kind(struct prng *p)
{
    static const struct {
        uint32_t below;
        enum step_kind kind;
    } shares[] = {
        {30, STEP_WRITE},  {38, STEP_PREPARE}, {45, STEP_COMMIT},      {47, STEP_ROLLBACK},
        {51, STEP_ZERO},   {55, STEP_COVER},   {60, STEP_DELETE},      {75, STEP_REPLACE},
        {85, STEP_DEDUP},  {88, STEP_TRIM},    {91, STEP_FLOOR},       {93, STEP_PURGE},
        {96, STEP_SETTLE}, {98, STEP_CRASH},   {SHARES, STEP_RESTART},
    };
    uint64_t dice = prng_below(p, SHARES);
    uint32_t k = 0;

    while (dice >= shares[k].below)
        k++;
    return shares[k].kind;
}

static struct step rest_random(struct prng *p)
{
    uint32_t first = (uint32_t)prng_below(p, LEDGER_BLOCKS);

    return (struct step){
        .kind = rest_kind(p),
        .item = (uint32_t)prng_below(p, LEDGER_ITEMS),
        .first = first,
        .count = 1 + (uint32_t)prng_below(p, LEDGER_BLOCKS - first),
        .present = prng_below(p, 1 << LEDGER_BLOCKS),
        .zeros = prng_below(p, 1 << LEDGER_BLOCKS) & prng_below(p, 1 << LEDGER_BLOCKS),
        .list = (uint32_t)prng_below(p, prng_chance(p, 1, 2) ? LIST_MAX : 4),
        .lower = prng_chance(p, 1, 3),
        .zero = prng_chance(p, 1, 4),
        .deletes = prng_chance(p, 1, 6),
    };
}

/* Each value was written to one slot only, so the slots in use are found by what they hold. */
static void rest_find_places(struct rest *r, struct world *w)
{
    uint8_t block[STORE_BLOCK];

    r->places_count = 0;
    for (uint64_t page = r->super.ring_first + r->super.ring_blocks; page < WORLD_BLOCKS; page++) {
        assert_int_equal(sim_disk_peek(w->host, WORLD_PATH, page * STORE_BLOCK, block, STORE_BLOCK),
                         0);
        for (uint32_t k = 0; k < 2 * LEDGER_ITEMS * LEDGER_BLOCKS; k++) {
            uint32_t i = k / 2;
            const struct shape *s = item_newest(&r->ledger.items[i / LEDGER_BLOCKS]);
            uint64_t value = (k % 2 == 0 ? s->values : s->pending.values)[i % LEDGER_BLOCKS];
            if (value != 0 && block_value(block) == value && block_is(block, value))
                r->places[r->places_count++] =
                    (struct place){page, i / LEDGER_BLOCKS, i % LEDGER_BLOCKS, k % 2 != 0};
        }
    }
}

/* A parity block covers its part of a group until the head overwrites the first of those blocks. */
static void rest_find_parity(struct rest *r, struct world *w)
{
    uint8_t block[STORE_BLOCK];
    struct block_head h;

    for (uint64_t n = r->tail; n <= r->head; n++) {
        assert_int_equal(sim_disk_peek(w->host, WORLD_PATH, ring_slot(&r->super, n) * STORE_BLOCK,
                                       block, STORE_BLOCK),
                         0);
        assert_int_equal(block_open(block, ring_nonce(&r->super), &h), 0);
        const uint64_t first = n - h.group_index + h.group_index % PARITY_RUN;
        for (uint64_t k = first; block_is_parity(&h) && first + RING_BLOCKS_MIN > r->head && k <= n;
             k += PARITY_RUN)
            r->has_parity[k % RING_BLOCKS_MIN] = true;
    }
}

/* What a start says if only this block of the log is bad. One that nothing vouches for may as well have been torn. */
static int rest_expected(const struct rest *r, uint64_t seq)
{
    return seq < r->tail || seq > r->vouched || r->has_parity[seq % RING_BLOCKS_MIN] ? 0 : -EBADMSG;
}

static uint32_t ledger_live_blocks(struct ledger *l)
{
    uint32_t live = 0;

    for (uint32_t i = 0; i < LEDGER_ITEMS * LEDGER_BLOCKS; i++) {
        const struct shape *s = item_newest(&l->items[i / LEDGER_BLOCKS]);
        live += s->values[i % LEDGER_BLOCKS] != 0;
        live += s->pending.values[i % LEDGER_BLOCKS] != 0;
    }
    return live;
}

/* `settles`: it had time to say all. Else the last of its writes was just answered. */
static void rest_init(struct rest *r, uint64_t seed, bool settles)
{
    struct world w;
    struct prng p;
    struct ledger *l = &r->ledger;

    *r = (struct rest){0};
    prng_init(&p, seed);
    world_create(&w, &(struct sim_config){.seed = seed});
    w.ring = RING_BLOCKS_MIN;
    world_format_store(&w);
    ledger_init(l, &w);
    assert_int_equal(world_open(&w), 0);
    for (uint32_t i = 0; l->error[0] == 0; i++) {
        if (i >= STEPS_MIN && w.store->head > w.store->super.ring_blocks + 20)
            break;
        assert_true(i < STEPS_MAX);
        struct step st = rest_random(&p);
        ledger_step(l, &st);
        ledger_wait(l);
    }
    ledger_settle(l);
    world_settle(&w);
    r->before = sim_image_take(w.host, WORLD_PATH);
    for (uint32_t i = 0; i < LEDGER_ITEMS; i++) {
        ledger_step(l, &(struct step){.kind = STEP_REPLACE, .item = i, .present = 0xb7, .list = 2});
        ledger_wait(l);
    }
    for (uint32_t i = 0; i < 2 * LEDGER_BLOCKS; i++) {
        ledger_step(l,
                    &(struct step){
                        .kind = STEP_WRITE, .item = i % 3, .first = i % LEDGER_BLOCKS, .count = 1});
        ledger_wait(l);
    }
    ledger_step(l, &(struct step){.kind = STEP_PREPARE, .item = 1, .first = 3, .count = 3});
    ledger_wait(l);
    world_settle(&w);
    ledger_settle(l);
    if (!settles) {
        ledger_step(l, &(struct step){.kind = STEP_WRITE, .item = 3, .first = 1, .count = 2});
        ledger_wait(l);
    }
    assert_string_equal(l->error, "");
    r->super = w.store->super;
    r->head = w.store->head;
    r->tail = w.store->tail_durable;
    r->last_record = w.store->head_records;
    r->vouched = w.store->durable_said;
    rest_find_parity(r, &w);
    assert_true(r->head > r->super.ring_blocks && r->head - r->tail > 10);
    r->image = sim_image_take(w.host, WORLD_PATH);
    rest_find_places(r, &w);
    assert_int_equal(r->places_count, ledger_live_blocks(l));
    world_deinit(&w);
}

static void rest_deinit(struct rest *r)
{
    sim_image_free(r->image);
    sim_image_free(r->before);
    ledger_deinit(&r->ledger);
}

static uint64_t rest_ring_page(const struct rest *r, uint64_t seq)
{
    return r->super.ring_first + seq % r->super.ring_blocks;
}

/* The number of the block that lies there. */
static uint64_t rest_ring_seq(const struct rest *r, uint64_t place)
{
    uint64_t ring = r->super.ring_blocks, seq = r->head - r->head % ring + place;

    return seq > r->head ? seq - ring : seq;
}

static const struct place *rest_place(const struct rest *r, uint64_t page)
{
    for (uint32_t i = 0; i < r->places_count; i++) {
        if (r->places[i].page == page)
            return &r->places[i];
    }
    return NULL;
}

/* ---- Damage ---- */

static void flip_init(struct flip *f, uint64_t seed)
{
    *f = (struct flip){0};
    probe_init(&f->probe, seed);
    prng_init(&f->p, seed);
}

/* What there was, without a store that looks at it. */
static void flip_restore(struct flip *f, const struct rest *r)
{
    world_crash(&f->probe.w, false);
    ledger_copy(&f->probe.ledger, &r->ledger);
    assert_int_equal(sim_image_put(f->probe.w.host, WORLD_PATH, r->image, NULL, true), 0);
}

static void flip_bit(struct flip *f, uint64_t page, uint64_t bit)
{
    assert_int_equal(sim_disk_flip(f->probe.w.host, WORLD_PATH, page * STORE_BLOCK * 8 + bit), 0);
}

static void flip_read(struct flip *f, uint64_t page, uint8_t *block)
{
    assert_int_equal(
        sim_disk_peek(f->probe.w.host, WORLD_PATH, page * STORE_BLOCK, block, STORE_BLOCK), 0);
}

static void flip_write(struct flip *f, uint64_t page, const uint8_t *block)
{
    uint8_t old[STORE_BLOCK];

    flip_read(f, page, old);
    for (uint64_t bit = 0; bit < STORE_BLOCK * 8; bit++) {
        if (((old[bit / 8] ^ block[bit / 8]) >> bit % 8 & 1) != 0)
            flip_bit(f, page, bit);
    }
}

/* ---- What it makes of it ---- */

/* The damaged block is said to be damaged, each other one of the object is right. */
static void flip_read_damaged(struct flip *f, const struct place *bad)
{
    struct ledger *l = &f->probe.ledger;
    struct op *op = l->jobs[0].op;
    const struct shape *shape = item_newest(&l->items[bad->item]);

    f->bad_blocks++;
    if (bad->prepared) {
        assert_int_equal(op_read_prepared(op, item_object(bad->item)), -EBADMSG);
        assert_int_equal(op->r.bad_block, bad->block);
        assert_int_equal(op_read(op, item_object(bad->item), 0, LEDGER_BLOCKS), 0);
        assert_true(ledger_read_shows(op, shape));
        return;
    }
    assert_int_equal(op_read(op, item_object(bad->item), 0, LEDGER_BLOCKS), -EBADMSG);
    assert_int_equal(op->r.bad_block, bad->block);
    for (uint32_t b = 0; b < LEDGER_BLOCKS; b++) {
        int result = op_read(op, item_object(bad->item), b, 1);
        assert_int_equal(result, b == bad->block ? -EBADMSG : 0);
        assert_true(b == bad->block || block_is(op->data, shape->values[b]));
    }
}

/*
 * Open it: 0, and all is there, but for the content of `bad`, if that is not NULL; or an error that
 * is explained.
 */
static int flip_open(struct flip *f, const struct place *bad, const char *what, uint64_t where)
{
    struct world *w = &f->probe.w;
    struct ledger *l = &f->probe.ledger;
    int result = world_open(w);

    if (result != 0) {
        if (result != -EBADMSG || strlen(w->open.error) < 10)
            fail_msg("%s of %llu: the open ends with %d: it %s", what, (unsigned long long)where,
                     result, w->open.error);
        f->refused++;
        return result;
    }
    for (uint32_t i = 0; i < LEDGER_ITEMS; i++) {
        int k = ledger_find(l, w->store, i);
        if (k < 0)
            ledger_fault(l, "object %u is in no state that it may be in", i);
        else if (bad != NULL && bad->item == i)
            flip_read_damaged(f, bad);
        else
            ledger_read(l, w, i, &l->items[i].shapes[k]);
    }
    if (l->error[0] != 0)
        fail_msg("%s of %llu: %s", what, (unsigned long long)where, l->error);
    f->harmless += bad == NULL;
    f->repaired += world_status(w).log_repairs_total > 0;
    return 0;
}

static int flip_look(struct flip *f, const struct rest *r, uint64_t page, uint64_t bit,
                     const struct place *bad)
{
    flip_restore(f, r);
    flip_bit(f, page, bit);
    return flip_open(f, bad, "a flipped bit", page * STORE_BLOCK * 8 + bit);
}

static void a_flipped_bit_in_a_superblock_does_no_harm(void **state)
{
    struct rest r;
    struct flip f;
    (void)state;

    rest_init(&r, 1, true);
    flip_init(&f, 2);
    for (uint32_t copy = 0; copy < SUPER_COPIES; copy++) {
        uint64_t page = superblock_place(r.super.blocks, copy);
        for (uint32_t k = 0; k < HEADER_BYTES + 4 + 20; k++) {
            uint64_t byte = k < HEADER_BYTES       ? k
                            : k < HEADER_BYTES + 4 ? STORE_BLOCK - 4 + k - HEADER_BYTES
                                                   : prng_below(&f.p, STORE_BLOCK);
            assert_int_equal(flip_look(&f, &r, page, byte * 8 + prng_below(&f.p, 8), NULL), 0);
        }
    }
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

static void a_flipped_bit_in_the_log_is_said_or_does_no_harm(void **state)
{
    struct rest r;
    struct flip f;
    (void)state;

    rest_init(&r, 3, true);
    flip_init(&f, 4);
    for (uint64_t place = 0; place < r.super.ring_blocks; place++) {
        uint64_t seq = rest_ring_seq(&r, place), page = rest_ring_page(&r, seq);
        /* The last one, the last with a record, the first that is needed, one that is not. */
        bool all = flip_is_full() || seq == r.head || seq == r.last_record;
        bool header = seq == r.tail || seq == r.tail - 1;
        uint32_t count = flip_is_full() ? STORE_BLOCK
                         : all          ? NEWEST_BYTES
                         : header       ? HEADER_BYTES
                                        : 4;
        for (uint32_t k = 0; k < count; k++) {
            uint64_t byte = all || header ? k : prng_below(&f.p, STORE_BLOCK);
            int result = flip_look(&f, &r, page, byte * 8 + prng_below(&f.p, 8), NULL);
            assert_int_equal(result, rest_expected(&r, seq));
        }
    }
    printf("%llu flips did no harm, %llu were refused\n", (unsigned long long)f.harmless,
           (unsigned long long)f.refused);
    assert_true(f.repaired > NEWEST_BYTES);
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

static void a_flipped_bit_in_data_is_said_for_that_block_only(void **state)
{
    struct rest r;
    struct flip f;
    (void)state;

    rest_init(&r, 5, true);
    flip_init(&f, 6);
    for (uint32_t i = 0; i < r.places_count; i++) {
        for (uint32_t k = 0; k < 8; k++) {
            uint64_t bit = prng_below(&f.p, STORE_BLOCK * 8);
            assert_int_equal(flip_look(&f, &r, r.places[i].page, bit, &r.places[i]), 0);
        }
    }
    assert_true(f.bad_blocks >= 100);
    for (uint32_t k = 0; k < 200; k++) { /* free slots, written once or never */
        uint64_t first = r.super.ring_first + r.super.ring_blocks;
        uint64_t page = first + prng_below(&f.p, k < 150 ? 400 : WORLD_BLOCKS - 1 - first);
        if (rest_place(&r, page) == NULL && page != superblock_place(r.super.blocks, 1))
            assert_int_equal(flip_look(&f, &r, page, prng_below(&f.p, STORE_BLOCK * 8), NULL), 0);
    }
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

/*
 * The exception: nobody vouches yet for the last block, nor for the data that its record names.
 * When one of these rots, its record may never have been written: the object is as it was before.
 * Whatever else rots is repaired or said.
 */
static void within_50_ms_only_the_last_record_may_be_taken_for_torn(void **state)
{
    struct rest r;
    struct flip f;
    uint32_t lost = 0;
    (void)state;

    rest_init(&r, 7, false);
    flip_init(&f, 8);
    struct item *it = &r.ledger.items[3];
    assert_int_equal(it->acked, 1);
    for (uint64_t seq = r.tail; seq <= r.head; seq++) {
        it->acked = seq >= r.last_record ? 0 : 1;
        for (uint32_t k = 0; k < (seq == r.last_record ? 400 : 4); k++) {
            uint64_t bit = prng_below(&f.p, STORE_BLOCK * 8);
            int result = flip_look(&f, &r, rest_ring_page(&r, seq), bit, NULL);
            /* The block before it was the last word when it was composed. */
            assert_int_equal(result, seq >= r.last_record - 1 ? result : rest_expected(&r, seq));
            lost += result == 0 && seq == r.last_record;
        }
    }
    for (uint32_t i = 0; i < r.places_count; i++) {
        const struct place *at = &r.places[i];
        bool fresh = at->item == 3 && (at->block == 1 || at->block == 2);
        it->acked = fresh ? 0 : 1;
        assert_int_equal(flip_look(&f, &r, at->page, 77, fresh ? NULL : at), 0);
    }
    assert_true(lost > 0);
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

/* ---- Lies ---- */

/* All pages that differ between the two images. */
static uint32_t lies_find_written(struct flip *f, const struct rest *r, uint64_t *pages,
                                  uint8_t (*old)[STORE_BLOCK], uint32_t max)
{
    uint8_t block[STORE_BLOCK];
    uint32_t count = 0;
    uint64_t last = r->super.ring_first + r->super.ring_blocks + 2000;

    world_crash(&f->probe.w, false);
    assert_int_equal(sim_image_put(f->probe.w.host, WORLD_PATH, r->before, NULL, true), 0);
    uint8_t(*all)[STORE_BLOCK] = mem_zalloc(last * STORE_BLOCK);
    for (uint64_t page = 0; page < last; page++)
        flip_read(f, page, all[page]);
    flip_restore(f, r);
    for (uint64_t page = 0; page < last; page++) {
        flip_read(f, page, block);
        if (memcmp(block, all[page], STORE_BLOCK) == 0)
            continue;
        assert_true(count < max);
        memcpy(old[count], all[page], STORE_BLOCK);
        pages[count++] = page;
    }
    free(all);
    return count;
}

enum { WRITTEN_MAX = 256 };

static bool page_is_log(const struct rest *r, uint64_t page)
{
    return page >= r->super.ring_first && page < r->super.ring_first + r->super.ring_blocks;
}

/* What a lost or overwritten page must lead to. */
static int lies_expected(const struct rest *r, uint64_t page)
{
    return page_is_log(r, page) ? rest_expected(r, rest_ring_seq(r, page - r->super.ring_first))
                                : 0;
}

static void a_lost_write_is_noticed_or_does_no_harm(void **state)
{
    struct rest r;
    struct flip f;
    uint64_t pages[WRITTEN_MAX];
    uint8_t(*old)[STORE_BLOCK] = mem_zalloc(WRITTEN_MAX * sizeof(*old));
    (void)state;

    for (uint64_t seed = 10; seed < 14; seed++) {
        rest_init(&r, seed, true);
        flip_init(&f, seed);
        uint32_t count = lies_find_written(&f, &r, pages, old, WRITTEN_MAX);
        assert_true(count > 30);
        for (uint32_t i = 0; i < count; i++) {
            flip_restore(&f, &r);
            flip_write(&f, pages[i], old[i]);
            int result = flip_open(&f, rest_place(&r, pages[i]), "a lost write", pages[i]);
            assert_int_equal(result, lies_expected(&r, pages[i]));
        }
        probe_deinit(&f.probe);
        rest_deinit(&r);
    }
    free(old);
}

/* Where a write may have gone instead: something that was there before it, and is not written
 * again. */
static uint64_t lies_target(struct flip *f, const struct rest *r, uint64_t page)
{
    uint64_t ring = r->super.ring_blocks, limit = ring;

    if (page_is_log(r, page))
        limit = ring - (r->head - rest_ring_seq(r, page - r->super.ring_first));
    switch (prng_below(&f->p, 4)) {
    case 0:
        return superblock_place(r->super.blocks, (uint32_t)prng_below(&f->p, SUPER_COPIES));
    case 1:
        return r->places[prng_below(&f->p, r->places_count)].page;
    default: /* block head, head - 1, … is one of the youngest */
        return rest_ring_page(r, r->head - (ring - limit) - 1 - prng_below(&f->p, limit - 1));
    }
}

/*
 * Two places are wrong after it. The exception (README.md): the block that vouches for the last
 * record went to where this record is, or its data, so that both are gone.
 */
static void a_misdirected_write_is_noticed_or_does_no_harm(void **state)
{
    struct rest r;
    struct flip f;
    uint64_t pages[WRITTEN_MAX], noticed = 0;
    uint8_t block[STORE_BLOCK];
    uint8_t(*old)[STORE_BLOCK] = mem_zalloc(WRITTEN_MAX * sizeof(*old));
    (void)state;

    for (uint64_t seed = 20; seed < (flip_is_full() ? 40 : 23); seed++) {
        rest_init(&r, seed, true);
        flip_init(&f, seed);
        uint32_t count = lies_find_written(&f, &r, pages, old, WRITTEN_MAX);
        for (uint32_t n = 0; n < 300; n++) {
            uint32_t i = (uint32_t)prng_below(&f.p, count);
            uint64_t to = lies_target(&f, &r, pages[i]);
            const struct place *from_place = rest_place(&r, pages[i]),
                               *to_place = rest_place(&r, to);
            bool unsays =
                pages[i] == rest_ring_page(&r, r.head) &&
                (to == rest_ring_page(&r, r.head - 1) || (to_place != NULL && to_place->prepared));
            if (to == pages[i] || (from_place != NULL && to_place != NULL) || unsays)
                continue;
            flip_restore(&f, &r);
            flip_read(&f, pages[i], block);
            flip_write(&f, pages[i], old[i]);
            flip_write(&f, to, block);
            int expected = lies_expected(&r, pages[i]);
            if (expected == 0)
                expected = lies_expected(&r, to);
            const uint64_t repaired = f.repaired;
            int result = flip_open(&f, from_place != NULL ? from_place : to_place,
                                   "a misdirected write", pages[i]);
            /* Two blocks of the log may share a parity block, or one may be the other's. */
            if (expected != 0 || !page_is_log(&r, pages[i]) || !page_is_log(&r, to))
                assert_int_equal(result, expected);
            noticed +=
                result != 0 || f.repaired > repaired || from_place != NULL || to_place != NULL;
        }
        probe_deinit(&f.probe);
        rest_deinit(&r);
    }
    printf("%llu misdirected writes were noticed\n", (unsigned long long)noticed);
    assert_true(noticed > 300);
    free(old);
}

/* ---- Reads that lie, once ---- */

struct lies {
    uint64_t starts, reads;
};

/* The start repairs it or is refused, or the block is refused; and the next start is right. */
static void lie_to_start(struct flip *f, const struct rest *r, enum sim_disk_lie lie,
                         uint64_t after, struct lies *noticed)
{
    struct world *w = &f->probe.w;
    struct ledger *l = &f->probe.ledger;

    flip_restore(f, r);
    sim_disk_lie(w->host, WORLD_PATH, lie, after);
    int result = world_open(w);
    assert_true(result == 0 || (result == -EBADMSG && strlen(w->open.error) >= 10));
    noticed->starts += result != 0 || world_status(w).log_repairs_total > 0;
    for (uint32_t i = 0; result == 0 && i < LEDGER_ITEMS; i++) {
        struct op *op = l->jobs[0].op;
        const struct shape *shape = item_newest(&l->items[i]);
        assert_int_equal(ledger_find(l, w->store, i), 0);
        int got = op_read(op, item_object(i), 0, LEDGER_BLOCKS);
        noticed->reads += got == -EBADMSG;
        assert_true(got == -EBADMSG || (got == 0 && ledger_read_shows(op, shape)));
    }
    sim_disk_clear_faults(w->host);
    world_crash(w, true);
    assert_int_equal(flip_open(f, NULL, "a read that lied, as number", after), 0);
}

static void count_reads(void *arg, enum sim_disk_op op)
{
    *(uint64_t *)arg += op == SIM_DISK_READ;
}

/* Reads that a start makes. */
static uint64_t lie_reads_of_start(struct flip *f, const struct rest *r)
{
    uint64_t reads = 0;

    flip_restore(f, r);
    sim_disk_watch(f->probe.w.host, count_reads, &reads);
    assert_int_equal(world_open(&f->probe.w), 0);
    sim_disk_watch(f->probe.w.host, NULL, NULL);
    return reads;
}

static void a_read_that_lies_is_noticed_and_nothing_is_built_on_it(void **state)
{
    struct rest r;
    struct flip f;
    struct lies noticed = {0};
    (void)state;

    rest_init(&r, 30, true);
    flip_init(&f, 31);
    uint64_t start = lie_reads_of_start(&f, &r);
    for (uint32_t n = 0; n < 500; n++) {
        uint64_t after = n % SUPER_COPIES;
        if (n % 2 != 0)
            after = start + prng_below(&f.p, 12);
        lie_to_start(&f, &r, SIM_LIE_READ_MISDIRECTED, after, &noticed);
        lie_to_start(&f, &r, SIM_LIE_READ_FLIPPED, prng_below(&f.p, start + 12), &noticed);
    }
    printf("%llu starts refused or repaired, %llu reads noticed\n",
           (unsigned long long)noticed.starts, (unsigned long long)noticed.reads);
    assert_true(noticed.starts > 10 && noticed.reads > 30);
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

/* A part of the log that is read from somewhere else holds no block that is known,
 * as if nothing had been written there yet. */
static void a_start_that_reads_the_log_in_a_wrong_place_notices(void **state)
{
    struct rest r;
    struct flip f;
    struct lies noticed = {0};
    (void)state;

    rest_init(&r, 30, true);
    flip_init(&f, 32);
    uint64_t start = lie_reads_of_start(&f, &r);
    for (uint32_t n = 0; n < 300; n++)
        lie_to_start(&f, &r, SIM_LIE_READ_MISDIRECTED,
                     SUPER_COPIES + prng_below(&f.p, start - SUPER_COPIES), &noticed);
    assert_true(noticed.starts > 10);
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

/* ---- … while the store works ---- */

/* Each block of an object is right, or is said to be damaged. */
static void lie_read_all(struct flip *f, uint32_t item)
{
    struct ledger *l = &f->probe.ledger;
    struct op *op = l->jobs[0].op;
    const struct shape *shape = item_newest(&l->items[item]);

    for (uint32_t b = 0; b < LEDGER_BLOCKS; b++) {
        int result = op_read(op, item_object(item), b, 1);
        f->bad_blocks += result == -EBADMSG;
        if (result != -EBADMSG && !shape_is_trimmable(l, item, shape))
            assert_int_equal(result, shape->there ? 0 : -ENOENT);
        assert_true(result == -EBADMSG || block_is(op->data, shape->values[b]));
    }
}

static void lie_life(struct flip *f, const struct rest *r, enum sim_disk_lie lie, uint64_t after)
{
    struct world *w = &f->probe.w;
    struct ledger *l = &f->probe.ledger;
    struct prng p;

    flip_restore(f, r);
    assert_int_equal(world_open(w), 0);
    sim_disk_lie(w->host, WORLD_PATH, lie, after);
    prng_init(&p, after);
    for (uint32_t i = 0; i < 30; i++) {
        struct step st = rest_random(&p);
        if (st.kind == STEP_CRASH || st.kind == STEP_RESTART)
            continue;
        ledger_step(l, &st);
        ledger_wait(l);
    }
    assert_string_equal(l->error, "");
    ledger_settle(l);
    for (uint32_t i = 0; i < LEDGER_ITEMS; i++)
        lie_read_all(f, i);
    world_settle(w);
    world_crash(w, true);
    sim_disk_clear_faults(w->host);
    int result = world_open(w);
    f->refused += result != 0;
    f->repaired += result == 0 && world_status(w).log_repairs_total > 0;
    assert_true(result == 0 || (result == -EBADMSG && strlen(w->open.error) >= 10));
    for (uint32_t i = 0; result == 0 && i < LEDGER_ITEMS; i++) {
        assert_int_equal(ledger_find(l, w->store, i), 0);
        lie_read_all(f, i);
    }
    ledger_forget_jobs(l);
}

static void a_write_that_lies_to_a_store_at_work_is_noticed_at_the_latest_by_a_start(void **state)
{
    static const enum sim_disk_lie lies[] = {SIM_LIE_WRITE_DROPPED, SIM_LIE_WRITE_MISDIRECTED};
    struct rest r;
    struct flip f;
    (void)state;

    rest_init(&r, 40, true);
    flip_init(&f, 41);
    for (uint32_t n = 0; n < 100; n++)
        lie_life(&f, &r, lies[n % 2], n / 2);
    printf("%llu starts refused or repaired, %llu reads noticed\n",
           (unsigned long long)(f.refused + f.repaired), (unsigned long long)f.bad_blocks);
    assert_true(f.refused + f.repaired > 20 && f.bad_blocks > 20);
    probe_deinit(&f.probe);
    rest_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flipped_bit_in_a_superblock_does_no_harm),
        cmocka_unit_test(a_flipped_bit_in_the_log_is_said_or_does_no_harm),
        cmocka_unit_test(a_flipped_bit_in_data_is_said_for_that_block_only),
        cmocka_unit_test(within_50_ms_only_the_last_record_may_be_taken_for_torn),
        cmocka_unit_test(a_lost_write_is_noticed_or_does_no_harm),
        cmocka_unit_test(a_misdirected_write_is_noticed_or_does_no_harm),
        cmocka_unit_test(a_read_that_lies_is_noticed_and_nothing_is_built_on_it),
        cmocka_unit_test(a_start_that_reads_the_log_in_a_wrong_place_notices),
        cmocka_unit_test(a_write_that_lies_to_a_store_at_work_is_noticed_at_the_latest_by_a_start),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
