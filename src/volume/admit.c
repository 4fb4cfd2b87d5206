#include "volume/admit.h"

#include <errno.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "io/loop.h"
#include "volume/fs/fs.h"

/* A report of written bytes that must not count is replaced by a harmless request. */
static void screen_report(const struct writes *w, struct admit *a, const struct fs_request *report,
                          struct slice *request)
{
    struct fs_request instead = {.file = report->file};

    if (writes_has_done(w, a->call, a->gateway, a->number)) {
        instead.op = FS_GETATTR; /* the times that the file has got since must stay (F16) */
    } else if ((report->text.len > 0 || report->zeroes) && RULE(fence_of_inline) &&
               !writes_is_allowed(w, a->gateway, a->number, report->count)) {
        MARK(late_inline_write_is_refused);
        instead.op = FS_WRITTEN; /* refused like one that a truncation has overtaken (F21, F26) */
        instead.cuts = UINT64_MAX;
    } else {
        return;
    }
    a->asked = *request;
    *request = (struct slice){a->look, fs_request_encode(&instead, a->look, sizeof(a->look))};
    check(request->len > 0);
}

static void take_part(struct admit *a, const struct volumes_head *head,
                      const struct fs_request *req, uint64_t now_ns)
{
    if (a->conn_ns == 0) /* else it was withdrawn, and its connection has aged since */
        a->conn_ns = now_ns - head->age_ms * NS_PER_MS;
    a->part = req->op == FS_WRITE_CHECK ? ADMIT_BEGINS : ADMIT_ENDS;
    a->gateway = head->client;
    a->number = head->write;
    a->call = req->cookie;
    a->write.range = (struct write_range){req->file, req->offset, req->len};
    a->is_once_only = req->how == FS_EXCLUSIVE;
    a->has_written = req->op == FS_WRITTEN;
    a->has_failed = req->op == FS_NOT_WRITTEN;
}

/* The file's size is not known here. If it grows, a WRITE below the new end is in the way too (F18). */
static const struct write *begin_cut(struct writes *w, uint64_t client, uint64_t id, uint64_t file,
                                     uint64_t now_ns, struct admit *a)
{
    const struct write cut = writes_cut(client, id, file, 0);
    const struct write *other = writes_begin(w, &cut, now_ns);

    a->part = other == NULL ? ADMIT_CUTS : ADMIT_NO_PART;
    a->write = cut;
    return other;
}

const struct write *admit_create(struct writes *w, uint64_t client, uint64_t id, uint64_t file,
                                 uint64_t now_ns, struct admit *a)
{
    if (a->part == ADMIT_CUTS) /* another one, which has lost this name since */
        writes_answer(w, &a->write, false);
    return begin_cut(w, client, id, file, now_ns, a);
}

const struct write *admit_request(struct writes *w, const struct volumes_head *head, uint32_t node,
                                  uint32_t incarnation, uint64_t now_ns, struct slice *request,
                                  struct admit *a)
{
    const struct write *other = NULL;
    struct fs_request req;

    if ((head->write == 0 && !head->changes) || fs_request_decode(*request, &req) != 0)
        return NULL;
    if (head->write == 0) { /* not of a WRITE */
        return req.op == FS_SETATTR && (req.set_mask & FS_SET_SIZE)
                   ? begin_cut(w, head->client, head->id, req.file, now_ns, a)
                   : NULL;
    }
    if (req.op == FS_WRITE_CHECK) {
        if (req.len == 0 || req.len > (req.zeroes ? FS_SIZE_MAX : WRITES_LEN_MAX))
            return NULL;
        a->write = (struct write){.gateway = head->client,
                                  .number = head->write,
                                  .node = node,
                                  .incarnation = incarnation,
                                  .range = {req.file, req.offset, req.len}};
        other = writes_begin(w, &a->write, now_ns);
    }
    if (other != NULL)
        return other;
    take_part(a, head, &req, now_ns);
    if (a->has_written)
        screen_report(w, a, &req, request);
    return NULL;
}

void admit_withdraw(struct writes *w, struct admit *a, struct slice *request)
{
    if (a->part == ADMIT_BEGINS || a->part == ADMIT_CUTS)
        writes_answer(w, &a->write, false);
    if (a->asked.len > 0)
        *request = a->asked;
    *a = (struct admit){.conn_ns = a->conn_ns};
}

/* The highest of either means "never", however long a connection has lasted. */
static uint32_t in_ms(uint64_t ns)
{
    if (ns == UINT64_MAX)
        return UINT32_MAX;
    return ns / NS_PER_MS < UINT32_MAX ? (uint32_t)(ns / NS_PER_MS) : UINT32_MAX - 1;
}

const struct write *admit_answer(struct writes *w, const struct admit *a, int status,
                                 struct slice reply, uint64_t now_ns, uint32_t ms[2])
{
    struct fs_reply answer = {.status = status};

    if (a->part == ADMIT_CUTS)
        writes_answer(w, &a->write, false);
    if (a->part == ADMIT_NO_PART || a->part == ADMIT_CUTS)
        return NULL;
    if (status == 0)
        check(fs_reply_decode(reply, &answer) == 0);
    /* Its client goes on with other calls, so an older copy must not be done either. */
    if (status == 0 && (a->has_failed || (a->part == ADMIT_BEGINS && answer.status != 0)))
        writes_done(w, a->call, &a->write.range, a->gateway, 0, a->conn_ns, now_ns);
    if (a->part == ADMIT_BEGINS) {
        const struct write *other =
            answer.status == 0 && RULE(wait_for_hole)
                ? writes_find_in_hole(w, &a->write, answer.attr.size, now_ns)
                : NULL;
        if (other != NULL)
            writes_defer(w, &a->write);
        else
            writes_answer(w, &a->write, answer.status == 0);
        ms[0] = a->is_once_only ? writes_copy_outcome(w, a->call, &a->write.range)
                                : in_ms(writes_copy_ago(w, a->call, now_ns));
        ms[1] = in_ms(writes_known_ago(w, now_ns));
        return other;
    }
    if (status == 0 && a->has_written && answer.status == -EAGAIN)
        writes_repeat(w, a->gateway, a->number);
    else if (status == 0) /* else the report comes again */
        writes_end(w, a->gateway, a->number);
    if (a->has_written && answer.status == 0)
        writes_done(w, a->call, &a->write.range, a->gateway, a->number, a->conn_ns, now_ns);
    return NULL;
}
