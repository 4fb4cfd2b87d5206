/*
 * Commands: the only way the replicated state changes. A command is data, and apply
 * (meta/state/state.c) is a deterministic function of the state and the command. So times and random
 * values come in the command. meta/args.h lists the kinds.
 */

#ifndef META_COMMAND_H
#define META_COMMAND_H

#include "base/audit.h"
#include "meta/args.h"
#include "meta/result.h"

#define META_KIND_CONSTANT(kind, name, level) kind,
#define META_ARGS_MEMBER(kind, name, level)   struct meta_##name name;

enum meta_kind {
    META_KIND_NONE,
    META_COMMANDS(META_KIND_CONSTANT) META_KIND_END,
    META_KIND_LAST = META_KIND_END - 1
};

enum { META_ORIGIN_TEXT_MAX = 160 }; /* with the terminator */

/*
 * Who asked for a command (from META_LEVEL_ORIGIN). It is empty, with `actor.via` NULL, for the
 * cluster's own commands. When a node receives a command from anything but a node, it overwrites all
 * except the claim and the action. So apply may decide by `host`; the rest is for the audit log.
 */
struct meta_origin {
    uint32_t host; /* whose key the submitter's connection has proved, or 0 */
    struct audit_actor actor;
    const char *action; /* the route or the tool */
    const char *target;
};

struct meta_command {
    enum meta_kind kind;
    uint8_t request_id[16]; /* a repeated ID gets the recorded result, of which 10,000 are kept */
    uint64_t time_ms;       /* set by meta_submit() */
    struct meta_origin origin;
    uint64_t consent; /* what it may destroy (meta/consent.h) */
    /* Only the member of `kind` is valid, so set both together. A NULL text is sent as "". */
    union {
        META_COMMANDS(META_ARGS_MEMBER)
    };
};

static inline bool meta_has_origin(const struct meta_command *c)
{
    return c->origin.actor.via != NULL || c->origin.host != 0;
}

const char *meta_kind_name(enum meta_kind kind);

/* The feature level (meta/level.h) that it needs. No entry of a cluster below that has it. */
uint32_t meta_command_level(const struct meta_command *c);

/* The name of what it acts on, for the audit log; "" if its kind marks no such argument. */
const char *meta_command_subject(const struct meta_command *c);

/* Appends the arguments that are set and known to hold no secret. */
void meta_command_describe(const struct meta_command *c, struct audit_detail *d);

#endif /* META_COMMAND_H */
