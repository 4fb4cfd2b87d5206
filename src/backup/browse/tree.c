/*
 * A tree is copied depth first. A directory's entries are taken a page at a time, and the data of a
 * page's files is downloaded together, so that neighbours in a pack share a request. The walk keeps
 * its own stack, since a volume does not limit the depth of its directories.
 */

#include "backup/browse/tree.h"

#include <stdlib.h>
#include <sys/param.h>

#include "backup/browse/escape.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/pool.h"
#include "base/text.h"
#include "transfer/image_io.h"

enum {
    PAGE_NODES = 1000,
    ENTRY_BYTES_MAX = 152 + FS_NAME_MAX + 1, /* as fs_request.count counts an entry */
    DOTS = 2,                                /* "." and ".." begin every listing */
};

/* ---- Listing ---- */

static bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* Returns false if the entries are not what a sound database would list. */
static bool take_entries(const struct fs_reply *reply, uint64_t cookie, uint32_t max,
                         struct tree_node *nodes, size_t *count, bool *is_end)
{
    struct fs_entry e;
    size_t at = 0;

    for (int dots = cookie == 0 ? DOTS : 0; *count < max && at < reply->entries.len; dots--) {
        if (!fs_entry_next(reply->entries, &at, &e) || !e.has_attr || e.cookie <= cookie)
            return false;
        cookie = e.cookie;
        struct tree_node *n = &nodes[*count];
        *n = (struct tree_node){.attr = e.attr, .cookie = e.cookie};
        memcpy(n->name, e.name.base, e.name.len);
        if (is_dots(n->name) != (dots > 0) || strcspn(n->name, "/") != e.name.len)
            return false;
        *count += dots <= 0;
    }
    *is_end = reply->end && at == reply->entries.len;
    return *is_end || *count > 0;
}

int tree_list(struct point_volume *v, uint64_t directory, uint64_t cookie, uint32_t max,
              struct tree_node **nodes, size_t *count, bool *is_end, struct problem *p)
{
    const struct fs_request request = {.op = FS_READDIR,
                                       .file = directory,
                                       .cookie = cookie,
                                       .count = (max + DOTS) * ENTRY_BYTES_MAX,
                                       .plus = true};
    struct files_answer answer = {0};

    *nodes = mem_realloc(NULL, max * sizeof(**nodes));
    *count = 0;
    int result = point_volume_query_files(v, &request, &answer, p);
    if (result == 0 && !take_entries(&answer.reply, cookie, max, *nodes, count, is_end))
        result = point_volume_damaged(v, p);
    free(answer.memory);
    return result;
}

int tree_read_link(struct point_volume *v, uint64_t file, char text[FS_LINK_MAX + 1],
                   struct problem *p)
{
    const struct fs_request request = {.op = FS_READLINK, .file = file};
    struct files_answer answer = {0};
    int result = point_volume_query_files(v, &request, &answer, p);
    const struct slice found = answer.reply.text;

    if (result == 0 &&
        (found.len == 0 || found.len > FS_LINK_MAX || memchr(found.base, 0, found.len) != NULL))
        result = point_volume_damaged(v, p);
    else if (result == 0)
        *(char *)mempcpy(text, found.base, found.len) = '\0';
    free(answer.memory);
    return result;
}

/* ---- The state of a walk ---- */

/* A directory, or a node with several names, that the walk has met. */
struct seen {
    struct hash_link by_file;
    struct seen *next;
    uint64_t copy;
};

/* A directory that is being copied. */
struct frame {
    struct frame *parent;
    struct tree_node directory;
    uint64_t cookie;
    bool is_listed;             /* `children` is of the last page */
    struct tree_node *children; /* the subdirectories of the current page */
    size_t count, next;
};

struct walk {
    const struct place *from;
    const struct tree_sink *sink;
    struct frame *top;
    struct hash seen;
    struct seen *all_seen;
    struct tree_node **files; /* whose data is being downloaded */
    uint64_t last_lost;       /* the file that was last added to sink->lost */
};

static struct seen *seen_find(const struct walk *w, uint64_t file)
{
    struct hash_link *link = hash_find(&w->seen, file);

    return link != NULL ? container_of(link, struct seen, by_file) : NULL;
}

static void seen_add(struct walk *w, const struct tree_node *n)
{
    struct seen *s = mem_zalloc(sizeof(*s));

    *s = (struct seen){.next = w->all_seen, .copy = n->copy};
    w->all_seen = s;
    hash_insert(&w->seen, &s->by_file, n->attr.file);
}

/* Adds the path of a node in the current directory to one of the sink's arrays. */
static void note(const struct walk *w, json_t *list, const struct tree_node *n, const char *why)
{
    const size_t base = strlen(w->from->path);
    size_t len = base;

    const struct tree_node *at = n;
    for (const struct frame *f = w->top; f != NULL; at = &f->directory, f = f->parent)
        len += 1 + strlen(at->name);
    char *path = mem_zalloc(len + 1), *start = path + len;
    at = n;
    for (const struct frame *f = w->top; f != NULL; at = &f->directory, f = f->parent) {
        start -= strlen(at->name);
        memcpy(start, at->name, strlen(at->name));
        *--start = '/';
    }
    memcpy(path, w->from->path, base);
    json_array_append_new(list, json_pack("{s:o, s:s}", "path",
                                          escape_name(text_slice(path + (base == 0 && len > 0))),
                                          "why", why));
    free(path);
}

static uint64_t current_directory(const struct walk *w)
{
    return w->top != NULL ? w->top->directory.copy : w->sink->top_directory;
}

/* ---- Extended attributes ---- */

/* Returns as sink->set_xattr() does. */
static int copy_listed_xattrs(const struct walk *w, const struct tree_node *n, struct slice names,
                              struct problem *p)
{
    struct fs_request request = {.op = FS_XATTR_GET, .file = n->attr.file};
    struct files_answer answer = {0};
    int result = 0;

    for (size_t at = 0; result >= 0 && fs_xattr_next(names, &at, &request.name);) {
        int stored = point_volume_query_files(w->from->volume, &request, &answer, p);
        if (stored == 0)
            stored = w->sink->set_xattr(w->sink->arg, n, request.name, answer.reply.text, p);
        result = stored != 0 ? stored : result;
    }
    free(answer.memory);
    return result;
}

static int copy_xattrs(const struct walk *w, const struct tree_node *n, struct problem *p)
{
    struct fs_request request = {.op = FS_XATTR_LIST, .file = n->attr.file, .count = UINT32_MAX};
    struct files_answer answer = {0};
    bool is_incomplete = false;
    int result = 0;

    if (w->sink->set_xattr == NULL || (n->attr.type != FS_FILE && n->attr.type != FS_FOLDER))
        return 0;
    for (int pages = 0; result >= 0 && !answer.reply.end; pages++) {
        result = pages < FS_XATTRS_MAX
                     ? point_volume_query_files(w->from->volume, &request, &answer, p)
                     : point_volume_damaged(w->from->volume, p);
        if (result == 0)
            result = copy_listed_xattrs(w, n, answer.reply.text, p);
        is_incomplete |= result > 0;
        request.cookie = answer.reply.offset;
    }
    free(answer.memory);
    if (result >= 0 && is_incomplete)
        note(w, w->sink->skipped, n, "the destination cannot store all its extended attributes");
    return result < 0 ? -1 : 0;
}

/* ---- The files of a page ---- */

int tree_write_sparse(const struct tree_sink *sink, const struct tree_node *node, uint64_t offset,
                      struct slice data, struct problem *p)
{
    const uint8_t *bytes = data.base;

    for (size_t at = 0, run; at < data.len; at += run) {
        bool is_zero;
        run = image_run(bytes + at, data.len - at, &is_zero);
        if (!is_zero &&
            sink->write(sink->arg, node, offset + at, (struct slice){bytes + at, run}, p) < 0)
            return -1;
    }
    return 0;
}

static int on_data(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                   struct problem *p)
{
    struct walk *w = arg;
    const struct tree_node *n = w->files[index];

    if (data != NULL)
        return tree_write_sparse(w->sink, n, offset, (struct slice){data, len}, p);
    if (w->last_lost != n->attr.file)
        note(w, w->sink->lost, n, "it has zeros in place of lost data");
    w->last_lost = n->attr.file;
    return 0;
}

/* Copies a file whose data is in the database. Otherwise it leaves *is_inline false. */
static int copy_inline(const struct walk *w, const struct tree_node *n, bool *is_inline,
                       struct problem *p)
{
    const struct fs_request request = {.op = FS_READ_CHECK, .file = n->attr.file, .plus = true};
    struct files_answer answer = {0};
    int result = point_volume_query_files(w->from->volume, &request, &answer, p);
    const struct slice text = answer.reply.text;

    *is_inline = result == 0 && text.len > 0;
    if (*is_inline)
        result = tree_write_sparse(w->sink, n, 0,
                                   (struct slice){text.base, MIN(text.len, n->attr.size)}, p);
    free(answer.memory);
    return result;
}

/* Creates a node that is no directory. If it is new and has data in chunks, it sets *has_chunks. */
static int make_node(struct walk *w, struct tree_node *n, bool *has_chunks, struct problem *p)
{
    const struct tree_sink *sink = w->sink;
    const struct seen *seen = seen_find(w, n->attr.file);
    const bool has_data = n->attr.type == FS_FILE && n->attr.size > 0;
    char text[FS_LINK_MAX + 1] = "";
    bool is_inline = false;

    if (seen != NULL) {
        n->copy = seen->copy;
        return sink->link(sink->arg, current_directory(w), n, p);
    }
    if (n->attr.size > FS_SIZE_MAX)
        return point_volume_damaged(w->from->volume, p);
    if ((n->attr.type == FS_LINK && tree_read_link(w->from->volume, n->attr.file, text, p) < 0) ||
        sink->make(sink->arg, current_directory(w), n, text, p) < 0)
        return -1;
    if (n->copy == 0) {
        note(w, sink->skipped, n, "this user may not create such a node");
        return 0;
    }
    if (copy_xattrs(w, n, p) < 0)
        return -1;
    if (n->attr.links > 1)
        seen_add(w, n);
    if (has_data && n->attr.size <= FS_INLINE_MAX && copy_inline(w, n, &is_inline, p) < 0)
        return -1;
    *has_chunks = has_data && !is_inline;
    return *has_chunks ? 0 : sink->finish(sink->arg, n, p);
}

static int by_file(const void *a, const void *b)
{
    const uint64_t x = (*(struct tree_node *const *)a)->attr.file;
    const uint64_t y = (*(struct tree_node *const *)b)->attr.file;

    return (x > y) - (x < y);
}

static int download(struct walk *w, size_t count, struct problem *p)
{
    const struct point_sink sink = {on_data, w, .salvages = w->sink->lost != NULL};
    struct point_range *ranges = mem_zalloc((count + 1) * sizeof(*ranges));
    int result = 0;

    qsort(w->files, count, sizeof(struct tree_node *), by_file);
    for (size_t i = 0; i < count; i++) {
        ranges[i] = (struct point_range){w->files[i]->attr.file, 0, w->files[i]->attr.size};
        if (i > 0 && ranges[i].file == ranges[i - 1].file) /* two names, but one link */
            result = point_volume_damaged(w->from->volume, p);
    }
    if (result == 0)
        result = point_volume_read(w->from->volume, ranges, count, &sink, p);
    for (size_t i = 0; i < count && result == 0; i++)
        result = w->sink->finish(w->sink->arg, w->files[i], p);
    free(ranges);
    return result;
}

/* Copies the nodes that are not directories. */
static int copy_files(struct walk *w, struct tree_node *nodes, size_t count, struct problem *p)
{
    size_t files_count = 0;

    for (size_t i = 0; i < count; i++) {
        bool has_chunks = false;
        if (nodes[i].attr.type != FS_FOLDER && make_node(w, &nodes[i], &has_chunks, p) < 0)
            return -1;
        if (has_chunks)
            w->files[files_count++] = &nodes[i];
    }
    return download(w, files_count, p);
}

/* ---- Directories ---- */

static int enter(struct walk *w, struct tree_node *directory, struct problem *p)
{
    if (seen_find(w, directory->attr.file) != NULL) /* the tree has a cycle */
        return point_volume_damaged(w->from->volume, p);
    if (w->sink->make(w->sink->arg, current_directory(w), directory, "", p) < 0 ||
        copy_xattrs(w, directory, p) < 0)
        return -1;
    check(directory->copy != 0);
    seen_add(w, directory);
    struct frame *f = mem_zalloc(sizeof(*f));
    *f = (struct frame){.parent = w->top, .directory = *directory};
    w->top = f;
    return 0;
}

static void leave(struct walk *w)
{
    struct frame *f = w->top;

    w->top = f->parent;
    free(f->children);
    free(f);
}

/* Copies the files of the directory's next page, and keeps its subdirectories for later. */
static int take_page(struct walk *w, struct frame *f, struct problem *p)
{
    size_t count;

    free(f->children);
    f->count = f->next = 0;
    if (tree_list(w->from->volume, f->directory.attr.file, f->cookie, PAGE_NODES, &f->children,
                  &count, &f->is_listed, p) < 0 ||
        copy_files(w, f->children, count, p) < 0)
        return -1;
    for (size_t i = 0; i < count; i++) {
        f->cookie = f->children[i].cookie;
        if (f->children[i].attr.type == FS_FOLDER)
            f->children[f->count++] = f->children[i];
    }
    f->children = mem_realloc(f->children, (f->count + 1) * sizeof(*f->children));
    return 0;
}

static int step(struct walk *w, struct problem *p)
{
    struct frame *f = w->top;

    if (f->next < f->count)
        return enter(w, &f->children[f->next++], p);
    if (!f->is_listed)
        return take_page(w, f, p);
    const int result = w->sink->finish(w->sink->arg, &f->directory, p);
    leave(w);
    return result;
}

int tree_copy(const struct place *from, const struct tree_sink *sink, struct problem *p)
{
    struct tree_node *files[PAGE_NODES], top = {.attr = from->attr};
    struct walk w = {.from = from, .sink = sink, .files = files};

    check(from->kind == PLACE_NODE && str_copy(top.name, sizeof(top.name), sink->top_name));
    hash_init(&w.seen, 0);
    int result = top.attr.type == FS_FOLDER ? enter(&w, &top, p) : copy_files(&w, &top, 1, p);
    while (result == 0 && w.top != NULL)
        result = step(&w, p);
    while (w.top != NULL)
        leave(&w);
    hash_deinit(&w.seen);
    for (struct seen *s; (s = w.all_seen) != NULL; free(s))
        w.all_seen = s->next;
    return result;
}
