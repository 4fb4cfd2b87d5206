#include "meta/advice.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"

/* Cinder's driver of release 0.3 retries a request if its action is exactly this. */
#define TRY_AGAIN "try again in a moment"

#define UNIQUE_NAMES "names are unique in the whole cluster"

/*
 * In an action, {noun}, {name} and {image} stand for the members of struct advice_subject. A reason
 * has no row if its messages already say what to do, or if only programs get it.
 */
static const struct advice {
    const char *action, *why;
    const char *missing; /* instead of an action: the noun whose list shows what exists */
} table[REASON_COUNT] = {
    /* ---- Something is missing ---- */
    [REASON_BACKUP_TARGET_MISSING] = {.missing = "backup target"},
    [REASON_EXPORT_MISSING] = {.missing = "export"},
    [REASON_HOST_MISSING] = {.missing = "host"},
    [REASON_IMAGE_MISSING] = {.missing = "image"},
    [REASON_NODE_MISSING] = {.missing = "node"},
    [REASON_NO_DEFAULT_POOL] = {.missing = "pool"},
    [REASON_NOT_IN_TRASH] = {.missing = "trash"},
    [REASON_OSD_MISSING] = {.missing = "osd"},
    [REASON_POOL_MISSING] = {.missing = "pool"},
    [REASON_S3_KEY_MISSING] = {.missing = "s3 key"},
    [REASON_S3_USER_MISSING] = {.missing = "s3 user"},
    [REASON_SNAPSHOT_MISSING] = {.missing = "snapshot"},
    [REASON_VOLUME_MISSING] = {.missing = "volume"},
    [REASON_JOB_MISSING] = {.action = "see what is running with skerry jobs"},
    [REASON_CHANGED_MEANWHILE] = {.action =
                                      "check what has changed, and repeat the request if you still "
                                      "want it"},

    /* ---- Names ---- */
    [REASON_NAME_NOT_VALID] = {.action = "choose another name"},
    [REASON_NAME_TAKEN] = {.action =
                               "choose another name, or use the existing one (skerry {noun} list)",
                           .why = UNIQUE_NAMES},
    [REASON_VOLUME_NAME_TAKEN] = {.action =
                                      "choose another name, or use the existing one (skerry volume "
                                      "list)",
                                  .why = UNIQUE_NAMES},
    [REASON_RESTORED_NAME_TAKEN] =
        {.action = "give it another name: skerry trash restore {name} NEW-NAME",
         .why = UNIQUE_NAMES},
    [REASON_BUCKET_VOLUME_NAME_TAKEN] =
        {.action = "create one with another name first: skerry volume create "
                   "NAME --buckets",
         .why = "the first key creates a volume of that name for the "
                "buckets"},

    /* ---- Something else is in progress ---- */
    [REASON_BUSY] = {.action = TRY_AGAIN},
    [REASON_SHRINK_IN_PROGRESS] = {.action = TRY_AGAIN},
    [REASON_SNAPSHOT_IN_PROGRESS] = {.action = TRY_AGAIN},
    [REASON_CONVERSION_IN_PROGRESS] = {.action =
                                           "wait until skerry jobs no longer shows the conversion"},
    [REASON_COPY_IN_PROGRESS] = {.action =
                                     "wait until skerry jobs no longer shows it, or cancel it with "
                                     "skerry jobs cancel"},
    [REASON_LEVEL_TOO_LOW] =
        {.action = "finish the upgrade: skerry status names the nodes that it waits for"},

    /* ---- Images and volumes. admin/refusal.c names the snapshots and clones, if it can. ---- */
    [REASON_ATTACHED] = {.action = "detach its hosts first: skerry image detach {image} --all"},
    [REASON_EXPORTED] = {.action = "remove its exports first: see skerry export list"},
    [REASON_HAS_CLIENTS] = {.action = "stop its clients first"},
    [REASON_UNFLUSHED_WRITES] = {.action = "see skerry health explain WRITES_STRANDED"},
    [REASON_HAS_CLONES] = {.action =
                               "delete or flatten its clones first, or delete it with --any-order"},
    [REASON_HAS_SNAPSHOTS] = {.action = "see skerry snapshot list, or delete it with --any-order"},
    [REASON_LOCKED] = {.action = "skerry image unlock {image}"},
    [REASON_PROTECTED] = {.action = "skerry image set {image} --protect off"},
    [REASON_READ_ONLY] = {.action = "skerry image set {image} --access write"},
    [REASON_NOT_A_CLONE] = {.action = "if clones keep you from deleting it, flatten them"},
    [REASON_BUCKET_VOLUME_EXISTS] =
        {.action = "see skerry volume list. skerry pool convert can erasure-code "
                   "its pool; deleting it deletes all buckets"},
    [REASON_ROLLBACK_OF_RETAINED] = {.action =
                                         "copy objects out of the snapshot instead: skerry s3 key "
                                         "create USER --bucket BUCKET@SNAPSHOT"},

    /* ---- Pools, disks and nodes ---- */
    [REASON_TOO_FEW_DISKS] = {.action = "bring disks back, or add some: see skerry osd list"},
    [REASON_LEAD_WITHOUT_DISKS] =
        {.action =
             "name a node or a location from skerry node list, or a tag from skerry osd list as "
             "tag:WORD"},
    [REASON_TOO_FEW_MATCHING_DISKS] =
        {.action = "add such disks, or see classes and tags in skerry osd list "
                   "(osd set changes them)"},
    [REASON_TOO_FEW_FOR_REPLICAS] =
        {.action = "add disks on more hosts, or ask for fewer replicas with "
                   "--replicas. With --domain, --per-domain lets several share a rack or site"},
    [REASON_TOO_FEW_FOR_SHARDS] =
        {.action = "add disks or hosts, or choose an erasure code with fewer "
                   "shards. With --domain, --per-domain lets several share a rack"},
    [REASON_NOT_EMPTY] =
        {.action = "empty it first: delete a pool's images and volumes, or drain a node or "
                   "disk"},
    [REASON_POOL_NOT_EMPTY] =
        {.action = "see skerry image list, volume list, snapshot list and trash list"},
    [REASON_NODE_HAS_DISKS] = {.action =
                                   "run skerry node drain {name}, then skerry node remove {name}, "
                                   "which also removes its disks"},
    [REASON_OSD_HAS_DATA] =
        {.action = "empty it first with `skerry osd drain {name}`; if it will not come "
                   "back, remove it with --lost"},
    [REASON_OSD_IS_NOT_LOST] = {.action = "to discard its data, stop its node first"},
    [REASON_LAST_COPY] =
        {.action = "bring the disk back if at all possible; otherwise add --yes",
         .why = "they would continue from the newest remaining replica, or empty: files "
                "and images would lose recent writes, or all their data"},
};

/* Copies the action, with its placeholders replaced. A text that is too long is cut. */
static void expand(const char *action, const struct advice_subject *s, char dst[PROBLEM_TEXT_MAX])
{
    const struct {
        const char *placeholder, *value;
    } words[] = {{"{noun}", s->noun}, {"{name}", s->name}, {"{image}", s->image}};
    size_t len = 0;

    while (*action != '\0' && len < PROBLEM_TEXT_MAX - 1) {
        size_t n = 0;
        while (n < COUNT_OF(words) &&
               strncmp(action, words[n].placeholder, strlen(words[n].placeholder)) != 0)
            n++;
        if (n == COUNT_OF(words)) {
            dst[len++] = *action++;
            continue;
        }
        snprintf(dst + len, PROBLEM_TEXT_MAX - len, "%s", words[n].value);
        len += strlen(dst + len);
        action += strlen(words[n].placeholder);
    }
    dst[len] = '\0';
}

bool advice_give(struct problem *p, enum reason reason, const struct advice_subject *subject)
{
    char action[PROBLEM_TEXT_MAX];

    check(reason < REASON_COUNT);
    const struct advice *a = &table[reason];
    if (a->missing != NULL) {
        problem_action(p, "see what exists with skerry %s list", a->missing);
        return true;
    }
    if (a->action == NULL)
        return false;
    expand(a->action, subject, action);
    problem_action(p, "%s", action);
    if (a->why != NULL)
        problem_why(p, "%s", a->why);
    return true;
}

const char *advice_missing_noun(enum reason reason)
{
    check(reason < REASON_COUNT);
    return table[reason].missing;
}
