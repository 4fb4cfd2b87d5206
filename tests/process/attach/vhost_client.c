/*
 * A virtual machine for vhost.sh, without a guest: it uses its disk and looks at each byte, or breaks the
 * rules.
 *
 *   vhost_client SOCKET use FILE    until there is FILE. Goes on when the server is lost and comes back
 *   vhost_client SOCKET endure FILE FULL
 *                                   the same in bad weather: it waits for minutes, and once there is the file
 *                                   FULL, writes again after an error, as QEMU does when it is resumed
 *   vhost_client SOCKET break       breaks one rule after the other; each costs the connection, and no more
 *   vhost_client SOCKET dawdle      asks for one thing at a time, about when the server falls asleep
 *   vhost_client SOCKET crowd       keeps one queue busy; a request on another one must have its turn
 *   vhost_client SOCKET tear        writes from memory that is gone, which must change nothing
 *   vhost_client SOCKET size BYTES  waits until it is told that the disk has so many
 *   vhost_client SOCKET look        prints whether the disk can be written, and its name
 */

#include "tests/vhost_machine.h"

#include "base/check.h"
#include "base/prng.h"

enum {
    SPAN = 256 << 10, /* of the disk, for each slot */
    DATA = 160 << 10,
    DEPTH = 24,
    STUCK_MS = 30000,
    WEATHER_MS = 300000,
};

#define SEED 0x5eed

static void fail(const char *what)
{
    fprintf(stderr, "vhost_client: %s\n", what);
    exit(1);
}

static uint64_t patience_ms = STUCK_MS;
static const char *full_path;

static uint64_t now_us(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

static uint64_t now_ms(void)
{
    return now_us() / 1000;
}

static void dial(struct machine *m)
{
    const uint64_t end = now_ms() + patience_ms;

    while (!machine_dial(m)) {
        if (now_ms() > end)
            fail("nobody serves the disk");
        usleep(20000);
    }
}

/* ---- Use it ---- */

enum step { WRITTEN, READ, ZEROED, READ_ZEROS, STEPS };

/* A slot writes to a place of its own, reads it, empties it and reads it again. */
struct work {
    enum step step; /* that is under way */
    bool is_busy;
    uint64_t seed, offset, since_ms;
    uint32_t len, segments;
};

static struct prng prng;
static uint64_t answers, refusals, longest_ms;

static void fill(const struct work *w, uint8_t *data)
{
    struct prng p;

    prng_init(&p, w->seed);
    for (uint32_t i = 0; i < w->len; i += 8) {
        const uint64_t word = prng_next(&p);
        memcpy(data + i, &word, 8);
    }
}

static void check_data(const struct work *w, const uint8_t *data)
{
    static uint8_t expected[DATA];

    if (w->step == READ)
        fill(w, expected);
    else
        memset(expected, 0, w->len);
    if (memcmp(data, expected, w->len) != 0)
        fail(w->step == READ ? "what was written is not there" : "what was emptied is not empty");
}

static void begin(struct machine *m, struct work *w, uint32_t slot)
{
    static const uint32_t types[] = {VIRTIO_BLK_T_OUT, VIRTIO_BLK_T_IN, VIRTIO_BLK_T_WRITE_ZEROES,
                                     VIRTIO_BLK_T_IN};
    uint8_t *data = machine_data(m, 0, slot);

    if (w->step == WRITTEN) {
        w->seed = prng_next(&prng);
        w->len =
            512 * (1 + (uint32_t)prng_below(&prng, prng_below(&prng, 4) == 0 ? DATA / 512 : 8));
        w->offset = slot * (uint64_t)SPAN + 512 * prng_below(&prng, (SPAN - w->len) / 512 + 1);
        w->segments = 1 + (uint32_t)prng_below(&prng, MACHINE_SEGMENTS);
        fill(w, data);
    } else {
        memset(data, 0xee, w->len);
    }
    uint32_t len = w->len;
    if (w->step == ZEROED) {
        const struct virtio_blk_discard_write_zeroes range = {
            .sector = w->offset / 512, .num_sectors = w->len / 512, .flags = slot % 2};
        memcpy(data, &range, sizeof(range));
        len = sizeof(range);
    }
    w->is_busy = true;
    w->since_ms = now_ms();
    machine_submit(m, 0, slot, types[w->step], w->step == ZEROED ? 0 : w->offset / 512, len,
                   w->segments);
}

static void take_answer(struct machine *m, struct work *works, uint32_t slot, bool is_over)
{
    struct work *w = &works[slot];

    if (slot >= DEPTH || !w->is_busy)
        fail("a request was answered twice");
    if (m->queues[0].slots[slot].status != VIRTIO_BLK_S_OK) {
        if (full_path == NULL || access(full_path, F_OK) != 0 || w->step == READ ||
            w->step == READ_ZEROS)
            fail("an I/O error");
        refusals++;
        usleep(10000);
        begin(m, w, slot);
        return;
    }
    const uint64_t took = now_ms() - w->since_ms;
    longest_ms = took > longest_ms ? took : longest_ms;
    answers++;
    w->is_busy = false;
    if (w->step == READ || w->step == READ_ZEROS)
        check_data(w, machine_data(m, 0, slot));
    w->step = (w->step + 1) % STEPS;
    if (!is_over || w->step != WRITTEN)
        begin(m, w, slot);
}

static bool is_lost(const struct machine *m)
{
    struct pollfd p = {.fd = m->socket, .events = POLLIN | POLLRDHUP};

    return poll(&p, 1, 0) > 0;
}

static bool any_busy(const struct work *works)
{
    for (uint32_t i = 0; i < DEPTH; i++) {
        if (works[i].is_busy && now_ms() - works[i].since_ms > patience_ms)
            fail("a request gets no answer");
    }
    for (uint32_t i = 0; i < DEPTH; i++) {
        if (works[i].is_busy)
            return true;
    }
    return false;
}

/* The next server may be killed too, before it has heard all. */
static void come_back(struct machine *m)
{
    uint32_t tries = 0;

    do {
        machine_hang_up(m);
        dial(m);
        m->may_fail = ++tries < 5;
        machine_start(m);
    } while (m->has_failed);
    m->may_fail = false;
}

static void use(struct machine *m, const char *end)
{
    static struct work works[DEPTH];
    struct machine_queue *q = &m->queues[0];
    uint32_t losses = 0;
    int slot;

    machine_start(m);
    for (uint32_t i = 0; i < DEPTH; i++)
        begin(m, &works[i], i);
    machine_kick(q);
    while (any_busy(works)) {
        const bool is_over = access(end, F_OK) == 0;
        machine_wait(q, 50);
        while ((slot = machine_take(q)) >= 0)
            take_answer(m, works, (uint32_t)slot, is_over);
        machine_kick(q);
        if (!is_lost(m))
            continue;
        losses++;
        come_back(m);
    }
    if (machine_stop_queue(m, 0) != q->avail->idx)
        fail("the server does not know where it has ended");
    printf("{\"answers\": %llu, \"no_space\": %llu, \"gap_max_ms\": %llu, \"servers_lost\": %u}\n",
           (unsigned long long)answers, (unsigned long long)refusals,
           (unsigned long long)longest_ms, losses);
}

/* ---- Break the rules ---- */

static void break_head(struct machine *m)
{
    m->queues[0].avail->ring[0] = MACHINE_SLOTS;
}

static void break_address(struct machine *m)
{
    m->queues[0].slots[0].table[1].addr = MACHINE_GUEST + m->memory_size - 8;
}

static void break_length(struct machine *m)
{
    m->queues[0].slots[0].table[1].len = UINT32_MAX;
}

static void break_chain(struct machine *m)
{
    m->queues[0].slots[0].table[1].next = 0;
}

static void break_table(struct machine *m)
{
    m->queues[0].desc[0].len = 17;
}

static void break_status(struct machine *m)
{
    m->queues[0].slots[0].table[2].flags = 0;
}

static void break_index(struct machine *m)
{
    m->queues[0].avail->idx = 1000;
}

static void break_memory(struct machine *m)
{
    if (ftruncate(m->memory_fd, 4096) != 0)
        abort();
}

static void break_message(struct machine *m)
{
    const uint64_t region[5] = {0, 0, UINT64_MAX, 0, 4096};

    machine_say(m, 37, region, sizeof(region), m->memory_fd, false);
}

static void break_rules(const char *path)
{
    static void (*const ways[])(struct machine * m) = {break_head,  break_address, break_length,
                                                       break_chain, break_table,   break_status,
                                                       break_index, break_message, break_memory};

    for (uint32_t i = 0; i < COUNT_OF(ways); i++) {
        struct machine m;
        struct pollfd p = {.events = POLLRDHUP};
        machine_init(&m, path, 1, DATA);
        m.may_fail = true;
        dial(&m);
        machine_start(&m);
        if (m.has_failed)
            fail("no connection after somebody broke a rule");
        machine_submit(&m, 0, 0, VIRTIO_BLK_T_OUT, 0, 4096, 1);
        ways[i](&m);
        const uint64_t one = 1;
        p.fd = m.socket;
        if (ways[i] != break_memory && write(m.queues[0].kick, &one, sizeof(one)) < 0)
            abort();
        if (poll(&p, 1, 10000) != 1) {
            fprintf(stderr, "way %u: ", i);
            fail("whoever breaks a rule is not disconnected");
        }
        machine_hang_up(&m);
    }
    printf("%zu rules were broken\n", COUNT_OF(ways));
}

/* ---- Look at it ---- */

static uint64_t disk_size(struct machine *m)
{
    struct virtio_blk_config config;

    machine_config(m, &config);
    return config.capacity * 512;
}

static void wait_for_news(struct machine *m)
{
    uint32_t head[3];

    if (recv(m->back, head, sizeof(head), MSG_WAITALL) != sizeof(head) || head[0] != 2)
        fail("another message than that the size has changed");
}

static void wait_for_size(struct machine *m, uint64_t size)
{
    machine_start(m);
    wait_for_news(m); /* as after a new connection, we have not asked: it may have changed */
    printf("%llu\n", (unsigned long long)disk_size(m));
    fflush(stdout);
    while (disk_size(m) != size)
        wait_for_news(m);
}

/* Does the server have the memory of that name? */
static bool is_mapped(const struct machine *m, const char *name)
{
    struct ucred server;
    socklen_t len = sizeof(server);
    char path[64], line[512];
    bool is_there = false;

    if (getsockopt(m->socket, SOL_SOCKET, SO_PEERCRED, &server, &len) != 0)
        abort();
    snprintf(path, sizeof(path), "/proc/%d/maps", (int)server.pid);
    FILE *maps = fopen(path, "re");
    if (maps == NULL)
        fail("nobody knows what the server has mapped");
    while (fgets(line, sizeof(line), maps) != NULL)
        is_there |= strstr(line, name) != NULL;
    fclose(maps);
    return is_there;
}

/* Memory that is plugged in, and out again, while the disk is used. */
static void plug(struct machine *m)
{
    enum { SIZE = 1 << 20 };
    const uint64_t region[5] = {0, MACHINE_GUEST + m->memory_size, SIZE, 4096, 0};
    int fd = memfd_create("spare", MFD_CLOEXEC);
    uint64_t added = 1, removed = 1;

    if (fd < 0 || ftruncate(fd, SIZE) != 0)
        abort();
    machine_say(m, 37, region, sizeof(region), fd, true);
    machine_hear(m, &added, sizeof(added));
    if (added != 0 || !is_mapped(m, "memfd:spare"))
        fail("new memory is not taken");
    machine_say(m, 38, region, sizeof(region), -1, true);
    machine_hear(m, &removed, sizeof(removed));
    if (removed != 0 || is_mapped(m, "memfd:spare"))
        fail("the server keeps memory that the machine has no more");
    close(fd);
}

static void look(struct machine *m)
{
    struct machine_queue *q = &m->queues[0];
    struct pollfd rings = {.fd = q->call, .events = POLLIN};

    machine_start(m);
    uint64_t count_of_rings;
    if (poll(&rings, 1, 10000) != 1 ||
        read(q->call, &count_of_rings, sizeof(count_of_rings)) != sizeof(count_of_rings))
        fail("a guest is not told of what the last server may have answered just before its end");
    plug(m);
    machine_submit(m, 0, 0, VIRTIO_BLK_T_GET_ID, 0, VIRTIO_BLK_ID_BYTES, 1);
    machine_submit(m, 0, 1, VIRTIO_BLK_T_OUT, 0, 4096, 1);
    machine_submit(m, 0, 2, VIRTIO_BLK_T_FLUSH, 0, 0, 1);
    machine_kick(q);
    const uint64_t end = now_ms() + STUCK_MS;
    for (int count = 0; count < 3;) {
        if (!machine_wait(q, 1000) && now_ms() > end) /* a bell may also tell what is known */
            fail("no answer");
        while (machine_take(q) >= 0)
            count++;
    }
    const bool is_read_only = (m->features & 1ull << VIRTIO_BLK_F_RO) != 0;
    if (q->slots[0].status != 0 || q->slots[2].status != 0 ||
        (q->slots[1].status == VIRTIO_BLK_S_IOERR) != is_read_only)
        fail("a wrong answer");
    printf("%s %.20s\n", is_read_only ? "read-only" : "writable",
           (const char *)machine_data(m, 0, 0));
}

/* The bell is rung only if the server asks for it, which it does after it has looked for 100 us. */
static void dawdle(struct machine *m)
{
    struct machine_queue *q = &m->queues[0];

    machine_start(m);
    for (uint32_t i = 0; i < 5000; i++) {
        const uint64_t begin = now_us() + prng_below(&prng, 150);
        while (now_us() < begin)
            ;
        machine_submit(m, 0, 0, VIRTIO_BLK_T_GET_ID, 0, VIRTIO_BLK_ID_BYTES, 1);
        machine_kick(q);
        while (machine_take(q) < 0) {
            if (!machine_wait(q, 1000) && now_ms() > begin / 1000 + STUCK_MS)
                fail("a request is overlooked");
        }
    }
}

/* With a limit of operations. */
static void crowd(struct machine *m)
{
    struct machine_queue *busy = &m->queues[0], *other = &m->queues[1];

    machine_start(m);
    for (uint32_t slot = 0; slot < 8; slot++)
        machine_submit(m, 0, slot, VIRTIO_BLK_T_IN, 0, 4096, 1);
    for (uint32_t answered = 0; machine_take(other) < 0;) {
        machine_kick(busy);
        machine_wait(busy, 1000);
        for (int slot; (slot = machine_take(busy)) >= 0;) {
            machine_submit(m, 0, (uint32_t)slot, VIRTIO_BLK_T_IN, 0, 4096, 1);
            if (++answered == 60) {
                machine_submit(m, 1, 0, VIRTIO_BLK_T_IN, 0, 4096, 1);
                machine_kick(other);
            }
        }
        if (answered > 120)
            fail("a queue waits for as long as another one is busy");
    }
}

static void transfer(struct machine *m, uint32_t type)
{
    machine_submit(m, 0, 0, type, 0, 4096, 1);
    machine_kick(&m->queues[0]);
    for (uint64_t end = now_ms() + STUCK_MS; machine_take(&m->queues[0]) < 0;) {
        if (!machine_wait(&m->queues[0], 1000) && now_ms() > end)
            fail("no answer");
    }
}

static void tear(struct machine *m)
{
    const uint64_t region[5] = {0, MACHINE_GUEST + m->memory_size, 1 << 20, 4096, 0};
    const int fd = memfd_create("spare", MFD_CLOEXEC);
    struct pollfd p = {.fd = m->socket, .events = POLLRDHUP};
    struct machine next;
    uint64_t added;

    machine_start(m);
    memset(machine_data(m, 0, 0), 7, 4096);
    transfer(m, VIRTIO_BLK_T_OUT);
    if (fd < 0 || ftruncate(fd, 1 << 20) != 0)
        abort();
    machine_say(m, 37, region, sizeof(region), fd, true);
    machine_hear(m, &added, sizeof(added));
    machine_describe(m, 0, 1, VIRTIO_BLK_T_OUT, 0, 4096, 1);
    m->queues[0].slots[1].table[1].addr = region[1];
    if (ftruncate(fd, 0) != 0)
        abort();
    machine_offer(&m->queues[0], 1);
    machine_kick(&m->queues[0]);
    if (poll(&p, 1, 10000) != 1 || machine_take(&m->queues[0]) >= 0)
        fail("a write from memory that is gone is answered");
    machine_hang_up(m);

    machine_init(&next, m->path, 1, DATA);
    dial(&next);
    machine_start(&next);
    transfer(&next, VIRTIO_BLK_T_IN);
    if (machine_data(&next, 0, 0)[0] != 7)
        fail("a write from memory that is gone has changed the disk");
}

int main(int argc, char **argv)
{
    struct machine m;

    if (argc < 3) {
        fprintf(stderr, "usage: see the top of tests/process/attach/vhost_client.c\n");
        return 2;
    }
    prng_init(&prng, SEED);
    if (strcmp(argv[2], "break") == 0) {
        break_rules(argv[1]);
        return 0;
    }
    if (strcmp(argv[2], "endure") == 0 && argc == 5) {
        patience_ms = WEATHER_MS;
        full_path = argv[4];
    }
    machine_init(&m, argv[1], strcmp(argv[2], "crowd") == 0 ? 2 : 1, DATA);
    dial(&m);
    if (full_path != NULL || (strcmp(argv[2], "use") == 0 && argc == 4))
        use(&m, argv[3]);
    else if (strcmp(argv[2], "size") == 0 && argc == 4)
        wait_for_size(&m, strtoull(argv[3], NULL, 10));
    else if (strcmp(argv[2], "look") == 0)
        look(&m);
    else if (strcmp(argv[2], "dawdle") == 0)
        dawdle(&m);
    else if (strcmp(argv[2], "crowd") == 0)
        crowd(&m);
    else if (strcmp(argv[2], "tear") == 0)
        tear(&m);
    else
        return 2;
    return 0;
}
