/* Shows the hosts that are locked out of an image (meta/map/map_writer.h), and lets them in again. */

#include "admin/internal.h"

#include <string.h>

#include "admin/api/access/attachment.h"
#include "admin/json.h"
#include "meta/level.h"
#include "meta/map/map_writer.h"

json_t *admin_json_lockouts(const struct map *m, const struct map_image *i)
{
    json_t *list = json_array();

    for (uint32_t n = 0; n < m->writers_count; n++) {
        const struct map_writer *w = &m->writers[n];
        const bool is_lost = w->id >> 32 == i->id && w->loss != WRITER_LOSS_NONE;
        char host[MAP_NQN_MAX];
        if (!is_lost && !writer_knows_namesake(w, i))
            continue;
        map_writer_title(m, w, host);
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:o?}", "host", host, "cause",
                            is_lost ? writer_loss_name(w->loss) : "name_reused", "since",
                            is_lost ? admin_json_time(w->since_ms / 1000) : NULL));
    }
    return list;
}

/* Names the host by its attachment too, if it has one: an NVMe host has no other identity. */
static bool parse_host(const struct admin_op *op, struct meta_image_admit *a, struct problem *p)
{
    const struct map *m = op->admin->map;
    char nqn[MAP_NQN_MAX] = "";
    struct map_host host;
    uint32_t count;

    if (!attachment_parse_host(op, &host, nqn, p))
        return false;
    a->host_node = host.node;
    memcpy(a->host_ip, host.ip, sizeof(a->host_ip));
    const struct map_attachment *own = map_attachment_for(m, a->image, &host);
    const struct map_attachment *all = map_attachments_of(m, a->image, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (map_attachment_is_nvme_head(&all[n]) && strcmp(all[n].nqn, nqn) == 0)
            own = &all[n];
    }
    if (own == NULL && nqn[0] != '\0') {
        problem_set(p, PROBLEM_USAGE, "invalid_host", "the image is not attached to %.200s", nqn);
        problem_action(p, "attach it with skerry image attach, which also lets the host in");
        return false;
    }
    a->attachment = own != NULL ? (uint32_t)own->id : 0;
    return true;
}

static bool parse_body(const struct admin_op *op, struct meta_image_admit *a, struct problem *p)
{
    a->is_for_all = body_flag(op->body, "all");
    if (op->admin->map->level < META_LEVEL_LOCKOUT)
        problem_before_upgrade(p);
    else if (a->is_for_all && json_object_get(op->body, "host") != NULL)
        problem_set(p, PROBLEM_USAGE, "usage", "admit either one host or all of them");
    else
        return a->is_for_all || parse_host(op, a, p);
    return false;
}

static void image_admit(struct admin_op *op)
{
    const struct map_image *i = admin_current_image(op);
    struct problem p;

    if (i == NULL)
        return;
    struct meta_image_admit admit = {.image = i->id};
    if (!parse_body(op, &admit, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    op->u.call.command = (struct meta_command){.kind = META_IMAGE_ADMIT, .image_admit = admit};
    admin_submit(op);
}

static void image_admitted(struct admin_op *op)
{
    const struct admin *a = op->admin;
    const struct map_image *i = map_image(a->map, op->u.call.result.id);

    if (i == NULL)
        admin_answer_not_found(op, "image");
    else
        admin_answer(op, 200, admin_json_image(a->map, i, a->endpoints.nbd));
}

static const struct field admit_fields[] = {
    {"host", FIELD_STRING,
     .text = "a node, a client host, an IP address or an NQN (default: this node)"},
    {"all", FIELD_BOOLEAN, .text = "admit every host", .flag = "--all"},
    {0},
};

const struct route lockout_routes[] = {
    {ROUTE(POST, "images/{name}/admit", ROLE_OPERATOR, SCOPE_IMAGE, "admitted a host to image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "admitHost",
     .summary = "Let a locked-out host in", .body = admit_fields, .body_is_optional = true,
     .returns = "Image", .start = image_admit, .finish = image_admitted},
    {0},
};
