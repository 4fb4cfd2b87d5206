/* What the audit log shows of a command. It uses the keys of the wire, which never change. */

#include "meta/command.h"

#include <string.h>

#include "meta/command_type.h"
#include "meta/record_kind.h"

const char *meta_command_subject(const struct meta_command *c)
{
    const struct meta_command_type *type = meta_command_type(c->kind);

    for (uint32_t i = 0; i < type->fields_count; i++) {
        if (type->fields[i].is_subject)
            return meta_arg_text(c, &type->fields[i]);
    }
    return "";
}

/* Other text, and all bytes, may be secret. */
static bool is_public_text(const struct meta_command *c, const char *key)
{
    if (strcmp(key, "value") == 0)
        return c->kind == META_SNAPSHOT_BEGIN ||
               (c->kind == META_SETTING_SET &&
                meta_record_kind_of(c->setting_set.name)->secrecy == SECRECY_PUBLIC);
    return strcmp(key, "name") == 0 || strcmp(key, "volume") == 0 || strcmp(key, "target") == 0 ||
           strcmp(key, "pool") == 0 || strcmp(key, "prefix") == 0;
}

void meta_command_describe(const struct meta_command *c, struct audit_detail *d)
{
    const struct meta_command_type *type = meta_command_type(c->kind);

    for (uint32_t i = 0; i < type->fields_count; i++) {
        const char *key = meta_arg_key(&type->fields[i]);
        const char *text = meta_arg_text(c, &type->fields[i]);
        const uint64_t number = meta_arg_number(c, &type->fields[i]);
        if (text[0] != '\0' && is_public_text(c, key))
            audit_detail_add(d, "%s=%s", key, text);
        else if (number != 0 && number != META_KEPT && number != META_QUOTA_KEPT)
            audit_detail_add(d, "%s=%llu", key, (unsigned long long)number);
    }
}
