#include "meta/reason.h"

#include <string.h>

#include "base/check.h"
#include "meta/level_replay.h"

#define PUBLIC(constant, name)          [constant] = {(name), (constant)},
#define DETAILED(constant, name, shown) [constant] = {(name), (shown)},
static const struct {
    const char *name;
    enum reason shown;
} reasons[REASON_COUNT] = {{"", REASON_NONE}, REASONS(PUBLIC) REASON_DETAILS(DETAILED)};

const char *reason_name(enum reason reason)
{
    check(reason < REASON_COUNT);
    return reasons[reason].name;
}

enum reason reason_by_name(const char *name)
{
    for (enum reason reason = REASON_NONE; reason < REASON_COUNT; reason++) {
        if (strcmp(reasons[reason].name, name) == 0)
            return reason;
    }
    return REASON_NONE;
}

enum reason reason_public(enum reason reason)
{
    check(reason < REASON_COUNT);
    return reasons[reason].shown;
}

enum reason reason_at_level(enum reason reason, uint32_t level)
{
    if (level < META_LEVEL_REASONS)
        return REASON_NONE;
    return level < META_LEVEL_ADVICE ? reason_public(reason) : reason;
}
