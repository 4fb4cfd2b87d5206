/*
 * Turns the properties of an image or volume (meta/property.h) in a request's body into a Raft
 * command.
 */

#include "admin/internal.h"

#include <stdio.h>

#include "meta/property.h"

enum { SCHEDULE_MIN_S = 60 };

struct update_memory {
    struct meta_property properties[META_PROPERTIES_MAX];
    char name[MAP_SUBJECT_MAX];
};

bool admin_check_properties(struct admin_op *op, struct problem *p)
{
    const uint64_t every_s = body_number(op->body, "snapshot_every_seconds", 0);

    if (!admin_take_note(op, p))
        return false;
    if (every_s == 0 ||
        (every_s >= SCHEDULE_MIN_S && body_number(op->body, "snapshots_kept", 1) > 0))
        return true;
    problem_set(
        p, PROBLEM_USAGE, "invalid_schedule",
        "a schedule needs an interval of at least a minute, and must keep at least one snapshot");
    return false;
}

static struct meta_property property_of_body(const struct admin_op *op, const char *key)
{
    return (struct meta_property){
        .key = key,
        .number = body_flag(op->body, key) ? 1 : body_number(op->body, key, 0),
        /* Labels may fit only once their duplicates are gone. */
        .text = strcmp(key, "labels") == 0 ? op->tags : body_text(op->body, key)};
}

void admin_submit_properties(struct admin_op *op, const char *prefix, uint32_t set, uint32_t clear)
{
    struct update_memory *memory = admin_memory(op, sizeof(*memory));
    struct meta_image_update update = {
        .name = memory->name, .set = set, .clear = clear, .properties = memory->properties};

    snprintf(memory->name, sizeof(memory->name), "%s%.128s", prefix, subject_ref(op, op->name));
    for (const struct column *c = property_next(NULL); c != NULL; c = property_next(c)) {
        if (json_object_get(op->body, c->property) == NULL)
            continue;
        check(update.properties_count < META_PROPERTIES_MAX);
        memory->properties[update.properties_count++] = property_of_body(op, c->property);
    }
    op->u.call.command = (struct meta_command){.kind = META_IMAGE_UPDATE, .image_update = update};
    admin_submit(op);
}
