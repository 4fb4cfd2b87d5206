#include "kube/csi/grpc.h"

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/list.h"
#include "base/pool.h"
#include "base/text.h"

enum {
    PREFIX_LEN = 5,       /* of a message: a compression flag, and its length in big-endian */
    HEADER_OVERHEAD = 32, /* RFC 9113, section 6.5.2 */
};

struct stream {
    struct list link;
    char path[128];
    uint64_t timeout_ms;
    size_t headers_len;
    bool is_answered;
    uint8_t *body; /* the request, then the reply */
    size_t len, sent;
};

struct grpc {
    nghttp2_session *session;
    grpc_handler *on_request;
    void *arg;
    struct list streams;
    const uint8_t *output;
    size_t output_len;
    bool has_failed;
};

static struct stream *stream_of(const struct grpc *g, int32_t id)
{
    return nghttp2_session_get_stream_user_data(g->session, id);
}

static struct stream *unanswered(const struct grpc *g, int32_t id)
{
    struct stream *s = stream_of(g, id);

    return s != NULL && !s->is_answered ? s : NULL;
}

static void stream_free(struct stream *s)
{
    free(s->body);
    free(s);
}

/* ---- Answers ---- */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static void percent_encode(const char *text, char dst[3 * GRPC_TEXT_MAX])
{
    for (size_t n = 0; n < GRPC_TEXT_MAX - 1 && text[n] != '\0'; n++) {
        const uint8_t byte = (uint8_t)text[n];
        if (byte > ' ' && byte <= '~' && byte != '%')
            *dst++ = text[n];
        else
            dst += snprintf(dst, 4, "%%%02X", byte);
    }
    *dst = '\0';
}

void grpc_refuse(struct grpc *g, int32_t stream, enum grpc_code code, const char *text)
{
    struct stream *s = unanswered(g, stream);
    char number[12], encoded[3 * GRPC_TEXT_MAX];

    if (s == NULL)
        return;
    s->is_answered = true;
    snprintf(number, sizeof(number), "%d", (int)code);
    percent_encode(text, encoded);
    const nghttp2_nv headers[] = {header(":status", "200"),
                                  header("content-type", "application/grpc"),
                                  header("grpc-status", number), header("grpc-message", encoded)};
    if (nghttp2_submit_response(g->session, stream, headers, COUNT_OF(headers), NULL) != 0)
        g->has_failed = true;
}

static ssize_t read_reply(nghttp2_session *session, int32_t id, uint8_t *dst, size_t dst_size,
                          uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    const nghttp2_nv trailer = header("grpc-status", "0");
    struct stream *s = source->ptr;
    const size_t len = s->len - s->sent < dst_size ? s->len - s->sent : dst_size;

    (void)arg;
    memcpy(dst, s->body + s->sent, len);
    s->sent += len;
    if (s->sent == s->len) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(session, id, &trailer, 1) != 0)
            return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return (ssize_t)len;
}

void grpc_reply(struct grpc *g, int32_t stream, const uint8_t *data, size_t len)
{
    const nghttp2_nv headers[] = {header(":status", "200"),
                                  header("content-type", "application/grpc")};
    const uint32_t wire_len = htonl((uint32_t)len);
    struct stream *s = unanswered(g, stream);

    if (s == NULL)
        return;
    uint8_t *body = mem_zalloc(PREFIX_LEN + len);
    memcpy(body + 1, &wire_len, sizeof(wire_len));
    memcpy(body + PREFIX_LEN, data, len);
    free(s->body);
    s->body = body;
    s->len = PREFIX_LEN + len;
    s->is_answered = true;
    const nghttp2_data_provider provider = {.source = {.ptr = s}, .read_callback = read_reply};
    if (nghttp2_submit_response(g->session, stream, headers, COUNT_OF(headers), &provider) != 0)
        g->has_failed = true;
}

/* ---- Requests ---- */

/* Up to eight digits and a unit. Anything else counts as no timeout. */
static uint64_t parse_timeout_ms(const char *text)
{
    static const struct {
        const char *unit;
        uint64_t times, over;
    } units[] = {{"H", 3600000, 1}, {"M", 60000, 1}, {"S", 1000, 1},
                 {"m", 1, 1},       {"u", 1, 1000},  {"n", 1, 1000000}};
    const size_t digits = strspn(text, "0123456789");

    for (size_t n = 0; n < COUNT_OF(units) && digits >= 1 && digits <= 8; n++) {
        if (strcmp(text + digits, units[n].unit) == 0)
            return strtoull(text, NULL, 10) * units[n].times / units[n].over;
    }
    return UINT64_MAX;
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct grpc *g = arg;

    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    struct stream *s = mem_zalloc(sizeof(*s));
    s->timeout_ms = UINT64_MAX;
    list_init(&s->link);
    list_push(&g->streams, &s->link);
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, s);
}

/* nghttp2 terminates names and values. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *arg)
{
    struct stream *s = unanswered(arg, frame->hd.stream_id);

    (void)session;
    (void)flags;
    if (s == NULL)
        return 0;
    s->headers_len += name_len + value_len + HEADER_OVERHEAD;
    if (s->headers_len > GRPC_HEADERS_MAX)
        grpc_refuse(arg, frame->hd.stream_id, GRPC_RESOURCE_EXHAUSTED, "the headers exceed 16 KiB");
    else if (strcmp((const char *)name, ":path") == 0)
        str_copy(s->path, sizeof(s->path), (const char *)value);
    else if (strcmp((const char *)name, "grpc-timeout") == 0)
        s->timeout_ms = parse_timeout_ms((const char *)value);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len, void *arg)
{
    struct stream *s = unanswered(arg, id);

    (void)session;
    (void)flags;
    if (s == NULL || len == 0)
        return 0;
    if (s->len + len > PREFIX_LEN + GRPC_REQUEST_MAX) {
        grpc_refuse(arg, id, GRPC_RESOURCE_EXHAUSTED, "the request exceeds 64 KiB");
        return 0;
    }
    s->body = mem_realloc(s->body, s->len + len);
    memcpy(s->body + s->len, data, len);
    s->len += len;
    return 0;
}

static bool has_one_message(const struct stream *s)
{
    uint32_t wire_len;

    if (s->len < PREFIX_LEN)
        return false;
    memcpy(&wire_len, s->body + 1, sizeof(wire_len));
    return ntohl(wire_len) == s->len - PREFIX_LEN;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    const int32_t id = frame->hd.stream_id;
    const struct stream *s = unanswered(arg, id);
    struct grpc *g = arg;

    (void)session;
    if (s == NULL || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) ||
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    if (!has_one_message(s))
        grpc_refuse(g, id, GRPC_INTERNAL, "a request must be exactly one message");
    else if (s->body[0] != 0)
        grpc_refuse(g, id, GRPC_UNIMPLEMENTED, "compression is not supported");
    else
        g->on_request(g->arg, g,
                      &(struct grpc_request){id, s->path, s->timeout_ms, s->body + PREFIX_LEN,
                                             s->len - PREFIX_LEN});
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *arg)
{
    struct stream *s = stream_of(arg, id);

    (void)error;
    if (s == NULL)
        return 0;
    list_remove(&s->link);
    stream_free(s);
    return nghttp2_session_set_stream_user_data(session, id, NULL);
}

/* ---- The connection ---- */

struct grpc *grpc_open(grpc_handler *on_request, void *arg)
{
    static const nghttp2_settings_entry limits[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_STREAMS_MAX},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, GRPC_HEADERS_MAX}};
    struct grpc *g = mem_zalloc(sizeof(*g));
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;

    g->on_request = on_request;
    g->arg = arg;
    list_init(&g->streams);
    check(nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&options) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    /* Some Go clients send the socket's path as :authority, which HTTP forbids. */
    nghttp2_option_set_no_http_messaging(options, 1);
    check(nghttp2_session_server_new2(&g->session, callbacks, g, options) == 0);
    check(nghttp2_submit_settings(g->session, 0, limits, COUNT_OF(limits)) == 0);
    nghttp2_option_del(options);
    nghttp2_session_callbacks_del(callbacks);
    return g;
}

void grpc_close(struct grpc *g)
{
    nghttp2_session_del(g->session);
    for (struct list *link = g->streams.next, *next; link != &g->streams; link = next) {
        next = link->next;
        stream_free(container_of(link, struct stream, link));
    }
    free(g);
}

void grpc_receive(struct grpc *g, const uint8_t *data, size_t len)
{
    if (!g->has_failed && nghttp2_session_mem_recv(g->session, data, len) < 0)
        g->has_failed = true;
}

size_t grpc_pending(struct grpc *g, const uint8_t **data)
{
    if (g->output_len == 0 && !g->has_failed) {
        const ssize_t len = nghttp2_session_mem_send(g->session, &g->output);
        g->has_failed = len < 0;
        g->output_len = len > 0 ? (size_t)len : 0;
    }
    *data = g->output;
    return g->output_len;
}

void grpc_sent(struct grpc *g, size_t len)
{
    check(len <= g->output_len);
    g->output += len;
    g->output_len -= len;
}

bool grpc_is_over(const struct grpc *g)
{
    return g->has_failed || (g->output_len == 0 && !nghttp2_session_want_read(g->session) &&
                             !nghttp2_session_want_write(g->session));
}
