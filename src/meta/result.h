/* The result of a command. A refusal is a result too, and not an error of Raft. */

#ifndef META_RESULT_H
#define META_RESULT_H

#include "base/bytes.h"
#include "meta/reason.h"

struct meta_result {
    int code;           /* 0 or -errno */
    enum reason reason; /* of a refusal; always REASON_NONE below META_LEVEL_REASONS */
    uint64_t revision;  /* a map of at least this revision shows the command's effect */
    uint64_t id;        /* each kind says what this is (meta/args.h) */
    char message[160];  /* a sentence when code != 0 */
};

void meta_result_set(struct meta_result *r, int code, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, with a reason. */
void meta_refuse(struct meta_result *r, int code, enum reason reason, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));

/* On the wire: [errno, revision, id, message], and the reason's name if there is one. */

enum { META_RESULT_MAX = 256 }; /* bytes */

struct pack;

void meta_result_encode(struct pack *p, const struct meta_result *r);
int meta_result_decode(struct slice bytes, struct meta_result *out);

#endif /* META_RESULT_H */
