/*
 * Answers a request whose command has failed. The error's code and status follow from the errno,
 * and never change. Its advice follows from the reason: meta/advice.c has the texts, and this file
 * adds what only the map can tell.
 */

#include "admin/internal.h"

#include <errno.h>
#include <string.h>

#include "admin/api/storage/damage.h"
#include "meta/advice.h"

/* ---- What the request is about ---- */

static const char *noun_of_command(enum meta_kind kind)
{
    if (kind == META_IMAGE_UPDATE)
        return "image";
    if (kind == META_SNAPSHOT_DELETE || kind == META_IMAGE_ROLLBACK)
        return "snapshot";
    if (kind == META_S3_KEY_DELETE || kind == META_S3_KEY_SET || kind == META_S3_KEY_ADD)
        return "s3 key";
    if (kind == META_S3_USER_DELETE || kind == META_S3_USER_RESTORE)
        return "s3 user";
    if (kind == META_POOL_DEFINE || kind == META_POOL_DELETE)
        return "pool";
    if (kind == META_OSD_SET || kind == META_OSD_REMOVE)
        return "osd";
    if (kind == META_NODE_DRAIN || kind == META_NODE_RENAME || kind == META_NODE_REMOVE)
        return "node";
    if (kind >= META_BACKUP_TARGET_ADD && kind <= META_BACKUP_JOB_REMOVE)
        return "backup target";
    if (kind == META_SETTING_SET)
        return "user";
    return kind == META_EXPORT_REMOVE || kind == META_EXPORT_HOLD ? "export" : "volume";
}

/* Two commands serve images and volumes alike. */
static const char *noun_of_request(const struct admin_op *op, enum meta_kind kind)
{
    if (kind != META_IMAGE_PROVISION && kind != META_IMAGE_RETIRE)
        return route_is_in(op->route, "images") || route_is_in(op->route, "trash")
                   ? "image"
                   : noun_of_command(kind);
    return route_is_in(op->route, "volumes") || admin_is_of_volume(op) ? "volume" : "image";
}

/* The noun in the code NOUN_not_found, which must be the same at every feature level. A command that
 * creates something can only miss its pool. The first S3 key creates a volume for the buckets. */
static const char *noun_not_found(const struct admin_op *op, const struct meta_command *c)
{
    const bool creates = c->kind == META_S3_KEY_ADD ||
                         (c->kind == META_IMAGE_PROVISION && c->image_provision.source == 0);

    return creates ? "pool" : noun_of_request(op, c->kind);
}

/* The ID by which the command names an image, or 0. A snapshot's ID finds no image. */
static uint64_t image_of_command(const struct meta_command *c)
{
    if (c->kind == META_IMAGE_CHANGE)
        return c->image_change.image;
    if (c->kind == META_IMAGE_RETIRE)
        return c->image_retire.image;
    if (c->kind == META_IMAGE_RESTORE)
        return c->image_restore.image;
    if (c->kind == META_IMAGE_PURGE)
        return c->image_purge.image;
    if (c->kind == META_IMAGE_FLATTEN)
        return c->image_flatten.image;
    if (c->kind == META_IMAGE_LOCK)
        return c->image_lock.image;
    if (c->kind == META_IMAGE_UNLOCK)
        return c->image_unlock.image;
    if (c->kind == META_IMAGE_PROVISION)
        return c->image_provision.source;
    return c->kind == META_SNAPSHOT_DELETE ? c->snapshot_delete.snapshot : 0;
}

/* The image that the command acts on, which may be a volume's, or NULL. */
static const struct map_image *image_of_request(const struct admin_op *op,
                                                const struct meta_command *c)
{
    const struct map *m = op->admin->map;

    if (c->kind == META_IMAGE_ROLLBACK) {
        const struct map_snapshot *t = map_snapshot(m, (uint32_t)c->image_rollback.snapshot);
        return t != NULL ? map_image(m, t->image) : NULL;
    }
    if (route_is_in(op->route, "volumes")) {
        const struct map_volume *v = map_volume_by_name(m, op->name);
        return v != NULL ? map_image(m, v->image) : NULL;
    }
    const uint64_t id = image_of_command(c);
    return id != 0 ? map_image(m, id) : map_image_by_name(m, op->name);
}

/* ---- Advice ---- */

/* What an errno means if the leader has given no reason that has advice. */
static enum reason fallback_reason(const struct meta_call *call)
{
    switch (call->result.code) {
    case -EEXIST:
        return REASON_NAME_TAKEN;
    case -EINPROGRESS:
        return REASON_COPY_IN_PROGRESS;
    case -ENOTRECOVERABLE:
        return REASON_LAST_COPY;
    default:
        return REASON_NONE;
    }
}

/* Suggests a similar name only if the missing thing is the one that the request's path names. */
static void advise_on_missing(const struct admin_op *op, const char *noun, const char *missing,
                              struct problem *p)
{
    if (strcmp(missing, noun) == 0)
        admin_suggest(op->admin->map, noun, op->name, p);
    else
        problem_action(p, "see what exists with skerry %s list", missing);
}

static void advise(const struct admin_op *op, const struct meta_call *call, struct problem *p)
{
    const enum reason reason = call->result.reason;
    const struct map_image *i = image_of_request(op, &call->command);
    const char *missing = advice_missing_noun(reason);
    char image[MAP_SUBJECT_MAX];
    struct advice_subject subject = {noun_of_request(op, call->command.kind), op->name, op->name};

    if (i != NULL) {
        map_subject(op->admin->map, i, image);
        subject.image = image;
    }
    if (missing != NULL)
        advise_on_missing(op, subject.noun, missing, p);
    else if (!advice_give(p, reason, &subject) && p->kind == PROBLEM_NOT_FOUND)
        advise_on_missing(op, subject.noun, noun_not_found(op, &call->command), p);
    else if (p->action[0] == '\0')
        advice_give(p, fallback_reason(call), &subject);

    if (i != NULL && reason == REASON_HAS_SNAPSHOTS)
        admin_advise_on_snapshots(op->admin->map, i, p);
    else if (i != NULL && reason == REASON_HAS_CLONES)
        admin_advise_on_clone(op, i, p);
    else if (call->command.kind == META_OSD_REMOVE && reason == REASON_LAST_COPY)
        admin_advise_on_damage(op->admin->map, call->command.osd_remove.osd, p);
}

/* ---- The error ---- */

static void describe_timeout(const struct admin_op *op, struct problem *p)
{
    struct raft_core_status raft;

    meta_group(op->admin->config.meta, &raft);
    if (raft.leader == 0) {
        problem_set(p, PROBLEM_UNREACHABLE, "no_quorum",
                    "the change may not have been made: this node sees no leader");
        problem_why(p, "changes need a majority of the voters");
        problem_action(p, "see skerry status for the voters that are missing; once a majority is "
                          "back, check whether the change was made, and try again if not");
        return;
    }
    problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "the cluster did not answer within %d s",
                ADMIN_COMMAND_MS / 1000);
    problem_why(p, "the change may or may not have been made");
    problem_action(p, "check whether it was made, and try again if not");
}

static void describe_no_default_pool(const struct map *m, struct problem *p)
{
    struct status_no_pool no_pool;

    status_say_no_pool(m, &no_pool);
    problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"default\" yet");
    problem_why(p, "%s", no_pool.why);
    problem_action(p, "%s", no_pool.action);
}

/* Sets the error's kind, code, message and reason. */
static void describe_refusal(const struct admin_op *op, const struct meta_call *call,
                             struct problem *p)
{
    const struct meta_result *r = &call->result;
    enum problem_kind kind = problem_of_errno(r->code);
    char not_found[PROBLEM_CODE_MAX];
    const char *code = kind == PROBLEM_USAGE    ? "invalid"
                       : kind == PROBLEM_EXISTS ? "exists"
                                                : "refused";

    if (kind == PROBLEM_NOT_FOUND) {
        admin_code_not_found(not_found, noun_not_found(op, &call->command));
        code = not_found;
    } else if (r->code == -EBUSY || r->code == -EINPROGRESS || r->code == -ENOTRECOVERABLE) {
        kind = PROBLEM_SAFETY;
        code = r->code == -ENOTRECOVERABLE ? "needs_yes" : "in_use";
    }
    problem_set(p, kind, code, "%s", r->message[0] != '\0' ? r->message : strerror(-r->code));
    problem_reason(p, r->reason);
}

void admin_refused(struct admin_op *op, const struct meta_call *call)
{
    const struct meta_result *r = &call->result;
    const struct map *m = op->admin->map;
    struct problem p;

    if (r->code == -ETIMEDOUT) {
        describe_timeout(op, &p);
    } else if (m == NULL) { /* there is no state to give advice from */
        describe_refusal(op, call, &p);
    } else if (r->code == -ENOTSUP && meta_command_level(&call->command) > m->level) {
        problem_before_upgrade(&p);
    } else if (r->reason == REASON_NO_DEFAULT_POOL) {
        describe_no_default_pool(m, &p);
    } else {
        describe_refusal(op, call, &p);
        advise(op, call, &p);
    }
    admin_answer_problem(op, &p);
}
