/*
 * The real back ends' part of io/ident.h. The kernel names the user. Unless that settles it, a *job*
 * does what is slow on a thread: it searches for a socket that sock_diag has missed, and asks the
 * name service for the user's name and groups.
 */

#include "io/ident.h"

#include <errno.h>
#include <grp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/pool.h"
#include "io/os.h"
#include "io/route.h"
#include "io/tcp_owner.h"
#include "io/user_groups.h"
#include "io/whole_file.h"

enum {
    THREADS_MAX = 16, /* further jobs wait, so that a hung name service cannot pile up threads */
    OVERFLOW_UID = 65534,
    UID_MAP_MAX = 16 << 10,
    USER_ENTRY_MAX = 16 << 10,
    GROUP_ENTRY_MAX = 1 << 20, /* it lists all members */
};

struct ident_job {
    atomic_int holders; /* the caller, and the thread until it has written the result */
    bool is_started, needs_search;
    struct loop_addr from, to;
    struct ident result;
    size_t gids_count;
    uint32_t gids[USER_GROUPS_MAX]; /* of the peer's process; only a unix socket reveals them */
};

static atomic_int threads_count;

/* In a user namespace, the kernel reports every user from outside it as OVERFLOW_UID. */
static bool uid_is_ambiguous(uint32_t uid)
{
    char *map = NULL;
    size_t len;

    if (uid != OVERFLOW_UID)
        return false;
    const int error = whole_file_read("/proc/self/uid_map", UID_MAP_MAX, &map, &len);
    if (error != 0)
        return error != -ENOENT; /* a kernel without user namespaces has no such file */
    const bool maps_all = strstr(map, " 4294967295\n") != NULL;
    free(map);
    return !maps_all;
}

static struct ident ident_of_uid(uint32_t uid)
{
    if (uid_is_ambiguous(uid))
        return (struct ident){.kind = IDENT_USER, .uid = IDENT_NO_UID};
    return (struct ident){.kind = uid == 0 || uid == geteuid() ? IDENT_HOST : IDENT_USER,
                          .uid = uid};
}

static bool may_be_in_group(const struct ident *who)
{
    return who->kind == IDENT_USER && who->uid != IDENT_NO_UID;
}

/* ---- On the job's thread ---- */

static bool find_group(uint32_t *gid)
{
    char *text = mem_zalloc(GROUP_ENTRY_MAX);
    struct group entry, *found = NULL;

    if (getgrnam_r(IDENT_GROUP, &entry, text, GROUP_ENTRY_MAX, &found) == 0 && found != NULL)
        *gid = entry.gr_gid;
    free(text);
    return found != NULL;
}

static bool has_gid(const uint32_t *gids, size_t count, uint32_t gid)
{
    for (size_t i = 0; i < count; i++) {
        if (gids[i] == gid)
            return true;
    }
    return false;
}

static bool job_user_is_in_group(struct ident_job *job)
{
    uint32_t gid = 0;

    if (!find_group(&gid))
        return false;
    if (has_gid(job->gids, job->gids_count, gid))
        return true;
    const int count = user_groups_read(job->result.uid, job->gids);
    return count > 0 && has_gid(job->gids, (size_t)count, gid);
}

static void find_name(struct ident *who)
{
    char text[USER_ENTRY_MAX];
    struct passwd entry, *found = NULL;

    if (getpwuid_r(who->uid, &entry, text, sizeof(text), &found) == 0 && found != NULL &&
        strlen(entry.pw_name) < sizeof(who->name))
        memcpy(who->name, entry.pw_name, strlen(entry.pw_name) + 1);
}

static void job_release(struct ident_job *job)
{
    if (atomic_fetch_sub(&job->holders, 1) == 1)
        free(job);
}

static void *job_run(void *arg)
{
    struct ident_job *job = arg;
    uint32_t uid;

    if (job->needs_search && tcp_owner_search(&job->from, &job->to, &uid))
        job->result = ident_of_uid(uid);
    if (may_be_in_group(&job->result))
        find_name(&job->result);
    if (may_be_in_group(&job->result) && job_user_is_in_group(job))
        job->result.kind = IDENT_HOST;
    atomic_fetch_sub(&threads_count, 1);
    job_release(job);
    return NULL;
}

/* ---- On the caller's loop ---- */

static struct ident_job *job_new(struct ident_lookup *q)
{
    q->job = mem_zalloc(sizeof(*q->job));
    atomic_init(&q->job->holders, 1);
    q->job->result = q->result;
    return q->job;
}

static void job_try_start(struct ident_job *job)
{
    pthread_t thread;

    atomic_store(&job->holders, 2);
    job->is_started = atomic_fetch_add(&threads_count, 1) < THREADS_MAX &&
                      pthread_create(&thread, NULL, job_run, job) == 0;
    if (job->is_started) {
        pthread_detach(thread);
    } else {
        atomic_fetch_sub(&threads_count, 1);
        atomic_store(&job->holders, 1);
    }
}

bool ident_poll(struct ident_lookup *q)
{
    if (q->job == NULL)
        return true;
    if (!q->job->is_started)
        job_try_start(q->job);
    if (!q->job->is_started || atomic_load(&q->job->holders) > 1)
        return false;
    q->result = q->job->result;
    ident_cancel(q);
    return true;
}

void ident_cancel(struct ident_lookup *q)
{
    if (q->job != NULL)
        job_release(q->job);
    q->job = NULL;
}

static bool is_own_address(const struct loop_addr *from, const struct loop_addr *to)
{
    return loop_addr_is_loopback(from) || memcmp(from->ip, to->ip, sizeof(to->ip)) == 0 ||
           route_may_be_local(from);
}

void os_ident_tcp(struct ident_lookup *q, struct loop *l, const struct loop_addr *from,
                  const struct loop_addr *to)
{
    uint32_t uid;

    (void)l;
    if (tcp_owner_find(from, to, &uid)) {
        q->result = ident_of_uid(uid);
        if (may_be_in_group(&q->result))
            job_new(q);
    } else if (is_own_address(from, to)) {
        struct ident_job *job = job_new(q);
        job->needs_search = true;
        job->from = *from;
        job->to = *to;
    } else {
        q->result = (struct ident){.kind = IDENT_REMOTE};
    }
}

void os_ident_unix(struct ident_lookup *q, const struct loop_conn *c)
{
    const int fd = ((const struct os_conn *)c)->fd;
    struct ucred peer;
    socklen_t size = sizeof(peer);

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0)
        return;
    q->result = ident_of_uid(peer.uid);
    if (!may_be_in_group(&q->result))
        return;
    struct ident_job *job = job_new(q);
    job->gids[job->gids_count++] = peer.gid;
    size = sizeof(job->gids) - sizeof(job->gids[0]);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, job->gids + 1, &size) == 0)
        job->gids_count += size / sizeof(job->gids[0]);
}
