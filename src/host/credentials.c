#include "host/credentials.h"

#include <stdlib.h>
#include <string.h>

#include "host/audit_spool.h"
#include "host/setup.h"
#include "host/token_spool.h"
#include "net/authority.h"
#include "net/token.h"
#include "host/keyring.h"

static int add_certificate(const struct identity *id, const uint8_t secret[32], char *dst,
                           size_t size, struct problem *p)
{
    struct authority authority;
    int result = authority_make(id->cluster, secret, &authority);

    if (result < 0)
        return problem_set(p, PROBLEM_FAILED, "no_certificate", "cannot create the certificate: %s",
                           strerror(-result));
    char *text = authority_text(&authority);
    authority_free(&authority);
    size_t len = strlen(dst);
    snprintf(dst + len, size - len, "%s", text != NULL ? text : "");
    free(text);
    return 0;
}

int credentials_ca(const char *dir, char dst[CREDENTIALS_CA_MAX], struct problem *p)
{
    const size_t size = CREDENTIALS_CA_MAX;
    struct identity id;
    struct keys keys;

    if (nodedir_read_identity(dir, &id, p) < 0 || nodedir_require_node(dir, &id, p) < 0 ||
        nodedir_read_keys(dir, &id, &keys, p) < 0)
        return -1;
    const uint8_t *shown = keys_for_clients(&keys, (uint64_t)time(NULL));
    dst[0] = '\0';
    if (add_certificate(&id, keys.now, dst, size, p) < 0 ||
        (keys.step != KEYS_WANTED && add_certificate(&id, keys.next, dst, size, p) < 0))
        return -1;
    return shown != keys.now ? add_certificate(&id, shown, dst, size, p) : 0;
}

/* By the name under which its join will be logged. */
static void audit_token(const char *dir, const struct grant_terms *terms)
{
    char name[sizeof("token:") + NET_TOKEN_NAME] = "token:";
    struct audit_detail detail = {.len = 0};

    net_token_name(terms->token, name + strlen(name));
    audit_detail_add(&detail, "until_ms=%u000", net_token_until(terms->token));
    if (terms->is_client)
        audit_detail_add(&detail, "pool=%s prefix=%s read_only=%s", terms->pool, terms->prefix,
                         terms->read_only ? "true" : "false");
    audit_spool_add_detailed(dir, AUDIT_SECRET,
                             terms->is_client ? "token create --client" : "token create", name,
                             detail.text);
}

/* With the addresses that the node knows now. `nodes` NULL: the token has no keys. */
static void add_contacts(const char *dir, const struct identity *id, const struct host_list *nodes,
                         const uint8_t own[HOST_FINGERPRINT], struct identity *token)
{
    struct nodedir_contacts seen;

    nodedir_read_contacts(dir, id, &seen);
    for (uint32_t i = 0; i < seen.count && token->contacts_count < TOKEN_CONTACTS_MAX; i++) {
        const uint32_t node = seen.list[i].node;
        const uint8_t *key =
            nodes == NULL || node == id->node ? own : host_list_key_of(nodes, node);
        if (key == NULL)
            continue;
        memcpy(token->contact_keys[token->contacts_count], key, HOST_FINGERPRINT);
        token->contacts[token->contacts_count++] = seen.list[i];
    }
}

int credentials_join_token(const char *dir, const struct identity *id, time_t expires,
                           const struct grant_terms *client, char dst[TOKEN_TEXT_MAX],
                           struct problem *p)
{
    struct grant_terms terms = client != NULL ? *client : (struct grant_terms){0};
    uint8_t random[3], own[HOST_FINGERPRINT];
    struct identity token = {0};
    struct host_list nodes;
    struct own_key key;
    struct keys keys;

    if (nodedir_require_node(dir, id, p) < 0 || nodedir_read_keys(dir, id, &keys, p) < 0 ||
        setup_random(random, sizeof(random), p) < 0 || keyring_read_key(dir, &key, p) < 0 ||
        keyring_read_nodes(dir, &nodes, p) < 0)
        return -1;
    host_key_fingerprint(key.seed, own);
    const bool signs = key.exists && (nodes.is_enforced || host_list_find(&nodes, own) != 0);
    add_contacts(dir, id, signs ? &nodes : NULL, own, &token);
    host_list_free(&nodes);
    memcpy(token.cluster, id->cluster, sizeof(token.cluster));
    token.token = terms.token = expires != 0 ? net_token_make((uint32_t)expires, random) : 0;
    if (signs)
        grant_make(&terms, key.seed, keys_shown(&keys), &token.grant);
    else if (client != NULL)
        return problem_before_upgrade(p);
    else if (expires != 0)
        net_token_secret(token.token, keys_shown(&keys), token.secret);
    else
        memcpy(token.secret, id->secret, sizeof(token.secret));
    token_make(&token, dst, TOKEN_TEXT_MAX);
    if (expires != 0) {
        audit_token(dir, &terms);
        token_spool_add(dir, &terms);
    }
    return 0;
}
