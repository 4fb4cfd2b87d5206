/*
 * The description of a kind of command. The codec, the audit log and the fuzzer walk these, and so
 * know no kind by name. The files in args/ write them with the macros of args/table.h.
 */

#ifndef META_COMMAND_TYPE_H
#define META_COMMAND_TYPE_H

#include "meta/command.h"

enum meta_arg_type {
    META_ARG_BOOL,
    META_ARG_U32,
    META_ARG_U64,
    META_ARG_BYTES,   /* uint8_t[size] */
    META_ARG_TEXT,    /* const char *, of at most `size` bytes with the terminator */
    META_ARG_ADDR,    /* struct loop_addr */
    META_ARG_NETWORK, /* struct map_network */
    META_ARG_MEMBERS, /* uint32_t[META_MEMBERS_MAX], with a uint8_t count */
    META_ARG_LIST,    /* a pointer to at most `size` structs without lists, with a uint32_t count */
};

/* One member of a command's struct, or of the items of a list. */
struct meta_arg {
    const char *member;
    const char *key; /* on the wire and in the audit log, if it is not `member` */
    enum meta_arg_type type;
    uint32_t offset, size;
    uint32_t count_offset;
    uint32_t last_choice; /* unless 0: a META_ARG_U32 is malformed outside 1 to this */
    /* Unless 0: a value other than 0 or "" selects version 2, and needs this feature level. */
    uint32_t version_2_level;
    bool is_in_version_2;     /* version 1 lacks it */
    bool is_subject;          /* the name that meta_command_subject() returns */
    bool is_omitted_if_empty; /* only for META_ARG_MEMBERS at the end of an item */
    /* Of a list: */
    uint32_t item_size, item_fields_count;
    const struct meta_arg *item_fields;
};

struct meta_command_type {
    const char *name;
    const struct meta_arg *fields; /* in their order on the wire */
    uint32_t fields_count;
    /* Refuses what is wrong whatever the state is. May be NULL. */
    void (*validate)(const struct meta_command *c, struct meta_result *r);
    /* The level that these arguments need, which counts if the kind's is lower. May be NULL. */
    uint32_t (*level)(const struct meta_command *c);
};

#define META_TYPE_DECLARATION(kind, name, level) \
    extern const struct meta_command_type meta_##name##_type;
META_COMMANDS(META_TYPE_DECLARATION)

/* Where the struct of every kind begins. The offsets of its members count from there. */
#define META_ARGS_OFFSET offsetof(struct meta_command, cluster_init)

/* NULL if this program knows no such kind. */
const struct meta_command_type *meta_command_type(uint32_t kind);

/* The level that the arguments of version 2 need, or 0 if version 1 can carry the command. */
uint32_t meta_command_version_2_level(const struct meta_command *c);

static inline const char *meta_arg_key(const struct meta_arg *f)
{
    return f->key != NULL ? f->key : f->member;
}

/* An argument of a command. Those of another type give 0 and "". */
uint64_t meta_arg_number(const struct meta_command *c, const struct meta_arg *f);
const char *meta_arg_text(const struct meta_command *c, const struct meta_arg *f);

#endif /* META_COMMAND_TYPE_H */
