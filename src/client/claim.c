#include "client/internal.h"

#include <stdio.h>

static void claim_on_map(struct client_look *look)
{
    struct client_claim *claim = container_of(look, struct client_claim, look);

    claim->done(claim);
}

static void claim_on_done(struct meta_call *call)
{
    struct client_claim *claim = container_of(call, struct client_claim, call);

    claim->look = (struct client_look){.done = claim_on_map, .client = claim->client};
    claim->look.call.result = call->result;
    claim->look.call.deadline_ns = call->deadline_ns;
    list_init(&claim->look.link);
    if (claim->ends)
        claim->done(claim);
    else
        client_look_until(claim->client, &claim->look);
}

bool client_claim_start(struct client *c, struct client_claim *claim, uint64_t deadline_ns)
{
    check(claim->done != NULL && claim->number != 0);

    if (c->id_state != CLIENT_ID_VALID)
        return false;
    if (claim->host[0] == '\0')
        map_host_name(c->map, c->config.home, claim->host);
    if (claim->host[0] == '\0') /* its node was removed */
        snprintf(claim->host, sizeof(claim->host), "a program of node %u", c->config.home);
    claim->client = c;
    claim->call = (struct meta_call){
        .loop = c->loop,
        .command = {.kind = claim->ends ? META_IMAGE_UNLOCK : META_IMAGE_LOCK,
                    .image = claim->image,
                    .client = c->id,
                    .life = claim->number,
                    .value = claim->host},
        .deadline_ns = deadline_ns,
        .done = claim_on_done,
    };
    c->config.meta->submit(c->config.meta, &claim->call);
    return true;
}
