#include "attach/attachment.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/api/access/attachment.h"
#include "attach/device_host.h"
#include "attach/device_link.h"
#include "client/access.h"
#include "host/api.h"
#include "io/child.h"
#include "io/wait.h"
#include "transfer/image_io.h"

enum {
    POLL_MS = 50,
    READY_POLLS = 1200,
    IDLE_MS = 3000, /* udev briefly opens a device whenever a writer closes it */
    LOG_PATH_MAX = NODEDIR_PATH_MAX + MAPPING_ESCAPED_MAX + 8,
};

/* One call's state: this host's directories, and the image or snapshot as the cluster has it
 * now. */
struct job {
    struct transfer transfer;
    struct image_io io;
    char dir[NODEDIR_PATH_MAX], folder[NODEDIR_PATH_MAX];
    bool is_snapshot;
    char ref[REF_MAX], name[MAPPING_NAME_MAX];
    uint64_t image, size;
    uint32_t epoch, attachment;
    pid_t replaced;     /* the mapping process that is being restarted, or -1 */
    struct child child; /* the mapping process, if this command started it */
};

static const struct map *job_map(const struct job *j)
{
    return client_map(j->io.way.net.client);
}

/* Returns the job's image, or NULL if it is a snapshot or has been deleted. */
static const struct map_image *job_image(const struct job *j)
{
    return map_image_by_name(job_map(j), j->ref);
}

static struct map_host job_host(const struct job *j)
{
    return map_host_of_node(job_map(j), client_home(j->io.way.net.client));
}

static int job_open(struct job *j, const struct target *t, struct problem *p)
{
    *j = (struct job){.transfer = {.target = *t, .is_quiet = true}, .replaced = -1};
    if (image_io_open(&j->io, &j->transfer, "attached", p) < 0 || cluster_dir(t, j->dir, p) < 0)
        return -1;
    j->io.gives_up = true;
    return mapping_folder(t, j->folder, p);
}

/* Updates the image's name and size, which may change while the command waits. */
static void job_refresh(struct job *j)
{
    const struct map_image *i = job_image(j);

    if (i != NULL) {
        str_copy(j->name, sizeof(j->name), i->name);
        j->size = i->size;
    }
}

static int job_resolve(struct job *j, const char *name, struct problem *p)
{
    struct client_handle *h;

    if (image_io_find(&j->io, name, &h, p) < 0)
        return -1;
    mapping_ref_of(job_map(j), h, j->ref);
    mapping_name_of(job_map(j), h, j->name);
    j->image = client_handle_id(h);
    j->size = client_handle_size(h);
    j->epoch = client_handle_epoch(h);
    j->attachment = client_handle_attachment(h);
    j->is_snapshot = client_handle_is_snapshot(h);
    client_handle_close(h);
    return 0;
}

static bool find_record(const struct job *j, struct mapping_record *out)
{
    return mapping_record_find(j->folder, j->ref, out) ||
           mapping_record_find_current(j->folder, j->ref, out);
}

static void log_path(const struct job *j, char dst[LOG_PATH_MAX])
{
    char escaped[MAPPING_ESCAPED_MAX];

    mapping_escape(j->ref, escaped);
    snprintf(dst, LOG_PATH_MAX, "%s/%s.log", j->folder, escaped);
}

/* ---- Commands ---- */

static struct loop_addr host_addr(const struct job *j)
{
    const struct map_host host = job_host(j);
    struct loop_addr addr = {0};

    memcpy(addr.ip, host.ip, sizeof(host.ip));
    return addr;
}

/* Submits an attach or detach for this host, and waits until every detached host is fenced. */
static int submit(struct job *j, struct meta_command c, struct problem *p)
{
    if (image_io_command(&j->io, &c, p) < 0) {
        attachment_explain_refusal(&j->io.call.result, j->ref, p);
        return -1;
    }
    if (c.kind == META_IMAGE_ATTACH && c.image_attach.others != META_OTHERS_DETACH)
        return 0;
    if (image_io_look(&j->io, p) < 0)
        return -1;
    return job_image(j) != NULL ? image_io_drain(&j->io, job_image(j), p) : 0;
}

/* Records the attach or detach for `skerry events`. The change stands even if this fails. */
static void record_event(struct job *j, enum meta_notice notice)
{
    const struct map_node *node = map_node(job_map(j), job_host(j).node);
    char text[META_NAME_MAX], by[META_NAME_MAX];
    struct meta_command event = {
        .kind = META_EVENT_ADD, .event_add = {.name = META_EVENT_EVERYDAY, .text = text, .by = by}};
    struct problem ignored;

    snprintf(text, sizeof(text), "%s image %.80s", meta_notice_verb(notice), j->name);
    str_copy(by, sizeof(by), node != NULL ? node->name : "");
    if (host_is_client(job_host(j).node)) {
        if (job_image(j) == NULL)
            return;
        event = (struct meta_command){.kind = META_IMAGE_NOTICE,
                                      .image_notice = {job_image(j)->id, notice}};
    }
    image_io_command(&j->io, &event, &ignored);
}

/* Attaches through the admin API, because only a node can ask the other nodes whether the last
 * writer is still connected. */
static int attach_through_node(const struct job *j, const struct meta_image_attach *a,
                               struct problem *p)
{
    json_t *reply, *body = json_pack("{s:o, s:b, s:b}", "host",
                                     json_sprintf(REF_PREFIX "%u", job_host(j).node), "read_only",
                                     a->read_only, "shared", a->others == META_OTHERS_KEEP);

    if (api_image_request(&j->transfer.target, "POST", j->ref, "attach", body, &reply, p) == 0) {
        json_decref(reply);
        return 0;
    }
    if (p->kind == PROBLEM_UNREACHABLE && !host_is_client(job_host(j).node))
        problem_action(p, "start this host's node, or run skerry image close %.130s on another one",
                       j->name);
    return -1;
}

/* A host that the rules refuse must not attach: it would close the image, or fence its writer, and
 * then fail to map it. */
static int check_rules(const struct job *j, struct problem *p)
{
    const struct access_visitor host = {.address = cluster_host(&j->io.way),
                                        .ident.kind = IDENT_HOST};

    if (access_rules_refuse_member(job_map(j), j->image, &host))
        return mapping_refuse_by_rules(&j->io.way, j->name, p);
    return 0;
}

static int attach(struct job *j, bool is_read_only, enum meta_other_hosts others, struct problem *p)
{
    const struct meta_command c = {.kind = META_IMAGE_ATTACH,
                                   .image_attach = {.name = j->ref,
                                                    .host_node = job_host(j).node,
                                                    .host_addr = host_addr(j),
                                                    .read_only = is_read_only,
                                                    .others = others}};
    const uint32_t before = j->attachment;

    j->attachment = 0;
    if (j->is_snapshot)
        return check_rules(j, p);
    if (map_host_title(job_map(j), job_host(j).node) == NULL)
        return problem_set(p, PROBLEM_NOT_PERMITTED, "not_allowed",
                           "this host's node was removed from the cluster");
    if (check_rules(j, p) < 0)
        return -1;
    if (attachment_may_disturb_writer(job_map(j), job_image(j), &c.image_attach) &&
        attach_through_node(j, &c.image_attach, p) < 0)
        return -1;
    if (submit(j, c, p) < 0)
        return -1;
    j->attachment = (uint32_t)j->io.call.result.id;
    if (j->attachment != before)
        record_event(j,
                     others == META_OTHERS_DETACH ? META_NOTICE_TOOK_OVER : META_NOTICE_ATTACHED);
    return 0;
}

/* ---- Unmapping ---- */

static int wait_until_idle(const struct mapping_record *r, struct problem *p)
{
    const struct poller poller = poller_start(POLL_MS, IDLE_MS);

    while (r->index != DEVICE_NONE && device_find_user(r->index) != 0) {
        if (!poller_wait(&poller))
            return mapping_refuse_busy(r, p);
    }
    return 0;
}

static int remove_mapping(const struct job *j, const struct mapping_record *r, struct problem *p)
{
    struct mapping_record device = *r;

    if (r->is_fenced || r->attachment != j->attachment)
        device.is_running = false; /* skips the flush, which could only fail */
    if (r->is_fenced || r->attachment != j->attachment || job_image(j) == NULL)
        device.is_waiting = false; /* more space would not save those writes */
    if (mapping_check_not_waiting(&device, p) < 0 || wait_until_idle(&device, p) < 0 ||
        mapping_detach(&device, p) < 0)
        return -1;
    return mapping_stop(&j->transfer.target, r, p);
}

static int unmap_and_detach(struct job *j, const char *name, struct problem *p)
{
    char log[LOG_PATH_MAX];
    struct mapping_record r;

    /* The image was deleted, or `name` is a device or socket path. */
    if (job_resolve(j, name, p) < 0) {
        if (p->kind != PROBLEM_NOT_FOUND)
            return -1;
        if (!mapping_record_find(j->folder, name, &r) &&
            !mapping_record_find_current(j->folder, name, &r))
            return 0;
        str_copy(j->ref, sizeof(j->ref), r.ref);
        str_copy(j->name, sizeof(j->name), r.name);
        j->attachment = r.attachment;
    }
    if (find_record(j, &r) && remove_mapping(j, &r, p) < 0)
        return -1;
    /* A mapping that ended by itself leaves its service behind. */
    if (mapping_unmap(&j->transfer.target, j->ref, &r, p) < 0 && p->kind != PROBLEM_NOT_FOUND)
        return -1;
    log_path(j, log);
    unlink(log);
    if (job_image(j) == NULL || !job_image(j)->is_closed)
        return 0;
    const struct meta_command command = {
        .kind = META_IMAGE_DETACH,
        .image_detach = {.name = j->ref, .host_node = job_host(j).node, .host_addr = host_addr(j)}};
    if (submit(j, command, p) < 0)
        return p->kind == PROBLEM_NOT_FOUND ? 0 : -1;
    if (j->attachment != 0)
        record_event(j, META_NOTICE_DETACHED);
    return 0;
}

int attachment_unmap(const struct target *t, const char *name, struct problem *p)
{
    static struct job j;
    const int result = job_open(&j, t, p) < 0 ? -1 : unmap_and_detach(&j, name, p);

    image_io_close(&j.io);
    return result;
}

static int admit(struct job *j, struct problem *p)
{
    const struct map_host host = job_host(j);

    if (job_image(j) == NULL)
        return 0;
    struct meta_command c = {.kind = META_IMAGE_ADMIT,
                             .image_admit = {.image = job_image(j)->id,
                                             .attachment = j->attachment,
                                             .host_node = host.node}};
    memcpy(c.image_admit.host_ip, host.ip, sizeof(host.ip));
    return image_io_command(&j->io, &c, p);
}

int attachment_admit(const struct target *t, const char *name, struct problem *p)
{
    static struct job j;
    const int result = job_open(&j, t, p) < 0 || job_resolve(&j, name, p) < 0 ? -1 : admit(&j, p);

    image_io_close(&j.io);
    return result;
}

/* ---- Mapping ---- */

/* Starts the mapping process without systemd. It must not keep the caller's pipes and locks
 * open. */
static int spawn_mapping(struct job *j, const struct mapping_options *options, struct problem *p)
{
    const char *words[16] = {"skerry", "map", options->image, "--foreground", "--dir", j->dir};
    size_t count = 6;
    char log[LOG_PATH_MAX];

    if (options->socket != NULL) {
        words[count++] = "--socket";
        words[count++] = options->socket;
    }
    if (options->is_vhost)
        words[count++] = "--vhost";
    if (options->waits_for_space)
        words[count++] = "--wait-for-space";
    if (options->is_unprobed)
        words[count++] = "--no-probe";
    if (options->is_read_only)
        words[count] = "--read-only";
    if (mkdir(j->folder, 0755) == 0)
        chmod(j->folder, 0755);
    log_path(j, log);
    const int fd = open(log, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
    const struct child_config config = {words, CHILD_SELF, fd, fd, .group = CHILD_OWN_SESSION};
    const int error = fd < 0 ? errno : -child_start(&config, &j->child);
    if (fd >= 0)
        close(fd);
    return error == 0
               ? 0
               : problem_set(p, PROBLEM_FAILED, "not_mapped",
                             "cannot start a process for %.200s: %s", j->name, strerror(error));
}

/* Starts a mapping. `old` is the record of a process that was killed, whose name and options are
 * kept, or NULL. A new mapping is named by its image's ref. */
static int start_mapping(struct job *j, struct mapping_options options,
                         const struct mapping_record *old, struct problem *p)
{
    struct mapping_record r;

    options.image = old != NULL ? old->image : j->ref;
    options.waits_for_space |= old != NULL && old->waits_for_space;
    options.is_unprobed |= old != NULL && device_is_unprobed(old->index);
    /* At an NBD socket, the attachment decides this. */
    options.is_read_only &= options.socket == NULL || options.is_vhost;
    if (!options.is_persistent && !mapping_has_service(j->folder, options.image))
        return spawn_mapping(j, &options, p);
    return mapping_start(&j->transfer.target, &options, &r, p) < 0 && p->kind != PROBLEM_EXISTS ? -1
                                                                                                : 0;
}

static bool is_outdated(const struct job *j, const struct mapping_record *r)
{
    return r->is_fenced || (r->ref[0] != '\0' && r->attachment < j->attachment);
}

static bool is_current(const struct job *j, const struct mapping_record *r)
{
    return r->is_running && r->is_ready && r->attachment == j->attachment && r->epoch >= j->epoch &&
           r->size == j->size && strcmp(r->name, j->name) == 0;
}

/* Waits briefly, and returns true if the mapping has ended. A mapping whose attachment is gone ends
 * by itself, even if somebody holds its device. */
static bool ends_by_itself(const struct job *j, struct mapping_record r)
{
    const struct poller poller = poller_start(POLL_MS, IDLE_MS);

    while (r.is_running && r.attachment != j->attachment && poller_wait(&poller)) {
        if (!find_record(j, &r))
            return true;
    }
    return false;
}

/* Combines the requested options with a mapping's own: mapping an image again adds options, and
 * removes none. */
static struct mapping_options merge_options(struct mapping_options options,
                                            const struct mapping_record *r)
{
    options.image = r->image;
    options.ref = r->ref;
    options.attachment = r->attachment;
    options.is_read_only = r->is_read_only && (options.socket == NULL || options.is_vhost);
    options.waits_for_space |= r->waits_for_space;
    options.is_unprobed |= device_is_unprobed(r->index);
    return options;
}

static bool needs_restart(const struct mapping_options *options, const struct mapping_record *r)
{
    return options->waits_for_space && !r->waits_for_space;
}

/* Prepares a device that was there before this command for its next user. */
static int reuse_device(const struct job *j, const struct mapping_options *options,
                        const struct mapping_record *r, struct problem *p)
{
    const struct mapping_options merged = merge_options(*options, r);
    const bool has_new_options =
        needs_restart(options, r) || merged.is_unprobed != device_is_unprobed(r->index);
    int error = device_set_unprobed(r->index, merged.is_unprobed);

    /* A holder may have kept the page cache alive while another host wrote to the image. */
    if (error == 0 && !r->is_waiting && device_has_stacked_device(r->index) &&
        device_find_user(r->index) == 0)
        error = device_drop_cache(r->index);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "not_mapped", "cannot reuse /dev/nbd%u: %s", r->index,
                           strerror(-error));
    return has_new_options ? mapping_options_update(j->folder, &merged, p) : 0;
}

static int finish(const struct job *j, const struct mapping_options *options,
                  const struct mapping_record *r, struct problem *p)
{
    if (strcmp(options->socket != NULL ? options->socket : "", r->socket) != 0) {
        problem_set(p, PROBLEM_EXISTS, "mapped", "%.200s is already mapped at another path",
                    j->name);
        problem_action(p, "see where with skerry maps");
        return -1;
    }
    const int error = r->index != DEVICE_NONE ? device_link_set(r->name, r->index) : 0;
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "not_mapped",
                           "cannot create the link to %.200s in /dev/skerry: %s", j->name,
                           strerror(-error));
    const struct mapping_options saved = merge_options(*options, r);
    return options->is_persistent ? mapping_persist(j->folder, &saved, p) : 0;
}

static int fail_not_ready(const struct job *j, struct problem *p)
{
    char log[LOG_PATH_MAX];

    log_path(j, log);
    problem_set(p, PROBLEM_FAILED, "not_mapped", "the mapping of %.200s did not become ready",
                j->name);
    problem_action(p, "see why in %.300s, and repeat the command",
                   access(log, F_OK) == 0 ? log : "journalctl -u 'skerry-map@*'");
    return -1;
}

/* Starts or replaces the mapping as needed, and waits until it is current. `has_started` says that
 * a process with these options is already starting. */
static int converge(struct job *j, const struct mapping_options *options, bool has_started,
                    struct mapping_record *r, struct problem *p)
{
    for (int i = 0; i < READY_POLLS; i++) {
        const bool has_record = find_record(j, r), is_running = has_record && r->is_running;
        if (has_record && is_outdated(j, r)) {
            if (remove_mapping(j, r, p) < 0 && !ends_by_itself(j, *r))
                return -1;
            has_started = false;
        } else if (has_record && is_current(j, r) && r->pid != j->replaced) {
            return 0;
        } else if (!is_running && !has_started) {
            if (start_mapping(j, *options, has_record ? r : NULL, p) < 0)
                return -1;
            has_started = true;
        } else if (!is_running && j->child.pid != 0 && child_has_ended(&j->child, &(int){0})) {
            break;
        }
        if (image_io_rest(&j->io, POLL_MS, p) < 0)
            return -1;
        job_refresh(j);
    }
    return fail_not_ready(j, p);
}

static int map_here(struct job *j, const struct mapping_options *options, struct mapping_record *r,
                    struct problem *p)
{
    const bool had_device = options->socket == NULL && find_record(j, r) && r->index != DEVICE_NONE;

    if (converge(j, options, false, r, p) < 0 || (had_device && reuse_device(j, options, r, p) < 0))
        return -1;
    if (had_device && needs_restart(options, r)) {
        j->replaced = r->pid;
        const int restarted = mapping_restart(j->folder, r, p);
        if (restarted < 0 || converge(j, options, restarted > 0, r, p) < 0)
            return -1;
    }
    return finish(j, options, r, p);
}

int attachment_map(const struct target *t, const struct mapping_options *options,
                   enum meta_other_hosts others, struct mapping_record *out, struct problem *p)
{
    static struct job j;
    struct device device = {0};

    /* Check first that this host can map at all, since attaching may fence other hosts. */
    const bool can_map = options->socket != NULL || device_open(&device, p) == 0;
    device_close(&device);
    if (!can_map)
        return -1;
    const bool is_mapped = job_open(&j, t, p) == 0 && job_resolve(&j, options->image, p) == 0 &&
                           attach(&j, options->is_read_only, others, p) == 0 &&
                           map_here(&j, options, out, p) == 0;
    image_io_close(&j.io);
    return is_mapped ? 0 : -1;
}
