/*
 * The process behind a mapped image: an NBD or vhost-user server for that one image, with a cluster
 * client of its own.
 *
 *   FINDING -> SERVING -> STOPPING
 *
 * The event loop serves the requests. Calls to the kernel's NBD client block, so a second thread
 * makes them: it gives the kernel a connection, replaces it whenever it is lost, and resizes the
 * device.
 */

#include "attach/mapping.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/json.h"
#include "attach/device_link.h"
#include "base/log.h"
#include "base/text.h"
#include "gw/nbd/nbd.h"
#include "gw/vhost/vhost.h"
#include "host/interrupt.h"
#include "host/service.h"
#include "host/setup.h"
#include "io/log_stderr.h"
#include "io/wait.h"

enum {
    FIND_MS = 20,
    LOOK_MS = 1000,
    MISSING_MS = 2000, /* an image that the first map lacks may be in the next */
    WARN_MS = 10000,   /* the interval between warnings that the cluster is unavailable */
    TICK_MS = 250,
    STOP_MS = 10000,
    LEAVE_MS = 2000,
    LOST_MS = 1000, /* how often to check for a lost connection that the kernel has not reported */
    RETRY_MS = 100,
    RESEND_S = 5,
    CONNECTIONS_MAX = 32,
    RECORD_CLIENTS_MAX = 4, /* the most clients in a record, which must stay short */
};

enum mapping_state {
    MAPPING_FINDING, /* waits, without a limit, for a trusted map with the image */
    MAPPING_SERVING, /* waits for a signal, or for the device to be detached */
    MAPPING_STOPPING /* waits for the requests in flight to complete */
};

struct mapping {
    const struct mapping_config *config;
    struct problem *problem;
    struct loop *loop;
    struct cluster_way way;
    struct nbd_images_backend backend;
    struct nbd_backend images; /* the original callbacks of `backend`, which open any image */
    struct nbd_server *server; /* only one of `server` and `vhost` is set */
    struct vhost_server *vhost;
    enum mapping_state state;
    struct task task;
    struct loop_timer timer;
    struct loop_msg stopped;
    struct meta_call leave, forget; /* remove our client ID, and that of a killed process */
    uint64_t map_ns;                /* when the first usable map arrived; 0: none yet */
    /* By state: the time of the next warning, the next access check, or the exit. */
    uint64_t due_ns;
    uint64_t resend_ns; /* until then, the kernel may hold waiting writes of the previous process */
    struct client_handle *handle; /* used to follow the image's size, name and epoch */
    struct mapping_record record;
    int record_fd;
    bool is_announced, has_failed;
    struct client_look look;
    bool is_looking;
    bool is_current;  /* the leader has confirmed the map since this process began */
    bool must_leave;  /* the server has stopped */
    bool is_detached; /* the attachment is gone, or one of the next three flags is set */
    bool is_revoked;  /* this host was removed from the cluster */
    bool is_replaced; /* another host took the image while this mapping was unresponsive */
    bool is_stranded; /* the device has no connection, and gets none: this host is locked out */
    bool may_resume;  /* a device or guest of the previous process may be waiting */
    bool is_forgetting;
    bool has_own_client; /* the record has this process's client ID */
    bool has_clients;    /* the record lists clients */

    /* The thread that talks to the kernel, and the state that it shares with the loop. */
    pthread_t thread;
    bool has_thread;
    struct device device;
    int stop_fd;
    atomic_ullong size;        /* set by the loop: the image's size */
    atomic_uint connections;   /* set by the loop: the number of NBD connections */
    atomic_bool is_stopping;   /* set by the loop: the thread must end */
    atomic_ullong device_size; /* set by the thread: the size that the kernel has */
    atomic_bool is_attached;   /* set by the thread: the device was attached */
    atomic_bool is_over;       /* set by the thread: the device is gone, or see device_problem */
    struct problem device_problem;
};

/* ---- The only export ---- */

/* Opens the mapping's image, and no other. It goes by the ref, so the mapping keeps its image even
 * if another takes the name. Records of release 0.2 have no ref. */
static int open_only(struct nbd_backend *b, const char *name, struct nbd_opened *out)
{
    struct mapping *m = container_of(b, struct mapping, backend.base);
    const struct mapping_record *r = &m->record;

    if (name[0] == '\0' ||
        (strcmp(name, r->image) != 0 && strcmp(name, r->ref) != 0 && strcmp(name, r->name) != 0))
        return -ENOENT;
    const int error = m->images.open(b, r->ref[0] != '\0' ? r->ref : r->image, out);
    if (error == 0 && r->waits_for_space)
        client_handle_wait_for_space(out->handle);
    if (error != 0 || m->record.identity == 0 ||
        m->record.identity == client_handle_identity(out->handle))
        return error;
    b->close(b, out->handle);
    return -ENOENT;
}

static bool next_only(struct nbd_backend *b, uint64_t *cursor, struct nbd_listed *out)
{
    const struct mapping *m = container_of(b, struct mapping, backend.base);

    return (*cursor)++ == 0 && str_copy(out->name, sizeof(out->name), m->config->image);
}

/* Returns true if the attachment under which the image was mapped has ended. A later attachment of
 * this host does not count, because the kernel would resend writes from before it. */
static bool has_lost_attachment(const struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const uint32_t number = m->record.attachment;

    if (map == NULL || number > map->image_last)
        return false;
    const struct map_image *row = map_image_by_name(map, m->record.ref);
    if (number == 0) /* the image was mapped while it needed no attachment */
        return row != NULL && row->is_closed;
    return row == NULL || map_attachment(map, row->id, number) == NULL;
}

/* Returns true if the image was taken from this mapping while it was unresponsive, which fences it
 * (C23 in client/README.md). That also binds the next process, if a device or a guest may be
 * waiting for it. */
static bool was_replaced(const struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const struct map_client *before =
        map != NULL && m->may_resume ? map_client(map, m->record.client) : NULL;

    return client_was_replaced(m->way.net.client) || (before != NULL && before->was_replaced);
}

static bool is_locked_out(const struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const struct writer_key key = {map_host_of_node(map, client_home(m->way.net.client)),
                                   m->record.attachment};

    return !m->record.is_read_only && map_lockout(map, client_handle_id(m->handle), &key) != NULL;
}

static void check_ownership(struct mapping *m)
{
    m->is_replaced = was_replaced(m);
    m->is_revoked = cluster_check_member(&m->way, m->problem) < 0;
    m->is_detached = m->is_revoked || m->is_replaced || m->is_stranded || has_lost_attachment(m);
}

/* Returns this host's access to the image. A unix socket has no peer address, so each of its
 * clients counts as this host. */
static enum access_right right_of_host(struct nbd_backend *b, uint64_t image,
                                       const struct access_visitor *v)
{
    const struct mapping *m = container_of(b, struct mapping, backend.base);
    const struct access_visitor host = {.address = cluster_host(&m->way),
                                        .key = v != NULL ? v->key : NULL,
                                        .ident.kind = IDENT_HOST};

    if (was_replaced(m) || has_lost_attachment(m))
        return ACCESS_NONE;
    return access_member_right(client_map(m->way.net.client), image,
                               strchr(m->record.image, '@') != NULL, client_home(m->way.net.client),
                               &host);
}

/* ---- The kernel, on a thread of its own ---- */

static bool attach_first(struct mapping *m)
{
    struct problem *p = &m->device_problem;
    int error = device_attach(&m->device);

    atomic_store(&m->device_size, m->device.size);
    if (error == 0)
        return true;
    if (error == -EACCES) { /* another host has the image */
        problem_set(p, PROBLEM_NOT_PERMITTED, "refused", "%.200s cannot be mapped here",
                    m->config->image);
        problem_why(p, "%s", m->device.refusal);
        return false;
    }
    problem_set(p, PROBLEM_FAILED, "not_attached",
                "the kernel refused to create a device for %.200s", m->config->image);
    problem_why(p, "%s", strerror(-error));
    problem_action(p, "read the kernel's log: dmesg | grep nbd");
    return false;
}

static void keep_attached(struct mapping *m)
{
    struct device *d = &m->device;
    bool is_lost = device_wait(d, m->stop_fd, LOST_MS);

    if (atomic_load(&m->is_stopping))
        return;
    if (!device_is_there(d->index, d->image)) {
        atomic_store(&m->is_over, true);
        return;
    }
    if (is_lost || atomic_load(&m->connections) == 0) {
        int error = device_attach(d);
        log_warn("map", "the kernel has lost its connection, and %s",
                 error == 0 ? "has a new one" : strerror(-error));
        if (error != 0)
            sleep_ms(RETRY_MS);
    }
    uint64_t size = atomic_load(&m->size);
    if (size == d->size)
        return;
    int error = device_resize(d, size);
    log_info("map", "size=%llu: %s", (unsigned long long)size,
             error == 0 ? "the kernel knows it" : strerror(-error));
    if (error != 0)
        sleep_ms(RETRY_MS);
}

static void *device_main(void *arg)
{
    struct mapping *m = arg;

    if (attach_first(m))
        atomic_store(&m->is_attached, true);
    else
        atomic_store(&m->is_over, true);
    while (!atomic_load(&m->is_over) && !atomic_load(&m->is_stopping)) {
        keep_attached(m);
        atomic_store(&m->device_size, m->device.size);
    }
    return NULL;
}

static int start_thread(struct mapping *m)
{
    /* This process's memory allocations must not wait for writeback to its own device. */
    if (prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) < 0)
        log_warn("map", "without CAP_SYS_RESOURCE, the device may hang if memory runs out");
    m->stop_fd = eventfd(0, EFD_CLOEXEC);
    int error = m->stop_fd < 0 ? errno : pthread_create(&m->thread, NULL, device_main, m);
    m->has_thread = error == 0;
    return error == 0 ? 0
                      : problem_set(m->problem, PROBLEM_FAILED, "no_thread",
                                    "cannot start a thread: %s", strerror(error));
}

static void stop_thread(struct mapping *m)
{
    const uint64_t one = 1;

    atomic_store(&m->is_stopping, true);
    if (m->has_thread && write(m->stop_fd, &one, sizeof(one)) == sizeof(one))
        pthread_join(m->thread, NULL);
    m->has_thread = false;
}

/* ---- Following the image ---- */

static void pin_image(struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);

    mapping_ref_of(map, m->handle, m->record.ref);
    mapping_name_of(map, m->handle, m->record.name);
    if (!client_handle_is_snapshot(m->handle) && m->record.attachment == 0)
        m->record.attachment = client_handle_attachment(m->handle);
}

/* Points /dev/skerry/NAME at the device, and removes other links to it. Those date from before a
 * rename, or from an earlier image on this device. */
static void update_link(const struct mapping *m)
{
    const struct mapping_record *r = &m->record;
    const int error = device_link_set(r->name, r->index);

    if (error != 0)
        log_warn("map", "cannot create the link in /dev/skerry: %s", strerror(-error));
    device_links_remove(r->index, r->name);
}

/* Updates the record in memory from the map. Returns true if it has changed. */
static bool refresh_record(struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const struct map_image *row = map_image(map, client_handle_id(m->handle));
    const bool is_snapshot = client_handle_is_snapshot(m->handle);
    struct mapping_record *r = &m->record;
    const struct mapping_record old = *r;

    mapping_name_of(map, m->handle, r->name);
    const bool is_renamed = strcmp(old.name, r->name) != 0;
    if (is_renamed && r->index != DEVICE_NONE)
        update_link(m);
    r->size =
        r->index != DEVICE_NONE ? atomic_load(&m->device_size) : client_handle_size(m->handle);
    r->epoch = row != NULL ? row->epoch : 0;
    r->is_fenced = row == NULL || (!is_snapshot && client_handle_is_fenced(m->handle));
    r->is_locked_out = is_locked_out(m);
    r->is_waiting = r->index != DEVICE_NONE && (client_is_waiting_for_space(m->way.net.client) ||
                                                loop_now(m->loop) < m->resend_ns);
    return is_renamed || r->is_waiting != old.is_waiting || r->size != old.size ||
           r->epoch != old.epoch || r->is_fenced != old.is_fenced ||
           r->is_locked_out != old.is_locked_out;
}

/* ---- States ---- */

static void tick(struct mapping *m, uint64_t ms)
{
    loop_timer_start(m->loop, &m->timer, loop_now(m->loop) + ms * NS_PER_MS);
}

static void fail(struct mapping *m)
{
    m->has_failed = true;
    loop_stop(m->loop);
}

static int set_listen_problem(struct mapping *m, int error)
{
    problem_set(m->problem, PROBLEM_FAILED, "not_served", "cannot listen at %.150s",
                m->record.socket);
    problem_why(m->problem, "%s", strerror(-error));
    return -1;
}

static enum access_right vhost_right_of_host(void *arg, uint64_t image)
{
    struct mapping *m = arg;

    return right_of_host(&m->backend.base, image, NULL);
}

static int serve_vhost(struct mapping *m)
{
    const struct vhost_server_config server = {.loop = m->loop,
                                               .client = m->way.net.client,
                                               .image = m->record.image,
                                               .ref = m->record.ref,
                                               .unix_path = m->record.socket,
                                               .right = vhost_right_of_host,
                                               .arg = m,
                                               .is_read_only = m->config->is_read_only};
    int error = vhost_server_create(&server, &m->vhost);

    return error == 0 ? 0 : set_listen_problem(m, error);
}

static int serve_nbd(struct mapping *m)
{
    const struct nbd_server_config server = {.loop = m->loop,
                                             .backend = &m->backend.base,
                                             .no_port = true,
                                             .unix_path = m->record.socket,
                                             .connections_max = CONNECTIONS_MAX};
    struct loop_addr none;
    int error = nbd_server_create(&server, &m->server, &none);

    if (error != 0)
        return set_listen_problem(m, error);
    return m->config->socket != NULL ? 0 : start_thread(m);
}

int mapping_refuse_by_rules(const struct cluster_way *way, const char *name, struct problem *p)
{
    const struct loop_addr address = cluster_host(way);
    char host[MAP_NETWORK_STR];

    map_ip_format(address.ip, host);
    problem_set(p, PROBLEM_NOT_PERMITTED, "not_allowed", "this host may not open %.200s", name);
    problem_why(p, "the image's access rules allow only other hosts");
    problem_action(p, "skerry image allow %.*s %s", (int)strcspn(name, "@"), name, host);
    return -1;
}

/* Fails the mapping because this host may not open the image. This happens at the start, and not
 * when a client connects, so that the command can report it. */
static void refuse(struct mapping *m)
{
    const struct map_image *row =
        map_image(client_map(m->way.net.client), client_handle_id(m->handle));

    if (row->is_closed && client_handle_attachment(m->handle) == 0 &&
        !client_handle_is_snapshot(m->handle)) {
        problem_set(m->problem, PROBLEM_NOT_PERMITTED, "not_allowed",
                    "this host may not open %.200s", m->config->image);
        problem_why(m->problem, "the image is closed to all but its attached hosts");
        problem_action(m->problem, "skerry map %.200s --attach", m->config->image);
    } else {
        mapping_refuse_by_rules(&m->way, m->config->image, m->problem);
    }
    fail(m);
}

/* Returns another host that has written to the image and still has it open, or NULL. Attachments
 * and the other policies of --writers have their own rules for a second host. */
static const struct map_writer *other_writer(const struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const struct map_image *row = map_image(map, client_handle_id(m->handle));
    const struct writer_key own = {.host = map_host_of_node(map, client_home(m->way.net.client))};
    uint32_t count;
    const struct map_session *all = map_sessions_of(map, row->id, &count);

    if (row->is_closed || row->many_writers || row->one_host || row->read_only)
        return NULL;
    for (uint32_t n = 0; n < count; n++) {
        const struct writer_key key = {.host = writer_host(all[n].host, all[n].via)};
        const struct map_writer *w = map_writer(map, row->id, &key);
        if (w != NULL && w->has_written && w->loss == WRITER_LOSS_NONE &&
            all[n].mode != SESSION_READ_ONLY && !writer_is_same(&key, &own) &&
            map_session_standing(map, &all[n]) == SESSION_LIVE)
            return w;
    }
    return NULL;
}

/* A new device is refused while another host writes. Its file system would read metadata that is
 * still changing, and then take the image over with writes that are based on it. */
static bool refuse_second_host(struct mapping *m, enum access_right right)
{
    const bool is_new_writer = !m->may_resume && !m->record.is_read_only && right == ACCESS_WRITE;
    const struct map_writer *other = is_new_writer ? other_writer(m) : NULL;
    char host[MAP_NQN_MAX];

    if (other == NULL)
        return false;
    map_writer_title(client_map(m->way.net.client), other, host);
    problem_set(m->problem, PROBLEM_SAFETY, "in_use", "%.100s is writing to %.200s", host,
                m->config->image);
    problem_action(m->problem,
                   "stop using it there; if that host has failed, run skerry image fence %.200s",
                   m->config->image);
    return true;
}

static void fail_as_missing(struct mapping *m)
{
    if (m->record.ref[0] != '\0') {
        problem_set(m->problem, PROBLEM_NOT_FOUND, "no_image",
                    "the image that was mapped as %.200s (%s) has been deleted", m->config->image,
                    m->record.ref);
        problem_action(m->problem, "restore it from the trash, or run skerry unmap %.200s",
                       m->config->image);
    } else if (m->record.identity != 0) {
        problem_set(m->problem, PROBLEM_NOT_FOUND, "no_image",
                    "the image of /dev/nbd%u is no longer called %.200s", m->record.index,
                    m->config->image);
        problem_action(m->problem, "give it that name again, or run skerry unmap %.200s",
                       m->config->image);
    } else {
        problem_set(m->problem, PROBLEM_NOT_FOUND, "no_image", "there is no image %.200s",
                    m->config->image);
        problem_action(m->problem, "choose one that skerry image list shows, or create one: skerry "
                                   "image create NAME SIZE");
    }
    fail(m);
}

static void log_waiting(struct mapping *m)
{
    struct problem p;

    if (client_map(m->way.net.client) != NULL) {
        log_warn("map", "waits for the cluster to have a quorum");
        return;
    }
    cluster_fail_unreachable(&m->way, &p);
    log_warn("map", "waits for a node of the cluster to answer: %s; %s", p.why, p.action);
}

static void on_looked(struct client_look *look)
{
    struct mapping *m = container_of(look, struct mapping, look);

    m->is_looking = false;
    m->is_current = client_look_was_answered(look);
}

static void look_start(struct mapping *m)
{
    m->is_looking = true;
    m->look = (struct client_look){.done = on_looked, .is_impatient = true};
    client_look_start(m->way.net.client, &m->look, loop_now(m->loop) + LOOK_MS * NS_PER_MS);
}

/* Decides whether to serve by a map that the leader has not confirmed, and that may predate a
 * resize or a rename. A new writer waits, as its first write would. Readers, and a device that
 * already has its image, proceed unless the map shows a smaller size than the previous process
 * served. */
static bool may_serve_unconfirmed(const struct mapping *m, const struct nbd_opened *opened)
{
    return (m->record.is_read_only || m->record.index != DEVICE_NONE) &&
           opened->terms.size >= m->record.size;
}

/* Like open_only(), but returns -EAGAIN if the result needs a confirmed map. */
static int open_confirmed(struct mapping *m, struct nbd_opened *opened)
{
    const int found = open_only(&m->backend.base, m->config->image, opened);

    if (m->is_current || (found == 0 && may_serve_unconfirmed(m, opened)))
        return found;
    if (found == 0)
        client_handle_close(opened->handle);
    if (found != -EAGAIN)
        look_start(m);
    return -EAGAIN;
}

static void step_finding(struct mapping *m, uint64_t now)
{
    struct nbd_opened opened = {0};
    const int found = open_confirmed(m, &opened);

    if (found != -EAGAIN && m->map_ns == 0)
        m->map_ns = now;
    if (found == 0) {
        m->handle = opened.handle;
        pin_image(m);
        m->record.identity = m->config->socket == NULL ? client_handle_identity(opened.handle) : 0;
        atomic_store(&m->size, opened.terms.size);
        m->state = MAPPING_SERVING;
        m->due_ns = now;
        const enum access_right right = right_of_host(&m->backend.base, opened.image, NULL);
        if (right == ACCESS_NONE)
            refuse(m);
        else if (refuse_second_host(m, right) ||
                 (m->config->is_vhost ? serve_vhost(m) : serve_nbd(m)) < 0)
            fail(m);
    } else if (found == -ENOENT && now >= m->map_ns + MISSING_MS * NS_PER_MS) {
        fail_as_missing(m);
    } else if (now >= m->due_ns) {
        log_waiting(m);
        m->due_ns = now + WARN_MS * NS_PER_MS;
    }
    tick(m, FIND_MS);
}

static void warn_of_rival(const struct mapping *m)
{
    const struct map *map = client_map(m->way.net.client);
    const struct map_host home = map_host_of_node(map, client_home(m->way.net.client));
    const struct map_session *rival = map_rival_mapping(map, client_handle_id(m->handle), &home);
    char host[MAP_NETWORK_STR];

    if (rival == NULL || m->record.is_read_only)
        return;
    map_ip_format(rival->host.ip, host);
    log_warn(
        "map",
        "%s has mapped this image too: unless a guest is migrating, unmap it on one host (skerry "
        "image set --writers one prevents this)",
        host);
}

/* Reports that the mapping is ready: in its record, on stdout, and to systemd. */
static void announce(struct mapping *m)
{
    warn_of_rival(m);
    m->is_announced = true;
    m->record.index = m->config->socket != NULL ? DEVICE_NONE : m->device.index;
    m->record.is_ready = true;
    if (m->record.is_waiting)
        m->resend_ns = loop_now(m->loop) + RESEND_S * NS_PER_S;
    refresh_record(m);
    if (m->record.index != DEVICE_NONE)
        update_link(m);
    if (mapping_record_write(m->record_fd, &m->record, m->problem) < 0) {
        fail(m);
        return;
    }
    if (m->config->is_json) {
        json_t *o = mapping_record_json(&m->record);
        json_dumpf(o, stdout, 0);
        printf("\n");
        json_decref(o);
    } else if (m->config->socket != NULL) {
        printf("%s is served at %s.\n", m->record.image, m->record.socket);
    } else {
        printf("%s is /dev/nbd%u.\n", m->record.image, m->record.index);
    }
    fflush(stdout);
    service_notify("READY=1");
}

static void on_left(struct meta_call *call)
{
    loop_stop(container_of(call, struct mapping, leave)->loop);
}

/* Gives the client ID back, so that the cluster no longer counts this process as the image's
 * writer. */
static void leave(struct mapping *m)
{
    m->must_leave = false;
    m->leave = (struct meta_call){
        .loop = m->loop,
        .deadline_ns = loop_now(m->loop) + LEAVE_MS * NS_PER_MS,
        .done = on_left,
    };
    if (!cluster_leave(&m->way, &m->leave))
        loop_stop(m->loop);
}

static void on_stopped(struct loop_msg *msg)
{
    struct mapping *m = container_of(msg, struct mapping, stopped);

    m->must_leave = true;
    loop_wake(m->loop, &m->task);
}

static void stop_serving(struct mapping *m)
{
    if (m->vhost != NULL)
        vhost_server_stop(m->vhost, m->loop, &m->stopped);
    else
        nbd_server_stop(m->server, m->loop, &m->stopped);
}

/* Writes the mapping's clients to its record, from which this machine's node reports them in
 * `skerry client list`. */
static void record_clients(struct mapping *m, bool has_changed)
{
    struct gw_client clients[CONNECTIONS_MAX];
    const uint64_t now_s = loop_wall_ms(m->loop) / 1000;
    const char *from = m->vhost != NULL ? "vhost" : m->config->socket != NULL ? "map" : "device";
    uint32_t count =
        m->server != NULL ? nbd_server_clients(m->server, clients, CONNECTIONS_MAX) : 0;
    struct vhost_status st = {0};
    struct problem ignored;

    if (m->vhost != NULL)
        vhost_server_status(m->vhost, &st);
    if (st.is_connected) {
        clients[count] =
            (struct gw_client){.age_ns = st.age_ns,
                               .has_pen = st.has_pen,
                               .health = st.health,
                               .counts = {st.reads, st.writes, st.read_bytes, st.written_bytes}};
        count++;
    }
    if (count == 0 && !m->has_clients && !has_changed)
        return;
    m->has_clients = count > 0;
    m->record.has_fenced_client = false;
    for (uint32_t i = 0; i < count; i++)
        m->record.has_fenced_client |= clients[i].health == SESSION_FENCED;
    m->record.clients = json_array();
    for (uint32_t i = 0; i < count && i < RECORD_CLIENTS_MAX; i++) {
        str_copy(clients[i].image, sizeof(clients[i].image), m->record.name);
        json_array_append_new(m->record.clients, admin_json_client(&clients[i], from, now_s));
    }
    mapping_record_write(m->record_fd, &m->record, &ignored);
    json_decref(m->record.clients);
    m->record.clients = NULL;
}

static void on_forgotten(struct meta_call *call)
{
    container_of(call, struct mapping, forget)->is_forgetting = false;
}

/* Removes the previous process's client ID from the cluster, and then records our own. Nobody else
 * knows that the previous process is dead, so its locks would stay forever. */
static void replace_old_client(struct mapping *m)
{
    const struct map_client *before = map_client(client_map(m->way.net.client), m->record.client);
    struct meta_access *meta = meta_remote_access(m->way.net.remote);
    struct client_status st;
    struct problem ignored;

    client_status(m->way.net.client, &st);
    if (st.id == 0 || st.id == m->record.client || m->is_forgetting || was_replaced(m))
        return;
    if (before == NULL || before->node != 0 || before->fenced) {
        m->record.client = st.id;
        m->has_own_client = true;
        mapping_record_write(m->record_fd, &m->record, &ignored);
        return;
    }
    m->is_forgetting = true;
    m->forget = (struct meta_call){
        .loop = m->loop,
        .command = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = before->id}},
        .done = on_forgotten};
    meta->submit(meta, &m->forget);
}

static void recheck_access(struct mapping *m)
{
    if (m->vhost != NULL)
        vhost_server_look_at_rights(m->vhost);
    else
        nbd_server_look_at_rights(m->server);
}

static void step_serving(struct mapping *m, uint64_t now)
{
    struct nbd_status status = {0};
    bool is_there = m->config->socket != NULL || atomic_load(&m->is_attached);

    if (m->server != NULL)
        nbd_server_status(m->server, &status);
    atomic_store(&m->connections, status.connections);
    atomic_store(&m->size, client_handle_size(m->handle));
    replace_old_client(m);
    if (now >= m->due_ns) {
        recheck_access(m);
        record_clients(m, false);
        m->due_ns = now + NS_PER_S;
    }
    m->is_stranded = m->config->socket == NULL && is_locked_out(m) &&
                     (m->is_announced ? status.connections == 0 : atomic_load(&m->is_over)) &&
                     device_is_there(m->device.index, m->config->image);
    check_ownership(m);
    if (is_there && !m->is_announced)
        announce(m);
    else if (is_there && !m->is_detached && refresh_record(m))
        record_clients(m, true);
    /* An orderly stop releases the lock on an image that is limited to one host. */
    if (atomic_load(&m->is_over) || m->is_detached || interrupt_has_come()) {
        atomic_store(&m->is_stopping, true);
        m->state = MAPPING_STOPPING;
        m->due_ns = now + STOP_MS * NS_PER_MS;
        stop_serving(m);
    }
    tick(m, m->is_announced ? TICK_MS : FIND_MS);
}

static void step(struct task *task)
{
    struct mapping *m = container_of(task, struct mapping, task);
    uint64_t now = loop_now(m->loop);

    switch (m->state) {
    case MAPPING_FINDING:
        check_ownership(m);
        if (interrupt_has_come() || m->is_detached)
            loop_stop(m->loop);
        else if (m->is_looking)
            tick(m, FIND_MS);
        else
            step_finding(m, now);
        return;
    case MAPPING_SERVING:
        step_serving(m, now);
        return;
    case MAPPING_STOPPING:
        /* The client needs some time to withdraw its wait for space from `skerry status`. */
        if (m->must_leave && (m->is_detached || !client_is_waiting_for_space(m->way.net.client)))
            leave(m);
        if (now >= m->due_ns)
            loop_stop(m->loop); /* the unanswered requests are resent to the next process */
        tick(m, TICK_MS);
        return;
    }
}

static void on_timer(struct loop_timer *timer)
{
    struct mapping *m = container_of(timer, struct mapping, timer);

    loop_wake(m->loop, &m->task);
}

/* ---- Opening and closing ---- */

/* Locks the mapping's record, and fills in its name, its options and the path of its socket. */
static int name_record(struct mapping *m)
{
    const struct mapping_config *config = m->config;
    struct mapping_record *r = &m->record;
    char escaped[MAPPING_ESCAPED_MAX], name[MAPPING_ESCAPED_MAX + 8], path[NODEDIR_PATH_MAX];
    struct stat st;

    if (mapping_record_take(config->folder, config->image, &m->record_fd, r, m->problem) < 0)
        return -1;
    if (config->socket != NULL && r->index != DEVICE_NONE)
        return problem_set(m->problem, PROBLEM_EXISTS, "mapped", "%.200s is still /dev/nbd%u",
                           config->image, r->index);
    if (r->index == DEVICE_NONE)
        r->identity = 0;
    /* No device waits for the old record's image. */
    if (r->index == DEVICE_NONE && config->socket == NULL)
        *r = (struct mapping_record){.index = DEVICE_NONE, .client = r->client};
    if (config->ref != NULL && r->ref[0] == '\0') {
        str_copy(r->ref, sizeof(r->ref), config->ref);
        r->attachment = config->attachment;
    }
    m->may_resume = r->index != DEVICE_NONE || config->socket != NULL;
    m->device.index = r->index;
    m->device.is_read_only = config->is_read_only;
    m->device.is_unprobed = config->is_unprobed;
    mapping_escape(config->image, escaped);
    snprintf(name, sizeof(name), "%s.sock", escaped);
    /* If the path is too long, the socket is named after the record's inode. No image's name begins
     * with _, and a pid would not be unique across PID namespaces. */
    if (strlen(config->folder) + 1 + strlen(name) >= sizeof(r->socket) &&
        fstat(m->record_fd, &st) == 0)
        snprintf(name, sizeof(name), "_i%llx.sock", (unsigned long long)st.st_ino);
    r->has_fenced_client = false;
    r->is_read_only = config->is_read_only || strchr(config->image, '@') != NULL;
    r->waits_for_space = config->waits_for_space || config->is_vhost || r->is_waiting;
    if (nodedir_path(config->folder, name, path, sizeof(path)) &&
        str_copy(r->image, sizeof(r->image), config->image) &&
        str_copy(r->socket, sizeof(r->socket), config->socket != NULL ? config->socket : path) &&
        str_copy(m->device.image, sizeof(m->device.image), r->image) &&
        str_copy(m->device.socket, sizeof(m->device.socket), r->socket)) {
        r->is_running = true;
        r->is_ready = false;
        return mapping_record_write(m->record_fd, r, m->problem);
    }
    problem_set(m->problem, PROBLEM_USAGE, "usage", "the path of a socket is too long");
    problem_why(m->problem, "the system allows 107 bytes");
    return -1;
}

static int mapping_open(struct mapping *m)
{
    if (name_record(m) < 0 ||
        (m->config->socket == NULL && device_open(&m->device, m->problem) < 0))
        return -1;
    int error = loop_create(&m->loop, LOOP_AUTO, 512);
    if (error != 0)
        return setup_no_loop(LOOP_AUTO, error, m->problem);
    loop_busy_poll(m->loop, LOOP_BUSY_POLL_NS);
    if (cluster_open(&m->way, m->loop, m->config->dir, m->problem) < 0)
        return -1;
    client_cache_use(m->way.net.client, &keeper_of_machine);
    nbd_images_backend_init(&m->backend, m->way.net.client);
    m->backend.base.client = NULL; /* the socket's permissions decide */
    m->backend.via = SESSION_VIA_MAP;
    m->backend.mode = m->config->is_read_only ? SESSION_READ_ONLY : SESSION_WRITABLE;
    m->images = m->backend.base;
    m->backend.base.open = open_only;
    m->backend.base.next = next_only;
    m->backend.base.right = right_of_host;
    m->stopped.run = on_stopped;
    m->due_ns = loop_now(m->loop) + WARN_MS * NS_PER_MS;
    task_init(&m->task, step);
    loop_timer_init(&m->timer, on_timer);
    if (m->record.index == DEVICE_NONE) /* the image's name and attachment are about to be pinned */
        look_start(m);
    return 0;
}

/* Removes the link of a device that is gone. If the mapping was detached, removes the device too,
 * so that its users get errors at once instead of waiting for another process. */
static void release_device(struct mapping *m)
{
    struct device *d = &m->device;

    if (!device_is_there(d->index, d->image)) {
        device_link_remove(m->record.name, d->index);
    } else if (m->is_detached) {
        device_links_remove(d->index, NULL);
        const int error = device_detach(d);
        if (error != 0)
            log_warn("map", "cannot remove /dev/nbd%u: %s", d->index, strerror(-error));
    }
}

static void mapping_close(struct mapping *m)
{
    stop_thread(m);
    if (m->loop != NULL)
        loop_halt(m->loop);
    if (m->server != NULL)
        nbd_server_close(m->server);
    if (m->vhost != NULL)
        vhost_server_close(m->vhost);
    cluster_close(&m->way);
    if (m->loop != NULL)
        loop_destroy(m->loop);
    release_device(m);
    device_close(&m->device);
}

int mapping_run(const struct mapping_config *config, struct problem *p)
{
    static struct mapping m;

    m.config = config;
    m.problem = p;
    m.record_fd = -1;
    m.device.index = DEVICE_NONE;
    signal(SIGPIPE, SIG_IGN);
    log_set(log_stderr(), LOG_INFO, config->image);
    int result = mapping_open(&m);
    if (result == 0) {
        interrupt_catch();
        loop_wake(m.loop, &m.task);
        loop_run(m.loop);
        result = m.has_failed ? -1 : 0;
    }
    mapping_close(&m);
    if (m.is_revoked) {
        /* This is the exit code of a detached mapping too, which systemd does not restart. */
        p->kind = PROBLEM_NOT_FOUND;
        result = -1;
    } else if (m.is_replaced) {
        result =
            problem_set(p, PROBLEM_NOT_FOUND, "detached",
                        "%.200s was taken over while this mapping was unresponsive", config->image);
        problem_action(
            p, "unmount it or stop its guest, then run skerry unmap %.200s and map it again",
            config->image);
        /* The record stays, so that a supervisor cannot let the same guest back in. */
        return result;
    } else if (m.is_stranded) {
        result = problem_set(p, PROBLEM_NOT_PERMITTED, "not_allowed",
                             "this host is locked out of %.200s", config->image);
        problem_why(p, "another host has taken it over, or it was fenced or rolled back");
        problem_action(p, "if no other host uses it now, run skerry image admit %.200s on this one",
                       config->image);
    } else if (m.is_detached) {
        result = problem_set(p, PROBLEM_NOT_FOUND, "detached",
                             "%.200s was detached from this host, or closed to it", config->image);
        problem_action(p, "to use it here again, run skerry map %.200s --attach", config->image);
        if (config->is_service && m.record.attachment != 0)
            mapping_options_retire(config->image);
    } else if (m.device_problem.kind != PROBLEM_NONE) {
        *p = m.device_problem;
        result = -1;
    } else if (result == 0 && device_is_there(m.device.index, config->image)) {
        m.record.is_running = false;
        result = mapping_check_not_waiting(&m.record, p);
    }
    /* The record is kept only if the next process has a device to serve, or a client ID to
     * remove. */
    if (m.is_detached || (m.record_fd >= 0 && !device_is_there(m.device.index, config->image) &&
                          (m.has_own_client || m.record.client == 0)))
        mapping_record_remove(config->folder, config->image);
    return result;
}
