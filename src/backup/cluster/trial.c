/*
 * Decides when a worker tries its target (backup/repo/trial.h), which flaws stop the job, and records
 * the result in the cluster's state.
 *
 * Each voter tries each target by itself (node/backup_trials.c). A job tries it as well where it must
 * not go on without the result: before it creates a repository, and before a run that has no good
 * trial on this node to rely on.
 */

#include "backup/repo/trial.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/cluster/worker.h"
#include "base/pool.h"

#define FLAW(name) (1u << BACKUP_FLAW_##name)

/* With these, points could not be restored, or would lack the lock that was asked for. */
#define STOP_A_RUN (FLAW(LIST) | FLAW(READ) | FLAW(READ_RANGE) | FLAW(LOCK))
/* These errors need no further words, and have codes of their own. */
#define SPEAK_FOR_THEMSELVES (FLAW(UNREACHABLE) | FLAW(NO_REPOSITORY) | FLAW(FULL))
#define STOP_A_CREATION      (STOP_A_RUN | SPEAK_FOR_THEMSELVES | FLAW(OWN_BUCKET) | FLAW(WRITE))
/* A trial that has found only these has got as far as the lock, and has left no scratch file. */
#define APART_FROM_LOCKS (FLAW(OWN_BUCKET) | FLAW(READ_VERSION) | FLAW(READ_MISSING))

static uint32_t own_node(const struct worker *w)
{
    return w->io.way.id.node;
}

/* Rows hold ASCII. */
static void describe_error(const struct problem *error, char dst[MAP_BACKUP_MESSAGE_SIZE])
{
    snprintf(dst, MAP_BACKUP_MESSAGE_SIZE, "%.230s%s%.160s", error->message,
             error->why[0] != '\0' ? ": " : "", error->why);
    for (char *c = dst; *c != '\0'; c++)
        *c = (char)(*c >= ' ' && *c <= '~' ? *c : '?');
}

/* If the target was changed meanwhile, the result is dropped, and another trial is due. */
static int record(struct worker *w, const struct backup_trial *trial, bool with_lock,
                  struct problem *p)
{
    char message[MAP_BACKUP_MESSAGE_SIZE] = "";

    if (trial->flaws != 0)
        describe_error(&trial->errors[__builtin_ctz(trial->flaws)], message);
    const struct meta_command command = {
        .kind = META_BACKUP_TRIED,
        .backup_tried = {w->job.target, own_node(w), w->sealed, trial->flaws, with_lock, message}};
    return worker_command(w, command, p) == 0 || w->io.call.result.code == -ESTALE ? 0 : -1;
}

static int refuse(const struct worker *w, const struct backup_trial *trial, enum backup_flaw flaw,
                  struct problem *p)
{
    char why[MAP_BACKUP_MESSAGE_SIZE];

    if ((SPEAK_FOR_THEMSELVES & 1u << flaw) != 0) {
        *p = trial->errors[flaw];
        return -1;
    }
    describe_error(&trial->errors[flaw], why);
    backup_fail(p, BACKUP_REFUSED, "the target has failed its trial: the leader %s",
                backup_flaw_words[flaw].what);
    problem_why(p, "%s", why);
    problem_action(p, "it needs %s", backup_flaw_needs(flaw, w->target->url));
    if (flaw == BACKUP_FLAW_LIST) /* The first request also meets a wrong clock, region or key. */
        problem_action(p, "%.120s; it needs %s", trial->errors[flaw].action,
                       backup_flaw_needs(flaw, w->target->url));
    return -1;
}

/* Trying a lock takes seconds, so a flaw that has nothing to do with locks does not repeat that. */
static bool lock_has_passed(const struct worker *w)
{
    const struct map_backup_trial *last =
        map_backup_trial(worker_map(w), w->job.target, own_node(w));

    return last != NULL && last->flaws != 0 && (last->flaws & ~APART_FROM_LOCKS) == 0;
}

/* Fails if it finds one of the flaws in `stops`. */
static int try_target(struct worker *w, bool is_new, bool writes, uint32_t stops, struct problem *p)
{
    const struct backup_repo_config config = worker_repo_config(w);
    const bool with_lock = map_backup_target_locks(worker_map(w), w->job.target);
    struct backup_trial *trial = mem_zalloc(sizeof(*trial));
    char caller[24];

    snprintf(caller, sizeof(caller), "%u%s", own_node(w), w->job.id != 0 ? "-job" : "");
    trial->caller = caller;
    trial->is_new = is_new;
    trial->writes = writes;
    trial->locks = with_lock && !lock_has_passed(w);
    int result = backup_trial_run(&config, trial, p) < 0 ? -1 : record(w, trial, with_lock, p);
    if (result == 0 && (trial->flaws & stops) != 0)
        result = refuse(w, trial, (enum backup_flaw)__builtin_ctz(trial->flaws & stops), p);
    free(trial);
    return result;
}

int trial_before_creation(struct worker *w, struct problem *p)
{
    return try_target(w, true, true, STOP_A_CREATION, p);
}

/* A user who orders a run may just have cured a flaw, and is shown those that remain. */
int trial_before_run(struct worker *w, struct problem *p)
{
    const struct map *m = worker_map(w);
    const struct map_backup_trial *last = map_backup_trial(m, w->job.target, own_node(w));
    const uint32_t doubted = w->job.every_s == 0 ? UINT32_MAX : STOP_A_RUN | SPEAK_FOR_THEMSELVES;

    if ((last != NULL && (last->flaws & doubted) == 0) ||
        strcmp(backup_repo_owner(w->repo), w->owner) != 0)
        return 0;
    return try_target(w, false, true, STOP_A_RUN, p);
}

int trial_by_voter(struct worker *w, const struct problem *opening, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target(worker_map(w), w->job.target);

    if (opening == NULL)
        return try_target(w, false, !t->is_foreign, 0, p);
    struct backup_trial *trial = mem_zalloc(sizeof(*trial));
    trial->flaws = FLAW(UNREACHABLE);
    trial->errors[BACKUP_FLAW_UNREACHABLE] = *opening;
    const int result = record(w, trial, map_backup_target_locks(worker_map(w), w->job.target), p);
    free(trial);
    return result;
}
