#include "volume/adoption.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "client/client.h"
#include "meta/level.h"

enum { REQUEST_SIZE = 1024, DEADLINE_S = 10 };

static void adoption_check(const struct adoption *a)
{
    check((a->state == ADOPTION_IDLE) == (a->memory == NULL));
    check(a->state == ADOPTION_IDLE || (a->volumes != NULL && a->place < COUNT_OF(a->listed)));
}

static void adoption_end(struct adoption *a, bool is_complete)
{
    if (!is_complete)
        a->listed[a->place] = 0;
    free(a->memory);
    a->memory = NULL;
    a->state = ADOPTION_IDLE;
}

static void adoption_step(struct adoption *a);

static void adoption_on_page(struct volume_call *call)
{
    struct adoption *a = container_of(call, struct adoption, list);

    a->page_at = 0;
    if (call->result == 0 &&
        bucket_reply_decode((struct slice){call->reply, call->reply_len}, &a->page) == 0 &&
        a->page.status == 0)
        adoption_step(a);
    else
        adoption_end(a, false);
}

static void adoption_list(struct adoption *a, struct slice after)
{
    const struct bucket_request request = {.op = BUCKET_ALL, .after = after};

    a->state = ADOPTION_LISTING;
    a->list = (struct volume_call){
        .volume = a->volume,
        .request = {a->memory, bucket_request_encode(&request, a->memory, REQUEST_SIZE)},
        .reply = a->memory + REQUEST_SIZE,
        .reply_size = BUCKET_REPLY_MAX,
        .deadline_ns = loop_now(a->config.loop) + DEADLINE_S * NS_PER_S,
        .done = adoption_on_page,
    };
    volume_call_start(a->volumes, &a->list);
}

static void adoption_on_recorded(struct meta_call *call)
{
    struct adoption *a = container_of(call, struct adoption, call);

    if (call->result.code == 0 || call->result.reason == REASON_LIMIT_REACHED)
        adoption_step(a);
    else
        adoption_end(a, false);
}

static void adoption_record(struct adoption *a, uint64_t made_ms)
{
    a->state = ADOPTION_RECORDING;
    a->call = (struct meta_call){
        .loop = a->config.loop,
        .command = {.kind = META_S3_USER_PUT,
                    .s3_user_put = {.name = a->user.name,
                                    .generation = a->user.generation != 0 ? a->user.generation : 1,
                                    .made_ms = made_ms}},
        .deadline_ns = loop_now(a->config.loop) + DEADLINE_S * NS_PER_S,
        .done = adoption_on_recorded,
    };
    a->config.meta->submit(a->config.meta, &a->call);
}

static void adoption_step(struct adoption *a)
{
    const struct map *map = client_map(a->config.client);
    struct bucket_entry e;

    adoption_check(a);
    while (bucket_entry_next(a->page.entries, &a->page_at, &e)) {
        a->last_bucket = e.name;
        if (s3_user_parse(e.user, &a->user) && map_s3_user_by_name(map, a->user.name) == NULL) {
            adoption_record(a, e.object.modified_ns > 0 ? (uint64_t)e.object.modified_ns / NS_PER_MS
                                                        : 0);
            return;
        }
    }
    if (a->page.more)
        adoption_list(a, a->last_bucket);
    else
        adoption_end(a, true);
}

void adoption_look(struct adoption *a, const struct map *map)
{
    adoption_check(a);
    if (a->state != ADOPTION_IDLE || map->level < META_LEVEL_RIGHTS)
        return;
    const struct map_volume *v = map_volume_of_buckets(map);
    for (uint32_t place = 0; v != NULL && place < COUNT_OF(a->listed);
         place++, v = map_next_volume_of_buckets(map, v->id)) {
        const struct map_image *i = map_image(map, v->image);
        if (v->owner != a->node || i == NULL || a->listed[place] == (i->id << 32 | i->epoch))
            continue;
        if (a->volumes == NULL) /* most nodes never need it */
            check(volumes_open(&a->config, &a->volumes) == 0);
        a->listed[place] = i->id << 32 | i->epoch;
        a->place = place;
        a->volume = v->id;
        a->memory = mem_zalloc(REQUEST_SIZE + BUCKET_REPLY_MAX);
        adoption_list(a, (struct slice){0});
        return;
    }
}

void adoption_close(struct adoption *a)
{
    if (a->volumes != NULL)
        volumes_close(a->volumes);
    free(a->memory);
}
