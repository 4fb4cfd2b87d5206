/*
 * Any voter may become the leader, and then runs the backups. So each voter tries each backup target
 * whenever its trial is due (meta/map/map_backup_trial.h), with one `skerry backup try` process per
 * target. That process records its result in the cluster's state.
 */

#include "node/internal.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/map/map_backup_trial.h"

enum { RETRY_S_MAX = 60 };

/* The targets, as the control loop has seen them. */
struct targets_seen {
    struct node *node;
    uint32_t count;
    struct target_seen {
        uint32_t id;
        char name[MAP_BACKUP_NAME_SIZE];
        bool is_due;
    } targets[MAP_BACKUP_TARGETS_MAX];
};

static bool is_voter_with_leader(struct node *n)
{
    struct raft_core_status raft;

    meta_group(n->meta, &raft);
    for (uint32_t i = 0; i < raft.members_count; i++) {
        if (raft.members[i].id == n->identity.node)
            return raft.members[i].role == RAFT_CORE_VOTER && raft.leader != 0;
    }
    return false;
}

/* Main waits meanwhile. */
static int look_on_control(void *arg)
{
    struct targets_seen *s = arg;
    struct node *n = s->node;
    const struct map *m = meta_map(n->meta);
    const uint64_t now_ms = loop_wall_ms(n->control.loop);

    for (; m != NULL && s->count < m->backup_targets_count && s->count < MAP_BACKUP_TARGETS_MAX;
         s->count++) {
        const struct map_backup_target *t = &m->backup_targets[s->count];
        struct target_seen *out = &s->targets[s->count];
        out->id = t->id;
        str_copy(out->name, sizeof(out->name), t->name);
        out->is_due =
            map_backup_trial_is_due(m, t, n->identity.node, now_ms) && is_voter_with_leader(n);
    }
    return 0;
}

static bool has_target(const struct targets_seen *s, uint32_t id)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->targets[i].id == id)
            return true;
    }
    return false;
}

/* The runner that the target has had before, or else a free one. */
static struct runner *runner_of(struct node *n, uint32_t target)
{
    struct runner *unused = NULL;

    for (struct runner *r = n->trials; r < n->trials + MAP_BACKUP_TARGETS_MAX; r++) {
        if (r->subject == target)
            return r;
        unused = r->subject == 0 ? r : unused;
    }
    check(unused != NULL);
    return unused;
}

static void start(struct node *n, const struct target_seen *t)
{
    const char *const words[] = {"skerry", "--dir", n->conf.dir, "--admin", n->conf.admin,
                                 "backup", "try",   t->name,     NULL};
    struct runner *r = runner_of(n, t->id);
    const struct runner_rest *rest = runner_rest_of(r, t->id);

    if (r->child.pid != 0 || (rest != NULL && rest->end_s > runner_now_s()))
        return;
    const int result = runner_start(r, t->id, t->name, words);
    if (result == 0)
        return;
    log_warn("node", "cannot start the trial of backup target %s: %s", t->name, strerror(-result));
    runner_rest(r, RETRY_S_MAX);
}

/* A trial that is no longer due still runs to its end, so that it deletes its scratch files. */
static void reap(struct runner *r, const struct targets_seen *s)
{
    int code = 0;

    if (runner_has_ended(r, &code) && code != 0) {
        log_warn("node", "the trial of backup target %s has no result yet code=%d", r->name, code);
        runner_rest(r, RETRY_S_MAX);
    }
    if (r->subject != 0 && !has_target(s, r->subject)) {
        runner_stop(r);
        memset(r, 0, sizeof(*r));
    }
}

bool node_trials_step(struct node *n)
{
    struct targets_seen s = {.node = n};

    node_thread_call(&n->control, look_on_control, &s);
    if (n->trials == NULL && s.count > 0)
        n->trials = mem_zalloc(MAP_BACKUP_TARGETS_MAX * sizeof(*n->trials));
    for (uint32_t i = 0; n->trials != NULL && i < MAP_BACKUP_TARGETS_MAX; i++)
        reap(&n->trials[i], &s);
    for (uint32_t i = 0; i < s.count; i++) {
        if (s.targets[i].is_due)
            start(n, &s.targets[i]);
    }
    return s.count > 0;
}

/* A user waits for the trials of a new or changed target. SIGHUP only ends main's wait. */
void node_trials_see_map(struct node *n, const struct map *m)
{
    uint32_t untried = 0;

    for (uint32_t i = 0; i < m->backup_targets_count; i++)
        untried += map_backup_trial_is_due(m, &m->backup_targets[i], n->identity.node, 0);
    if (untried > n->targets_untried)
        kill(getpid(), SIGHUP);
    n->targets_untried = untried;
}

void node_trials_close(struct node *n)
{
    for (uint32_t i = 0; n->trials != NULL && i < MAP_BACKUP_TARGETS_MAX; i++)
        runner_stop(&n->trials[i]);
    free(n->trials);
    n->trials = NULL;
}
