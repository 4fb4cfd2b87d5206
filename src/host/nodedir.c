#include "host/nodedir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ini.h"
#include "base/text.h"
#include "io/wait.h"

bool nodedir_path(const char *dir, const char *name, char *dst, size_t dst_size)
{
    int len = snprintf(dst, dst_size, "%s/%s", dir, name);
    return len > 0 && (size_t)len < dst_size;
}

static int dir_failed(struct problem *p, const char *what, const char *path)
{
    int error = errno;
    problem_set(p, error == EACCES ? PROBLEM_NOT_PERMITTED : PROBLEM_FAILED,
                error == ENOSPC   ? "disk_full"
                : error == EACCES ? "not_permitted"
                                  : "directory_failed",
                "cannot %s %.200s", what, path);
    problem_why(p, "%s", strerror(error));
    if (error == ENOSPC)
        problem_action(p, "free some space on that file system, or choose another --dir");
    else
        problem_action(p, "choose a directory that you own with --dir DIR");
    return -1;
}

/* ---- Files ---- */

/*
 * What root writes must stay readable for the directory's owner. A mapping's service lacks CAP_CHOWN,
 * and leaves the file's protection to the directory, if that is private.
 */
static void file_share_with_owner(int fd, const char *dir)
{
    struct stat st;

    if (geteuid() != 0 || stat(dir, &st) < 0 || st.st_uid == 0)
        return;
    if (fchown(fd, st.st_uid, st.st_gid) < 0 && (st.st_mode & 077) == 0)
        fchmod(fd, 0644);
}

static int file_write(const char *dir, const char *path, const char *text)
{
    unlink(path); /* root must not follow a link of the owner's */
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    file_share_with_owner(fd, dir);
    size_t len = strlen(text);
    bool ok = write(fd, text, len) == (ssize_t)len && fsync(fd) == 0;
    int error = errno;
    if (close(fd) < 0 || !ok) {
        errno = error;
        return -1;
    }
    return 0;
}

static int dir_sync(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    int result = fsync(fd);
    close(fd);
    return result;
}

static int file_system_sync(const char *path)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int result = syncfs(fd) == 0 ? 0 : -errno;
    close(fd);
    return result;
}

int nodedir_sync_name(const char *path)
{
    char copy[PATH_MAX];

    str_copy(copy, sizeof(copy), path);
    if (dir_sync(dirname(copy)) == 0)
        return 0;
    /* One may write to a folder that one cannot read, and some file systems sync no folders. */
    return errno == EACCES || errno == EINVAL ? file_system_sync(path) : -errno;
}

int nodedir_write_file(const char *dir, const char *name, const char *text, struct problem *p)
{
    char path[NODEDIR_PATH_MAX], aside[NODEDIR_PATH_MAX + 8];
    if (!nodedir_path(dir, name, path, sizeof(path))) {
        errno = ENAMETOOLONG;
        return dir_failed(p, "write", dir);
    }
    snprintf(aside, sizeof(aside), "%s.new", path);
    if (file_write(dir, aside, text) < 0 || rename(aside, path) < 0 || dir_sync(dir) < 0) {
        int error = errno;
        unlink(aside);
        errno = error;
        return dir_failed(p, "write", path);
    }
    return 0;
}

/* The file's text, malloc()ed; NULL with errno. */
static char *file_read(const char *dir, const char *name)
{
    enum { FILE_MAX = 64 << 10 };
    char path[NODEDIR_PATH_MAX];
    if (!nodedir_path(dir, name, path, sizeof(path))) {
        errno = ENAMETOOLONG;
        return NULL;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    char *text = malloc(FILE_MAX + 1);
    ssize_t len = text != NULL ? read(fd, text, FILE_MAX) : -1;
    close(fd);
    if (len < 0) {
        free(text);
        return NULL;
    }
    text[len] = '\0';
    return text;
}

/* Not by access(), which leaves out the capabilities of a user other than root: the service would
 * read a directory of root's, and miss these files in it. */
static bool file_is_there(const char *dir, const char *name)
{
    char path[NODEDIR_PATH_MAX];
    struct stat st;
    return nodedir_path(dir, name, path, sizeof(path)) && stat(path, &st) == 0;
}

/* Its name must last as long as what is promised in it. */
static int dir_make(const char *dir)
{
    char parent[NODEDIR_PATH_MAX];
    if (mkdir(dir, 0700) < 0)
        return errno == EEXIST ? 0 : -1;
    return nodedir_path(dir, "..", parent, sizeof(parent)) ? dir_sync(parent) : 0;
}

/* What may be in a directory that becomes a node directory: the node file, and what an interrupted
 * attempt has left. */
static bool dir_name_is_ours(const char *name)
{
    static const char *const ours[] = {
        ".",       "..",          "node.conf",    "joining",      "joining.new", "lock",
        "raft",    "osd",         "identity.new", "lost+found",   "authority",   "authority.new",
        "history", "history.new", "host-key",     "host-key.new", "node-keys",   "node-keys.new"};
    for (size_t i = 0; i < COUNT_OF(ours); i++)
        if (strcmp(name, ours[i]) == 0)
            return true;
    return false;
}

static int dir_refuse_foreign(const char *dir, struct problem *p)
{
    DIR *d = opendir(dir);
    if (d == NULL)
        return dir_failed(p, "read", dir);
    struct dirent *e;
    while ((e = readdir(d)) != NULL && dir_name_is_ours(e->d_name))
        ;
    if (e != NULL) {
        problem_set(p, PROBLEM_SAFETY, "not_a_node", "%.200s holds other files", dir);
        problem_why(p, "it contains \"%.100s\", but a node needs a directory of its own",
                    e->d_name);
        problem_action(p, "choose an empty or new directory with --dir DIR");
    }
    closedir(d);
    return e != NULL ? -1 : 0;
}

/* It holds the cluster's secret. */
static int dir_make_private(const char *dir, struct problem *p)
{
    struct stat st;
    if (stat(dir, &st) < 0 || ((st.st_mode & 0077) != 0 && chmod(dir, 0700) < 0))
        return dir_failed(p, "make private", dir);
    return 0;
}

static int dir_refuse_taken(const char *dir, struct problem *p)
{
    char buf[PROBLEM_WORD_MAX];
    const char *word = shell_word(dir, buf, sizeof(buf));
    struct identity id;

    if (nodedir_read_identity(dir, &id, p) == 0 && host_is_client(id.node)) {
        problem_set(p, PROBLEM_EXISTS, "node_exists", "%.200s already holds the client host %.128s",
                    dir, id.name);
        problem_action(p,
                       "if the nodes' addresses or keys have changed, use skerry join --refresh; "
                       "if the host was removed, delete %s first",
                       word);
    } else {
        problem_set(p, PROBLEM_EXISTS, "node_exists", "%.200s already holds a node", dir);
        problem_action(p,
                       "start that node (skerry node --dir %s), or choose another --dir; if it "
                       "was removed from its cluster, move the directory aside and keep it",
                       word);
    }
    problem_why(p, "init and join create a node directory, and never replace one");
    return -1;
}

/* Disks and log devices may be in it, so only the operator can tell what may go. */
static int dir_refuse_erased(const char *dir, struct problem *p)
{
    problem_set(p, PROBLEM_EXISTS, "node_exists", "%.200s held a node that was removed", dir);
    problem_why(p, "init and join need an empty directory");
    problem_action(p, "empty it, except for node.conf, or choose another --dir. First move away "
                      "files *.logdev of disks that another node has taken over");
    return -1;
}

int nodedir_create(const char *dir, struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    if (dir_make(dir) < 0)
        return dir_failed(p, "make", dir);
    if (!nodedir_path(dir, "identity", path, sizeof(path))) {
        errno = ENAMETOOLONG;
        return dir_failed(p, "make", dir);
    }
    if (access(path, F_OK) == 0)
        return dir_refuse_taken(dir, p);
    if (file_is_there(dir, NODEDIR_REMOVED))
        return dir_refuse_erased(dir, p);
    if (dir_refuse_foreign(dir, p) < 0 || dir_make_private(dir, p) < 0)
        return -1;
    static const char *const leftovers[] = {"authority", "node-keys"}; /* of an earlier attempt */
    for (size_t i = 0; i < COUNT_OF(leftovers); i++) {
        if (nodedir_path(dir, leftovers[i], path, sizeof(path)) && unlink(path) < 0 &&
            errno != ENOENT)
            return dir_failed(p, "remove", path);
    }
    static const char *const folders[] = {"osd", "raft"};
    for (size_t i = 0; i < COUNT_OF(folders); i++) {
        nodedir_path(dir, folders[i], path, sizeof(path));
        if (mkdir(path, 0700) < 0 && errno != EEXIST)
            return dir_failed(p, "make", path);
    }
    if (access(dir, W_OK | X_OK) < 0)
        return dir_failed(p, "write to", dir);
    return 0;
}

/* ---- Identity ---- */

int nodedir_join_id(const char *dir, uint8_t id[16], struct problem *p)
{
    char hex[34];
    char *text = file_read(dir, "joining");
    bool known = text != NULL && strlen(text) == 33 && text[32] == '\n';
    if (known) {
        text[32] = '\0';
        known = hex_decode(text, id, 16);
    }
    free(text);
    if (known)
        return 0;
    hex_encode(id, 16, hex, sizeof(hex));
    hex[32] = '\n';
    hex[33] = '\0';
    return nodedir_write_file(dir, "joining", hex, p);
}

bool nodedir_is_joining(const char *dir)
{
    return file_is_there(dir, "joining");
}

void nodedir_joined(const char *dir)
{
    char path[NODEDIR_PATH_MAX];
    if (nodedir_path(dir, "joining", path, sizeof(path)) && unlink(path) == 0)
        dir_sync(dir);
}

/* As lines of text. */
static void contacts_put(const struct identity_contact *contacts, uint32_t count, char *text,
                         size_t size)
{
    text[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        char addr[LOOP_ADDR_STR];
        loop_addr_format(&contacts[i].addr, addr, sizeof(addr));
        int len = snprintf(text, size, "contact = %u@%s\n", contacts[i].node, addr);
        check(len > 0 && (size_t)len < size);
        text += len;
        size -= (size_t)len;
    }
}

int nodedir_write_identity(const char *dir, const struct identity *id, struct problem *p)
{
    char cluster[33], secret[65], join_id[33], listen[LOOP_ADDR_STR];
    char text[4096];
    hex_encode(id->cluster, sizeof(id->cluster), cluster, sizeof(cluster));
    hex_encode(id->secret, sizeof(id->secret), secret, sizeof(secret));
    hex_encode(id->join_id, sizeof(id->join_id), join_id, sizeof(join_id));
    loop_addr_format(&id->listen, listen, sizeof(listen));

    int len =
        host_is_client(id->node)
            ? snprintf(text, sizeof(text), "version = 1\ncluster = %s\nnode = %u\nname = %s\n",
                       cluster, id->node, id->name)
            : snprintf(text, sizeof(text),
                       "version = 1\ncluster = %s\nnode = %u\nname = %s\nfounder = %d\n"
                       "secret = %s\njoin_id = %s\nlisten = %s\nreplicas = %u\n",
                       cluster, id->node, id->name, id->founder, secret, join_id, listen,
                       id->replicas);
    check(len > 0 && (size_t)len < sizeof(text));
    contacts_put(id->contacts, id->contacts_count, text + len, sizeof(text) - (size_t)len);
    return nodedir_write_file(dir, "identity", text, p);
}

static bool identity_number(const char *value, uint32_t *out)
{
    uint64_t n;
    if (!str_to_u64(value, &n) || n > UINT32_MAX)
        return false;
    *out = (uint32_t)n;
    return true;
}

static bool identity_contact(struct identity *id, const char *value)
{
    char number[16];
    size_t len = strcspn(value, "@");
    if (id->contacts_count == IDENTITY_CONTACTS_MAX || value[len] != '@' || len >= sizeof(number))
        return false;
    memcpy(number, value, len);
    number[len] = '\0';

    struct identity_contact *c = &id->contacts[id->contacts_count];
    if (!identity_number(number, &c->node) || !loop_addr_parse(value + len + 1, &c->addr))
        return false;
    id->contacts_count++;
    return true;
}

static bool identity_take(struct identity *id, const char *key, const char *value)
{
    uint32_t n;
    if (strcmp(key, "version") == 0)
        return strcmp(value, "1") == 0;
    if (strcmp(key, "cluster") == 0)
        return hex_decode(value, id->cluster, sizeof(id->cluster));
    if (strcmp(key, "secret") == 0)
        return hex_decode(value, id->secret, sizeof(id->secret));
    if (strcmp(key, "join_id") == 0)
        return hex_decode(value, id->join_id, sizeof(id->join_id));
    if (strcmp(key, "node") == 0)
        return identity_number(value, &id->node);
    if (strcmp(key, "replicas") == 0)
        return identity_number(value, &id->replicas);
    if (strcmp(key, "founder") == 0) {
        bool ok = identity_number(value, &n) && n <= 1;
        id->founder = ok && n == 1;
        return ok;
    }
    if (strcmp(key, "name") == 0)
        return name_is_valid(value) && str_copy(id->name, sizeof(id->name), value);
    if (strcmp(key, "listen") == 0)
        return loop_addr_parse(value, &id->listen);
    if (strcmp(key, "contact") == 0)
        return identity_contact(id, value);
    return false;
}

/* 0, or the line that is not understood; UINT32_MAX: there is none, and something is wrong. */
static uint32_t identity_parse(char *text, struct identity *id)
{
    struct ini i;
    enum ini_step step;

    ini_init(&i, text, strlen(text));
    while ((step = ini_next(&i)) == INI_PAIR) {
        if (i.section[0] != '\0' || !identity_take(id, i.key, i.value))
            return i.line;
    }
    return step == INI_END ? 0 : i.line > 0 ? i.line : UINT32_MAX;
}

/* Its first line says so, in all versions. */
static bool identity_is_newer(const char *text)
{
    unsigned version = 0;
    return sscanf(text, "version = %u", &version) == 1 && version > 1;
}

static int dir_has_no_node(const char *dir, struct problem *p)
{
    if (file_is_there(dir, NODEDIR_REMOVED)) {
        problem_set(p, PROBLEM_NOT_FOUND, "no_node",
                    "the node in %.200s was removed from the cluster", dir);
        problem_why(p, "it has erased its secrets and its state");
        problem_action(p,
                       "to add this host again, empty that directory, and run skerry join with a "
                       "token from skerry token create");
        return -1;
    }
    problem_set(p, PROBLEM_NOT_FOUND, "no_node", "there is no node in %.200s", dir);
    if (file_is_there(dir, "joining")) {
        problem_why(p, "skerry join was started there, but has not finished");
        problem_action(p, "run that skerry join again");
        return -1;
    }
    problem_why(p, "%s",
                file_is_there(dir, ".")
                    ? "it has no file \"identity\", which skerry init and skerry join write"
                    : "that directory does not exist");
    problem_action(p, "name the directory of a node with --dir DIR, or create one with skerry "
                      "init or skerry join -");
    return -1;
}

int nodedir_read_identity(const char *dir, struct identity *out, struct problem *p)
{
    memset(out, 0, sizeof(*out));
    char *text = file_read(dir, "identity");
    if (text == NULL && errno == ENOENT)
        return dir_has_no_node(dir, p);
    if (text == NULL)
        return dir_failed(p, "read the identity in", dir);

    bool is_newer = identity_is_newer(text);
    uint32_t line = identity_parse(text, out);
    free(text);
    if (line == 0 && out->node != 0 && out->name[0] != '\0')
        return 0;
    if (is_newer) {
        problem_set(p, PROBLEM_FAILED, "newer_version", "%.200s/identity cannot be read", dir);
        problem_why(p, "a newer version of skerry wrote it");
        problem_action(p, "use that version");
        return -1;
    }
    problem_set(p, PROBLEM_FAILED, "bad_identity", "%.200s/identity is damaged", dir);
    problem_why(p, "this version does not understand line %u", line != UINT32_MAX ? line : 0);
    problem_action(p, "restore the file. Failing that, " NODEDIR_REJOIN_ADVICE);
    return -1;
}

int nodedir_require_node(const char *dir, const struct identity *id, struct problem *p)
{
    if (!host_is_client(id->node))
        return 0;
    problem_set(p, PROBLEM_USAGE, "runs_on_a_node", "%.200s belongs to a client host", dir);
    problem_action(p, "run this command on a node");
    return -1;
}

/* ---- Keys ---- */

int nodedir_read_keys(const char *dir, const struct identity *id, struct keys *out,
                      struct problem *p)
{
    char *text = file_read(dir, "authority");

    keys_init(out, id->secret);
    if (text == NULL && errno == ENOENT)
        return 0;
    if (text == NULL)
        return dir_failed(p, "read the keys in", dir);
    bool is_good = keys_get(text, out);
    free(text);
    if (is_good)
        return 0;
    problem_set(p, PROBLEM_FAILED, "bad_keys", "%.200s/authority is damaged", dir);
    problem_action(p, "copy the file of another node. Failing that, " NODEDIR_REJOIN_ADVICE);
    return -1;
}

int nodedir_write_keys(const char *dir, const struct keys *keys, struct problem *p)
{
    char text[KEYS_TEXT];

    keys_put(keys, text);
    return nodedir_write_file(dir, "authority", text, p);
}

/* ---- Peers: lines like those of contacts ---- */

void nodedir_read_peers(const char *dir, struct nodedir_peers *out)
{
    struct identity id = {0};
    char *text = file_read(dir, "peers");
    if (text != NULL)
        identity_parse(text, &id);
    free(text);
    out->count = id.contacts_count;
    memcpy(out->list, id.contacts, sizeof(out->list));
}

bool nodedir_peers_are_same(const struct nodedir_peers *a, const struct nodedir_peers *b)
{
    bool same = a->count == b->count;
    for (uint32_t i = 0; same && i < a->count; i++)
        same = a->list[i].node == b->list[i].node &&
               loop_addr_equal(&a->list[i].addr, &b->list[i].addr);
    return same;
}

int nodedir_write_peers(const char *dir, const struct nodedir_peers *peers, struct problem *p)
{
    char text[IDENTITY_CONTACTS_MAX * (LOOP_ADDR_STR + 32)];
    contacts_put(peers->list, peers->count, text, sizeof(text));
    return nodedir_write_file(dir, "peers", text, p);
}

static void contacts_add(struct nodedir_contacts *c, uint32_t node, const struct loop_addr *addr)
{
    for (uint32_t i = 0; i < c->count; i++) {
        if (loop_addr_equal(&c->list[i].addr, addr))
            return;
    }
    if (addr->port != 0)
        c->list[c->count++] = (struct identity_contact){node, *addr};
}

void nodedir_read_contacts(const char *dir, const struct identity *id, struct nodedir_contacts *out)
{
    json_t *ports = nodedir_read_ports(dir);
    const char *advertise = json_string_value(json_object_get(ports, "advertise"));
    struct nodedir_peers peers;
    struct loop_addr own;

    out->count = 0;
    if (advertise != NULL && loop_addr_parse(advertise, &own))
        contacts_add(out, id->node, &own);
    json_decref(ports);
    contacts_add(out, id->node, &id->listen);
    nodedir_read_peers(dir, &peers);
    for (uint32_t i = 0; i < peers.count; i++)
        contacts_add(out, peers.list[i].node, &peers.list[i].addr);
    for (uint32_t i = 0; i < id->contacts_count; i++)
        contacts_add(out, id->contacts[i].node, &id->contacts[i].addr);
}

/* ---- Lock, pid, incarnation ---- */

/* A record lock rather than flock(): the kernel says who holds it, without an attempt to take
 * it. */
static int lock_open(const char *dir, int flags)
{
    char path[NODEDIR_PATH_MAX];
    if (!nodedir_path(dir, "lock", path, sizeof(path))) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return open(path, O_RDWR | O_CLOEXEC | flags, 0600);
}

/* A node that was killed a moment ago has its lock until the last of its threads has ended. */
static bool lock_take(int fd)
{
    enum { WAIT_MS = 2000, TRY_MS = 20 };
    const struct poller poller = poller_start(TRY_MS, WAIT_MS);
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    while (fcntl(fd, F_SETLK, &whole) != 0) {
        if ((errno != EAGAIN && errno != EACCES) || !poller_wait(&poller))
            return false;
    }
    return true;
}

int nodedir_lock(const char *dir, struct problem *p)
{
    int fd = lock_open(dir, O_CREAT);
    if (fd < 0)
        return dir_failed(p, "lock", dir);
    if (lock_take(fd))
        return 0; /* the descriptor lives as long as the process */

    int error = errno;
    pid_t pid = nodedir_running(dir);
    close(fd);
    errno = error;
    if (error != EAGAIN && error != EACCES)
        return dir_failed(p, "lock", dir);
    problem_set(p, PROBLEM_EXISTS, "node_running", "a node already runs in %.200s", dir);
    if (pid > 0)
        problem_why(p, "process %d holds its lock", (int)pid);
    else
        problem_why(
            p,
            "its lock is held by a process that is not visible here, perhaps in another container");
    problem_action(p, "stop that node first, or choose another --dir");
    return -1;
}

pid_t nodedir_running(const char *dir)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd = lock_open(dir, 0);
    if (fd < 0)
        return 0;
    bool held = fcntl(fd, F_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
    close(fd);
    if (!held)
        return 0;
    return whole.l_pid > 0 ? whole.l_pid : INT_MIN; /* not -1, which kill() takes for "all" */
}

int nodedir_set_outdated(const char *dir, struct problem *p)
{
    return nodedir_write_file(dir, "outdated", "", p);
}

bool nodedir_is_encrypted(const char *dir)
{
    return file_is_there(dir, "encrypted");
}

int nodedir_set_encrypted(const char *dir, struct problem *p)
{
    return nodedir_write_file(dir, "encrypted", "", p);
}

int nodedir_unset_encrypted(const char *dir, struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    if (nodedir_path(dir, "encrypted", path, sizeof(path)) && unlink(path) < 0 && errno != ENOENT)
        return dir_failed(p, "remove", path);
    return 0;
}

static int nodedir_check_outdated(const char *dir, struct problem *p)
{
    if (!file_is_there(dir, "outdated"))
        return 0;
    problem_set(p, PROBLEM_SAFETY, "outdated", "%.200s is an old copy of this node's directory",
                dir);
    problem_why(p, "the cluster has seen later starts of this node, so this copy lacks its recent "
                   "votes; running it could lose data");
    problem_action(p,
                   "use the newest directory, or remove the node and let this machine join again "
                   "(skerry node remove, then skerry join); its disks can stay");
    return -1;
}

int nodedir_count_start(const char *dir, uint32_t *incarnation, struct problem *p)
{
    char text[16];
    if (nodedir_check_outdated(dir, p) < 0)
        return -1;
    char *before = file_read(dir, "incarnation");
    if (before == NULL && errno != ENOENT)
        return dir_failed(p, "read the incarnation in", dir);

    uint64_t n = 0;
    if (before != NULL)
        before[strcspn(before, "\n")] = '\0';
    bool ok = before == NULL || (str_to_u64(before, &n) && n < UINT32_MAX);
    free(before);
    if (!ok) {
        problem_set(p, PROBLEM_FAILED, "bad_incarnation", "%.200s/incarnation is damaged", dir);
        problem_why(p, "it counts the starts of this node, and the cluster refuses a node whose "
                       "count decreases");
        problem_action(p, "write a number into it that is higher than every earlier one");
        return -1;
    }
    *incarnation = (uint32_t)n + 1;
    snprintf(text, sizeof(text), "%u\n", *incarnation);
    return nodedir_write_file(dir, "incarnation", text, p);
}

/* ---- Ports ---- */

json_t *nodedir_read_ports(const char *dir)
{
    char *text = file_read(dir, "ports");
    json_t *ports = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    if (json_is_object(ports))
        return ports;
    json_decref(ports);
    return NULL;
}

int nodedir_admin_path(const char *dir, char *dst, size_t dst_size)
{
    json_t *ports = nodedir_read_ports(dir);
    const char *path = json_string_value(json_object_get(ports, "admin"));
    bool ok = path != NULL && str_copy(dst, dst_size, path);
    json_decref(ports);
    return ok ? 0 : -1;
}
