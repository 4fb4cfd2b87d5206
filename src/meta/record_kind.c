#include "meta/record_kind.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "meta/command.h"
#include "meta/copy.h"
#include "meta/disk_key.h"
#include "meta/level_replay.h"
#include "meta/recovery_key.h"
#include "meta/s3.h"
#include "meta/state/state.h"

static const char fewer_than_images[] =
    "a cluster may have more images than the quota allows: the others are not reported";

/* Apply creates records in the order of these rows, which decides their IDs: keep that order. */
const struct meta_record_kind meta_record_kinds[] = {
    /* ---- What operators set ---- */

    /* A setting of settings.h. The routes `settings` show it. */
    {CONFIG_SETTING_PREFIX, .max = META_SETTINGS_MAX, .hosts = HOSTS_ALL, .secrecy = SECRECY_PUBLIC,
     .is_backed_up = true, .ends = ENDS_BY_REQUEST},
    /* Since when a kind of job is paused. The routes `jobs` show it. */
    {PAUSE_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_REQUEST},
    /* A muted health code. The route `status` shows it. */
    {MUTE_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_EXPIRY},

    /* ---- Access ---- */

    /* A user's role, scope and token hash, which admits nobody. The routes `users` omit the hash. */
    {USER_SETTING_PREFIX, .max = META_SETTINGS_MAX, .is_backed_up = true, .ends = ENDS_BY_REQUEST},
    /* "allow/IMAGE/WHO": an access rule below META_LEVEL_GRANTS (map/map_rule.h). */
    {RULE_SETTING_PREFIX, .subject = SUBJECT_IMAGE, .max = META_RULES_MAX, .hosts = HOSTS_OF_IMAGE,
     .is_backed_up = true, .ends = ENDS_WITH_IMAGE},
    /* A join token that was issued (admin/api/cluster/token.h). The route `tokens` lists it. */
    {META_TOKEN_RECORD_PREFIX, .max = META_TOKENS_MAX, .ends = ENDS_BY_EXPIRY},
    /* A join token that is revoked, or the join that has used it. A join ignores the quota.
     * With the join's ID, the used token would obtain the cluster's secrets again. */
    {TOKEN_SETTING_PREFIX, .max = META_TOKENS_MAX, .secrecy = SECRECY_SECRET,
     .ends = ENDS_BY_EXPIRY},
    /* The progress of a CA rotation (admin/api/cluster/authority.h). */
    {AUTHORITY_SETTING, .max = META_SETTINGS_MAX, .ends = ENDS_NEVER},
    /* Only host keys admit a node. Client hosts always require them, so they need not see this. */
    {META_ENFORCED_SETTING, .max = META_SETTINGS_MAX, .ends = ENDS_NEVER},

    /* ---- Keys ---- */

    /* The key of encrypted S3 objects. The route `s3-master-key` decrypts it for an admin. */
    {S3_MASTER_SETTING, .max = META_SETTINGS_MAX, .secrecy = SECRECY_SEALED, .is_backed_up = true,
     .ends = ENDS_NEVER},
    /* Which nodes have confirmed that key. A restored cluster confirms it again. */
    {S3_HOLDERS_SETTING, .max = META_SETTINGS_MAX, .ends = ENDS_NEVER},
    /* Until when S3 objects are under compliance retention. */
    {S3_GUARD_SETTING, .max = META_SETTINGS_MAX, .is_backed_up = true, .ends = ENDS_NEVER},
    /* The key that wraps the keys of disks. A restored cluster has other disks. */
    {DISK_MASTER_SETTING, .max = META_SETTINGS_MAX, .secrecy = SECRECY_SEALED, .ends = ENDS_NEVER},
    /* The public recovery key. It authenticates the copies of the state that the disks keep. */
    {RECOVERY_KEY_SETTING, .max = META_SETTINGS_MAX, .secrecy = SECRECY_SECRET, .ends = ENDS_NEVER},
    /* The copy from which the state was last rebuilt. */
    {RECOVERY_ORIGIN_SETTING, .max = META_SETTINGS_MAX, .ends = ENDS_NEVER},

    /* ---- Background jobs, which the routes `jobs` show ---- */

    /* A background copy (copy.h). Client hosts get it without its last error. */
    {COPY_SETTING_PREFIX, .subject = SUBJECT_IMAGE_COPY, .max = META_SETTINGS_MAX,
     .hosts = HOSTS_OF_IMAGE, .ends = ENDS_BY_WRITER},
    /* "convert.FROM.TO": a pool conversion that the cluster runs (convert.h). */
    {CONVERT_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_WRITER},

    /* ---- Reports, which become health warnings ---- */

    /* Where a copy of a node's directory was started. */
    {META_COPY_SETTING, .max = META_SETTINGS_MAX, .ends = ENDS_BY_EXPIRY},
    /* Where cached writes to an image were lost. Clients read it to avoid reporting twice. */
    {META_LOSS_SETTING, .subject = SUBJECT_IMAGE, .max = META_SETTINGS_MAX, .hosts = HOSTS_OF_IMAGE,
     .trigger = TRIGGER_UNMUTE_WRITES_LOST, .trigger_level = META_LEVEL_JOBS,
     .ends = ENDS_BY_EXPIRY, .is_copied_by_conversion = true, .flaw = fewer_than_images},
    /* Where writes to an image wait for space. */
    {META_SPACE_SETTING, .subject = SUBJECT_IMAGE, .max = META_SETTINGS_MAX,
     .hosts = HOSTS_OF_IMAGE, .ends = ENDS_BY_EXPIRY, .flaw = fewer_than_images},
    /* The OSD that found replicas or shards that differ. */
    {META_DIFFERS_SETTING, .subject = SUBJECT_ROOT, .max = META_SETTINGS_MAX,
     .ends = ENDS_BY_EXPIRY, .is_copied_by_conversion = true, .flaw = fewer_than_images},
    /* The OSD that found a block which no disk can return. Such an image cannot be converted. */
    {META_UNREADABLE_SETTING, .subject = SUBJECT_ROOT, .max = META_SETTINGS_MAX,
     .ends = ENDS_BY_EXPIRY, .flaw = fewer_than_images},
    /* A volume's database is damaged (volume/damage.h). */
    {VOLUME_DAMAGED_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_EXPIRY},
    /* The run of `volume salvage` that holds a volume. */
    {VOLUME_SALVAGE_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_EXPIRY},

    /* ---- Data that may be lost, and `pool accept-loss` ---- */

    /* Below META_LEVEL_LOSS_TABLES only: level5_records.h. */
    {DOUBT_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_WRITER},
    {INDEX_LOST_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_WRITER},
    {INDEX_ACCEPTED_SETTING_PREFIX, .subject = SUBJECT_POOL, .max = META_SETTINGS_MAX,
     .trigger = TRIGGER_POOL_LOSS, .trigger_level = META_LEVEL_PAGED, .ends = ENDS_NEVER},
    {MISSED_SETTING_PREFIX, .max = META_SETTINGS_MAX, .ends = ENDS_BY_WRITER},
    {MISSED_ACCEPTED_SETTING_PREFIX, .subject = SUBJECT_POOL, .max = META_SETTINGS_MAX,
     .trigger = TRIGGER_POOL_LOSS, .trigger_level = META_LEVEL_RETURNS, .ends = ENDS_NEVER},

    /* How often a pool has lost data (loss.h). Only apply writes it, and ignores the quota.
     * Imports and copies compare it before they report success, also on client hosts. */
    {POOL_LOSS_SETTING_PREFIX, .subject = SUBJECT_POOL, .max = META_SETTINGS_MAX,
     .hosts = HOSTS_ALL, .ends = ENDS_WITH_POOL},
};

const size_t meta_record_kinds_count = COUNT_OF(meta_record_kinds);

static const struct meta_record_kind unknown = {"", .max = META_SETTINGS_MAX};

const struct meta_record_kind *meta_record_kind_of(const char *name)
{
    for (const struct meta_record_kind *k = meta_record_kinds;
         k < meta_record_kinds + meta_record_kinds_count; k++) {
        const size_t len = strlen(k->name);
        const bool is_prefix = k->name[len - 1] == '.' || k->name[len - 1] == '/';
        if (strncmp(name, k->name, len) == 0 && (is_prefix || name[len] == '\0'))
            return k;
    }
    return &unknown;
}

bool meta_record_is_known(const char *name)
{
    return meta_record_kind_of(name) != &unknown;
}

uint64_t meta_record_subject_id(const char *name, enum meta_record_subject subject)
{
    const struct meta_record_kind *kind = meta_record_kind_of(name);

    return kind->subject == subject ? strtoull(name + strlen(kind->name), NULL, 10) : 0;
}
