#include "admin/health/path_watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"

enum {
    PERIOD_MS_MIN = 3000, /* plus 1 ms per attachment: the surveys' load stays constant */
    PERIOD_MS_PER_NODE = 100,
    CONNECTING_MS = 5000,
};

uint64_t path_watch_period_ms(const struct map *m)
{
    for (uint32_t i = 0; i < m->attachments_count; i++) {
        if (map_attachment_is_nvme(&m->attachments[i]))
            return PERIOD_MS_MIN + m->nodes_count * PERIOD_MS_PER_NODE + m->attachments_count;
    }
    return 0;
}

static const struct map_attachment *attachment_of(const struct map *m, const struct watched_path *p)
{
    return map_attachment(m, p->attachment >> 32, (uint32_t)p->attachment);
}

/* How many paths, from `first` on, belong to one attachment. */
static size_t group_size(const struct path_watch *w, size_t first)
{
    size_t end = first + 1;

    while (end < w->count && w->paths[end].attachment == w->paths[first].attachment)
        end++;
    return end - first;
}

/* ---- Taking a survey ---- */

static int compare_paths(const void *left, const void *right)
{
    const struct watched_path *a = left, *b = right;

    if (a->attachment != b->attachment)
        return a->attachment < b->attachment ? -1 : 1;
    return (a->node > b->node) - (a->node < b->node);
}

static void append(struct path_watch *w, struct watched_path path)
{
    if ((w->count & (w->count + 1)) == 0) /* the capacity is 2^n - 1 */
        w->paths = mem_realloc(w->paths, (2 * w->count + 1) * sizeof(path));
    w->paths[w->count++] = path;
}

static void append_answer(struct path_watch *w, uint32_t node, const json_t *loops)
{
    for (size_t i = 0; i < json_array_size(loops); i++) {
        const json_t *ids = json_array_get(loops, i);
        for (size_t k = 0; k < json_array_size(ids); k++) {
            const uint64_t id = (uint64_t)json_integer_value(json_array_get(ids, k));
            append(w, (struct watched_path){.attachment = id, .node = node});
        }
    }
}

/* The answers, and what `old` knows of the other nodes. Sorted, but with duplicates. */
static struct path_watch gather(const struct path_watch *old, const struct path_survey *s)
{
    bool *has_answered = mem_zalloc(s->map->nodes_count + 1);
    struct path_watch all = {0};

    for (size_t i = 0; i < json_array_size(s->answers); i++) {
        const json_t *answer = json_array_get(s->answers, i);
        const struct map_node *n =
            map_node(s->map, (uint32_t)json_integer_value(json_object_get(answer, "id")));
        if (n == NULL || json_object_get(answer, "partial") != NULL)
            continue;
        has_answered[n - s->map->nodes] = true;
        append_answer(&all, n->id, json_object_get(answer, "paths"));
    }
    for (size_t i = 0; i < old->count; i++) {
        struct watched_path p = old->paths[i];
        const struct map_node *n = map_node(s->map, p.node);
        if (n != NULL && has_answered[n - s->map->nodes])
            continue;
        const bool may_live = p.state != PATH_LOST && n != NULL && s->node_is_up(s->arg, p.node);
        p.state = may_live ? PATH_UNCONFIRMED : PATH_LOST;
        append(&all, p);
    }
    free(has_answered);
    if (all.count > 0)
        qsort(all.paths, all.count, sizeof(*all.paths), compare_paths);
    return all;
}

static uint64_t alone_since(const struct path_watch *old, const struct watched_path *p,
                            uint64_t now_ms)
{
    const struct watched_path *before =
        old->count > 0 ? bsearch(p, old->paths, old->count, sizeof(*p), compare_paths) : NULL;

    return before != NULL && before->alone_since_ms != 0 ? before->alone_since_ms : now_ms;
}

void path_watch_update(struct path_watch *w, const struct path_survey *survey)
{
    struct path_watch all = gather(w, survey), next = {.surveyed_ms = survey->now_ms};

    for (size_t first = 0, size; first < all.count; first += size) {
        struct watched_path *group = &all.paths[first];
        const size_t start = next.count;
        size = group_size(&all, first);
        if (attachment_of(survey->map, group) == NULL)
            continue;
        for (size_t i = 0; i < size; i++) {
            group[i].alone_since_ms = 0;
            if (group[i].state != PATH_LOST && (i == 0 || group[i].node != group[i - 1].node))
                append(&next, group[i]);
        }
        if (next.count == start)
            append(&next, group[0]);
        else if (next.count == start + 1)
            next.paths[start].alone_since_ms = alone_since(w, &next.paths[start], survey->now_ms);
    }
    path_watch_clear(&all);
    path_watch_clear(w);
    *w = next;
}

void path_watch_clear(struct path_watch *w)
{
    free(w->paths);
    *w = (struct path_watch){0};
}

/* ---- Questions ---- */

/* The host may have been detached since the survey. */
static void add_host(json_t *hosts, const struct map *m, const struct watched_path *p)
{
    const struct map_attachment *a = attachment_of(m, p);
    const struct map_image *i = map_image(m, p->attachment >> 32);

    if (a != NULL && i != NULL)
        json_array_append_new(hosts, json_pack("{s:s, s:s}", "host", a->nqn, "image", i->name));
}

json_t *path_watch_dependents(const struct path_watch *w, const struct map *m, const bool *stopping)
{
    json_t *hosts = json_array();

    for (size_t first = 0, size; first < w->count; first += size) {
        bool loses_one = false, keeps_one = false;
        size = group_size(w, first);
        for (const struct watched_path *p = &w->paths[first]; p < &w->paths[first + size]; p++) {
            const struct map_node *n = map_node(m, p->node);
            if (n != NULL && stopping[n - m->nodes])
                loses_one |= p->state != PATH_LOST;
            else
                keeps_one |= p->state == PATH_LIVE;
        }
        if (loses_one && !keeps_one)
            add_host(hosts, m, &w->paths[first]);
    }
    return hosts;
}

json_t *path_watch_single(const struct path_watch *w, const struct map *m)
{
    json_t *hosts = json_array();

    for (size_t i = 0; i < w->count; i++) {
        const uint64_t since_ms = w->paths[i].alone_since_ms;
        if (since_ms != 0 && w->surveyed_ms - since_ms >= CONNECTING_MS)
            add_host(hosts, m, &w->paths[i]);
    }
    return hosts;
}

json_t *path_watch_stranded(const struct path_watch *w, const struct map *m)
{
    json_t *hosts = json_array();

    for (size_t i = 0; i < w->count; i++) {
        if (w->paths[i].state == PATH_LOST)
            add_host(hosts, m, &w->paths[i]);
    }
    return hosts;
}

void path_hosts_format(const json_t *hosts, char dst[PATH_HOSTS_TEXT])
{
    const json_t *first = json_array_get(hosts, 0);
    char more[32] = "";

    if (json_array_size(hosts) > 1)
        snprintf(more, sizeof(more), " and %zu more", json_array_size(hosts) - 1);
    snprintf(dst, PATH_HOSTS_TEXT, "%.84s (%.60s)%s",
             json_string_value(json_object_get(first, "host")),
             json_string_value(json_object_get(first, "image")), more);
}
