/* Attachments in the replicated state (R16). Each test starts with the image "vm" and client 1. */

#include "tests/unit/meta/meta_images_world.h"

#include "meta/level_replay.h"

static int setup(void **arg)
{
    static struct world w;

    *arg = &w;
    world_open(&w);
    assert_int_equal(image_create(&w, "vm"), 0);
    return apply(&w,
                 &(struct meta_command){.kind = META_CLIENT_ADD, .client_add = {.join_id = {2}}});
}

static int teardown(void **arg)
{
    world_close(*arg);
    return 0;
}

static int attach(struct world *w, const char *name, uint8_t host, enum meta_other_hosts others)
{
    const struct meta_command c = {
        .kind = META_IMAGE_ATTACH,
        .image_attach = {.name = name, .host_addr.ip = {host}, .others = others}};

    return apply(w, &c);
}

/* Returns the attachment's number. */
static uint32_t attached(struct world *w, uint8_t host, enum meta_other_hosts others)
{
    assert_int_equal(attach(w, "vm", host, others), 0);
    return (uint32_t)w->result.id;
}

static int detach(struct world *w, uint8_t host)
{
    const struct meta_command c = {.kind = META_IMAGE_DETACH,
                                   .image_detach = {.name = "vm", .host_addr.ip = {host}}};

    return apply(w, &c);
}

static int take_pen(struct world *w, uint32_t attachment)
{
    const struct map_image i = image(w, "vm");

    return apply(
        w,
        &(struct meta_command){
            .kind = META_IMAGE_PEN,
            .image_pen = {.image = i.id, .epoch = i.epoch, .client = 1, .attachment = attachment}});
}

static void a_detached_host_is_refused_the_pen(void **arg)
{
    struct world *w = *arg;
    const uint32_t first = attached(w, 1, META_OTHERS_REFUSE);

    assert_int_equal(take_pen(w, 0), -EACCES);
    assert_int_equal(detach(w, 1), 0);
    assert_int_equal(take_pen(w, first), -EACCES);
    assert_int_equal(take_pen(w, 0), -EACCES);
    const uint32_t second = attached(w, 1, META_OTHERS_REFUSE);
    assert_int_equal(take_pen(w, first), -EACCES);
    assert_int_equal(take_pen(w, second), 0);
}

static void only_the_detach_of_the_writer_ends_the_epoch(void **arg)
{
    struct world *w = *arg;
    const uint32_t source = attached(w, 1, META_OTHERS_REFUSE);

    assert_int_equal(take_pen(w, source), 0);
    const uint32_t epoch = image(w, "vm").epoch;
    assert_int_equal(attach(w, "vm", 2, META_OTHERS_REFUSE), -EUSERS);
    attached(w, 2, META_OTHERS_KEEP);
    assert_int_equal(attached(w, 1, META_OTHERS_REFUSE), source);
    assert_int_equal(detach(w, 2), 0);
    assert_int_equal(detach(w, 2), 0);
    assert_int_equal(image(w, "vm").epoch, epoch);
    attached(w, 2, META_OTHERS_DETACH);
    assert_int_equal(image(w, "vm").epoch, epoch + 1);
    assert_int_equal(take_pen(w, source), -EACCES);
}

static void a_reader_gets_no_pen_and_keeps_no_writer_out(void **arg)
{
    struct world *w = *arg;
    const struct meta_command reader = {
        .kind = META_IMAGE_ATTACH,
        .image_attach = {.name = "vm", .host_addr.ip = {1}, .read_only = true}};

    assert_int_equal(apply(w, &reader), 0);
    assert_int_equal(take_pen(w, (uint32_t)w->result.id), -EACCES);
    assert_int_equal(attach(w, "vm", 1, META_OTHERS_REFUSE), -EEXIST);
    assert_int_equal(take_pen(w, MAP_ATTACHMENT_TOOL), 0);
    attached(w, 2, META_OTHERS_REFUSE);
    assert_int_equal(take_pen(w, MAP_ATTACHMENT_TOOL), -EACCES);
}

static void a_deleted_image_takes_its_attachments_and_its_ref_along(void **arg)
{
    struct world *w = *arg;

    assert_int_equal(attach(w, "id:1", 1, META_OTHERS_REFUSE), 0);
    assert_int_equal(command(w, META_IMAGE_TRASH, 0, "id:1"), 0);
    assert_int_equal(image_create(w, "vm"), 0);
    assert_int_equal(attach(w, "id:1", 1, META_OTHERS_REFUSE), -ENOENT);
    attached(w, 1, META_OTHERS_REFUSE);
    assert_int_equal(image_delete(w, "vm"), 0);
    assert_int_equal(state_count(w->state, META_TABLE_ATTACHMENT), 0);
    assert_int_equal(image_create(w, "id:1"), -EINVAL);
}

static void a_full_table_still_allows_a_takeover(void **arg)
{
    struct world *w = *arg;
    char name[16];

    for (uint32_t i = 0; i < META_ATTACHMENTS_MAX / META_IMAGE_HOSTS_MAX; i++) {
        snprintf(name, sizeof(name), "vm%u", i);
        assert_int_equal(image_create(w, name), 0);
        for (int host = 1; host <= META_IMAGE_HOSTS_MAX; host++)
            assert_int_equal(attach(w, name, (uint8_t)host, META_OTHERS_KEEP), 0);
        assert_int_equal(attach(w, name, 99, META_OTHERS_KEEP), -EMLINK);
    }
    assert_int_equal(attach(w, "vm", 1, META_OTHERS_DETACH), -EMLINK);
    assert_false(image(w, "vm").is_closed);
    assert_int_equal(attach(w, name, 99, META_OTHERS_DETACH), 0);
    attached(w, 1, META_OTHERS_REFUSE);
}

/* As client 1. */
static int by_path(struct world *w, enum meta_kind kind, uint32_t attachment, uint64_t path,
                   uint64_t predecessor)
{
    const struct map_image i = image(w, "vm");
    struct meta_command c = {.kind = META_PATHS_VACATE, .paths_vacate = {.client = 1}};

    if (kind == META_IMAGE_PATH)
        c = (struct meta_command){.kind = META_IMAGE_PATH,
                                  .image_path = {.image = i.id,
                                                 .client = 1,
                                                 .attachment = attachment,
                                                 .path = path,
                                                 .was_path = predecessor}};
    else if (kind == META_IMAGE_PEN)
        c = (struct meta_command){.kind = META_IMAGE_PEN,
                                  .image_pen = {.image = i.id,
                                                .epoch = i.epoch,
                                                .client = 1,
                                                .attachment = attachment,
                                                .path = path}};
    return apply(w, &c);
}

static void only_the_promoted_path_gets_the_pen(void **arg)
{
    struct world *w = *arg;
    const uint32_t host = attached(w, 1, META_OTHERS_REFUSE);

    assert_int_equal(by_path(w, META_IMAGE_PATH, host, 11, 0), 0);
    assert_int_equal(by_path(w, META_IMAGE_PATH, host, 12, 0), -ESTALE);
    assert_int_equal(by_path(w, META_IMAGE_PATH, host, 12, 11), 0);
    assert_int_equal(by_path(w, META_IMAGE_PEN, host, 11, 0), -EACCES);
    assert_int_equal(by_path(w, META_PATHS_VACATE, 0, 0, 0), 0);
    assert_int_equal(w->result.id, 1);
    assert_int_equal(by_path(w, META_IMAGE_PEN, host, 12, 0), 0);
}

static void a_promotion_ends_only_its_own_hosts_epoch(void **arg)
{
    struct world *w = *arg;
    const uint32_t source = attached(w, 1, META_OTHERS_REFUSE);
    const uint32_t target = attached(w, 2, META_OTHERS_KEEP);

    assert_int_equal(by_path(w, META_IMAGE_PATH, source, 11, 0), 0);
    assert_int_equal(by_path(w, META_IMAGE_PEN, source, 11, 0), 0);
    const uint32_t epoch = image(w, "vm").epoch;
    assert_int_equal(by_path(w, META_IMAGE_PATH, target, 21, 0), 0);
    assert_int_equal(image(w, "vm").epoch, epoch);
    assert_int_equal(by_path(w, META_IMAGE_PATH, source, 12, 11), 0);
    assert_int_equal(image(w, "vm").epoch, epoch + 1);
}

/* Returns the layer that the clone starts from. */
static uint32_t clone_live(struct world *w, const char *name)
{
    struct meta_command c = {.kind = META_IMAGE_PROVISION,
                             .image_provision = {.name = name, .source = image(w, "vm").id}};
    struct map_layer head;

    assert_int_equal(begin(w, name, "vm"), 0);
    c.image_provision.attempt = w->result.id;
    assert_int_equal(apply(w, &c), 0);
    assert_true(state_layer_get(w->state, image(w, name).head, &head));
    return head.parent;
}

static void clone_needs_the_head(struct world *w, const char *name)
{
    const uint32_t head = image(w, "vm").head;

    assert_int_equal(clone_live(w, name), head);
}

static void live_clones_share_a_layer_until_a_host_may_have_written(void **arg)
{
    struct world *w = *arg;
    const uint32_t host = attached(w, 1, META_OTHERS_REFUSE);

    assert_int_equal(clone_live(w, "first"), 0);
    assert_int_equal(image_delete(w, "first"), 0);
    clone_needs_the_head(w, "while-it-merges");
    const uint32_t shared = clone_live(w, "a");
    assert_int_equal(clone_live(w, "b"), shared);
    assert_int_equal(take_pen(w, host), 0);
    clone_needs_the_head(w, "written");
    clone_needs_the_head(w, "written-again");
    assert_int_equal(detach(w, 1), 0);
    clone_needs_the_head(w, "detached");
}

static void a_late_reseal_does_not_bring_back_a_replaced_secret(void **arg)
{
    struct world *w = *arg;
    struct meta_command c = {.kind = META_NVME_ATTACH,
                             .nvme_attach = {.name = "vm",
                                             .nqn = "nqn.2014-08.org.example:a",
                                             .networks = "::/0",
                                             .host_secret = "$old",
                                             .controller_secret = "$ours"}};
    struct map_attachment a;

    assert_int_equal(meta_command_level(&c), META_LEVEL_DHCHAP);
    assert_int_equal(apply(w, &c), 0);
    c.nvme_attach.host_secret = "not sealed";
    assert_int_equal(apply(w, &c), -EINVAL);
    c.nvme_attach.host_secret = "$new";
    assert_int_equal(apply(w, &c), 0);
    const uint64_t id = w->result.id;
    const struct meta_resealed late[] = {
        {id + 1, "$gone", "$gone2"}, {id, "$old", "$old2"}, {id, "$ours", "$ours2"}};
    c = (struct meta_command){.kind = META_ATTACHMENT_RESEAL,
                              .attachment_reseal = {late, COUNT_OF(late)}};
    assert_int_equal(apply(w, &c), 0);
    assert_true(state_attachment_get(w->state, id, &a));
    assert_string_equal(a.secrets[MAP_SECRET_HOST], "$new");
    assert_string_equal(a.secrets[MAP_SECRET_CONTROLLER], "$ours2");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_detached_host_is_refused_the_pen),
        TEST(only_the_detach_of_the_writer_ends_the_epoch),
        TEST(a_reader_gets_no_pen_and_keeps_no_writer_out),
        TEST(a_deleted_image_takes_its_attachments_and_its_ref_along),
        TEST(live_clones_share_a_layer_until_a_host_may_have_written),
        TEST(a_late_reseal_does_not_bring_back_a_replaced_secret),
        TEST(a_full_table_still_allows_a_takeover),
        TEST(only_the_promoted_path_gets_the_pen),
        TEST(a_promotion_ends_only_its_own_hosts_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
