/*
 * Hashes the pieces of an upload off its loop (../README.md, S11). MD5 alone takes longer than all
 * else that the gateway does with them.
 *
 * Full pieces wait in a queue. Each hash, such as MD5 or SHA-256, is a *lane* that goes through the
 * queue in order, a few pieces at a time, as a job of the server's threads. A piece leaves the queue
 * when all lanes have passed it. CRCs cost less than the trip, so the loop computes them.
 *
 * Only the loop decides. A job reads its pieces, writes its own hash, and posts its lane back.
 */

#include <sys/param.h>

#include "gw/s3/internal.h"

enum {
    JOB_PIECES_MAX = 2,
    QUEUED_MAX = 2 * JOB_PIECES_MAX, /* the next job is ready when one ends */
};

static bool has_lane(const struct s3_request *r, enum s3_sum_kind kind)
{
    return r->body.sums.hash[kind] != NULL;
}

/* ---- On a thread ---- */

static void lane_run(struct threads_job *job)
{
    struct s3_lane *lane = container_of(job, struct s3_lane, job);
    struct s3_request *r = lane->request;

    for (uint32_t i = lane->passed; i != lane->job_end; i++) {
        const struct s3_piece *piece = r->hashing.queue[i % S3_DEPTH_MAX];
        s3_sums_add_to(&r->body.sums, 1u << lane->kind, piece->buf, piece->len);
    }
    loop_post(r->carrier->loop, &lane->msg);
}

/* ---- On the loop ---- */

static void lane_on_done(struct loop_msg *msg);

static void lane_step(struct s3_request *r, enum s3_sum_kind kind)
{
    struct s3_hashing *h = &r->hashing;
    struct s3_lane *lane = &h->lanes[kind];

    if (lane->passed != lane->job_end || lane->passed == h->added)
        return;
    if (s3_put_is_in_vain(r)) {
        lane->passed = lane->job_end = h->added;
        return;
    }
    *lane = (struct s3_lane){.request = r,
                             .kind = kind,
                             .passed = lane->passed,
                             .job_end = MIN(h->added, lane->passed + JOB_PIECES_MAX),
                             .job.run = lane_run,
                             .msg.run = lane_on_done};
    r->busy++;
    if (threads_submit(&r->server->hashers, &lane->job) != 0)
        lane_run(&lane->job);
}

/* Lanes go on first, so that they work while the loop encrypts and writes. */
static void hashing_step(struct s3_request *r)
{
    struct s3_hashing *h = &r->hashing;
    uint32_t hashed = h->added;

    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (has_lane(r, kind)) {
            lane_step(r, kind);
            hashed = MIN(hashed, h->lanes[kind].passed);
        }
    }
    while (h->left != hashed) {
        struct s3_piece *piece = h->queue[h->left++ % S3_DEPTH_MAX];
        piece->is_moving = false;
        s3_put_write(piece);
    }
}

static void lane_on_done(struct loop_msg *msg)
{
    struct s3_lane *lane = container_of(msg, struct s3_lane, msg);
    struct s3_request *r = lane->request;
    const uint32_t left = r->hashing.left;

    lane->passed = lane->job_end;
    hashing_step(r);
    if (r->hashing.left != left)
        s3_wake(r);
    s3_request_let_go(r);
}

bool s3_hash_is_idle(const struct s3_request *r)
{
    return r->hashing.left == r->hashing.added;
}

/* When buffers are scarce, there are enough uploads to keep the threads busy without a queue. */
bool s3_hash_has_room(const struct s3_request *r)
{
    return r->hashing.added - r->hashing.left <
           (s3_pool_is_half_taken(&r->server->buffers) ? 1 : QUEUED_MAX);
}

void s3_hash_piece(struct s3_piece *piece)
{
    struct s3_request *r = piece->request;

    if (s3_hash_is_idle(r) && piece->len <= S3_OWN_SIZE) { /* not worth the trip */
        s3_sums_add(&r->body.sums, piece->buf, piece->len);
        s3_put_write(piece);
        return;
    }
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (!has_lane(r, kind))
            s3_sums_add_to(&r->body.sums, 1u << kind, piece->buf, piece->len);
    }
    piece->is_moving = true;
    r->hashing.queue[r->hashing.added++ % S3_DEPTH_MAX] = piece;
    hashing_step(r);
}
