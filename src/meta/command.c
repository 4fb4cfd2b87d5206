#include "meta/command.h"

#include "meta/command_type.h"
#include "meta/level_replay.h"

#define KIND(kind, name, level) [kind] = {&meta_##name##_type, level},

static const struct {
    const struct meta_command_type *type;
    uint32_t level;
} kinds[] = {META_COMMANDS(KIND)};

const struct meta_command_type *meta_command_type(uint32_t kind)
{
    return kind < COUNT_OF(kinds) ? kinds[kind].type : NULL;
}

const char *meta_kind_name(enum meta_kind kind)
{
    const struct meta_command_type *type = meta_command_type(kind);

    return type != NULL ? type->name : "unknown";
}

uint64_t meta_arg_number(const struct meta_command *c, const struct meta_arg *f)
{
    const void *at = (const char *)c + META_ARGS_OFFSET + f->offset;

    if (f->type == META_ARG_BOOL)
        return *(const bool *)at;
    if (f->type == META_ARG_U32)
        return *(const uint32_t *)at;
    return f->type == META_ARG_U64 ? *(const uint64_t *)at : 0;
}

const char *meta_arg_text(const struct meta_command *c, const struct meta_arg *f)
{
    const void *at = (const char *)c + META_ARGS_OFFSET + f->offset;
    const char *text = f->type == META_ARG_TEXT ? *(const char *const *)at : NULL;

    return text != NULL ? text : "";
}

static uint32_t higher(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

uint32_t meta_command_version_2_level(const struct meta_command *c)
{
    const struct meta_command_type *type = kinds[c->kind].type;
    uint32_t level = 0;

    for (uint32_t i = 0; i < type->fields_count; i++) {
        const struct meta_arg *f = &type->fields[i];
        if (f->is_in_version_2 && (meta_arg_number(c, f) != 0 || meta_arg_text(c, f)[0] != '\0'))
            level = higher(level, f->version_2_level);
    }
    return level;
}

uint32_t meta_command_level(const struct meta_command *c)
{
    const struct meta_command_type *type = kinds[c->kind].type;
    uint32_t level = higher(kinds[c->kind].level, meta_command_version_2_level(c));

    if (type->level != NULL)
        level = higher(level, type->level(c));
    if (meta_has_origin(c))
        level = higher(level, META_LEVEL_ORIGIN);
    return c->consent != 0 ? higher(level, META_LEVEL_CONSENT) : level;
}
