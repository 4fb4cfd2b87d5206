#include "kube/operator/plan.h"

#include <string.h>

enum { LAST_PATH_WAIT_S = 300 };

/* What the hosts have in common. */
struct summary {
    bool has_selected;
    bool all_are_ready;
    bool is_draining;
    bool image_is_suspect; /* the new image was tried, and runs nowhere */
};

static bool is_running(const struct plan_host *h)
{
    return h->pod == POD_RUNNING || h->pod == POD_READY;
}

static bool may_be_member(const struct plan_cluster *c, const struct plan_host *h)
{
    return c->has_quorum ? h->is_member : c->is_founded || is_running(h);
}

static bool is_stopped(const struct plan_host *h)
{
    return h->pod == POD_WAITING && !h->is_up;
}

bool plan_awaits_unmount(const struct plan_cluster *c, const struct plan_host *h)
{
    return c->allows_downtime && !h->ok_to_stop && h->is_cordoned && h->has_mounts &&
           is_running(h) && may_be_member(c, h);
}

bool plan_awaits_paths(const struct plan_host *h)
{
    return h->is_last_path && (h->is_selected || h->is_cordoned);
}

static bool may_stop(const struct plan_cluster *c, const struct plan_host *h)
{
    if (plan_awaits_unmount(c, h))
        return false;
    /* A host may never connect a second path. A restart only pauses it; a removal would strand it. */
    if (plan_awaits_paths(h) && h->last_path_s >= LAST_PATH_WAIT_S)
        return true;
    return h->ok_to_stop || c->allows_downtime || is_stopped(h) || !may_be_member(c, h);
}

static struct summary summarize(const struct plan_cluster *c)
{
    struct summary s = {.all_are_ready = true};
    bool image_was_tried = false, image_runs = false;

    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *h = &c->hosts[i];
        s.has_selected |= h->is_selected;
        if (!h->is_recorded || !may_be_member(c, h))
            continue;
        s.all_are_ready &= h->pod == POD_READY && h->is_up;
        s.is_draining |= h->is_draining;
        if (h->has_reported && !h->has_run)
            continue; /* it is waiting to join, whatever its image */
        image_was_tried |= !h->has_old_image;
        image_runs |= !h->has_old_image && !h->pod_is_outdated && is_running(h);
    }
    s.image_is_suspect = image_was_tried && !image_runs;
    return s;
}

/* ---- Founding ---- */

bool plan_has_conflict(const struct plan_cluster *c)
{
    const char *seen = NULL;

    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *h = &c->hosts[i];
        if (!h->is_selected || !h->has_run)
            continue;
        if (h->cluster[0] == '\0' || (seen != NULL && strcmp(seen, h->cluster) != 0))
            return true;
        seen = h->cluster;
    }
    return false;
}

static void plan_founding(const struct plan_cluster *c, enum host_action *actions)
{
    const struct plan_host *first = NULL, *founder = NULL, *veteran = NULL;

    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *h = &c->hosts[i];
        if (!h->is_selected)
            continue;
        if (!h->has_reported)
            return; /* it may hold a cluster */
        first = first != NULL ? first : h;
        founder = h->is_founder ? h : founder;
        veteran = h->has_run ? h : veteran;
    }
    if (first == NULL || plan_has_conflict(c))
        return;
    if (veteran != NULL)
        actions[veteran - c->hosts] = HOST_RECORD_CLUSTER;
    else if (founder == NULL)
        actions[first - c->hosts] = HOST_MAKE_FOUNDER;
    else if (founder->cluster[0] != '\0')
        actions[founder - c->hosts] = HOST_RECORD_CLUSTER;
}

/* ---- What stops no node ---- */

/* Always the oldest member: then neither a new host nor a rollback changes which one is held. */
bool plan_is_held(const struct plan_cluster *c, const struct plan_host *h)
{
    if (!c->holds_last_node || !h->has_old_image || !may_be_member(c, h))
        return false;
    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *other = &c->hosts[i];
        if (other->is_selected && other->is_member && other->id < h->id)
            return false;
    }
    return true;
}

static bool needs_image(const struct plan_cluster *c, const struct plan_host *h)
{
    return h->has_old_image && !plan_is_held(c, h);
}

static enum host_action plan_upkeep(const struct plan_cluster *c, const struct summary *s,
                                    const struct plan_host *h)
{
    if (!h->is_recorded || h->has_old_settings)
        return HOST_RECORD;
    if (h->pod == POD_FAILED)
        return HOST_DELETE_POD;
    if (!h->is_selected && !may_be_member(c, h)) {
        if (h->pod == POD_NONE)
            return HOST_FORGET;
        return h->pod == POD_TERMINATING ? HOST_WAIT : HOST_DELETE_POD;
    }
    if (h->pod == POD_NONE)
        return HOST_CREATE_POD;
    if (is_stopped(h) && h->pod_is_outdated)
        return HOST_DELETE_POD;
    if (!h->is_draining || !c->has_quorum)
        return HOST_WAIT;
    if (h->is_selected)
        return h->is_leaving ? HOST_UNDRAIN : HOST_UNMARK_DRAINING;
    if (!h->is_leaving)
        return HOST_DRAIN;
    return s->has_selected && h->has_osds && !h->has_data ? HOST_REMOVE_OSD : HOST_WAIT;
}

/* ---- What only one host may do at a time ---- */

static enum host_action plan_exclusive(const struct plan_cluster *c, const struct summary *s,
                                       const struct plan_host *h)
{
    /* An empty selection is more likely a mistake than a wish. */
    if (!h->is_selected && h->is_member && s->has_selected) {
        if (!s->is_draining && h->ok_to_drain)
            return HOST_MARK_DRAINING;
        if (h->is_draining && !h->has_osds && !h->is_leader && !h->may_strand_nvme &&
            may_stop(c, h))
            return HOST_REMOVE_NODE;
    }
    /* On a cordoned host, the new pod would not be scheduled. */
    if (h->is_cordoned || h->pod == POD_TERMINATING || !may_stop(c, h) ||
        (h->pod == POD_READY && !s->all_are_ready))
        return HOST_WAIT;
    if (needs_image(c, h) && (s->all_are_ready || !s->image_is_suspect))
        return HOST_SET_IMAGE;
    return h->pod_is_outdated ? HOST_DELETE_POD : HOST_WAIT;
}

static bool awaits_eviction(const struct plan_cluster *c, const struct plan_host *h)
{
    return h->is_cordoned && is_running(h) && may_stop(c, h);
}

/* We cannot tell which of the cordoned hosts is being drained, so they take turns. */
static const struct plan_host *choose_evictable(const struct plan_cluster *c)
{
    uint64_t count = 0, seen = 0;

    for (size_t i = 0; i < c->hosts_count; i++)
        count += awaits_eviction(c, &c->hosts[i]);
    for (size_t i = 0; count > 0 && i < c->hosts_count; i++) {
        if (awaits_eviction(c, &c->hosts[i]) && seen++ == c->turn % count)
            return &c->hosts[i];
    }
    return NULL;
}

static void plan_disruption(const struct plan_cluster *c, const struct summary *s,
                            enum host_action *actions)
{
    const struct plan_host *chosen = NULL;
    enum host_action action = HOST_WAIT;

    for (size_t i = 0; i < c->hosts_count && action == HOST_WAIT; i++) {
        chosen = &c->hosts[i];
        if (actions[i] == HOST_WAIT)
            action = plan_exclusive(c, s, chosen);
    }
    if (action == HOST_WAIT && (chosen = choose_evictable(c)) != NULL && !chosen->is_evictable)
        action = HOST_ALLOW_EVICTION;

    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *h = &c->hosts[i];
        const bool may_go = h->is_cordoned && is_stopped(h);
        if (may_go && !h->is_evictable && actions[i] == HOST_WAIT)
            actions[i] = HOST_ALLOW_EVICTION;
        if (may_go || !h->is_evictable || h->pod == POD_TERMINATING ||
            (h == chosen && may_stop(c, h)))
            continue;
        /* It may have been evicted since we looked, so the next pass decides who goes next. */
        actions[i] = HOST_FORBID_EVICTION;
        action = HOST_WAIT;
    }
    if (action != HOST_WAIT)
        actions[chosen - c->hosts] = action;
}

bool plan_keeps_operator(const struct plan_cluster *c)
{
    for (size_t i = 0; i < c->hosts_count; i++) {
        const struct plan_host *h = &c->hosts[i];
        if (h->runs_operator)
            return is_running(h) || (h->pod == POD_WAITING && !h->is_evictable);
    }
    return false;
}

void plan_cluster(const struct plan_cluster *c, enum host_action *actions)
{
    const struct summary s = summarize(c);

    for (size_t i = 0; i < c->hosts_count; i++)
        actions[i] = plan_upkeep(c, &s, &c->hosts[i]);
    plan_disruption(c, &s, actions);
    if (!c->is_founded)
        plan_founding(c, actions);
}

/* ---- Pools and buckets ---- */

/* Only a resource that deletes its data has a finalizer, so the others can go without an operator. */
static enum resource_action plan_lifetime(const struct plan_resource *r)
{
    if (r->has_finalizer && !r->deletes_data)
        return RESOURCE_DROP_FINALIZER;
    if (r->is_deleted && !r->has_finalizer)
        return RESOURCE_GONE;
    if (r->deletes_data && !r->has_finalizer)
        return RESOURCE_ADD_FINALIZER;
    if (!r->has_quorum)
        return RESOURCE_WAIT;
    if (r->is_deleted)
        return r->exists && !r->is_foreign ? RESOURCE_DELETE : RESOURCE_DROP_FINALIZER;
    return r->is_foreign ? RESOURCE_CONFLICT : RESOURCE_READY;
}

enum resource_action plan_pool(const struct plan_resource *r)
{
    const enum resource_action action = plan_lifetime(r);

    if (action != RESOURCE_READY)
        return action;
    if (!r->exists)
        return RESOURCE_CREATE;
    if (r->differs)
        return RESOURCE_UPDATE;
    if (r->has_old_class)
        return RESOURCE_UNPUBLISH;
    return r->has_class ? RESOURCE_READY : RESOURCE_PUBLISH;
}

enum resource_action plan_bucket(const struct plan_resource *r)
{
    const enum resource_action action = plan_lifetime(r);

    if (action != RESOURCE_READY)
        return action;
    /* Skerry shows a key's secret only once, so a key without its Secret is useless. */
    if (r->has_old_key || (r->has_key && !r->has_secret))
        return RESOURCE_UNPUBLISH;
    if (!r->has_key)
        return r->has_secret ? RESOURCE_CONFLICT : RESOURCE_PUBLISH;
    if (!r->exists)
        return RESOURCE_CREATE;
    return r->differs ? RESOURCE_UPDATE : RESOURCE_READY;
}
