#include "host/audit_spool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "host/spool.h"

#define AUDIT_SPOOL "audit-spool"

void audit_spool_add_detailed(const char *dir, enum audit_type type, const char *action,
                              const char *target, const char *detail)
{
    const char *claim = getenv("SUDO_USER");
    json_t *record =
        json_pack("{s:b, s:I, s:s, s:s, s:s, s:I, s:s*}", "is_secret", type == AUDIT_SECRET, "uid",
                  (json_int_t)geteuid(), "claim",
                  claim != NULL && name_is_valid(claim) ? claim : "", "action", action, "target",
                  target, "time_ms", (json_int_t)time(NULL) * 1000, "detail", detail);
    const int error = spool_append(dir, AUDIT_SPOOL, record);

    if (error < 0)
        fprintf(stderr, "warning: this is missing from the audit log: %s/" AUDIT_SPOOL ": %s\n",
                dir, strerror(-error));
}

static bool log_record(void *arg, json_t *record)
{
    char user[32];
    struct audit_detail detail = {.len = 0};
    struct audit_record r = {.actor = {.via = "local", .user = user}, .detail = detail.text};
    const char *more = NULL;
    json_int_t uid, time_ms;
    int is_secret;

    (void)arg;
    if (json_unpack(record, "{s:b, s:I, s:s, s:s, s:s, s:I, s?s}", "is_secret", &is_secret, "uid",
                    &uid, "claim", &r.actor.claim, "action", &r.action, "target", &r.target,
                    "time_ms", &time_ms, "detail", &more) != 0) {
        log_error("node", "dropped a damaged record of " AUDIT_SPOOL);
        return true;
    }
    r.type = is_secret != 0 ? AUDIT_SECRET : AUDIT_CHANGE;
    snprintf(user, sizeof(user), "uid:%lld", (long long)uid);
    audit_detail_add(&detail, "time_ms=%lld", (long long)time_ms);
    if (more != NULL)
        audit_detail_add(&detail, "%s", more);
    audit_log(&r);
    return true;
}

void audit_spool_log(const char *text, size_t len)
{
    spool_parse(text, len, log_record, NULL);
}

void audit_spool_drain(const char *dir)
{
    spool_drain(dir, AUDIT_SPOOL, log_record, NULL);
}
