/* Starts, stops and unmaps mappings from outside their process. It manages each mapping's systemd
 * service, skerry-map@IMAGE.service, and the file with that service's options. */

#include "attach/mapping.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "attach/device_host.h"
#include "attach/device_link.h"
#include "base/log.h"
#include "base/text.h"
#include "host/service.h"
#include "io/wait.h"

#define OPTIONS_FOLDER "/var/lib/skerry/maps"

enum {
    START_S = 60, /* the command's wait; the service may keep waiting for the cluster */
    STOP_S = 20,
    POLL_MS = 100,
};

/* ---- A service's options, which are kept in a file because its name cannot hold them ---- */

static void options_path(const char *image, char dst[NODEDIR_PATH_MAX])
{
    char escaped[MAPPING_ESCAPED_MAX];

    mapping_escape(image, escaped);
    snprintf(dst, NODEDIR_PATH_MAX, "%s/%s.json", OPTIONS_FOLDER, escaped);
}

static int options_write(const struct mapping_options *options, struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    json_t *o =
        json_pack("{s:I, s:s*, s:s*, s:b, s:b, s:b, s:b}", "attachment",
                  (json_int_t)options->attachment, "ref", options->ref, "socket", options->socket,
                  "vhost", options->is_vhost, "read_only", options->is_read_only, "wait_for_space",
                  options->waits_for_space, "no_probe", options->is_unprobed);
    char *text = json_dumps(o, 0);

    options_path(options->image, path);
    const int error = mkdir(OPTIONS_FOLDER, 0700) == 0 ? nodedir_sync_name(OPTIONS_FOLDER) : 0;
    const int result = error == 0
                           ? nodedir_write_file(OPTIONS_FOLDER, strrchr(path, '/') + 1, text, p)
                           : problem_set(p, PROBLEM_FAILED, "directory_failed",
                                         "cannot create %s: %s", OPTIONS_FOLDER, strerror(-error));
    free(text);
    json_decref(o);
    return result;
}

/* Missing options are an error: the defaults would give a writable device, whatever was
 * requested. */
int mapping_options_read(struct mapping_options *options, char socket[NODEDIR_PATH_MAX],
                         char ref[REF_MAX], struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    const char *saved = NULL, *saved_ref = NULL;
    int is_vhost = 0, is_read_only = 0;
    json_error_t error;

    options_path(options->image, path);
    json_t *o = json_load_file(path, 0, &error);
    const bool is_good = o != NULL && json_unpack_ex(o, &error, 0, "{s?s, s?s, s:b, s:b}", "ref",
                                                     &saved_ref, "socket", &saved, "vhost",
                                                     &is_vhost, "read_only", &is_read_only) == 0;
    if (saved != NULL) {
        str_copy(socket, NODEDIR_PATH_MAX, saved);
        options->socket = socket;
    }
    if (saved_ref != NULL && str_copy(ref, REF_MAX, saved_ref))
        options->ref = ref;
    options->attachment = (uint32_t)json_integer_value(json_object_get(o, "attachment"));
    options->is_vhost |= is_vhost != 0;
    options->is_read_only |= is_read_only != 0;
    options->is_unprobed |= json_is_true(json_object_get(o, "no_probe"));
    options->waits_for_space |= json_is_true(json_object_get(o, "wait_for_space"));
    json_decref(o);
    if (is_good)
        return 0;
    problem_set(p, PROBLEM_NOT_FOUND, "no_options", "no options are saved for %.200s",
                options->image);
    problem_why(p, "%s", error.text);
    problem_action(p, "run skerry map %.200s, which saves them and starts the service",
                   options->image);
    return -1;
}

void mapping_options_retire(const char *image)
{
    char path[NODEDIR_PATH_MAX], retired[NODEDIR_PATH_MAX + 16];

    options_path(image, path);
    snprintf(retired, sizeof(retired), "%s.detached", path);
    if (rename(path, retired) < 0 && errno != ENOENT)
        log_warn("map", "cannot remove this service: %s: %s", path, strerror(errno));
}

/* ---- systemd ---- */

static void unit_of(const char *image, char dst[MAPPING_ESCAPED_MAX + 32])
{
    char escaped[MAPPING_ESCAPED_MAX];

    mapping_escape(image, escaped);
    snprintf(dst, MAPPING_ESCAPED_MAX + 32, "skerry-map@%s.service", escaped);
}

static int unit_ctl(const char *verb, const char *unit, const char *option)
{
    const char *const words[] = {"systemctl", "--quiet", verb, unit, option, NULL};

    return service_run(words);
}

/* Disables and stops a unit. It tries to stop it twice, because the restart of a process that has
 * just failed can cancel the first stop job. */
static bool unit_disable(const char *unit)
{
    /* Disabling makes systemd reload all its units. */
    if (unit_ctl("is-enabled", unit, NULL) == 0 && unit_ctl("disable", unit, NULL) != 0)
        return false;
    for (int attempt = 0; attempt < 2; attempt++) {
        if (unit_ctl("stop", unit, NULL) == 0)
            return true;
    }
    return false;
}

/* Returns true if mappings in this folder use systemd. The services are only for this machine's own
 * node, and SKERRY_ADMIN may name another one. */
static bool has_services(const char *folder)
{
    return strcmp(folder, MAPPING_OWN_FOLDER) == 0;
}

static bool has_options(const char *folder, const char *image)
{
    char path[NODEDIR_PATH_MAX];

    options_path(image, path);
    return has_services(folder) && access(path, F_OK) == 0;
}

int mapping_options_update(const char *folder, const struct mapping_options *options,
                           struct problem *p)
{
    return has_options(folder, options->image) ? options_write(options, p) : 0;
}

/* Stops and disables the image's service, and deletes its options. Returns false if it has no
 * options, or if systemd refuses. */
static bool unit_forget(const char *image)
{
    char unit[MAPPING_ESCAPED_MAX + 32], path[NODEDIR_PATH_MAX];

    unit_of(image, unit);
    options_path(image, path);
    return access(path, F_OK) == 0 && unit_disable(unit) && unlink(path) == 0;
}

/* Reports a mapping that did not start, and removes its service. The service stays if a device
 * waits for it, or if it is persistent and has not failed. */
static int give_up(const char *folder, const char *image, const char *unit, bool has_failed,
                   struct problem *p)
{
    struct mapping_record r;
    const bool is_awaited = mapping_record_find(folder, image, &r) && r.index != DEVICE_NONE;
    const bool is_forgotten = !is_awaited &&
                              (has_failed || unit_ctl("is-enabled", unit, NULL) != 0) &&
                              unit_forget(image);

    if (is_forgotten || has_failed) {
        problem_set(p, PROBLEM_FAILED, "not_mapped", "%.200s cannot be served", image);
        problem_action(p, "see why: journalctl -u '%.200s'", unit);
        return -1;
    }
    problem_set(p, PROBLEM_FAILED, "not_mapped", "%.200s is not served yet", image);
    problem_action(p, "see why: journalctl -u '%.200s'; skerry unmap %.100s ends the attempt", unit,
                   image);
    return -1;
}

static int wait_until_served(const char *folder, const char *image, const char *unit,
                             struct mapping_record *out, struct problem *p)
{
    int failed_polls = 0; /* in a row, since a restarting unit briefly counts as failed */
    const struct poller poller = poller_start(POLL_MS, START_S * UINT64_C(1000));

    do {
        if (mapping_record_find(folder, image, out) && out->is_running && out->is_ready)
            return 0;
        failed_polls = unit_ctl("is-failed", unit, NULL) == 0 ? failed_polls + 1 : 0;
    } while (failed_polls < 2 && poller_wait(&poller));
    return give_up(folder, image, unit, failed_polls == 2, p);
}

bool mapping_has_service(const char *folder, const char *image)
{
    char unit[MAPPING_ESCAPED_MAX + 32];

    unit_of(image, unit);
    return has_services(folder) && access("/run/systemd/system", F_OK) == 0 &&
           unit_ctl("cat", unit, NULL) == 0;
}

static int check_service(const char *folder, const char *unit, struct problem *p)
{
    if (has_services(folder) && unit_ctl("cat", unit, NULL) == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_service",
                has_services(folder) ? "skerry-map@.service is not installed on this host"
                                     : "the service is for the node in /var/lib/skerry");
    problem_action(p, "add --foreground, and keep the command running");
    return -1;
}

static int unit_enable(const char *unit, struct problem *p)
{
    if (unit_ctl("enable", unit, NULL) == 0)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "not_enabled", "systemd failed to enable %.200s", unit);
}

int mapping_persist(const char *folder, const struct mapping_options *options, struct problem *p)
{
    char unit[MAPPING_ESCAPED_MAX + 32];

    unit_of(options->image, unit);
    if (check_service(folder, unit, p) < 0 || options_write(options, p) < 0)
        return -1;
    return unit_enable(unit, p);
}

int mapping_start(const struct target *t, const struct mapping_options *options,
                  struct mapping_record *out, struct problem *p)
{
    char folder[NODEDIR_PATH_MAX], unit[MAPPING_ESCAPED_MAX + 32];
    const char *image = options->image;
    struct device device = {0};

    if (mapping_folder(t, folder, p) < 0)
        return -1;
    if ((mapping_record_find(folder, image, out) ||
         mapping_record_find_current(folder, image, out)) &&
        (out->is_running || (out->index != DEVICE_NONE && options->socket != NULL))) {
        problem_set(p, PROBLEM_EXISTS, "mapped", "%.200s is already mapped", image);
        problem_action(p, "see where with skerry maps");
        return -1;
    }
    int result = options->socket == NULL ? device_open(&device, p) : 0;
    device_close(&device);
    if (result < 0)
        return -1;
    unit_of(image, unit);
    if (check_service(folder, unit, p) < 0 || options_write(options, p) < 0)
        return -1;
    if (options->is_persistent && unit_enable(unit, p) < 0)
        return -1;
    /* Else it counts as failed until its start job has begun. */
    if (unit_ctl("is-failed", unit, NULL) == 0)
        unit_ctl("reset-failed", unit, NULL);
    unit_ctl("start", unit, "--no-block");
    if (wait_until_served(folder, image, unit, out, p) < 0)
        return -1;
    struct mapping_options pinned = *options;
    pinned.ref = out->ref;
    pinned.attachment = out->attachment;
    return options_write(&pinned, p);
}

static int fail_not_stopped(const struct mapping_record *r, struct problem *p)
{
    if (r->pid > 0)
        return problem_set(p, PROBLEM_TIMED_OUT, "not_stopped", "process %d did not exit",
                           (int)r->pid);
    problem_set(p, PROBLEM_FAILED, "not_stopped", "%.200s is still mapped", r->image);
    problem_why(p, "its process runs in another PID namespace, and cannot be stopped from here");
    problem_action(p, "run skerry unmap %.200s on the host, or in the container that mapped it",
                   r->image);
    return -1;
}

/* Sends SIGTERM to the mapping's process, and waits for it to exit. A process in another PID
 * namespace gets no signal, but exits by itself if its device was detached. */
static int end_process(const char *folder, const struct mapping_record *r, struct problem *p)
{
    const struct poller poller = poller_start(POLL_MS, STOP_S * UINT64_C(1000));
    struct mapping_record left;

    for (int i = 0; mapping_record_find(folder, r->image, &left) && left.is_running; i++) {
        if (i == 0 && left.pid > 0)
            kill(left.pid, SIGTERM);
        if ((left.pid <= 0 && r->index == DEVICE_NONE) || !poller_wait(&poller))
            return fail_not_stopped(&left, p);
    }
    return 0;
}

int mapping_restart(const char *folder, const struct mapping_record *r, struct problem *p)
{
    char unit[MAPPING_ESCAPED_MAX + 32];
    /* With this job mode, the units that require the mapping keep running. */
    const char *const restart[] = {
        "systemctl", "restart", "--no-block", "--job-mode=ignore-requirements", unit, NULL};

    unit_of(r->image, unit);
    if (!has_options(folder, r->image))
        return end_process(folder, r, p);
    if (service_run(restart) == 0)
        return 1;
    return problem_set(p, PROBLEM_FAILED, "not_mapped", "systemd failed to restart %.200s", unit);
}

int mapping_stop(const struct target *t, const struct mapping_record *r, struct problem *p)
{
    char folder[NODEDIR_PATH_MAX], unit[MAPPING_ESCAPED_MAX + 32], path[NODEDIR_PATH_MAX];

    if (mapping_folder(t, folder, p) < 0)
        return -1;
    unit_of(r->image, unit);
    options_path(r->image, path);
    /* A socket mapping without saved options was started by hand, and has no unit. */
    const bool is_by_hand = r->is_ready && r->index == DEVICE_NONE && access(path, F_OK) != 0;
    if (has_services(folder) && !is_by_hand)
        unit_disable(unit);
    if (end_process(folder, r, p) < 0)
        return -1;
    if (has_services(folder))
        unlink(path);
    mapping_record_remove(folder, r->image);
    return 0;
}

/* ---- Unmapping ---- */

/* Flushes the device. The kernel reports failed background writes only once, so a repeated unmap
 * succeeds. */
static int write_out(int fd, const char *path, struct problem *p)
{
    if (fsync(fd) == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "not_written", "some writes to %s did not reach the image: %s",
                path, strerror(errno));
    problem_action(
        p, "see skerry status, and write the data again; or repeat the unmap to discard it");
    return -1;
}

int mapping_check_not_waiting(const struct mapping_record *r, struct problem *p)
{
    /* The record's flag stays set briefly after the wait has ended, so the device is checked
     * too. */
    if (!r->is_waiting || (r->is_running && !device_has_writes_in_flight(r->index)))
        return 0;
    problem_set(p, PROBLEM_SAFETY, "waiting_for_space", "writes to %.200s are waiting for space",
                r->name);
    if (r->is_running) {
        problem_why(p, "its pool is full or at its quota");
        problem_action(p,
                       "free some space or raise the quota; to fail the writes instead, run skerry "
                       "image %s %.130s",
                       r->attachment != 0 ? "detach --all" : "fence", r->name);
    } else {
        problem_why(p, "its mapping has stopped, and the kernel holds them for the next one");
        problem_action(p, "map it again, and make sure that its pool has space");
    }
    return -1;
}

/* The device's holder keeps its page cache alive, which goes stale if another host is attached
 * next. So the cache is dropped, except under a mounted file system: that has caches of its own,
 * and the flush would only block. */
int mapping_refuse_busy(const struct mapping_record *r, struct problem *p)
{
    const bool may_go_stale =
        r->is_running && r->attachment != 0 &&
        (device_has_stacked_device(r->index) || device_find_user(r->index) != 0);
    const int error = may_go_stale ? device_drop_cache(r->index) : 0;

    problem_set(p, PROBLEM_SAFETY, "in_use", "%.200s cannot be unmapped%s",
                r->name[0] != '\0' ? r->name : r->image,
                error == 0 ? "" : ", and its page cache may become stale");
    device_explain_busy(r->index, p);
    return -1;
}

/* Opening the device with O_EXCL proves that nobody has it mounted or exclusively open, and
 * prevents both until it is detached. */
int mapping_detach(const struct mapping_record *r, struct problem *p)
{
    struct device d = {.index = r->index};
    char path[32];

    if (!device_is_there(r->index, r->image))
        return 0;
    if (mapping_check_not_waiting(r, p) < 0)
        return -1;
    snprintf(path, sizeof(path), "/dev/nbd%u", r->index);
    int fd = open(path, O_RDONLY | O_EXCL | O_CLOEXEC);
    if (fd < 0 && errno == EBUSY)
        return mapping_refuse_busy(r, p);
    if (fd < 0)
        return problem_set(p, PROBLEM_FAILED, "in_use", "%s cannot be detached: %s", path,
                           strerror(errno));
    int result = device_open(&d, p);
    if (result == 0 && r->is_running)
        result = write_out(fd, path, p);
    int error = result == 0 ? device_detach(&d) : 0;
    if (result == 0 && error == 0) /* while `fd` is open, no other image gets this device */
        device_links_remove(r->index, NULL);
    device_close(&d);
    close(fd);
    return error == 0 ? result
                      : problem_set(p, PROBLEM_FAILED, "not_detached",
                                    "the kernel failed to detach %s: %s", path, strerror(-error));
}

int mapping_unmap(const struct target *t, const char *name, struct mapping_record *r,
                  struct problem *p)
{
    char folder[NODEDIR_PATH_MAX];

    if (mapping_folder(t, folder, p) < 0)
        return -1;
    /* A service that the cluster refuses has no record between its attempts, and an attempt may
     * succeed meanwhile. So the record is looked up again after the service is stopped. */
    const bool was_trying =
        !mapping_record_find(folder, name, r) && has_services(folder) && unit_forget(name);
    const bool has_record = mapping_record_find(folder, name, r) ||
                            (!was_trying && mapping_record_find_current(folder, name, r));
    if (!has_record && !was_trying) {
        problem_set(p, PROBLEM_NOT_FOUND, "not_mapped", "%.200s is not mapped here", name);
        problem_action(p, "list the mappings with skerry maps");
        return -1;
    }
    if (has_record && (mapping_detach(r, p) < 0 || mapping_stop(t, r, p) < 0))
        return -1;
    if (!has_record)
        str_copy(r->image, sizeof(r->image), name);
    return 0;
}
