#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/pool.h"
#include "gw/certificate.h"
#include "gw/s3/internal.h"
#include "gw/s3/server/clients.h"

/*
 * A request as libmicrohttpd shows it:
 *
 *   HEAD --> BODY --> RUN --> ANSWER
 *     |                          ^
 *     +--- refused, with a body -+
 *
 * HEAD: its headers are here, and nothing was said to the client yet. Who has a body and is refused
 * now never sends it, if he asked first ("Expect: 100-continue") or it is long; the connection
 * ends, since what follows the answer may be that body. All others are answered when their request
 * is over, and may go on with the next one.
 *
 * While a connection is asleep its handler is not called, its client not heard, and no time-out
 * runs. Every wake-up calls the handler again, whatever it was for.
 */

enum {
    /* It holds the heads of a request and of its answer, which may have 32 KiB each. The library clears it
     * for every request. */
    MEMORY_OF_CONNECTION = 128 << 10,
    REFUSED_BODY_MAX = 16 << 20,
};

/* A connection. Its request line comes first; a request is only taken when its headers are here. */
struct visit {
    struct http_guest guest;
    struct s3_client client;
    struct s3_request *request;
    char *uri;
    bool is_cut_short; /* answered, and its client may still be sending */
};

static uint64_t clock_ms(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t s3_clock_ms(void)
{
    return clock_ms(CLOCK_BOOTTIME);
}

uint64_t s3_suspended_ms(void)
{
    uint64_t awake_ms = clock_ms(CLOCK_MONOTONIC);

    return clock_ms(CLOCK_BOOTTIME) - awake_ms;
}

/* ---- Sleep ---- */

static enum MHD_Result sleep_until_woken(struct s3_request *r)
{
    MHD_suspend_connection(r->connection);
    r->is_asleep = r->events == r->events_seen; /* else something has happened during this step */
    if (!r->is_asleep)
        s3_resume(r);
    return MHD_YES;
}

void s3_sleep(struct s3_request *r)
{
    (void)sleep_until_woken(r);
}

/* ---- Begin and end ---- */

static enum MHD_Result add_header(void *arg, enum MHD_ValueKind kind, const char *name,
                                  size_t name_len, const char *value, size_t value_len)
{
    struct s3_request *r = arg;
    (void)kind;

    if (s3_pairs_add(&r->headers, (struct slice){name, name_len},
                     (struct slice){value != NULL ? value : "", value_len}))
        return MHD_YES;
    s3_refuse(r, S3_INVALID_REQUEST, "The request has too many headers.");
    return MHD_NO;
}

/* Where a body ends is said once. Else somebody between the client and us may see another end, and
 * what is behind it be taken for a request (RFC 9112, 11.2). */
static void find_body(struct s3_request *r)
{
    struct slice len = s3_header(&r->headers, "content-length");
    uint32_t said = s3_header_count(&r->headers, "content-length") +
                    s3_header_count(&r->headers, "transfer-encoding");

    r->has_body = said > 1 || (said == 1 && !s3_slice_is(len, "0"));
    if (said > 1)
        s3_refuse(r, S3_INVALID_REQUEST,
                  "The request declares the length of its body more than once.");
}

static void request_init(struct s3_request *r, struct s3_carrier *c,
                         struct MHD_Connection *connection, const char *method, const char *uri)
{
    struct s3_server *s = c->server;

    memset(r, 0, offsetof(struct s3_request, is_taken));
    r->key.access[0] = '\0';
    r->key.user[0] = '\0';
    r->headers.count = 0;
    r->stored_len = 0;
    r->server = s;
    r->carrier = c;
    r->draw.path = s3_path_of(s, method, uri);
    r->connection = connection;
    r->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    r->change.heard_ms = s3_clock_ms();
    r->change.suspended_ms = s3_suspended_ms();
    r->method = method;
    r->uri = uri;
    r->is_head = strcmp(method, "HEAD") == 0;
    list_init(&r->watch.link);
    for (uint32_t i = 0; i < S3_DEPTH_MAX; i++)
        r->pieces[i].request = r;
    snprintf(r->id, sizeof(r->id), "%016llX",
             (unsigned long long)(s->id + atomic_fetch_add(&s->ids, 1)));
    MHD_get_connection_values_n(connection, MHD_HEADER_KIND, add_header, r);
    find_body(r);
    r->is_taken = true;
}

static struct visit *visit_of(struct MHD_Connection *connection)
{
    return container_of(http_guest_of(connection), struct visit, guest);
}

static enum MHD_Result answer_busy(struct MHD_Connection *connection)
{
    size_t len;
    char *text = s3_xml_error(S3_SLOW_DOWN, NULL, s3_slice(""), "0", &len);
    struct MHD_Response *response =
        MHD_create_response_from_buffer(len, text, MHD_RESPMEM_MUST_FREE);
    enum MHD_Result result =
        MHD_queue_response(connection, s3_error_text(S3_SLOW_DOWN)->status, response);

    MHD_destroy_response(response);
    visit_of(connection)->is_cut_short = true;
    return result;
}

/* Parameters are read from our copy. Not every request that begins here is heard of again: those
 * that libmicrohttpd refuses are not. */
static void *on_uri(void *arg, const char *uri, struct MHD_Connection *connection)
{
    struct visit *v = visit_of(connection);
    (void)arg;

    free(v->uri);
    v->uri = mem_strdup(uri);
    http_hide_params(uri);
    return v;
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode code)
{
    struct s3_server *s = arg;
    struct visit *v = *state;
    (void)connection;

    if (v == NULL)
        return;
    *state = NULL;
    struct s3_request *r = v->request;
    if (r != NULL) {
        if (code != MHD_REQUEST_TERMINATED_COMPLETED_OK)
            r->status = 0;
        if (r->phase == S3_PHASE_RUN || (r->phase != S3_PHASE_ANSWER && r->error != S3_OK))
            s3_audit(r);
        if (!s->is_closing)
            s3_request_leave(r);
    }
    v->request = NULL;
    free(v->uri);
    v->uri = NULL;
    http_guest_wait(&v->guest);
}

static void on_connection(void *arg, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode code)
{
    struct s3_carrier *c = arg;
    struct s3_server *s = c->server;

    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        struct visit *v = mem_zalloc(sizeof(*v));
        *state = &v->guest;
        c->started_count++;
        http_guest_enter(s->guests, &v->guest, connection);
    } else {
        struct visit *v = visit_of(connection);
        if (v->is_cut_short)
            s3_farewell_say(
                s->farewell,
                MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd);
        s3_client_forget(&v->client, s);
        http_guest_leave(&v->guest);
        free(v->uri);
        free(v);
        s3_connection_is_gone(c);
    }
}

/* ---- Its way ---- */

/* Who has no key keeps neither a place nor a request while he takes his answer, or does not; but for
 * an object, whose bytes are still to come. */
static bool keeps_nothing(const struct s3_request *r)
{
    return r->route == NULL ||
           (r->auth.is_anonymous && (r->error != S3_OK || r->op->kind != S3_KIND_GET));
}

static void forget_stranger(struct s3_request *r)
{
    struct visit *v = visit_of(r->connection);

    v->request = NULL;
    http_guest_wait(&v->guest);
    s3_request_leave(r);
}

static enum MHD_Result answer(struct s3_request *r)
{
    if (r->error != S3_OK)
        s3_answer_error(r);
    check(r->response != NULL);
    if (!r->is_asking)    /* else a reply is still due in that room */
        s3_reply_done(r); /* the client may take his time */
    visit_of(r->connection)->is_cut_short = r->phase == S3_PHASE_HEAD && r->has_body;
    r->phase = S3_PHASE_ANSWER;
    s3_audit(r);
    enum MHD_Result result = MHD_queue_response(r->connection, r->status, r->response);
    MHD_destroy_response(r->response);
    r->response = NULL;
    if (keeps_nothing(r))
        forget_stranger(r);
    return result;
}

/* Who does not ask whether his body may come sends it, and may not hear an answer before its end.
 * Only for who has a key: nobody else may keep a request busy. */
static bool body_comes_anyway(const struct s3_request *r)
{
    uint64_t size;

    return r->route != NULL && !r->auth.is_anonymous &&
           s3_header(&r->headers, "expect").base == NULL &&
           s3_slice_to_u64(s3_header(&r->headers, "content-length"), &size) &&
           size <= REFUSED_BODY_MAX;
}

static enum MHD_Result pass_gate(struct s3_request *r)
{
    enum s3_step step;

    do { /* the key is usually there at once */
        r->events_seen = r->events;
        step = s3_gate_pass(r);
    } while (step == S3_WAIT && r->events != r->events_seen);
    if (step == S3_WAIT)
        return sleep_until_woken(r);
    if (step != S3_REFUSED && r->op != &s3_op_minio_health)
        s3_client_note(&visit_of(r->connection)->client, r);
    if (step == S3_REFUSED && r->has_body && !body_comes_anyway(r))
        return answer(r);
    r->phase = S3_PHASE_BODY;
    return MHD_YES;
}

static enum MHD_Result take_body(struct s3_request *r, const char *data, size_t *len)
{
    r->change.heard_ms = s3_clock_ms();
    *len -= s3_body_take(r, data, *len);
    if (r->body.form != NULL && r->body.dropped > REFUSED_BODY_MAX)
        return MHD_NO; /* its sender may have no key */
    if (*len > 0)
        return sleep_until_woken(r);
    /* libmicrohttpd waits for news (edges) of a socket that gave less than was asked for. Of a
     * client that had gone by then there are none, and he would keep his place until the time-out.
     * Who wakes up is read once more. */
    MHD_suspend_connection(r->connection);
    s3_resume(r);
    return MHD_YES;
}

static enum MHD_Result run(struct s3_request *r)
{
    if (r->phase == S3_PHASE_BODY) {
        if (r->error == S3_OK && s3_body_end(r) == S3_WAIT)
            return sleep_until_woken(r);
        r->phase = S3_PHASE_RUN;
    }
    if (r->is_asking || s3_audit_must_wait(r))
        return sleep_until_woken(r);
    if (r->error == S3_OK && (s3_change_again(r) || r->op->run(r) == S3_WAIT))
        return sleep_until_woken(r);
    return answer(r);
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *data,
                                  size_t *len, void **state)
{
    struct s3_carrier *c = arg;
    struct s3_server *s = c->server;
    struct visit *v = *state;
    (void)url;
    (void)version;

    if (v == NULL)
        return MHD_NO;
    if (v->request == NULL) {
        v->request = s3_pool_get(&s->requests);
        if (v->request == NULL)
            return answer_busy(connection);
        request_init(v->request, c, connection, method, v->uri);
        if (!http_guest_serve(&v->guest))
            return MHD_NO;
    }
    struct s3_request *r = v->request;
    r->events_seen = r->events;
    if (*len > 0)
        return take_body(r, data, len);
    return r->phase == S3_PHASE_HEAD ? pass_gate(r) : run(r);
}

/* accept.c enforces the limit on connections, so the library's own is out of reach. */
struct MHD_Daemon *s3_front_open(struct s3_carrier *c)
{
    const bool is_https = c->server->config.is_https;

    return MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME |
            (is_https ? MHD_USE_TLS : 0),
        0, NULL, NULL, on_request, c, MHD_OPTION_ARRAY, certificate_options(is_https),
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)INT_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)MEMORY_OF_CONNECTION, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)S3_SILENCE_MAX_S,
        MHD_OPTION_URI_LOG_CALLBACK, on_uri, NULL, MHD_OPTION_NOTIFY_COMPLETED, on_completed,
        c->server, MHD_OPTION_NOTIFY_CONNECTION, on_connection, c, MHD_OPTION_END);
}
