/*
 * Copies of images that were left to the cluster (`image copy --background`). The node that leads runs
 * `skerry jobs run` for one of them at a time, again and again, until it is over (transfer/image_copy_job.c).
 */

#include "node/internal.h"

#include "base/log.h"
#include "base/text.h"
#include "meta/copy.h"

enum { REST_S_FAILED = 60 }; /* at most */

struct wanted {
    struct node *node;
    bool is_any;
    uint32_t number; /* of the setting whose order is to run now; 0: none */
    char name[META_NAME_MAX];
};

/* The one that runs; else of those that have rested longest, the oldest. */
uint32_t node_copy_choose(struct runner *r, const struct map *m, uint64_t now,
                          struct copy_order *out)
{
    uint64_t best_due_s = UINT64_MAX;
    uint32_t best = 0;
    struct copy_order o;

    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (!copy_order_read(t, &o) || (r->pid != 0 && t->id != r->subject))
            continue;
        const struct runner_rest *rest = r->pid == 0 ? runner_rest_of(r, t->id) : NULL;
        const uint64_t due_s = rest != NULL ? rest->end_s : 0;
        if (due_s < best_due_s || (due_s == best_due_s && t->id < best)) {
            *out = o;
            best = t->id;
            best_due_s = due_s;
        }
    }
    return best_due_s <= now ? best : 0;
}

/* Main waits meanwhile. */
static int look_on_control(void *arg)
{
    struct wanted *w = arg;
    const struct map *m = runner_map_if_leading(w->node);
    struct copy_order o = {0};

    if (m == NULL)
        return 0;
    for (uint32_t i = 0; i < m->settings_count; i++)
        w->is_any = w->is_any || copy_order_read(&m->settings[i], &o);
    w->number = node_copy_choose(&w->node->copier, m, runner_now_s(), &o);
    str_copy(w->name, sizeof(w->name), o.name);
    return 0;
}

static void copier_start(struct node *n, const struct wanted *w)
{
    const char *const words[] = {"skerry", "--dir", n->conf.dir, "--admin", n->conf.admin,
                                 "jobs",   "run",   w->name,     NULL};
    const int result = runner_start(&n->copier, w->number, w->name, words);

    if (result == 0)
        return;
    log_warn("node", "image %s cannot be copied in the background: %s", w->name, strerror(-result));
    runner_rest(&n->copier, REST_S_FAILED);
}

static void copier_see_end(struct runner *r, int code)
{
    if (code == 0)
        return;
    log_warn("node", "the copy of image %s is held up: see skerry jobs code=%d", r->name, code);
    runner_rest(r, REST_S_FAILED);
}

bool node_copy(struct node *n)
{
    struct runner *r = &n->copier;
    struct wanted w = {.node = n};
    int code;

    if (runner_has_ended(r, &code))
        copier_see_end(r, code);
    node_thread_call(&n->control, look_on_control, &w);
    if (w.number == 0)
        runner_stop(r);
    else if (r->pid == 0)
        copier_start(n, &w);
    if (!w.is_any)
        memset(r->rests, 0, sizeof(r->rests));
    return w.is_any;
}
