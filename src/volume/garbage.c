#include "volume/garbage.h"

#include <stdlib.h>

#include "base/pool.h"
#include "volume/bucket/bucket.h"
#include "volume/fs/fs.h"

enum {
    GARBAGE_ASK_S = 5,
    GARBAGE_MESSAGE_MAX = 1024,
};

struct garbage_ask {
    struct garbage_survey *survey;
    uint32_t pool;
    bool is_of_buckets;
    uint64_t bytes;
    struct volume_call call;
    uint8_t request[GARBAGE_MESSAGE_MAX], reply[GARBAGE_MESSAGE_MAX];
};

static bool ask_decode(struct garbage_ask *a)
{
    const struct slice reply = {a->reply, a->call.reply_len};
    struct bucket_reply buckets;
    struct fs_reply files;

    if (a->is_of_buckets && bucket_reply_decode(reply, &buckets) == 0 && buckets.status == 0)
        a->bytes = buckets.bytes_freeing;
    else if (!a->is_of_buckets && fs_reply_decode(reply, &files) == 0 && files.status == 0)
        a->bytes = files.bytes_freeing;
    else
        return false;
    return true;
}

static void ask_on_reply(struct volume_call *call)
{
    struct garbage_ask *a = container_of(call, struct garbage_ask, call);

    if (call->result != 0 || !ask_decode(a))
        a->survey->has_gaps = true;
    a->survey->asks_left--;
}

static void ask_start(struct garbage_ask *a, uint32_t volume)
{
    static const struct bucket_request totals = {.op = BUCKET_TOTALS};
    static const struct fs_request statfs = {.op = FS_STATFS, .file = FS_ROOT, .plus = true};
    const size_t len = a->is_of_buckets
                           ? bucket_request_encode(&totals, a->request, sizeof(a->request))
                           : fs_request_encode(&statfs, a->request, sizeof(a->request));

    check(len > 0);
    a->call = (struct volume_call){
        .volume = volume,
        .request = {a->request, len},
        .reply = a->reply,
        .reply_size = sizeof(a->reply),
        .deadline_ns = loop_now(a->survey->config.loop) + GARBAGE_ASK_S * NS_PER_S,
        .done = ask_on_reply,
    };
    volume_call_start(a->survey->volumes, &a->call);
}

void garbage_survey_start(struct garbage_survey *g, const struct map *map)
{
    check(garbage_survey_is_done(g));

    if (g->volumes == NULL) /* most nodes never need it */
        check(volumes_open(&g->config, &g->volumes) == 0);
    free(g->asks);
    g->asks = mem_zalloc((map->volumes_count + 1) * sizeof(*g->asks));
    g->asks_count = g->asks_left = map->volumes_count;
    g->has_gaps = false;
    for (uint32_t i = 0; i < map->volumes_count; i++) {
        const struct map_volume *v = &map->volumes[i];
        const struct map_image *image = map_image(map, v->image);
        struct garbage_ask *a = &g->asks[i];
        a->survey = g;
        a->pool = image != NULL ? image->pool : 0;
        a->is_of_buckets = v->kind == MAP_VOLUME_BUCKETS;
        ask_start(a, v->id);
    }
}

bool garbage_survey_is_done(const struct garbage_survey *g)
{
    return g->asks_left == 0;
}

bool garbage_survey_has_found(const struct garbage_survey *g, uint32_t pool)
{
    for (uint32_t i = 0; i < g->asks_count; i++) {
        if (g->asks[i].pool == pool && g->asks[i].bytes > 0)
            return true;
    }
    return false;
}

void garbage_survey_apply(const struct garbage_survey *g, const struct map *map,
                          struct room_table *t)
{
    for (uint32_t i = 0; i < g->asks_count; i++) {
        if (g->asks[i].bytes > 0)
            room_table_add_freeing(t, map, g->asks[i].pool, g->asks[i].bytes);
    }
}

void garbage_survey_close(struct garbage_survey *g)
{
    if (g->volumes != NULL)
        volumes_close(g->volumes);
    free(g->asks);
}
