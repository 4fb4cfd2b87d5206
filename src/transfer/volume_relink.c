#include "transfer/volume_relink.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "meta/s3.h"
#include "volume/bucket/bucket.h"
#include "volume/damage.h"
#include "volume/volume.h"

enum { CALL_MS = 30000 };

struct relink {
    struct image_io *io;
    struct volumes *volumes;
    uint32_t catalog;
    uint32_t hidden_count;
    char hidden[PROBLEM_TEXT_MAX]; /* the name of the first hidden bucket */
    struct volume_call call;
    uint8_t request[BUCKET_REQUEST_MAX];
    uint8_t listing[BUCKET_REPLY_MAX], reply[BUCKET_REPLY_MAX];
};

static int refuse(const struct relink *r, uint32_t volume, int error, struct problem *p)
{
    const struct map_volume *v = map_volume(client_map(r->io->way.net.client), volume);

    problem_set(p, PROBLEM_PARTIAL, "relink_unfinished",
                "buckets on shards may be unreachable, since volume %s %s",
                v != NULL ? v->name : "?",
                damage_explains(error) ? "is damaged" : "does not answer");
    problem_action(p, "salvage that volume, or run this command again when it is served");
    return -1;
}

static void on_reply(struct volume_call *call)
{
    call->done = NULL;
}

/* Sends a request to a volume, and waits for the reply, which points into `memory`. The call uses
 * that memory, so even an interrupt waits for it to end. */
static int call_volume(struct relink *r, uint32_t volume, const struct bucket_request *request,
                       uint8_t *memory, struct bucket_reply *reply)
{
    struct problem ignored;

    if (damage_is_marked(client_map(r->io->way.net.client), DAMAGE_FOUND, volume,
                         loop_wall_ms(r->io->loop)))
        return -EUCLEAN;
    r->call = (struct volume_call){
        .volume = volume,
        .request = {r->request, bucket_request_encode(request, r->request, sizeof(r->request))},
        .changes = request->op == BUCKET_MAKE,
        .reply = memory,
        .reply_size = BUCKET_REPLY_MAX,
        .deadline_ns = loop_now(r->io->loop) + CALL_MS * NS_PER_MS,
        .done = on_reply,
    };
    volume_call_start(r->volumes, &r->call);
    while (r->call.done != NULL) {
        if (image_io_rest(r->io, 1, &ignored) < 0)
            volume_call_cancel(&r->call);
    }
    if (r->call.result != 0)
        return r->call.result;
    const int result = bucket_reply_decode((struct slice){memory, r->call.reply_len}, reply);
    return result < 0 ? result : reply->status;
}

/* Handles a chain of forwards that ends at another bucket of this name. If the shard still has its
 * own bucket, that one is hidden: the other was created while the forward was missing. */
static int bucket_note_hidden(struct relink *r, struct slice name, uint32_t shard,
                              struct problem *p)
{
    struct bucket_reply reply = {0};
    const int result = call_volume(
        r, shard, &(struct bucket_request){.op = BUCKET_HEAD, .bucket = name}, r->reply, &reply);

    if (result == 0 && r->hidden_count++ == 0)
        snprintf(r->hidden, sizeof(r->hidden), "%.*s", (int)name.len, (const char *)name.base);
    return result == 0 || result == -ENXIO || result == -EREMOTE ? 0 : refuse(r, shard, result, p);
}

static int refuse_as_hidden(const struct relink *r, struct problem *p)
{
    problem_set(
        p, PROBLEM_PARTIAL, "bucket_hidden",
        "bucket %.100s on a shard is hidden by a newer one of that name (hidden in all: %u)",
        r->hidden, r->hidden_count);
    problem_action(p,
                   "move the newer bucket's objects away, delete it, and run this command again");
    return -1;
}

/* Follows a bucket's chain of forwards from the catalog. Where the chain ends before `shard`, a
 * BUCKET_MAKE that names the shard adds the missing forward, and creates no bucket. */
static int bucket_relink(struct relink *r, struct slice name, uint32_t shard, struct problem *p)
{
    const struct bucket_request make = {
        .op = BUCKET_MAKE, .action = ACTION_CREATE_BUCKET, .bucket = name, .shard = shard};
    uint32_t at = r->catalog;

    for (int hops = 0; at != shard && hops < MAP_BUCKET_VOLUMES_MAX; hops++) {
        struct bucket_reply reply = {0};
        int result = call_volume(r, at, &(struct bucket_request){.op = BUCKET_HEAD, .bucket = name},
                                 r->reply, &reply);
        if (result == -ENXIO)
            result = call_volume(r, at, &make, r->reply, &reply);
        if (result == 0 || result == -EEXIST)
            return bucket_note_hidden(r, name, shard, p);
        if (result != -EREMOTE)
            return refuse(r, at, result, p);
        at = (uint32_t)reply.number;
    }
    return 0;
}

static int shard_relink(struct relink *r, uint32_t shard, struct problem *p)
{
    struct bucket_request list = {.op = BUCKET_ALL};
    struct bucket_reply reply = {0};
    struct bucket_entry e;

    do {
        const int result = call_volume(r, shard, &list, r->listing, &reply);
        if (result < 0)
            return refuse(r, shard, result, p);
        for (size_t at = 0; bucket_entry_next(reply.entries, &at, &e); list.after = e.name) {
            if (bucket_relink(r, e.name, shard, p) < 0)
                return -1;
        }
    } while (reply.more);
    return 0;
}

int volume_relink(struct image_io *io, struct problem *p)
{
    const struct client_net *net = &io->way.net;
    const struct volumes_config config = {.loop = io->loop,
                                          .net = net->net,
                                          .client = net->client,
                                          .meta = meta_remote_access(net->remote)};
    struct relink *r = mem_zalloc(sizeof(*r));
    struct s3_volumes all;
    int result = image_io_look(io, p);

    s3_volumes_of(client_map(net->client), 0, &all);
    r->io = io;
    r->catalog = all.ids[0];
    volumes_open(&config, &r->volumes);
    for (uint32_t i = 1; i < all.count && result == 0; i++)
        result = shard_relink(r, all.ids[i], p);
    if (result == 0 && r->hidden_count > 0)
        result = refuse_as_hidden(r, p);
    volumes_close(r->volumes);
    free(r);
    return result;
}
