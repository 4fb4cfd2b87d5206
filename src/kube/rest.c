#include "kube/rest.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "host/libcurl.h"
#include "host/setup.h"
#include "io/whole_file.h"

enum {
    REST_ENDPOINTS_MAX = 256, /* any more are not used */
    REST_FILE_MAX = 64 << 10,
    REST_REPLY_MAX = 256 << 20,
    REST_CONNECT_MS = 3000, /* including the TLS handshake, if another endpoint is left to try */
};

struct call {
    const struct rest_client *client;
    struct rest_request *request;
    CURL *curl;
    struct curl_slist *headers;
    char *body;
    char *reply;
    size_t reply_len;
};

static long now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* A copy of `value`, or the contents of `file`, or an empty string. NULL: a problem. */
static char *read_setting(const char *value, const char *file, struct problem *p)
{
    char *text;
    size_t len;

    if (value != NULL || file == NULL)
        return mem_strdup(value != NULL ? value : "");
    const int result = whole_file_read(file, REST_FILE_MAX, &text, &len);
    if (result == 0)
        return text;
    problem_set(p, PROBLEM_UNREACHABLE, "not_configured", "cannot read %.200s", file);
    problem_why(p, "%s", strerror(-result));
    return NULL;
}

static void add_header(struct call *c, const char *prefix, const char *value)
{
    char *line;

    check(asprintf(&line, "%s%s", prefix, value) > 0);
    c->headers = libcurl.slist_append(c->headers, line);
    check(c->headers != NULL);
    free(line);
}

static int add_headers(struct call *c, struct problem *p)
{
    const char *type = c->request->content_type;
    uint8_t key[16];
    char hex[2 * sizeof(key) + 1], *rest;

    if (setup_random(key, sizeof(key), p) < 0)
        return -1;
    char *text = read_setting(c->client->token, c->client->token_file, p);
    if (text == NULL)
        return -1;
    const char *token = strtok_r(text, " \t\r\n", &rest);
    if (token != NULL)
        add_header(c, "Authorization: Bearer ", token);
    free(text);
    hex_encode(key, sizeof(key), hex, sizeof(hex));
    if (strcmp(c->request->method, "GET") != 0)
        add_header(c, "Idempotency-Key: ", hex);
    add_header(c, "Content-Type: ", type != NULL ? type : "application/json");
    return 0;
}

static size_t on_data(char *data, size_t size, size_t count, void *arg)
{
    struct call *c = arg;
    const size_t len = size * count;

    if (c->reply_len + len > REST_REPLY_MAX)
        return 0;
    c->reply = mem_realloc(c->reply, c->reply_len + len + 1);
    memcpy(c->reply + c->reply_len, data, len);
    c->reply_len += len;
    return len;
}

static CURLcode send_to(struct call *c, const char *endpoint, long left_ms, bool is_last)
{
    const bool is_socket = endpoint[0] == '/';
    const char *base = is_socket ? "http://skerry" : endpoint;
    const int base_len = (int)strlen(base) - (base[strlen(base) - 1] == '/');
    char *url;

    check(asprintf(&url, "%.*s%s", base_len, base, c->request->path) > 0);
    libcurl.easy_reset(c->curl);
    libcurl.easy_setopt(c->curl, CURLOPT_URL, url);
    free(url);
    libcurl.easy_setopt(c->curl, CURLOPT_PATH_AS_IS, 1L);
    libcurl.easy_setopt(c->curl, CURLOPT_UNIX_SOCKET_PATH, is_socket ? endpoint : NULL);
    if (c->client->ca_file != NULL) {
        libcurl.easy_setopt(c->curl, CURLOPT_CAINFO, c->client->ca_file);
        libcurl.easy_setopt(c->curl, CURLOPT_CAPATH, NULL);
        libcurl.easy_setopt(c->curl, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    }
    /* With HTTP/2, a dead connection would be reused after a timeout. */
    libcurl.easy_setopt(c->curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    libcurl.easy_setopt(c->curl, CURLOPT_PROXY, "");
    libcurl.easy_setopt(c->curl, CURLOPT_USERAGENT, "skerry/" SKERRY_VERSION);
    libcurl.easy_setopt(c->curl, CURLOPT_CUSTOMREQUEST, c->request->method);
    libcurl.easy_setopt(c->curl, CURLOPT_HTTPHEADER, c->headers);
    if (c->body != NULL)
        libcurl.easy_setopt(c->curl, CURLOPT_POSTFIELDS, c->body);
    /* A server that hangs must leave time for the others. */
    libcurl.easy_setopt(c->curl, CURLOPT_TIMEOUT_MS, is_last ? left_ms : (left_ms + 1) / 2);
    libcurl.easy_setopt(c->curl, CURLOPT_CONNECTTIMEOUT_MS,
                        is_last ? left_ms : (long)REST_CONNECT_MS);
    libcurl.easy_setopt(c->curl, CURLOPT_NOSIGNAL, 1L);
    libcurl.easy_setopt(c->curl, CURLOPT_WRITEFUNCTION, on_data);
    libcurl.easy_setopt(c->curl, CURLOPT_WRITEDATA, c);
    c->reply_len = 0;
    return libcurl.easy_perform(c->curl);
}

static void explain_silence(const char *endpoint, CURLcode code, struct problem *p)
{
    if (code == CURLE_OPERATION_TIMEDOUT)
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "%.100s did not answer in time", endpoint);
    else if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE)
        problem_set(p, PROBLEM_UNREACHABLE, "not_trusted",
                    "the certificate of %.100s is not trusted", endpoint);
    else
        problem_set(p, PROBLEM_UNREACHABLE, "unreachable", "cannot reach %.100s", endpoint);
    problem_why(p, "%s", libcurl.easy_strerror(code));
}

/* NULL: a problem. */
static json_t *parse_reply(struct call *c, const char *endpoint, struct problem *p)
{
    json_t *body = json_loadb(c->reply, c->reply_len, 0, NULL);
    long status = 0;

    libcurl.easy_getinfo(c->curl, CURLINFO_RESPONSE_CODE, &status);
    c->request->status = (unsigned)status;
    const enum problem_kind kind = problem_of_http(c->request->status);
    if (kind == PROBLEM_NONE && body != NULL)
        return body;
    if (json_is_object(json_object_get(body, "error")))
        problem_of_json(p, kind, json_object_get(body, "error"));
    else if (strcmp(api_text_of(body, "kind"), "Status") == 0)
        problem_set(p, kind, api_text_of(body, "reason"), "%s", api_text_of(body, "message"));
    else
        problem_set(p, PROBLEM_FAILED, "bad_answer", "unexpected answer from %.100s (HTTP %ld)",
                    endpoint, status);
    json_decref(body);
    return NULL;
}

/* Returns how many there are. 0: a problem. */
static unsigned split_endpoints(char *text, const char *out[REST_ENDPOINTS_MAX], struct problem *p)
{
    unsigned count = 0;

    for (char *word; count < REST_ENDPOINTS_MAX && (word = strsep(&text, ", \t\r\n")) != NULL;) {
        if (word[0] == '\0')
            continue;
        if (word[0] != '/' && strncmp(word, "https://", strlen("https://")) != 0) {
            problem_set(p, PROBLEM_USAGE, "bad_url",
                        "an endpoint must be https://HOST:PORT, not \"%.100s\"", word);
            problem_why(p, "a token is only sent encrypted");
            return 0;
        }
        out[count++] = word;
    }
    if (count == 0)
        problem_set(p, PROBLEM_UNREACHABLE, "not_configured", "no endpoint is known yet");
    return count;
}

static json_t *try_endpoints(struct rest_client *client, struct call *c, char *text,
                             struct problem *p)
{
    const char *endpoints[REST_ENDPOINTS_MAX];
    const unsigned first = atomic_load(&client->preferred);
    const long deadline_ms = now_ms() + c->request->timeout_ms;

    problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "the deadline has passed");
    const unsigned count = split_endpoints(text, endpoints, p);
    for (unsigned i = 0; i < count; i++) {
        const unsigned index = (first + i) % count;
        const long left_ms = deadline_ms - now_ms();
        if (left_ms <= 0)
            break;
        const CURLcode code = send_to(c, endpoints[index], left_ms, i + 1 == count);
        if (code == CURLE_OK) {
            json_t *reply = parse_reply(c, endpoints[index], p);
            if (c->request->status != 503)
                return reply;
        } else if (c->request->status == 0) { /* an earlier 503 explains more */
            explain_silence(endpoints[index], code, p);
        }
        atomic_store(&client->preferred, index + 1);
    }
    return NULL;
}

int rest_call(struct rest_client *client, struct rest_request *request, json_t **reply,
              struct problem *p)
{
    struct call c = {.client = client, .request = request};
    struct problem problem;
    json_t *answer = NULL;

    if (libcurl_load(p) < 0) {
        json_decref(request->body);
        request->body = NULL;
        request->status = 0;
        if (reply != NULL)
            *reply = NULL;
        return -1;
    }
    c.curl = atomic_exchange(&client->idle, NULL);
    if (c.curl == NULL)
        c.curl = libcurl.easy_init();
    check(c.curl != NULL);
    c.body = json_dumps(request->body, JSON_COMPACT);
    json_decref(request->body);
    request->body = NULL;
    request->status = 0;

    char *endpoints = read_setting(client->endpoints, client->endpoints_file, &problem);
    if (endpoints != NULL && add_headers(&c, &problem) == 0)
        answer = try_endpoints(client, &c, endpoints, &problem);
    libcurl.easy_reset(c.curl);
    libcurl.easy_cleanup(atomic_exchange(&client->idle, c.curl));
    libcurl.slist_free_all(c.headers);
    free(endpoints);
    free(c.body);
    free(c.reply);

    if (reply != NULL)
        *reply = json_incref(answer);
    if (answer == NULL) {
        *p = problem;
        return -1;
    }
    json_decref(answer);
    return 0;
}

void rest_close(struct rest_client *client)
{
    CURL *curl = atomic_exchange(&client->idle, NULL);

    if (curl != NULL)
        libcurl.easy_cleanup(curl);
}

char *rest_escape(const char *text)
{
    char *escaped = mem_zalloc(3 * strlen(text) + 1), *to = escaped;

    for (; *text != '\0'; text++) {
        if (isalnum((unsigned char)*text) || strchr("-._~", *text) != NULL)
            *to++ = *text;
        else
            to += snprintf(to, 4, "%%%02X", (unsigned char)*text);
    }
    return escaped;
}
