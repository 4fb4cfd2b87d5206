/* Changes to buckets that come behind newer ones (README.md of volume/, B6 to B9). Their tickets
 * are the numbers in the tests: 1 was drawn first. */

#include "base/check.h"
#include "tests/unit/volume/volume_bucket_world.h"
#include "volume/ticket.h"

enum { NOW, NEXT }; /* owners */

static uint64_t ticket_of(uint32_t owner, uint64_t number)
{
    return ticket_of_epoch(7 + owner) + number;
}

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static struct bucket_request about(enum bucket_op op, uint64_t number)
{
    return (struct bucket_request){.op = op,
                                   .user = text("ann"),
                                   .bucket = text("b"),
                                   .key = text("key"),
                                   .ticket = ticket_of(NOW, number)};
}

static int simple(struct world *w, enum bucket_op op, uint64_t number)
{
    struct bucket_request req = about(op, number);
    return ask(w, &req);
}

static struct bucket_request put_of(const char *bytes, uint64_t number)
{
    struct bucket_request req = about(BUCKET_PUT, number);

    req.bytes = text(bytes);
    req.object = (struct bucket_object){.size = strlen(bytes), .etag = {{(uint8_t)bytes[0]}, 0}};
    return req;
}

static int put(struct world *w, const char *bytes, uint64_t number)
{
    struct bucket_request req = put_of(bytes, number);
    return ask(w, &req);
}

static void assert_object(struct world *w, const char *bytes)
{
    struct bucket_segment s;
    size_t at = 0;

    assert_int_equal(simple(w, BUCKET_GET, 0), 0);
    assert_true(bucket_segment_next(w->r.segments, &at, &s));
    assert_int_equal(s.len, strlen(bytes));
    assert_memory_equal(s.bytes.base, bytes, s.len);
}

static struct world *world_with_bucket(void)
{
    struct world *w = world_open();

    assert_int_equal(simple(w, BUCKET_MAKE, 1), 0);
    return w;
}

/* The next owner opens what the last one has written. */
static void next_owner(struct world *w)
{
    buckets_close(w->b);
    sql(w, "COMMIT");
    assert_int_equal(buckets_open(w->db, &w->b), 0);
    sql(w, "BEGIN");
}

/* ---- Of one owner ---- */

static void a_late_put_is_answered_and_changes_nothing(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(put(w, "again", 3), 0);
    assert_int_equal(put(w, "newer", 4), 0);
    const uint64_t id = w->r.object.id;
    assert_int_equal(put(w, "again", 2), 0);
    assert_object(w, "newer");
    assert_int_equal(w->r.object.id, id);
    assert_int_equal(put(w, "last", 5), 0);
    assert_object(w, "last");
    world_close(w);
}

static int put_content(struct world *w, uint64_t content, uint64_t number)
{
    struct bucket_request req = about(BUCKET_PUT, number);

    req.object.size = 1 << 20;
    req.contents = req.room;
    req.contents_count = 1;
    req.room[0] = (struct bucket_content){content, 1 << 20};
    return ask(w, &req);
}

static void of_two_large_puts_the_one_that_began_last_wins(void **state)
{
    struct world *w = world_with_bucket();
    uint64_t contents[2], garbage, len;
    struct bucket_segment s;
    size_t at = 0;

    (void)state;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(simple(w, BUCKET_BEGIN, 0), 0);
        contents[i] = w->r.number;
    }
    assert_int_equal(put_content(w, contents[1], 3), 0);
    assert_int_equal(put_content(w, contents[0], 2), 0);
    assert_int_equal(simple(w, BUCKET_GET, 0), 0);
    assert_true(bucket_segment_next(w->r.segments, &at, &s));
    assert_int_equal(s.number, contents[1]);
    const struct ages later = {0, w->now + 3600 * SECOND};
    assert_int_equal(first_garbage(w, later, &garbage, &len), 0);
    assert_int_equal(garbage, contents[0]);
    world_close(w);
}

static void a_late_delete_leaves_what_is_newer(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(put(w, "newer", 3), 0);
    assert_int_equal(simple(w, BUCKET_REMOVE, 2), 0);
    assert_int_equal(w->r.object.id, 0);
    assert_object(w, "newer");
    assert_int_equal(simple(w, BUCKET_REMOVE, 4), 0);
    assert_int_equal(simple(w, BUCKET_GET, 0), -ENOENT);
    world_close(w);
}

static void what_was_deleted_does_not_come_back(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(put(w, "again", 3), 0);
    assert_int_equal(simple(w, BUCKET_REMOVE, 4), 0);
    assert_int_equal(put(w, "again", 2), 0);
    assert_int_equal(simple(w, BUCKET_GET, 0), -ENOENT);
    next_owner(w);
    assert_int_equal(put(w, "again", 2), -EBUSY);
    assert_int_equal(simple(w, BUCKET_GET, 0), -ENOENT);
    assert_int_equal(put(w, "newer", 5), 0);
    world_close(w);
}

/* The first PUT had not come when its client deleted the object. */
static void a_delete_of_nothing_is_newer_too(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(simple(w, BUCKET_REMOVE, 3), 0);
    assert_int_equal(put(w, "late", 2), 0);
    assert_int_equal(simple(w, BUCKET_GET, 0), -ENOENT);
    world_close(w);
}

/* Many keys share what is remembered of those that are gone. */
static void no_put_is_lost_to_another_key(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request late = put_of("late", 2), removed = about(BUCKET_REMOVE, 3);
    char names[2][24];
    uint32_t refused = 0;

    (void)state;
    for (int i = 0; i < 100000; i++) {
        snprintf(names[0], sizeof(names[0]), "%d", i);
        removed.key = text(names[0]);
        assert_int_equal(ask(w, &removed), 0);
    }
    for (int i = 0; i < 100; i++) {
        snprintf(names[1], sizeof(names[1]), "other%d", i);
        late.key = text(names[1]);
        assert_true(ask(w, &late) == 0 || w->r.status == -EBUSY);
        refused += w->r.status != 0;
    }
    assert_in_range(refused, 50, 100);
    late.ticket = ticket_of(NOW, 4);
    assert_int_equal(ask(w, &late), 0);
    assert_int_not_equal(w->r.object.id, 0);
    world_close(w);
}

static void a_late_copy_changes_nothing(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request source = put_of("source", 2), copy = about(BUCKET_COPY, 3);

    (void)state;
    source.key = text("source");
    assert_int_equal(ask(w, &source), 0);
    copy.source_bucket = text("b");
    copy.source_key = text("source");
    copy.source_id = w->r.object.id;
    assert_int_equal(put(w, "newer", 4), 0);
    assert_int_equal(ask(w, &copy), 0);
    assert_object(w, "newer");
    /* What is copied now was not there before the newer one. */
    assert_int_equal(ask(w, &source), 0);
    copy.source_id = w->r.object.id;
    assert_int_equal(ask(w, &copy), -EBUSY);
    copy.ticket = ticket_of(NOW, 5);
    assert_int_equal(ask(w, &copy), 0);
    assert_object(w, "source");
    /* Of what was deleted nobody knows when. */
    assert_int_equal(simple(w, BUCKET_REMOVE, 7), 0);
    assert_int_equal(ask(w, &copy), -EBUSY);
    world_close(w);
}

static void nothing_is_put_before_a_copy_onto_itself(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request copy = about(BUCKET_COPY, 4);

    (void)state;
    assert_int_equal(put(w, "first", 2), 0);
    copy.source_bucket = text("b");
    copy.source_key = text("key");
    copy.source_id = w->r.object.id;
    copy.set_headers = true;
    assert_int_equal(ask(w, &copy), 0);
    assert_int_equal(put(w, "late", 3), -EBUSY);
    assert_object(w, "first");
    world_close(w);
}

static struct bucket_request part_of(uint64_t upload, const char *bytes, uint64_t number)
{
    struct bucket_request req = put_of(bytes, number);

    req.op = BUCKET_PART_PUT;
    req.upload = upload;
    req.part = 1;
    return req;
}

static void a_late_part_leaves_the_newer_one(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_entry e;
    size_t at = 0;

    (void)state;
    assert_int_equal(simple(w, BUCKET_UPLOAD, 2), 0);
    struct bucket_request newer = part_of(w->r.upload, "newer", 4),
                          late = part_of(w->r.upload, "late", 3), list = about(BUCKET_PARTS, 0);
    list.upload = w->r.upload;
    assert_int_equal(ask(w, &newer), 0);
    assert_int_equal(ask(w, &late), 0);
    assert_int_equal(ask(w, &list), 0);
    assert_true(bucket_entry_next(w->r.entries, &at, &e));
    assert_int_equal(e.object.size, strlen("newer"));
    world_close(w);
}

static void a_late_complete_ends_its_upload_and_changes_nothing(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(simple(w, BUCKET_UPLOAD, 2), 0);
    struct bucket_request part = part_of(w->r.upload, "uploaded", 3),
                          complete = about(BUCKET_COMPLETE, 4);
    assert_int_equal(ask(w, &part), 0);
    complete.upload = part.upload;
    complete.id = w->r.object.id;
    complete.chosen[0] = 1 << 1;
    assert_int_equal(put(w, "newer", 5), 0);
    assert_int_equal(ask(w, &complete), 0);
    assert_object(w, "newer");
    assert_int_equal(ask(w, &complete), -ESRCH);
    world_close(w);
}

static void late_changes_of_a_bucket_are_refused(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(simple(w, BUCKET_DROP, 4), 0);
    assert_int_equal(simple(w, BUCKET_MAKE, 3), -EBUSY);
    assert_int_equal(simple(w, BUCKET_MAKE, 6), 0);
    assert_int_equal(simple(w, BUCKET_DROP, 3), -EBUSY);
    assert_int_equal(put(w, "of the last bucket", 5), -EBUSY);
    assert_int_equal(put(w, "of this one", 7), 0);
    world_close(w);
}

/* ---- When nobody can tell ---- */

static void conditions_are_judged_by_what_is_there(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request create = put_of("late", 2), replace = put_of("late", 2);

    (void)state;
    assert_int_equal(put(w, "newer", 3), 0);
    create.if_absent = true;
    assert_int_equal(ask(w, &create), -ECANCELED);
    replace.if_match = true;
    assert_int_equal(ask(w, &replace), -ECANCELED);
    /* Was it true before the newer one too? */
    replace.match = (struct bucket_etag){{'n'}, 0};
    assert_int_equal(ask(w, &replace), -EBUSY);
    assert_object(w, "newer");
    world_close(w);
}

/* It found nothing there, so the late one was not there before. */
static void nothing_is_put_before_a_change_with_a_condition(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request create = put_of("newer", 3);

    (void)state;
    create.if_absent = true;
    assert_int_equal(ask(w, &create), 0);
    assert_int_equal(put(w, "late", 2), -EBUSY);
    assert_int_equal(simple(w, BUCKET_REMOVE, 2), -EBUSY);
    assert_object(w, "newer");
    struct bucket_request remove = about(BUCKET_REMOVE, 4);
    remove.if_match = true;
    remove.match = create.object.etag;
    assert_int_equal(ask(w, &remove), 0);
    assert_int_equal(put(w, "late", 2), -EBUSY);
    world_close(w);
}

static void tickets_of_two_owners_do_not_tell(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request late = put_of("late", 0), newer = put_of("newer", 0);

    (void)state;
    late.ticket = ticket_of(NOW, 9);
    newer.ticket = ticket_of(NEXT, 1);
    assert_int_equal(ask(w, &newer), 0);
    assert_int_equal(ask(w, &late), -EBUSY);
    assert_object(w, "newer");
    world_close(w);
}

/* An owner that was replaced and does not know it yet gave the ticket of a change that the next one
 * does. That one had given a ticket to an earlier change, which comes late. */
static void a_ticket_of_the_last_owner_does_not_make_a_change_older(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request late = put_of("late", 0), newer = put_of("newer", 200),
                          removed = about(BUCKET_REMOVE, 201);

    (void)state;
    assert_int_equal(put(w, "older", 3), 0);
    next_owner(w);
    late.ticket = ticket_of(NEXT, 1);
    newer.ticket_now = ticket_of(NEXT, 2);
    assert_int_equal(ask(w, &newer), 0);
    late.ticket_now = ticket_of(NEXT, 3);
    assert_int_equal(ask(w, &late), -EBUSY);
    assert_object(w, "newer");
    /* Nor does what was deleted come back. */
    newer.key = removed.key = late.key = text("other");
    newer.ticket_now = ticket_of(NEXT, 5);
    assert_int_equal(ask(w, &newer), 0);
    removed.ticket = ticket_of(NEXT, 6);
    assert_int_equal(ask(w, &removed), 0);
    late.ticket = ticket_of(NEXT, 4);
    assert_int_equal(ask(w, &late), 0);
    removed.op = BUCKET_GET;
    assert_int_equal(ask(w, &removed), -ENOENT);
    world_close(w);
}

/* Its ticket was drawn when it began. What the next owner is asked after its end is newer. */
static void an_upload_may_last_longer_than_an_owner(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request upload = put_of("upload", 5), newer = put_of("newer", 0);

    (void)state;
    assert_int_equal(put(w, "older", 3), 0);
    next_owner(w);
    upload.ticket_now = ticket_of(NEXT, 7);
    assert_int_equal(ask(w, &upload), 0);
    assert_object(w, "upload");
    newer.ticket = ticket_of(NEXT, 8);
    assert_int_equal(ask(w, &newer), 0);
    assert_object(w, "newer");
    assert_int_equal(ask(w, &upload), -EBUSY);
    assert_object(w, "newer");
    world_close(w);
}

static void a_ticket_from_before_does_where_nothing_was_changed_since(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request at_least = put_of("second", 2);

    (void)state;
    assert_int_equal(put(w, "first", 2), 0);
    at_least.ticket |= TICKET_AT_LEAST;
    at_least.ticket_now = ticket_of(NOW, 5);
    assert_int_equal(ask(w, &at_least), 0);
    assert_object(w, "second");
    at_least.ticket_now = ticket_of(NOW, 6);
    assert_int_equal(ask(w, &at_least), -EBUSY);
    assert_int_equal(put(w, "late", 4), -EBUSY); /* the second was done when 5 was the newest */
    assert_object(w, "second");
    world_close(w);
}

/* ---- Older programs ---- */

static void without_a_ticket_a_change_is_the_newest(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = put_of("of an older gateway", 0);

    (void)state;
    assert_int_equal(put(w, "first", 2), 0);
    req.ticket = 0;
    req.ticket_now = ticket_of(NOW, 4);
    assert_int_equal(ask(w, &req), 0);
    assert_object(w, "of an older gateway");
    assert_int_equal(put(w, "late", 3), -EBUSY);
    assert_object(w, "of an older gateway");
    world_close(w);
}

/* What the first release has written, and writes when it owns the volume again. */
static const char older_program[] =
    "REPLACE INTO object (bucket, id, size, modified, parts, body, key, md5, user, headers)"
    " VALUES (1, 2, 0, 0, 0, 2, CAST('key' AS BLOB), zeroblob(16), x'', x'');"
    "REPLACE INTO body VALUES (2, 1);"
    "UPDATE bucket SET objects = 1";

static void tables_of_older_programs_are_opened_as_they_are(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    (void)state;
    assert_non_null(w);
    assert_int_equal(sqlite3_open(":memory:", &w->db), SQLITE_OK);
    assert_int_equal(buckets_format(w->db), 0); /* makes today what it made then */
    sql(w, "INSERT INTO bucket VALUES (1, CAST('b' AS BLOB), 0, 0, 0, CAST('ann' AS BLOB));"
           "UPDATE total SET number_last = 2");
    sql(w, older_program);
    assert_int_equal(buckets_open(w->db, &w->b), 0);
    sql(w, "BEGIN");
    assert_whole(w);
    assert_int_equal(simple(w, BUCKET_GET, 0), 0);
    sql(w, older_program);
    next_owner(w);
    assert_int_equal(put(w, "newer", 1), 0);
    assert_object(w, "newer");
    world_close(w);
}

static void what_the_last_owner_held_up_does_not_drop_a_newer_upload(void **state)
{
    (void)state;
    for (uint32_t removes = 0; removes < 2; removes++) {
        struct world *w = world_with_bucket();
        struct bucket_request late = removes ? about(BUCKET_REMOVE, 3) : put_of("late", 3);
        struct bucket_request again = about(BUCKET_REMOVE, 0), newer = put_of("newer", 0);

        assert_int_equal(put(w, "old", 2), 0);
        next_owner(w);
        again.ticket = again.ticket_now = ticket_of(NEXT, 1);
        if (removes)
            assert_int_equal(ask(w, &again), 0);
        newer.ticket = ticket_of(NEXT, 2);
        late.ticket_now = ticket_of(NEXT, 3);
        assert_int_equal(ask(w, &late), 0);
        newer.ticket_now = ticket_of(NEXT, 4);
        assert_int_equal(ask(w, &newer), -EBUSY);
        newer.ticket = newer.ticket_now = ticket_of(NEXT, 5);
        assert_int_equal(ask(w, &newer), 0);
        assert_object(w, "newer");
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_late_put_is_answered_and_changes_nothing),
        cmocka_unit_test(of_two_large_puts_the_one_that_began_last_wins),
        cmocka_unit_test(a_late_delete_leaves_what_is_newer),
        cmocka_unit_test(what_was_deleted_does_not_come_back),
        cmocka_unit_test(a_delete_of_nothing_is_newer_too),
        cmocka_unit_test(no_put_is_lost_to_another_key),
        cmocka_unit_test(a_late_copy_changes_nothing),
        cmocka_unit_test(nothing_is_put_before_a_copy_onto_itself),
        cmocka_unit_test(a_late_part_leaves_the_newer_one),
        cmocka_unit_test(a_late_complete_ends_its_upload_and_changes_nothing),
        cmocka_unit_test(late_changes_of_a_bucket_are_refused),
        cmocka_unit_test(conditions_are_judged_by_what_is_there),
        cmocka_unit_test(nothing_is_put_before_a_change_with_a_condition),
        cmocka_unit_test(tickets_of_two_owners_do_not_tell),
        cmocka_unit_test(a_ticket_of_the_last_owner_does_not_make_a_change_older),
        cmocka_unit_test(an_upload_may_last_longer_than_an_owner),
        cmocka_unit_test(a_ticket_from_before_does_where_nothing_was_changed_since),
        cmocka_unit_test(without_a_ticket_a_change_is_the_newest),
        cmocka_unit_test(tables_of_older_programs_are_opened_as_they_are),
        cmocka_unit_test(what_the_last_owner_held_up_does_not_drop_a_newer_upload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
