/*
 * `skerry support-bundle`: writes a tar archive of status, settings and logs, for somebody who must
 * diagnose a fault without access to the cluster. A node that does not answer is left out, and the
 * archive's README.txt says so.
 *
 * The bundle holds no secrets, because no source of secrets is read: it takes only some tables of
 * the replicated state, and only the node file (node.conf) of the node directory. Secrets that
 * people have put there, or that an earlier release has logged, are masked.
 */

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/redact.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/monitor/tar.h"
#include "cli/version.h"
#include "host/nodedir.h"
#include "io/child.h"

enum {
    PART_MAX = 8 << 20,     /* bytes of a file; longer ones are cut */
    BUNDLE_MAX = 100 << 20, /* … and of all together */
    ANSWER_S = 10,          /* for each question to the node */
    ALL_S = 60,             /* then no more questions are asked */
    JOURNAL_S = 10,
};

extern char **environ;

struct bundle {
    struct cli *cli;
    FILE *out;
    uint64_t now_s, end_s, bytes;
    char admin[512];
    bool has_admin, has_answer;
    char *readme;
    size_t readme_len;
    FILE *about;
    json_t *missing, *nodes;
};

static uint64_t seconds(clockid_t clock)
{
    struct timespec ts;

    clock_gettime(clock, &ts);
    return (uint64_t)ts.tv_sec;
}

static void miss(struct bundle *b, const char *name, const char *why)
{
    fprintf(b->about, "%-24s missing: %s\n", name, why);
    json_array_append_new(b->missing, json_string(name));
}

static void add(struct bundle *b, const char *name, const char *what, char *text)
{
    redact(text);
    size_t len = strlen(text), cut = len > PART_MAX ? PART_MAX : len;

    if (b->bytes + cut > BUNDLE_MAX) {
        miss(b, name, "the archive is large enough");
        return;
    }
    b->bytes += cut;
    tar_add(b->out, name, b->now_s, text, cut);
    fprintf(b->about, "%-24s %s%s\n", name, what, cut < len ? " (only the beginning)" : "");
}

/* ---- The cluster, by the word of one node ---- */

static json_t *ask(struct bundle *b, const char *path, const char *name)
{
    struct problem p = {.kind = PROBLEM_NONE};
    json_t *reply = NULL;

    if (!b->has_admin) {
        miss(b, name, "no node answers here");
    } else if (seconds(CLOCK_MONOTONIC) > b->end_s) {
        miss(b, name, "there was no time left");
    } else if (api_call(b->admin, "GET", path, NULL, ANSWER_S, &reply, &p) < 0) {
        miss(b, name, p.message);
        b->has_admin = p.kind != PROBLEM_UNREACHABLE || strcmp(p.code, "unreachable") != 0;
        return NULL;
    }
    b->has_answer |= reply != NULL;
    return reply;
}

static void add_json(struct bundle *b, const char *name, const char *what, json_t *object)
{
    char *text = object != NULL ? json_dumps(object, JSON_INDENT(1)) : NULL;

    if (text != NULL)
        add(b, name, what, text);
    free(text);
    json_decref(object);
}

static void add_cluster(struct bundle *b)
{
    static const struct {
        const char *path, *name, *what;
    } parts[] = {
        {"status", "status.json", "what `skerry status` and `health` say"},
        {"settings", "settings.json", "settings of the cluster"},
        {"nodes", "nodes.json", "nodes, with the version of each"},
        {"osds", "osds.json", "disks"},
        {"pools", "pools.json", "pools and their space"},
        {"jobs", "jobs.json", "background jobs"},
        {"events", "events.json", "recent events and changes"},
        {"operations", "operations.json", "what slow operations of clients wait for"},
        {"traffic", "traffic.json", "what clients have done since the nodes started"},
    };

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        json_t *reply = ask(b, parts[i].path, parts[i].name);
        if (strcmp(parts[i].path, "nodes") == 0)
            b->nodes = json_incref(reply);
        add_json(b, parts[i].name, parts[i].what, reply);
    }
}

/* The others name what users store, or keys. */
static void add_placement(struct bundle *b)
{
    static const char *const tables[] = {"cluster", "node", "osd", "pool", "pg"};
    json_t *all = ask(b, "meta", "placement.json"), *some = json_object();

    for (size_t i = 0; i < COUNT_OF(tables); i++) {
        if (json_object_get(all, tables[i]) != NULL)
            json_object_set(some, tables[i], json_object_get(all, tables[i]));
    }
    if (all != NULL)
        add_json(b, "placement.json", "where each placement group is", json_incref(some));
    json_decref(some);
    json_decref(all);
}

/* ---- Each node ---- */

/* A node's name may have slashes, and may be long. */
static void name_of(const char *node, const char *what, char dst[TAR_NAME_MAX])
{
    snprintf(dst, TAR_NAME_MAX, "node-%.70s.%s", node, what);
    for (char *c = dst; (c = strchr(c, '/')) != NULL;)
        *c = '_';
}

static void miss_silent(struct bundle *b, const json_t *answers, const char *ending)
{
    char name[TAR_NAME_MAX];

    for (size_t i = 0; answers != NULL && i < json_array_size(b->nodes); i++) {
        const char *node = cli_text_of(json_array_get(b->nodes, i), "name");
        size_t k = 0;
        while (k < json_array_size(answers) &&
               strcmp(cli_text_of(json_array_get(answers, k), "node"), node) != 0)
            k++;
        name_of(node, ending, name);
        if (k == json_array_size(answers))
            miss(b, name, "the node did not answer");
    }
}

/* `key` is an array of texts. */
static void add_nodes(struct bundle *b, const char *path, const char *key, const char *ending,
                      const char *what)
{
    json_t *nodes = ask(b, path, key);
    char name[TAR_NAME_MAX];

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i), *texts = json_object_get(node, key);
        char *all = NULL;
        size_t len = 0;
        FILE *out = open_memstream(&all, &len);
        check(out != NULL);
        for (size_t k = 0; k < json_array_size(texts); k++) {
            const char *text = json_string_value(json_array_get(texts, k));
            fputs(text != NULL ? text : "", out);
        }
        check(fclose(out) == 0);
        name_of(cli_text_of(node, "node"), ending, name);
        add(b, name, what, all);
        free(all);
    }
    miss_silent(b, nodes, ending);
    json_decref(nodes);
}

/* ---- This machine ---- */

static void add_file(struct bundle *b, const char *path, const char *name, const char *what)
{
    FILE *file = fopen(path, "re");
    char *text = file != NULL ? mem_zalloc((64 << 10) + 1) : NULL;

    if (file == NULL)
        return;
    if (fread(text, 1, 64 << 10, file) > 0)
        add(b, name, what, text);
    fclose(file);
    free(text);
}

static void add_system(struct bundle *b)
{
    struct utsname u = {.sysname = ""};
    char text[1024], file[NODEDIR_PATH_MAX], version[VERSION_TEXT_MAX];

    uname(&u);
    snprintf(text, sizeof(text), "%s\n%s %s %s %s\n%ld processors, %ld MiB of memory\n",
             version_text(b->cli->commit, version), u.sysname, u.release, u.version, u.machine,
             sysconf(_SC_NPROCESSORS_ONLN),
             sysconf(_SC_PHYS_PAGES) / 1024 * (sysconf(_SC_PAGESIZE) / 1024));
    add(b, "here-system.txt", "this tool, kernel and machine", text);
    add_file(b, "/etc/os-release", "here-os-release", "the distribution of this machine");
    add_file(b, "/etc/skerry/node.conf", "here-node.conf", "the node file of this machine");
    if (nodedir_path(cli_dir(b->cli), "node.conf", file, sizeof(file)))
        add_file(b, file, "here-own-node.conf", "the one in the node directory");
}

/* What it prints within some seconds; the process is gone then. */
static char *output_of(const char *const words[], int timeout_s)
{
    char *text = mem_zalloc(PART_MAX + 1);
    size_t len = 0;
    ssize_t got = 1;
    struct child child;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return text;
    const int error = child_start(&(struct child_config){words, .output = ends[1]}, &child);
    close(ends[1]);
    uint64_t end_s = seconds(CLOCK_MONOTONIC) + (uint64_t)timeout_s;
    while (error == 0 && got > 0 && len < PART_MAX && seconds(CLOCK_MONOTONIC) < end_s) {
        struct pollfd ready = {.fd = ends[0], .events = POLLIN};
        if (poll(&ready, 1, 1000) > 0 && (got = read(ends[0], text + len, PART_MAX - len)) > 0)
            len += (size_t)got;
    }
    close(ends[0]);
    if (error == 0) {
        kill(child.pid, SIGKILL); /* it has ended, or takes too long */
        child_wait(&child);
    }
    return text;
}

/* They name users and objects, and a bundle is meant to be sent to others. */
static void drop_audit_lines(char *text)
{
    static const char mark[] = " sub=audit ";
    char *to = text;

    for (size_t len; *text != '\0'; text += len) {
        len = strcspn(text, "\n");
        len += text[len] == '\n';
        if (memmem(text, len, mark, strlen(mark)) == NULL)
            to = (char *)memmove(to, text, len) + len;
    }
    *to = '\0';
}

static void add_journal(struct bundle *b)
{
    static const char *const words[] = {"journalctl", "--unit=skerry", "--lines=5000",
                                        "--quiet",    "--no-pager",    "--output=short-iso",
                                        NULL};
    char *text = output_of(words, JOURNAL_S);

    drop_audit_lines(text);
    if (text[0] != '\0')
        add(b, "here-journal.txt", "what the service logged on this machine", text);
    free(text);
}

/* ---- All of it ---- */

static int create(const char *path, FILE **out, struct problem *p)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    *out = fd >= 0 ? fdopen(fd, "we") : NULL;
    if (*out != NULL)
        return 0;
    problem_set(p, errno == EEXIST ? PROBLEM_EXISTS : PROBLEM_FAILED, "cannot_create",
                "cannot create %.200s", path);
    problem_why(p, "%s", strerror(errno));
    problem_action(p, "name another file: skerry support-bundle FILE");
    return -1;
}

static void collect(struct bundle *b)
{
    struct problem ignored;

    b->has_admin = target_admin_path(&b->cli->target, b->admin, sizeof(b->admin), &ignored) == 0;
    add_cluster(b);
    add_placement(b);
    add_nodes(b, "log", "log", "log", "the last lines that this node logged");
    add_nodes(b, "metrics", "metrics", "metrics", "its metrics");
    add_system(b);
    add_journal(b);
}

/* Closes it in any case. 0, or -errno. */
static int close_durably(FILE *out, const char *path)
{
    int error = fflush(out) != 0 || fsync(fileno(out)) != 0 ? -errno : ferror(out) != 0 ? -EIO : 0;

    if (fclose(out) != 0 && error == 0)
        error = -errno;
    return error != 0 ? error : nodedir_sync_name(path);
}

static int finish(struct bundle *b, const char *path, struct problem *p)
{
    check(fclose(b->about) == 0);
    tar_add(b->out, "README.txt", b->now_s, b->readme, b->readme_len);
    tar_end(b->out);
    const int error = close_durably(b->out, path);
    if (error == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "cannot_write", "cannot write %.200s", path);
    problem_why(p, "%s", strerror(-error));
    problem_action(p, "choose a path with enough free space: skerry support-bundle FILE");
    unlink(path);
    return -1;
}

static void say(struct bundle *b, const char *path)
{
    json_t *object = json_pack("{s:s, s:I, s:O}", "file", path, "bytes", (json_int_t)b->bytes,
                               "missing", b->missing);

    if (!cli_print_json(b->cli, object)) {
        printf("%s\n%s is ready. It has names and addresses, but no keys, tokens or stored "
               "data.\n",
               b->readme, path);
        if (!b->has_answer)
            printf("No node answered: run it with --dir or --admin, or where a node runs.\n");
    }
    json_decref(object);
}

int cli_support_bundle(struct cli *c, struct problem *p)
{
    struct bundle b = {.cli = c,
                       .now_s = seconds(CLOCK_REALTIME),
                       .end_s = seconds(CLOCK_MONOTONIC) + ALL_S,
                       .missing = json_array()};
    time_t now = (time_t)b.now_s;
    char path[64];
    struct tm tm;

    gmtime_r(&now, &tm);
    strftime(path, sizeof(path), "skerry-support-%Y%m%dT%H%M%SZ.tar", &tm);
    const char *file = c->args_count > 0 ? c->args[0] : path;
    if (create(file, &b.out, p) < 0) {
        json_decref(b.missing);
        return -1;
    }
    b.about = open_memstream(&b.readme, &b.readme_len);
    check(b.about != NULL);
    collect(&b);
    int result = finish(&b, file, p);
    if (result == 0)
        say(&b, file);
    c->exit_code = b.has_answer ? 0 : problem_exit_code(PROBLEM_PARTIAL);
    free(b.readme);
    json_decref(b.missing);
    json_decref(b.nodes);
    return result;
}
