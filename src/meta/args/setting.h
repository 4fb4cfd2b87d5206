/* The arguments of the commands about settings and events, and names that several senders use. */

#ifndef META_ARGS_SETTING_H
#define META_ARGS_SETTING_H

#include "meta/args/common.h"

/* The result's id is the setting's, or 0 if one that was to be removed did not exist. */
struct meta_setting_set {
    const char *name;
    const char *value; /* empty: remove it */
    const char *was;   /* unless empty: -ESTALE if this is not its value */
    uint64_t until_ms; /* since 1970; 0: it does not expire */
    bool is_new;       /* -EEXIST if it is set */
};

/* The result's id is the event's. */
struct meta_event_add {
    const char *name, *text, *by;
    bool is_ongoing; /* until META_EVENT_END. An ongoing event of this name is not added again. */
};

/* Ends the ongoing event of this name, if there is one. */
struct meta_event_end {
    const char *name;
};

/* Of the settings that list join tokens (admin/api/cluster/token.h). */
#define META_TOKEN_RECORD_PREFIX "issued/"
/* The setting that says that a token (net/token.h) has been used, and by which join, or is revoked. */
void meta_token_setting(const char *token_name, char dst[META_NAME_MAX]);
/* Until when that is known: 30 days longer than the token is good, whatever the clocks say. */
uint64_t meta_token_kept_ms(uint64_t token);

/* Events of which there may be thousands: they push out none of another name. */
#define META_EVENT_EVERYDAY "everyday"

/* The setting that says for a day where a copy of a node's directory was started: "copied.3". */
#define META_COPY_SETTING "copied."
/* With the number of a root: for a day, that no disk has given back a block of its images. */
#define META_UNREADABLE_SETTING "unreadable."
/* … for 15 days, that copies or shards of one do not agree. */
#define META_DIFFERS_SETTING "differs."
/* With the number of an image: for a day, where cached writes to it were lost. */
#define META_LOSS_SETTING "lost."
/* With the number of an image: for a minute, where writes to it wait for space. */
#define META_SPACE_SETTING "waiting."
enum { META_LOSS_SHOWN_S = 86400, META_SPACE_SHOWN_S = 60 };

#endif /* META_ARGS_SETTING_H */
