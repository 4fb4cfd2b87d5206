#include "volume/rewrap.h"

#include "base/check.h"
#include "base/text.h"
#include "meta/s3.h"

enum { REPORT_MS = 10000 };

void rewrap_restart(struct rewrap *r)
{
    r->cursor = (struct bucket_cursor){0};
}

void rewrap_follow_map(struct rewrap *r, const struct map *m, const struct keys *keys,
                       uint32_t volume)
{
    const struct map_volume *v = map_volume(m, volume);
    struct master_key current;

    if (m->revision == r->revision || v == NULL || !master_key_has_formers(m, S3_MASTER_SETTING))
        return;
    master_key_get(m, keys, S3_MASTER_SETTING, &current);
    if (!current.is_known)
        return;
    if (memcmp(current.bytes, r->keys.current.bytes, sizeof(current.bytes)) != 0)
        rewrap_restart(r);
    r->revision = m->revision;
    r->keys.current = current;
    r->is_wanted = master_key_former_opens(m, v);
    str_copy(r->sealed, sizeof(r->sealed), map_setting(m, S3_MASTER_SETTING)->value);
    master_keyring_update(&r->keys.all, m, keys, S3_MASTER_SETTING);
    explicit_bzero(&current, sizeof(current));
}

void rewrap_free(struct rewrap *r)
{
    master_keyring_free(&r->keys.all);
    explicit_bzero(r, sizeof(*r));
}

static void reporter_on_answer(struct meta_call *call)
{
    container_of(call, struct rewrap_reporter, call)->is_busy = false;
}

void rewrap_report(const struct rewrap *r, struct rewrap_reporter *reporter, struct loop *loop,
                   struct meta_access *meta, uint32_t volume, uint32_t epoch)
{
    if (!r->is_wanted || rewrap_has_work(r) || reporter->is_busy)
        return;
    reporter->is_busy = true;
    str_copy(reporter->sealed, sizeof(reporter->sealed), r->sealed);
    reporter->call = (struct meta_call){
        .loop = loop,
        .command = {.kind = META_REWRAP_REPORT,
                    .rewrap_report = {.volume = volume,
                                      .epoch = epoch,
                                      .sealed = reporter->sealed}},
        .deadline_ns = loop_now(loop) + REPORT_MS * NS_PER_MS,
        .done = reporter_on_answer,
    };
    meta->submit(meta, &reporter->call);
}
