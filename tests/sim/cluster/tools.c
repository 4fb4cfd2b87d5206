#include "tests/sim/cluster/tools.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "transfer/image_io.h"
#include "tests/sim/run.h"
#include "tests/sim/cluster/tools_api.h"

enum { SNAPSHOT_S = 30, NOTE_DEN = 3, PAUSE_DEN = 20, PAUSE_MS_MAX = 4000 };

struct tool {
    struct run *run;
    struct sim_host *host;
    struct loop
        *waker; /* on another host: the command must not run within a turn of its own loop */
    struct task resume;
    pthread_t thread;
    sem_t may_run, has_run;
    bool runs, has_ended, is_killed, is_restless;

    int (*command)(struct cli *c, struct problem *p);
    struct cli words;
    struct problem problem;
    struct image_io *io;
    struct client_snapshot snapshot;
    char snapshot_name[META_NAME_MAX], snapshot_of[MAP_SUBJECT_MAX];
};

/* ---- Taking turns ---- */

static struct tool *running;

static void await_turn(sem_t *turn)
{
    while (sem_wait(turn) != 0)
        check(errno == EINTR);
}

static void *tool_main(void *arg)
{
    struct tool *t = arg;

    await_turn(&t->may_run);
    if (t->command(&t->words, &t->problem) == 0)
        t->problem.message[0] = '\0';
    t->has_ended = true;
    sem_post(&t->has_run);
    return NULL;
}

/* Until it waits again, or has ended. */
static void tool_resume(struct task *task)
{
    struct tool *t = container_of(task, struct tool, resume);

    running = t;
    sem_post(&t->may_run);
    await_turn(&t->has_run);
    running = NULL;
    if (!t->has_ended)
        return;
    pthread_join(t->thread, NULL);
    task_cancel(&t->resume);
    t->runs = false;
    t->io = NULL;
    run_note(t->run,
             t->problem.message[0] != '\0' ? t->problem.message : "a command has ended well",
             t->is_killed, 0);
}

/* ---- In place of the program's own ---- */

#define INSTEAD_OF(name) __asm__("__wrap_" #name)

int tool_loop_create(struct loop **out, enum loop_kind kind, uint32_t entries)
    INSTEAD_OF(loop_create);
void tool_loop_run(struct loop *l) INSTEAD_OF(loop_run);
void tool_loop_stop(struct loop *l) INSTEAD_OF(loop_stop);
void tool_interrupt_catch(void) INSTEAD_OF(interrupt_catch);
bool tool_interrupt_has_come(void) INSTEAD_OF(interrupt_has_come);
int tool_cluster_dir(const struct target *c, char *dst, struct problem *p) INSTEAD_OF(cluster_dir);
int tool_cluster_open(struct cluster_way *c, struct loop *loop, const char *dir, struct problem *p)
    INSTEAD_OF(cluster_open);
int tool_api(const struct target *c, const char *method, const char *path, json_t *body,
             json_t **reply, struct problem *p) INSTEAD_OF(api_request);
int tool_clients_of(const struct target *c, const char *image, json_t **out, struct problem *p)
    INSTEAD_OF(api_clients_of);
bool tool_print_json(const struct cli *c, const json_t *object) INSTEAD_OF(cli_print_json);

bool tool_note_is_due(struct image_io *io) INSTEAD_OF(image_io_note_is_due);
bool real_note_is_due(struct image_io *io) __asm__("__real_image_io_note_is_due");

static struct tool *tools[5];

int tool_loop_create(struct loop **out, enum loop_kind kind, uint32_t entries)
{
    (void)kind, (void)entries;
    *out = sim_loop_create(running->host);
    return 0;
}

/* A process that was killed has a dead loop, and does nothing more. But it has memory to give back here: so all
 * that it waits for fails at once. */
void tool_loop_run(struct loop *l)
{
    struct tool *t = running;

    (void)l;
    if (!t->is_killed) {
        sem_post(&t->has_run);
        await_turn(&t->may_run);
    }
    if (!t->is_killed)
        return;
    t->io->is_woken = true;
    t->io->call.done = NULL;
    t->io->call.result.code = -ETIMEDOUT;
    t->io->snapshot.done = NULL;
    t->io->snapshot.result = -ETIMEDOUT;
    t->io->steps_awaited = 0;
}

void tool_loop_stop(struct loop *l)
{
    for (uint32_t i = 0; i < COUNT_OF(tools); i++) {
        struct tool *t = tools[i];
        if (t != NULL && t->io != NULL && t->io->loop == l) {
            loop_wake(t->waker, &t->resume);
            return;
        }
    }
    never("only commands stop their loops");
}

void tool_interrupt_catch(void)
{
}

bool tool_interrupt_has_come(void)
{
    return running->is_killed;
}

int tool_cluster_dir(const struct target *c, char *dst, struct problem *p)
{
    (void)c, (void)p;
    dst[0] = '\0';
    return 0;
}

int tool_cluster_open(struct cluster_way *c, struct loop *loop, const char *dir, struct problem *p)
{
    (void)dir, (void)p;
    running->io = container_of(c, struct image_io, way);
    cluster_open_client(&running->run->cluster, loop, 0, &c->net);
    return 0;
}

static void on_snapshot(struct client_snapshot *s)
{
    struct tool *t = container_of(s, struct tool, snapshot);

    s->done = NULL;
    loop_wake(t->waker, &t->resume);
}

static int take_snapshot(struct tool *t, const json_t *body, struct problem *p)
{
    snprintf(t->snapshot_name, sizeof(t->snapshot_name), "%s", cli_text_of(body, "name"));
    snprintf(t->snapshot_of, sizeof(t->snapshot_of), "%s",
             json_string_value(json_array_get(json_object_get(body, "images"), 0)));
    t->snapshot = (struct client_snapshot){
        .name = t->snapshot_name,
        .images = t->snapshot_of,
        .deadline_ns = loop_now(t->io->loop) + SNAPSHOT_S * NS_PER_S,
        .done = on_snapshot,
    };
    client_snapshot_start(t->io->way.net.client, &t->snapshot);
    while (t->snapshot.done != NULL && !t->is_killed)
        tool_loop_run(t->io->loop);
    if (t->snapshot.done == NULL && t->snapshot.result == 0)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "no_snapshot", "no snapshot: %s", t->snapshot.message);
}

int tool_api(const struct target *c, const char *method, const char *path, json_t *body,
             json_t **reply, struct problem *p)
{
    const struct map *map = client_map(running->io->way.net.client);

    (void)c;
    *reply = NULL;
    if (strncmp(path, "images", strlen("images")) == 0 ||
        strncmp(path, "snapshots", strlen("snapshots")) == 0) {
        const int result =
            strcmp(method, "POST") == 0 && strcmp(path, "snapshots") == 0
                ? take_snapshot(running, body, p)
                : tools_api_images(running->io, running->run->pool, method, path, body, reply, p);
        json_decref(body);
        return result;
    }
    *reply = json_array();
    for (uint32_t i = 0; strcmp(path, "osds") == 0 && i < map->osds_count; i++)
        json_array_append_new(*reply, json_pack("{s:i}", "id", (int)map->osds[i].id));
    return 0;
}

int tool_clients_of(const struct target *c, const char *image, json_t **out, struct problem *p)
{
    (void)c, (void)image, (void)p;
    *out = json_array();
    return 0;
}

bool tool_print_json(const struct cli *c, const json_t *object)
{
    (void)c, (void)object;
    return true;
}

bool tool_note_is_due(struct image_io *io)
{
    if (!running->is_restless)
        return real_note_is_due(io);
    if (loop_random_u64(io->loop) % PAUSE_DEN == 0)
        tool_pause(running, loop_random_u64(io->loop) % PAUSE_MS_MAX * NS_PER_MS);
    return loop_random_u64(io->loop) % NOTE_DEN == 0;
}

/* ---- Its life ---- */

struct tool *tool_create(struct run *r, uint32_t host_number)
{
    struct tool *t = mem_zalloc(sizeof(*t));
    uint32_t place = 0;

    while (place < COUNT_OF(tools) && tools[place] != NULL)
        place++;
    check(place < COUNT_OF(tools));
    tools[place] = t;
    t->run = r;
    t->host = sim_host_create(r->sim, host_number);
    t->waker = sim_loop_create(sim_host_create(r->sim, host_number + 1));
    task_init(&t->resume, tool_resume);
    sem_init(&t->may_run, 0, 0);
    sem_init(&t->has_run, 0, 0);
    return t;
}

void tool_free(struct tool *t)
{
    if (t == NULL)
        return;
    tool_kill(t, false);
    loop_destroy(t->waker);
    sem_destroy(&t->may_run);
    sem_destroy(&t->has_run);
    for (uint32_t i = 0; i < COUNT_OF(tools); i++)
        tools[i] = tools[i] == t ? NULL : tools[i];
    free(t);
}

void tool_set_restless(struct tool *t, bool is_restless)
{
    t->is_restless = is_restless;
}

void tool_start(struct tool *t, int (*command)(struct cli *c, struct problem *p),
                const struct cli *words)
{
    check(!t->runs);
    t->command = command;
    t->words = *words;
    t->words.json = true;
    t->problem = (struct problem){0};
    t->runs = true;
    t->has_ended = t->is_killed = false;
    const int error = pthread_create(&t->thread, NULL, tool_main, t);
    check(error == 0);
    tool_resume(&t->resume);
}

bool tool_runs(const struct tool *t)
{
    return t->runs;
}

void tool_kill(struct tool *t, bool power_loss)
{
    if (!t->runs)
        return;
    sim_host_crash(t->host, power_loss);
    t->is_killed = true;
    tool_resume(&t->resume);
    check(!t->runs);
}

void tool_pause(struct tool *t, uint64_t ns)
{
    sim_host_pause(t->host, ns);
}
