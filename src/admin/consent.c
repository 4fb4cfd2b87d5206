#include "admin/consent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "base/text.h"
#include "meta/consent.h"
#include "meta/level.h"

enum { CODE_DIGITS = PROBLEM_CONFIRM_MAX - 1 };

const struct field consent_fields[] = {
    {"preview", FIELD_BOOLEAN, .text = "change nothing, and say what the request would destroy"},
    {"confirm", FIELD_STRING, .text = "accept only the loss that was described with this code",
     .flag = "--confirm", .value = "CODE", .is_separate = true},
    {"yes", FIELD_BOOLEAN, .text = "confirm that the data may be destroyed", .flag = "--yes",
     .is_separate = true},
    {0},
};

static bool parse_code(const char *text, uint64_t *code)
{
    *code = strtoull(text, NULL, 16);
    return strlen(text) == CODE_DIGITS && strspn(text, "0123456789abcdef") == CODE_DIGITS &&
           *code >= CONSENT_NO_LOSS;
}

static bool take_values(struct admin_op *op, const json_t *values, struct problem *p)
{
    const char *code = body_text(values, "confirm");
    const bool is_preview = body_flag(values, "preview");

    if (op->route->query != consent_fields) {
        if (!is_preview && code == NULL)
            return true;
        problem_set(p, PROBLEM_USAGE, "invalid_query", "this request cannot be previewed");
        problem_action(p, "leave out preview and confirm");
        return false;
    }
    if (is_preview || code == NULL) {
        op->consent = is_preview                 ? CONSENT_PREVIEW
                      : body_flag(values, "yes") ? CONSENT_ANY
                                                 : CONSENT_REQUESTED;
        return true;
    }
    if (parse_code(code, &op->consent))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_query", "\"%.40s\" is not a confirmation code", code);
    problem_action(p, "repeat the request without it, to get one");
    return false;
}

static bool names_parameter(const char *query, const char *key)
{
    for (size_t len = 0; *query != '\0'; query += len + (query[len] == '&')) {
        len = strcspn(query, "&");
        if (strcspn(query, "=&") == strlen(key) && strncmp(query, key, strlen(key)) == 0)
            return true;
    }
    return false;
}

/* query_parse() drops a parameter without a value. Without these two, the request would just run. */
static bool check_has_value(const char *query, const json_t *values, const char *key,
                            struct problem *p)
{
    if (json_object_get(values, key) != NULL || !names_parameter(query, key))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_query", "%s needs a value, so nothing was changed", key);
    problem_action(p, "give it one, or leave it out");
    return false;
}

/* Other unknown parameters are ignored, but a request that was meant as a preview must never run. */
bool admin_take_consent(struct admin_op *op, struct problem *p)
{
    const char *text = op->req->query;
    struct query query;

    if (op->route->method == ROUTE_GET)
        return true;
    const bool is_valid = query_parse(text, consent_fields, &query, p) &&
                          check_has_value(text, query.values, "preview", p) &&
                          check_has_value(text, query.values, "confirm", p) &&
                          take_values(op, query.values, p);
    json_decref(query.values);
    if (op->consent == CONSENT_PREVIEW) /* or the change would get its preview's recorded result */
        op->req->key[0] = '\0';
    return is_valid;
}

void admin_answer_loss(struct admin_op *op, const char *text, uint64_t code)
{
    char confirm[PROBLEM_CONFIRM_MAX];
    struct problem p;

    snprintf(confirm, sizeof(confirm), "%016llx", (unsigned long long)code);
    if (op->consent == CONSENT_PREVIEW) {
        op->is_unchanged = true;
        admin_answer(op, 202,
                     json_pack("{s:o, s:s}", "loss",
                               text[0] != '\0' ? problem_text(text) : json_null(), "confirm",
                               confirm));
        return;
    }
    problem_set(&p, PROBLEM_SAFETY, "needs_yes", "%s", text);
    problem_reason(&p, REASON_NEEDS_CONSENT);
    if (op->consent != CONSENT_REQUESTED)
        problem_why(&p, "this is not the loss that was confirmed, so nothing was changed");
    problem_action(&p, CONSENT_ACTION, confirm);
    str_copy(p.confirm, sizeof(p.confirm), confirm);
    admin_answer_problem(op, &p);
}

bool admin_add_consent(struct admin_op *op)
{
    if (op->admin->map->level >= META_LEVEL_CONSENT) {
        op->u.call.command.consent = op->consent;
    } else if (op->consent == CONSENT_PREVIEW) {
        admin_answer_loss(
            op, "this may destroy data: the cluster cannot tell until every node is upgraded",
            CONSENT_NO_LOSS);
        return false;
    }
    return true;
}
