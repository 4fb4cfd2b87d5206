/* The command `skerry pool convert`: checks that the pool can be converted and that the disks have
 * enough space, begins or cancels the conversion, and moves the images, in batches
 * (pool_convert_image.c). */

#include "transfer/pool_convert.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "admin/admin.h"
#include "admin/health/status.h"
#include "admin/in_use.h"
#include "base/layer.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/map/map_backup.h"
#include "meta/state/state.h"

enum {
    SCHEME_MAX = 32,
    TAKE_OVER_MS = 3500, /* the time for the leader to stop its background run */
    SPACE_WAIT_MS = 1000,
    SPACE_WAITS = 5,       /* enough for the OSDs to report space that was just freed */
    LIST_MS_PER_IMAGE = 1, /* see list_images() */
};

/* A batch is stored twice until it has moved. It is frozen while the extents of all its images are
 * searched for changes, which takes time by their size. */
#define BATCH_BYTES_MAX (UINT64_C(1) << 30)
#define BATCH_SIZE_MAX  (UINT64_C(4) << 40)
enum { BATCH_SPACE_PART = 4 }; /* of the new pool's free space, at most */

struct job {
    struct convert k;
    const struct transfer *transfer;
    const struct convert_options *options;
    const char *name;
    struct meta_pool_define wanted; /* the new pool, as the options describe it */
    bool cancels, resumes, flattens, is_under_way;
    bool is_handed_over;      /* this call has handed the conversion to the cluster */
    struct map_pool from, to; /* `to` is set only if is_under_way */
    json_t *images;           /* the API's rows of images by name, as of list_images() */
    uint64_t images_until_ns; /* when they are due to be listed again */
    uint32_t moved, left;
    bool is_planned;  /* this call has planned the conversion */
    uint64_t needs;   /* the most extra disk space that the plan needs, in bytes */
    bool has_client;  /* the client is open, and has a map */
    bool is_held_up;  /* an error, not just a client, keeps an image back; see first_left */
    bool lacks_space; /* a wait for space has failed, so the next image does not wait */
    char first_left[PROBLEM_TEXT_MAX];
};

static void print(const struct job *j, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static void print(const struct job *j, const char *fmt, ...)
{
    va_list args;

    if (j->transfer->is_quiet)
        return;
    va_start(args, fmt);
    vprintf(fmt, args);
    va_end(args);
    fflush(stdout);
}

static void option_of(uint32_t data_shards, uint32_t replicas, char dst[SCHEME_MAX])
{
    if (data_shards != 0)
        snprintf(dst, SCHEME_MAX, "--ec %u+%u", data_shards, replicas - data_shards);
    else
        snprintf(dst, SCHEME_MAX, "--replicas %u", replicas);
}

static void scheme_of(uint32_t data_shards, uint32_t replicas, char dst[SCHEME_MAX])
{
    if (data_shards != 0)
        snprintf(dst, SCHEME_MAX, "erasure coding %u+%u", data_shards, replicas - data_shards);
    else
        snprintf(dst, SCHEME_MAX, "%u %s", COUNTED(replicas, "replica"));
}

static bool is_as_wanted(const struct job *j, const struct map_pool *pool)
{
    return pool->data_shards == j->wanted.data_shards && pool->replicas == j->wanted.replicas;
}

/* ---- The options ---- */

static int take_options(struct job *j, struct problem *p)
{
    const struct convert_options *o = j->options;
    const char *code = o->code;

    j->cancels = o->cancels;
    j->flattens = o->cancels || o->flattens;
    j->k.is_unattended = o->is_unattended;
    j->resumes = o->resumes;
    j->wanted = (struct meta_pool_define){
        .replicas = o->replicas,
        .min_size = o->replicas != 0 ? map_usual_min_size(o->replicas) : 0,
        .object_size = ADMIN_POOL_OBJECT_SIZE};
    if (code != NULL && !admin_pool_take_code(&j->wanted, code, p))
        return -1;
    if (code == NULL || (j->wanted.data_shards >= 2 && j->wanted.replicas > j->wanted.data_shards))
        return 0;
    return problem_set(p, PROBLEM_USAGE, "invalid_code",
                       "erasure coding needs at least 2 data shards and 1 parity shard");
}

static int find_pools(struct job *j, struct problem *p)
{
    const struct map_pool *named = NULL;

    if (image_io_look(&j->k.io, p) < 0)
        return -1;
    const struct map *m = convert_map(&j->k);
    for (uint32_t i = 0; i < m->pools_count; i++)
        named = strcmp(m->pools[i].name, j->name) == 0 ? &m->pools[i] : named;
    if (named == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"", j->name);
        problem_action(p, "see skerry pool list");
        return -1;
    }
    const struct map_pool *from = named->converts_from ? map_pool(m, named->converts_from) : named;
    j->from = *from;
    if (from->run_shift != 0) /* keep a large object size, which was chosen for the disks */
        j->wanted.object_size = map_pool_run_size(from);
    j->is_under_way = from->converts_to != 0;
    if (!j->is_under_way)
        return 0;
    j->to = *map_pool(m, from->converts_to);
    const struct map_pool *own = convert_goes_forward(&j->from, &j->to) ? &j->from : &j->to;
    if (own->id == named->id)
        return 0;
    problem_set(p, PROBLEM_USAGE, "converting", "pool %.100s is part of a conversion", j->name);
    problem_action(p, "name the pool that is being converted: %s", own->name);
    return -1;
}

/* ---- What cannot be converted ---- */

/* Returns an older image with which `i` shares data, or NULL. */
static const struct map_image *shares_with(const struct map *m, const struct map_image *i)
{
    const struct map_image *other = i->root != i->id ? convert_shares_with(m, i) : NULL;

    return other != NULL && other->id < i->id ? other : NULL;
}

static int check_image(const struct job *j, const struct map_image *i, struct problem *p)
{
    const struct map *m = convert_map(&j->k);
    const struct map_trashed *t = map_trashed(m, i->id);
    const struct map_image *original = j->flattens ? NULL : shares_with(m, i);
    char name[MAP_SUBJECT_MAX], other[MAP_SUBJECT_MAX];

    if (t != NULL && t->is_hidden) {
        if (map_layer_below(m, store_layer(i->root, i->head)) == 0)
            return 0; /* it has no snapshots, and is freed once its last clone has moved */
        problem_set(p, PROBLEM_SAFETY, "has_trash",
                    "the pool has kept snapshots of %s, which was deleted", t->name);
        problem_why(p, "kept snapshots are not converted, and would be lost");
        problem_action(p, "clone those that you need, and delete them: see skerry snapshot list");
    } else if (t != NULL) {
        problem_set(p, PROBLEM_SAFETY, "has_trash", "the pool has %s in the trash", t->name);
        problem_why(p, "what is in the trash is not converted, and would be lost");
        problem_action(p,
                       "skerry trash restore %" PRIu64 ", or skerry trash purge %" PRIu64 " --yes",
                       i->id, i->id);
    } else if (original != NULL) {
        map_subject(m, i, name);
        map_subject(m, original, other);
        problem_set(p, PROBLEM_SAFETY, "has_clones", "%s is a clone that shares data with %s", name,
                    other);
        problem_why(p, "a converted image shares nothing, so clones take more space afterwards");
        problem_action(p, "add --flatten if there is enough space");
    } else {
        return 0;
    }
    return -1;
}

/* Checks that the pool's images can be converted: all of them if `root` is 0, else only those that
 * may share data with that image. */
static int check_images(const struct job *j, uint64_t root, struct problem *p)
{
    const struct map *m = convert_map(&j->k);

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (i->pool == j->from.id && (root == 0 || i->root == root) && check_image(j, i, p) < 0)
            return -1;
    }
    return 0;
}

/* Refuses a pool with unpublished data of a restore or a standby. The cluster state refuses that
 * too, but only after the plan was printed, and never in a dry run. */
static int check_no_restore(const struct job *j, struct problem *p)
{
    const struct map *m = convert_map(&j->k);
    char name[META_NAME_MAX];
    uint32_t count;

    for (const struct map_backup_job *b = m->backup_jobs; b < m->backup_jobs + m->backup_jobs_count;
         b++) {
        const uint64_t *copies = map_backup_copies_of(m, b->id, &count);
        while (count > 0 && map_image(m, copies[count - 1])->pool != j->from.id)
            count--;
        if (count == 0)
            continue;
        const bool is_restore = b->kind == MAP_BACKUP_RESTORE;
        map_backup_job_name(m, b, name);
        problem_set(p, PROBLEM_SAFETY, "has_restore", "the %s %.80s has data in pool %.64s",
                    is_restore ? "restore" : "standby", name, j->from.name);
        problem_why(p, "data that is not published yet cannot be converted");
        problem_action(p, "%s",
                       is_restore ? "let it finish, or cancel it: see skerry jobs"
                                  : "promote it; or discard it with skerry backup target remove "
                                    "--yes, convert, and follow again");
        return -1;
    }
    return 0;
}

/* The same for a pool that an image is moving into or out of. */
static int check_no_move(const struct job *j, struct problem *p)
{
    const struct map *m = convert_map(&j->k);

    for (const struct map_note *n = m->notes; n < m->notes + m->notes_count; n++) {
        const struct map_image *i = n->move.pool != 0 ? map_image(m, n->id) : NULL;
        if (i == NULL || (i->pool != j->from.id && n->move.pool != j->from.id))
            continue;
        problem_set(p, PROBLEM_SAFETY, "has_move", "image %s is moving %s pool %.64s", i->name,
                    i->pool == j->from.id ? "out of" : "into", j->from.name);
        problem_reason(p, REASON_COPY_IN_PROGRESS);
        problem_action(p, "let it finish, or cancel it: see skerry jobs");
        return -1;
    }
    return 0;
}

/* ---- Space ---- */

/* Images grow while a conversion runs. But a list takes time by its length, so it is kept for a
 * time in proportion: otherwise the lists for all batches would take quadratic time. */
static int list_images(struct job *j, struct problem *p)
{
    json_t *rows, *row;
    size_t n;

    if (j->images != NULL && loop_now(j->k.io.loop) < j->images_until_ns)
        return 0;
    if (api_request(&j->transfer->target, "GET", "images", NULL, &rows, p) < 0)
        return -1;
    json_decref(j->images);
    j->images = json_object();
    json_array_foreach(rows, n, row)
    {
        json_object_set(j->images, api_text_of(row, "name"), row);
    }
    j->images_until_ns =
        loop_now(j->k.io.loop) + json_array_size(rows) * LIST_MS_PER_IMAGE * NS_PER_MS;
    json_decref(rows);
    return 0;
}

/* Returns the image's figure `key` from the API's list, or `unknown`. The bytes include snapshots,
 * but not redundancy. */
static uint64_t bytes_of(const struct job *j, const char *image, const char *key, uint64_t unknown)
{
    const json_t *bytes = json_object_get(json_object_get(j->images, image), key);

    return json_is_integer(bytes) ? (uint64_t)json_integer_value(bytes) : unknown;
}

struct plan {
    uint32_t images, volumes, in_use;
    uint64_t data; /* the bytes of all images and volumes */
    /* The part of `data` that the new pool needs beyond the old pool's current space: if images
     * move singly, as they do when space is short, and if they move in full batches. */
    uint64_t twice, twice_in_batches;
};

/* Computes the bytes of all the pool's volumes together: what the pool stores besides its
 * images. */
static int used_by_volumes(const struct job *j, uint64_t *out, struct problem *p)
{
    char path[600];
    const json_t *row;
    json_t *pool, *images;
    size_t n;

    api_path(path, sizeof(path), "pools", j->from.name);
    if (api_request(&j->transfer->target, "GET", path, NULL, &pool, p) < 0)
        return -1;
    long bytes = api_number_of(pool, NULL, "stored_bytes");
    json_decref(pool);
    if (api_request(&j->transfer->target, "GET", "images", NULL, &images, p) < 0)
        return -1;
    json_array_foreach(images, n, row)
    {
        if (strcmp(api_text_of(row, "pool"), j->from.name) == 0)
            bytes -= api_number_of(row, NULL, "own_bytes");
    }
    json_decref(images);
    *out = bytes > 0 ? (uint64_t)bytes : 0;
    return 0;
}

/* Adds to `twice` what the rest of the data grows by, if the new scheme takes more space. */
static uint64_t with_growth(const struct job *j, uint64_t data, uint64_t twice)
{
    const double before = (double)j->from.replicas / map_pool_parts(&j->from);
    const double after =
        (double)j->wanted.replicas / (j->wanted.data_shards ? j->wanted.data_shards : 1);

    if (after <= before || data <= twice)
        return twice;
    return twice + (uint64_t)((double)(data - twice) * (1 - before / after));
}

/* Estimates how much data is stored twice at the peak. An image frees its old space when it has
 * moved. Images that are in use cannot move, and clones do not free the data that they share. */
static int make_plan(const struct job *j, struct plan *plan, struct problem *p)
{
    const struct map *m = convert_map(&j->k);
    char why[PROBLEM_TEXT_MAX];
    uint64_t lasting = 0, largest = 0, of_small = 0, of_volumes = 0;
    json_t *clients;

    if (convert_query_clients(j->transfer, &clients, p) < 0)
        return -1;
    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        plan->volumes += i->pool == j->from.id && i->volume != 0;
        if (i->pool != j->from.id || i->volume != 0)
            continue;
        const uint64_t used = bytes_of(j, i->name, "used_bytes", 0);
        const uint64_t own = bytes_of(j, i->name, "own_bytes", 0);
        const bool is_in_use = image_is_in_use(m, i, SESSION_THREAT_MOVE, clients, why);
        plan->images++;
        plan->in_use += is_in_use;
        plan->data += used;
        lasting += is_in_use ? used : i->root != i->id && own < used ? used - own : 0;
        largest = !is_in_use && used > largest ? used : largest;
        of_small += !is_in_use && used <= BATCH_BYTES_MAX ? used : 0;
    }
    json_decref(clients);
    if (plan->volumes > 0 && used_by_volumes(j, &of_volumes, p) < 0)
        return -1;
    plan->data += of_volumes;
    const uint64_t single = MAX(largest, of_volumes);
    const uint64_t batch = MIN(of_small, BATCH_BYTES_MAX);
    plan->twice = with_growth(j, plan->data, lasting + single);
    plan->twice_in_batches = with_growth(j, plan->data, lasting + MAX(batch, single));
    return 0;
}

/* Returns the free bytes on the pool's OSDs, counting at most `share` in each place
 * (meta/map/map_domains.c). Sets *spread to that of the usable OSDs. */
static uint64_t usable_space(const struct job *j, const json_t *osds, uint64_t share,
                             struct map_spread *spread)
{
    const struct map *m = convert_map(&j->k);
    uint32_t *locations = map_locations(m, j->from.domain);
    uint64_t *on_node = mem_zalloc((m->nodes_count + 1) * sizeof(*on_node));
    uint64_t *in_domain = mem_zalloc((m->nodes_count + 1) * sizeof(*in_domain));
    bool *is_usable = mem_zalloc(m->osds_count + 1);
    uint64_t space = 0;
    const json_t *row;
    size_t n;

    json_array_foreach(osds, n, row)
    {
        const struct map_osd *o = map_osd(m, (uint32_t)api_number_of(row, NULL, "id"));
        const struct map_node *node = o != NULL ? map_node(m, o->node) : NULL;
        if (node == NULL || !o->up || !map_pool_takes(&j->from, o) || map_osd_share(o, node) == 0)
            continue;
        const bool is_known = json_is_integer(json_object_get(row, "free_bytes"));
        const uint64_t left = is_known ? (uint64_t)api_number_of(row, NULL, "free_bytes") : o->size;
        if (j->from.domain == MAP_DOMAIN_OSD)
            space += MIN(left, share);
        else
            on_node[node - m->nodes] += left;
        is_usable[o - m->osds] = true;
    }
    for (uint32_t i = 0; i < m->nodes_count; i++)
        in_domain[locations[i]] += MIN(on_node[i], share);
    for (uint32_t i = 0; i < m->nodes_count; i++)
        space += MIN(in_domain[i], share * map_pool_per_domain(&j->from));
    *spread = map_measure_spread(m, &j->from, is_usable);
    free(is_usable);
    free(in_domain);
    free(on_node);
    free(locations);
    return space;
}

static int refuse_spread(const struct job *j, struct map_spread spread, struct problem *p)
{
    if (map_pool_per_domain(&j->from) == 1)
        problem_set(p, PROBLEM_FAILED, "too_few_hosts",
                    "%u failure domains with a disk that is up are needed, and the pool has %u",
                    j->wanted.replicas, spread.domains);
    else
        problem_set(p, PROBLEM_FAILED, "too_few_hosts",
                    "the pool has %u %s with a disk that is up, which can hold only %u of %u "
                    "shards or replicas: at most %u each, on different hosts",
                    COUNTED(spread.domains, "failure domain"), spread.places, j->wanted.replicas,
                    j->from.per_domain);
    problem_action(
        p, "start nodes that are down, add disks %s, or ask for fewer shards or replicas",
        j->from.domain >= MAP_DOMAIN_PARTS ? "in more failure domains" : "on more hosts");
    return -1;
}

static int check_space(struct job *j, const struct plan *plan, struct problem *p)
{
    const uint32_t parts = j->wanted.data_shards != 0 ? j->wanted.data_shards : 1;
    const uint64_t share = plan->twice / parts, least = share * j->wanted.replicas;
    struct map_spread spread;
    char need[32], there[32];
    json_t *osds;

    if (api_request(&j->transfer->target, "GET", "osds", NULL, &osds, p) < 0)
        return -1;
    const uint64_t space = usable_space(j, osds, share, &spread);
    json_decref(osds);
    j->is_planned = true;
    j->needs = plan->twice_in_batches / parts * j->wanted.replicas;
    size_to_str(least, need, sizeof(need));
    size_to_str(space, there, sizeof(there));
    if (spread.places < j->wanted.replicas)
        return refuse_spread(j, spread, p);
    if (space >= least)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_room",
                "the conversion needs %s on the pool's disks, and they can take %s", need, there);
    problem_why(p,
                "an image is stored twice until it has moved, which it cannot while it is in use");
    problem_action(p, "delete what is not needed, stop clients, or add disks");
    return -1;
}

/* Waits until the new pool has space for the image. The space of the image that moved last may not
 * be free yet. */
static int await_space(struct job *j, const char *image, bool is_volume, struct problem *p)
{
    uint64_t need = bytes_of(j, image, "used_bytes", 0);
    struct convert_space space;

    for (uint32_t waits = 0; waits < SPACE_WAITS; waits++) {
        if ((is_volume && used_by_volumes(j, &need, p) < 0) ||
            convert_query_space(j->transfer, j->to.name, &space, p) < 0)
            return -1;
        waits = space.is_freeing ? 0 : waits;
        if (space.free_bytes >= need)
            return 0;
        if (j->lacks_space)
            break;
        if (image_io_rest(&j->k.io, SPACE_WAIT_MS, p) < 0)
            return -1;
    }
    j->lacks_space = true;
    problem_set(p, PROBLEM_FAILED, "no_room", "pool %s has no space for %s", j->to.name, image);
    problem_action(p, "see skerry df; free some space, and run the command again");
    return -1;
}

/* ---- The job ---- */

/* The new pool gets the default min_size, which a lost domain may leave it short of. */
static void warn_of_domain_loss(const struct job *j)
{
    struct map_pool after = j->from;
    char warning[STATUS_TEXT_MAX];

    after.replicas = j->wanted.replicas;
    after.data_shards = j->wanted.data_shards;
    after.min_size = j->wanted.min_size;
    after.min_size_wanted = 0;
    if (status_say_domain_loss(convert_map(&j->k), &after, warning))
        fprintf(stderr, "warning: after the conversion, %s\n", warning);
}

static int begin(struct job *j, struct problem *p)
{
    const uint32_t spare =
        j->wanted.replicas - (j->wanted.data_shards != 0 ? j->wanted.data_shards : 1);
    char data[32], need[32], before[SCHEME_MAX], after[SCHEME_MAX];
    struct plan plan = {0};

    if (j->from.data_shards == 0 && j->wanted.data_shards == 0) {
        problem_set(p, PROBLEM_USAGE, "has_copies", "pool %s is already replicated", j->name);
        problem_action(p, "skerry pool set %s --replicas %u", j->name, j->wanted.replicas);
        return -1;
    }
    if (map_pool_per_domain(&j->from) > (spare > 1 ? spare : 1)) {
        problem_set(p, PROBLEM_USAGE, "invalid_code",
                    "pool %.64s has per_domain %u, and the new scheme survives the loss of only %u",
                    j->name, j->from.per_domain, spare);
        problem_action(p,
                       "ask for more parity or replicas, or lower it first: skerry pool set %.64s "
                       "--per-domain N",
                       j->name);
        return -1;
    }
    if (check_no_restore(j, p) < 0 || check_no_move(j, p) < 0 || make_plan(j, &plan, p) < 0 ||
        check_space(j, &plan, p) < 0 || check_images(j, 0, p) < 0)
        return -1;
    size_to_str(plan.data, data, sizeof(data));
    size_to_str(j->needs, need, sizeof(need));
    scheme_of(j->from.data_shards, j->from.replicas, before);
    scheme_of(j->wanted.data_shards, j->wanted.replicas, after);
    print(j, "Pool %s changes from %s to %s. Images: %u, volumes: %u, with %s of data.\n", j->name,
          before, after, plan.images, plan.volumes, data);
    print(j, "They move to pool %s" CONVERT_POOL_SUFFIX " in turn, which then takes the name.\n",
          j->name);
    print(j, "That needs up to %s more on the disks.\n", need);
    if (plan.in_use > 0)
        print(j, "In use: %u. These are copied now, and move once nobody may write to them.\n",
              plan.in_use);
    if (plan.volumes > 0)
        print(j, "Volumes stay in use. Their clients wait for a moment when each one moves.\n");
    print(j, "Failure domains that may be lost at once: %u now, %u afterwards.\n",
          (j->from.replicas - map_pool_parts(&j->from)) / map_pool_per_domain(&j->from),
          spare / map_pool_per_domain(&j->from));
    warn_of_domain_loss(j);
    if (j->options->is_dry)
        return 0;
    const struct meta_command command = {
        .kind = META_CONVERT_BEGIN,
        .convert_begin = {.pool = j->from.id,
                          .replicas = j->wanted.replicas,
                          .min_size = j->wanted.min_size,
                          .pg_count = j->from.pg_count < META_PGS_NEW_MAX ? j->from.pg_count
                                                                          : META_PGS_NEW_MAX,
                          .object_size = j->wanted.object_size,
                          .data_shards = j->wanted.data_shards}};
    if (image_io_command(&j->k.io, &command, p) == 0)
        return find_pools(j, p);
    if (p->kind == PROBLEM_EXISTS)
        problem_action(p, "the conversion needs that name: move anything that you need out of that "
                          "pool, then delete it");
    return -1;
}

/* Returns the next image to move after the ID `last`, or NULL. `is_clone` selects either the clones
 * or the other images. */
static const struct map_image *next_image(const struct job *j, bool is_clone, uint64_t last)
{
    const struct map *m = convert_map(&j->k);

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (i->id > last && i->pool == j->from.id && convert_moves(i) &&
            (i->root != i->id) == is_clone)
            return i;
    }
    return NULL;
}

static bool has_copy(const struct map *m, const struct map_image *i)
{
    const struct map_note *note = map_note(m, i->id);

    return note != NULL && note->copy != 0;
}

/* Returns true if the image already has a copy in the new pool, so its space was checked before.
 * Only the total size of all volumes is known, so for a volume the copy of any volume counts. */
static bool has_taken_space(const struct map *m, const struct map_image *image)
{
    if (image->volume == 0)
        return has_copy(m, image);
    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (i->volume != 0 && i->pool == image->pool && has_copy(m, i))
            return true;
    }
    return false;
}

/* Returns true if a clone that has not moved still needs this original. */
static bool is_needed(const struct map *m, const struct map_image *i)
{
    return i->root == i->id && convert_shares_with(m, i) != NULL;
}

static int open_client(struct job *j, struct problem *p)
{
    j->has_client = convert_open(&j->k, j->transfer, p) == 0;
    return j->has_client ? 0 : -1;
}

/* Counts the current image as not moved, and clears the problem, so that the run continues. */
static void skip_image(struct job *j, struct problem *p)
{
    j->is_held_up = true;
    j->left++;
    *p = (struct problem){0};
}

/* In a background run, skips an image that is refused or does not fit: an operator may take days to
 * remove the obstacle. Returns false if the run must end instead. */
static bool skip_if_blocked(struct job *j, struct problem *p)
{
    if (!j->k.is_unattended || (p->kind != PROBLEM_SAFETY && strcmp(p->code, "no_room") != 0))
        return false;
    if (!j->is_held_up)
        snprintf(j->first_left, sizeof(j->first_left), "this: %.260s", p->message);
    skip_image(j, p);
    return true;
}

/* Returns true if nothing is known that would hold up the image, and so its batch. */
static bool may_share_batch(const struct job *j, const struct map_image *i)
{
    const struct map *m = convert_map(&j->k);
    char why[PROBLEM_TEXT_MAX];
    struct problem refusal;

    return i->volume == 0 && !image_is_in_use(m, i, SESSION_THREAT_MOVE, NULL, why) &&
           !is_needed(m, i) && check_images(j, i->root, &refusal) == 0;
}

/* Shortens the batch to that much data, but keeps its first image. */
static void trim_batch(struct job *j, uint64_t bytes_max)
{
    struct convert *k = &j->k;
    uint64_t bytes = 0;

    for (uint32_t n = 0; n < k->count; n++) {
        const struct map_image *i = map_image(convert_map(k), k->items[n].image);
        bytes += bytes_of(j, i->name, "used_bytes", i->size);
        if (bytes > bytes_max)
            k->count = n > 0 ? n : 1;
    }
}

/* Adds the small, idle images that follow the batch's first, if that is one too. */
static int fill_batch(struct job *j, bool are_clones, struct problem *p)
{
    struct convert *k = &j->k;
    const struct map *m = convert_map(k);
    const struct map_image *i = map_image(m, k->items->image);
    struct convert_space space;
    uint64_t size = 0;

    /* Each image gets a snapshot, and each of its snapshots a twin. */
    if (2 * (m->snapshots_count + IMAGE_STEPS_MAX) > META_SNAPSHOTS_MAX ||
        m->images_count + IMAGE_STEPS_MAX > META_IMAGES_MAX)
        return 0;
    for (uint32_t n = 0; n < IMAGE_STEPS_MAX && i != NULL && may_share_batch(j, i); n++) {
        size += i->size;
        if (size > BATCH_SIZE_MAX)
            break;
        if (n > 0)
            convert_add(k, i);
        i = next_image(j, are_clones, i->id);
    }
    if (k->count > 1)
        trim_batch(j, BATCH_BYTES_MAX);
    if (k->count == 1)
        return 0;
    if (list_images(j, p) < 0 || convert_query_space(j->transfer, j->to.name, &space, p) < 0)
        return -1;
    trim_batch(j, MIN(space.free_bytes / BATCH_SPACE_PART, BATCH_BYTES_MAX));
    return 0;
}

/* Counts and prints what has become of an image. A background run skips one that cannot be read.
 * Other errors end the run (false), because the next images would meet them too, and be left with a
 * snapshot. */
static bool take_result(struct job *j, const struct convert_item *x)
{
    const char *subject = j->k.count > 1 ? x->name : "it";

    if (x->result < 0 && (!j->k.is_unattended || strcmp(x->problem.code, "read_failed") != 0))
        return false;
    if (x->result < 0 || (x->result > 0 && j->left == 0))
        snprintf(j->first_left, sizeof(j->first_left), "%s: %.260s", x->name,
                 x->result < 0 ? x->problem.message : x->why_left);
    j->is_held_up |= x->result < 0;
    j->left += x->result != 0;
    j->moved += x->result == 0;
    j->lacks_space = j->lacks_space && x->result != 0;
    if (x->result == 0)
        print(j, "  %s has moved\n", subject);
    else if (x->result > 0)
        print(j, "  %s is copied, and stays for now: %s\n", subject, x->why_left);
    return true;
}

/* An image that was deleted since the batch began might as well have been deleted before its turn. */
static bool is_gone(struct job *j, const struct convert_item *x)
{
    struct problem interrupted;

    if (j->k.count == 1 || x->problem.kind == PROBLEM_TIMED_OUT ||
        image_io_look(&j->k.io, &interrupted) < 0)
        return false;
    const struct map_image *i = map_image(convert_map(&j->k), x->image);
    return i == NULL || !convert_moves(i);
}

static int move_batch(struct job *j, struct problem *p)
{
    struct convert *k = &j->k;
    const struct convert_item *fatal = NULL;
    bool has_failed = false;

    if (k->count > 1)
        print(j, "Copying %s and %u more.\n", k->items->name, k->count - 1);
    else
        print(j, "Copying %s.\n", k->items->name);
    convert_batch(k);
    for (const struct convert_item *x = k->items; x < k->items + k->count; x++) {
        has_failed |= x->result < 0;
        if (x->result < 0 && fatal == NULL && is_gone(j, x))
            continue;
        if (!take_result(j, x) && fatal == NULL)
            fatal = x;
    }
    if (fatal != NULL) {
        *p = fatal->problem;
        if (k->count > 1 && p->kind != PROBLEM_INTERRUPTED)
            snprintf(p->message, sizeof(p->message), "%s: %.260s", fatal->name,
                     fatal->problem.message);
        return -1;
    }
    if (!has_failed)
        return 0;
    convert_close(k); /* to get rid of the requests that are still in flight */
    return open_client(j, p) < 0 || image_io_look(&k->io, p) < 0
               ? -1
               : convert_thaw_all(k, j->from.id, p);
}

static int move_images(struct job *j, bool are_clones, struct problem *p)
{
    struct convert *k = &j->k;
    uint64_t id = 0;

    for (const struct map_image *i; (i = next_image(j, are_clones, id)) != NULL;) {
        id = i->id;
        if (k->is_unattended && j->left > 0 && is_needed(convert_map(k), i))
            continue; /* it would be frozen in vain, and its copy would take the clone's space */
        k->count = 0;
        convert_add(k, i);
        if (check_images(j, i->root, p) < 0 ||
            (!has_taken_space(convert_map(k), i) &&
             await_space(j, k->items->name, i->volume != 0, p) < 0)) {
            if (!skip_if_blocked(j, p))
                return -1;
            continue;
        }
        if (fill_batch(j, are_clones, p) < 0 || move_batch(j, p) < 0)
            return -1;
        id = k->items[k->count - 1].image;
    }
    return image_io_look(&k->io, p);
}

static bool is_in_background(const struct job *j)
{
    return convert_background_of(convert_map(&j->k), &j->from) != NULL;
}

/* Ends or cancels the conversion, and then deletes its background setting. A crash in between
 * leaves that setting behind, which is harmless. */
static int end(struct job *j, bool gives_up, struct problem *p)
{
    const struct meta_command command = {.kind = META_CONVERT_END,
                                         .convert_end = {.pool = j->from.id, .cancel = gives_up}};
    const bool has_setting = is_in_background(j);

    if (image_io_command(&j->k.io, &command, p) < 0 ||
        (has_setting && convert_background_end(&j->k, &j->from, p) < 0))
        return -1;
    return find_pools(j, p);
}

/* Hands the conversion to the cluster, or moves the remaining images and ends it. Clones move
 * first, because an original cannot be deleted while a clone needs it. */
static int continue_conversion(struct job *j, struct problem *p)
{
    const struct map_setting *order = convert_background_of(convert_map(&j->k), &j->from);

    j->flattens = j->flattens || (order != NULL && order->value[0] == CONVERT_BACKGROUND_FLATTEN);
    j->is_handed_over = j->options->is_background;
    if (j->is_handed_over)
        return check_images(j, 0, p) < 0
                   ? -1
                   : convert_background_begin(&j->k, &j->from, j->flattens, p);
    if (!j->k.is_unattended && order != NULL) {
        if (check_images(j, 0, p) < 0) /* on an error, the cluster keeps the conversion */
            return -1;
        print(j,
              "The cluster leaves the conversion to this command. --background gives it back.\n");
        if (convert_background_end(&j->k, &j->from, p) < 0 ||
            image_io_rest(&j->k.io, TAKE_OVER_MS, p) < 0 || image_io_look(&j->k.io, p) < 0)
            return -1;
    }
    if (convert_thaw_all(&j->k, j->from.id, p) < 0 ||
        (check_images(j, 0, p) < 0 && !skip_if_blocked(j, p)) || move_images(j, true, p) < 0 ||
        move_images(j, false, p) < 0)
        return -1;
    if (j->left == 0)
        return check_images(j, 0, p) < 0 ? -1 : end(j, false, p);
    problem_set(p, PROBLEM_PARTIAL, "in_use", "images that have not moved yet: %u", j->left);
    problem_why(p, "%s", j->first_left);
    problem_action(p, "stop their clients, or fence those that crashed. Then run the command "
                      "again: it only copies what has changed");
    return -1;
}

static int cancel(struct job *j, struct problem *p)
{
    if (!j->is_under_way) {
        print(j, "No conversion is under way.\n");
        return 0;
    }
    if (convert_goes_forward(&j->from, &j->to) && end(j, true, p) < 0)
        return -1;
    if (!j->is_under_way)
        return 0;
    print(j, "The images that have moved to pool %s move back.\n", j->from.name);
    return continue_conversion(j, p);
}

static int refuse_other(const struct job *j, struct problem *p)
{
    char option[SCHEME_MAX];

    option_of(j->to.data_shards, j->to.replicas, option);
    problem_set(p, PROBLEM_EXISTS, "converting", "another conversion of pool %s is under way",
                j->name);
    problem_action(p, "finish it first: skerry pool convert %s %s", j->name,
                   convert_goes_forward(&j->from, &j->to) ? option : "--cancel");
    return -1;
}

static int print_remaining(struct job *j, struct problem *p)
{
    char name[MAP_SUBJECT_MAX], why[PROBLEM_TEXT_MAX];
    json_t *clients;

    if (convert_query_clients(j->transfer, &clients, p) < 0)
        return -1;
    const struct map *m = convert_map(&j->k);
    if (convert_is_unsafe(m, j->from.id))
        print(j,
              "Nothing moves while the new pool lacks replicas or shards (see skerry status).\n");
    print(j, "The conversion is %s. Still to move:\n",
          convert_goes_forward(&j->from, &j->to) ? "under way" : "being cancelled");
    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (i->pool != j->from.id || !convert_moves(i))
            continue;
        map_subject(m, i, name);
        if (i->volume == 0 && image_is_in_use(m, i, SESSION_THREAT_MOVE, clients, why))
            print(j, "  %s: %s\n", name, why);
        else
            print(j, "  %s\n", name);
    }
    json_decref(clients);
    return 0;
}

static int print_cancel_plan(const struct job *j)
{
    const struct map *m = convert_map(&j->k);
    const struct map_pool *left = convert_goes_forward(&j->from, &j->to) ? &j->to : &j->from;
    uint32_t count = 0;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++)
        count += j->is_under_way && i->pool == left->id && convert_moves(i);
    print(j, "Images and volumes that would move back: %u.\n", count);
    return 0;
}

static int resume(struct job *j, bool is_dry, struct problem *p)
{
    if (!j->is_under_way) {
        print(j, "No conversion is under way.\n");
        return 0;
    }
    j->flattens = j->flattens || !convert_goes_forward(&j->from, &j->to);
    if (is_dry)
        return print_remaining(j, p);
    if (!j->k.is_unattended)
        return continue_conversion(j, p);
    if (!is_in_background(j) || continue_conversion(j, p) == 0)
        return 0;
    if (j->has_client)
        convert_background_record_error(&j->k, &j->from, p);
    return -1;
}

static int run(struct job *j, struct problem *p)
{
    if (open_client(j, p) < 0 || list_images(j, p) < 0 || find_pools(j, p) < 0)
        return -1;
    const bool is_dry = j->options->is_dry;
    if (j->cancels)
        return is_dry ? print_cancel_plan(j) : cancel(j, p);
    if (j->resumes)
        return resume(j, is_dry, p);
    if (j->is_under_way && (!convert_goes_forward(&j->from, &j->to) || !is_as_wanted(j, &j->to)))
        return refuse_other(j, p);
    if (j->is_under_way && is_dry)
        return print_remaining(j, p);
    if (!j->is_under_way && is_as_wanted(j, &j->from))
        print(j, "There is nothing to convert.\n");
    else if (!j->is_under_way && begin(j, p) < 0)
        return -1;
    if (j->is_under_way && continue_conversion(j, p) < 0)
        return -1;
    return is_dry || j->is_handed_over || is_as_wanted(j, &j->from)
               ? 0
               : problem_set(p, PROBLEM_FAILED, "given_up",
                             "another command has cancelled the conversion");
}

static int convert(struct job *j, struct problem *p)
{
    char scheme[SCHEME_MAX];

    if (take_options(j, p) < 0)
        return -1;
    const int result = run(j, p);
    convert_close(&j->k);
    json_decref(j->images);
    if (result < 0 && j->is_under_way && p->action[0] == '\0')
        problem_action(p, "run the command again: it resumes where it stopped");
    if (result < 0)
        return -1;
    scheme_of(j->from.data_shards, j->from.replicas, scheme);
    if (j->options->is_dry)
        print(j, "Nothing was changed.\n");
    else if (j->is_handed_over)
        print(j, "The conversion continues in the background. skerry jobs shows its progress.\n");
    else
        print(j, "Pool %s %s uses %s.\n", j->name, j->cancels ? "still" : "now", scheme);
    return 0;
}

int pool_convert(const struct transfer *t, const struct convert_options *options,
                 struct convert_result *out, struct problem *p)
{
    struct job *j = mem_zalloc(sizeof(*j));

    j->transfer = t;
    j->options = options;
    j->name = t->from;
    const int result = convert(j, p);
    *out = (struct convert_result){.moved = j->moved,
                                   .is_background = j->is_handed_over,
                                   .is_planned = j->is_planned,
                                   .needs = j->needs};
    free(j);
    return result;
}
