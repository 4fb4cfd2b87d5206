#include "meta/args/setting.h"

#include <stdio.h>

#include "meta/args/table.h"
#include "meta/record_kind.h"
#include "net/token.h"

static const struct meta_arg setting_set_fields[] = {
    ARG_TEXT(setting_set, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(setting_set, value, META_NAME_MAX),
    ARG(setting_set, until_ms, .key = "until"),
    ARG(setting_set, is_new),
    ARG_TEXT(setting_set, was, META_NAME_MAX),
};
COMMAND_TYPE(setting_set);

static const struct meta_arg event_add_fields[] = {
    ARG_TEXT(event_add, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(event_add, text, META_NAME_MAX, .key = "value"),
    ARG_TEXT(event_add, by, META_NAME_MAX),
    ARG(event_add, is_ongoing, .key = "lasts"),
};
COMMAND_TYPE(event_add);

static const struct meta_arg event_end_fields[] = {
    ARG_TEXT(event_end, name, META_NAME_MAX, .is_subject = true),
};
COMMAND_TYPE(event_end);

void meta_token_setting(const char *token_name, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, TOKEN_SETTING_PREFIX "%.100s", token_name);
}

uint64_t meta_token_kept_ms(uint64_t token)
{
    return (net_token_until(token) + UINT64_C(30) * 86400) * 1000;
}
