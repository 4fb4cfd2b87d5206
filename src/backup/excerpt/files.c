/*
 * Restores a file or a directory tree into a live volume. The copy is built in the *staging
 * directory*, which only root can enter, and gets its real name when it is complete:
 *
 *   JOB.TURN  --complete-->  JOB.done  --the job is settled-->  the destination
 *
 * A leftover is renamed to gone.NUMBER before it is emptied, so that a worker that wakes late
 * cannot publish what remains of it.
 */

#include "backup/excerpt/live.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "backup/browse/tree.h"
#include "base/text.h"

#define STAGING_NAME ".skerry-restore"

enum { STAGED_NAME_SIZE = 32, LISTING_BYTES = 16 << 10, WRITE_TRIES_MAX = 20 };

struct restoring {
    struct live *l;
    const struct place *from;
    char name[FS_NAME_MAX + 1]; /* of the destination, in the directory `parent` */
    uint64_t parent;
    uint64_t staging; /* 0: there is none */
    char draft[STAGED_NAME_SIZE], done[STAGED_NAME_SIZE];

    struct tree_node gathered; /* the file whose data is in l->data */
    uint32_t writes;
};

/* The request must succeed. `reply` may be NULL. */
static int change(struct restoring *r, const struct fs_request *request, struct fs_reply *reply,
                  struct problem *p)
{
    struct fs_reply unused;

    reply = reply != NULL ? reply : &unused;
    if (live_query_files(r->l, request, 0, reply, p) < 0)
        return -1;
    /* Only another program can have removed a name in the staging directory. */
    return reply->status == 0
               ? 0
               : live_fail(r->l, reply->status == -ENOENT ? -ESTALE : reply->status, p);
}

/* attr->file is 0 if there is no such name. */
static int look_up(struct restoring *r, uint64_t directory, const char *name, struct fs_attr *attr,
                   struct problem *p)
{
    const struct fs_request request = {
        .op = FS_LOOKUP, .file = directory, .name = text_slice(name)};
    struct fs_reply reply;

    *attr = (struct fs_attr){0};
    if (live_query_files(r->l, &request, 0, &reply, p) < 0)
        return -1;
    if (reply.status == 0)
        *attr = reply.attr;
    return reply.status == 0 || reply.status == -ENOENT ? 0 : live_fail(r->l, reply.status, p);
}

/* ---- The tree's sink ---- */

/* One attempt at a WRITE, as gw/nfs/write.c makes it. *status is -EAGAIN if it must be repeated. */
static int try_write(struct restoring *r, int *status, struct problem *p)
{
    struct live *l = r->l;
    const uint32_t number = r->writes = r->writes % UINT32_MAX + 1;
    struct fs_request request = {.op = FS_WRITE_CHECK,
                                 .file = r->gathered.copy,
                                 .cookie = loop_random_u64(l->w->io.loop),
                                 .plus = r->gathered.attr.size <= FS_INLINE_MAX,
                                 .offset = l->data_offset,
                                 .len = l->data_len};
    struct fs_reply reply;
    int error = 0;

    if (live_query_files(l, &request, number, &reply, p) < 0)
        return -1;
    if ((*status = reply.status) != 0)
        return 0;
    request.cuts = reply.cuts;
    request.count = (uint32_t)l->call.owner_epoch;
    if (reply.wants_bytes)
        request.text = (struct slice){l->data, l->data_len};
    else
        error = live_write(l, request.file, request.count, 0);
    /* A write that may still be in flight must not be reported as over. */
    if (error != 0 && error != -ENOSPC && error != -EAGAIN) {
        *status = error == -EKEYREVOKED ? -EAGAIN : error;
        return 0;
    }
    request.op = error == 0 ? FS_WRITTEN : FS_NOT_WRITTEN;
    if (live_query_files(l, &request, number, &reply, p) < 0)
        return -1;
    *status = error != 0 ? error : reply.status;
    return 0;
}

static int flush(struct restoring *r, struct problem *p)
{
    int status = r->l->data_len > 0 ? -EAGAIN : 0;

    for (int tries = 0; status == -EAGAIN && tries < WRITE_TRIES_MAX; tries++) {
        if (try_write(r, &status, p) < 0)
            return -1;
    }
    r->l->data_len = 0;
    return status == 0 ? 0 : live_fail(r->l, status, p);
}

static int sink_write(void *arg, const struct tree_node *node, uint64_t offset, struct slice data,
                      struct problem *p)
{
    struct restoring *r = arg;
    struct live *l = r->l;

    if ((node->copy != r->gathered.copy || offset != l->data_offset + l->data_len ||
         l->data_len + data.len > IMAGE_PIECE) &&
        flush(r, p) < 0)
        return -1;
    if (l->data_len == 0) {
        r->gathered = *node;
        l->data_offset = offset;
    }
    memcpy(l->data + l->data_len, data.base, data.len);
    l->data_len += data.len;
    l->w->chunks++;
    if (node->attr.file == r->from->attr.file)
        l->w->step_part = (double)offset / (double)node->attr.size;
    return 0;
}

/* The owner is set here and the mode later, because a change of owner clears set-user-id. */
static int sink_make(void *arg, uint64_t directory, struct tree_node *node, const char *text,
                     struct problem *p)
{
    const enum fs_type type = node->attr.type;
    const struct fs_request request = {.op = type == FS_FILE     ? FS_CREATE
                                             : type == FS_FOLDER ? FS_MKDIR
                                             : type == FS_LINK   ? FS_SYMLINK
                                                                 : FS_MKNOD,
                                       .file = directory,
                                       .name = text_slice(node->name),
                                       .set_mask = FS_SET_UID | FS_SET_GID,
                                       .set = node->attr,
                                       .how = FS_GUARDED,
                                       .text = text_slice(text)};
    struct fs_reply reply;

    if (change(arg, &request, &reply, p) < 0)
        return -1;
    node->copy = reply.attr.file;
    return 0;
}

static int sink_link(void *arg, uint64_t directory, const struct tree_node *node, struct problem *p)
{
    const struct fs_request request = {.op = FS_LINK_TO,
                                       .file = node->copy,
                                       .to_folder = directory,
                                       .to_name = text_slice(node->name)};

    return change(arg, &request, NULL, p);
}

static int sink_set_xattr(void *arg, const struct tree_node *node, struct slice name,
                          struct slice value, struct problem *p)
{
    const struct fs_request request = {
        .op = FS_XATTR_SET, .file = node->copy, .name = name, .text = value};

    return change(arg, &request, NULL, p);
}

static int sink_finish(void *arg, const struct tree_node *node, struct problem *p)
{
    const struct fs_request request = {.op = FS_SETATTR,
                                       .file = node->copy,
                                       .set_mask = FS_SET_MODE | FS_SET_ATIME | FS_SET_MTIME |
                                                   (node->attr.type == FS_FILE ? FS_SET_SIZE : 0),
                                       .set = node->attr};

    return flush(arg, p) < 0 ? -1 : change(arg, &request, NULL, p);
}

/* ---- Removing leftovers ---- */

/* Removes a name. *is_full: it is a directory with entries, and stays. */
static int remove_name(struct restoring *r, uint64_t directory, const char *name, enum fs_type type,
                       bool *is_full, struct problem *p)
{
    const struct fs_request request = {.op = type == FS_FOLDER ? FS_RMDIR : FS_REMOVE,
                                       .file = directory,
                                       .name = text_slice(name)};
    struct fs_reply reply;

    if (live_query_files(r->l, &request, 0, &reply, p) < 0)
        return -1;
    *is_full = reply.status == -ENOTEMPTY;
    return reply.status == 0 || reply.status == -ENOENT || *is_full
               ? 0
               : live_fail(r->l, reply.status, p);
}

/* Reads the entry behind n->cookie, which is 0 at first. n->attr.file is 0 if there is none. */
static int next_entry(struct restoring *r, uint64_t directory, struct tree_node *n,
                      struct problem *p)
{
    const struct fs_request request = {.op = FS_READDIR,
                                       .file = directory,
                                       .cookie = n->cookie,
                                       .count = LISTING_BYTES,
                                       .plus = true};
    struct fs_reply reply;
    struct fs_entry e;

    if (change(r, &request, &reply, p) < 0)
        return -1;
    for (size_t at = 0; fs_entry_next(reply.entries, &at, &e);) {
        *n = (struct tree_node){.attr = e.attr, .cookie = e.cookie};
        memcpy(n->name, e.name.base, e.name.len);
        if (strcmp(n->name, ".") != 0 && strcmp(n->name, "..") != 0)
            return 0;
    }
    n->attr.file = 0;
    return 0;
}

/* Descends into each directory that is not empty, and returns by "..", so it needs no stack. */
static int empty_directory(struct restoring *r, uint64_t top, struct problem *p)
{
    for (uint64_t directory = top;;) {
        struct tree_node n = {0};
        bool is_full = false;
        if (next_entry(r, directory, &n, p) < 0)
            return -1;
        if (n.attr.file == 0 && directory == top)
            return 0;
        const bool is_empty = n.attr.file == 0;
        if ((is_empty ? look_up(r, directory, "..", &n.attr, p)
                      : remove_name(r, directory, n.name, n.attr.type, &is_full, p)) < 0)
            return -1;
        directory = is_empty || is_full ? n.attr.file : directory;
    }
}

static int remove_leftover(struct restoring *r, const struct tree_node *n, struct problem *p)
{
    char gone[STAGED_NAME_SIZE];
    bool is_full;

    if (n->attr.type != FS_FOLDER)
        return remove_name(r, r->staging, n->name, n->attr.type, &is_full, p);
    snprintf(gone, sizeof(gone), "gone.%" PRIu64, n->attr.file);
    const struct fs_request rename = {.op = FS_RENAME,
                                      .file = r->staging,
                                      .name = text_slice(n->name),
                                      .to_folder = r->staging,
                                      .to_name = text_slice(gone)};
    return change(r, &rename, NULL, p) < 0 || empty_directory(r, n->attr.file, p) < 0
               ? -1
               : remove_name(r, r->staging, gone, FS_FOLDER, &is_full, p);
}

static bool is_leftover(const struct restoring *r, const char *name, bool is_ending)
{
    const struct map_backup_job *own = &r->l->w->job;
    char *rest;
    const uint64_t job = strtoull(name, &rest, 10);
    uint64_t turn;

    if (strncmp(name, "gone.", strlen("gone.")) == 0)
        return true;
    if (job == 0 || *rest != '.')
        return false;
    if (job != own->id)
        return live_job_is_over(r->l, job);
    return is_ending || (str_to_u64(rest + 1, &turn) && turn <= own->turn);
}

/* Removes the drafts of this and earlier turns, and all that ended jobs have left. If this job is
 * ending too, the staging directory goes, unless another job uses it. */
static int sweep(struct restoring *r, bool is_ending, struct problem *p)
{
    struct tree_node n = {0};
    bool is_full;

    if (r->staging == 0)
        return 0;
    do {
        if (next_entry(r, r->staging, &n, p) < 0 ||
            (n.attr.file != 0 && is_leftover(r, n.name, is_ending) &&
             remove_leftover(r, &n, p) < 0))
            return -1;
    } while (n.attr.file != 0);
    return is_ending ? remove_name(r, FS_ROOT, STAGING_NAME, FS_FOLDER, &is_full, p) : 0;
}

/* ---- The destination ---- */

static int name_is_taken(struct problem *p)
{
    problem_set(p, PROBLEM_EXISTS, "exists", "the volume already has something of that name");
    problem_action(p, "a restore overwrites nothing: choose another name with --as");
    return -1;
}

/* A name without a slash is beside the original. Any other is a path from the volume's root. */
static int destination_path(const struct restoring *r, const char *as, char path[PLACE_PATH_SIZE],
                            struct problem *p)
{
    const char *original = r->from->path, *slash = strrchr(original, '/');
    const bool is_beside = as != NULL && strchr(as, '/') == NULL && slash != NULL;
    char parsed[PLACE_PATH_SIZE];

    if (as != NULL && place_parse_path(as, parsed, p) < 0)
        return -1;
    const char *name = as != NULL ? parsed : original;
    if (name[0] != '\0' &&
        snprintf(path, PLACE_PATH_SIZE, "%.*s%s", is_beside ? (int)(slash + 1 - original) : 0,
                 original, name) < PLACE_PATH_SIZE)
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_value", "the copy needs a name");
    problem_action(p, "give it one with --as");
    return -1;
}

static int find_destination(struct restoring *r, const char *as, struct problem *p)
{
    const char *volume = strchr(r->from->object->name, ':');
    const struct map_volume *v =
        volume != NULL ? map_volume_by_name(worker_map(r->l->w), volume + 1) : NULL;
    char path[PLACE_PATH_SIZE], *rest = path;
    struct fs_attr attr = {.file = FS_ROOT};

    if (v == NULL || v->kind != MAP_VOLUME_FILES) {
        problem_set(p, PROBLEM_NOT_FOUND, "volume_not_found",
                    "the cluster has no file system %.140s", r->from->object->name);
        problem_action(p, "create it with skerry volume create, or restore all of it");
        return -1;
    }
    r->l->volume = v->id;
    if (destination_path(r, as, path, p) < 0)
        return -1;
    while (strchr(rest, '/') != NULL) {
        if (look_up(r, attr.file, strsep(&rest, "/"), &attr, p) < 0)
            return -1;
        if (attr.type == FS_FOLDER && attr.file <= VOLUME_FILES_MAX) /* not in a snapshot */
            continue;
        problem_set(p, PROBLEM_NOT_FOUND, "not_found",
                    "the volume lacks the directory that is to hold the copy");
        problem_action(p, "restore that directory, or choose another with --as /PATH; symbolic "
                          "links are not followed");
        return -1;
    }
    r->parent = attr.file;
    check(str_copy(r->name, sizeof(r->name), rest));
    return 0;
}

/* In a root that others may write to, they could have made one, to change the copy or to steal it. */
static int find_staging(struct restoring *r, bool creates, struct problem *p)
{
    const struct fs_request make = {.op = FS_MKDIR,
                                    .file = FS_ROOT,
                                    .name = text_slice(STAGING_NAME),
                                    .set_mask = FS_SET_MODE,
                                    .set.mode = 0700};
    struct fs_reply reply;
    struct fs_attr attr;

    if (creates && live_query_files(r->l, &make, 0, &reply, p) < 0)
        return -1;
    if (creates && reply.status != 0 && reply.status != -EEXIST)
        return live_fail(r->l, reply.status, p);
    if (look_up(r, FS_ROOT, STAGING_NAME, &attr, p) < 0)
        return -1;
    if (attr.file == 0)
        return creates ? live_fail(r->l, -ESTALE, p) : 0;
    if (attr.type == FS_FOLDER && attr.uid == 0 && (attr.mode & 077) == 0) {
        r->staging = attr.file;
        return 0;
    }
    problem_set(p, PROBLEM_EXISTS, "exists",
                "the volume's /" STAGING_NAME " is not a directory that only root can use");
    problem_action(p, "rename or remove it");
    return -1;
}

/* ---- The steps ---- */

static int stage(struct restoring *r, struct problem *p)
{
    struct fs_attr attr;

    if (look_up(r, r->parent, r->name, &attr, p) < 0 || find_staging(r, attr.file == 0, p) < 0)
        return -1;
    if (attr.file != 0)
        return name_is_taken(p);
    if (sweep(r, false, p) < 0 || look_up(r, r->staging, r->done, &attr, p) < 0)
        return -1;
    const struct tree_sink sink = {.make = sink_make,
                                   .link = sink_link,
                                   .write = sink_write,
                                   .finish = sink_finish,
                                   .set_xattr = sink_set_xattr,
                                   .arg = r,
                                   .top_directory = r->staging,
                                   .top_name = r->draft};
    const struct fs_request rename = {.op = FS_RENAME,
                                      .file = r->staging,
                                      .name = text_slice(r->draft),
                                      .to_folder = r->staging,
                                      .to_name = text_slice(r->done)};
    if (attr.file == 0 && (tree_copy(r->from, &sink, p) < 0 || change(r, &rename, NULL, p) < 0))
        return -1;
    return live_settle(r->l, r->from->point, p);
}

/* A link never replaces a name. A directory's rename replaces only an empty directory. */
static int publish(struct restoring *r, struct problem *p)
{
    struct fs_attr staged = {0}, there;
    struct fs_reply reply;

    if ((r->staging != 0 && look_up(r, r->staging, r->done, &staged, p) < 0) ||
        look_up(r, r->parent, r->name, &there, p) < 0)
        return -1;
    if (there.file != 0) /* an earlier worker may have published it */
        return staged.file == 0 || staged.file == there.file ? 0 : name_is_taken(p);
    if (staged.file == 0)
        return problem_set(p, PROBLEM_FAILED, "deleted",
                           "the copy was removed or renamed meanwhile");
    const bool is_directory = staged.type == FS_FOLDER;
    const struct fs_request request = {.op = is_directory ? FS_RENAME : FS_LINK_TO,
                                       .file = is_directory ? r->staging : staged.file,
                                       .name = text_slice(r->done),
                                       .to_folder = r->parent,
                                       .to_name = text_slice(r->name)};
    if (live_query_files(r->l, &request, 0, &reply, p) < 0)
        return -1;
    if (reply.status == -EEXIST || reply.status == -ENOTEMPTY || reply.status == -ENOTDIR)
        return name_is_taken(p);
    return reply.status == 0 ? 0 : live_fail(r->l, reply.status, p);
}

int excerpt_restore_files(struct live *l, const struct place *from, const char *as,
                          struct problem *p)
{
    const struct map_backup_job *job = &l->w->job;
    struct restoring r = {.l = l, .from = from};
    struct problem ignored;

    snprintf(r.draft, sizeof(r.draft), "%u.%u", job->id, job->turn);
    snprintf(r.done, sizeof(r.done), "%u.done", job->id);
    l->w->steps = 1;
    if (find_destination(&r, as, p) == 0 &&
        (job->point == 0 ? stage(&r, p) : find_staging(&r, false, p)) == 0 && publish(&r, p) == 0) {
        l->is_tidying = true;
        sweep(&r, true, &ignored); /* the next restore removes what this leaves */
        return 0;
    }
    l->is_tidying = true;
    if (live_gives_up(l, p))
        sweep(&r, true, &ignored);
    return -1;
}
