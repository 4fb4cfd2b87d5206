#include "kube/csi/attachment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "host/api.h"
#include "io/wait.h"
#include "kube/csi/firewall.h"

enum {
    PATHS_WANTED = 3,
    POLL_MS = 100,
    REPAIR_MS = 15000,
    SPARE_ROUNDS = 20, /* missing spare paths are looked for only in every so many rounds */
};

/* Held while paths are added or removed. The repair cannot wait for a volume's turn instead, because
 * the call that has the turn may be waiting for the repair. */
static pthread_mutex_t paths_lock = PTHREAD_MUTEX_INITIALIZER;

static void lock_paths(struct csi_call *c)
{
    csi_step(c, "waiting for another NVMe connection to open or close");
    pthread_mutex_lock(&paths_lock);
}

static void read_device(struct csi_call *c, struct csi_attachment *a)
{
    a->device = csi_device_read(c, csi_subsystems(c), a->nqn);
}

/* ---- Records ---- */

static const char *record_path(struct csi_call *c, const struct csi_attachment *a)
{
    return csi_format(c, "%s/%s.json", c->driver->config.state, csi_word(c, a->volume.id));
}

static int record_read(struct csi_call *c, const char *path, struct csi_attachment *a)
{
    json_t *record = csi_keep(c, json_load_file(path, 0, NULL));
    int is_read_only, is_formatting;
    const char *id;

    if (record == NULL && access(path, F_OK) < 0 && errno == ENOENT)
        return csi_fail(c, GRPC_NOT_FOUND, "the volume is not staged on this worker");
    if (json_unpack(record, "{s:s, s:s, s:b, s:b}", "volume", &id, "nqn", &a->nqn, "read_only",
                    &is_read_only, "formatting", &is_formatting) < 0)
        return csi_fail(c, GRPC_INTERNAL, "cannot read %s: remove it if it is damaged", path);
    a->is_read_only = is_read_only;
    a->is_formatting = is_formatting;
    return csi_volume_parse(c, id, &a->volume);
}

int csi_attachment_load(struct csi_call *c, struct csi_attachment *a)
{
    if (record_read(c, record_path(c, a), a) < 0)
        return -1;
    read_device(c, a);
    return 0;
}

static int sync_path(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return -1;
    const int result = fsync(fd);
    close(fd);
    return result;
}

int csi_attachment_save(struct csi_call *c, const struct csi_attachment *a)
{
    const char *path = record_path(c, a), *draft = csi_format(c, "%s.new", path);
    const json_t *record =
        csi_keep(c, json_pack("{s:s, s:s, s:b, s:b}", "volume", a->volume.id, "nqn", a->nqn,
                              "read_only", a->is_read_only, "formatting", a->is_formatting));

    if (json_dump_file(record, draft, 0) < 0 || sync_path(draft) < 0 || rename(draft, path) < 0 ||
        sync_path(c->driver->config.state) < 0)
        return csi_fail_errno(c, "write", path);
    return 0;
}

/* ---- Paths. All of this needs the lock. ---- */

static bool has_path_to(struct csi_call *c, const struct csi_device *d, const json_t *portal)
{
    for (uint32_t n = 0; n < d->paths_count; n++) {
        if (csi_path_leads_to(c, &d->paths[n], portal))
            return true;
    }
    return false;
}

static bool is_listed(struct csi_call *c, const struct csi_path *path, const json_t *portals)
{
    for (size_t n = 0; n < json_array_size(portals); n++) {
        if (csi_path_leads_to(c, path, json_array_get(portals, n)))
            return true;
    }
    return false;
}

static int guard_portals(struct csi_call *c, const json_t *portals)
{
    for (size_t n = 0; n < json_array_size(portals); n++)
        csi_firewall_add_port(
            json_integer_value(json_object_get(json_array_get(portals, n), "port")));
    return csi_firewall_ensure(c);
}

/* Fails only if that leaves no live path. A dead path is dropped only while another one works. */
static int update_paths(struct csi_call *c, const struct csi_attachment *a, const json_t *row)
{
    const json_t *portals = json_object_get(json_object_get(row, "nvme"), "portals");
    const struct csi_device *d = &a->device;
    const char *host = api_text_of(row, "host");
    const bool needs_dhchap = strcmp(api_text_of(row, "authentication"), "mutual") == 0;
    const struct csi_secrets *secrets =
        needs_dhchap ? csi_secrets_derive(c, a->volume.id, host) : NULL;
    uint32_t live_count = d->live_count;

    if (needs_dhchap && (secrets == NULL || csi_initiator_check_dhchap(c) < 0))
        return live_count > 0 ? 0 : -1;
    /* A new device needs the firewall or a secret. One that is in use must keep its paths. */
    if (guard_portals(c, portals) < 0 && !needs_dhchap && d->paths_count == 0)
        return -1;
    csi_set_error(c, GRPC_UNAVAILABLE, "no storage node serves %s over NVMe/TCP", a->volume.id);
    for (size_t n = 0; n < json_array_size(portals) && live_count < PATHS_WANTED; n++) {
        const json_t *portal = json_array_get(portals, n);
        if (json_is_true(json_object_get(portal, "up")) && !has_path_to(c, d, portal))
            live_count += csi_path_connect(c, portal, a->nqn, host, secrets) == 0;
    }
    for (uint32_t n = 0; n < d->paths_count && d->is_usable; n++) {
        if (!d->paths[n].is_live && !is_listed(c, &d->paths[n], portals))
            csi_path_disconnect(c, &d->paths[n]);
    }
    return live_count > 0 ? 0 : -1;
}

static int drop_paths(struct csi_call *c, struct csi_attachment *a)
{
    read_device(c, a);
    for (uint32_t n = 0; n < a->device.paths_count; n++) {
        if (csi_path_disconnect(c, &a->device.paths[n]) < 0)
            return -1;
    }
    return 0;
}

static int connect_locked(struct csi_call *c, struct csi_attachment *a, const json_t *row)
{
    struct csi_attachment old = {.nqn = ""};

    if (record_read(c, record_path(c, a), &old) < 0 && c->code != GRPC_NOT_FOUND)
        return -1;
    if (strcmp(old.nqn, a->nqn) == 0)
        a->is_formatting = old.is_formatting;
    else if (drop_paths(c, &old) < 0 || csi_attachment_save(c, a) < 0)
        return -1;
    read_device(c, a);
    return update_paths(c, a, row);
}

/* ---- Staging ---- */

static const json_t *own_row(struct csi_call *c, const json_t *image)
{
    struct csi_worker self;

    return csi_worker_parse(c, csi_worker_id(c), &self) == 0 ? csi_worker_attachment(&self, image)
                                                             : NULL;
}

static const char *nqn_of(const json_t *row)
{
    return api_text_of(json_object_get(row, "nvme"), "nqn");
}

int csi_attachment_wait(struct csi_call *c, struct csi_attachment *a, int64_t size)
{
    csi_step(c, "waiting for the kernel's NVMe device");
    for (uint64_t pause_ms = POLL_MS;; pause_ms += POLL_MS) {
        read_device(c, a);
        if (a->device.is_usable && a->device.size >= size)
            return 0;
        if (a->device.paths_count == 0 || monotonic_ms() >= c->deadline_ms)
            return csi_fail(c, GRPC_UNAVAILABLE, "the NVMe device of %s %s", a->volume.id,
                            a->device.is_usable ? "has not grown yet" : "has no working path");
        sleep_ms(pause_ms);
    }
}

int csi_attachment_connect(struct csi_call *c, struct csi_attachment *a)
{
    const json_t *image = csi_api(c, "GET", NULL, "%s/attachments", a->volume.path);
    const json_t *own = own_row(c, image);

    if (image == NULL)
        return -1;
    if (own == NULL)
        return csi_fail(c, GRPC_FAILED_PRECONDITION, "%s is not attached to this worker",
                        a->volume.id);
    if (csi_initiator_load(c) < 0)
        return -1;
    a->nqn = nqn_of(own);
    a->is_read_only = json_is_true(json_object_get(own, "read_only"));
    a->is_locked_out = csi_is_locked_out(image, own);
    lock_paths(c);
    const int result = connect_locked(c, a, own);
    pthread_mutex_unlock(&paths_lock);
    return result < 0 ? -1 : csi_attachment_wait(c, a, 1);
}

int csi_attachment_disconnect(struct csi_call *c, struct csi_attachment *a)
{
    const char *path = record_path(c, a);

    lock_paths(c);
    int result = drop_paths(c, a);
    if (result == 0 && unlink(path) < 0)
        result = csi_fail_errno(c, "remove", path);
    pthread_mutex_unlock(&paths_lock);
    return result;
}

/* The cluster lets a host in again once it has shut all of its paths down, which it notes a moment later. */
int csi_attachment_readmit(struct csi_call *c, struct csi_attachment *a)
{
    for (uint64_t pause_ms = POLL_MS; a->is_locked_out; pause_ms += POLL_MS) {
        if (monotonic_ms() >= c->deadline_ms)
            return csi_fail(c, GRPC_UNAVAILABLE,
                            "this worker is locked out of %s: see skerry image admit",
                            a->volume.id);
        if (csi_attachment_disconnect(c, a) < 0)
            return -1;
        sleep_ms(pause_ms);
        if (csi_attachment_connect(c, a) < 0)
            return -1;
    }
    return 0;
}

/* ---- Repair ---- */

/* `row` was fetched without the lock, so it says nothing about a record that has changed since. */
static int repair_locked(struct csi_call *c, const struct csi_attachment *before, const json_t *row)
{
    struct csi_attachment a = {.volume = before->volume};

    if (csi_attachment_load(c, &a) < 0)
        return csi_ok_if_missing(c);
    if (strcmp(a.nqn, before->nqn) != 0)
        return 0;
    if (strcmp(nqn_of(row), a.nqn) == 0)
        return update_paths(c, &a, row);
    if (a.device.live_count > 0)
        return 0;
    log_warn("csi", "%s was detached from this worker: failing its I/O", a.volume.id);
    return drop_paths(c, &a);
}

static int repair(struct csi_call *c, const char *path, const json_t *subsystems, bool wants_spares)
{
    struct csi_attachment a;

    if (record_read(c, path, &a) < 0)
        return csi_ok_if_missing(c);
    const struct csi_device d = csi_device_read(c, subsystems, a.nqn);
    const bool is_complete = d.live_count >= PATHS_WANTED && d.live_count == d.paths_count;
    if (d.paths_count == 0 || is_complete || (d.is_usable && !wants_spares))
        return 0;
    const json_t *image = csi_api(c, "GET", NULL, "%s/attachments", a.volume.path);
    if (image == NULL && c->code != GRPC_NOT_FOUND)
        return -1;
    lock_paths(c);
    const int result = repair_locked(c, &a, own_row(c, image));
    pthread_mutex_unlock(&paths_lock);
    return result;
}

int csi_attachments_repair(struct csi_call *c)
{
    static unsigned round;
    const bool wants_spares = round++ % SPARE_ROUNDS == 0;
    const char *state = c->driver->config.state;
    const json_t *subsystems = NULL;
    DIR *dir = opendir(state);

    if (dir == NULL)
        return csi_fail_errno(c, "read", state);
    csi_step(c, "repairing NVMe paths");
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        const char *suffix = strrchr(entry->d_name, '.');
        struct csi_call one;
        if (suffix == NULL || strcmp(suffix, ".json") != 0)
            continue;
        subsystems = subsystems != NULL ? subsystems : csi_subsystems(c);
        csi_call_init(&one, c->driver, REPAIR_MS);
        if (repair(&one, csi_format(c, "%s/%s", state, entry->d_name), subsystems, wants_spares) <
            0)
            log_warn("csi", "cannot repair NVMe paths: %s", one.text);
        csi_call_deinit(&one);
    }
    closedir(dir);
    return 0;
}
