/*
 * Routes that attach images to hosts, and close images: a closed image can be used only by the
 * hosts that it is attached to (meta/apply/apply_attachment.c). A request passes through these
 * states:
 *
 *   START --> SAY --> COMMAND --> FENCE --> answered
 *
 * SAY asks all nodes for their clients, to learn which would be cut off. Only the attach that
 * closes an image needs it. FENCE drains the I/O of earlier image epochs. Only requests that lock a
 * host out need it.
 */

#include "admin/api/access/attachment.h"

#include <errno.h>
#include <string.h>

#include "admin/api/access/attachment_secrets.h"
#include "admin/internal.h"
#include "admin/json.h"
#include "meta/map/map_nvme.h"
#include "meta/ref.h"

enum { DRAIN_MS = 20000 };

enum action { ATTACH, DETACH, CLOSE, REOPEN };

struct request {
    enum action action;
    char image[REF_MAX];
    char nqn[MAP_NQN_MAX], networks[META_NAME_MAX]; /* empty unless it is an NVMe host */
    struct attachment_secrets secrets;
    struct meta_image_attach args; /* the other actions use a part of them */
    uint32_t attachment;           /* the result of an attach */
};

/* ---- JSON ---- */

static void ip_format(const uint8_t ip[16], char dst[MAP_NETWORK_STR])
{
    struct map_network network = {.bits = 128};

    memcpy(network.ip, ip, sizeof(network.ip));
    map_network_format(&network, dst, MAP_NETWORK_STR);
}

static const char *path_state(const struct map *m, const struct map_attachment *a)
{
    if (a->path == 0)
        return "unused";
    return a->path_client != 0 && !map_client_is_fenced(m, a->path_client) ? "active" : "vacant";
}

#define HOST_SECRET_OPTION       " --dhchap-secret=$(cat /etc/nvme/hostkey)"
#define CONTROLLER_SECRET_OPTION " --dhchap-ctrl-secret=$(cat /etc/nvme/ctrlkey)"

struct authentication {
    const char *name, *connect_options;
};

static struct authentication authentication_of(const struct map_attachment *a)
{
    if (!map_attachment_has_secret(a))
        return (struct authentication){"none", ""};
    if (a->secrets[MAP_SECRET_CONTROLLER][0] == '\0')
        return (struct authentication){"host", HOST_SECRET_OPTION};
    return (struct authentication){"mutual", HOST_SECRET_OPTION CONTROLLER_SECRET_OPTION};
}

static json_t *json_attachment(const struct map *m, const struct map_image *i,
                               const struct map_attachment *a)
{
    const struct map_host host = map_attachment_host(m, a);
    const char *title = map_host_title(m, host.node);
    const struct map_snapshot *t = a->snapshot != 0 ? map_snapshot_by_ref(m, a->snapshot) : NULL;
    const uint32_t number = (uint32_t)a->id;
    const bool is_nvme = map_attachment_is_nvme(a);
    char address[MAP_NETWORK_STR];

    ip_format(host.ip, address);
    const char *name = title != NULL ? title : address;
    return json_pack(
        "{s:I, s:s, s:s, s:s, s:s?, s:b, s:b, s:o, s:s*, s:s*}", "id", (json_int_t)number, "host",
        is_nvme ? a->nqn : name, "address", is_nvme ? a->networks : address, "protocol",
        is_nvme ? "nvme" : "nbd", "snapshot", t != NULL ? t->name : NULL, "read_only", a->read_only,
        "writing", i->pen != 0 && i->pen_attachment == number, "created",
        admin_json_time(a->made_ms / 1000), "path_state", is_nvme ? path_state(m, a) : NULL,
        "authentication", is_nvme ? authentication_of(a).name : NULL);
}

void admin_json_put_attachments(const struct map *m, const struct map_image *i, json_t *object)
{
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(m, i->id, &count);
    json_t *list = json_array();

    for (uint32_t n = 0; n < count; n++)
        json_array_append_new(list, json_attachment(m, i, &all[n]));
    json_object_set_new(object, "closed", json_boolean(i->is_closed));
    json_object_set_new(object, "attachments", list);
}

/* All that an NVMe host needs to connect. */
static json_t *json_nvme(const struct admin *a, const struct map_attachment *attachment)
{
    const struct map_subsystem s = map_subsystem_of(a->map, attachment);
    const struct map_node *nodes[MAP_PORTALS_MAX];
    const uint32_t count =
        map_subsystem_portals(a->map, s, a->config.node_is_up, a->config.arg, nodes);
    json_t *portals = json_array(), *commands = json_array();
    char nqn[MAP_NQN_MAX], uuid_text[UUID_TEXT], ip[MAP_NETWORK_STR];
    uint8_t uuid[16];

    map_subsystem_nqn(a->map->cluster, s, nqn);
    map_subsystem_uuid(a->map->cluster, s, uuid);
    uuid_encode(uuid, uuid_text);
    for (uint32_t n = 0; n < count; n++) {
        const int port = nodes[n]->nvme.port;
        const bool is_up = a->config.node_is_up(a->config.arg, nodes[n]->id);
        ip_format(nodes[n]->nvme.ip, ip);
        json_array_append_new(portals, json_pack("{s:s, s:s, s:i, s:b}", "node", nodes[n]->name,
                                                 "address", ip, "port", port, "up", is_up));
        json_array_append_new(
            commands, json_sprintf("nvme connect --transport=tcp --traddr=%s --trsvcid=%d --nqn=%s "
                                   "--hostnqn=%s --ctrl-loss-tmo=-1 --reconnect-delay=2%s",
                                   ip, port, nqn, attachment->nqn,
                                   authentication_of(attachment).connect_options));
    }
    return json_pack("{s:s, s:s, s:s+, s:o, s:o}", "nqn", nqn, "uuid", uuid_text, "device",
                     "/dev/disk/by-id/nvme-uuid.", uuid_text, "portals", portals, "connect",
                     commands);
}

static void answer_image(struct admin_op *op, const struct map_image *i, const struct request *q)
{
    const struct admin *a = op->admin;
    json_t *image = admin_json_image(a->map, i, a->endpoints.nbd);
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(a->map, i->id, &count);

    if (q->attachment != 0)
        json_object_set_new(image, "attachment_id", json_integer(q->attachment));
    for (uint32_t n = 0; n < count; n++) {
        if (!map_attachment_is_nvme(&all[n]))
            continue;
        json_t *nvme = json_nvme(a, &all[n]);
        json_object_set_new(json_array_get(json_object_get(image, "attachments"), n), "nvme", nvme);
        if ((uint32_t)all[n].id == q->attachment)
            json_object_set(image, "nvme", nvme);
    }
    admin_answer(op, 200, image);
}

/* ---- What the path names ---- */

static bool names_snapshot(const struct admin_op *op)
{
    return route_is_in(op->route, "snapshots");
}

/* The image, or the snapshot's image. NULL: the request has been answered. */
static const struct map_image *find_subject(struct admin_op *op, struct request *q)
{
    const struct map *m = op->admin->map;
    const struct map_snapshot *t = names_snapshot(op) ? admin_find_snapshot(m, op->name) : NULL;
    const struct map_image *i = names_snapshot(op) ? NULL : map_image_by_name(m, op->name);
    struct problem p;

    if (t != NULL) {
        i = map_image(m, t->image);
        q->args.snapshot = t->id;
        q->args.read_only = true;
    }
    if (i == NULL) {
        admin_answer_not_found(op, names_snapshot(op) ? "snapshot" : "image");
    } else if (!map_image_is_device(i)) {
        problem_set(&p, PROBLEM_USAGE, "invalid",
                    "a snapshot of a file volume or of a deleted image cannot be attached");
        problem_action(&p, "clone it, and use the clone");
        admin_answer_problem(op, &p);
        return NULL;
    }
    return i;
}

static void admin_attachments(struct admin_op *op)
{
    struct request q = {0};
    const struct map_image *i = find_subject(op, &q);

    if (i != NULL)
        answer_image(op, i, &q);
}

/* ---- Requests ---- */

/* The address of a node means that node. */
static bool host_of_address(const struct admin *a, const char *text, struct map_host *out)
{
    struct map_network network;
    struct loop_addr peer = {.port = 1};

    if (map_network_parse(text, &network) != NULL || network.bits != 128)
        return false;
    memcpy(peer.ip, network.ip, sizeof(peer.ip));
    *out = map_host_of_peer(a->map, a->config.node, &peer);
    for (uint32_t n = 0; out->node == 0 && n < a->map->nodes_count; n++) {
        if (memcmp(a->map->nodes[n].addr.ip, out->ip, sizeof(out->ip)) == 0)
            out->node = a->map->nodes[n].id;
    }
    return true;
}

/* A node or client host, by name or ref. NULL means the client host that asks, or else this node. */
static bool host_of_node(const struct admin_op *op, const char *text, struct map_host *out)
{
    const struct admin *a = op->admin;
    const uint32_t self = op->scope.host != 0 ? op->scope.host : a->config.node;
    uint32_t node = text == NULL ? self : 0;

    if (text != NULL && !ref_parse(text, &node)) {
        const struct map_host_key *client = map_client_host_by_name(a->map, text);
        const struct map_node *named = admin_find_node(a->map, text);
        node = named != NULL ? named->id : client != NULL ? client->id : 0;
    }
    *out = map_host_of_node(a->map, node);
    return map_host_title(a->map, node) != NULL;
}

bool attachment_parse_host(const struct admin_op *op, struct map_host *host, char nqn[MAP_NQN_MAX],
                           struct problem *p)
{
    const struct admin *a = op->admin;
    const char *text = body_text(op->body, "host");

    if (host_of_node(op, text, host) || (text != NULL && host_of_address(a, text, host)))
        return true;
    *host = (struct map_host){0};
    if (text != NULL && map_nqn_is_valid(text))
        return str_copy(nqn, MAP_NQN_MAX, text);
    problem_set(p, PROBLEM_USAGE, "invalid_host",
                "\"%.100s\" is neither a node, an IP address nor a host NQN",
                text != NULL ? text : a->config.node_name);
    problem_action(p, "use a name from skerry host list, the address that an NBD host connects "
                      "from, or the content of an NVMe host's /etc/nvme/hostnqn");
    return false;
}

static bool parse_host(const struct admin_op *op, struct request *q, struct problem *p)
{
    struct map_host host;

    if (!attachment_parse_host(op, &host, q->nqn, p))
        return false;
    q->args.host_node = host.node;
    memcpy(q->args.host_addr.ip, host.ip, sizeof(host.ip));
    return true;
}

static bool parse_networks(const json_t *body, struct request *q, struct problem *p)
{
    const char *list = body_text(body, "from");

    if (q->nqn[0] == '\0' && list == NULL)
        return true;
    if (q->nqn[0] == '\0' || list == NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "a host NQN and --from go together");
        problem_why(p, "any host can claim any NQN, so its address is checked too");
    } else if (map_networks_check(list) != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_network", "\"%.130s\" is not a list of networks",
                    list);
        problem_why(p, "%s", map_networks_check(list));
    } else {
        return str_copy(q->networks, sizeof(q->networks), list);
    }
    problem_action(p, "give the NQN and its addresses or networks: --from 10.1.0.7,10.2.0.0/24");
    return false;
}

static bool host_fits_subject(const struct admin_op *op, const struct request *q, struct problem *p)
{
    if (!names_snapshot(op) || q->nqn[0] != '\0' || q->args.others == META_OTHERS_DETACH)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_host", "only NVMe hosts are attached to snapshots");
    problem_action(p, "give a host NQN; for NBD, attach the image, which includes its snapshots");
    return false;
}

static bool parse_flags(const json_t *body, struct meta_image_attach *a, struct problem *p)
{
    if (body_flag(body, "shared") && body_flag(body, "exclusive")) {
        problem_set(p, PROBLEM_USAGE, "usage", "an attachment cannot be both shared and exclusive");
        return false;
    }
    if (body_flag(body, "all") && json_object_get(body, "host") != NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "detach either one host or all of them");
        return false;
    }
    a->read_only = body_flag(body, "read_only");
    if (body_flag(body, "exclusive") || body_flag(body, "all"))
        a->others = META_OTHERS_DETACH;
    else if (body_flag(body, "shared"))
        a->others = META_OTHERS_KEEP;
    return true;
}

static bool parse_body(struct admin_op *op, struct request *q, struct problem *p)
{
    return parse_flags(op->body, &q->args, p) && parse_host(op, q, p) &&
           host_fits_subject(op, q, p) &&
           (q->action != ATTACH || (parse_networks(op->body, q, p) &&
                                    attachment_take_secrets(op, q->nqn, &q->secrets, p) == 0));
}

static struct meta_command command_of(const struct request *q)
{
    const struct meta_image_attach *a = &q->args;

    if (q->action == ATTACH)
        return attachment_with_secrets(a, &q->secrets);
    if (q->action == DETACH)
        return (struct meta_command){.kind = META_IMAGE_DETACH,
                                     .image_detach = {.name = a->name,
                                                      .host_node = a->host_node,
                                                      .host_addr = a->host_addr,
                                                      .others = a->others,
                                                      .nqn = a->nqn,
                                                      .snapshot = a->snapshot}};
    return (struct meta_command){.kind = META_IMAGE_CLOSE,
                                 .image_close = {.name = a->name, .reopen = q->action == REOPEN}};
}

static void submit(struct admin_op *op)
{
    op->u.call = (struct meta_call){.command = command_of(op->memory)};
    admin_submit(op);
}

bool attachment_may_disturb_writer(const struct map *m, const struct map_image *i,
                                   const struct meta_image_attach *a)
{
    return a->snapshot == 0 && a->others != META_OTHERS_DETACH && !i->is_closed && i->pen != 0 &&
           !map_client_is_fenced(m, i->pen);
}

static void start(struct admin_op *op, enum action action)
{
    const struct map *m = op->admin->map;
    struct problem p;

    if (admin_look_first(op))
        return;
    struct request *q = admin_memory(op, sizeof(*q));
    *q = (struct request){.action = action};
    if (op->body != NULL && !parse_body(op, q, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    const struct map_image *i = find_subject(op, q);
    if (i == NULL)
        return;
    map_image_ref(m, i->id, q->image);
    q->args.name = q->image;
    q->args.nqn = q->nqn;
    q->args.networks = q->networks;
    if (action == ATTACH && attachment_may_disturb_writer(m, i, &q->args))
        admin_say(op, ADMIN_SAY_CLIENTS);
    else
        submit(op);
}

static void admin_attach(struct admin_op *op)
{
    start(op, ATTACH);
}

static void admin_detach(struct admin_op *op)
{
    start(op, DETACH);
}

static void admin_image_close(struct admin_op *op)
{
    start(op, CLOSE);
}

static void admin_image_open(struct admin_op *op)
{
    start(op, REOPEN);
}

/* ---- After each wait ---- */

/* The node through which a client writes to the image, or NULL. */
static const char *node_of_writer(const json_t *nodes, const char *image)
{
    const json_t *node, *client;
    size_t n, k;

    json_array_foreach(nodes, n, node)
    {
        json_array_foreach(json_object_get(node, "clients"), k, client)
        {
            const char *name = json_string_value(json_object_get(client, "image"));
            if (name != NULL && strcmp(name, image) == 0 && body_flag(client, "writer"))
                return json_string_value(json_object_get(node, "node"));
        }
    }
    return NULL;
}

static void advise_about_writer(struct problem *p)
{
    problem_reason(p, REASON_HAS_CLIENTS);
    problem_why(p, "attaching closes the image to such clients");
    problem_action(p, "stop it (see skerry client list), or cut it off with --exclusive");
}

static void step_clients_listed(struct admin_op *op, const struct map_image *i)
{
    const char *node = i->is_closed ? NULL : node_of_writer(op->rows, i->name);
    struct problem p;

    if (node == NULL) {
        submit(op);
        return;
    }
    problem_set(&p, PROBLEM_SAFETY, "in_use",
                "a client without an attachment writes to %s through %.100s", i->name, node);
    advise_about_writer(&p);
    admin_answer_problem(op, &p);
}

static void answer_unfinished(struct admin_op *op, const char *why)
{
    struct problem p;

    problem_set(&p, PROBLEM_TIMED_OUT, "fence_unfinished",
                "the change of image %.128s is not in effect everywhere yet", op->name);
    problem_why(&p, "%s", why);
    problem_action(&p, "check skerry status, and repeat the command until it succeeds");
    admin_answer_problem(op, &p);
}

static void drain_on_done(struct admin_fence *f)
{
    struct admin_op *op = container_of(f, struct admin_op, u.fence);

    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

/* Drain even if nothing changed: an earlier attempt may have been interrupted here. */
static void step_committed(struct admin_op *op, const struct map_image *i)
{
    struct request *q = op->memory;
    const bool locks_out =
        q->action == ATTACH ? q->args.others == META_OTHERS_DETACH : q->action != REOPEN;

    if (q->action == ATTACH)
        q->attachment = (uint32_t)op->u.call.result.id;
    if (!admin_shows_result(op)) {
        answer_unfinished(op, "this node lags behind the others");
    } else if (!locks_out || names_snapshot(op)) {
        answer_image(op, i, q);
    } else {
        op->u.fence = (struct admin_fence){.image = i->id,
                                           .epoch = i->epoch - 1,
                                           .drains = true,
                                           .timeout_ms = DRAIN_MS,
                                           .done = drain_on_done};
        op->state = ADMIN_FENCE;
        op->busy = true;
        op->admin->config.image_fence(op->admin->config.arg, &op->u.fence);
    }
}

static void admin_attachment_step(struct admin_op *op)
{
    const struct request *q = op->memory;
    const struct map_image *i = map_image_by_name(op->admin->map, q->image);

    if (i == NULL)
        admin_answer_not_found(op, "image");
    else if (op->state == ADMIN_SAY)
        step_clients_listed(op, i);
    else if (op->state != ADMIN_FENCE)
        step_committed(op, i);
    else if (op->u.fence.result != 0)
        answer_unfinished(op, "some placement groups have not confirmed the fence");
    else
        answer_image(op, i, q);
}

static void advise_about_image(const char *action, const char *image, struct problem *p)
{
    const char *gap = strstr(action, "NAME");

    if (gap == NULL)
        problem_action(p, "%s", action);
    else
        problem_action(p, "%.*s%s%s", (int)(gap - action), action, image, gap + strlen("NAME"));
}

bool attachment_explain_refusal(const struct meta_result *r, const char *image, struct problem *p)
{
    static const struct {
        int error;
        enum problem_kind kind;
        const char *code, *action; /* NAME stands for the image */
    } refusals[] = {
        {-EUSERS, PROBLEM_SAFETY, "attached_elsewhere",
         "add --shared for a live migration, or --exclusive to fence the other host"},
        {-EEXIST, PROBLEM_EXISTS, "exists", "detach the host first"},
        {-EISCONN, PROBLEM_SAFETY, "in_use",
         "detach its hosts first: skerry image detach NAME --all"},
        {-EMLINK, PROBLEM_FAILED, "refused", "detach hosts that no longer use their images"},
        {-ENOLCK, PROBLEM_SAFETY, "in_use", "unlock it first: skerry image unlock NAME"},
        {-EINVAL, PROBLEM_USAGE, "invalid",
         "change that first: skerry image set NAME --writers turns"},
        {-ENOENT, PROBLEM_NOT_FOUND, "image_not_found", "see what exists with skerry image list"},
    };

    if (reason_public(r->reason) == REASON_HAS_CLIENTS) {
        problem_set(p, PROBLEM_SAFETY, "in_use", "%s", r->message);
        advise_about_writer(p);
        return true;
    }
    for (size_t n = 0; n < COUNT_OF(refusals); n++) {
        if (refusals[n].error == r->code) {
            problem_set(p, refusals[n].kind, refusals[n].code, "%s", r->message);
            problem_reason(p, r->reason);
            advise_about_image(refusals[n].action, image, p);
            return true;
        }
    }
    return false;
}

bool admin_attachment_refused(struct admin_op *op)
{
    struct problem p;

    if (op->route->finish != admin_attachment_step ||
        !attachment_explain_refusal(&op->u.call.result, op->name, &p))
        return false;
    admin_answer_problem(op, &p);
    return true;
}

/* ---- Routes ---- */

#define FROM_FIELD                                                                    \
    "from", FIELD_STRING,                                                             \
        .text = "with an NQN: the host's addresses or networks, separated by commas", \
        .flag = "--from", .value = "NETWORKS", .form = FLAG_CUSTOM,                   \
        .help = "the addresses or networks that an NVMe host connects from"

/* clang-format off */
#define DHCHAP_FIELDS \
    {"dhchap_secret", FIELD_STRING, .is_secret = true, \
     .text = "the DHHC-1 secret that an NVMe host must have; it is sealed and never shown", \
     .flag = "--dhchap-secret-file", .value = "FILE", .form = FLAG_CUSTOM, \
     .help = "make the NVMe host authenticate with this secret from `nvme gen-dhchap-key`"}, \
    {"dhchap_ctrl_secret", FIELD_STRING, .is_secret = true, \
     .text = "with dhchap_secret: the one by which the nodes authenticate to the host", \
     .flag = "--dhchap-ctrl-secret-file", .value = "FILE", .form = FLAG_CUSTOM, \
     .help = "a second secret, by which the nodes authenticate to the host"}, \
    {"clear_dhchap", FIELD_BOOLEAN, .text = "drop the attachment's earlier secrets", \
     .flag = "--clear-dhchap"}
/* clang-format on */

static const struct field attach_fields[] = {
    {"read_only", FIELD_BOOLEAN, .text = "attach read-only", .flag = "--read-only"},
    {"shared", FIELD_BOOLEAN, .text = "join other read-write hosts, for a live migration",
     .flag = "--shared"},
    {"exclusive", FIELD_BOOLEAN, .text = "detach and fence all other hosts", .flag = "--exclusive"},
    {"host", FIELD_STRING, .text = "a node, an IP address, or the NQN of an NVMe host"},
    {FROM_FIELD},
    DHCHAP_FIELDS,
    {0},
};

static const struct field snapshot_attach_fields[] = {
    {"host", FIELD_STRING, .text = "the NQN of an NVMe host"},
    {FROM_FIELD},
    DHCHAP_FIELDS,
    {0},
};

static const struct field detach_fields[] = {
    {"host", FIELD_STRING, .text = "as it was attached (default: this node)"},
    {"all", FIELD_BOOLEAN, .text = "detach every host", .flag = "--all"},
    {0},
};

const struct route attachment_routes[] = {
    {ROUTE(GET, "images/{name}/attachments", ROLE_VIEWER, SCOPE_IMAGE, NO_EVENT),
     .id = "getAttachments", .summary = "Get attachments", .returns = "Image",
     .start = admin_catch_up, .finish = admin_attachments},

    {ROUTE(POST, "images/{name}/attach", ROLE_OPERATOR, SCOPE_IMAGE, "attached image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "attachImage", .summary = "Attach an image",
     .body = attach_fields, .body_is_optional = true, .returns = "Image", .start = admin_attach,
     .finish = admin_attachment_step},

    {ROUTE(POST, "images/{name}/detach", ROLE_OPERATOR, SCOPE_IMAGE, "detached image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "detachImage", .summary = "Detach an image",
     .body = detach_fields, .body_is_optional = true, .returns = "Image", .start = admin_detach,
     .finish = admin_attachment_step},

    {ROUTE(POST, "images/{name}/close", ROLE_OPERATOR, SCOPE_IMAGE, "closed image"),
     .event_flags = EVENT_EVERYDAY, .id = "closeImage", .summary = "Close an image",
     .returns = "Image", .start = admin_image_close, .finish = admin_attachment_step},

    {ROUTE(DELETE, "images/{name}/close", ROLE_OPERATOR, SCOPE_IMAGE, "reopened image"),
     .event_flags = EVENT_EVERYDAY, .id = "reopenImage", .summary = "Reopen an image",
     .returns = "Image", .start = admin_image_open, .finish = admin_attachment_step},

    {ROUTE(GET, "snapshots/{name}/attachments", ROLE_VIEWER, SCOPE_SNAPSHOT, NO_EVENT),
     .id = "getSnapshotAttachments", .summary = "Get attachments", .returns = "Image",
     .start = admin_catch_up, .finish = admin_attachments},

    {ROUTE(POST, "snapshots/{name}/attach", ROLE_OPERATOR, SCOPE_SNAPSHOT, "attached snapshot"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "attachSnapshot",
     .summary = "Attach a snapshot", .body = snapshot_attach_fields, .body_is_optional = true,
     .returns = "Image", .start = admin_attach, .finish = admin_attachment_step},

    {ROUTE(POST, "snapshots/{name}/detach", ROLE_OPERATOR, SCOPE_SNAPSHOT, "detached snapshot"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "detachSnapshot",
     .summary = "Detach a snapshot", .body = detach_fields, .body_is_optional = true,
     .returns = "Image", .start = admin_detach, .finish = admin_attachment_step},
    {0},
};
