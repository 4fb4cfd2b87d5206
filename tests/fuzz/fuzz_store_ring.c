/*
 * A log of any bytes. Each input is cut into blocks of the ring, sealed so that they chain, and put
 * into a small store; then it is opened. It is refused, or it serves and survives another start; it
 * never crashes, and no block lies in two objects.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "io/sim/sim.h"
#include "../unit/store/test_store_legacy.h"

enum {
    SIZE = 64 << 20,
    BLOCKS_MAX = 8, /* of the log, besides the first; a parity run counts as one */
};

#define PATH "osd"

struct world {
    struct sim *sim;
    struct sim_host *host;
    struct loop *loop;
    struct store_open open;
    bool opened;
};

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A start takes so long that inputs which grow with time would never be as long as one record. */
int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    static char *args[64], option[] = "-len_control=0";
    int count = *argc < 62 ? *argc : 62;

    memcpy(args, *argv, (size_t)count * sizeof(*args));
    args[count] = option;
    *argv = args;
    *argc = count + 1;
    return 0;
}

static void on_failed(void *arg, int error, const char *what)
{
    (void)arg;
    (void)error;
    (void)what;
    never("the disk is healthy");
}

static void on_opened(struct store_open *o)
{
    container_of(o, struct world, open)->opened = true;
}

static bool is_open(void *arg)
{
    return ((struct world *)arg)->opened;
}

static void world_open(struct world *w)
{
    w->opened = false;
    w->open = (struct store_open){
        .config = {.loop = w->loop, .path = PATH, .osd = 1, .failed = on_failed},
        .done = on_opened,
    };
    store_open_start(&w->open);
    check(sim_run_until_true(w->sim, is_open, w, sim_now(w->sim) + 60 * NS_PER_S));
}

static void world_close(struct world *w)
{
    sim_host_crash(w->host, true);
    if (w->open.store != NULL)
        store_close(w->open.store);
    loop_destroy(w->loop);
    w->loop = sim_loop_create(w->host);
}

static uint64_t take_u64(const uint8_t **data, size_t *size)
{
    uint8_t bytes[8] = {0};
    size_t len = *size < sizeof(bytes) ? *size : sizeof(bytes);

    memcpy(bytes, *data, len);
    *data += len;
    *size -= len;
    return get_u64(bytes);
}

/* A TAKE, STABLE or LOST record with the right length, and small numbers in it. Returns that length. */
static uint32_t paged_record(uint8_t *buf, uint64_t control, const uint8_t *data, size_t len)
{
    uint8_t in[RECORD_LOST_ROW_MAX] = {0};

    len = len < sizeof(in) ? len : sizeof(in);
    for (size_t i = 0; i < len; i++)
        in[i] = data[i] % 4 == 0 ? data[i] / 16 : 0;
    if (control % 3 == 0) {
        stable_encode(buf, in[0], (struct stable_pair[]){{in[1], in[2]}, {in[3], in[4]}}, 2);
        return stable_size(2);
    }
    if (control % 3 == 1)
        return lost_encode(buf, &(struct record_lost){{.slot = in[1]}, in, (uint32_t)len});

    const struct record_head h = {RECORD_TAKE, 0, 1, 1, .id = {1, in[0]}, .version = in[1]};
    record_head_encode(buf, &h);
    record_run_put(buf, 0, &(struct record_run){in[2], 1, 1000u + in[3], true, false});
    memcpy(buf + record_prepared_at(&h), in + 4, RECORD_PLACEMENT);
    return record_length(&h);
}

/* Payload of a block: records made of the input, in pieces that fit; or the input as it is. */
static void block_fill(uint8_t *block, struct block_head *h, uint64_t *seq, const uint8_t **data,
                       size_t *size)
{
    uint64_t control = take_u64(data, size);
    size_t len = control >> 8 & 0xfff;

    len = len < *size ? len : *size;
    if (len == 0)
        return;
    if (control % 4 == 0) {
        len = len < block_payload(h) ? len & ~(size_t)7 : block_payload(h);
        memcpy(block + block_header(h), *data, len);
        h->record = *seq + 1;
        h->used = (uint32_t)len;
    } else if (control % 4 == 1) {
        uint8_t record[RECORD_LOST_HEADER + RECORD_LOST_ROW_MAX] = {0};
        const uint32_t total = paged_record(record, control, *data, len);
        piece_put(block, h,
                  &(struct piece){.seq = ++*seq, .total = total, .len = total, .bytes = record});
    } else {
        const uint32_t part = (uint32_t)least_of(len, block_payload(h) - PIECE_HEADER);
        struct piece p = {.seq = ++*seq, .total = part, .len = part, .bytes = *data};
        piece_put(block, h, &p);
    }
    *data += len;
    *size -= len;
}

/* In version 4, a block may pose as the parity of all before it. */
static void fuzz_seal_legacy(uint8_t *block, struct block_head *h, uint64_t control)
{
    h->group_index = (uint32_t)h->seq - 1;
    if (block_is_paged(h) && (control & 1) != 0) {
        h->flags = BLOCK_PARITY;
        h->used = 0;
    }
    legacy_seal(block, h);
}

static void world_put_log(struct world *w, const uint8_t *data, size_t size)
{
    struct loop_file *file;
    struct superblock sb;
    struct block_head head;
    uint8_t *block = mem_alloc_aligned((size_t)PARITY_RUN * STORE_BLOCK, STORE_BLOCK);
    struct parity parity = {0};
    uint64_t seq = 0;

    check(loop_file_open(w->loop, PATH, LOOP_FILE_WRITE, &file) == 0);
    check(loop_read_now(file, block, STORE_BLOCK, 0) == STORE_BLOCK);
    check(superblock_decode(block, &sb) == 0);
    check(loop_read_now(file, block, STORE_BLOCK, 2 * STORE_BLOCK) == STORE_BLOCK);
    check(block_open(block, sb.nonce, &head) == 0);
    for (uint32_t i = 0; i < BLOCKS_MAX && size > 0; i++) {
        uint64_t control = take_u64(&data, &size);
        const uint64_t n = head.seq + 1;
        uint32_t count = 1;
        struct block_head h = {
            .nonce = sb.nonce,
            .seq = n,
            .boot = 1,
            .prev_crc = head.crc,
            .mark = control >> 8 & 0xff,
            .tail = 1 + (control >> 16) % n,
            .durable = (control >> 24) % n,
            .old_version = head.old_version,
            .flags = control >> 32 & (BLOCK_COPIES | BLOCK_CONTINUES),
            .cut = (control >> 40 & 0xff) % (n + 1),
        };
        memset(block, 0, STORE_BLOCK);
        if (parity.count > 0 && (control & 1) != 0) {
            parity_end_group(&parity, block, &head);
            count = PARITY_RUN;
        } else {
            block_fill(block, &h, &seq, &data, &size);
            if (block_has_runs(&h))
                parity_seal(&parity, block, &h);
            else
                fuzz_seal_legacy(block, &h, control);
            head = h;
        }
        block[STORE_BLOCK / 2] ^= (control & 14) == 2;
        const size_t len = (size_t)count * STORE_BLOCK;
        check(loop_write_now(file, block, len, (1 + n) * STORE_BLOCK) == (int64_t)len);
    }
    check(loop_flush_now(file) == 0);
    loop_file_close(file);
    free(block);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world w = {.sim = sim_create(&(struct sim_config){.seed = 1})};
    const struct store_format f = {.osd = 1, .size = SIZE, .object_size = 128 << 10};
    /* Half of all inputs make the disk of an earlier release. */
    const enum legacy_kind kind =
        size % 2 != 0 ? LEGACY_NONE
                      : (enum legacy_kind)(LEGACY_0_1 + size / 2 % (LEGACY_KINDS - 1));

    w.host = sim_host_create(w.sim, 1);
    w.loop = sim_loop_create(w.host);
    check(store_format(w.loop, PATH, &f, false) == 0);
    check(loop_dir_sync(w.loop, ".") == 0);
    if (kind != LEGACY_NONE)
        legacy_end(legacy_begin(w.loop, PATH, kind, 1));
    world_put_log(&w, data, size);
    world_open(&w);
    if (w.open.result == 0) {
        struct store_status first, again;
        store_status(w.open.store, &first);
        sim_run_until(w.sim, sim_now(w.sim) + NS_PER_S);
        world_close(&w);
        world_open(&w);
        check(w.open.result == 0);
        store_status(w.open.store, &again);
        check(first.objects == again.objects && first.used_bytes == again.used_bytes);
        check(first.dedups == again.dedups && first.tombstones == again.tombstones);
    } else {
        check(w.open.result == -EBADMSG || w.open.result == -ENOTSUP);
    }
    world_close(&w);
    loop_destroy(w.loop);
    sim_destroy(w.sim);
    return 0;
}
