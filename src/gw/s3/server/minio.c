/*
 * MinIO's health paths, for the load balancers and scripts that were set up for it:
 *
 *   /minio/health/live                    this gateway answers
 *   /minio/health/ready                   … and has heard from the cluster since it started
 *   /minio/health/cluster, cluster/read   … and the catalog of the buckets answers
 *
 * They are also the objects of a bucket named `minio`, which takes precedence. So each request asks
 * whether there is one. A node is alive even if the catalog is not, so after a short wait the last
 * answer counts.
 */

#include "gw/s3/internal.h"

enum check { NONE, LIVE, READY, CLUSTER };

/* The first is below the timeout of a Kubernetes probe. The second outlasts a change of owner. */
enum { NODE_PATIENCE_MS = 500, CLUSTER_PATIENCE_MS = 5000 };

static enum check check_of(const struct s3_request *r)
{
    const struct slice key = r->target.key;

    if (!s3_slice_is(r->target.bucket, "minio") || r->target.is_virtual || r->has_body ||
        (!r->is_head && strcmp(r->method, "GET") != 0))
        return NONE;
    if (s3_slice_is(key, "health/cluster") || s3_slice_is(key, "health/cluster/read"))
        return CLUSTER;
    return s3_slice_is(key, "health/live") ? LIVE : s3_slice_is(key, "health/ready") ? READY : NONE;
}

bool s3_minio_has_path(const struct s3_request *r)
{
    return check_of(r) != NONE;
}

/* ---- Is there such a bucket? ---- */

static void on_reply(struct s3_meta *m)
{
    struct s3_request *r = container_of(m, struct s3_request, meta);

    if (s3_shard_follow(r->server, r->key.volumes.ids[0], m))
        r->carrier->backend->ask(r->carrier->backend, m);
    else
        s3_ask_is_done(r);
}

/* As the administrator. Without a map, r->key.user stays empty. */
static void ask_catalog(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;
    struct s3_key nobody;

    r->started_ns = loop_now(r->carrier->loop);
    r->meta.result = b->find_key(b, NULL, &nobody);
    if (r->meta.result == 0)
        s3_key_keep(r, &nobody);
    if (r->meta.result != 0 || nobody.volume == 0) {
        s3_ask_refuse(r, r->meta.result != 0 ? -EAGAIN : -ENXIO);
        return;
    }
    if (!s3_charge_slot(r, nobody.volume)) {
        s3_ask_refuse(r, -EUSERS);
        return;
    }
    r->meta = (struct s3_meta){.volume = nobody.volume,
                               .request = {.op = BUCKET_HEAD, .bucket = r->target.bucket},
                               .patience_ms =
                                   check_of(r) == CLUSTER ? CLUSTER_PATIENCE_MS : NODE_PATIENCE_MS,
                               .memory = r->own,
                               .memory_size = S3_OWN_SIZE,
                               .done = on_reply};
    b->ask(b, &r->meta);
}

enum s3_step s3_minio_ask(struct s3_request *r)
{
    r->auth = (struct s3_auth){.is_anonymous = true};
    s3_ask_begin(r);
    ask_catalog(r);
    return S3_WAIT;
}

static bool is_answered(const struct s3_meta *m)
{
    return m->result == 0 && (m->reply.status == 0 || m->reply.status == -ENXIO);
}

bool s3_minio_is_bucket(struct s3_request *r)
{
    const bool is_bucket = is_answered(&r->meta) ? r->meta.reply.status == 0
                                                 : atomic_load(&r->server->has_minio_bucket);

    if (is_answered(&r->meta))
        atomic_store(&r->server->has_minio_bucket, is_bucket);
    if (is_bucket)
        r->meta = (struct s3_meta){0};
    return is_bucket;
}

/* ---- The answer ---- */

static enum s3_step health_run(struct s3_request *r)
{
    const enum check wanted = check_of(r);

    if (s3_slice_is(s3_param(&r->target.params, "maintenance"), "true"))
        return s3_refuse(r, S3_NOT_IMPLEMENTED,
                         "To learn whether a node may stop, run skerry osd ok-to-stop.");
    if (wanted != LIVE && r->key.user[0] == '\0')
        return s3_refuse(r, S3_SERVICE_UNAVAILABLE,
                         "This node has not heard from the cluster yet.");
    if (wanted == CLUSTER && !is_answered(&r->meta))
        return s3_refuse(r, S3_SERVICE_UNAVAILABLE, "The catalog of the buckets does not answer.");
    return s3_answer_empty(r, 200);
}

const struct s3_op s3_op_minio_health = {.kind = S3_KIND_OTHER, .run = health_run};
