/*
 * Handles a request's Idempotency-Key, which the sender chooses so that it can safely resend the
 * request.
 *
 * The result of a change is stored under its key, in the cluster's state or by the node that owns
 * the volume, and is returned when the key is seen again. A different request must never get that
 * result. So before a change begins, the cluster records a hash of the request under the key: its
 * *note*. Only the first note under a key is kept, and a request that does not match it is refused.
 */

#include "admin/internal.h"

#include <gnutls/crypto.h>
#include <string.h>

#include "base/bytes.h"
#include "base/text.h"
#include "meta/record_kind.h"

enum { KEY_DIGEST = 32 };

static void key_digest(const char *const texts[], size_t count, uint8_t digest[KEY_DIGEST])
{
    gnutls_hash_hd_t hash;

    check(gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) == 0);
    for (size_t i = 0; i < count; i++)
        check(gnutls_hash(hash, texts[i], strlen(texts[i]) + 1) == 0);
    gnutls_hash_deinit(hash, digest);
}

/* 32 digits are the id itself, as they were before other keys were known. */
void admin_request_id(const struct admin_op *op, uint8_t id[16])
{
    const char *key = op->req->key;
    uint8_t digest[KEY_DIGEST] = {0};

    if (key[0] != '\0' && (strlen(key) != 32 || !hex_decode(key, digest, 16)))
        key_digest(&key, 1, digest);
    memcpy(id, digest, 16);
}

void admin_request_id_for(const struct admin_op *op, const char *purpose, uint8_t id[16])
{
    uint8_t digest[KEY_DIGEST] = {0};

    if (op->req->key[0] != '\0')
        key_digest((const char *[]){purpose, op->req->key}, 2, digest);
    memcpy(id, digest, 16);
}

/* The same keys and values in a body are the same, however they were written. */
static uint64_t key_asked(const struct http_request *req)
{
    uint8_t digest[KEY_DIGEST];
    json_t *body = req->body != NULL ? json_loadb(req->body, req->body_len, 0, NULL) : NULL;
    char *text = body != NULL ? json_dumps(body, JSON_COMPACT | JSON_SORT_KEYS) : NULL;

    key_digest((const char *[]){req->method, req->path, text != NULL ? text : ""}, 3, digest);
    free(text);
    json_decref(body);
    return get_u64(digest);
}

static void key_on_noted(struct meta_call *c)
{
    struct admin_op *op = container_of(c, struct admin_op, note);

    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

void admin_begin(struct admin_op *op, void (*begin)(struct admin_op *op))
{
    struct meta_access *access = meta_access(op->admin->config.meta);

    if (op->req->key[0] == '\0') {
        begin(op);
        return;
    }
    op->begin = begin;
    op->note = (struct meta_call){
        .loop = op->admin->config.loop,
        .command = {.kind = META_REQUEST_NOTE, .request_note = {.hash = key_asked(op->req)}},
        .done = key_on_noted};
    op->note.deadline_ns = loop_now(op->note.loop) + ADMIN_COMMAND_MS * NS_PER_MS;
    admin_request_id_for(op, "note", op->note.command.request_id);
    op->state = ADMIN_NOTE;
    op->busy = true;
    access->submit(access, &op->note);
}

void admin_noted(struct admin_op *op)
{
    const struct meta_result *r = &op->note.result;
    struct problem p;

    if (r->code == 0 && r->id == op->note.command.request_note.hash) {
        op->begin(op);
        return;
    }
    if (r->code != 0) {
        admin_refused(op, &op->note);
        return;
    }
    problem_set(&p, PROBLEM_USAGE, "idempotency_key_reused",
                "another request had this Idempotency-Key");
    problem_why(&p, "a key stands for one request, which can be sent again");
    problem_action(&p, "send a new request with a new key");
    admin_answer_problem(op, &p);
}

/* A command that names nothing, and so changes nothing. Its request ID still finds a recorded result. */
static struct meta_command command_about_nothing(enum meta_kind kind)
{
    if (kind == META_S3_KEY_ADD)
        return (struct meta_command){.kind = META_S3_KEY_DELETE};
    if (kind == META_SETTING_SET) /* no user has this name */
        return (struct meta_command){.kind = META_SETTING_SET,
                                     .setting_set = {.name = USER_SETTING_PREFIX "-"}};
    if (kind == META_HOST_REMOVE)
        return (struct meta_command){.kind = META_HOST_REMOVE, .host_remove = {HOST_CLIENT_BASE}};
    if (kind == META_IMAGE_PROVISION) /* a clone of no snapshot */
        return (struct meta_command){.kind = META_IMAGE_PROVISION,
                                     .image_provision = {.source = UINT64_MAX}};
    return (struct meta_command){.kind = kind};
}

void admin_submit_missing(struct admin_op *op, enum meta_kind kind, const struct problem *p)
{
    if (op->req->key[0] == '\0') {
        admin_answer_problem(op, p);
        return;
    }
    if (admin_look_first(op)) /* or a refusal of what is there would be kept under the key */
        return;
    op->missing = memcpy(admin_memory(op, sizeof(*p)), p, sizeof(*p));
    op->u.call.command = command_about_nothing(kind);
    admin_submit(op);
}

void admin_answer_deleted(struct admin_op *op, const char *noun)
{
    struct problem p;

    problem_set(&p, PROBLEM_NOT_FOUND, "deleted_since",
                "this request created %s %.128s, which has since been deleted", noun, op->subject);
    problem_why(&p, "a request that is sent again under its Idempotency-Key is carried out once");
    problem_action(&p, "to create another one, use another key");
    admin_answer_problem(op, &p);
}
