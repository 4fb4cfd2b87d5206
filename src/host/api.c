#include "host/api.h"

#include <ctype.h>
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/check.h"
#include "base/key_text.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/http.h"
#include "host/interrupt.h"
#include "host/login.h"
#include "io/whole_file.h"
#include "meta/ref.h"

/* For nodes of other machines. */
static struct {
    char header[300]; /* with the token; empty: none */
    const char *ca;
    struct login host; /* of a client host */
} login;

void api_path(char *dst, size_t dst_size, const char *noun, const char *name)
{
    size_t len = (size_t)snprintf(dst, dst_size, "%s/", noun);
    for (; *name != '\0' && len + 4 < dst_size; name++) {
        unsigned char c = (unsigned char)*name;
        if (isalnum(c) || strchr("._-", c) != NULL)
            len += (size_t)snprintf(dst + len, dst_size - len, "%c", c);
        else
            len += (size_t)snprintf(dst + len, dst_size - len, "%%%02X", c);
    }
}

/* A user's token anywhere in the text, or NULL. It changes the text. */
static char *api_find_token(char *text, size_t len)
{
    enum { DIGITS = 64 };
    static const char prefix[] = "skerry_";

    key_text_strip(text, len);
    for (char *at = text; (at = strstr(at, prefix)) != NULL; at++) {
        if (strspn(at + strlen(prefix), "0123456789abcdef") >= DIGITS) {
            at[strlen(prefix) + DIGITS] = '\0';
            return at;
        }
    }
    return NULL;
}

/* Any other first word is sent too, since only the node can say that it is wrong. */
static int api_read_token(const char *path, struct problem *p)
{
    enum { FILE_MAX = 64 << 10 };
    char token[200] = "", *text;
    size_t len;
    const int error = -whole_file_read(path, FILE_MAX, &text, &len);

    if (error == 0) {
        const char *first = str_skip_mark(text);
        snprintf(token, sizeof(token), "%.*s", (int)strcspn(first, " \t\r\n"), first);
        const char *found = api_find_token(text, len);
        if (found != NULL)
            str_copy(token, sizeof(token), found);
        free(text);
    }
    if (token[0] == '\0') {
        problem_set(p, PROBLEM_USAGE, "bad_token_file", "there is no token in %.200s", path);
        if (error != 0)
            problem_why(p, "%s", strerror(error));
        problem_action(p, "save the token from `skerry user create` in that file");
        return -1;
    }
    snprintf(login.header, sizeof(login.header), "Authorization: Bearer %s", token);
    return 0;
}

int api_login(const char *url, const char *token_file, const char *ca, struct problem *p)
{
    static const char *const plain[] = {"http://127.0.0.1:", "http://[::1]:", "http://localhost:"};
    bool is_safe = strncmp(url, "https://", strlen("https://")) == 0;

    for (size_t i = 0; i < COUNT_OF(plain); i++)
        is_safe |= strncmp(url, plain[i], strlen(plain[i])) == 0;
    if (!is_safe) {
        problem_set(p, PROBLEM_USAGE, "bad_url",
                    "--connect must be https://HOST:PORT, not \"%.100s\"", url);
        problem_why(p, "a token is only sent encrypted, or over loopback");
        return -1;
    }
    login.ca = ca;
    return token_file != NULL ? api_read_token(token_file, p) : 0;
}

int api_login_host(const char *dir, char *url, size_t url_size, struct problem *p)
{
    if (login_fetch(dir, &login.host, p) < 0)
        return -1;
    snprintf(login.header, sizeof(login.header), "Authorization: Bearer %s", login.host.token);
    str_copy(url, url_size, login.host.url);
    return 0;
}

static int api_unreachable(const struct http_call *call, enum http_result result, struct problem *p)
{
    const char *admin_path = call->server;

    if (result == HTTP_INTERRUPTED) {
        problem_set(p, PROBLEM_INTERRUPTED, "interrupted", "interrupted");
    } else if (result == HTTP_TIMED_OUT) {
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "the node at %.100s did not answer in time",
                    admin_path);
        problem_action(p, "check whether the change was made, and try again if not");
    } else if (result == HTTP_NOT_TRUSTED) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "not_trusted",
                    "the certificate of %.100s is not trusted", admin_path);
        problem_why(p, "%s", call->why);
        problem_action(p, "save the output of `skerry ca show` on a node, and pass that file to "
                          "--ca. Any name or address that is not the host's own must be listed in "
                          "[tls] `names` in the node file");
    } else if (http_is_url(admin_path)) {
        problem_set(p, PROBLEM_UNREACHABLE, "unreachable", "no node answers at %.100s", admin_path);
        problem_why(p, "%s", call->why);
        problem_action(p, "%s",
                       login.host.url[0] != '\0'
                           ? "try again, and check that no firewall blocks this port"
                           : "check [http] in its node file: `listen` has this address, `tls` and "
                             "`api` are on");
    } else if (call->os_error == EACCES || call->os_error == EPERM) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "not_permitted", "you are not allowed to use %.100s",
                    admin_path);
        problem_why(p, "only root and the user that the node runs as may use the admin socket");
        problem_action(p, "run the command as that user, or with sudo");
    } else {
        problem_set(p, PROBLEM_UNREACHABLE, "unreachable", "no node answers at %.100s", admin_path);
        problem_why(p, "%s", call->why);
        problem_action(
            p, "start the node (skerry node), or name another one with --dir DIR or --admin PATH");
    }
    return -1;
}

static int api_take_reply(const struct http_call *call, json_t **reply, struct problem *p)
{
    json_t *body = call->reply != NULL
                       ? json_loadb(call->reply, call->reply_len, JSON_DECODE_ANY, NULL)
                       : NULL;
    enum problem_kind kind = problem_of_http(call->status);

    if (kind != PROBLEM_NONE) {
        problem_of_json(p, kind, json_object_get(body, "error"));
        json_decref(body);
        return -1;
    }
    if (body == NULL)
        return problem_set(p, PROBLEM_FAILED, "bad_answer", "the node's answer is not JSON");
    *reply = body;
    return 0;
}

struct api_headers {
    char text[1024];
    size_t len;
};

static void api_add_header(struct api_headers *h, const char *start, const char *rest)
{
    h->len += (size_t)snprintf(h->text + h->len, sizeof(h->text) - h->len, "%s%s\r\n", start, rest);
    check(h->len < sizeof(h->text));
}

/* For events and the audit log. The node does not trust it, and need not: it has asked the kernel
 * who may change things. */
static void api_add_user(struct api_headers *h)
{
    const char *name = getenv("SUDO_USER");
    char cut[41];

    if (name == NULL || name[0] == '\0') {
        const struct passwd *user = getpwuid(geteuid());
        name = user != NULL ? user->pw_name : "";
    }
    snprintf(cut, sizeof(cut), "%.40s", name);
    if (name_is_valid(name))
        api_add_header(h, "Skerry-User: ", cut);
}

static void api_add_key(struct api_headers *h)
{
    uint8_t key[16];
    char hex[33];

    if (getrandom(key, sizeof(key), 0) != sizeof(key))
        return; /* the node makes one then; only a repeat would not be recognised */
    hex_encode(key, sizeof(key), hex, sizeof(hex));
    api_add_header(h, "Idempotency-Key: ", hex);
}

int api_call(const char *admin_path, const char *method, const char *path, json_t *body,
             uint32_t timeout_s, json_t **reply, struct problem *p)
{
    char full_path[8192];
    struct api_headers headers = {0};
    const bool is_url = http_is_url(admin_path);

    if (!is_url && strlen(admin_path) >= sizeof(((struct sockaddr_un *)NULL)->sun_path)) {
        json_decref(body);
        problem_set(p, PROBLEM_USAGE, "path_too_long",
                    "the path of an admin socket can have at most 107 bytes: %.200s", admin_path);
        problem_action(p, "choose a shorter path with --admin PATH");
        return -1;
    }
    snprintf(full_path, sizeof(full_path), "/api/v1/%s", path);
    if (strcmp(method, "GET") != 0) {
        api_add_key(&headers);
        api_add_header(&headers, "Content-Type: ", "application/json");
    }
    api_add_user(&headers);
    if (is_url && login.header[0] != '\0')
        api_add_header(&headers, login.header, "");
    char *text = body != NULL ? json_dumps(body, JSON_COMPACT) : NULL;
    json_decref(body);

    struct http_call call = {
        .server = admin_path,
        .method = method,
        .path = full_path,
        .headers = headers.text,
        .body = text,
        .ca_file = login.ca,
        /* The node has named its key over an authenticated connection, which says more than a CA. */
        .pin = login.host.pin[0] != '\0' ? login.host.pin : NULL,
        .timeout_s = timeout_s,
        /* A call that begins after an interrupt goes on: it tidies up. */
        .is_interrupted = interrupt_has_come() ? NULL : interrupt_has_come,
    };
    const enum http_result outcome = http_call(&call);
    const int result = outcome == HTTP_ANSWERED ? api_take_reply(&call, reply, p)
                                                : api_unreachable(&call, outcome, p);
    free(call.reply);
    free(text);
    return result;
}

/* The tool sends what nodes of its own release understand. */
static bool api_node_is_older(const struct problem *p, bool has_body)
{
    return strcmp(p->code, "no_such_route") == 0 || strcmp(p->code, "method_not_allowed") == 0 ||
           (has_body && strcmp(p->code, "invalid_body") == 0);
}

int api_needs_level(const struct target *t, uint32_t level, struct problem *p)
{
    json_t *status;

    if (api_request(t, "GET", "status", NULL, &status, p) < 0)
        return -1;
    const bool is_there = api_number_of(status, NULL, "level") >= level;
    json_decref(status);
    return is_there ? 0 : problem_before_upgrade(p);
}

int api_request(const struct target *t, const char *method, const char *path, json_t *body,
                json_t **reply, struct problem *p)
{
    char admin[512];
    if (target_admin_path(t, admin, sizeof(admin), p) < 0) {
        json_decref(body);
        return -1;
    }
    bool has_body = body != NULL;
    int result = api_call(admin, method, path, body, 30, reply, p);
    if (result < 0 && api_node_is_older(p, has_body)) {
        problem_why(p, "the node at %.100s is older than this tool", admin);
        problem_action(p, "update Skerry on the nodes, then try again");
    }
    return result;
}

const char *api_text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

long api_number_of(const json_t *object, const char *group, const char *key)
{
    const json_t *from = group != NULL ? json_object_get(object, group) : object;
    return (long)json_integer_value(json_object_get(from, key));
}

int api_image_request(const struct target *t, const char *method, const char *image,
                      const char *action, json_t *body, json_t **reply, struct problem *p)
{
    char base[600], path[640];

    api_path(base, sizeof(base), "images", image);
    snprintf(path, sizeof(path), "%s/%s", base, action);
    return api_request(t, method, path, body, reply, p);
}

int api_clients_of(const struct target *t, const char *image, json_t **out, struct problem *p)
{
    json_t *all, *row;
    char name[META_NAME_MAX];
    size_t i;

    if (image != NULL && ref_is_valid(image)) { /* clients are listed by name */
        if (api_image_request(t, "GET", image, "attachments", NULL, &row, p) < 0)
            return -1;
        str_copy(name, sizeof(name), api_text_of(row, "name"));
        json_decref(row);
        image = name;
    }
    if (api_request(t, "GET", "clients", NULL, &all, p) < 0)
        return -1;
    *out = json_array();
    json_array_foreach(all, i, row)
    {
        if (image == NULL || strcmp(api_text_of(row, "image"), image) == 0)
            json_array_append(*out, row);
    }
    json_decref(all);
    return 0;
}
