/*
 * How long does a cluster keep its clients waiting, and does it keep what it acknowledged?
 *
 *   bench_client_stall --write  --dir NODE_DIR --image NAME --journal FILE [--seconds N] [--depth
 * N]
 *                      [--blocks N] [--drain N] [--contact ADDR:PORT]...
 *   bench_client_stall --verify --dir NODE_DIR --image NAME --journal FILE [--depth N]
 *
 * A process of its own on our client library. NODE_DIR is any node's directory: its identity
 * has the cluster and its secret, its identity and ports have addresses.
 *
 * --write keeps N writes of 4 KiB in flight, each to a block that has none, and records the longest
 * time in which no write was answered. Every block says which write it is. The journal holds, for
 * each block, the newest write that was started and the newest that was answered.
 * --mixed reads and writes blocks that others of its operations use at the same time, an image that
 * was never written, and checks in the end that what was seen of each block is linearizable.
 * --fill writes each block once, in order, or only --first N of them, here and there, and ends;
 * blocks lie --stride BYTES from each other (4096). With --until FILE, --write and --mixed end when
 * that file is there, or after --seconds. Of a full disk --mixed asks no more than that a refused
 * write was done or not.
 * --where says which OSDs have the image's first object: its primary, then the others of S.
 * --make-pool N makes a pool named as --image says, of N copies that serves with one (min_size 1),
 * which the command line does not offer.
 * --verify reads every block of the journal: it must hold, to the byte, a write not older than the
 * one that was answered and not newer than the one that was started.
 *
 * The journal: u64 magic, u64 run, u64 blocks, then for each block u64 started, u64 answered.
 * It is a mapped file: it survives the end of this process, not of the machine.
 *
 * One line of JSON at the end. Exit 0: as promised; 1: not; 2: usage.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/pool.h"
#include "base/prng.h"
#include "base/text.h"
#include "client/net.h"
#include "net/tls.h"
#include "tests/chaos/stamp.h"
#include "tests/sim/checks/history.c"
#include "host/keyring.h"
#include "host/loops.h"
#include "net/hosts.h"

enum {
    BLOCK = STAMP_SIZE,
    DEPTH_MAX = 256,
    CONTACTS_MAX = 16,
    HISTOGRAM_MAX = 64 * 16,
    CONNECT_MS = 60000,
    LOOK_MS = 10,
    UNTIL_MS = 50,
    LEAVE_MS = 2000,
    VERIFY_SECONDS = 3600,
};

#define JOURNAL_MAGIC 0x314c4c4154534b53ull

struct journal_block {
    uint64_t started, answered;
};

struct journal {
    uint64_t magic, run, blocks;
    struct journal_block block[];
};

enum phase {
    PHASE_CONNECTING, /* waits for a map that has the image */
    PHASE_RUNNING,    /* waits for answers */
    PHASE_DRAINING,   /* waits for the last answers */
    PHASE_LEAVING     /* waits until the cluster has forgotten our id */
};

struct slot {
    bool is_write;
    struct client_op op;
    struct bench *bench;
    uint64_t block, version;
    uint64_t started_ns;
    bool is_busy, is_done;
    uint8_t *buf;
};

struct bench {
    bool is_write, is_where, is_fill, is_mixed;
    uint64_t pool_replicas; /* --make-pool */
    const char *until_path;
    uint64_t until_look_ns; /* when to look for it again */
    uint64_t no_space;
    struct history *histories; /* --mixed: of each block */
    uint64_t violations;
    uint64_t fill_step; /* from one block to the next; no factor in common with their number */
    uint64_t stride, first, fill_next; /* where blocks lie; --fill: so many of them */
    const char *dir, *image_name, *journal_path;
    uint64_t seconds, depth, blocks, drain_seconds;
    struct net_identity identity;
    struct loop_addr contacts[CONTACTS_MAX];
    uint32_t contacts_count;

    struct loop *loop;
    struct client_net way; /* to the cluster */
    struct client_handle *image;
    struct task task;
    struct loop_timer timer;
    enum phase phase;
    uint64_t phase_until_ns;
    struct meta_call leave;
    bool has_left;

    struct prng prng;
    struct journal *journal;
    size_t journal_size;
    bool *block_is_busy;
    uint64_t verify_next;
    struct slot slots[DEPTH_MAX];
    uint32_t busy_count;

    uint64_t begin_ns, last_answer_ns;
    uint64_t gap_ns, gap_at_ns, gaps_over_100ms;
    uint64_t answers, errors, bad_blocks;
    uint64_t histogram[HISTOGRAM_MAX];
    uint64_t slowest_ns;
    int error;
};

/* ---- What a block says ---- */

/* A block of which no write was answered may hold what was there before this journal. */
static bool stamp_is_good(const struct bench *b, uint64_t block, const uint8_t *buf)
{
    const struct journal_block *j = &b->journal->block[block];
    uint64_t version = get_u64(buf + 16);
    uint8_t expected[BLOCK];

    if (j->answered == 0 && get_u64(buf) != b->journal->run)
        return true;
    if (version == 0 || version < j->answered || version > j->started)
        return false;
    stamp_put(expected, b->journal->run, block, version);
    return memcmp(expected, buf, BLOCK) == 0;
}

/* ---- Numbers ---- */

/* 8 steps for each power of two. */
static uint32_t histogram_place(uint64_t us)
{
    uint32_t power = us < 16 ? 0 : 60 - (uint32_t)__builtin_clzll(us);

    return power * 16 + (uint32_t)(us >> power);
}

static uint64_t histogram_value(uint32_t place)
{
    uint32_t power = place / 16;

    return (uint64_t)(place - power * 16) << power;
}

static uint64_t histogram_percentile(const struct bench *b, uint64_t per_mille)
{
    uint64_t seen = 0, total = 0;

    for (uint32_t i = 0; i < HISTOGRAM_MAX; i++)
        total += b->histogram[i];
    for (uint32_t i = 0; i < HISTOGRAM_MAX; i++) {
        seen += b->histogram[i];
        if (seen * 1000 >= total * per_mille && seen > 0)
            return histogram_value(i);
    }
    return 0;
}

/* From the last answer, or from the beginning, to now. */
static void note_gap(struct bench *b, uint64_t now)
{
    uint64_t gap = now - b->last_answer_ns;

    if (gap > 100 * NS_PER_MS)
        b->gaps_over_100ms++;
    if (gap > b->gap_ns) {
        b->gap_ns = gap;
        b->gap_at_ns = b->last_answer_ns - b->begin_ns;
    }
    b->last_answer_ns = now;
}

/* Blocks whose content an answer vouches for. */
static uint64_t blocks_answered(const struct bench *b)
{
    uint64_t count = 0;

    for (uint64_t i = 0; i < b->blocks; i++)
        count += b->journal->block[i].answered != 0;
    return count;
}

static bool is_ok(const struct bench *b)
{
    if (b->is_where || b->pool_replicas > 0)
        return b->error == 0;
    return b->error == 0 && b->errors == 0 && b->violations == 0 && b->bad_blocks == 0 &&
           b->busy_count == 0 && (b->is_write || b->verify_next >= b->blocks);
}

static void print_where(struct bench *b)
{
    const struct map *m = client_map(b->way.client);
    const struct map_image *image = map_image_by_name(m, b->image_name);
    const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
    const struct map_pg *pg = pool != NULL ? map_pg(m, map_pg_of(pool, image, 0)) : NULL;

    if (pg == NULL) {
        b->error = -ENOENT;
        return;
    }
    printf("{\"primary\": %u, \"set\": [", pg->primary);
    for (uint32_t i = 0; i < pg->set_count; i++)
        printf("%s%u", i > 0 ? ", " : "", pg->set[i]);
    printf("]}\n");
}

static void print_result(struct bench *b)
{
    struct client_status st;
    uint64_t took_ns = loop_now(b->loop) - b->begin_ns;

    client_status(b->way.client, &st);
    printf("{\"mode\": \"%s\", \"seconds\": %.3f, \"depth\": %llu, \"answers\": %llu, "
           "\"iops\": %.0f, \"errors\": %llu, \"bad_blocks\": %llu, \"violations\": %llu, "
           "\"unanswered\": %u, \"no_space\": %llu, "
           "\"gap_max_ms\": %.3f, \"gap_max_at_ms\": %.0f, \"gaps_over_100ms\": %llu, "
           "\"latency_us\": {\"p50\": %llu, \"p90\": %llu, \"p99\": %llu, \"p999\": %llu, "
           "\"max\": %llu}, \"blocks_answered\": %llu, \"retries\": %llu, \"fenced\": %llu, "
           "\"slowest_ms\": %.3f, \"ok\": %s}\n",
           b->is_write ? "write" : "verify", (double)took_ns / 1e9, (unsigned long long)b->depth,
           (unsigned long long)b->answers, (double)b->answers * 1e9 / (double)took_ns,
           (unsigned long long)b->errors, (unsigned long long)b->bad_blocks,
           (unsigned long long)b->violations, b->busy_count, (unsigned long long)b->no_space,
           (double)b->gap_ns / 1e6, (double)b->gap_at_ns / 1e6,
           (unsigned long long)b->gaps_over_100ms, (unsigned long long)histogram_percentile(b, 500),
           (unsigned long long)histogram_percentile(b, 900),
           (unsigned long long)histogram_percentile(b, 990),
           (unsigned long long)histogram_percentile(b, 999),
           (unsigned long long)histogram_percentile(b, 1000),
           (unsigned long long)blocks_answered(b), (unsigned long long)st.retries_total,
           (unsigned long long)st.fenced_total, (double)b->slowest_ns / 1e6,
           is_ok(b) ? "true" : "false");
}

/* ---- The journal ---- */

static bool journal_is_good(const struct bench *b)
{
    return b->journal->magic == JOURNAL_MAGIC &&
           b->journal_size ==
               sizeof(struct journal) + b->journal->blocks * sizeof(struct journal_block);
}

static int journal_map_file(struct bench *b, int fd)
{
    off_t size = lseek(fd, 0, SEEK_END);
    off_t size_new = (off_t)(sizeof(struct journal) + b->blocks * sizeof(struct journal_block));

    if (b->is_write && size != size_new) { /* another one, or none: begin anew */
        if (ftruncate(fd, 0) != 0 || ftruncate(fd, size_new) != 0)
            return -errno;
        size = size_new;
    }
    if (size < (off_t)sizeof(struct journal))
        return -EINVAL;
    b->journal_size = (size_t)size;
    void *p = mmap(NULL, b->journal_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED)
        return -errno;
    b->journal = p;
    return 0;
}

/* --write goes on with a journal of as many blocks, so that a later --verify sees all runs. */
static int journal_map(struct bench *b)
{
    int fd = open(b->journal_path, b->is_write ? O_RDWR | O_CREAT : O_RDWR, 0600);

    if (fd < 0)
        return -errno;
    int error = journal_map_file(b, fd);
    close(fd);
    if (error != 0)
        return error;
    if (b->is_write && !journal_is_good(b)) {
        memset(b->journal, 0, b->journal_size);
        b->journal->run = loop_random_u64(b->loop);
        b->journal->blocks = b->blocks;
        b->journal->magic = JOURNAL_MAGIC;
    }
    if (!journal_is_good(b))
        return -EINVAL;
    b->blocks = b->journal->blocks;
    return 0;
}

/* ---- The load ---- */

static void wake(struct bench *b)
{
    loop_wake(b->loop, &b->task);
}

static void on_op(struct client_op *op)
{
    struct slot *s = container_of(op, struct slot, op);

    s->is_done = true;
    wake(s->bench);
}

static void on_timer(struct loop_timer *timer)
{
    wake(container_of(timer, struct bench, timer));
}

static void slot_start(struct bench *b, struct slot *s, uint64_t block)
{
    s->block = block;
    s->is_busy = true;
    b->busy_count++;
    s->is_write = b->is_write && !(b->is_mixed && prng_chance(&b->prng, 1, 2));
    if (s->is_write) {
        s->version = ++b->journal->block[block].started;
        b->block_is_busy[block] = !b->is_mixed;
        stamp_put(s->buf, b->journal->run, block, s->version);
    }
    s->op = (struct client_op){
        .kind = s->is_write ? CLIENT_WRITE : CLIENT_READ,
        .handle = b->image,
        .offset = block * b->stride,
        .len = BLOCK,
        .buf = s->buf,
        .done = on_op,
    };
    s->started_ns = loop_now(b->loop);
    client_op_start(b->way.client, &s->op);
}

/* What a read saw: the write of this run, or that there was none; anything else is a bad block. */
static uint64_t slot_value(struct bench *b, const struct slot *s)
{
    uint64_t version;

    if (s->is_write)
        return s->version;
    if (!stamp_get(s->buf, b->journal->run, s->block, &version)) {
        b->bad_blocks++;
        fprintf(stderr, "block %llu is bad\n", (unsigned long long)s->block);
    }
    return version;
}

static void slot_record(struct bench *b, struct slot *s, uint64_t answer_ns)
{
    if (!s->is_write && answer_ns == HISTORY_NEVER)
        return; /* it saw nothing */
    history_add(&b->histories[s->block], &(struct history_op){.write = s->is_write,
                                                              .value = slot_value(b, s),
                                                              .call_ns = s->started_ns,
                                                              .answer_ns = answer_ns});
}

/* Can what was seen of each block be explained by one that does one thing at a time? */
static void mixed_check(struct bench *b)
{
    for (uint64_t i = 0; i < b->depth; i++) {
        if (b->slots[i].is_busy && b->slots[i].is_write)
            slot_record(b, &b->slots[i], HISTORY_NEVER);
    }
    for (uint64_t block = 0; block < b->blocks; block++) {
        uint64_t one = 0, two = 0;
        const char *why = history_check(&b->histories[block], &one, &two);
        if (why == NULL)
            continue;
        b->violations++;
        fprintf(stderr, "block %llu: %s (writes %llu, %llu)\n", (unsigned long long)block, why,
                (unsigned long long)one, (unsigned long long)two);
    }
}

static void slot_take_answer(struct bench *b, struct slot *s)
{
    uint64_t now = loop_now(b->loop);

    s->is_done = false;
    s->is_busy = false;
    b->busy_count--;
    note_gap(b, now);
    if (s->is_write)
        b->block_is_busy[s->block] = false;
    if (b->is_mixed)
        slot_record(b, s, s->op.result == 0 ? now : HISTORY_NEVER);
    if (b->is_mixed && s->op.result == -ENOSPC) {
        b->no_space++;
        return;
    }
    if (s->op.result != 0) {
        b->errors++;
        fprintf(stderr, "block %llu: %s\n", (unsigned long long)s->block, strerror(-s->op.result));
        return;
    }
    b->answers++;
    b->histogram[histogram_place((now - s->started_ns) / 1000)]++;
    b->slowest_ns = now - s->started_ns > b->slowest_ns ? now - s->started_ns : b->slowest_ns;
    if (s->is_write) {
        b->journal->block[s->block].answered = s->version;
    } else if (!b->is_mixed && !stamp_is_good(b, s->block, s->buf)) {
        const struct journal_block *j = &b->journal->block[s->block];
        b->bad_blocks++;
        fprintf(stderr,
                "block %llu is bad: it says run %016llx block %llu write %llu; "
                "answered %llu, started %llu of run %016llx\n",
                (unsigned long long)s->block, (unsigned long long)get_u64(s->buf),
                (unsigned long long)get_u64(s->buf + 8), (unsigned long long)get_u64(s->buf + 16),
                (unsigned long long)j->answered, (unsigned long long)j->started,
                (unsigned long long)b->journal->run);
    }
}

/* False: there is nothing more to start. */
static bool start_next(struct bench *b, struct slot *s)
{
    uint64_t block = b->verify_next;

    if (b->is_fill) {
        if (b->fill_next >= b->first)
            return false;
        block = b->fill_next++ * b->fill_step % b->blocks;
    } else if (b->is_write) {
        do {
            block = prng_below(&b->prng, b->blocks);
        } while (b->block_is_busy[block]); /* there are more blocks than slots */
    } else if (b->verify_next++ >= b->blocks) {
        return false;
    }
    slot_start(b, s, block);
    return true;
}

static void take_answers(struct bench *b)
{
    for (uint64_t i = 0; i < b->depth; i++) {
        if (b->slots[i].is_done)
            slot_take_answer(b, &b->slots[i]);
    }
}

/* ---- Phases ---- */

static void enter(struct bench *b, enum phase phase, uint64_t ms)
{
    b->phase = phase;
    b->phase_until_ns = loop_now(b->loop) + ms * NS_PER_MS;
    loop_timer_start(b->loop, &b->timer, b->phase_until_ns);
    wake(b);
}

static void on_left(struct meta_call *call)
{
    struct bench *b = container_of(call, struct bench, leave);

    b->has_left = true;
    wake(b);
}

/* The result stands; give the client id back. */
static void finish(struct bench *b)
{
    struct client_status st;

    client_status(b->way.client, &st);
    enter(b, PHASE_LEAVING, 2 * LEAVE_MS);
    b->leave.loop = b->loop;
    b->leave.command =
        (struct meta_command){.kind = META_CLIENT_REMOVE, .client_remove = {.client = st.id}};
    b->leave.deadline_ns = loop_now(b->loop) + LEAVE_MS * NS_PER_MS;
    b->leave.done = on_left;
    if (st.id != 0)
        meta_remote_access(b->way.remote)->submit(meta_remote_access(b->way.remote), &b->leave);
    else
        b->has_left = true;
}

static void on_pool(struct meta_call *call)
{
    struct bench *b = container_of(call, struct bench, leave);

    b->error = call->result.code;
    if (b->error != 0)
        fprintf(stderr, "no pool %s: %s\n", b->image_name, call->result.message);
    loop_stop(b->loop);
}

static void make_pool(struct bench *b)
{
    b->leave.loop = b->loop;
    b->leave.command = (struct meta_command){.kind = META_POOL_CREATE,
                                             .pool_create = {.name = b->image_name,
                                                             .replicas = (uint32_t)b->pool_replicas,
                                                             .min_size = 1,
                                                             .pg_count = 16,
                                                             .object_size = 128 << 10}};
    b->leave.deadline_ns = loop_now(b->loop) + CONNECT_MS * NS_PER_MS;
    b->leave.done = on_pool;
    meta_remote_access(b->way.remote)->submit(meta_remote_access(b->way.remote), &b->leave);
}

static void step_connecting(struct bench *b, uint64_t now)
{
    int error = client_image_open(b->way.client, b->image_name, &b->image);

    if (error != 0 && now >= b->phase_until_ns) {
        fprintf(stderr, "no image %s: %s\n", b->image_name,
                error == -EAGAIN ? "no answer from the cluster" : strerror(-error));
        b->error = error;
        loop_stop(b->loop);
        return;
    }
    if (error != 0) {
        loop_timer_start(b->loop, &b->timer, now + LOOK_MS * NS_PER_MS);
        return;
    }
    if (client_handle_size(b->image) < b->blocks * b->stride) {
        fprintf(stderr, "the image is smaller than %llu blocks\n", (unsigned long long)b->blocks);
        b->error = -EINVAL;
        loop_stop(b->loop);
        return;
    }
    if (b->is_where) {
        print_where(b);
        loop_stop(b->loop);
        return;
    }
    b->begin_ns = b->last_answer_ns = now;
    enter(b, PHASE_RUNNING, (b->is_write ? b->seconds : VERIFY_SECONDS) * 1000);
}

/* Has somebody made the file that ends the load? */
static bool is_told_to_end(struct bench *b, uint64_t now)
{
    if (b->until_path == NULL || now < b->until_look_ns)
        return false;
    b->until_look_ns = now + UNTIL_MS * NS_PER_MS;
    loop_timer_start(b->loop, &b->timer,
                     b->until_look_ns < b->phase_until_ns ? b->until_look_ns : b->phase_until_ns);
    return access(b->until_path, F_OK) == 0;
}

static void step_running(struct bench *b, uint64_t now)
{
    bool goes_on = now < b->phase_until_ns && !is_told_to_end(b, now);

    for (uint64_t i = 0; goes_on && i < b->depth; i++) {
        if (!b->slots[i].is_busy)
            goes_on = start_next(b, &b->slots[i]);
    }
    if (!goes_on)
        enter(b, PHASE_DRAINING, b->drain_seconds * 1000);
}

static void step(struct task *task)
{
    struct bench *b = container_of(task, struct bench, task);
    uint64_t now = loop_now(b->loop);

    take_answers(b);
    switch (b->phase) {
    case PHASE_CONNECTING:
        step_connecting(b, now);
        return;
    case PHASE_RUNNING:
        step_running(b, now);
        return;
    case PHASE_DRAINING:
        if (b->busy_count > 0 && now < b->phase_until_ns)
            return;
        if (b->busy_count > 0)
            note_gap(b, now);
        if (b->is_mixed)
            mixed_check(b);
        print_result(b);
        finish(b);
        return;
    case PHASE_LEAVING:
        if (b->has_left || now >= b->phase_until_ns)
            loop_stop(b->loop);
        return;
    }
}

/* ---- The way to the cluster ---- */

static int connect_cluster(struct bench *b)
{
    struct net_config net = {
        .loop = b->loop,
        .identity = b->identity,
        .self = net_endpoint_make(NET_CLIENT, loop_random_u64(b->loop) >> 8),
    };
    struct relay_config relays;
    struct problem problem;

    if (loops_choose_relays(&relays, &problem) < 0)
        return -EINVAL;
    const int error = client_net_open_remote(&b->way, &net, b->contacts, b->contacts_count, 0);
    if (error == 0)
        client_use_relays(b->way.client, &relays);
    return error;
}

/* ---- The node directory, as far as it concerns a client ---- */

static void add_contact(struct bench *b, const char *text)
{
    struct loop_addr addr;

    if (b->contacts_count < CONTACTS_MAX && loop_addr_parse(text, &addr) && addr.port != 0)
        b->contacts[b->contacts_count++] = addr;
}

static bool take_identity_line(struct bench *b, const char *key, const char *value)
{
    if (strcmp(key, "cluster") == 0)
        return hex_decode(value, b->identity.cluster, sizeof(b->identity.cluster));
    if (strcmp(key, "node") == 0)
        b->identity.node = (uint32_t)strtoul(value, NULL, 10);
    if (strcmp(key, "secret") == 0)
        return hex_decode(value, b->identity.secret, sizeof(b->identity.secret));
    if (strcmp(key, "contact") == 0 && strchr(value, '@') != NULL)
        add_contact(b, strchr(value, '@') + 1);
    return true;
}

/* `identity`: lines of key = value. */
static bool read_identity(struct bench *b)
{
    char path[4096], line[512], key[64], value[256];
    bool is_good = true;

    snprintf(path, sizeof(path), "%s/identity", b->dir);
    FILE *f = fopen(path, "r");
    if (f == NULL) {
        fprintf(stderr, "%s: %s\n", path, strerror(errno));
        return false;
    }
    while (is_good && fgets(line, sizeof(line), f) != NULL) {
        if (sscanf(line, " %63[a-z_] = %255s", key, value) == 2)
            is_good = take_identity_line(b, key, value);
    }
    fclose(f);
    return is_good;
}

/* `ports`: JSON, of which only "advertise": "IP:PORT" is of interest. */
static void read_ports(struct bench *b)
{
    char path[4096], text[4096], value[128];

    snprintf(path, sizeof(path), "%s/ports", b->dir);
    FILE *f = fopen(path, "r");
    if (f == NULL)
        return;
    size_t len = fread(text, 1, sizeof(text) - 1, f);
    fclose(f);
    text[len] = 0;
    const char *at = strstr(text, "\"advertise\"");
    if (at != NULL && sscanf(at, "\"advertise\" : \"%127[^\"]\"", value) == 1)
        add_contact(b, value);
}

/* ---- Start and end ---- */

static bool take_option(struct bench *b, const char *name, const char *value)
{
    if (strcmp(name, "--dir") == 0)
        b->dir = value;
    else if (strcmp(name, "--image") == 0)
        b->image_name = value;
    else if (strcmp(name, "--journal") == 0)
        b->journal_path = value;
    else if (strcmp(name, "--contact") == 0)
        add_contact(b, value);
    else if (strcmp(name, "--until") == 0)
        b->until_path = value;
    else if (strcmp(name, "--make-pool") == 0)
        return str_to_u64(value, &b->pool_replicas) && b->pool_replicas > 0;
    else if (strcmp(name, "--seconds") == 0)
        return str_to_u64(value, &b->seconds);
    else if (strcmp(name, "--drain") == 0)
        return str_to_u64(value, &b->drain_seconds);
    else if (strcmp(name, "--depth") == 0)
        return str_to_u64(value, &b->depth) && b->depth > 0 && b->depth <= DEPTH_MAX;
    else if (strcmp(name, "--blocks") == 0)
        return str_to_u64(value, &b->blocks);
    else if (strcmp(name, "--first") == 0)
        return str_to_u64(value, &b->first);
    else if (strcmp(name, "--stride") == 0)
        return str_to_u64(value, &b->stride) && b->stride >= BLOCK && b->stride % BLOCK == 0;
    else
        return false;
    return true;
}

static bool needs_journal(const struct bench *b)
{
    return !b->is_where && b->pool_replicas == 0;
}

static bool parse_options(struct bench *b, int argc, char **argv)
{
    bool has_mode = false;

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--write") == 0 || strcmp(argv[i], "--verify") == 0) {
            b->is_write = strcmp(argv[i], "--write") == 0;
            has_mode = true;
        } else if (strcmp(argv[i], "--where") == 0) {
            b->is_where = has_mode = true;
        } else if (strcmp(argv[i], "--mixed") == 0) {
            b->is_write = b->is_mixed = has_mode = true;
        } else if (strcmp(argv[i], "--fill") == 0) {
            b->is_write = b->is_fill = has_mode = true;
        } else if (i + 1 == argc || !take_option(b, argv[i], argv[i + 1])) {
            fprintf(stderr, "%s: not understood: %s\n", argv[0], argv[i]);
            return false;
        } else {
            i++;
        }
    }
    has_mode = has_mode || b->pool_replicas > 0;
    if (!has_mode || b->dir == NULL || b->image_name == NULL ||
        (b->journal_path == NULL && needs_journal(b)) || b->blocks < 2 * b->depth) {
        fprintf(stderr,
                "usage: %s --write|--mixed|--fill|--verify|--where|--make-pool N --dir NODE_DIR "
                "--image NAME "
                "--journal FILE "
                "[--seconds N] [--drain N] [--depth 1..%d] [--blocks N, at least twice the depth] "
                "[--contact ADDR] [--until FILE]\n",
                argv[0], DEPTH_MAX);
        return false;
    }
    return true;
}

/* All blocks in order; of some of them, each somewhere else. */
static uint64_t fill_step(const struct bench *b)
{
    uint64_t step = b->first == b->blocks ? 1 : 0x9e3779b1 % b->blocks;

    for (;; step++) {
        uint64_t x = b->blocks, y = step;
        while (y != 0) {
            uint64_t rest = x % y;
            x = y;
            y = rest;
        }
        if (x == 1)
            return step;
    }
}

static int bench_open(struct bench *b)
{
    int error = loop_create(&b->loop, LOOP_AUTO, 512);

    if (error != 0)
        return error;
    prng_init(&b->prng, loop_random_u64(b->loop));
    error = needs_journal(b) ? journal_map(b) : 0;
    if (error != 0)
        return error;
    b->fill_step = fill_step(b);
    b->block_is_busy = mem_zalloc(b->blocks);
    b->histories = mem_zalloc(b->blocks * sizeof(*b->histories));
    for (uint64_t i = 0; i < b->blocks; i++)
        history_init(&b->histories[i]);
    for (uint64_t i = 0; i < b->depth; i++) {
        b->slots[i].bench = b;
        b->slots[i].buf = mem_alloc_aligned(BLOCK, BLOCK);
    }
    task_init(&b->task, step);
    loop_timer_init(&b->timer, on_timer);
    return connect_cluster(b);
}

static void bench_close(struct bench *b)
{
    loop_halt(b->loop);
    client_net_close(&b->way);
    loop_destroy(b->loop);
    if (b->journal != NULL)
        munmap(b->journal, b->journal_size);
    for (uint64_t i = 0; i < b->depth; i++)
        free(b->slots[i].buf);
    free(b->block_is_busy);
    for (uint64_t i = 0; b->histories != NULL && i < b->blocks; i++)
        history_deinit(&b->histories[i]);
    free(b->histories);
}

/* It shows the node's key, and accepts any node of the CA, since it does not follow the list of keys. */
static bool use_host_key(struct bench *b)
{
    struct host_list nodes;
    struct problem p;

    if (keyring_use_key(b->dir, b->identity.tls, &p) < 0 ||
        keyring_read_nodes(b->dir, &nodes, &p) < 0) {
        fprintf(stderr, "%s\n", p.message);
        return false;
    }
    nodes.is_enforced = false;
    net_hosts_set(net_tls_hosts(b->identity.tls), &nodes);
    host_list_free(&nodes);
    return true;
}

int main(int argc, char **argv)
{
    static struct bench bench = {
        .seconds = 10, .depth = 16, .blocks = 16384, .drain_seconds = 120, .stride = BLOCK};
    struct bench *b = &bench;

    if (!parse_options(b, argc, argv))
        return 2;
    if (b->first == 0 || b->first > b->blocks)
        b->first = b->blocks;
    if (!read_identity(b) ||
        net_tls_create(b->identity.cluster, b->identity.secret, false, &b->identity.tls) < 0 ||
        !use_host_key(b))
        return 1;
    read_ports(b);
    b->error = bench_open(b);
    if (b->error == 0) {
        if (b->pool_replicas > 0)
            make_pool(b);
        else
            enter(b, PHASE_CONNECTING, CONNECT_MS);
        loop_run(b->loop);
    } else {
        fprintf(stderr, "cannot start: %s\n", strerror(-b->error));
    }
    if (b->loop != NULL)
        bench_close(b);
    return is_ok(b) ? 0 : 1;
}
