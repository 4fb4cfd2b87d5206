#include "admin/api/access/host.h"

#include <stdio.h>

#include "admin/internal.h"
#include "base/text.h"
#include "meta/map/map_keys.h"

enum {
    SURVEY_PAUSE_MS = 100,
    CONFIRM_MS = 5000,
    CLOSE_MS = 600, /* every connection checks its key twice a second */
};

/* ---- Listing ---- */

static json_t *json_fingerprint(const uint8_t *key)
{
    char text[HOST_FINGERPRINT_TEXT];

    hex_encode(key, HOST_FINGERPRINT, text, sizeof(text));
    return fingerprint_is_set(key) ? json_string(text) : json_null();
}

static json_t *json_host(const struct map *m, const struct map_host_key *h)
{
    const struct map_node *node = map_node(m, h->id);
    char ip[MAP_NETWORK_STR];

    map_ip_format(node != NULL ? node->addr.ip : h->ip, ip);
    return json_pack("{s:I, s:s, s:s, s:o, s:o, s:s, s:s?, s:s?, s:b}", "id", (json_int_t)h->id,
                     "name", map_host_title(m, h->id), "kind", node != NULL ? "node" : "client",
                     "fingerprint", json_fingerprint(h->key), "next_fingerprint",
                     json_fingerprint(h->next_key), "address", ip, "pool",
                     h->pool[0] != '\0' ? h->pool : NULL, "prefix",
                     h->prefix[0] != '\0' ? h->prefix : NULL, "read_only", h->read_only);
}

json_t *admin_json_hosts(const struct map *m, bool with_nodes)
{
    json_t *rows = json_array();

    for (uint32_t i = 0; with_nodes && i < m->nodes_count; i++) {
        const struct map_host_key keyless = {.id = m->nodes[i].id};
        const struct map_host_key *h = map_host_key(m, keyless.id);
        json_array_append_new(rows, json_host(m, h != NULL ? h : &keyless));
    }
    for (uint32_t i = 0; i < m->hosts_count; i++) {
        if (host_is_client(m->hosts[i].id))
            json_array_append_new(rows, json_host(m, &m->hosts[i]));
    }
    return rows;
}

static void host_list(struct admin_op *op)
{
    admin_answer(op, 200, admin_json_hosts(op->admin->map, true));
}

/* ---- Asking all nodes ---- */

static void survey_start(struct admin_op *op)
{
    json_decref(op->rows);
    op->rows = NULL;
    admin_say(op, ADMIN_SAY_HOST_KEYS);
}

/* Of the map whose keys that node has in force. 0: it has not answered. */
static uint64_t survey_revision_of(const json_t *answers, uint32_t node)
{
    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);
        if (json_integer_value(json_object_get(answer, "id")) == node)
            return (uint64_t)json_integer_value(json_object_get(answer, "revision"));
    }
    return 0;
}

/* ---- Changing ---- */

/* NULL: the request is answered, or will start again. */
static const struct map_host_key *current_host(struct admin_op *op)
{
    if (admin_look_first(op))
        return NULL;
    const struct map_host_key *h = map_host_key_by_name(op->admin->map, op->name);
    if (h == NULL)
        admin_answer_not_found(op, "host");
    return h;
}

/* True: the request is answered. */
static bool refuse_node(struct admin_op *op, const struct map_host_key *h)
{
    struct problem p;

    if (host_is_client(h->id))
        return false;
    problem_set(&p, PROBLEM_USAGE, "is_a_node", "%.128s is a node, not a client host", op->name);
    problem_why(&p, "a node has all rights for as long as it is a member");
    problem_action(&p, "to revoke its key, run skerry node remove %.128s", op->name);
    admin_answer_problem(op, &p);
    return true;
}

static const char *body_string(const struct admin_op *op, const char *key)
{
    return json_string_value(json_object_get(op->body, key));
}

int admin_check_host_scope(const char *pool, const char *prefix, struct problem *p)
{
    if ((pool[0] == '\0' || name_is_valid(pool)) && (prefix[0] == '\0' || name_is_valid(prefix)) &&
        strlen(pool) + strlen(prefix) < HOST_SCOPE_MAX)
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_scope", "not a valid pool or prefix");
    problem_why(p,
                "a prefix is the start of a valid name, and has at most %d characters together "
                "with the pool",
                HOST_SCOPE_MAX - 1);
    problem_action(p, "use a prefix such as vms/");
    return -1;
}

static void host_move(struct admin_op *op, const struct map_host_key *h, const char *address)
{
    static const uint8_t any4[16] = {[10] = 0xff, [11] = 0xff}, any6[16];
    struct map_network network;
    struct problem p;

    if (json_object_size(op->body) > 1) {
        problem_set(&p, PROBLEM_USAGE, "invalid_body",
                    "change the address and the rights separately");
    } else if (map_network_parse(address, &network) != NULL || network.bits != 128 ||
               memcmp(network.ip, any4, sizeof(any4)) == 0 ||
               memcmp(network.ip, any6, sizeof(any6)) == 0) {
        problem_set(&p, PROBLEM_USAGE, "invalid_address",
                    "\"%.100s\" is not the IP address of one host", address);
        problem_action(&p, "use an address such as 10.0.0.5, without a port");
    } else {
        op->u.call.command = (struct meta_command){.kind = META_HOST_MOVE, .host_move.host = h->id};
        memcpy(op->u.call.command.host_move.ip, network.ip, sizeof(network.ip));
        admin_submit(op);
        return;
    }
    admin_answer_problem(op, &p);
}

static void host_set(struct admin_op *op)
{
    const struct map_host_key *h = current_host(op);
    struct problem p;

    if (h == NULL || refuse_node(op, h))
        return;
    if (body_string(op, "address") != NULL) {
        host_move(op, h, body_string(op, "address"));
        return;
    }
    const char *pool = body_string(op, "pool"), *prefix = body_string(op, "prefix");
    const char *kept_pool = strcmp(h->pool, SCOPE_POOL_DELETED) != 0 ? h->pool : "";
    if (admin_check_host_scope(pool != NULL ? pool : kept_pool, prefix != NULL ? prefix : h->prefix,
                               &p) < 0 ||
        (pool != NULL && pool[0] != '\0' && !admin_take_pool(op, pool, &(uint32_t){0}, &p))) {
        admin_answer_problem(op, &p);
        return;
    }
    op->u.call.command = (struct meta_command){
        .kind = META_HOST_SET,
        .host_set = {.host = h->id,
                     .sets_pool = json_object_get(op->body, "pool") != NULL,
                     .sets_prefix = json_object_get(op->body, "prefix") != NULL,
                     .sets_read_only = json_object_get(op->body, "read_only") != NULL,
                     .pool = pool,
                     .prefix = prefix,
                     .read_only = body_flag(op->body, "read_only")}};
    admin_submit(op);
}

static void host_changed(struct admin_op *op)
{
    const struct map_host_key *h = map_host_key(op->admin->map, (uint32_t)op->u.call.result.id);

    if (h == NULL)
        admin_answer_not_found(op, "host");
    else
        admin_answer(op, 200, json_host(op->admin->map, h));
}

static void refuse_for_node(struct admin_op *op, const struct map_node *node, const char *what)
{
    struct problem p;

    problem_set(&p, PROBLEM_SAFETY, "node_not_ready", "node %.128s %s", node->name, what);
    problem_action(&p, "start it with this version and try again, or remove it");
    admin_answer_problem(op, &p);
}

static void host_rekey(struct admin_op *op)
{
    const struct map_host_key *h = current_host(op);
    struct problem p;

    if (h == NULL)
        return;
    const struct admin *a = op->admin;
    const char *next = body_string(op, "next_fingerprint");
    struct meta_host_rekey rekey = {.host = h->id};
    if (!hex_decode(body_string(op, "fingerprint"), rekey.key, HOST_FINGERPRINT) ||
        (next != NULL && !hex_decode(next, rekey.next_key, HOST_FINGERPRINT))) {
        problem_set(&p, PROBLEM_USAGE, "usage", "a fingerprint has 64 hexadecimal digits");
        admin_answer_problem(op, &p);
        return;
    }
    for (uint32_t i = 0; next != NULL && !host_is_client(h->id) && i < a->map->nodes_count; i++) {
        if (!a->config.node_is_up(a->config.arg, a->map->nodes[i].id)) {
            refuse_for_node(op, &a->map->nodes[i], "is down, and would not learn the new key");
            return;
        }
    }
    op->u.call.command = (struct meta_command){.kind = META_HOST_REKEY, .host_rekey = rekey};
    admin_submit(op);
}

/* ---- Removing ---- */

static void host_remove(struct admin_op *op)
{
    struct problem p;

    if (admin_look_first(op))
        return;
    const struct map_host_key *h = map_host_key_by_name(op->admin->map, op->name);
    if (h == NULL) {
        admin_say_not_found(op, "host", &p);
        admin_submit_missing(op, META_HOST_REMOVE, &p);
    } else if (!refuse_node(op, h)) {
        op->u.call.command =
            (struct meta_command){.kind = META_HOST_REMOVE, .host_remove = {h->id}};
        admin_submit(op);
    }
}

struct revocation {
    enum { REVOCATION_ASKING, REVOCATION_PAUSED, REVOCATION_CLOSING } state;
    uint64_t revision, deadline_ns;
};

/* A node that counts as down has no PGs to serve, and catches up before it gets any. */
static json_t *unconfirmed_nodes(const struct admin_op *op, uint64_t revision)
{
    const struct admin *a = op->admin;
    json_t *names = json_array();

    for (uint32_t i = 0; i < a->map->nodes_count; i++) {
        const struct map_node *node = &a->map->nodes[i];
        if (a->config.node_is_up(a->config.arg, node->id) &&
            survey_revision_of(op->rows, node->id) < revision)
            json_array_append_new(names, json_string(node->name));
    }
    return names;
}

static void answer_removed(struct admin_op *op, uint64_t revision)
{
    admin_answer(op, 200,
                 json_pack("{s:s, s:b, s:b, s:o}", "name", op->name, "removed", true,
                           "keys_enforced", map_keys_are_enforced(op->admin->map), "unconfirmed",
                           unconfirmed_nodes(op, revision)));
}

void admin_host_revoked(struct admin_op *op)
{
    struct loop *loop = op->admin->config.loop;
    struct revocation *r = op->memory;

    if (op->state != ADMIN_SAY) {
        r = admin_memory(op, sizeof(*r));
        r->revision = op->u.call.result.revision;
        r->deadline_ns = loop_now(loop) + CONFIRM_MS * NS_PER_MS;
        loop_timer_stop(loop, &op->timer);
        survey_start(op);
    } else if (r->state == REVOCATION_ASKING) {
        json_t *late = unconfirmed_nodes(op, r->revision);
        const bool is_over = json_array_size(late) == 0 || loop_now(loop) >= r->deadline_ns;
        const uint64_t pause_ms = is_over ? CLOSE_MS : SURVEY_PAUSE_MS;
        json_decref(late);
        r->state = is_over ? REVOCATION_CLOSING : REVOCATION_PAUSED;
        loop_timer_start(loop, &op->timer, loop_now(loop) + pause_ms * NS_PER_MS);
    } else if (r->state == REVOCATION_PAUSED) {
        r->state = REVOCATION_ASKING;
        survey_start(op);
    } else {
        answer_removed(op, r->revision);
    }
}

/* ---- Enforcing ---- */

static void answer_enforced(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:b}", "enforced", true));
}

static void enforce(struct admin_op *op)
{
    if (admin_look_first(op))
        return;
    op->is_unchanged = map_keys_are_enforced(op->admin->map);
    if (op->is_unchanged)
        answer_enforced(op);
    else
        survey_start(op);
}

static void list_keyless(const json_t *answers, char list[STATUS_LIST_MAX])
{
    char text[STATUS_TEXT_MAX];

    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);
        const json_t *peers = json_object_get(answer, "keyless");
        const char *node = json_string_value(json_object_get(answer, "node"));
        for (size_t k = 0; node != NULL && json_is_string(json_array_get(peers, k)); k++) {
            snprintf(text, sizeof(text), "%s (at %s)", json_string_value(json_array_get(peers, k)),
                     node);
            status_list(list, text);
        }
    }
}

static bool may_enforce(struct admin_op *op, struct problem *p)
{
    char keyless[STATUS_LIST_MAX] = "";

    list_keyless(op->rows, keyless);
    if (keyless[0] != '\0' && !body_flag(op->body, "force")) {
        problem_set(p, PROBLEM_SAFETY, "shared_secret_in_use",
                    "programs still connect by the shared secret");
        problem_why(p, "they run on %s", keyless);
        problem_action(p,
                       "restart or migrate the mappings and libskerry programs that were started "
                       "before the upgrade, or cut them off with --force");
    } else if (!body_flag(op->body, "yes")) {
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "this would permanently admit only the listed keys");
        problem_why(
            p, "earlier versions of skerry and libskerry, and their join tokens, stop working");
        problem_action(
            p, "check that you know every host in skerry host list, then repeat with --yes");
    } else {
        return true;
    }
    return false;
}

static void enforce_surveyed(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    struct problem p;

    if (op->state != ADMIN_SAY) {
        answer_enforced(op);
        return;
    }
    for (const struct map_node *node = m->nodes; node < m->nodes + m->nodes_count; node++) {
        const bool has_key = map_host_key(m, node->id) != NULL;
        if (!has_key || survey_revision_of(op->rows, node->id) == 0) {
            refuse_for_node(op, node, has_key ? "does not answer" : "has not registered a key");
            return;
        }
    }
    if (!may_enforce(op, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    op->u.call = (struct meta_call){
        .command = {.kind = META_HOST_ENFORCE, .host_enforce = {m->nodes_count}}};
    admin_submit(op);
}

/* ---- Routes ---- */

static const struct field set_fields[] = {
    {"pool", FIELD_STRING, .text = "limit it to this pool; empty: any", .flag = "--pool",
     .value = "POOL", .none = "none", .help = "limit it to this pool; none: no limit"},
    {"prefix", FIELD_STRING, .text = "limit it to names that start with this; empty: any",
     .flag = "--prefix", .value = "PREFIX", .none = "none",
     .help = "limit it to names that start with this; none: no limit"},
    {"read_only", FIELD_BOOLEAN, .text = "it may only read", .flag = "--access",
     .value = "read|write", .help = "whether it may write"},
    {"address", FIELD_STRING, .text = "the address by which access rules know it; change it alone",
     .flag = "--address", .value = "IP"},
    {0},
};

static const struct field rekey_fields[] = {
    {"fingerprint", FIELD_STRING, .is_required = true,
     .text = "the key to keep: the current or the next one"},
    {"next_fingerprint", FIELD_STRING, .text = "a second key to accept"},
    {0},
};

static const struct field enforce_fields[] = {
    {"yes", FIELD_BOOLEAN, .text = "confirm the listed keys", .flag = "--yes"},
    {"force", FIELD_BOOLEAN, .text = "cut off programs that still use the shared secret",
     .flag = "--force"},
    {0},
};

const struct route host_routes[] = {
    {ROUTE(GET, "hosts", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listHosts",
     .summary = "List hosts and their keys", .lists = "Host", .start = admin_catch_up,
     .finish = host_list},

    {ROUTE(PATCH, "hosts/{name}", ROLE_ADMIN, SCOPE_CLOSED, "changed host"),
     .event_flags = EVENT_BODY, .id = "setHost",
     .summary = "Change a client host's rights or address", .body = set_fields, .returns = "Host",
     .start = host_set, .finish = host_changed},

    {ROUTE(DELETE, "hosts/{name}", ROLE_ADMIN, SCOPE_CLOSED, "removed host"), .id = "removeHost",
     .summary = "Remove a client host", .returns = "Removed", .start = host_remove,
     .finish = admin_host_revoked},

    {ROUTE(POST, "hosts/{name}/rekey", ROLE_ADMIN, SCOPE_CLOSED, "changed the keys of host"),
     .id = "rekeyHost", .summary = "Add or retire a host's key", .body = rekey_fields,
     .returns = "Host", .start = host_rekey, .finish = host_changed},

    {ROUTE(POST, "host-enforcement", ROLE_ADMIN, SCOPE_CLOSED, "enforced host keys"),
     .event_flags = EVENT_NO_NAME, .id = "enforceHostKeys", .tag = "hosts",
     .summary = "Stop accepting the shared secret", .body = enforce_fields,
     .returns = "HostEnforcement", .start = enforce, .finish = enforce_surveyed},
    {0},
};
