/* Policies, leases, late changes to versions, and lifecycle passes, at feature level 3. */

#include "base/check.h"
#include "volume/bucket/lifecycle.h"
#include "volume/bucket/policy.h"
#include "volume_bucket_world.h"

#define ASK(w, ...)                                            \
    ask(w, &(struct bucket_request){.action = ACTION_PUT,      \
                                    .user = text_slice("ann"), \
                                    .bucket = text_slice("b"), \
                                    __VA_ARGS__})

static const struct slice two_tags = {"\1\0\0\0a\1\0\0\0b", 10};

/* With ' for ". */
static struct slice json(const char *start, const char *middle, const char *end)
{
    static char text[512];

    snprintf(text, sizeof(text), "%s%s%s", start, middle, end);
    for (char *quote; (quote = strchr(text, '\'')) != NULL;)
        *quote = '"';
    return text_slice(text);
}

static void conditions_are_obeyed_or_refused(void **state)
{
    enum { NO, YES, REFUSED };
    static const struct {
        const char *condition;
        int outcome;
    } cases[] = {
        {"'IpAddress':{'aws:SourceIp':['::1','10.1.0.0/17']}", YES},
        {"'IpAddress':{'aws:SourceIp':'10.1.128.0/17'}", NO},
        {"'NotIpAddress':{'aws:SourceIp':['::1','10.1.2.3']}", NO},
        {"'IpAddress':{'aws:SourceIp':'10.1.0.0/33'}", REFUSED},
        {"'StringLike':{'aws:username':'b?*'}", YES},
        {"'StringEquals':{'aws:username':'bob','aws:Referer':''}", NO},
        {"'StringNotEquals':{'aws:Referer':'x'}", YES},
        {"'StringEqualsIfExists':{'aws:Referer':'x'}", YES},
        {"'DateLessThan':{'aws:CurrentTime':'1970-01-01T01:00:01+01:00'}", YES},
        {"'DateLessThan':{'aws:CurrentTime':'1970-01-01T01:00:00+01:00'}", NO},
        {"'NumericLessThan':{'s3:max-keys':5}", NO},
        {"'StringEquals':{'aws:SourceVpc':'x'}", REFUSED},
        {"'StringEquals':{'aws:Referer':'${aws:SourceIp}'}", REFUSED},
        {"'StringEquals':{'aws:Referer':[]}", REFUSED},
        {"'ForAllValues:StringEquals':{'aws:Referer':'x'}", YES},
        {"'ForAnyValue:StringNotEquals':{'aws:Referer':'x'}", NO},
        {"'ForAllValues:StringEquals':{'s3:RequestObjectTagKeys':['a','b','c']}", YES},
        {"'ForAllValues:StringEquals':{'s3:RequestObjectTagKeys':'a'}", NO},
        {"'ForAllValues:StringNotEquals':{'s3:RequestObjectTagKeys':'b'}", NO},
        {"'ForAnyValue:StringEquals':{'s3:RequestObjectTagKeys':'b'}", YES},
        {"'ForAnyValue:StringEquals':{'s3:RequestObjectTagKeys':'c'}", NO},
        {"'ForAnyValue:StringNotEquals':{'s3:RequestObjectTagKeys':'a'}", YES},
        {"'ForAnyValue:Null':{'s3:RequestObjectTagKeys':true}", REFUSED},
        {"'NumericLessThan':{'s3:TlsVersion':1.2}", NO},
        {"'NumericEquals':{'s3:TlsVersion':1.2}", YES},
        {"'NumericLessThan':{'s3:TlsVersion':'1.3'}", YES},
        {"'NumericLessThan':{'s3:TlsVersion':'1.'}", REFUSED},
        {"'IpAddress':{'aws:SourceIp':'::/0'}", NO},
        {"'IpAddress':{'aws:SourceIp':'::ffff:10.0.0.0/104'}", YES},
    };
    uint8_t bytes[64];
    struct pairs context = {bytes, 0, sizeof(bytes)};
    const char *why;

    (void)state;
    pairs_add(&context, text_slice("aws:sourceip"), text_slice("10.1.2.3"));
    pairs_add(&context, text_slice("s3:tlsversion"), text_slice("1.2"));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct slice text = json("{'Statement':{'Effect':'Allow','Principal':{'AWS':'bob'},'"
                                       "Action':'s3:Get*','Resource':'*','Condition':{",
                                       cases[i].condition, "}}}");
        const struct permit_question q = {.action = ACTION_GET,
                                          .user = text_slice("bob"),
                                          .bucket = text_slice("b"),
                                          .bucket_owner = text_slice("ann"),
                                          .context = pairs_slice(&context),
                                          .request_tags = two_tags,
                                          .policy = policy_parse(text, &why)};
        if ((q.policy == NULL ? REFUSED : permit(&q)) != cases[i].outcome)
            fail_msg("%s", cases[i].condition);
        json_decref(q.policy);
    }
}

static struct world *with_bucket(void)
{
    struct world *w = world_open();

    assert_int_equal(ASK(w, .op = BUCKET_MAKE), 0);
    return w;
}

static void set(struct world *w, enum bucket_setting kind, struct slice value)
{
    uint8_t bytes[512];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    bucket_settings_add(&list, kind, value);
    assert_int_equal(ASK(w, .op = BUCKET_CONFIGURE, .settings = pairs_slice(&list)), 0);
}

static void next_owner(struct world *w)
{
    buckets_close(w->b);
    assert_int_equal(buckets_open(w->db, &w->b), 0);
}

static uint64_t begin(struct world *w)
{
    assert_int_equal(ASK(w, .op = BUCKET_BEGIN, .object.size = 4096), 0);
    return w->r.number;
}

static void leased_numbers_cost_no_write_and_are_given_once(void **state)
{
    struct world *w = with_bucket();

    (void)state;
    sql(w, "SAVEPOINT failed");
    begin(w);
    sql(w, "ROLLBACK TO failed");
    const uint64_t first = begin(w);
    const int changes = sqlite3_total_changes(w->db);
    assert_int_equal(begin(w), first + 1);
    assert_int_equal(sqlite3_total_changes(w->db), changes);
    next_owner(w);
    assert_true(begin(w) > first + 100);
    assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice("k"), .object.size = 4096,
                         .contents_count = 1, .contents = &(struct bucket_content){first, 4096}),
                     0);
    world_close(w);
}

static void an_overtaken_write_is_not_acknowledged_without_a_version(void **state)
{
    struct world *w = with_bucket();

    (void)state;
    set(w, BUCKET_VERSIONING, text_slice("Enabled"));
    assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice("k"), .ticket = 9), 0);
    assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice("k"), .ticket = 8), -EBUSY);
    assert_int_equal(ASK(w, .op = BUCKET_REMOVE, .key = text_slice("k"), .ticket = 8), -EBUSY);
    world_close(w);
}

static int rewrite_in_place(struct world *w, uint64_t source_id)
{
    return ASK(w, .op = BUCKET_PUT, .key = text_slice("k"), .source_bucket = text_slice("b"),
               .source_key = text_slice("k"), .source_id = source_id);
}

static void a_rewrite_in_place_does_not_undo_a_newer_change(void **state)
{
    struct world *w = with_bucket();

    (void)state;
    assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice("k")), 0);
    const uint64_t first = w->r.object.id;
    assert_int_equal(rewrite_in_place(w, first), 0);
    const uint64_t second = w->r.object.id;
    assert_int_equal(rewrite_in_place(w, first), -ESTALE);
    assert_int_equal(ASK(w, .op = BUCKET_REMOVE, .key = text_slice("k")), 0);
    assert_int_equal(rewrite_in_place(w, second), -ESTALE);
    world_close(w);
}

static void a_copy_does_not_drop_tags_that_were_set_meanwhile(void **state)
{
    struct world *w = with_bucket();

    (void)state;
    assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice("k"), .attrs.tags = two_tags), 0);
    const uint64_t id = w->r.object.id;
    for (size_t seen = 0; seen <= two_tags.len; seen += two_tags.len)
        assert_int_equal(ASK(w, .op = BUCKET_COPY, .key = text_slice("k"),
                             .source_bucket = text_slice("b"), .source_key = text_slice("k"),
                             .source_id = id, .copies_tags = true,
                             .attrs.tags = {two_tags.base, seen}),
                         seen > 0 ? 0 : -ESTALE);
    world_close(w);
}

static uint64_t objects_after_step(struct world *w, int days)
{
    bool has_more;

    buckets_set_time(w->b, (w->now / SECOND + (int64_t)days * LIFECYCLE_DAY_S) * 1000,
                     LIFECYCLE_DAY_S);
    assert_int_equal(buckets_clean(w->b, (struct ages){0}, &has_more), 0);
    assert_int_equal(ASK(w, .op = BUCKET_TOTALS), 0);
    return w->r.number;
}

static void the_next_owner_resumes_a_lifecycle_pass(void **state)
{
    struct world *w = with_bucket();

    (void)state;
    set(w, BUCKET_VERSIONING, text_slice("Enabled"));
    for (int i = 0; i < 310; i++)
        assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice(i < 300 ? "a" : "z")), 0);
    set(w, BUCKET_LIFECYCLE,
        json("{'Rules':[{'Status':'Enabled','Prefix':'a','Expiration':{'Days':9}},",
             "{'Status':'Enabled','Prefix':'z','NoncurrentVersionExpiration':",
             "{'NoncurrentDays':2,'NewerNoncurrentVersions':3}}]}"));
    for (int step = 0; step < 3; step++)
        assert_int_equal(objects_after_step(w, 2), 310); /* not before midnight */
    assert_int_equal(objects_after_step(w, 3), 310);     /* one step does not get to z */
    next_owner(w);
    assert_int_equal(objects_after_step(w, 3), 304);
    world_close(w);
}

static void a_lifecycle_pass_reads_only_what_has_a_rule(void **state)
{
    static const char *const keys[] = {"a", "log", "log/", "log/1", "log0", "tmp/", "tmp/1", "z"};
    static const struct {
        const char *rules;
        uint64_t examined, removed; /* each key has two versions and an upload */
    } cases[] = {
        {"'Prefix':'none/','Expiration':{'Days':1}", 0, 0},
        {"'Prefix':'zz','Expiration':{'Days':1}", 0, 0},
        {"'Prefix':'log/','Expiration':{'Days':1}", 2 + 6, 2},
        {"'Prefix':'tmp/','NoncurrentVersionExpiration':{'NoncurrentDays':1}", 2, 2},
        {"'Prefix':'log','AbortIncompleteMultipartUpload':{'DaysAfterInitiation':1}", 4, 4},
        {"'Prefix':'z','Expiration':{'ExpiredObjectDeleteMarker':true}},{'Status':'Enabled',"
         "'Prefix':'log/1','NoncurrentVersionExpiration':{'NoncurrentDays':1}},{'Status':'Enabled',"
         "'Prefix':'log/','NoncurrentVersionExpiration':{'NoncurrentDays':9}",
         3, 1},
    };
    char key[16];

    (void)state;
    for (size_t c = 0; c < COUNT_OF(cases); c++) {
        struct world *w = with_bucket();
        struct bucket_entry e;
        set(w, BUCKET_VERSIONING, text_slice("Enabled"));
        for (size_t i = 0; i < COUNT_OF(keys) + 300; i++) {
            snprintf(key, sizeof(key), "m%zu", i);
            const struct slice name = text_slice(i < COUNT_OF(keys) ? keys[i] : key);
            assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = name), 0);
            assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = name), 0);
            assert_int_equal(ASK(w, .op = BUCKET_UPLOAD, .key = name), 0);
        }
        set(w, BUCKET_LIFECYCLE, json("{'Rules':[{'Status':'Enabled',", cases[c].rules, "}]}"));
        objects_after_step(w, 3);
        assert_int_equal(ASK(w, .op = BUCKET_SWEEPS), 0);
        assert_true(bucket_entry_next(w->r.entries, &(size_t){0}, &e));
        assert_int_not_equal(e.object.modified_ns, 0); /* the pass took one step */
        assert_int_equal(e.objects, cases[c].examined);
        assert_int_equal(e.object.size, cases[c].removed);
        world_close(w);
    }
}

static void listing_versions_reads_only_one_page(void **state)
{
    struct world *w = with_bucket();
    char key[16];

    (void)state;
    set(w, BUCKET_VERSIONING, text_slice("Enabled"));
    for (int i = 0; i < 2000; i++) {
        snprintf(key, sizeof(key), "%04d", i / 2);
        assert_int_equal(ASK(w, .op = BUCKET_PUT, .key = text_slice(key)), 0);
    }
    next_owner(w);
    assert_int_equal(ASK(w, .op = BUCKET_VERSIONS, .after = text_slice("0500"), .count = 4), 0);
    for (sqlite3_stmt *st = NULL; (st = sqlite3_next_stmt(w->db, st)) != NULL;)
        assert_in_range(sqlite3_stmt_status(st, SQLITE_STMTSTATUS_VM_STEP, 0), 0, 1000);
    world_close(w);
}

static void the_search_for_shared_buckets_pauses(void **state)
{
    struct world *w = with_bucket();
    struct bucket_request req = {
        .op = BUCKET_MAKE, .action = ACTION_CREATE_BUCKET, .user = text_slice("ann")};
    struct bucket_entry e;
    char name[16];

    (void)state;
    for (int i = 0; i < 600; i++) {
        snprintf(name, sizeof(name), "%03d", i);
        req.bucket = text_slice(name);
        assert_int_equal(ask(w, &req), 0);
    }
    req = (struct bucket_request){
        .op = BUCKET_ALL, .action = ACTION_LIST_BUCKETS, .user = text_slice("bob")};
    req.key_policy = text_slice("read-only");
    assert_int_equal(ask(w, &req), 0);
    assert_true(bucket_entry_next(w->r.entries, &(size_t){0}, &e) && e.is_marker);
    req.after = (struct slice){memcpy(name, e.name.base, e.name.len), e.name.len};
    assert_int_equal(ask(w, &req), 0);
    assert_true(w->r.entries.len == 0 && !w->r.more);
    world_close(w);
}

#define PUT_WITH(w, policy, text)                                                          \
    ASK(w, .op = BUCKET_PUT, .key = text_slice("new"), .object.headers = text_slice(text), \
        .key_policy = text_slice(policy))

static void a_keys_policy_is_obeyed_and_an_unknown_one_allows_nothing(void **state)
{
    struct world *w = with_bucket();
    (void)state;

    assert_int_equal(PUT_WITH(w, "write-only", "a"), -EACCES);
    assert_int_equal(PUT_WITH(w, "{}", "a"), -EACCES);
    assert_int_equal(PUT_WITH(w, "read-only", "a"), -EACCES);
    assert_int_equal(PUT_WITH(w, "append-only", "a"), 0);
    next_owner(w);
    assert_int_equal(PUT_WITH(w, "append-only", "a"), 0);
    assert_int_equal(PUT_WITH(w, "append-only", "b"), -EACCES);
    assert_int_equal(PUT_WITH(w, "objects-only", "b"), 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conditions_are_obeyed_or_refused),
        cmocka_unit_test(leased_numbers_cost_no_write_and_are_given_once),
        cmocka_unit_test(an_overtaken_write_is_not_acknowledged_without_a_version),
        cmocka_unit_test(a_rewrite_in_place_does_not_undo_a_newer_change),
        cmocka_unit_test(a_copy_does_not_drop_tags_that_were_set_meanwhile),
        cmocka_unit_test(the_next_owner_resumes_a_lifecycle_pass),
        cmocka_unit_test(a_lifecycle_pass_reads_only_what_has_a_rule),
        cmocka_unit_test(a_keys_policy_is_obeyed_and_an_unknown_one_allows_nothing),
        cmocka_unit_test(listing_versions_reads_only_one_page),
        cmocka_unit_test(the_search_for_shared_buckets_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
