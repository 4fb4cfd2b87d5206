#include "backup/target/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const struct {
    enum problem_kind kind;
    const char *code, *action;
} errors[] = {
    [BACKUP_WRONG_KEY] = {PROBLEM_NOT_PERMITTED, "backup_wrong_key",
                          "use the key file with which the repository was created"},
    [BACKUP_FULL] = {PROBLEM_FAILED, "backup_full",
                     "add space to the target, or keep fewer restore points"},
    [BACKUP_UNREACHABLE] = {PROBLEM_UNREACHABLE, "backup_unreachable",
                            "check the target and the network, then try again"},
    [BACKUP_REFUSED] = {PROBLEM_NOT_PERMITTED, "backup_refused",
                        "check the credentials and their permissions on the target"},
    [BACKUP_NO_REPOSITORY] = {PROBLEM_NOT_FOUND, "backup_no_repository",
                              "check the URL; for a directory, check that it is mounted"},
    [BACKUP_MISSING] = {PROBLEM_NOT_FOUND, "backup_missing",
                        "use another restore point, or --salvage to read what is left"},
    [BACKUP_DAMAGED] = {PROBLEM_FAILED, "backup_damaged",
                        "use another restore point, or --salvage to read what is left"},
    [BACKUP_NEWER_FORMAT] = {PROBLEM_FAILED, "backup_newer_format",
                             "use a newer release of Skerry"},
    [BACKUP_SUPERSEDED] = {PROBLEM_FAILED, "backup_superseded", "wait for the newer run"},
    [BACKUP_LIMIT] = {PROBLEM_FAILED, "backup_limit",
                      "spread the backups over several targets, or keep fewer restore points"},
};

int backup_fail(struct problem *p, enum backup_error error, const char *fmt, ...)
{
    char message[PROBLEM_TEXT_MAX];
    va_list args;

    va_start(args, fmt);
    vsnprintf(message, sizeof(message), fmt, args);
    va_end(args);
    problem_set(p, errors[error].kind, errors[error].code, "%s", message);
    problem_action(p, "%s", errors[error].action);
    return -1;
}

bool backup_error_is(const struct problem *p, enum backup_error error)
{
    return strcmp(p->code, errors[error].code) == 0;
}

bool backup_error_is_loss(const struct problem *p)
{
    return backup_error_is(p, BACKUP_MISSING) || backup_error_is(p, BACKUP_DAMAGED);
}
