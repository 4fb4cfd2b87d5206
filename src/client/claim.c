/*
 * The client's side of claims. A *claim* is a host's lock on an image that only one host may use at
 * a time (meta/apply/apply_lock.c). The sessions of a hold (hold.h) share one claim, which is
 * released when the last of them ends. The claim is requested again for each new session, since an
 * operator may have ended it.
 */

#include "client/hold.h"

#include <errno.h>
#include <stdio.h>

#include "base/mutant.h"

bool claim_is_needed(const struct client_hold *h)
{
    const struct map_image *row = map_image(h->client->map, h->key.image);
    const struct map_note *note = map_note(h->client->map, h->key.image);

    return h->key.snapshot == 0 && row != NULL &&
           (row->one_host || (note != NULL && note->holder[0] != '\0'));
}

/* The latest round that a session needs; 0: none wants the claim. */
static uint64_t round_wanted(const struct client_hold *h)
{
    uint64_t round = 0;

    list_for_each (pos, &h->sessions) {
        const struct client_session *s = container_of(pos, struct client_session, link);
        if (s->state != SESSION_RELEASING && s->claim_round > round)
            round = s->claim_round;
    }
    return round;
}

bool claim_is_due(const struct client_hold *h)
{
    const uint64_t round = round_wanted(h);

    return round > h->claim.rounds_asked || (round == 0 && h->claim.number != 0);
}

static void name_host(struct client_hold *h)
{
    const struct map_host *host = &h->key.host;

    if (host->node == 0)
        map_ip_format(host->ip, h->claim.host);
    else if (map_host_title(h->client->map, host->node) != NULL)
        map_host_name(h->client->map, host->node, h->claim.host);
    else
        snprintf(h->claim.host, sizeof(h->claim.host), "a program of node %u", host->node);
}

struct meta_command claim_command(struct client_hold *h)
{
    const bool is_wanted = round_wanted(h) != 0;

    if (h->claim.number == 0)
        h->claim.number = ++h->client->holds.serial_last;
    h->claim.rounds_asked += is_wanted;
    name_host(h);
    if (!is_wanted)
        return (struct meta_command){.kind = META_IMAGE_UNLOCK,
                                     .image_unlock = {.image = h->key.image,
                                                      .client = h->client->id,
                                                      .claim = h->claim.number}};
    return (struct meta_command){.kind = META_IMAGE_LOCK,
                                 .image_lock = {.image = h->key.image,
                                                .client = h->client->id,
                                                .claim = h->claim.number,
                                                .holder = h->claim.host}};
}

uint64_t claim_surrender(struct client_hold *h)
{
    const uint64_t number = h->claim.number;

    h->claim.number = 0;
    h->claim.is_granted = false;
    return number;
}

void claim_take_answer(struct client_hold *h)
{
    struct hold_claim *claim = &h->claim;

    claim->answer = h->call.result;
    claim->rounds_answered = claim->rounds_asked;
    claim->is_granted =
        h->call.command.kind == META_IMAGE_LOCK && (claim->is_granted || claim->answer.code == 0);
    if (!claim->is_granted)
        claim->number = 0;
}

/* C24. The state records no claim for an image that is closed, or only reserved. */
static bool is_in_map(const struct client_hold *h)
{
    const struct map_image *row = map_image(h->client->map, h->key.image);
    const struct map_note *note = map_note(h->client->map, h->key.image);

    for (uint32_t i = 0; note != NULL && i < note->claims_count; i++) {
        if (note->claims[i].client == h->client->id && note->claims[i].number == h->claim.number)
            return true;
    }
    return !row->one_host || row->is_closed || !RULE(claim_in_map);
}

int claim_judge(struct client_session *s)
{
    struct client_hold *h = s->hold;
    const struct hold_claim *claim = &h->claim;

    if (s->claim_round != 0) {
        if (claim->rounds_answered < s->claim_round)
            return -EAGAIN;
        if (claim->answer.code != 0)
            return claim->answer.code == -ENOENT ? -ENOENT : -EBUSY;
        if (h->client->map->revision < claim->answer.revision)
            return -EAGAIN;
        if (is_in_map(h))
            return 0;
    }
    s->claim_round = claim->rounds_asked + 1;
    hold_touch(h);
    return -EAGAIN;
}
