/*
 * An error for people: a stable code, and a sentence each for what went wrong, why, and what to do.
 * Only here, a kind of failure becomes an HTTP status and an exit code, so that the tools and the
 * API cannot disagree (DESIGN.md section 17).
 */

#ifndef META_PROBLEM_H
#define META_PROBLEM_H

#include <jansson.h>
#include <stdbool.h>

#include "meta/reason.h"

enum problem_kind {
    PROBLEM_NONE, /* no problem */
    PROBLEM_FAILED,
    PROBLEM_USAGE,
    PROBLEM_NOT_FOUND,
    PROBLEM_EXISTS,
    PROBLEM_NOT_PERMITTED,
    PROBLEM_SAFETY, /* it would destroy something, and nobody said --yes */
    PROBLEM_UNREACHABLE,
    PROBLEM_PARTIAL,
    PROBLEM_TIMED_OUT,
    PROBLEM_INTERRUPTED,
    PROBLEM_KIND_COUNT
};

enum {
    PROBLEM_TEXT_MAX = 400,
    PROBLEM_CODE_MAX = 40,
    PROBLEM_CONFIRM_MAX = 17,
    PROBLEM_WORD_MAX = 300, /* of a shell_word() that leaves room for the command around it */
};

struct problem {
    enum problem_kind kind;
    char code[PROBLEM_CODE_MAX]; /* snake_case, stable */
    char reason
        [REASON_NAME_MAX]; /* or "". Text, since a newer node may send one that we do not know */
    char message[PROBLEM_TEXT_MAX];
    char why[PROBLEM_TEXT_MAX];
    char action[PROBLEM_TEXT_MAX];
    char confirm
        [PROBLEM_CONFIRM_MAX]; /* the code of the loss that it describes (consent.h), or "" */
};

/* Fill in a problem; `fmt` is the message. Texts that are too long are cut. Returns -1, for
 * `return`. */
int problem_set(struct problem *p, enum problem_kind kind, const char *code, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
void problem_why(struct problem *p, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void problem_action(struct problem *p, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Refines the code with reason_public(). Call it after problem_set(), which clears the reason. */
void problem_reason(struct problem *p, enum reason reason);
bool problem_has_reason(const struct problem *p, enum reason reason);

/* The nodes and this program share no protocol version. Returns -1. */
int problem_other_version(struct problem *p);

/* The cluster's feature level is too low for it. Returns -1. */
int problem_before_upgrade(struct problem *p);

unsigned problem_http_status(enum problem_kind kind);
int problem_exit_code(enum problem_kind kind);

/* The kind that travels as this HTTP status. */
enum problem_kind problem_of_http(unsigned status);

/* The kind a refused command stands for (-errno of meta_result.code). */
enum problem_kind problem_of_errno(int error);

/* {"code", "reason", "message", "why", "action"}, and "confirm" if it is set; the code stands in for a missing reason.
 * The way back accepts whatever the other side has sent. */
json_t *problem_to_json(const struct problem *p);

/* A text that may quote anything, or was cut in the middle of a character: JSON is UTF-8. */
json_t *problem_text(const char *text);
void problem_of_json(struct problem *p, enum problem_kind kind, const json_t *object);

#endif /* META_PROBLEM_H */
