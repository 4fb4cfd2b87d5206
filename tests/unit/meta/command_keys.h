/*
 * For helpers that serve several kinds of command: sets an argument by its key on the wire. A kind
 * without such an argument is left as it is.
 */

#ifndef TESTS_UNIT_META_COMMAND_KEYS_H
#define TESTS_UNIT_META_COMMAND_KEYS_H

#include <string.h>

#include "meta/command_type.h"

/* NULL if the command has no argument of this key and type. */
static inline void *command_arg(struct meta_command *c, const char *key, enum meta_arg_type type)
{
    const struct meta_command_type *t = meta_command_type(c->kind);

    for (uint32_t i = 0; i < t->fields_count; i++) {
        if (t->fields[i].type == type && strcmp(meta_arg_key(&t->fields[i]), key) == 0)
            return (char *)c + META_ARGS_OFFSET + t->fields[i].offset;
    }
    return NULL;
}

static inline void command_put_number(struct meta_command *c, const char *key, uint64_t number)
{
    uint32_t *narrow = command_arg(c, key, META_ARG_U32);
    uint64_t *wide = command_arg(c, key, META_ARG_U64);

    if (narrow != NULL)
        *narrow = (uint32_t)number;
    if (wide != NULL)
        *wide = number;
}

static inline void command_put_text(struct meta_command *c, const char *key, const char *text)
{
    const char **at = command_arg(c, key, META_ARG_TEXT);

    if (at != NULL)
        *at = text;
}

#endif /* TESTS_UNIT_META_COMMAND_KEYS_H */
