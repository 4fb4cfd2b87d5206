/*
 * Conversions of pools that were left to the cluster (`pool convert --background`). The node that leads
 * runs `skerry pool convert --unattended` for one of them at a time, again and again, until it is over.
 * What holds it up, the command itself notes in the cluster's state. It may die at any time,
 * or run twice (meta/apply/apply_convert.c).
 */

#include "node/internal.h"

#include "base/log.h"
#include "meta/convert.h"

enum {
    REST_S_IN_USE = 60,   /* at most, if only clients are in the way, */
    REST_S_FAILED = 3600, /* … and else: a try may make the clients of a volume wait */
    REST_S_FROZEN = 8,    /* at most, while an image is read-only */
};

struct wanted {
    struct node *node;
    bool is_any;
    uint32_t pool; /* that images are to leave now; 0: none */
    char name[META_NAME_MAX];
};

/* ---- Which one ---- */

/* A run has died, and left an image read-only. */
static bool has_frozen_image(const struct map *m, uint32_t pool)
{
    for (const struct map_note *note = m->notes; note < m->notes + m->notes_count; note++) {
        const struct map_image *i = note->frozen != 0 ? map_image(m, note->id) : NULL;
        if (i != NULL && i->pool == pool)
            return true;
    }
    return false;
}

/* When a pool may have its next run. 0: it has had none. */
static uint64_t due_s(struct runner *c, uint32_t pool, bool is_frozen)
{
    const struct runner_rest *rest = runner_rest_of(c, pool);

    if (rest == NULL)
        return 0;
    return is_frozen && rest->len_s > REST_S_FROZEN ? rest->end_s - rest->len_s + REST_S_FROZEN
                                                    : rest->end_s;
}

const struct map_pool *node_convert_choose(struct runner *c, const struct map *m, uint64_t now)
{
    const struct map_pool *best = NULL;
    uint64_t best_due_s = UINT64_MAX;
    bool best_is_frozen = false;

    if (c->pid != 0) {
        const struct map_pool *running = map_pool(m, c->subject);
        return running != NULL && convert_background_of(m, running) != NULL ? running : NULL;
    }
    for (const struct map_pool *from = m->pools; from < m->pools + m->pools_count; from++) {
        if (convert_background_of(m, from) == NULL)
            continue;
        const bool is_frozen = has_frozen_image(m, from->id);
        const uint64_t due = due_s(c, from->id, is_frozen);
        if (is_frozen == best_is_frozen ? due < best_due_s : is_frozen) {
            best = from;
            best_due_s = due;
            best_is_frozen = is_frozen;
        }
    }
    return best_due_s <= now ? best : NULL;
}

/* Main waits meanwhile. */
static int look_on_control(void *arg)
{
    struct wanted *w = arg;
    const struct map *m = runner_map_if_leading(w->node);

    if (m == NULL)
        return 0;
    for (uint32_t i = 0; i < m->pools_count; i++)
        w->is_any = w->is_any || convert_background_of(m, &m->pools[i]) != NULL;
    const struct map_pool *from = node_convert_choose(&w->node->converter, m, runner_now_s());
    if (from == NULL)
        return 0;
    const struct map_pool *to = map_pool(m, from->converts_to);
    w->pool = from->id;
    str_copy(w->name, sizeof(w->name), convert_goes_forward(from, to) ? from->name : to->name);
    return 0;
}

/* ---- The process ---- */

static void converter_start(struct node *n, const struct wanted *w)
{
    const char *const words[] = {"skerry", "--dir",   n->conf.dir, "--admin",      n->conf.admin,
                                 "pool",   "convert", w->name,     "--unattended", NULL};
    struct runner *c = &n->converter;
    const int result = runner_start(c, w->pool, w->name, words);

    if (result == 0)
        return;
    log_warn("node", "pool %s cannot be converted in the background: %s", c->name,
             strerror(-result));
    runner_rest(c, REST_S_FAILED);
}

static void converter_see_end(struct runner *c, int code)
{
    const bool has_failed = code != 0 && code != problem_exit_code(PROBLEM_PARTIAL);

    if (has_failed)
        log_warn("node",
                 "the conversion of pool %s has failed, and will be tried again: see skerry jobs "
                 "code=%d",
                 c->name, code);
    runner_rest(c, has_failed ? REST_S_FAILED : REST_S_IN_USE);
}

bool node_convert(struct node *n)
{
    struct runner *c = &n->converter;
    struct wanted w = {.node = n};
    int code;

    if (runner_has_ended(c, &code))
        converter_see_end(c, code);
    node_thread_call(&n->control, look_on_control, &w);
    if (w.pool == 0)
        runner_stop(c);
    else if (c->pid == 0)
        converter_start(n, &w);
    if (!w.is_any)
        memset(c->rests, 0, sizeof(c->rests));
    return w.is_any;
}
