/* Whatever is accepted as a policy or as lifecycle rules can be evaluated, and no policy widens a
 * read-only key. The input is tried as a whole, and inside documents that are valid around it. */

#include <stdio.h>

#include "base/check.h"
#include "volume/bucket/key_policy.h"
#include "volume/bucket/lifecycle.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define STATEMENT "{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"*\","
#define CONDITION STATEMENT "\"Principal\":\"*\",\"Resource\":\"*\",\"Condition\":{"
#define RULE      "{\"Rules\":[{\"Status\":\"Enabled\",\"Expiration\":{"

static const char *const frames[][2] = {
    {"", ""},
    {STATEMENT "\"Resource\":\"*\",\"Principal\":{\"AWS\":", "}}}"},
    {STATEMENT "\"Principal\":\"*\",\"Resource\":\"arn:aws:s3:::", "\"}}"},
    {STATEMENT "\"Resource\":\"arn:aws:s3:::", "\"}}"},
    {STATEMENT "\"Resource\":\"*\",\"Condition\":{", "}}}"},
    {STATEMENT "\"Resource\":\"*\",\"Condition\":{\"Bool\":{\"skerry:ObjectExists\":", "}}}}"},
    {CONDITION, "}}}"},
    {CONDITION "\"IpAddress\":{\"aws:SourceIp\":\"", "\"}}}}"},
    {CONDITION "\"DateLessThan\":{\"aws:CurrentTime\":\"", "\"}}}}"},
    {CONDITION "\"NumericLessThan\":{\"s3:object-lock-remaining-retention-days\":", "}}}}"},
    {CONDITION "\"StringLike\":{\"s3:x-amz-copy-source\":\"", "\"}}}}"},
    {CONDITION "\"ForAllValues:String", "\":{\"s3:RequestObjectTagKeys\":\"a\"}}}}"},
    {RULE "\"Days\":", "}}]}"},
    {RULE "\"Date\":\"2030-01-01", "\"}}]}"},
    {RULE "\"Days\":1},\"Filter\":{\"Tag\":", "}}]}"},
};

static void evaluate(struct slice text, struct slice pairs)
{
    const char *why;
    struct lifecycle *rules = lifecycle_parse(text, &why);
    struct permit_question q = {.action = ACTION_PUT,
                                .user = text_slice("bob"),
                                .bucket = text_slice("b"),
                                .key = text_slice("k"),
                                .context = pairs,
                                .request_tags = pairs,
                                .retention = 1,
                                .bucket_acl = pairs,
                                .policy = policy_parse(text, &why)};

    check((q.policy == NULL) == (why != NULL));
    (void)policy_fault_in(q.policy, q.bucket);
    const bool user_may = permit(&q);
    q.key_policy = key_policy_parse(text, &why);
    (void)policy_fault_in(q.key_policy, (struct slice){0});
    check(!permit(&q) || user_may); /* a key's policy grants nothing */
    q.is_read_only = true;
    check(!permit(&q));
    for (enum lifecycle_kind kind = LIFECYCLE_CURRENT; kind <= LIFECYCLE_UPLOAD; kind++) {
        const struct lifecycle_subject s = {
            .kind = kind, .key = q.key, .tags = pairs, .since_s = 1};
        const int64_t at_s = lifecycle_expiry(rules, &s, LIFECYCLE_DAY_S).at_s;
        struct slice next;
        const bool is_visited =
            lifecycle_seek(rules, kind, s.key, &next) && slice_equals(next, s.key);
        check(at_s > 0 && (at_s == INT64_MAX || is_visited));
    }
    json_decref(q.policy);
    json_decref(q.key_policy);
    lifecycle_free(rules);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char input[4096] = "", text[2 * sizeof(input)];

    memcpy(input, data, size < sizeof(input) ? size : sizeof(input) - 1);
    for (size_t i = 0; i < COUNT_OF(frames); i++) {
        snprintf(text, sizeof(text), "%s%s%s", frames[i][0], input, frames[i][1]);
        evaluate(text_slice(text), (struct slice){data, size});
    }
    json_decref(document_unpack((struct slice){data, size}));
    return 0;
}
