/* Queues of a guest, played in memory of our own: what it may ask for, and all that it may not. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "gw/vhost/block.h"
#include "gw/vhost/proto.h"

enum { SIZE = 8, MEMORY = 1 << 20, DATA = 64 << 10 };

#define GUEST 0x100000ull /* where the guest sees its memory … */
#define USER  0x700000ull /* … and where the program around it does */

struct guest {
    uint8_t *memory;
    struct vhost_memory map;
    struct vhost_ring ring;
    struct vring_desc *desc;
    struct vring_avail *avail;
    struct vhost_chain chain;
    struct vhost_command command;
    const char *why;
    uint16_t base;
};

static const struct vhost_terms terms = {.size = 1 << 30};

static void guest_open(struct guest *g)
{
    g->ring.size = SIZE;
    g->ring.desc = g->desc = (void *)g->memory;
    g->ring.avail = g->avail = (void *)(g->memory + 4096);
    g->ring.used = (void *)(g->memory + 8192);
    vhost_ring_open(&g->ring, g->base);
}

static int setup(void **state)
{
    struct guest *g = calloc(1, sizeof(*g));

    assert_non_null(g);
    g->memory = aligned_alloc(4096, MEMORY);
    assert_non_null(g->memory);
    memset(g->memory, 0, MEMORY);
    g->map.count = 1;
    g->map.regions[0] =
        (struct vhost_region){.guest = GUEST, .user = USER, .size = MEMORY, .base = g->memory};
    guest_open(g);
    *state = g;
    return 0;
}

static int teardown(void **state)
{
    struct guest *g = *state;

    free(g->ring.inflight);
    free(g->memory);
    free(g);
    return 0;
}

static void put_desc(struct guest *g, uint16_t i, uint64_t at, uint32_t len, uint16_t flags,
                     uint16_t next)
{
    g->desc[i] = (struct vring_desc){GUEST + at, len, flags, next};
}

static void offer(struct guest *g, uint16_t head)
{
    g->avail->ring[g->avail->idx % SIZE] = head;
    g->avail->idx++;
}

/* A request of three descriptors from `first` on: its head, its data, its status. */
static void ask(struct guest *g, uint16_t first, uint32_t type, uint64_t sector, uint32_t len)
{
    const struct virtio_blk_outhdr head = {.type = type, .sector = sector};
    const uint16_t room = type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0;

    memcpy(g->memory + DATA / 2 + (size_t)first * 16, &head, sizeof(head));
    put_desc(g, first, DATA / 2 + first * 16u, sizeof(head), VRING_DESC_F_NEXT, first + 1);
    put_desc(g, first + 1, DATA, len, VRING_DESC_F_NEXT | room, first + 2);
    put_desc(g, first + 2, DATA / 2 + 1024u + first, 1, VRING_DESC_F_WRITE, 0);
    offer(g, first);
}

static int next(struct guest *g)
{
    int result = vhost_ring_next(&g->ring, &g->map, &g->chain, &g->why);

    return result == 1 ? vhost_command_parse(&g->chain, &terms, &g->command, &g->why) + 1 : result;
}

static void a_request_is_read_from_the_memory_of_the_guest(void **state)
{
    struct guest *g = *state;

    assert_int_equal(next(g), 0);
    ask(g, 0, VIRTIO_BLK_T_OUT, 16, 4096);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.kind, VHOST_WRITE);
    assert_int_equal(g->command.offset, 8192);
    assert_int_equal(g->command.len, 4096);
    assert_int_equal(g->command.iov_count, 1);
    assert_ptr_equal(g->command.iov[0].iov_base, g->memory + DATA);
    assert_ptr_equal(g->command.status, g->memory + DATA / 2 + 1024);
    assert_int_equal(next(g), 0);
}

static void a_chain_without_an_end_ends(void **state)
{
    struct guest *g = *state;

    put_desc(g, 0, DATA, 16, VRING_DESC_F_NEXT, 1);
    put_desc(g, 1, DATA, 16, VRING_DESC_F_NEXT, 0);
    offer(g, 0);
    assert_int_equal(next(g), -EPROTO);
}

static void a_request_outside_the_memory_of_the_guest_is_refused(void **state)
{
    static const struct {
        uint64_t at;
        uint32_t len;
    } wrong[] = {
        {MEMORY, 1}, {MEMORY - 1, 2}, {0 - GUEST, 16}, {0 - GUEST - 8, 16}, {0, UINT32_MAX}};

    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        struct guest *g = *state;
        g->avail->idx = 0;
        guest_open(g);
        put_desc(g, 0, wrong[i].at, wrong[i].len, 0, 0);
        offer(g, 0);
        assert_int_equal(next(g), -EPROTO);
    }
}

static void a_queue_cannot_hold_more_than_it_has_places(void **state)
{
    struct guest *g = *state;

    g->avail->idx = SIZE + 1;
    assert_int_equal(next(g), -EPROTO);
}

static void a_head_that_is_not_there_is_refused(void **state)
{
    struct guest *g = *state;

    offer(g, SIZE);
    assert_int_equal(next(g), -EPROTO);
}

static void a_table_of_descriptors_is_followed_once(void **state)
{
    struct guest *g = *state;
    struct vring_desc *table = (void *)(g->memory + 16384);

    g->ring.has_indirect = true;
    ask(g, 0, VIRTIO_BLK_T_IN, 0, 512);
    memcpy(table, g->desc, 3 * sizeof(*table));
    put_desc(g, 0, 16384, 3 * sizeof(*table), VRING_DESC_F_INDIRECT, 0);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.kind, VHOST_READ);
    table[1].flags = VRING_DESC_F_INDIRECT;
    offer(g, 0);
    assert_int_equal(next(g), -EPROTO);
}

static void a_chain_may_end_in_an_indirect_table(void **state)
{
    struct guest *g = *state;
    struct vring_desc *table = (void *)(g->memory + 16384);

    g->ring.has_indirect = true;
    ask(g, 0, VIRTIO_BLK_T_OUT, 0, 512);
    memcpy(table, &g->desc[1], 2 * sizeof(*table));
    table[0].next = 1;
    /* A device must ignore the write flag of this descriptor. */
    put_desc(g, 1, 16384, 2 * sizeof(*table), VRING_DESC_F_INDIRECT | VRING_DESC_F_WRITE, 2);
    assert_int_equal(vhost_ring_next(&g->ring, &g->map, &g->chain, &g->why), 1);
    assert_int_equal(g->chain.count, 3);
    assert_int_equal(g->chain.filled_count, 2);
    assert_ptr_equal(g->chain.iov[1].iov_base, g->memory + DATA);

    g->desc[1].flags |= VRING_DESC_F_NEXT; /* nothing may follow the table */
    offer(g, 0);
    assert_int_equal(next(g), -EPROTO);
}

/* Some drivers of Windows do not heed how many we ask for. */
static void a_request_may_have_as_many_segments_as_qemu_takes(void **state)
{
    struct guest *g = *state;
    struct vring_desc *table = (void *)(g->memory + 16384);
    const uint16_t last = VHOST_QUEUE_SIZE_MAX - 1;

    g->ring.has_indirect = true;
    ask(g, 0, VIRTIO_BLK_T_IN, 0, 512);
    for (uint16_t i = 0; i <= last; i++) {
        table[i] = g->desc[(i > 0) + (i == last)];
        table[i].next = i + 1;
    }
    put_desc(g, 0, 16384, VHOST_QUEUE_SIZE_MAX * sizeof(*table), VRING_DESC_F_INDIRECT, 0);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.kind, VHOST_READ);
}

static void what_lies_outside_the_disk_is_an_error_of_the_request(void **state)
{
    struct guest *g = *state;

    ask(g, 0, VIRTIO_BLK_T_OUT, terms.size / 512, 512);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.kind, VHOST_REFUSED);
    assert_int_equal(g->command.refusal, VIRTIO_BLK_S_IOERR);
    ask(g, 0, VIRTIO_BLK_T_IN, UINT64_MAX, 512);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.kind, VHOST_REFUSED);
    ask(g, 0, 77, 0, 512);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.refusal, VIRTIO_BLK_S_UNSUPP);
}

/* Its segments may all be the same memory. As time of a limited image, it would be next to nothing. */
static void a_request_is_shorter_than_its_answer_can_say(void **state)
{
    static const struct vhost_terms large = {.size = 1ull << 40};
    static struct virtio_blk_outhdr head = {.type = VIRTIO_BLK_T_IN};
    struct guest *g = *state;

    for (uint32_t segments = 1; segments <= 8; segments++) {
        g->chain = (struct vhost_chain){.filled_count = 1, .count = 2 + segments};
        g->chain.iov[0] = (struct iovec){&head, sizeof(head)};
        for (uint32_t i = 1; i <= segments; i++)
            g->chain.iov[i] = (struct iovec){g->memory, 3ull << 30};
        g->chain.iov[1 + segments] = (struct iovec){g->memory, 1};
        assert_int_equal(vhost_command_parse(&g->chain, &large, &g->command, &g->why), 0);
        assert_int_equal(g->command.kind, segments == 1 ? VHOST_READ : VHOST_REFUSED);
    }
}

static void a_guest_is_told_only_if_it_wants_to_be(void **state)
{
    struct guest *g = *state;

    g->ring.has_events = true;
    ask(g, 0, VIRTIO_BLK_T_OUT, 0, 512);
    ask(g, 3, VIRTIO_BLK_T_OUT, 0, 512);
    assert_false(vhost_ring_wait(&g->ring));
    assert_int_equal(next(g), 1);
    assert_int_equal(next(g), 1);
    assert_true(vhost_ring_wait(&g->ring));
    g->avail->ring[SIZE] = 1; /* when the second one is answered */
    vhost_ring_use(&g->ring, 0, 1);
    assert_false(vhost_ring_show(&g->ring));
    vhost_ring_use(&g->ring, 3, 1);
    assert_true(vhost_ring_show(&g->ring));
    assert_false(vhost_ring_show(&g->ring));
    assert_int_equal(g->ring.used->idx, 2);
    assert_int_equal(g->ring.used->ring[1].id, 3);
}

static void keep_inflight(struct guest *g)
{
    g->ring.inflight = calloc(1, vhost_inflight_size(SIZE));
    assert_non_null(g->ring.inflight);
    guest_open(g);
}

static void what_was_under_way_is_done_by_the_next_server(void **state)
{
    struct guest *g = *state;

    keep_inflight(g);
    ask(g, 3, VIRTIO_BLK_T_OUT, 3, 512);
    ask(g, 0, VIRTIO_BLK_T_OUT, 0, 512);
    assert_int_equal(next(g), 1);
    assert_int_equal(next(g), 1);
    vhost_ring_use(&g->ring, 0, 1);
    vhost_ring_show(&g->ring);
    ask(g, 0, VIRTIO_BLK_T_OUT, 1, 512); /* nobody has seen it yet */

    guest_open(g);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->chain.head, 3);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->command.offset, 512);
    assert_int_equal(next(g), 0);
}

static void an_answer_that_was_shown_is_not_given_again(void **state)
{
    struct guest *g = *state;

    keep_inflight(g);
    ask(g, 0, VIRTIO_BLK_T_OUT, 0, 512);
    ask(g, 3, VIRTIO_BLK_T_OUT, 3, 512);
    assert_int_equal(next(g), 1);
    assert_int_equal(next(g), 1);
    vhost_ring_use(&g->ring, 3, 1);
    g->ring.used->idx++; /* killed just here */

    guest_open(g);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->chain.head, 0);
    assert_int_equal(next(g), 0);
}

static void an_answer_that_was_not_shown_is_given_again(void **state)
{
    struct guest *g = *state;

    keep_inflight(g);
    ask(g, 0, VIRTIO_BLK_T_OUT, 0, 512);
    assert_int_equal(next(g), 1);
    vhost_ring_use(&g->ring, 0, 1); /* killed just here */

    guest_open(g);
    assert_int_equal(next(g), 1);
    assert_int_equal(g->chain.head, 0);
    vhost_ring_use(&g->ring, 0, 1);
    vhost_ring_show(&g->ring);
    guest_open(g);
    assert_int_equal(next(g), 0);
}

static void a_message_has_the_size_and_the_descriptors_that_it_needs(void **state)
{
    uint8_t head[VHOST_HEAD_SIZE];
    struct vhost_message m;

    (void)state;
    vhost_head_put(head, VHOST_SET_MEM_TABLE, false, 8 + 2 * 32);
    assert_int_equal(vhost_message_begin(&m, head), 0);
    m.table.count = 2;
    assert_true(vhost_message_is_good(&m, 2));
    assert_false(vhost_message_is_good(&m, 1));
    m.table.count = 3;
    assert_false(vhost_message_is_good(&m, 3));
    m.table.count = UINT32_MAX;
    assert_false(vhost_message_is_good(&m, 2));
    vhost_head_put(head, VHOST_SET_VRING_KICK, false, 8);
    assert_int_equal(vhost_message_begin(&m, head), 0);
    assert_false(vhost_message_is_good(&m, 0));
    m.number = VHOST_BELL_NONE;
    assert_true(vhost_message_is_good(&m, 0));
    vhost_head_put(head, 99, false, 0);
    assert_int_equal(vhost_message_begin(&m, head), -EPROTO);
    vhost_head_put(head, VHOST_GET_CONFIG, false, VHOST_PAYLOAD_MAX + 1);
    assert_int_equal(vhost_message_begin(&m, head), -EPROTO);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_request_is_read_from_the_memory_of_the_guest),
        TEST(a_chain_without_an_end_ends),
        TEST(a_request_outside_the_memory_of_the_guest_is_refused),
        TEST(a_queue_cannot_hold_more_than_it_has_places),
        TEST(a_head_that_is_not_there_is_refused),
        TEST(a_table_of_descriptors_is_followed_once),
        TEST(a_chain_may_end_in_an_indirect_table),
        TEST(a_request_may_have_as_many_segments_as_qemu_takes),
        TEST(what_lies_outside_the_disk_is_an_error_of_the_request),
        TEST(a_request_is_shorter_than_its_answer_can_say),
        TEST(a_guest_is_told_only_if_it_wants_to_be),
        TEST(what_was_under_way_is_done_by_the_next_server),
        TEST(an_answer_that_was_shown_is_not_given_again),
        TEST(an_answer_that_was_not_shown_is_given_again),
        TEST(a_message_has_the_size_and_the_descriptors_that_it_needs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
