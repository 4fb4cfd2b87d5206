#include "rescue/found.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "admin/api/cluster/authority.h"
#include "host/history.h"
#include "host/setup.h"
#include "osd/keep.h"
#include "raft/seed.h"
#include "host/keyring.h"
#include "meta/map/map_keys.h"

static const struct map_node *find_self(const struct rescue_plan *plan,
                                        const struct rescue_scan *scan)
{
    for (uint32_t i = 0; i < scan->count; i++) {
        const struct scan_disk *d = &scan->disks[i];
        if (d->path != NULL && rescue_plan_uses(plan, d))
            return map_node(plan->map, map_osd(plan->map, d->osd)->node);
    }
    return NULL;
}

static int make_identity(struct identity *id, const struct rescue_plan *plan,
                         const struct map_node *self, const char *listen, struct problem *p)
{
    *id = (struct identity){.node = self->id,
                            .listen = self->addr,
                            .replicas = plan->map->default_replicas,
                            .contacts_count = 1};
    memcpy(id->cluster, plan->map->cluster, sizeof(id->cluster));
    memcpy(id->secret, plan->secrets.secret, sizeof(id->secret));
    str_copy(id->name, sizeof(id->name), self->name);
    if (listen != NULL && setup_listen(listen, id, p) < 0)
        return -1;
    id->contacts[0] = (struct identity_contact){id->node, id->listen};
    return setup_random(id->join_id, sizeof(id->join_id), p);
}

/* A disk whose copy cannot be read may be of a later recovery, which must not pass for the newer one. */
static uint64_t newest_history(const struct rescue_plan *plan, const struct rescue_scan *scan)
{
    uint64_t newest = plan->secrets.history;

    for (uint32_t i = 0; i < scan->count; i++) {
        const uint64_t history = scan->disks[i].stamp >> KEEP_REVISION_BITS << 32;
        newest = history_is_newer(history, newest) ? history : newest;
    }
    return newest;
}

/* A scanned disk that is ahead of the copy has been accounted for, so the cluster must take it. */
static uint64_t newest_stamp(const struct rescue_plan *plan)
{
    uint64_t newest = plan->source->stamp;

    for (uint32_t i = 0; i < plan->map->osds_count; i++) {
        if (plan->disks[i] != NULL && plan->disks[i]->stamp > newest)
            newest = plan->disks[i]->stamp;
    }
    return newest;
}

/* A CA rotation would wait for the other nodes, which cannot join during one. So it is cancelled, or finished
 * if secrets may have been sealed with the next key. */
static void end_rotation(const struct map *map, struct keys *keys, struct map_setting *setting)
{
    struct authority_state s;

    if (!authority_get(map, &s) || s.step == AUTHORITY_SETTLED)
        return;
    str_copy(setting->name, sizeof(setting->name), AUTHORITY_SETTING);
    if (s.step < AUTHORITY_USE) {
        keys_drop_next(keys);
        authority_put(AUTHORITY_SETTLED, "-", keys->overlap_s, setting->value);
    } else {
        keys_follow(keys, KEYS_ONLY, s.print);
        authority_put(AUTHORITY_SETTLED, s.print, s.seconds, setting->value);
    }
}

int founding_prepare(struct founding *f, const struct rescue_plan *plan,
                     const struct rescue_scan *scan, const char *listen, struct problem *p)
{
    const struct map_node *self = find_self(plan, scan);
    struct rebuild *r = &f->rebuild;
    uint32_t random;

    if (self == NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "none of the cluster's disks on this host is named");
        problem_why(p, "this host takes the place of the node that had them");
        problem_action(p, "name this host's disks themselves, not their scan file");
        return -1;
    }
    if (make_identity(&f->id, plan, self, listen, p) < 0 ||
        setup_random(f->seed, sizeof(f->seed), p) < 0 ||
        setup_random(&random, sizeof(random), p) < 0)
        return -1;
    f->history = history_next(newest_history(plan, scan), random);
    f->keys = plan->secrets.keys;
    end_rotation(plan->map, &f->keys, &r->setting);
    r->map = plan->map;
    r->is_present = plan->is_present;
    r->layers = plan->layers;
    r->layers_count = plan->layers_count;
    r->generation = (uint32_t)(f->history >> 32);
    r->origin = newest_stamp(plan);
    r->time_ms = (uint64_t)time(NULL) * 1000;
    r->node = self->id;
    host_key_fingerprint(f->seed, r->key);
    r->addr = f->id.listen;
    memcpy(r->join_id, f->id.join_id, sizeof(r->join_id));
    if (meta_rebuild(r, &f->state, &f->state_len) < 0)
        return problem_set(p, PROBLEM_FAILED, "no_memory", "there is not enough memory");
    return 0;
}

static int write_failed(const char *dir, int error, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "not_recovered", "cannot write the recovered state to %.200s",
                dir);
    problem_why(p, "%s",
                error == -EEXIST ? "an earlier attempt was interrupted there" : strerror(-error));
    problem_action(p, "move that directory aside, and repeat the command");
    return -1;
}

static int write_state(const struct founding *f, const char *dir)
{
    char raft[NODEDIR_PATH_MAX];
    struct loop *loop;
    int result = loop_create(&loop, LOOP_AUTO, 64);

    if (result < 0)
        return result;
    nodedir_path(dir, "raft", raft, sizeof(raft));
    result =
        raft_seed(loop, raft, f->id.node, REBUILD_INDEX, (struct slice){f->state, f->state_len});
    loop_destroy(loop);
    return result;
}

static int link_disk(const char *dir, const struct scan_disk *d)
{
    char name[24], link[NODEDIR_PATH_MAX];
    char *real = realpath(d->path, NULL);

    if (real == NULL)
        return -errno;
    snprintf(name, sizeof(name), "osd/%u", d->osd);
    nodedir_path(dir, name, link, sizeof(link));
    const int result = symlink(real, link) == 0 ? nodedir_sync_name(link) : -errno;
    free(real);
    return result;
}

int founding_write(const struct founding *f, const struct rescue_plan *plan, const char *dir,
                   struct problem *p)
{
    if (nodedir_create(dir, p) < 0 || nodedir_lock(dir, p) < 0)
        return -1;
    int result = write_state(f, dir);
    for (uint32_t i = 0; i < plan->map->osds_count && result == 0; i++) {
        const struct scan_disk *d = plan->disks[i];
        if (d != NULL && d->path != NULL && plan->map->osds[i].node == f->id.node)
            result = link_disk(dir, d);
    }
    if (result < 0)
        return write_failed(dir, result, p);
    if (nodedir_write_keys(dir, &f->keys, p) < 0 ||
        keyring_found(dir, f->id.node, f->seed, map_keys_are_enforced(plan->map), p) < 0 ||
        history_write(dir, f->history, HISTORY_CURRENT, p) < 0)
        return -1;
    return nodedir_write_identity(dir, &f->id, p);
}
