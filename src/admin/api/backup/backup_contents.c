/*
 * Routes that list what a restore point holds, and find the points that hold a name. A target may
 * hang and a database may be damaged, so a child process reads them (backup/browse/query.h), and the
 * request polls for its end. The replies have the names of users' files, which no other route
 * shows, so only admins may ask.
 */

#include "admin/api/backup/backup.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "admin/internal.h"
#include "io/child.h"

enum {
    READERS_MAX = 4,
    READ_MS = 25000, /* the command line waits for 30 s */
    KILL_MS = 2000,
    POLL_MS = 10,
};

/* In the op's memory. If the node stops first, the child ends with it. */
struct reader {
    struct child child;
    int output; /* a file in memory */
    uint64_t deadline_ns;
};

static uint32_t count_readers(const struct admin *a)
{
    uint32_t count = 0;

    list_for_each (pos, &a->ops)
        count += container_of(pos, struct admin_op, link)->state == ADMIN_CHILD;
    return count;
}

static void poll_later(struct admin_op *op)
{
    struct loop *loop = op->admin->config.loop;

    op->state = ADMIN_CHILD;
    loop_timer_start(loop, &op->timer, loop_now(loop) + POLL_MS * NS_PER_MS);
}

static int start_child(struct admin_op *op, const char *query, struct problem *p)
{
    const struct admin_config *node = &op->admin->config;
    const char *const words[] = {"skerry", "--dir",  node->dir, "--admin",   node->unix_path, "-o",
                                 "json",   "backup", "read",    op->subject, query,           NULL};
    struct reader *r = admin_memory(op, sizeof(*r));

    r->deadline_ns = loop_now(node->loop) + READ_MS * NS_PER_MS;
    r->output = memfd_create("backup-read", MFD_CLOEXEC);
    const struct child_config config = {words, CHILD_SELF, .output = r->output,
                                        .ends_with_us = true};
    const int error = r->output < 0 ? -errno : child_start(&config, &r->child);
    if (error == 0)
        return 0;
    if (r->output >= 0)
        close(r->output);
    return problem_set(p, PROBLEM_FAILED, "read_failed", "cannot start a process: %s",
                       strerror(-error));
}

static void start_reader(struct admin_op *op)
{
    struct problem p;

    if (admin_backup_target(op) == NULL)
        return;
    char *query = json_dumps(op->query.values, JSON_COMPACT);
    int result = -1;
    if (query == NULL)
        problem_set(&p, PROBLEM_USAGE, "invalid_query",
                    "the query is not UTF-8: write other bytes as \\xNN");
    else if (count_readers(op->admin) >= READERS_MAX)
        problem_set(&p, PROBLEM_UNREACHABLE, "busy",
                    "this node is already reading %d restore points: try again in a moment",
                    READERS_MAX);
    else
        result = start_child(op, query, &p);
    free(query);
    if (result == 0)
        poll_later(op);
    else
        admin_answer_problem(op, &p);
}

static void start_search(struct admin_op *op)
{
    struct problem p;

    if (body_text(op->query.values, "object") != NULL) {
        json_object_set_new(op->query.values, "find", json_true());
        start_reader(op);
        return;
    }
    problem_set(&p, PROBLEM_USAGE, "invalid_query", "the query lacks the parameter object");
    problem_action(&p, "name an image, volume:NAME or bucket:NAME");
    admin_answer_problem(op, &p);
}

static void explain_failure(const json_t *error, int code, bool is_late, struct problem *p)
{
    enum problem_kind kind = PROBLEM_KIND_COUNT - 1;

    while (kind > PROBLEM_FAILED && problem_exit_code(kind) != code)
        kind--;
    if (is_late) {
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "the backup could not be read within %d s",
                    READ_MS / 1000);
        problem_action(p, "check that this node reaches the target; skerry backup extract --list "
                          "has no time limit");
    } else if (json_is_object(error)) {
        problem_of_json(p, kind, error);
    } else {
        problem_set(p, PROBLEM_FAILED, "read_failed",
                    "the process that read the backup has ended with code %d", code);
    }
}

static size_t read_output(void *buf, size_t size, void *arg)
{
    return (size_t)read(((const struct reader *)arg)->output, buf, size);
}

/* One that hangs in the kernel, as on a dead mount, is left behind once it is killed. */
static void poll_reader(struct admin_op *op)
{
    struct reader *r = op->memory;
    const uint64_t now = loop_now(op->admin->config.loop);
    struct problem p;
    int code = -1;

    if (!child_has_ended(&r->child, &code)) {
        if (now >= r->deadline_ns)
            kill(r->child.pid, SIGKILL);
        if (now < r->deadline_ns + KILL_MS * NS_PER_MS) {
            poll_later(op);
            return;
        }
        child_forget(&r->child);
    }
    json_t *reply =
        lseek(r->output, 0, SEEK_SET) == 0 ? json_load_callback(read_output, r, 0, NULL) : NULL;
    close(r->output);
    if (code == 0 && json_is_object(reply)) {
        admin_answer(op, 200, reply);
        return;
    }
    explain_failure(json_object_get(reply, "error"), code, now >= r->deadline_ns, &p);
    json_decref(reply);
    admin_answer_problem(op, &p);
}

/* ---- Routes ---- */

/* clang-format off */
#define PLACE_FIELDS \
    {"object", FIELD_STRING, .max = META_NAME_MAX + 16, .text = "an image, volume:NAME or bucket:NAME"}, \
    {"path", FIELD_STRING, .max = HTTP_QUERY_MAX, \
     .text = "a path in the volume, or a key or prefix in the bucket; write a backslash as \\\\, and any byte as \\xNN"}, \
    {"limit", FIELD_INTEGER, .min = 1, .max = 1000, .text = "at most this many rows (default 1000)"}
/* clang-format on */

static const struct field contents_fields[] = {
    {"point", FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .flag = "--point", .value = "N",
     .text = "the restore point (default: the newest)", .form = FLAG_CUSTOM},
    PLACE_FIELDS,
    {"after", FIELD_STRING, .max = HTTP_QUERY_MAX, .text = "`next` of the previous page"},
    {0},
};

static const struct field matches_fields[] = {
    PLACE_FIELDS,
    {"before", FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .text = "`next` of the previous page"},
    {0},
};

const struct route backup_contents_routes[] = {
    {ROUTE(GET, "backup-targets/{name}/contents", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT),
     .id = "browseRestorePoint", .summary = "List a restore point, or a directory or prefix in it",
     .tag = "backups", .query = contents_fields, .returns = "BackupListing", .start = start_reader,
     .finish = poll_reader},

    {ROUTE(GET, "backup-targets/{name}/matches", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT),
     .id = "findInRestorePoints", .summary = "Find the restore points that hold a name",
     .tag = "backups", .query = matches_fields, .returns = "BackupMatches", .start = start_search,
     .finish = poll_reader},
    {0},
};
