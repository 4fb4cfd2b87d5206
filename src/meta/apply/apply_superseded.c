/*
 * Commands that this release no longer proposes (meta/args/superseded.h). They come from old logs,
 * and from the programs of 0.5. Each uses the code of the command that has replaced it, and keeps
 * the refusals that it has always had.
 */

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/state/state_internal.h"
#include "net/seal.h"

/* ---- Pools ---- */

void apply_pool_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_define define = meta_pool_define_of(c);

    apply_pool_add(s, &define, r);
}

void apply_pool_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_define define = meta_pool_define_of(c);

    apply_pool_change(s, &define, r);
}

/* ---- Images ---- */

void apply_image_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_create *a = &c->image_create;
    const struct meta_image_provision image = {.name = a->name,
                                               .pool = a->pool,
                                               .size = a->size,
                                               .flags =
                                                   (a->flags & META_IMAGE_ONE_HOST) |
                                                   (a->many_writers ? META_IMAGE_MANY_WRITERS : 0)};

    apply_image_add(s, &image, r);
}

void apply_image_clone(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_snapshot t = {0};
    struct map_image from = {0};

    if (apply_snapshot_find(s, c->image_clone.snapshot, NULL, &t, &from, r))
        apply_clone_make(s, c->image_clone.name, 0, &t, &from, r);
}

void apply_image_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_set *a = &c->image_set;
    const uint32_t writeback = META_IMAGE_WRITES_BACK;
    const struct {
        struct meta_property property;
        bool is_kept;
    } all[] = {
        {{"labels", 0, a->labels}, strcmp(a->labels, META_TEXT_KEPT) == 0},
        {{"description", 0, a->description}, strcmp(a->description, META_TEXT_KEPT) == 0},
        {{"iops", a->iops, ""}, a->iops == META_KEPT},
        {{"bytes_per_second", a->bytes_per_second, ""}, a->bytes_per_second == META_QUOTA_KEPT},
        {{"burst_seconds", a->burst_s, ""}, a->burst_s == META_KEPT},
        {{"snapshot_every_seconds", a->snapshot_every_s, ""}, a->snapshot_every_s == META_KEPT},
        {{"snapshots_kept", a->snapshots_kept, ""}, a->snapshots_kept == META_KEPT},
        {{"writeback", (a->set & writeback) != 0, ""}, ((a->set | a->clear) & writeback) == 0},
    };
    struct meta_property properties[COUNT_OF(all)];
    struct meta_image_update update = {.name = a->name,
                                       .set = a->set & ~writeback,
                                       .clear = a->clear & ~writeback,
                                       .properties = properties};

    for (size_t i = 0; i < COUNT_OF(all); i++) {
        if (!all[i].is_kept)
            properties[update.properties_count++] = all[i].property;
    }
    apply_image_update(s, &(struct meta_command){.image_update = update}, r);
}

void apply_layer_folded(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const uint64_t layer = c->layer_folded.layer;
    struct map_layer l;

    if (layer > UINT32_MAX || !state_layer_get(s, (uint32_t)layer, &l) ||
        !map_layer_moves_down(&l)) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "layer %llu is not being merged",
                    (unsigned long long)layer);
        return;
    }
    const struct meta_merge_step step = {l.id, l.parent, META_MERGE_UPPER_EMPTY};
    apply_merges_advance(s, &(struct meta_command){.merges_advance = {&step, 1}},
                         &(struct meta_result){0});
}

/* ---- S3 keys ---- */

/* Letters, digits and some signs, that need no escape in a header or a configuration. */
static bool key_text_is_valid(const char *s, const char *signs, size_t min, size_t max)
{
    size_t len = strnlen(s, max + 1);

    for (size_t i = 0; i < len; i++) {
        bool is_letter = (s[i] >= 'a' && s[i] <= 'z') || (s[i] >= 'A' && s[i] <= 'Z');
        if (!is_letter && (s[i] < '0' || s[i] > '9') && strchr(signs, s[i]) == NULL)
            return false;
    }
    return len >= min && len <= max;
}

static bool secret_is_valid(const char *s)
{
    return seal_is_text(s) ? key_text_is_valid(s + 1, "/+=", 1, SEAL_TEXT - 2)
                           : key_text_is_valid(s, "._-/+=", 8, META_S3_SECRET_MAX - 1);
}

void apply_s3_key_limited(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_limited *a = &c->s3_key_limited;
    const struct meta_s3_key_add add = {.access_key = a->access_key,
                                        .sealed = a->secret,
                                        .user = a->user,
                                        .scope = a->scope,
                                        .policy = "",
                                        .read_only = a->read_only};

    if (!name_is_valid(a->user))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a user");
    else if (!key_text_is_valid(a->access_key, "._-", 3, META_S3_ACCESS_MAX - 1))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "an access key id has 3 to 64 letters, digits, or . _ -");
    else if (!secret_is_valid(a->secret))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "a secret has 8 to 128 letters, digits, or . _ - / + =");
    else
        apply_s3_key_add(s, &(struct meta_command){.time_ms = c->time_ms, .s3_key_add = add}, r);
}

void apply_s3_key_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_create *a = &c->s3_key_create;
    const struct meta_command unlimited = {
        .time_ms = c->time_ms,
        .s3_key_limited = {
            .user = a->user, .access_key = a->access_key, .secret = a->secret, .scope = ""}};

    apply_s3_key_limited(s, &unlimited, r);
}

void apply_s3_key_seal(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_seal *a = &c->s3_key_seal;
    struct map_s3_key k;

    if (!seal_is_text(a->sealed) || !secret_is_valid(a->sealed))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
    else if (!state_s3_key_by_access(s, a->access_key, &k))
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s", a->access_key);
    else
        apply_s3_key_reseal(s, &(struct meta_command){.s3_key_reseal = {k.id, a->sealed}}, r);
}
