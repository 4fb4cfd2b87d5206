#include "admin/jobs/job.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"
#include "meta/record_kind.h"

#define X(name) &job_kind_##name,
const struct job_kind *const job_kinds[JOB_KINDS] = {JOB_KIND_LIST(X)};
#undef X

const struct job_kind *job_kind_find(const char *name)
{
    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        if (strcmp(job_kinds[k]->name, name) == 0)
            return job_kinds[k];
    }
    return NULL;
}

void job_kind_visit(const struct job_kind *kind, const struct job_view *view,
                    void (*visit)(void *arg, const struct job *job), void *arg)
{
    struct job_list list = {
        .kind = kind, .visit = visit, .arg = arg, .paused_ms = job_kind_paused_ms(kind, view->map)};

    kind->list(view, &list);
    if (list.count > 0 || list.paused_ms == 0 || kind->paused_text == NULL)
        return;
    struct job placeholder = job_make(&list, UINT32_MAX, kind->name);
    placeholder.is_idle = true;
    job_add(&list, &placeholder, "%s", kind->paused_text);
}

/* ---- Pauses and states ---- */

bool job_kind_owns_pause(const struct job_kind *kind)
{
    return kind->pause != NULL && strcmp(kind->pause, kind->name) == 0;
}

void job_kind_pause_setting(const struct job_kind *kind, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, PAUSE_SETTING_PREFIX "%s", kind->pause);
}

uint64_t job_kind_paused_ms(const struct job_kind *kind, const struct map *m)
{
    char name[META_NAME_MAX];
    uint64_t since_ms;

    if (kind->pause == NULL)
        return 0;
    job_kind_pause_setting(kind, name);
    const struct map_setting *pause = map_setting(m, name);
    return pause != NULL && str_to_u64(pause->value, &since_ms) ? since_ms : 0;
}

enum job_state job_state(const struct job *job, bool is_stalled)
{
    if (job->paused_ms != 0)
        return JOB_PAUSED;
    if (is_stalled)
        return JOB_STALLED;
    if (job->obstacle != NULL)
        return JOB_HELD_UP;
    if (job->is_idle)
        return JOB_IDLE;
    return job->is_queued ? JOB_QUEUED : JOB_RUNNING;
}

const char *job_state_name(enum job_state state)
{
    static const char *const names[JOB_STATES] = {
        [JOB_RUNNING] = "running", [JOB_QUEUED] = "queued", [JOB_HELD_UP] = "held_up",
        [JOB_STALLED] = "stalled", [JOB_PAUSED] = "paused", [JOB_IDLE] = "idle"};

    return names[state];
}

/* ---- For kinds ---- */

struct job job_make(const struct job_list *list, uint32_t id, const char *name)
{
    return (struct job){.kind = list->kind,
                        .id = id,
                        .name = name,
                        .percent = JOB_PERCENT_UNKNOWN,
                        .eta_s = JOB_ETA_UNKNOWN,
                        .paused_ms = list->paused_ms};
}

void job_add_described(struct job_list *list, const struct job *job)
{
    list->count += !job->is_over;
    list->visit(list->arg, job);
}

void job_add(struct job_list *list, struct job *job, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(job->text, sizeof(job->text), format, args);
    va_end(args);
    const size_t len = strlen(job->text);
    if (job->obstacle != NULL)
        snprintf(job->text + len, sizeof(job->text) - len, "; waiting: %s", job->obstacle);
    job_add_described(list, job);
}

bool job_view_has_obstacle(const struct job_view *view, enum obstacle_cause cause, uint32_t subject)
{
    const struct obstacle wanted = {subject, (uint8_t)cause};

    for (uint32_t i = 0; view->probes != NULL && i < view->probes->reports_count; i++) {
        if (obstacles_has(&view->probes->reports[i]->obstacles, wanted))
            return true;
    }
    return false;
}

const char **job_pool_obstacles(const struct map *m)
{
    const char **obstacles = mem_zalloc((m->pools_count + (size_t)1) * sizeof(*obstacles));

    for (uint32_t i = 0; i < m->pools_count; i++) {
        if (!map_pool_is_served(m, m->pools[i].id))
            obstacles[i] = "placement groups of its pool are blocked";
    }
    return obstacles;
}
