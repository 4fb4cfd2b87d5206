/*
 * Refuses connections from a process that runs from a copy of a node's directory (lives.h), and
 * reports it to the whole cluster in a setting.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/internal.h"

enum { COPY_TOLD_S = 86400, COPY_AGAIN_S = 60, COPY_WAIT_MS = 10000 };

static void on_told(struct meta_call *call)
{
    struct meta *m = container_of(call, struct meta, copied);

    m->copied_busy = false;
}

static void tell(struct meta *m, const struct net_claim *claim, uint64_t now)
{
    const struct map *map = meta_map(m);
    char at[LOOP_ADDR_STR];

    loop_addr_format(&claim->advertise, at, sizeof(at));
    bool is_told = strcmp(at, m->copied_at) == 0 && now - m->copied_ns < COPY_AGAIN_S * NS_PER_S;
    if (m->copied_busy || is_told || map == NULL)
        return;
    m->copied_busy = true;
    m->copied_ns = now;
    snprintf(m->copied_name, sizeof(m->copied_name), META_COPY_SETTING "%u", claim->node);
    memcpy(m->copied_at, at, sizeof(at));
    m->copied =
        (struct meta_call){.loop = m->config.loop,
                           .deadline_ns = now + COPY_WAIT_MS * NS_PER_MS,
                           .done = on_told,
                           .command = {.kind = META_SETTING_SET,
                                       .setting_set = {.name = m->copied_name,
                                                       .value = m->copied_at,
                                                       .until_ms = loop_wall_ms(m->config.loop) +
                                                                   COPY_TOLD_S * 1000ull}}};
    calls_start(&m->calls, &m->copied, false);
}

/* Does the life before go on? */
static enum lives_sign sign_of(struct meta *m, uint32_t node, uint64_t now)
{
    bool is_told = !meta_leading(m) && m->alive_ns != 0 &&
                   now - m->alive_ns <= m->config.heartbeat_ms * NS_PER_MS * 2;
    const uint64_t silent = net_silent_ns(m->config.net, net_endpoint_make(NET_CONTROL, node));

    if (silent != UINT64_MAX) /* a dead connection lasts longer if our loop has stood still */
        return silent < LIVES_HEARD_MS * NS_PER_MS ? LIVES_CONNECTED : LIVES_TOLD;
    return is_told && m->alive[node] != 0 ? LIVES_TOLD : LIVES_SILENT;
}

int meta_judge(struct meta *m, const struct net_claim *claim)
{
    const struct map *map = meta_newest_map(m);
    const struct map_node *n = map != NULL ? map_node(map, claim->node) : NULL;
    uint64_t now = loop_now(m->config.loop);
    int result;

    if (claim->life == 0 || claim->node == 0 || claim->node > META_NODES_MAX)
        return 0; /* a tool */
    if (claim->node == m->config.node)
        result = claim->life == m->config.node_life ? 0 : -ESTALE; /* we are */
    else
        result = lives_judge(&m->lives, claim, n != NULL ? n->incarnation : 0,
                             sign_of(m, claim->node, now), now);
    if (result == -ESTALE)
        tell(m, claim, now);
    return result;
}
