#include "host/http.h"

#include <errno.h>
#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/http_reply.h"
#include "io/lookup.h"
#include "io/wait.h"

enum {
    HTTP_RECEIVE_SIZE = 16 << 10,
    HTTP_LOOK_MS = 1000,
    HTTP_NEXT_ADDRESS_MS = 200, /* an address that stays silent so long gets a rival */
};

/* The functions below return false after they have recorded a failure. */
struct http {
    struct http_call *call;
    enum http_result result;
    uint64_t deadline_ms;
    struct lookup_name name;
    int fd;
    gnutls_session_t tls; /* NULL: plain */
    gnutls_certificate_credentials_t trust;
    struct http_reply reply;
};

static bool http_fail(struct http *h, enum http_result result, const char *why)
{
    h->result = result;
    h->call->why = why;
    h->call->os_error = 0;
    return false;
}

static bool http_fail_os(struct http *h, int error)
{
    http_fail(h, HTTP_FAILED, strerror(error));
    h->call->os_error = error;
    return false;
}

static bool http_may_go_on(struct http *h)
{
    if (h->call->is_interrupted != NULL && h->call->is_interrupted())
        return http_fail(h, HTTP_INTERRUPTED, "interrupted");
    return monotonic_ms() < h->deadline_ms || http_fail(h, HTTP_TIMED_OUT, "timed out");
}

/* It may return early, with no event. */
static bool http_poll(struct http *h, struct pollfd *fds, nfds_t count, uint64_t limit_ms)
{
    const uint64_t now_ms = monotonic_ms();

    if (!http_may_go_on(h))
        return false;
    const uint64_t left_ms = h->deadline_ms - now_ms;
    return poll(fds, count, (int)(left_ms < limit_ms ? left_ms : limit_ms)) >= 0 ||
           errno == EINTR || http_fail_os(h, errno);
}

static bool http_pause(struct http *h)
{
    return http_poll(h, &(struct pollfd){.fd = -1}, 1, 1);
}

/* Right after a transfer has returned `code`, which is negative. */
static bool http_may_repeat(struct http *h, ssize_t code)
{
    if (h->tls == NULL)
        return errno == EAGAIN || errno == EINTR || http_fail_os(h, errno);
    if (code == GNUTLS_E_PULL_ERROR || code == GNUTLS_E_PUSH_ERROR)
        return http_fail_os(h, errno);
    return !gnutls_error_is_fatal((int)code) ||
           http_fail(h, HTTP_FAILED, gnutls_strerror((int)code));
}

static bool http_await(struct http *h, short events)
{
    struct pollfd fd = {.fd = h->fd, .events = events};
    const bool is_buffered = h->tls != NULL && gnutls_record_check_pending(h->tls) > 0;

    return http_poll(h, &fd, 1, is_buffered && (events & POLLIN) != 0 ? 0 : HTTP_LOOK_MS);
}

/* ---- Connecting ---- */

static bool http_connect_unix(struct http *h)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (!str_copy(to.sun_path, sizeof(to.sun_path), h->call->server))
        return http_fail_os(h, ENAMETOOLONG);
    h->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (h->fd < 0)
        return http_fail_os(h, errno);
    while (connect(h->fd, (struct sockaddr *)&to, sizeof(to)) < 0) {
        if (errno != EAGAIN) /* which means that its backlog is full */
            return http_fail_os(h, errno);
        if (!http_pause(h))
            return false;
    }
    return true;
}

static bool http_resolve(struct http *h, struct lookup_result *out)
{
    /* Tokens go there unencrypted, so no name server has a say. */
    if (strcasecmp(h->name.host, "localhost") == 0) {
        *out = (struct lookup_result){.count = 2};
        check(loop_addr_parse("127.0.0.1:1", &out->addrs[0]));
        check(loop_addr_parse("[::1]:1", &out->addrs[1]));
        return true;
    }
    struct lookup *lookup = lookup_start(&h->name);
    const struct lookup_result *found;

    while ((found = lookup_poll(lookup)) == NULL && http_pause(h))
        continue;
    const bool is_found = found != NULL && found->error == NULL;
    if (is_found)
        *out = *found;
    else if (found != NULL)
        http_fail(h, HTTP_FAILED, "the host's name cannot be resolved");
    lookup_release(lookup);
    return is_found;
}

/* A socket that is connecting, or -errno. */
static int http_dial(const struct loop_addr *addr, uint16_t port)
{
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(port)};

    memcpy(&six.sin6_addr, addr->ip, sizeof(six.sin6_addr));
    memcpy(&four.sin_addr, addr->ip + 12, sizeof(four.sin_addr));
    const bool is_four = IN6_IS_ADDR_V4MAPPED(&six.sin6_addr);
    const int fd =
        socket(is_four ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    const int result = is_four ? connect(fd, (struct sockaddr *)&four, sizeof(four))
                               : connect(fd, (struct sockaddr *)&six, sizeof(six));
    if (result == 0 || errno == EINPROGRESS)
        return fd;
    const int error = errno;
    close(fd);
    return -error;
}

/* The first address that answers wins. */
static bool http_connect_tcp(struct http *h)
{
    struct lookup_result found;
    struct pollfd fds[LOOKUP_ADDRS_MAX];
    uint32_t started = 0, pending = 0;
    int error = EHOSTUNREACH;

    if (!http_resolve(h, &found))
        return false;
    while (h->fd < 0) {
        if (started < found.count) {
            const int fd = http_dial(&found.addrs[started], h->name.port);
            fds[started++] = (struct pollfd){.fd = fd, .events = POLLOUT};
            if (fd < 0) {
                error = started == 1 ? -fd : error;
                continue;
            }
            pending++;
        }
        if (pending == 0)
            return http_fail_os(h, error);
        if (!http_poll(h, fds, started, HTTP_NEXT_ADDRESS_MS))
            break;
        for (uint32_t i = 0; i < started && h->fd < 0; i++) {
            if (fds[i].fd < 0 || fds[i].revents == 0)
                continue;
            check(getsockopt(fds[i].fd, SOL_SOCKET, SO_ERROR, &error,
                             &(socklen_t){sizeof(error)}) == 0);
            if (error == 0)
                h->fd = fds[i].fd;
            else
                close(fds[i].fd);
            fds[i].fd = -1;
            pending--;
        }
    }
    for (uint32_t i = 0; i < started; i++)
        if (fds[i].fd >= 0)
            close(fds[i].fd);
    return h->fd >= 0;
}

/* ---- TLS ---- */

static bool http_has_pinned_key(const struct http *h)
{
    unsigned count = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(h->tls, &count);
    gnutls_datum_t der = {0}, text = {0};
    gnutls_pubkey_t key;
    uint8_t hash[32];
    char pin[64] = "";

    if (chain == NULL || count == 0 || gnutls_pubkey_init(&key) < 0)
        return false;
    if (gnutls_pubkey_import_x509_raw(key, &chain[0], GNUTLS_X509_FMT_DER, 0) == 0 &&
        gnutls_pubkey_export2(key, GNUTLS_X509_FMT_DER, &der) == 0 &&
        gnutls_hash_fast(GNUTLS_DIG_SHA256, der.data, der.size, hash) == 0 &&
        gnutls_base64_encode2(&(gnutls_datum_t){hash, sizeof(hash)}, &text) == 0)
        snprintf(pin, sizeof(pin), "sha256//%.*s", (int)text.size, (const char *)text.data);
    gnutls_free(text.data);
    gnutls_free(der.data);
    gnutls_pubkey_deinit(key);
    return pin[0] != '\0' && strcmp(pin, h->call->pin) == 0;
}

/* GnuTLS compares a host that is an IP address with the certificate's addresses. */
static bool http_is_certified(struct http *h)
{
    unsigned char purpose[] = GNUTLS_KP_TLS_WWW_SERVER;
    gnutls_typed_vdata_st wanted[] = {
        {.type = GNUTLS_DT_DNS_HOSTNAME, .data = (unsigned char *)h->name.host},
        {.type = GNUTLS_DT_KEY_PURPOSE_OID, .data = purpose},
    };
    unsigned status;

    return gnutls_certificate_verify_peers(h->tls, wanted, COUNT_OF(wanted), &status) == 0 &&
           status == 0;
}

static bool http_verify(struct http *h)
{
    const char *ca_file = h->call->ca_file;

    if (h->call->pin != NULL)
        return http_has_pinned_key(h) ||
               http_fail(h, HTTP_FAILED, "its public key is not the one that the node has named");
    if (ca_file == NULL && gnutls_certificate_set_x509_system_trust(h->trust) <= 0)
        return http_fail(h, HTTP_NOT_TRUSTED, "this system has no CA certificates");
    if (ca_file != NULL &&
        gnutls_certificate_set_x509_trust_file(h->trust, ca_file, GNUTLS_X509_FMT_PEM) <= 0)
        return http_fail(h, HTTP_NOT_TRUSTED,
                         "the --ca file cannot be read, or holds no certificate");
    return http_is_certified(h) ||
           http_fail(h, HTTP_NOT_TRUSTED,
                     "it has expired, is for another name or purpose, or is from an unknown CA");
}

static bool http_start_tls(struct http *h)
{
    char *host = h->name.host;
    const bool is_address = strchr(host, ':') != NULL || host[strspn(host, "0123456789.")] == '\0';
    int code;

    if (host[strlen(host) - 1] == '.') /* Only the resolver wants an absolute name's last dot. */
        host[strlen(host) - 1] = '\0';
    check(gnutls_certificate_allocate_credentials(&h->trust) == 0);
    check(gnutls_init(&h->tls, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) == 0);
    if ((code = gnutls_set_default_priority_append(h->tls, "-VERS-TLS1.0:-VERS-TLS1.1", NULL, 0)) <
            0 ||
        (code = gnutls_credentials_set(h->tls, GNUTLS_CRD_CERTIFICATE, h->trust)) < 0 ||
        (!is_address &&
         (code = gnutls_server_name_set(h->tls, GNUTLS_NAME_DNS, host, strlen(host))) < 0))
        return http_fail(h, HTTP_FAILED, gnutls_strerror(code));
    gnutls_transport_set_int(h->tls, h->fd);
    gnutls_handshake_set_timeout(h->tls, 0);
    while ((code = gnutls_handshake(h->tls)) < 0)
        if (!http_may_repeat(h, code) ||
            !http_await(h, gnutls_record_get_direction(h->tls) == 1 ? POLLOUT : POLLIN))
            return false;
    return http_verify(h);
}

/* ---- The request and its reply ---- */

/* A server may refuse a request before it has read all of it, and then stop reading or close the
 * connection. So the reply is read whenever sending cannot go on, and decides the outcome. */
static bool http_transfer(struct http *h, const char *text, size_t len)
{
    char in[HTTP_RECEIVE_SIZE];

    while (!http_reply_is_over(&h->reply)) {
        if (!http_may_go_on(h))
            return false;
        if (len > 0) {
            const ssize_t sent = h->tls != NULL ? gnutls_record_send(h->tls, text, len)
                                                : send(h->fd, text, len, MSG_NOSIGNAL);
            if (sent >= 0) {
                text += sent;
                len -= (size_t)sent;
                continue;
            }
            if (!http_may_repeat(h, sent))
                len = 0;
        }
        const ssize_t got = h->tls != NULL ? gnutls_record_recv(h->tls, in, sizeof(in))
                                           : recv(h->fd, in, sizeof(in), 0);
        if (got > 0)
            http_reply_take(&h->reply, in, (size_t)got);
        else if (got == 0)
            http_reply_end(&h->reply);
        else if (!http_may_repeat(h, got) || !http_await(h, len > 0 ? POLLIN | POLLOUT : POLLIN))
            return false;
    }
    return h->reply.stage == HTTP_REPLY_WHOLE || http_fail(h, HTTP_FAILED, h->reply.why);
}

static bool http_is_one_word(const char *text)
{
    while ((unsigned char)*text > ' ' && *text != 0x7f)
        text++;
    return *text == '\0';
}

static bool http_exchange(struct http *h)
{
    const struct http_call *c = h->call;
    const bool is_url = http_is_url(c->server);
    const bool is_tls = strncmp(c->server, "https://", strlen("https://")) == 0;
    const char *rest = is_url ? strstr(c->server, "://") + strlen("://") : "skerry";
    const char *prefix = rest + strcspn(rest, "/");
    int prefix_len = (int)strlen(prefix);
    char host[LOOKUP_HOST_MAX + 8], length[48] = "", *request;

    while (prefix_len > 0 && prefix[prefix_len - 1] == '/')
        prefix_len--;
    if (snprintf(host, sizeof(host), "%.*s", (int)(prefix - rest), rest) >= (int)sizeof(host) ||
        (is_url && !is_tls && strncmp(c->server, "http://", strlen("http://")) != 0) ||
        !lookup_name_parse(host, is_tls ? 443 : 80, &h->name) || !http_is_one_word(rest) ||
        !http_is_one_word(c->path))
        return http_fail(h, HTTP_FAILED, "the URL is malformed");
    if (!(is_url ? http_connect_tcp(h) : http_connect_unix(h)) || (is_tls && !http_start_tls(h)))
        return false;
    if (c->body != NULL)
        snprintf(length, sizeof(length), "Content-Length: %zu\r\n", strlen(c->body));
    const int len =
        asprintf(&request,
                 "%s %.*s%s HTTP/1.1\r\nHost: %s\r\nAccept: */*\r\nConnection: close\r\n%s%s\r\n%s",
                 c->method, prefix_len, prefix, c->path, host, c->headers, length,
                 c->body != NULL ? c->body : "");
    check(len > 0);
    const bool is_answered = http_transfer(h, request, (size_t)len);
    free(request);
    return is_answered;
}

bool http_is_url(const char *server)
{
    return strstr(server, "://") != NULL;
}

enum http_result http_call(struct http_call *call)
{
    struct http *h = mem_zalloc(sizeof(*h));

    h->call = call;
    h->fd = -1;
    h->deadline_ms = monotonic_ms() + call->timeout_s * UINT64_C(1000);
    const enum http_result result = http_exchange(h) ? HTTP_ANSWERED : h->result;
    if (h->tls != NULL) {
        if (result == HTTP_ANSWERED)
            gnutls_bye(h->tls, GNUTLS_SHUT_WR);
        gnutls_deinit(h->tls);
        gnutls_certificate_free_credentials(h->trust);
    }
    if (h->fd >= 0)
        close(h->fd);
    call->status = h->reply.status;
    call->reply = h->reply.body;
    call->reply_len = h->reply.body_len;
    free(h);
    return result;
}
