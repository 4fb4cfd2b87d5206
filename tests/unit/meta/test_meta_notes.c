/* What is set of images, and what follows from it. */

#include "tests/unit/meta/meta_images_world.h"

#include <string.h>

static struct map_note note(struct world *w, const char *name)
{
    struct map_note n;

    state_note_get(w->state, image(w, name).id, &n);
    return n;
}

static void an_image_keeps_what_is_not_changed(void **arg)
{
    struct meta_command set = {.kind = META_IMAGE_SET,
                               .image_set = {.name = "a",
                                             .labels = "team=web,env=test",
                                             .description = "the web server",
                                             .iops = 100,
                                             .set = META_IMAGE_READ_ONLY}};
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(apply(&w, &set), 0);
    assert_true(image(&w, "a").read_only);
    assert_string_equal(note(&w, "a").labels, "env=test,team=web");
    set = (struct meta_command){.kind = META_IMAGE_SET,
                                .image_set = {.name = "a",
                                              .labels = META_TEXT_KEPT,
                                              .description = META_TEXT_KEPT,
                                              .iops = META_KEPT,
                                              .bytes_per_second = META_QUOTA_KEPT,
                                              .snapshot_every_s = META_KEPT,
                                              .clear = META_IMAGE_READ_ONLY}};
    assert_int_equal(apply(&w, &set), 0);
    assert_false(image(&w, "a").read_only);
    assert_string_equal(note(&w, "a").labels, "env=test,team=web");
    assert_string_equal(note(&w, "a").description, "the web server");
    set.image_set.labels = "a b";
    assert_int_equal(apply(&w, &set), -EINVAL);
    assert_int_equal(note(&w, "a").iops, 100);
    set.image_set.labels = set.image_set.description = "";
    set.image_set.iops = 0;
    assert_int_equal(apply(&w, &set), 0);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 0);
    world_close(&w);
}

/* Else each would be deleted at once, and the next one taken. */
static void scheduled_snapshots_are_kept(void **arg)
{
    struct meta_command set = {
        .kind = META_IMAGE_SET,
        .image_set = {
            .name = "a", .description = "", .snapshot_every_s = 3600, .snapshots_kept = META_KEPT}};
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(apply(&w, &set), -EINVAL);
    set.image_set.snapshots_kept = 3;
    assert_int_equal(apply(&w, &set), 0);
    set.image_set.snapshot_every_s = META_KEPT;
    set.image_set.snapshots_kept = 0;
    assert_int_equal(apply(&w, &set), -EINVAL);
    assert_int_equal(note(&w, "a").keep, 3);
    set.image_set.snapshot_every_s = 0;
    assert_int_equal(apply(&w, &set), 0);
    world_close(&w);
}

static int resize(struct world *w, uint64_t size, bool lost)
{
    return apply(
        w, &(struct meta_command){
               .kind = META_IMAGE_CHANGE,
               .image_change = {.image = image(w, "a").id, .size = size, .may_shrink = lost}});
}

static void a_volume_has_a_schedule_and_nothing_else(void **arg)
{
    struct meta_command set = {.kind = META_IMAGE_SET,
                               .image_set = {.name = "volume:files",
                                             .labels = META_TEXT_KEPT,
                                             .description = META_TEXT_KEPT,
                                             .iops = META_KEPT,
                                             .bytes_per_second = META_QUOTA_KEPT,
                                             .burst_s = META_KEPT,
                                             .snapshot_every_s = 3600,
                                             .snapshots_kept = 2}};
    struct map_volume v;
    struct map_note n;
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(apply(&w, &set), -ENOENT);
    assert_int_equal(apply(&w, &(struct meta_command){.kind = META_VOLUME_CREATE,
                                                      .volume_create = {.name = "files",
                                                                        .kind = MAP_VOLUME_FILES,
                                                                        .pool = 1}}),
                     0);
    assert_int_equal(apply(&w, &set), 0);
    assert_true(state_volume_by_name(w.state, "files", &v));
    assert_true(state_note_get(w.state, v.image, &n));
    assert_int_equal(n.every_s, 3600);
    set.image_set.set = META_IMAGE_READ_ONLY;
    assert_int_equal(apply(&w, &set), -EINVAL);
    set.image_set.set = 0;
    set.image_set.iops = 5;
    assert_int_equal(apply(&w, &set), -EINVAL);
    assert_int_equal(apply(&w, &(struct meta_command){.kind = META_VOLUME_DELETE,
                                                      .volume_delete = {.name = "files"}}),
                     0);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 0);
    world_close(&w);
}

/* The node that asks has looked "b@one" up in an old map. */
static void a_snapshot_of_an_image_that_has_another_name_now_is_spared(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint32_t one = take(&w, "one", "a");
    struct meta_command c = {.kind = META_IMAGE_ROLLBACK,
                             .image_rollback = {.snapshot = one, .image_name = "b"}};
    assert_int_equal(apply(&w, &c), -ENOENT);
    c = (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                              .snapshot_delete = {.snapshot = one, .image_name = "b"}};
    assert_int_equal(apply(&w, &c), -ENOENT);
    c.snapshot_delete.image_name = "a";
    assert_int_equal(apply(&w, &c), 0);
    world_close(&w);
}

static void a_protected_image_keeps_what_it_has(void **arg)
{
    struct meta_command set = {
        .kind = META_IMAGE_SET,
        .image_set = {.name = "a", .description = "x", .set = META_IMAGE_PROTECTED}};
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint32_t one = take(&w, "one", "a");
    assert_int_equal(apply(&w, &set), 0);
    assert_int_equal(resize(&w, 1, true), -EBUSY);
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, one, NULL), -EBUSY);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    assert_int_equal(image_delete(&w, "a"), -EBUSY);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_IMAGE_TRASH, .image_trash = {.name = "a"}}),
        -EBUSY);
    set.image_set.set = 0;
    set.image_set.clear = META_IMAGE_PROTECTED;
    assert_int_equal(apply(&w, &set), 0);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 1);
    assert_int_equal(image_delete(&w, "a"), 0);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 0); /* it goes with its image */
    world_close(&w);
}

/* ---- Smaller images ---- */

static int end_cut(struct world *w, uint32_t epoch)
{
    return apply(w,
                 &(struct meta_command){.kind = META_IMAGE_CUT,
                                        .image_cut = {.image = image(w, "a").id, .epoch = epoch}});
}

static int set_flags(struct world *w, uint32_t flags)
{
    return apply(w, &(struct meta_command){.kind = META_IMAGE_SET,
                                           .image_set = {.name = "a",
                                                         .labels = META_TEXT_KEPT,
                                                         .description = META_TEXT_KEPT,
                                                         .iops = META_KEPT,
                                                         .bytes_per_second = META_QUOTA_KEPT,
                                                         .burst_s = META_KEPT,
                                                         .snapshot_every_s = META_KEPT,
                                                         .snapshots_kept = META_KEPT,
                                                         .set = flags}});
}

static void an_image_that_was_cut_grows_when_its_tail_is_gone(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const struct map_image before = image(&w, "a");
    assert_int_equal(resize(&w, 4096, false), -EINVAL);
    assert_int_equal(resize(&w, 8192, true), 0);
    assert_int_equal(image(&w, "a").size, 8192);
    assert_int_equal(image(&w, "a").epoch, before.epoch + 1); /* nobody writes behind the end */
    assert_int_equal(image(&w, "a").pen_since, before.epoch);
    assert_int_equal(note(&w, "a").tail, before.size);
    assert_int_equal(resize(&w, before.size, false), -EBUSY);
    assert_int_equal(begin(&w, "s", "a"), -EBUSY);
    assert_int_equal(set_flags(&w, META_IMAGE_READ_ONLY),
                     -EBUSY); /* zeros are to be written there */
    assert_int_equal(set_flags(&w, META_IMAGE_MANY_WRITERS), -EBUSY); /* and the pen taken before */
    assert_int_equal(resize(&w, 4096, true), 0); /* while it is still being cut */
    assert_int_equal(set_flags(&w, META_IMAGE_PROTECTED), 0);
    assert_int_equal(note(&w, "a").tail, before.size);
    assert_int_equal(end_cut(&w, before.epoch + 1), -ESTALE);
    assert_int_equal(end_cut(&w, before.epoch + 2), 0);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 0);
    assert_int_equal(end_cut(&w, before.epoch + 2), -ESTALE);
    assert_int_equal(set_flags(&w, META_IMAGE_MANY_WRITERS), 0);
    assert_int_equal(resize(&w, before.size, false), 0);
    take(&w, "s", "a");
    world_close(&w);
}

static void a_late_end_of_a_cut_does_not_end_the_next_one(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint64_t size = image(&w, "a").size;
    assert_int_equal(resize(&w, 4096, true), 0);
    const uint32_t first = note(&w, "a").cut_epoch;
    assert_int_equal(end_cut(&w, first), 0);
    assert_int_equal(resize(&w, size, false), 0);
    assert_int_equal(resize(&w, 4096, true), 0); /* to the same size */
    assert_int_equal(end_cut(&w, first), -ESTALE);
    assert_int_equal(note(&w, "a").tail, size);
    assert_int_equal(end_cut(&w, note(&w, "a").cut_epoch), 0);
    world_close(&w);
}

/* ---- One host ---- */

static int lock(struct world *w, const char *host, uint64_t client, uint64_t claim,
                uint64_t time_ms)
{
    return apply(w, &(struct meta_command){.kind = META_IMAGE_LOCK,
                                           .image_lock = {.image = image(w, "a").id,
                                                          .holder = host,
                                                          .client = client,
                                                          .claim = claim},
                                           .time_ms = time_ms});
}

static int unlock(struct world *w, uint64_t client, uint64_t claim)
{
    return apply(
        w, &(struct meta_command){
               .kind = META_IMAGE_UNLOCK,
               .image_unlock = {.image = image(w, "a").id, .client = client, .claim = claim}});
}

static int set_writers(struct world *w, uint32_t flags)
{
    const uint32_t both = META_IMAGE_MANY_WRITERS | META_IMAGE_ONE_HOST;

    return apply(w, &(struct meta_command){
                        .kind = META_IMAGE_SET,
                        .image_set = {
                            .name = "a", .description = "", .set = flags, .clear = both & ~flags}});
}

static void begin_for_one_host(struct world *w)
{
    world_open(w);
    assert_int_equal(image_create(w, "a"), 0);
    assert_int_equal(set_writers(w, META_IMAGE_ONE_HOST), 0);
}

static uint64_t client(struct world *w)
{
    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_CLIENT_ADD, .client_add = {.node = 1}}), 0);
    return w->result.id;
}

static void a_second_host_is_refused_until_the_first_has_left(void **arg)
{
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), two = client(&w);
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 1000), 0);
    assert_int_equal(lock(&w, "10.0.0.6", two, 1, 2000), -EBUSY);
    assert_string_equal(w.result.message, "10.0.0.5 has a since 1970-01-01T00:00:01Z, through n");
    assert_int_equal(lock(&w, "10.0.0.5", two, 1, 3000),
                     0); /* it goes on through another gateway */
    assert_int_equal(note(&w, "a").held_ms, 1000);
    assert_int_equal(unlock(&w, one, 1), 0); /* the end of the first connection comes late */
    assert_int_equal(lock(&w, "10.0.0.6", one, 2, 4000), -EBUSY);
    assert_int_equal(unlock(&w, two, 1), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 2, 5000), 0);
    assert_int_equal(note(&w, "a").held_ms, 5000);

    struct meta_command gone = {.kind = META_CLIENT_REMOVE,
                                .client_remove = {.client = one}}; /* its node has died */
    assert_int_equal(apply(&w, &gone), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 3, 6000), 0);
    world_close(&w);
}

/* By a gateway and without one, or through two gateways. */
static void a_host_has_an_image_until_its_last_program_ends(void **arg)
{
    struct meta_command gone = {.kind = META_CLIENT_REMOVE};
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), two = client(&w), other = client(&w);
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 1000), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 1, 2000), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 1, 2000), 0); /* once more */
    assert_int_equal(note(&w, "a").claims_count, 2);
    assert_int_equal(unlock(&w, two, 1), 0); /* the last one goes first */
    assert_int_equal(lock(&w, "10.0.0.6", other, 1, 3000), -EBUSY);
    assert_string_equal(w.result.message, "10.0.0.5 has a since 1970-01-01T00:00:01Z, through n");
    assert_int_equal(unlock(&w, one, 1), 0);
    assert_int_equal(lock(&w, "10.0.0.6", other, 1, 3000), 0);
    assert_int_equal(unlock(&w, other, 1), 0);

    for (uint32_t i = 0; i < META_CLAIMS_MAX; i++)
        assert_int_equal(lock(&w, "10.0.0.5", i == 0 ? one : two, i + 1, 4000), 0);
    assert_int_equal(lock(&w, "10.0.0.5", other, 1, 4000), -EBUSY);
    assert_string_equal(w.result.message, "10.0.0.5 has a open in 16 programs, which is the limit");
    gone.client_remove.client = one;
    assert_int_equal(apply(&w, &gone), 0);
    assert_int_equal(lock(&w, "10.0.0.5", other, 1, 4000), 0);
    world_close(&w);
}

/* Its gateway may live on, and not know that the others have given it up. */
static void who_takes_over_a_lock_begins_another_epoch(void **arg)
{
    struct meta_command gone = {.kind = META_CLIENT_REMOVE};
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), two = client(&w);
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 1000), 0);
    const struct map_image before = image(&w, "a");
    assert_int_equal(before.epoch, 2);
    gone.client_remove.client = one;
    assert_int_equal(apply(&w, &gone), 0);
    assert_int_equal(lock(&w, "10.0.0.6", two, 1, 2000), 0);
    assert_int_equal(image(&w, "a").epoch, 3);
    assert_int_equal(image(&w, "a").pen_since, 1);
    assert_int_equal(note(&w, "a").held_ms, 2000);
    assert_int_equal(unlock(&w, two, 1), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 2, 3000), 0); /* it was free */
    assert_int_equal(image(&w, "a").epoch, 3);
    world_close(&w);
}

/* The host had it through a second gateway too, and is done with that one only. */
static void a_gateway_that_is_gone_keeps_the_lock_until_it_is_taken_over(void **arg)
{
    struct meta_command gone = {.kind = META_CLIENT_REMOVE};
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), two = client(&w), other = client(&w);
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 1000), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 1, 1000), 0);
    gone.client_remove.client = one;
    assert_int_equal(apply(&w, &gone), 0);
    assert_int_equal(lock(&w, "10.0.0.5", two, 2, 1000), 0);
    assert_int_equal(unlock(&w, two, 1), 0);
    assert_int_equal(unlock(&w, two, 2), 0);
    assert_int_equal(image(&w, "a").epoch, 2);
    assert_int_equal(lock(&w, "10.0.0.6", other, 1, 2000), 0);
    assert_int_equal(image(&w, "a").epoch, 3);
    world_close(&w);
}

static void programs_that_were_killed_do_not_cut_off_a_writer_of_their_host(void **arg)
{
    struct meta_command gone = {.kind = META_CLIENT_REMOVE};
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t writer = client(&w), other = client(&w);
    assert_int_equal(lock(&w, "10.0.0.5", writer, 1, 1000), 0);
    for (uint32_t i = 0; i < 3 * META_CLAIMS_MAX; i++) {
        gone.client_remove.client = client(&w);
        assert_int_equal(lock(&w, "10.0.0.5", gone.client_remove.client, 1, 1000), 0);
        assert_int_equal(apply(&w, &gone), 0);
    }
    assert_int_equal(image(&w, "a").epoch, 2);
    assert_int_equal(unlock(&w, writer, 1), 0);
    assert_int_equal(lock(&w, "10.0.0.6", other, 1, 2000), 0);
    assert_int_equal(image(&w, "a").epoch, 3); /* one of them may live on */
    world_close(&w);
}

static void what_an_operator_locks_stays_locked(void **arg)
{
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w);
    assert_int_equal(lock(&w, "", 0, 0, 1), -EINVAL);
    assert_int_equal(lock(&w, "10.0.0.5", 0, 0, 1000), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 1, 2000), -EBUSY);
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 2000), 0);
    assert_int_equal(lock(&w, "10.0.0.5", 0, 0, 2000), 0);
    assert_int_equal(note(&w, "a").claims_count, 1); /* `image unlock` sees that it is open */
    assert_int_equal(unlock(&w, one, 1), 0);
    assert_int_equal(note(&w, "a").claims_count, 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 1, 2000), -EBUSY);
    struct meta_command gone = {.kind = META_CLIENT_REMOVE,
                                .client_remove = {.client = client(&w)}};
    assert_int_equal(lock(&w, "10.0.0.5", gone.client_remove.client, 1, 2000), 0);
    assert_int_equal(apply(&w, &gone), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 1, 2000), -EBUSY);
    assert_int_equal(unlock(&w, 0, 0), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 1, 2000), 0);
    world_close(&w);
}

/* A guest that runs is to be migrated. */
static void an_image_that_is_no_longer_for_one_host_is_nobodys(void **arg)
{
    static const uint32_t others[] = {0, META_IMAGE_MANY_WRITERS};
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), two = client(&w);
    for (uint32_t i = 0; i < COUNT_OF(others); i++) {
        assert_int_equal(set_writers(&w, META_IMAGE_ONE_HOST), 0);
        assert_int_equal(lock(&w, "10.0.0.5", one, i + 1, 1000), 0);
        assert_int_equal(set_writers(&w, META_IMAGE_ONE_HOST), 0);
        assert_int_equal(set_flags(&w, META_IMAGE_PROTECTED), 0);
        assert_string_equal(note(&w, "a").holder, "10.0.0.5");
        const uint32_t epoch = image(&w, "a").epoch;
        assert_int_equal(set_writers(&w, others[i]), 0);
        assert_int_equal(lock(&w, "10.0.0.5", one, 9, 1000), 0); /* it was on its way */
        assert_string_equal(note(&w, "a").holder, "");
        assert_int_equal(image(&w, "a").epoch, epoch); /* it writes on */
    }
    assert_int_equal(set_writers(&w, META_IMAGE_ONE_HOST), 0);
    assert_int_equal(lock(&w, "10.0.0.6", two, 1, 2000), 0);
    assert_int_equal(unlock(&w, one, 2), 0); /* the old host leaves late */
    assert_string_equal(note(&w, "a").holder, "10.0.0.6");

    assert_int_equal(lock(&w, "10.0.0.6", 0, 0, 3000), 0); /* an operator's lock stays */
    assert_int_equal(set_writers(&w, 0), 0);
    assert_int_equal(lock(&w, "10.0.0.5", one, 3, 4000), -EBUSY);
    world_close(&w);
}

/* Its host is cut off, and cannot give back what is in the trash. */
static void an_image_from_the_trash_is_nobodys(void **arg)
{
    struct world w;

    (void)arg;
    begin_for_one_host(&w);
    uint64_t one = client(&w), id = image(&w, "a").id;
    assert_int_equal(lock(&w, "10.0.0.5", one, 1, 1000), 0);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_IMAGE_TRASH, .image_trash = {.name = "a"}}),
        0);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, ""), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 2, 2000), 0);
    assert_int_equal(unlock(&w, one, 2), 0);

    assert_int_equal(lock(&w, "10.0.0.5", 0, 0, 3000), 0); /* an operator's lock stays */
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_IMAGE_TRASH, .image_trash = {.name = "a"}}),
        0);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, ""), 0);
    assert_int_equal(lock(&w, "10.0.0.6", one, 3, 4000), -EBUSY);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_image_keeps_what_is_not_changed),
        cmocka_unit_test(scheduled_snapshots_are_kept),
        cmocka_unit_test(a_volume_has_a_schedule_and_nothing_else),
        cmocka_unit_test(a_snapshot_of_an_image_that_has_another_name_now_is_spared),
        cmocka_unit_test(a_protected_image_keeps_what_it_has),
        cmocka_unit_test(an_image_that_was_cut_grows_when_its_tail_is_gone),
        cmocka_unit_test(a_late_end_of_a_cut_does_not_end_the_next_one),
        cmocka_unit_test(a_second_host_is_refused_until_the_first_has_left),
        cmocka_unit_test(a_host_has_an_image_until_its_last_program_ends),
        cmocka_unit_test(who_takes_over_a_lock_begins_another_epoch),
        cmocka_unit_test(a_gateway_that_is_gone_keeps_the_lock_until_it_is_taken_over),
        cmocka_unit_test(programs_that_were_killed_do_not_cut_off_a_writer_of_their_host),
        cmocka_unit_test(what_an_operator_locks_stays_locked),
        cmocka_unit_test(an_image_that_is_no_longer_for_one_host_is_nobodys),
        cmocka_unit_test(an_image_from_the_trash_is_nobodys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
