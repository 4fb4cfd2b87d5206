#include "cli/offline/offline.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "host/history.h"
#include "host/nodedir.h"
#include "meta/command_codec.h"
#include "meta/level_replay.h"
#include "meta/pack.h"
#include "meta/state/state.h"

/* ---- Raft without the others ---- */

static int nowhere(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)arg, (void)peer, (void)out;
    return -ENOENT;
}

static void refuse(void *arg, struct rpc_request *req)
{
    (void)arg;
    rpc_reply_status(req, -EINVAL);
}

/* On a loop of its own, with a net that reaches nobody. */
static int stand_alone(struct raft_core_alone how, struct raft_core_status *was)
{
    struct net_config config = {.self = net_endpoint_make(NET_CONTROL, how.id),
                                .resolve = nowhere,
                                .handle = refuse,
                                .requests_max = 16,
                                .data_buffers = 8};

    int result = loop_create(&config.loop, LOOP_AUTO, 64);
    if (result < 0)
        return result;
    how.loop = config.loop;
    result = net_create(&config, &how.net);
    if (result == 0) {
        result = raft_core_stand_alone(&how, was);
        loop_halt(config.loop);
        net_destroy(how.net);
    }
    loop_destroy(config.loop);
    return result;
}

/* ---- A copy of the log, which may be changed ---- */

static int copy_file(int from_dir, int to_dir, const char *name)
{
    struct stat st = {0};
    int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    int to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int result = from < 0 || to < 0 || fstat(from, &st) < 0 ? -errno : 0;

    for (off_t left = result == 0 ? st.st_size : 0; left > 0 && result == 0;) {
        ssize_t n = sendfile(to, from, NULL, (size_t)left);
        result = n < 0 ? -errno : n == 0 ? -EIO : 0;
        left -= n;
    }
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    return result;
}

/* Files, and folders with files. */
static int copy_folder(int from, int to, int depth)
{
    DIR *dir = fdopendir(dup(from));
    const struct dirent *e;
    int result = 0;

    if (dir == NULL)
        return -errno;
    while (result == 0 && (e = readdir(dir)) != NULL) {
        if (e->d_name[0] == '.')
            continue;
        int inner = openat(from, e->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (inner < 0) {
            result = copy_file(from, to, e->d_name);
            continue;
        }
        result = depth == 0 || mkdirat(to, e->d_name, 0700) < 0 ? -EIO : 0;
        int copy = result == 0 ? openat(to, e->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
        result = copy >= 0 ? copy_folder(inner, copy, depth - 1) : -EIO;
        close(inner);
        if (copy >= 0)
            close(copy);
    }
    closedir(dir);
    return result;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

/* ---- The state ---- */

static void on_applied(void *arg, const uint8_t request_id[16], const struct meta_result *result)
{
    (void)arg, (void)request_id, (void)result;
}

struct offline_state {
    struct meta_state *state;
    struct raft_core_fsm fsm;
    const char *node_dir;
    uint64_t history; /* that the recovery begins, if any */
    int fatal;
    bool has_skipped;
    uint8_t entry[128];
};

static void on_fatal(void *arg, const char *what, int error)
{
    (void)what;
    ((struct offline_state *)arg)->fatal = error;
}

static void on_apply(void *arg, uint64_t index, struct slice entry, void **result)
{
    *result = NULL;
    meta_state_apply(((struct offline_state *)arg)->state, index, entry);
}

static int on_restore(void *arg, struct slice snapshot)
{
    return meta_state_restore(((struct offline_state *)arg)->state, snapshot);
}

static int state_open(struct offline_state *s)
{
    const struct meta_state_env env = {.applied = on_applied, .fatal = on_fatal, .arg = s};

    *s = (struct offline_state){.fsm = {.apply = on_apply, .restore = on_restore, .arg = s}};
    return meta_state_open(&env, &s->state);
}

static int map_of(struct meta_state *state, const struct map **out)
{
    struct pack rows;
    struct map *map;

    pack_init_growing(&rows);
    meta_state_rows_all(state, &rows);
    int result =
        map_build(NULL, (struct slice){rows.base, rows.len}, meta_state_revision(state), &map);
    pack_deinit(&rows);
    *out = result == 0 ? map : NULL;
    return result;
}

static int read_state(const char *node_dir, const char *copy, uint32_t node,
                      struct raft_core_status *was, const struct map **out)
{
    char raft[NODEDIR_PATH_MAX];
    struct offline_state s;

    nodedir_path(node_dir, "raft", raft, sizeof(raft));
    int from = open(raft, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int to = open(copy, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int result = from < 0 || to < 0 ? -errno : copy_folder(from, to, 1);
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    if (result < 0)
        return result;
    result = state_open(&s);
    if (result < 0)
        return result;
    result = stand_alone((struct raft_core_alone){.dir = copy, .id = node, .fsm = &s.fsm}, was);
    if (result == 0)
        result = s.fatal;
    if (result == 0 && out != NULL)
        result = map_of(s.state, out);
    meta_state_close(s.state);
    return result;
}

/* `out` may be NULL. */
static int read_copy(const char *node_dir, uint32_t node, struct raft_core_status *was,
                     const struct map **out)
{
    char copy[] = "/tmp/skerry-state-XXXXXX";
    int result = mkdtemp(copy) == NULL ? -errno : read_state(node_dir, copy, node, was, out);

    nftw(copy, remove_one, 8, FTW_DEPTH | FTW_PHYS);
    return result;
}

int offline_map(const char *node_dir, const struct map **out, struct problem *p)
{
    struct raft_core_status was;
    struct identity id;

    if (nodedir_read_identity(node_dir, &id, p) < 0)
        return -1;
    int result = read_copy(node_dir, id.node, &was, out);
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_state", "the cluster's state in %.200s cannot be read",
                node_dir);
    problem_why(p, "%s", strerror(-result));
    problem_action(p, "name the directory of another node with --dir");
    return -1;
}

/* ---- Going on alone ---- */

/* Before the node becomes the only voter, so that it never leads alone in the old history. */
static int begin_history(struct offline_state *s, uint32_t level)
{
    struct history_file old;
    struct problem p;
    uint32_t random;

    if (history_read(s->node_dir, &old, &p) < 0)
        return -EIO;
    if (level < META_LEVEL_HISTORY && old.history == HISTORY_FIRST)
        return 0;
    if (getentropy(&random, sizeof(random)) < 0)
        return -errno;
    s->history = history_next(old.history, random);
    return history_write(s->node_dir, s->history, HISTORY_RECOVERING, &p) < 0 ? -EIO : 0;
}

/* Nothing, if nodes of an older program may have to read it. */
static int skip_numbers(void *arg, struct slice *out)
{
    struct offline_state *s = arg;
    const struct meta_command command = {.kind = META_NUMBERS_SKIP};
    const struct map *map;
    struct pack p;

    pack_init(&p, s->entry, sizeof(s->entry));
    if (s->fatal == 0 && (s->fatal = map_of(s->state, &map)) == 0) {
        if (map->level >= meta_command_level(&command)) {
            s->has_skipped = true;
            pack_array(&p, 1);
            meta_command_encode(&p, &command);
        }
        s->fatal = begin_history(s, map->level);
        map_free(map);
    }
    check(!p.failed);
    *out = (struct slice){p.base, p.len};
    return s->fatal;
}

int offline_recover(const char *node_dir, uint32_t node, bool is_look, struct raft_core_status *was)
{
    struct offline_state s;
    char raft_dir[NODEDIR_PATH_MAX];
    struct problem p;
    const struct raft_core_alone how = {
        .dir = raft_dir, .id = node, .is_look = is_look, .fsm = &s.fsm, .entry = skip_numbers};

    int result = state_open(&s);
    if (result < 0)
        return result;
    s.node_dir = node_dir;
    nodedir_path(node_dir, "raft", raft_dir, sizeof(raft_dir));
    result = stand_alone(how, was);
    /* A log that has lost segments cannot be opened without changing it. */
    if (result == -EBADMSG && is_look && read_copy(node_dir, node, was, NULL) == 0)
        result = 0;
    meta_state_close(s.state);
    if (result == 0)
        result = s.fatal;
    if (result == 0 && s.history != HISTORY_NONE &&
        history_write(node_dir, s.history, HISTORY_CURRENT, &p) < 0)
        result = -EIO;
    return result < 0 ? result : s.has_skipped;
}
