#include "tests/sim/jobs.h"

#include <signal.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SEED_LIMIT_S = 600 }; /* of CPU time: one that spins is killed, and counts as dead */
enum { REAP_EVERY_MS = 50 };

/* Shared by the processes: which job is next, and where each of them is. */
struct board {
    atomic_uint next;
    struct place {
        uint32_t job;
        uint64_t seed; /* of the job, counted from 0 */
        bool busy;
        bool gave_way;                   /* it has ended on purpose, and the next process goes on */
        struct job_result result, again; /* what is known, should it die */
    } places[64];
};

struct jobs {
    const struct job *jobs;
    uint32_t count;
    struct board *board;
    int pipe[2]; /* of packets, so that results do not mix */
};

/* ---- Seeds of a job ---- */

static uint64_t job_count(const struct job *job)
{
    return job->count + (job->first != 0);
}

static uint64_t job_seed(const struct job *job, uint64_t number)
{
    if (job->first == 0)
        return job->from + number;
    if (number == 0)
        return job->first;
    const uint64_t seed = job->from + number - 1;
    return seed +
           (job->from <= job->first && job->first <= seed); /* the first does not run twice */
}

/* ---- In a child ---- */

/* With a trace comes the story of the register that failed: the seed runs again, and is watched. */
static void tell_story(const struct job *job, uint64_t seed, const struct run_result *result)
{
    struct run_options watched = *job->options;
    struct run_result again;

    if (!job->options->trace || result->bad_register == REGISTERS ||
        job->options->story != REGISTERS)
        return;
    watched.trace = false;
    watched.story = result->bad_register;
    run_seed(&watched, seed, &again);
}

/* CPU time, so that a busy machine fails no seed. 0 lifts the limit. */
static void limit_cpu_time(time_t seconds)
{
    setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = seconds}, NULL);
}

static bool job_run_seed(struct jobs *js, struct place *place)
{
    const struct job *job = &js->jobs[place->job];
    struct job_result *result = &place->result;

    memset(result, 0, sizeof(*result));
    result->job = place->job;
    limit_cpu_time(SEED_LIMIT_S);
    run_seed(job->options, job_seed(job, place->seed), &result->run);
    if (job->twice) {
        run_seed(job->options, job_seed(job, place->seed), &place->again.run);
        result->diverged = place->again.run.hash != result->run.hash;
    }
    tell_story(job, job_seed(job, place->seed), &result->run);
    limit_cpu_time(0);
    if (write(js->pipe[1], result, sizeof(*result)) != sizeof(*result))
        _exit(3);
    return result->run.held;
}

static void child_run(struct jobs *js, struct place *place)
{
    close(js->pipe[0]);
    for (;;) {
        if (!place->busy) {
            place->job = atomic_fetch_add(&js->board->next, 1);
            place->seed = 0;
            if (place->job >= js->count)
                exit(0);
            place->busy = true;
        }
        const struct job *job = &js->jobs[place->job];
        while (place->seed < job_count(job)) {
            bool held = job_run_seed(js, place);
            place->seed = !held && job->until_caught ? job_count(job) : place->seed + 1;
            /* A failed seed may leave memory behind, which would count against the next ones. */
            place->gave_way = !held;
            if (place->gave_way) {
                fflush(NULL);
                _exit(0);
            }
        }
        place->busy = false;
    }
}

static pid_t child_start(struct jobs *js, uint32_t number)
{
    fflush(stdout);
    fflush(stderr);
    pid_t pid = fork();
    check(pid >= 0);
    if (pid == 0)
        child_run(js, &js->board->places[number]);
    return pid;
}

/* ---- In the parent ---- */

/* The child is gone in the middle of a seed: that seed failed, and the job goes on behind it. */
static void child_died(struct jobs *js, uint32_t number, int status, struct job_result *result)
{
    struct place *place = &js->board->places[number];
    const struct job *job = &js->jobs[place->job];

    *result = place->result;
    result->job = place->job;
    result->died = true;
    result->run.held = false;
    result->run.seed = job_seed(job, place->seed);
    snprintf(result->run.why, sizeof(result->run.why), "the process died, %s %d",
             WIFSIGNALED(status) ? "signal" : "exit",
             WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    place->seed = job->until_caught ? job_count(job) : place->seed + 1;
}

static void read_results(struct jobs *js, void (*each)(void *arg, const struct job_result *result),
                         void *arg)
{
    struct job_result result;

    while (recv(js->pipe[0], &result, sizeof(result), MSG_DONTWAIT) == sizeof(result))
        each(arg, &result);
}

/* A child that ends before the work is done is replaced at once, so that no CPU stays idle. */
void jobs_run(const struct job *jobs, uint32_t count, uint32_t processes,
              void (*each)(void *arg, const struct job_result *result), void *arg)
{
    struct jobs js = {.jobs = jobs, .count = count};
    pid_t pids[COUNT_OF(js.board->places)];
    struct job_result result;

    if (processes > COUNT_OF(js.board->places))
        processes = COUNT_OF(js.board->places);
    js.board =
        mmap(NULL, sizeof(*js.board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    check(js.board != MAP_FAILED);
    check(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, js.pipe) == 0);
    for (uint32_t i = 0; i < processes; i++)
        pids[i] = child_start(&js, i);
    for (uint32_t running = processes; running > 0;) {
        poll(&(struct pollfd){.fd = js.pipe[0], .events = POLLIN}, 1, REAP_EVERY_MS);
        read_results(&js, each, arg);
        for (uint32_t i = 0; i < processes; i++) {
            int status;
            if (pids[i] == 0 || waitpid(pids[i], &status, WNOHANG) != pids[i])
                continue;
            read_results(&js, each, arg);
            struct place *place = &js.board->places[i];
            if (place->busy && !place->gave_way) {
                child_died(&js, i, status, &result);
                each(arg, &result);
            }
            place->gave_way = false;
            pids[i] = place->busy ? child_start(&js, i) : 0;
            running -= !place->busy;
        }
    }
    close(js.pipe[0]);
    close(js.pipe[1]);
    munmap(js.board, sizeof(*js.board));
}
