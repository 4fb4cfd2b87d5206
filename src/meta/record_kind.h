/*
 * The kinds of record in the table `setting`. Besides the operator's settings, that table holds
 * users, access rules, keys, background jobs and reports, each as a name and a text value. The start
 * of the name gives the kind, and record_kind.c has one row for each kind. Code that treats records
 * by kind asks that table.
 *
 * Apply decides by `max`, `ends`, `is_copied_by_conversion` and `trigger`, so changing one of them
 * needs a new feature level (M20 in README.md).
 *
 * Pure. Threading: any.
 */

#ifndef META_RECORD_KIND_H
#define META_RECORD_KIND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The other names are defined in the headers of meta/ that specify their values. */
#define CONFIG_SETTING_PREFIX          "config."
#define PAUSE_SETTING_PREFIX           "pause."
#define MUTE_SETTING_PREFIX            "mute."
#define USER_SETTING_PREFIX            "user/"
#define RULE_SETTING_PREFIX            "allow/"
#define TOKEN_SETTING_PREFIX           "token/"
#define AUTHORITY_SETTING              "authority"
#define CONVERT_SETTING_PREFIX         "convert."
#define POOL_LOSS_SETTING_PREFIX       "pool-loss."
#define DOUBT_SETTING_PREFIX           "doubt."
#define INDEX_LOST_SETTING_PREFIX      "index-lost."
#define INDEX_ACCEPTED_SETTING_PREFIX  "index-accepted."
#define MISSED_SETTING_PREFIX          "missed."
#define MISSED_ACCEPTED_SETTING_PREFIX "missed-accepted."
#define VOLUME_DAMAGED_SETTING_PREFIX  "volume-damaged."
#define VOLUME_SALVAGE_SETTING_PREFIX  "volume-salvage."

/* What follows the prefix in a record's name, for the kinds where others need to know. */
enum meta_record_subject {
    SUBJECT_OTHER,
    SUBJECT_IMAGE,      /* an image's ID */
    SUBJECT_ROOT,       /* the ID of a root, which an image shares with its clones */
    SUBJECT_POOL,       /* a pool's ID */
    SUBJECT_IMAGE_COPY, /* the name that a background copy will get (copy.h) */
};

/* Which client hosts receive a record with their map. Nodes receive all records. */
enum meta_record_hosts { HOSTS_NONE, HOSTS_OF_IMAGE, HOSTS_ALL };

/* Where a value is shown as it is stored. The routes of its own subject may show parts of it. */
enum meta_record_secrecy {
    SECRECY_INTERNAL, /* in `meta dump`, which needs the role admin, and so in support bundles */
    SECRECY_PUBLIC,   /* there, and in the audit log */
    SECRECY_SECRET,   /* nowhere */
    SECRECY_SEALED,   /* nowhere, and it is stored encrypted (net/seal.h) */
};

/* What else apply does when META_SETTING_SET writes a record. */
enum meta_record_trigger {
    TRIGGER_NONE,
    TRIGGER_POOL_LOSS,          /* records that its pool has lost data (loss.h) */
    TRIGGER_UNMUTE_WRITES_LOST, /* ends a mute of that health warning */
};

/* What usually removes a record. One of any kind may also be deleted, or be given an expiry. */
enum meta_record_end {
    ENDS_NEVER,
    ENDS_BY_REQUEST, /* an operator deletes it */
    ENDS_BY_WRITER,  /* its writer deletes it when the job or the condition is over */
    ENDS_BY_EXPIRY,
    ENDS_WITH_IMAGE, /* apply deletes it with its image, and moves it when the image is converted */
    ENDS_WITH_POOL,  /* from META_LEVEL_LOSS_TABLES, apply deletes it with its pool */
};

struct meta_record_kind {
    const char *name; /* a prefix if it ends in '.' or '/', and otherwise the whole name */
    enum meta_record_subject subject;
    uint32_t max; /* META_SETTING_SET adds no record beyond this number */
    enum meta_record_hosts hosts;
    enum meta_record_secrecy secrecy;
    enum meta_record_trigger trigger;
    uint32_t trigger_level; /* the feature level from which the trigger acts */
    enum meta_record_end ends;
    bool is_backed_up;            /* backup/cluster/describe.c has the format */
    bool is_copied_by_conversion; /* the converted image gets the same record */
    const char *flaw; /* what was not intended in this treatment; NULL: all of it is intended */
};

extern const struct meta_record_kind meta_record_kinds[];
extern const size_t meta_record_kinds_count;

/* Never NULL. A later release may write names that this one does not know. They have the default
 * quota, and are neither shown to client hosts nor backed up. */
const struct meta_record_kind *meta_record_kind_of(const char *name);

/* Tests use this to find a writer whose kind is missing from the table. */
bool meta_record_is_known(const char *name);

/* The ID after the prefix, if the record's subject is of this type. Otherwise 0. */
uint64_t meta_record_subject_id(const char *name, enum meta_record_subject subject);

#endif /* META_RECORD_KIND_H */
