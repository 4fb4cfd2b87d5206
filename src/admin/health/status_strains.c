/* Health checks of volumes that outgrow their cache, their owner or their IDs (volume/strain.h). */

#include <stdio.h>
#include <sys/param.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"

/* A larger cache would compete with the disks' indexes, which take a quarter by default. */
enum { CACHE_PERCENT_ADVISED_MAX = 50, SHARDS_ADVISED_MIN = 2 };

struct strain_finding {
    uint32_t count;
    const struct map_volume *worst; /* NULL: no volume is strained */
    uint32_t percent;               /* of that one */
    char list[STATUS_LIST_MAX];
};

/* Each node names only its worst volume. */
static struct strain_finding find_strain(const struct status_input *in, enum strain_kind kind)
{
    struct strain_finding f = {0};
    char text[STATUS_TEXT_MAX];
    uint32_t named = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *report = in->probes->reports[i];
        const struct strained *s = &report->strained.of[kind];
        const struct map_volume *v = s->count > 0 ? map_volume(in->map, s->volume) : NULL;
        if (v == NULL)
            continue;
        if (kind == STRAIN_IDS)
            snprintf(text, sizeof(text), "%.128s (%u %% used)", v->name, s->percent);
        status_list(f.list, kind == STRAIN_IDS ? text : v->name);
        f.count += s->count;
        named++;
        if (f.worst == NULL || s->percent > f.percent) {
            f.worst = v;
            f.percent = s->percent;
        }
    }
    snprintf(text, sizeof(text), "and %u more", f.count - named);
    if (f.count > named)
        status_list(f.list, text);
    return f;
}

static struct status_check *add_check(struct status_report *r, const char *code, const char *what,
                                      const struct strain_finding *f)
{
    struct status_check *c = status_add(r, code, STATUS_WARN);

    c->count = f->count;
    status_say(c->message, "%s: %s", what, f->list);
    return c;
}

static void check_caches(const struct status_input *in, struct status_report *r)
{
    const struct strain_finding f = find_strain(in, STRAIN_CACHE);

    if (f.worst == NULL)
        return;
    struct status_check *c =
        add_check(r, "VOLUME_CACHE_LOW", "volume.cache is too small for the load on volumes", &f);
    if (f.percent <= CACHE_PERCENT_ADVISED_MAX)
        status_say(c->action,
                   "if every host has that much RAM to spare, run skerry config set volume.cache "
                   "%u%%; otherwise see skerry health explain VOLUME_CACHE_LOW",
                   f.percent);
    else
        status_say(c->action,
                   "raise volume.cache as far as RAM allows, or move %.64s to a node with more RAM "
                   "or fewer volumes; see skerry health explain VOLUME_CACHE_LOW",
                   f.worst->name);
}

static void check_owners(const struct status_input *in, struct status_report *r)
{
    const struct strain_finding f = find_strain(in, STRAIN_OWNER);
    const uint64_t shards =
        MIN(MAX(in->map->nodes_count, SHARDS_ADVISED_MIN), settings[SETTING_S3_SHARDS].max);

    if (f.worst == NULL)
        return;
    struct status_check *c =
        add_check(r, "VOLUME_BUSY", "requests queue for the single owner of volumes", &f);
    if (f.worst->kind == MAP_VOLUME_FILES)
        status_say(c->action, "spread the files of %.128s over several volumes%s", f.worst->name,
                   status_likewise(c));
    else if (map_config(in->map, SETTING_S3_SHARDS) == 0)
        status_say(c->action,
                   "run skerry config set s3.shards %u, and spread the load over new buckets: "
                   "existing ones do not move; see skerry health explain VOLUME_BUSY",
                   (unsigned)shards);
    else
        status_say(c->action,
                   "spread the load on the buckets in %.64s over new buckets in other shards; see "
                   "skerry health explain VOLUME_BUSY",
                   f.worst->name);
}

static void check_ids(const struct status_input *in, struct status_report *r)
{
    const struct strain_finding f = find_strain(in, STRAIN_IDS);

    if (f.worst == NULL)
        return;
    struct status_check *c = add_check(r, "VOLUME_IDS_LOW", "volumes are running out of IDs", &f);
    status_say(c->action, "copy %s; see skerry health explain VOLUME_IDS_LOW",
               f.worst->kind == MAP_VOLUME_FILES ? "the files to a new volume"
                                                 : "its buckets to new ones in another shard");
}

void status_check_strains(const struct status_input *in, struct status_report *r)
{
    check_caches(in, r);
    check_owners(in, r);
    check_ids(in, r);
}
