#include "meta/problem.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/redact.h"
#include "meta/level.h"

static const struct {
    unsigned http_status;
    int exit_code;
} problem_kinds[PROBLEM_KIND_COUNT] = {
    [PROBLEM_NONE] = {200, 0},          [PROBLEM_FAILED] = {500, 1},
    [PROBLEM_USAGE] = {400, 2},         [PROBLEM_NOT_FOUND] = {404, 3},
    [PROBLEM_EXISTS] = {409, 4},        [PROBLEM_NOT_PERMITTED] = {403, 5},
    [PROBLEM_SAFETY] = {428, 6},        [PROBLEM_UNREACHABLE] = {503, 7},
    [PROBLEM_PARTIAL] = {207, 8},       [PROBLEM_TIMED_OUT] = {504, 9},
    [PROBLEM_INTERRUPTED] = {499, 130},
};

static void problem_write(char *dst, const char *fmt, va_list args)
{
    vsnprintf(dst, PROBLEM_TEXT_MAX, fmt, args);
    redact(dst); /* errors quote their input, and end up in logs and tickets */
}

int problem_set(struct problem *p, enum problem_kind kind, const char *code, const char *fmt, ...)
{
    check(kind > PROBLEM_NONE && kind < PROBLEM_KIND_COUNT);

    memset(p, 0, sizeof(*p));
    p->kind = kind;
    snprintf(p->code, sizeof(p->code), "%s", code);

    va_list args;
    va_start(args, fmt);
    problem_write(p->message, fmt, args);
    va_end(args);
    return -1;
}

void problem_why(struct problem *p, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    problem_write(p->why, fmt, args);
    va_end(args);
}

void problem_action(struct problem *p, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    problem_write(p->action, fmt, args);
    va_end(args);
}

void problem_reason(struct problem *p, enum reason reason)
{
    snprintf(p->reason, sizeof(p->reason), "%s", reason_name(reason_public(reason)));
}

bool problem_has_reason(const struct problem *p, enum reason reason)
{
    return reason_by_name(p->reason) == reason;
}

int problem_other_version(struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "refused",
                "the cluster runs a release of skerry that this one cannot work with");
    problem_why(p,
                "this is release 0.%d, and a release works only with the one before and after it",
                NET_VERSION);
    problem_action(p, "install the cluster's release on this host, or upgrade the cluster");
    return -1;
}

int problem_before_upgrade(struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "refused", META_LEVEL_REFUSAL);
    problem_reason(p, REASON_UPGRADE_UNFINISHED);
    problem_why(p, "new features are enabled only once every node runs the new version");
    problem_action(p, "finish the upgrade: skerry status names the nodes that it waits for");
    return -1;
}

unsigned problem_http_status(enum problem_kind kind)
{
    check(kind < PROBLEM_KIND_COUNT);
    return problem_kinds[kind].http_status;
}

int problem_exit_code(enum problem_kind kind)
{
    check(kind < PROBLEM_KIND_COUNT);
    return problem_kinds[kind].exit_code;
}

enum problem_kind problem_of_http(unsigned status)
{
    for (int kind = PROBLEM_FAILED; kind < PROBLEM_KIND_COUNT; kind++)
        if (problem_kinds[kind].http_status == status)
            return (enum problem_kind)kind;
    if (status == 405 || status == 422)
        return PROBLEM_USAGE;
    if (status == 401 || status == 429)
        return PROBLEM_NOT_PERMITTED;
    return status >= 200 && status < 300 ? PROBLEM_NONE : PROBLEM_FAILED;
}

enum problem_kind problem_of_errno(int error)
{
    switch (error) {
    case 0:
        return PROBLEM_NONE;
    case -EINVAL:
    case -ERANGE:
        return PROBLEM_USAGE;
    case -ENOENT:
        return PROBLEM_NOT_FOUND;
    case -EEXIST:
        return PROBLEM_EXISTS;
    case -EPERM:
    case -EACCES:
        return PROBLEM_NOT_PERMITTED;
    case -EAGAIN:
    case -EPIPE:
    case -ECONNREFUSED:
        return PROBLEM_UNREACHABLE;
    case -ETIMEDOUT:
        return PROBLEM_TIMED_OUT;
    default:
        return PROBLEM_FAILED;
    }
}

json_t *problem_text(const char *text)
{
    char plain[PROBLEM_TEXT_MAX];
    json_t *string = json_string(text);
    if (string != NULL)
        return string;
    snprintf(plain, sizeof(plain), "%s", text);
    for (char *c = plain; *c != '\0'; c++)
        if ((unsigned char)*c >= 0x80)
            *c = '?';
    return json_string(plain);
}

json_t *problem_to_json(const struct problem *p)
{
    json_t *object = json_object();
    json_object_set_new(object, "code", json_string(p->code));
    json_object_set_new(object, "reason", problem_text(p->reason[0] != '\0' ? p->reason : p->code));
    json_object_set_new(object, "message", problem_text(p->message));
    json_object_set_new(object, "why", problem_text(p->why));
    json_object_set_new(object, "action", problem_text(p->action));
    if (p->confirm[0] != '\0')
        json_object_set_new(object, "confirm", problem_text(p->confirm));
    return object;
}

static void problem_copy(char *dst, size_t dst_size, const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    snprintf(dst, dst_size, "%s", text != NULL ? text : "");
}

void problem_of_json(struct problem *p, enum problem_kind kind, const json_t *object)
{
    memset(p, 0, sizeof(*p));
    p->kind = kind;
    problem_copy(p->code, sizeof(p->code), object, "code");
    problem_copy(p->reason, sizeof(p->reason), object, "reason");
    problem_copy(p->message, sizeof(p->message), object, "message");
    problem_copy(p->why, sizeof(p->why), object, "why");
    problem_copy(p->action, sizeof(p->action), object, "action");
    problem_copy(p->confirm, sizeof(p->confirm), object, "confirm");
    if (p->code[0] == '\0')
        snprintf(p->code, sizeof(p->code), "failed");
    if (p->message[0] == '\0')
        snprintf(p->message, sizeof(p->message),
                 "the node answered with an error, but did not say which");
}
