/* Merges that move no data (R19), at the primary and at a member. */

#include "tests/unit/osd/osd_world.h"

#include "osd/scrub/scrub.h"

enum { OTHER = 8, HEAD = 9 };

#define SOURCE         store_layer(IMAGE, HEAD)
#define SOURCE_VERSION osd_version(4, 2)

static struct map_layer layers[2];

/* The store's only object is in the head, and has two blocks. */
static void make_source(void)
{
    pages.can_adopt = true;
    world->layer = SOURCE;
    world->version = SOURCE_VERSION;
    world->present = 3;
    layers[0] = (struct map_layer){.id = OTHER, .root = IMAGE, .pool = 1};
    layers[1] = (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE, .pool = 1};
    world->map.layers = layers;
    world->map.layers_count = 2;
    world->map.image_last = HEAD;
    world->image.head = HEAD;
    world_publish();
}

static void lead(void)
{
    activate();
    grant_leases();
    make_source();
}

static void merge(void)
{
    layers[1].folds = true;
    world_publish();
    world_run(50);
}

static uint32_t crc_of_zeros(uint32_t block)
{
    static const uint8_t zeros[STORE_BLOCK];

    return crc32c_block(IMAGE, 0, block, zeros, STORE_BLOCK);
}

static void expect_adoption(uint64_t holes)
{
    assert_null(world->read);
    assert_int_equal(world->writes_count, 1);
    const struct store_write *w = world->writes[0];
    assert_true(w->kind == STORE_ADOPT && w->id.image == IMAGE && w->from == SOURCE);
    assert_int_equal(w->holes[0], holes);
}

static void read_ends(int second_block)
{
    struct store_read *r = world->read;

    assert_non_null(r);
    world->read = NULL;
    memset(r->buf, 5, STORE_BLOCK);
    memset((uint8_t *)r->buf + STORE_BLOCK, second_block, STORE_BLOCK);
    r->result = 0;
    r->done(r);
    world_run(1);
}

static void expect_copy(void)
{
    read_ends(5);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_WRITE);
}

/* ---- The primary ---- */

static void the_source_is_deleted_once_every_member_has_adopted_it(void **state)
{
    struct wire_sub_write m;
    struct wire_adoption a;
    (void)state;

    lead();
    merge();
    expect_adoption(0);
    const struct rpc_call *c = call_to(WIRE_SUB_WRITE, 2);
    assert_true(wire_sub_write_decode(c->body, &m, NULL) && m.kind == WIRE_SUB_ADOPT);
    wire_adoption_layout(wire_decoder(c->body.base), &a);
    assert_true(a.from == SOURCE && a.version == SOURCE_VERSION && c->data_count == 0);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(world->writes_count, 1);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(world->writes_count, 2);
    assert_true(world->writes[1]->kind == STORE_DELETE && world->writes[1]->id.image == SOURCE);
}

static void the_source_stays_if_its_adoption_finds_no_space(void **state)
{
    (void)state;
    lead();
    world->used_bytes = 1ull << 30;
    merge();
    assert_int_equal(world->writes_count, 0);
    world->used_bytes = 0;
    for (uint32_t turn = 0; turn < 30 && world->writes_count == 0; turn++)
        world_run(100);
    expect_adoption(0);
}

static void a_merge_copies_if_the_store_has_too_many_links(void **state)
{
    (void)state;
    lead();
    pages.has_many_links = true;
    merge();
    expect_copy();
}

static void a_merge_copies_if_the_log_is_nearly_full(void **state)
{
    (void)state;
    lead();
    world->log_free = 1 << 15;
    merge();
    expect_copy();
}

static void zeros_that_were_written_as_data_become_holes(void **state)
{
    (void)state;
    lead();
    world->crcs[1] = crc_of_zeros(1);
    merge();
    read_ends(0);
    expect_adoption(2);
}

static void data_with_the_checksum_of_zeros_is_kept(void **state)
{
    (void)state;
    lead();
    world->crcs[1] = crc_of_zeros(1);
    merge();
    read_ends(5);
    expect_adoption(0);
}

static void zeros_without_slots_become_holes_unread(void **state)
{
    (void)state;
    lead();
    world->crcs[1] = crc_of_zeros(1);
    world->is_covered = true;
    merge();
    expect_adoption(2);
}

static void an_adoption_never_leaves_an_object_without_blocks(void **state)
{
    (void)state;
    lead();
    world->crcs[0] = crc_of_zeros(0);
    world->present = 1;
    world->is_covered = true;
    merge();
    assert_non_null(world->read);
    assert_int_equal(world->writes_count, 0);
}

static void a_merge_copies_for_a_joiner_that_has_only_the_lower_object(void **state)
{
    (void)state;
    activate();
    world->osds[2].incarnation = 2;
    lose_osd_3();
    world_run(30);
    answer_list(3, 2);
    world_run(30);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_true(osd_recovery_has(osd_pg_find(world->osd, PG_ID), &(struct store_id){IMAGE, 0}));
    make_source();
    merge();
    expect_copy();
}

/* Only one member answers, and there is no lower object whose version could tell. */
static void a_primary_with_an_outdated_source_hands_over(void **state)
{
    (void)state;
    activate();
    lose_osd_3();
    make_source();
    merge();
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, -EALREADY, NULL, 0);
    expect_proposal(META_PG_DOUBT, SELF);
}

/* ---- A member ---- */

static struct request *sub_adopt(uint64_t from, uint64_t version, uint64_t stable)
{
    struct request *r = request(WIRE_SUB_WRITE, net_endpoint_make(NET_OSD, 2), world->pg.epoch);
    const struct wire_sub_write m = {.id = {IMAGE, 0},
                                     .version = osd_version(6, 1),
                                     .stable = stable,
                                     .len = 2 * STORE_BLOCK,
                                     .kind = WIRE_SUB_ADOPT};

    r->req.body.len = wire_sub_write_encode(m, NULL, r->body);
    wire_adoption_layout(wire_encoder(r->body), &(struct wire_adoption){from, version, {2}});
    world_handle(&r->req);
    world_run(1);
    return r;
}

static void follow(void)
{
    follow_osd_2();
    make_source();
}

static void a_member_adopts_only_the_named_version(void **state)
{
    (void)state;
    follow();
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION + 1, 0)->status, -EAGAIN);
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION - 1, 0)->status, -EALREADY);
    pages.can_adopt = false;
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION, 0)->status, -EAGAIN);
    pages.can_adopt = true;
    const struct request *r = sub_adopt(SOURCE, SOURCE_VERSION, 0);
    expect_adoption(2);
    answer_store(0, 0);
    assert_true(r->answered && r->status == 0);
}

static void a_missing_source_accuses_the_primary_unless_its_layer_is_gone(void **state)
{
    (void)state;
    follow();
    world->version = 0;
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION, 0)->status, -EAGAIN);
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION, SOURCE_VERSION)->status, -ENOENT);
    world->map.layers_count = 1;
    world->image.head = OTHER;
    world_publish();
    assert_int_equal(sub_adopt(SOURCE, SOURCE_VERSION, SOURCE_VERSION)->status, -EAGAIN);
}

static void the_source_must_be_another_layer_of_the_same_image(void **state)
{
    (void)state;
    follow();
    assert_int_equal(sub_adopt(IMAGE, SOURCE_VERSION, 0)->status, -EINVAL);
    assert_int_equal(sub_adopt(store_layer(IMAGE + 1, HEAD), SOURCE_VERSION, 0)->status, -EINVAL);
}

static void a_bad_block_of_the_source_is_repaired_in_the_lower_layer(void **state)
{
    const struct store_config *c = &world->opening->config;
    (void)state;

    follow();
    c->scrub_bad(c->arg, &(struct store_id){SOURCE, 0}, PG_ID, 0, -EBADMSG);
    world_run(1);
    sub_adopt(SOURCE, SOURCE_VERSION, 0);
    answer_store(0, 0);
    assert_true(
        osd_repair_is_under_way(osd_pg_find(world->osd, PG_ID), &(struct store_id){IMAGE, 0}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_source_is_deleted_once_every_member_has_adopted_it),
        TEST(the_source_stays_if_its_adoption_finds_no_space),
        TEST(a_merge_copies_if_the_store_has_too_many_links),
        TEST(a_merge_copies_if_the_log_is_nearly_full),
        TEST(zeros_that_were_written_as_data_become_holes),
        TEST(data_with_the_checksum_of_zeros_is_kept),
        TEST(zeros_without_slots_become_holes_unread),
        TEST(an_adoption_never_leaves_an_object_without_blocks),
        TEST(a_merge_copies_for_a_joiner_that_has_only_the_lower_object),
        TEST(a_primary_with_an_outdated_source_hands_over),
        TEST(a_member_adopts_only_the_named_version),
        TEST(a_missing_source_accuses_the_primary_unless_its_layer_is_gone),
        TEST(the_source_must_be_another_layer_of_the_same_image),
        TEST(a_bad_block_of_the_source_is_repaired_in_the_lower_layer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
