/* Reads, writes and finds the records of mappings (mapping.h). A record is a JSON file that
 * outlives its process. The process that serves the mapping holds a POSIX lock on it, which shows
 * others that it is running. */

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "attach/device_host.h"
#include "attach/device_link.h"
#include "attach/mapping.h"
#include "base/text.h"
#include "host/api.h"

#define SUFFIX ".map"

bool mapping_folder_of(const char *dir, char dst[NODEDIR_PATH_MAX])
{
    if (strcmp(dir, "/var/lib/skerry") == 0)
        return str_copy(dst, NODEDIR_PATH_MAX, MAPPING_OWN_FOLDER);
    return nodedir_path(dir, "maps", dst, NODEDIR_PATH_MAX);
}

int mapping_folder(const struct target *t, char dst[NODEDIR_PATH_MAX], struct problem *p)
{
    char dir[NODEDIR_PATH_MAX];

    if (cluster_dir(t, dir, p) < 0)
        return -1;
    if (mapping_folder_of(dir, dst))
        return 0;
    return problem_set(p, PROBLEM_USAGE, "usage", "the path of --dir is too long");
}

void mapping_escape(const char *image, char dst[MAPPING_ESCAPED_MAX])
{
    char *end = dst;

    for (const char *s = image; *s != '\0' && end - dst < MAPPING_ESCAPED_MAX - 5; s++) {
        if (*s == '/')
            *end++ = '-';
        else if (isalnum((unsigned char)*s) || *s == '_' || (*s == '.' && s != image))
            *end++ = *s;
        else
            end += snprintf(end, 5, "\\x%02x", (unsigned char)*s);
    }
    *end = '\0';
}

static void record_path(const char *folder, const char *image, char dst[NODEDIR_PATH_MAX])
{
    char escaped[MAPPING_ESCAPED_MAX];

    mapping_escape(image, escaped);
    snprintf(dst, NODEDIR_PATH_MAX, "%s/%s" SUFFIX, folder, escaped);
}

void mapping_ref_of(const struct map *m, const struct client_handle *h, char dst[REF_MAX])
{
    const struct map_snapshot *t = map_snapshot(m, client_handle_snapshot(h));

    if (t != NULL)
        map_snapshot_ref(m, t, dst);
    else
        map_image_ref(m, client_handle_id(h), dst);
}

void mapping_name_of(const struct map *m, const struct client_handle *h, char dst[MAPPING_NAME_MAX])
{
    const struct map_image *row = map_image(m, client_handle_id(h));
    const struct map_snapshot *t = map_snapshot(m, client_handle_snapshot(h));

    if (row == NULL || !map_image_is_device(row))
        return;
    if (t != NULL)
        snprintf(dst, MAPPING_NAME_MAX, "%s@%s", row->name, t->name);
    else if (!client_handle_is_snapshot(h))
        str_copy(dst, MAPPING_NAME_MAX, row->name);
}

json_t *mapping_record_json(const struct mapping_record *r)
{
    char device[32], link[DEVICE_LINK_MAX];
    const bool has_name = r->name[0] != '\0';

    snprintf(device, sizeof(device), "/dev/nbd%u", r->index);
    device_link_path(r->name, link);
    return json_pack("{s:s, s:s?, s:s?, s:b, s:b, s:s?, s:s?, s:s?, s:I, s:b, s:b, s:b, s:I, s:b}",
                     "image", r->image, "device", r->index != DEVICE_NONE ? device : NULL, "socket",
                     r->index == DEVICE_NONE && r->socket[0] != '\0' ? r->socket : NULL,
                     "read_only", r->is_read_only, "served", r->is_running && r->is_ready, "ref",
                     r->ref[0] != '\0' ? r->ref : NULL, "name", has_name ? r->name : NULL, "path",
                     has_name && r->index != DEVICE_NONE ? link : NULL, "size_bytes",
                     (json_int_t)r->size, "wait_for_space", r->waits_for_space, "waiting_for_space",
                     r->is_waiting, "no_probe", device_is_unprobed(r->index), "attachment_id",
                     (json_int_t)r->attachment, "io_errors", r->has_fenced_client);
}

/* Parses a record's JSON. Trailing bytes are ignored: they belong to a longer record that is just
 * being overwritten. */
static json_t *record_text(int fd)
{
    char text[4096];
    ssize_t len = pread(fd, text, sizeof(text), 0);

    return len > 0 ? json_loadb(text, (size_t)len, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
}

/* Reads a record, and returns false if it is incomplete or invalid. A device that no longer belongs
 * to the image is reported as DEVICE_NONE. */
static bool record_read(int fd, struct mapping_record *out)
{
    json_t *o = record_text(fd);
    const char *image = json_string_value(json_object_get(o, "image"));
    const char *device = json_string_value(json_object_get(o, "device"));
    const char *path = json_string_value(json_object_get(o, "socket"));
    uint64_t index = DEVICE_NONE;

    *out = (struct mapping_record){.is_read_only = json_is_true(json_object_get(o, "read_only")),
                                   .is_ready = json_is_true(json_object_get(o, "served"))};
    bool is_good = image != NULL && str_copy(out->image, sizeof(out->image), image) &&
                   (path == NULL || str_copy(out->socket, sizeof(out->socket), path)) &&
                   (device == NULL || (strncmp(device, "/dev/nbd", 8) == 0 &&
                                       str_to_u64(device + 8, &index) && index < DEVICE_NONE));
    out->index = device_is_there((uint32_t)index, out->image) ? (uint32_t)index : DEVICE_NONE;
    out->is_ready &= out->index == index;
    out->identity = (uint64_t)json_integer_value(json_object_get(o, "identity"));
    out->client = (uint64_t)json_integer_value(json_object_get(o, "client"));
    str_copy(out->ref, sizeof(out->ref), api_text_of(o, "ref"));
    str_copy(out->name, sizeof(out->name), api_text_of(o, "name"));
    out->size = (uint64_t)json_integer_value(json_object_get(o, "size_bytes"));
    out->epoch = (uint32_t)json_integer_value(json_object_get(o, "epoch"));
    out->attachment = (uint32_t)json_integer_value(json_object_get(o, "attachment"));
    out->waits_for_space = json_is_true(json_object_get(o, "wait_for_space"));
    out->is_waiting =
        out->index != DEVICE_NONE && json_is_true(json_object_get(o, "waiting_for_space"));
    out->has_fenced_client = json_is_true(json_object_get(o, "io_errors"));
    out->is_fenced = json_is_true(json_object_get(o, "fenced"));
    out->is_locked_out = json_is_true(json_object_get(o, "locked_out"));
    json_decref(o);
    return is_good;
}

int mapping_record_take(const char *folder, const char *image, int *out,
                        struct mapping_record *before, struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    record_path(folder, image, path);
    if (mkdir(folder, 0755) == 0)
        chmod(folder, 0755); /* regardless of the umask: other users may need the sockets */
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return problem_set(p, PROBLEM_FAILED, "directory_failed", "cannot write %.200s: %s", path,
                           strerror(errno));
    if (fcntl(fd, F_SETLK, &whole) < 0) {
        close(fd);
        problem_set(p, PROBLEM_EXISTS, "mapped", "%.200s is already mapped", image);
        problem_action(p, "see where with skerry maps, or unmap it with skerry unmap %.200s",
                       image);
        return -1;
    }
    if (!record_read(fd, before) || strcmp(before->image, image) != 0)
        *before = (struct mapping_record){.index = DEVICE_NONE};
    *out = fd;
    return 0;
}

int mapping_record_write(int fd, const struct mapping_record *r, struct problem *p)
{
    json_t *o = mapping_record_json(r);
    json_object_set_new(o, "identity", json_integer((json_int_t)r->identity));
    json_object_set_new(o, "client", json_integer((json_int_t)r->client));
    json_object_set_new(o, "epoch", json_integer(r->epoch));
    json_object_set_new(o, "attachment", json_integer(r->attachment));
    json_object_set_new(o, "fenced", json_boolean(r->is_fenced));
    json_object_set_new(o, "locked_out", json_boolean(r->is_locked_out));
    if (r->clients != NULL)
        json_object_set(o, "clients", r->clients);
    char *text = json_dumps(o, 0);
    size_t len = strlen(text);
    bool is_written = pwrite(fd, text, len, 0) == (ssize_t)len && ftruncate(fd, (off_t)len) == 0;

    free(text);
    json_decref(o);
    return is_written ? 0
                      : problem_set(p, PROBLEM_FAILED, "directory_failed",
                                    "cannot record the mapping: %s", strerror(errno));
}

void mapping_record_remove(const char *folder, const char *image)
{
    char path[NODEDIR_PATH_MAX];

    record_path(folder, image, path);
    unlink(path);
}

/* ---- Finding records ---- */

static bool record_load(const char *path, struct mapping_record *out)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    bool is_good = fd >= 0 && record_read(fd, out);

    if (is_good && fcntl(fd, F_GETLK, &whole) == 0 && whole.l_type != F_UNLCK) {
        out->is_running = true;
        out->pid = whole.l_pid;
    }
    if (fd >= 0)
        close(fd);
    return is_good;
}

void mapping_records_each(const char *folder,
                          void (*each)(void *arg, const struct mapping_record *r), void *arg)
{
    char path[NODEDIR_PATH_MAX];
    struct mapping_record r;
    struct dirent *e;
    DIR *d = opendir(folder);

    while (d != NULL && (e = readdir(d)) != NULL) {
        size_t len = strlen(e->d_name);
        if (len > strlen(SUFFIX) && strcmp(e->d_name + len - strlen(SUFFIX), SUFFIX) == 0 &&
            nodedir_path(folder, e->d_name, path, sizeof(path)) && record_load(path, &r))
            each(arg, &r);
    }
    if (d != NULL)
        closedir(d);
}

struct gathering {
    const char *folder;
    json_t *array;
};

static void gather(void *arg, const struct mapping_record *r)
{
    const struct gathering *g = arg;
    char path[NODEDIR_PATH_MAX];

    record_path(g->folder, r->image, path);
    int fd = r->is_running ? open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW) : -1;
    if (fd < 0)
        return;
    json_t *o = record_text(fd);
    json_array_extend(g->array, json_object_get(o, "clients"));
    json_decref(o);
    close(fd);
}

void mapping_clients_each(const char *folder, json_t *array)
{
    struct gathering g = {folder, array};

    mapping_records_each(folder, gather, &g);
}

struct search {
    const char *name;
    struct mapping_record *out;
    bool is_found;
};

static void match_as_mapped(void *arg, const struct mapping_record *r)
{
    struct search *s = arg;
    char device[32];

    snprintf(device, sizeof(device), "/dev/nbd%u", r->index);
    if (strcmp(s->name, r->image) != 0 && strcmp(s->name, r->socket) != 0 &&
        (r->index == DEVICE_NONE || strcmp(s->name, device) != 0))
        return;
    *s->out = *r;
    s->is_found = true;
}

bool mapping_record_find(const char *folder, const char *name, struct mapping_record *out)
{
    struct search s = {.name = name, .out = out};

    if (name[0] != '\0')
        mapping_records_each(folder, match_as_mapped, &s);
    return s.is_found;
}

static void match_current(void *arg, const struct mapping_record *r)
{
    struct search *s = arg;
    char link[DEVICE_LINK_MAX];

    device_link_path(r->name, link);
    if (r->name[0] == '\0' || (s->is_found && !r->is_running))
        return;
    if (strcmp(s->name, r->ref) == 0 || strcmp(s->name, r->name) == 0 ||
        strcmp(s->name, link) == 0) {
        *s->out = *r;
        s->is_found = true;
    }
}

bool mapping_record_find_current(const char *folder, const char *name, struct mapping_record *out)
{
    struct search s = {.name = name, .out = out};

    mapping_records_each(folder, match_current, &s);
    return s.is_found;
}
