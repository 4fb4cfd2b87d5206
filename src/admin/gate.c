#include "admin/gate.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"

static bool is_over(const struct gate_address *a, uint64_t now_ms)
{
    return a->since_ms > now_ms || now_ms - a->since_ms >= GATE_WRONG_MS;
}

/* What this address did lately; NULL: nothing wrong. */
static struct gate_address *address_of(struct gate *g, const uint8_t ip[16], uint64_t now_ms)
{
    for (size_t i = 0; i < GATE_ADDRESSES; i++) {
        struct gate_address *a = &g->addresses[i];
        if (!is_over(a, now_ms) && memcmp(a->ip, ip, sizeof(a->ip)) == 0)
            return a;
    }
    return NULL;
}

/* If there are too many addresses, the one that began first is forgotten. */
static void note_wrong(struct gate *g, const uint8_t ip[16], uint64_t now_ms)
{
    struct gate_address *a = address_of(g, ip, now_ms);

    if (a == NULL) {
        a = &g->addresses[0];
        for (size_t i = 1; i < GATE_ADDRESSES; i++) {
            if (g->addresses[i].since_ms < a->since_ms)
                a = &g->addresses[i];
        }
        *a = (struct gate_address){.since_ms = now_ms};
        memcpy(a->ip, ip, sizeof(a->ip));
    }
    a->wrong++;
}

/* All are compared, each as a whole: how long it takes tells nothing. */
static enum user_role find(const struct map *map, uint64_t now_ms, struct http_request *req)
{
    char hash[USER_HASH_TEXT];
    enum user_role role = ROLE_NONE;
    struct user u;

    user_hash(req->token, hash);
    for (uint32_t i = 0; i < map->settings_count; i++) {
        if (!user_of_setting(&map->settings[i], &u) ||
            gnutls_memcmp(u.hash, hash, sizeof(hash)) != 0 ||
            (u.until_ms != 0 && u.until_ms <= now_ms) ||
            !str_copy(req->by, sizeof(req->by), u.name))
            continue;
        role = u.role;
        req->scope = u.scope;
    }
    return role;
}

#define HOST_TOKEN_PREFIX "skerry_host_"

void gate_host_token(const struct gate *g, const struct map_host_key *host,
                     char dst[HTTP_TOKEN_MAX])
{
    uint8_t subject[4 + HOST_FINGERPRINT], mac[32];
    char digits[2 * sizeof(mac) + 1];

    put_u32(subject, host->id);
    memcpy(subject + 4, host->key, HOST_FINGERPRINT);
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, g->secret, sizeof(g->secret), subject,
                           sizeof(subject), mac) == 0);
    hex_encode(mac, sizeof(mac), digits, sizeof(digits));
    snprintf(dst, HTTP_TOKEN_MAX, HOST_TOKEN_PREFIX "%u_%s", host->id, digits);
}

static enum user_role find_host(const struct gate *g, const struct map *map,
                                struct http_request *req)
{
    const uint32_t id = (uint32_t)strtoul(req->token + strlen(HOST_TOKEN_PREFIX), NULL, 10);
    const struct map_host_key *host = map_client_host(map, id);
    char expected[HTTP_TOKEN_MAX];

    if (host == NULL)
        return ROLE_NONE;
    gate_host_token(g, host, expected);
    if (gnutls_memcmp(expected, req->token, strlen(expected) + 1) != 0)
        return ROLE_NONE;
    snprintf(req->by, sizeof(req->by), "host:%.34s", host->name);
    req->scope = scope_of_host(host);
    return host->read_only ? ROLE_VIEWER : ROLE_OPERATOR;
}

enum user_role gate_role(struct gate *g, const struct map *map, uint64_t now_ms,
                         struct http_request *req, struct problem *p)
{
    if (!req->is_remote)
        return ROLE_ADMIN;
    if (map == NULL) {
        problem_set(p, PROBLEM_UNREACHABLE, "starting", "this node has no cluster state yet");
        problem_action(p, "wait a moment, or ask another node");
        return ROLE_NONE;
    }
    if (req->token[0] == '\0') {
        problem_set(p, PROBLEM_NOT_PERMITTED, "no_token", "this needs a user's token");
        problem_why(p, "over the network, the admin API is for users only");
        problem_action(
            p, "create one on a node with `skerry user create NAME --role ROLE`, and send it "
               "as `Authorization: Bearer TOKEN`");
        return ROLE_NONE;
    }
    const bool is_host = strncmp(req->token, HOST_TOKEN_PREFIX, strlen(HOST_TOKEN_PREFIX)) == 0;
    enum user_role role = is_host ? find_host(g, map, req) : find(map, now_ms, req);
    gnutls_memset(req->token, 0, sizeof(req->token));
    if (role != ROLE_NONE && !is_host)
        callers_note(&g->callers, req->by, req->ip, now_ms);
    if (role != ROLE_NONE)
        return role;
    const struct gate_address *a = address_of(g, req->ip, now_ms);
    if (a != NULL && a->wrong >= GATE_WRONG_MAX) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "too_many_wrong_tokens",
                    "this token is not valid, and too many invalid ones came from this address");
        problem_action(p, "find out who sends them; a valid token is always accepted");
        return ROLE_NONE;
    }
    note_wrong(g, req->ip, now_ms);
    problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_token", "this token is not valid");
    problem_why(p, "it is mistyped, has expired, or its user was deleted");
    problem_action(p, "see all users on a node with `skerry user list`");
    return ROLE_NONE;
}

void gate_forbid(const struct http_request *req, enum user_role role, enum user_role least,
                 struct problem *p)
{
    problem_set(p, PROBLEM_NOT_PERMITTED, "role_too_low", "the user %.40s may not do this",
                req->by);
    problem_why(p, "it needs the role %s, and this user is %s", user_role_name(least),
                user_role_name(role));
    problem_action(p, "%s",
                   req->scope.host != 0 ? "run the command on a node"
                                        : "use the token of another user");
}

unsigned gate_status(const struct problem *p)
{
    if (strcmp(p->code, "no_token") == 0 || strcmp(p->code, "wrong_token") == 0)
        return 401;
    return strcmp(p->code, "too_many_wrong_tokens") == 0 ? 429 : problem_http_status(p->kind);
}
