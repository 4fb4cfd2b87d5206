#include "client/internal.h"

/*
 * Replays the write-back journals that an earlier process has left, even if nobody opens their
 * images (C15 in README.md).
 *
 * The client first brings its map up to date: by a map from before the crash, writes might seem
 * lost that are not.
 */

enum { RESUME_LOOK_S = 5, RESUME_AGAIN_MS = 500 };

/* The image must not change under a client that has read, and not written yet. Only claims tell of such a one.
 * Without a pen, cached writes can only be found to be lost. */
static bool may_resume(const struct map *map, const struct map_image *row)
{
    const struct map_note *note = map_note(map, row->id);

    if (row->pen == 0)
        return true;
    for (uint32_t i = 0; note != NULL && i < note->claims_count; i++) {
        const uint64_t client = note->claims[i].client;
        if (client != row->pen && !map_client_is_fenced(map, client))
            return false;
    }
    return row->one_host && !row->is_closed; /* a closed image has no claims */
}

/* A cache that finds writes has a handle of its own, and stays until they are done or lost. */
static void resume_image(struct client *c, const struct map_image *row)
{
    struct client_handle *h;

    if (client_image_open_row(c, row, &h) != 0)
        return;
    client_cache_seek(h);
    client_handle_close(h);
}

static void resume_on_look(struct client_look *look)
{
    struct client *c = container_of(look, struct client, resume.look);

    if (look->call.result.code != 0 || c->map == NULL) {
        loop_timer_start(c->loop, &c->resume.timer,
                         loop_now(c->loop) + RESUME_AGAIN_MS * NS_PER_MS);
        return;
    }
    if (c->resume.share == 0)
        client_kept_sweep(c);
    for (uint32_t i = 0; i < c->map->images_count; i++) {
        const struct map_image *row = &c->map->images[i];
        if (row->id % c->resume.shares == c->resume.share && map_image_is_device(row) &&
            may_resume(c->map, row))
            resume_image(c, row);
    }
}

static void resume_on_timer(struct loop_timer *timer)
{
    struct client *c = container_of(timer, struct client, resume.timer);

    c->resume.look.done = resume_on_look;
    client_look_start(c, &c->resume.look, loop_now(c->loop) + RESUME_LOOK_S * NS_PER_S);
}

void client_cache_resume(struct client *c, uint32_t share, uint32_t shares)
{
    check(c->keeper != NULL && c->resume.shares == 0 && share < shares);

    c->resume.share = share;
    c->resume.shares = shares;
    loop_timer_init(&c->resume.timer, resume_on_timer);
    loop_timer_start(c->loop, &c->resume.timer, loop_now(c->loop));
}
