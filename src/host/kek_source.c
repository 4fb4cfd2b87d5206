#include "host/kek_source.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/key_text.h"
#include "base/text.h"
#include "host/nodedir.h"
#include "io/child.h"
#include "io/disks.h"
#include "io/wait.h"

enum { MATERIAL_MIN = 24, MATERIAL_MAX = 8192, TIMEOUT_S = 10, POLL_MS = 5 };

static_assert((int)MASTER_KEY_SIZE == (int)KEK_SIZE, "the master key is a KEK");

/* A key as its file or program gives it. The functions that fill it report failure in the problem's `why`. */
struct material {
    char bytes[MATERIAL_MAX + 1];
    size_t len;
};

/* Takes what is there now, without waiting. 0, or an errno. */
static int material_read(struct material *m, int fd)
{
    while (m->len < sizeof(m->bytes)) {
        const ssize_t n = read(fd, m->bytes + m->len, sizeof(m->bytes) - m->len);
        if (n <= 0)
            return n < 0 ? errno : 0;
        m->len += (size_t)n;
    }
    return 0;
}

static bool is_printable(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (!isgraph((unsigned char)text[i]))
            return false;
    }
    return true;
}

/*
 * A key survives editors and `echo`: a UTF-8 byte order mark and ASCII white space never count. If the key is text,
 * no other filler (base/key_text.h) does either. Release 0.4 counted that, so its digest is kept too.
 */
static bool material_digest(struct material *m, struct kek *out, struct problem *p)
{
    size_t len = 0;

    for (const char *c = str_skip_mark(m->bytes); c < m->bytes + m->len; c++) {
        if (*c != ' ' && *c != '\t' && *c != '\r' && *c != '\n')
            m->bytes[len++] = *c;
    }
    if (len < MATERIAL_MIN || m->len > MATERIAL_MAX) {
        problem_why(p, "the key is too %s: it must have %d to %d bytes",
                    m->len > MATERIAL_MAX ? "long" : "short", MATERIAL_MIN, MATERIAL_MAX);
        return false;
    }
    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, m->bytes, len, out->bytes) == 0);
    const size_t text_len = key_text_strip(m->bytes, len);
    if (text_len < len && text_len >= MATERIAL_MIN && is_printable(m->bytes, text_len)) {
        out->has_former = true;
        memcpy(out->former, out->bytes, KEK_SIZE);
        check(gnutls_hash_fast(GNUTLS_DIG_SHA256, m->bytes, text_len, out->bytes) == 0);
    }
    return true;
}

/* ---- From a program ---- */

/* Waits for the exit, not for the end of the output, which a daemon that it started may hold open.
 * Returns the exit status as a shell has it, or -1 after the timeout. */
static int command_wait(struct child *child, int output, struct material *m)
{
    const struct poller poller = poller_start(POLL_MS, TIMEOUT_S * UINT64_C(1000));
    int code;

    fcntl(output, F_SETFL, O_NONBLOCK);
    do {
        const bool has_exited = child_has_ended(child, &code);
        material_read(m, output);
        if (has_exited)
            return code;
    } while (poller_wait(&poller));
    kill(-child->pid, SIGKILL);
    child_wait(child);
    return -1;
}

static bool command_run(const char *command, const char *name, struct material *m,
                        struct problem *p)
{
    int ends[2], status = -1;
    int error = pipe2(ends, O_CLOEXEC) == 0 ? 0 : errno;
    const char *const words[] = {command, name, NULL};
    struct child child;

    if (error == 0) {
        error =
            -child_start(&(struct child_config){words, .output = ends[1], .errors = STDERR_FILENO,
                                                .group = CHILD_OWN_GROUP},
                         &child);
        close(ends[1]);
        if (error == 0)
            status = command_wait(&child, ends[0], m);
        close(ends[0]);
    }
    if (error != 0)
        problem_why(p, "cannot run %.200s: %s", command, strerror(error));
    else if (status < 0)
        problem_why(p, "%.200s did not finish within %d s", command, TIMEOUT_S);
    else if (status > 0)
        problem_why(p, "%.200s exited with status %d", command, status);
    return status == 0;
}

/* ---- From a file ---- */

/* A device could give another key each time. 0, or an errno. */
static int file_read(const char *path, struct material *m)
{
    struct stat st;

    if (!disk_answers(path, TIMEOUT_S))
        return ETIMEDOUT;
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno;
    const int error = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) ? material_read(m, fd) : EINVAL;
    close(fd);
    return error;
}

/* 0, or an errno. It is no error if the file system has no flush. */
static int file_sync(const char *path)
{
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd < 0)
        return errno;
    const int error = fsync(fd) < 0 ? errno : -nodedir_sync_name(path);
    close(fd);
    return error == EINVAL || error == EROFS ? 0 : error;
}

/* ---- By name ---- */

static bool material_fetch(const struct kek_source *s, const char *name, struct material *m,
                           struct problem *p)
{
    char path[PATH_MAX];
    const bool fits = (size_t)snprintf(path, sizeof(path), "%s/%s", s->dir, name) < sizeof(path);
    const int error = fits ? file_read(path, m) : ENAMETOOLONG;

    if (error == ENOENT && s->command[0] != '\0')
        return command_run(s->command, name, m, p);
    if (error != 0)
        problem_why(p, "cannot read %.200s: %s", path,
                    error == EINVAL ? "it is not a regular file" : strerror(error));
    return error == 0;
}

bool kek_is_master(const char *name)
{
    return strcmp(name, DISK_MASTER_NAME) == 0;
}

int kek_source_find(const struct kek_source *s, const char *name, struct kek *out,
                    struct problem *p)
{
    struct material m = {.len = 0};
    struct problem missing;
    bool is_found = s->master.is_known;

    if (!kek_name_is_valid(name)) {
        problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.100s\" is not a valid key name", name);
        problem_why(
            p, "it must start with a letter or digit, and have at most %d of A-Z a-z 0-9 . _ -",
            KEK_NAME_MAX - 1);
        problem_action(p, "put the key into %.200s, and give only the file's name", s->dir);
        return -1;
    }
    out->has_former = false;
    str_copy(out->name, sizeof(out->name), name);
    problem_set(&missing, PROBLEM_FAILED, "disk_key_missing", "the key %s is not available", name);
    if (kek_is_master(name)) {
        memcpy(out->bytes, s->master.bytes, KEK_SIZE);
        problem_why(&missing, "the cluster's state on this host does not have it");
        problem_action(&missing, "see skerry status, and try again when this node has caught up");
    } else {
        is_found = material_fetch(s, name, &m, &missing) && material_digest(&m, out, &missing);
        explicit_bzero(&m, sizeof(m));
        problem_action(&missing, "provide it as %.200s/%s, or through [disk] key_command", s->dir,
                       name);
    }
    if (!is_found)
        *p = missing;
    return is_found ? 0 : -1;
}

static int kek_make_durable(const struct kek_source *s, const char *name, struct problem *p)
{
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/%s", s->dir, name);
    const int error = file_sync(path);
    if (error == 0 || error == ENOENT) /* then it came from the program */
        return 0;
    return problem_set(p, PROBLEM_FAILED, "write_failed", "cannot flush the key file %.200s: %s",
                       path, strerror(error));
}

int kek_source_find_for_wrap(const struct kek_source *s, const char *name, struct kek *out,
                             struct problem *p)
{
    struct kek again;

    if (kek_source_find(s, name, out, p) < 0 || kek_source_find(s, name, &again, p) < 0)
        return -1;
    const bool is_stable = memcmp(out->bytes, again.bytes, KEK_SIZE) == 0;
    explicit_bzero(&again, sizeof(again));
    if (is_stable)
        return kek_is_master(name) ? 0 : kek_make_durable(s, name, p);
    problem_set(p, PROBLEM_FAILED, "disk_key_wrong", "the key %s changed between two reads", name);
    problem_why(p, "a disk wrapped with it would never open again");
    problem_action(p, "make [disk] key_command print only the key, without a time or request ID");
    return -1;
}

bool kek_master_opens(const struct master_key *master, const struct key_slots *slots)
{
    struct kek kek = {.name = DISK_MASTER_NAME};
    struct disk_key key;

    memcpy(kek.bytes, master->bytes, KEK_SIZE);
    const bool opens =
        master->is_known && kek_is_master(slots->kek_name) && key_slots_unwrap(slots, &kek, &key);
    explicit_bzero(&kek, sizeof(kek));
    explicit_bzero(&key, sizeof(key));
    return opens;
}

const struct master_key *kek_source_master_of(const struct kek_source *s,
                                              const struct key_slots *slots)
{
    const struct master_keyring_link *link = master_keyring_first(s->others);

    while (link != NULL && !kek_master_opens(&link->key, slots))
        link = link->next;
    return link != NULL ? &link->key : &s->master;
}

int kek_source_unlock(const struct kek_source *s, const char *path, const struct key_slots *slots,
                      struct disk_key *out, struct problem *p)
{
    struct kek kek;

    if (!key_slots_are_used(slots))
        return 0;
    struct kek_source chosen = *s;
    chosen.master = *kek_source_master_of(s, slots);
    int result = kek_source_find(&chosen, slots->kek_name, &kek, p);
    explicit_bzero(&chosen, sizeof(chosen));
    if (result < 0) {
        snprintf(p->message, sizeof(p->message),
                 "%.200s is encrypted, and its key %s is not available", path, slots->kek_name);
    } else if (!key_slots_unwrap(slots, &kek, out)) {
        result =
            problem_set(p, PROBLEM_FAILED, "disk_key_wrong",
                        "%.200s is encrypted, and the key %s does not open it", path, kek.name);
        problem_why(p, "it was wrapped with a different key of that name");
        problem_action(p, "%s",
                       kek_is_master(kek.name)
                           ? "use a node directory that has seen the last skerry ca rotate"
                           : "restore the original key");
    }
    explicit_bzero(&kek, sizeof(kek));
    return result;
}
