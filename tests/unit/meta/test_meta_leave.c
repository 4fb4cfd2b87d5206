/* Who leaves the cluster: OSDs that are emptied, lost or given up, and nodes. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "meta/command_codec.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

enum { NODES = 4, PGS = 16 };

struct world {
    struct meta_state *state;
    struct meta_result result; /* of the last command */
    uint64_t index;
};

static void on_applied(void *arg, const uint8_t request_id[16], const struct meta_result *result)
{
    struct world *w = arg;
    (void)request_id;
    w->result = *result;
}

static void on_fatal(void *arg, const char *what, int error)
{
    (void)arg;
    fail_msg("%s: %d", what, error);
}

static int apply(struct world *w, const struct meta_command *c)
{
    static uint8_t buf[64 << 10];
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, c);
    meta_entry_end(&p, 1);
    assert_false(p.failed);
    meta_state_apply(w->state, ++w->index, (struct slice){p.base, p.len});
    return w->result.code;
}

/* Nodes a to d with an OSD each, all up; a pool with 3 copies. */
static void world_open(struct world *w)
{
    struct meta_state_env env = {on_applied, on_fatal, w, 0};
    struct meta_command c = {.kind = META_CLUSTER_INIT,
                             .cluster_init = {.uuid = {7}, .default_replicas = 3}};
    struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                 .level_raise = {.level = META_LEVEL_LAST}};

    memset(w, 0, sizeof(*w));
    assert_int_equal(meta_state_open(&env, &w->state), 0);
    assert_int_equal(apply(w, &c), 0);
    assert_int_equal(apply(w, &raise), 0);
    for (uint8_t i = 1; i <= (uint8_t)NODES; i++) {
        char name[2] = {(char)('a' + i - 1), '\0'};
        c = (struct meta_command){.kind = META_NODE_ADD,
                                  .node_add = {.name = name, .join_id = {i}}};
        assert_int_equal(apply(w, &c), 0);
        c = (struct meta_command){
            .kind = META_NODE_SET,
            .node_set = {.node = i, .incarnation = 1, .join_id = {i}, .location = ""}};
        assert_int_equal(apply(w, &c), 0);
        c = (struct meta_command){.kind = META_OSD_ADD,
                                  .osd_add = {.node = i, .store_uuid = {i}, .size = 10ULL << 30}};
        assert_int_equal(apply(w, &c), 0);
    }
    for (uint8_t i = 1; i <= (uint8_t)NODES; i++) {
        c = (struct meta_command){
            .kind = META_OSD_UP,
            .osd_up = {.osd = i, .node = i, .incarnation = 1, .size = 10ULL << 30}};
        assert_int_equal(apply(w, &c), 0);
    }
    c = (struct meta_command){
        .kind = META_POOL_CREATE,
        .pool_create = {
            .name = "p", .replicas = 3, .min_size = 1, .pg_count = PGS, .object_size = 131072}};
    assert_int_equal(apply(w, &c), 0);
}

static void world_close(struct world *w)
{
    meta_state_close(w->state);
}

static uint64_t pg_id(const struct world *w, uint32_t n)
{
    (void)w;
    return UINT64_C(2) << 32 | n; /* pool 1 is `default`, which the third OSD made */
}

static struct map_pg pg_get(struct world *w, uint32_t n)
{
    struct map_pg g;
    assert_true(state_pg_get(w->state, pg_id(w, n), &g));
    return g;
}

static bool has(const uint32_t *ids, uint32_t count, uint32_t id)
{
    for (uint32_t i = 0; i < count; i++) {
        if (ids[i] == id)
            return true;
    }
    return false;
}

static bool names(const struct map_pg *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->stale_count; i++) {
        if (g->stale[i].osd == osd)
            return true;
    }
    return has(g->set, g->set_count, osd) || has(g->target, g->target_count, osd);
}

static void osd_down(struct world *w, uint32_t osd)
{
    struct meta_osd_state down = {osd, 1, true};
    struct meta_command c = {
        .kind = META_OSD_DOWN, .osd_down = {.osds_count = 1, .osds = &down}, .time_ms = 5000};
    assert_int_equal(apply(w, &c), 0);
}

static int osd_remove(struct world *w, uint32_t osd, bool lost)
{
    struct meta_command c = {.kind = META_OSD_REMOVE, .osd_remove = {.osd = osd, .is_lost = lost}};
    return apply(w, &c);
}

static int osd_give_up_for_lost(struct world *w, uint32_t osd)
{
    struct meta_command c = {.kind = META_OSD_REMOVE,
                             .osd_remove = {.osd = osd, .is_lost = true, .may_lose_data = true}};
    return apply(w, &c);
}

/* Every PG gives up the OSD as the data moves: into S without it, and no target names it. */
static void empty_osd(struct world *w, uint32_t osd)
{
    uint32_t count;
    uint64_t *ids = state_pgs(w->state, &count);

    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        assert_true(state_pg_get(w->state, ids[i], &g));
        if (!names(&g, osd))
            continue;
        for (uint32_t k = 0; k < 3; k++) {
            g.set[k] = g.target[k] = k + 1 + (k + 1 >= osd);
            assert_true(g.set[k] != osd);
        }
        g.primary = g.set[0];
        state_begin(w->state);
        state_pg_put(w->state, &g);
        state_commit(w->state);
    }
    free(ids);
}

static void what_holds_data_stays_and_what_is_empty_goes(void **unused)
{
    struct map_osd o;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(osd_remove(&w, 9, false), -ENOENT);
    assert_int_equal(osd_remove(&w, 2, false), -EBUSY);
    assert_int_equal(osd_remove(&w, 2, true), -EBUSY); /* what is up is not lost */
    empty_osd(&w, 2);
    assert_int_equal(osd_remove(&w, 2, false), 0);
    assert_false(state_osd_get(w.state, 2, &o));
    for (uint32_t i = 0; i < PGS; i++) {
        struct map_pg g = pg_get(&w, i);
        assert_false(names(&g, 2));
    }
    world_close(&w);
}

/* The map that follows, made of what has changed. */
static struct map *map_next(struct world *w, struct map *old)
{
    struct pack p;
    struct map *m;

    pack_init_growing(&p);
    if (old != NULL)
        assert_true(meta_state_rows_since(w->state, old->revision, &p));
    else
        meta_state_rows_all(w->state, &p);
    assert_int_equal(
        map_build(old, (struct slice){p.base, p.len}, meta_state_revision(w->state), &m), 0);
    pack_deinit(&p);
    if (old != NULL)
        map_free(old);
    return m;
}

static void an_osd_that_was_removed_is_not_taken_for_one_that_is_newer_than_the_map(void **unused)
{
    struct meta_command add = {.kind = META_OSD_ADD,
                               .osd_add = {.node = 1, .store_uuid = {99}, .size = 1 << 30}};
    struct world w;
    (void)unused;

    world_open(&w);
    struct map *m = map_next(&w, NULL);
    assert_int_equal(apply(&w, &add), 0);
    assert_int_equal(w.result.id, NODES + 1);
    assert_false(map_osd_is_removed(m, NODES + 1));
    m = map_next(&w, m);
    assert_int_equal(osd_remove(&w, NODES + 1, false), 0);
    assert_false(map_osd_is_removed(m, NODES + 1));
    m = map_next(&w, m);
    assert_true(map_osd_is_removed(m, NODES + 1));
    assert_false(map_osd_is_removed(m, NODES));
    assert_false(map_osd_is_removed(m, NODES + 2));
    map_free(m);
    world_close(&w);
}

static void of_a_lost_copy_the_others_go_on_in_a_new_epoch(void **unused)
{
    uint32_t concerned = 0;
    struct world w;
    (void)unused;

    world_open(&w);
    osd_down(&w, 3);
    assert_int_equal(osd_remove(&w, 3, false), -EBUSY);
    for (uint32_t i = 0; i < PGS; i++) {
        struct map_pg g = pg_get(&w, i);
        concerned += names(&g, 3);
    }
    assert_true(concerned > 0);

    struct map_pg before[PGS];
    for (uint32_t i = 0; i < PGS; i++)
        before[i] = pg_get(&w, i);
    assert_int_equal(osd_remove(&w, 3, true), 0);
    assert_int_equal(w.result.id, 0); /* nothing is lost */
    for (uint32_t i = 0; i < PGS; i++) {
        struct map_pg g = pg_get(&w, i);
        bool was_in = has(before[i].set, before[i].set_count, 3);
        assert_false(names(&g, 3));
        assert_int_equal(g.set_count, before[i].set_count - was_in);
        assert_int_equal(g.epoch, before[i].epoch + was_in);
        assert_true(g.primary != 0 && g.primary != 3);
    }
    world_close(&w);
}

static void a_device_that_has_failed_is_no_other_copy(void **unused)
{
    struct map_osd o;
    struct world w;
    (void)unused;

    world_open(&w);
    struct map_pg g = pg_get(&w, 0);
    g.set_count = 2;
    g.set[2] = 0;
    g.primary = g.set[0];
    state_begin(w.state);
    state_pg_put(w.state, &g);
    state_commit(w.state);
    assert_true(state_osd_get(w.state, g.set[1], &o));
    struct meta_command failed = {.kind = META_OSD_FAILED,
                                  .osd_failed = {.osd = o.id, .incarnation = o.incarnation}};
    assert_int_equal(apply(&w, &failed), 0);
    osd_down(&w, g.set[0]);
    assert_int_equal(osd_remove(&w, g.set[0], true), -ENOTRECOVERABLE);
    assert_int_equal(osd_remove(&w, g.set[1], true), 0);
    world_close(&w);
}

static void a_member_that_may_have_lost_writes_is_no_other_copy(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    struct map_pg g = pg_get(&w, 0);
    g.set_count = 2;
    g.set[2] = 0;
    g.primary = g.set[0];
    g.stale_count = 1;
    g.stale[0] = (struct map_stale){g.set[1], UINT64_C(3) << 32};
    state_begin(w.state);
    state_pg_put(w.state, &g);
    state_commit(w.state);
    osd_down(&w, g.set[0]);
    assert_int_equal(osd_remove(&w, g.set[0], true), -ENOTRECOVERABLE);
    assert_int_equal(osd_give_up_for_lost(&w, g.set[0]), 0);
    assert_int_equal(w.result.id, 1);
    world_close(&w);
}

/* The last member of S is lost: of the others that which left last goes on, with what it has. */
static void who_has_the_newest_copy_goes_on_for_a_lost_one(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    struct map_pg g = pg_get(&w, 0);
    uint32_t last = g.set[0], older = g.set[1], newer = g.set[2];
    memset(g.set, 0, sizeof(g.set));
    g.set[0] = last;
    g.set_count = 1;
    g.primary = last;
    g.epoch = 9;
    g.activated = 9;
    g.active = true;
    g.stale_count = 2;
    g.stale[0] = (struct map_stale){older, UINT64_C(3) << 32};
    g.stale[1] = (struct map_stale){newer, UINT64_C(5) << 32 | 7};
    state_begin(w.state);
    state_pg_put(w.state, &g);
    state_commit(w.state);

    osd_down(&w, last);
    assert_int_equal(osd_remove(&w, last, true), -ENOTRECOVERABLE);
    assert_int_equal(osd_give_up_for_lost(&w, last), 0);
    assert_int_equal(w.result.id, 1);
    g = pg_get(&w, 0);
    assert_int_equal(g.set_count, 1);
    assert_int_equal(g.set[0], newer);
    assert_int_equal(g.primary, newer);
    assert_int_equal(g.stale_count, 0); /* what they promise, the newer one may lack */
    assert_int_equal(g.activated, 0);
    assert_false(g.active);
    assert_true(g.epoch > 9);
    world_close(&w);
}

static void who_is_given_up_is_wanted_again_when_it_is_back(void **unused)
{
    struct meta_osd_state gone = {2, 1, false};
    struct meta_command give_up = {.kind = META_OSD_GIVE_UP,
                                   .osd_give_up = {.osds_count = 1, .osds = &gone}};
    struct map_osd o;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(apply(&w, &give_up), 0); /* it is up */
    assert_int_equal(w.result.id, 0);
    osd_down(&w, 2);
    assert_int_equal(apply(&w, &give_up), 0);
    assert_int_equal(w.result.id, 1);
    assert_true(state_osd_get(w.state, 2, &o));
    assert_true(o.given_up);
    assert_int_equal(o.down_since_ms, 5000);

    struct meta_command up = {
        .kind = META_OSD_UP,
        .osd_up = {.osd = 2, .node = 2, .incarnation = 2, .size = 10ULL << 30}};
    assert_int_equal(apply(&w, &up), 0);
    assert_true(state_osd_get(w.state, 2, &o));
    assert_false(o.given_up);
    assert_int_equal(o.down_since_ms, 0);
    world_close(&w);
}

static void a_node_goes_when_its_disks_have_gone(void **unused)
{
    struct meta_command remove = {.kind = META_NODE_REMOVE, .node_remove = {.node = 2}};
    struct meta_command client = {.kind = META_CLIENT_ADD,
                                  .client_add = {.node = 2, .join_id = {1, 2}}};
    struct meta_command start = {
        .kind = META_NODE_SET,
        .node_set = {.node = 2, .incarnation = 2, .join_id = {2}, .location = ""}};
    struct meta_command join = {.kind = META_NODE_ADD, .node_add = {.name = "b", .join_id = {99}}};
    struct state_client c;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(apply(&w, &client), 0);
    uint64_t id = w.result.id;
    assert_int_equal(apply(&w, &remove), -EBUSY);
    empty_osd(&w, 2);
    assert_int_equal(osd_remove(&w, 2, false), 0);
    remove.node_remove.nodes_left = NODES; /* counted while there was one more */
    assert_int_equal(apply(&w, &remove), -ESTALE);
    remove.node_remove.nodes_left = NODES - 1;
    assert_int_equal(apply(&w, &remove), 0);
    assert_false(state_client_get(w.state, id, &c)); /* fenced */
    assert_int_equal(apply(&w, &start), -ENOENT);
    assert_int_equal(apply(&w, &join), 0); /* the name is free */
    assert_int_equal(w.result.id, NODES + 1);
    world_close(&w);
}

/* The node that began the cluster adds itself at each start, under the name it had then. */
static void the_first_node_keeps_its_number_under_a_new_name(void **unused)
{
    struct meta_state_env env = {on_applied, on_fatal, NULL, 0};
    struct meta_command init = {.kind = META_CLUSTER_INIT,
                                .cluster_init = {.uuid = {7}, .default_replicas = 1}};
    struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                 .level_raise = {.level = META_LEVEL_LAST}};
    struct meta_command add = {.kind = META_NODE_ADD,
                               .node_add = {.name = "first", .join_id = {7}}};
    struct meta_command start = {
        .kind = META_NODE_SET,
        .node_set = {.node = 1, .incarnation = 1, .join_id = {7}, .location = ""}};
    struct meta_command rename = {.kind = META_NODE_RENAME,
                                  .node_rename = {.node = 1, .name = "other"}};
    struct meta_command remove = {.kind = META_NODE_REMOVE, .node_remove = {.node = 1}};
    struct state_node n;
    struct world w = {0};
    (void)unused;

    env.arg = &w;
    assert_int_equal(meta_state_open(&env, &w.state), 0);
    assert_int_equal(apply(&w, &init), 0);
    assert_int_equal(apply(&w, &raise), 0);
    assert_int_equal(apply(&w, &add), 0);
    assert_int_equal(apply(&w, &start), 0);
    assert_int_equal(apply(&w, &rename), 0);
    assert_true(state_node_get(w.state, 1, &n));
    assert_string_equal(n.map.name, "other");
    assert_string_equal(n.map.location, "other"); /* it was the old name */
    assert_int_equal(apply(&w, &add), 0);
    assert_int_equal(w.result.id, 1);
    assert_int_equal(apply(&w, &remove), 0);
    assert_int_equal(apply(&w, &add), -ENOENT);
    assert_int_equal(state_count(w.state, META_TABLE_NODE), 0);
    world_close(&w);
}

/* ---- Pools ---- */

static struct map_pool pool_get(struct world *w)
{
    struct map_pool p;
    assert_true(state_pool_get(w->state, 2, &p));
    return p;
}

static int pool_set(struct world *w, uint32_t replicas, uint32_t min_size, uint32_t domain)
{
    struct meta_command c = {.kind = META_POOL_SET,
                             .pool_set = {.pool = 2,
                                          .replicas = replicas,
                                          .min_size = min_size,
                                          .domain = domain,
                                          .quota = META_QUOTA_KEPT}};
    return apply(w, &c);
}

static void set_copies(struct world *w, uint32_t copies, bool active)
{
    for (uint32_t i = 0; i < PGS; i++) {
        struct map_pg g = pg_get(w, i);
        for (uint32_t k = 0; k < copies; k++)
            g.set[k] = k + 1;
        g.set_count = (uint8_t)copies;
        g.primary = 1;
        g.active = active;
        state_begin(w->state);
        state_pg_put(w->state, &g);
        state_commit(w->state);
    }
}

static void min_size_rises_when_the_copies_are_there(void **unused)
{
    struct meta_command settle = {.kind = META_POOL_SETTLE, .pool_settle = {.pool = 2}};
    struct world w;
    (void)unused;

    world_open(&w);
    set_copies(&w, 1, true);
    assert_int_equal(pool_set(&w, 3, 2, MAP_DOMAIN_HOST), 0);
    assert_int_equal(pool_get(&w).min_size, 1);
    assert_int_equal(pool_get(&w).min_size_wanted, 2);
    assert_int_equal(apply(&w, &settle), -EAGAIN);
    set_copies(&w, 2, false); /* whoever activates them counts on the old one */
    assert_int_equal(apply(&w, &settle), -EAGAIN);
    set_copies(&w, 2, true);
    assert_int_equal(apply(&w, &settle), 0);
    assert_int_equal(pool_get(&w).min_size, 2);
    assert_int_equal(pool_get(&w).min_size_wanted, 0);

    assert_int_equal(pool_set(&w, 1, 1, MAP_DOMAIN_HOST), 0); /* down it goes at once */
    assert_int_equal(pool_get(&w).min_size, 1);
    world_close(&w);
}

/* Each was asked for by somebody who did not know of the other. */
static void two_changes_of_a_pool_at_once_both_hold(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    set_copies(&w, 3, true);
    assert_int_equal(pool_set(&w, 3, 2, MAP_DOMAIN_HOST), 0);
    assert_int_equal(pool_set(&w, 0, 3, META_KEPT), 0);
    assert_int_equal(pool_set(&w, 0, 0, MAP_DOMAIN_OSD), 0);
    assert_int_equal(pool_set(&w, 4, 0, META_KEPT), 0);
    assert_int_equal(pool_get(&w).replicas, 4);
    assert_int_equal(pool_get(&w).min_size, 3);
    assert_int_equal(pool_get(&w).domain, MAP_DOMAIN_OSD);
    assert_int_equal(pool_get(&w).quota, 0);

    assert_int_equal(pool_set(&w, 2, 0, META_KEPT), 0); /* it cannot ask for more */
    assert_int_equal(pool_get(&w).min_size, 2);
    assert_int_equal(pool_set(&w, 1, 0, META_KEPT), 0);
    assert_int_equal(pool_get(&w).min_size, 1);
    assert_int_equal(pool_set(&w, 3, 0, META_KEPT), 0); /* what is usual stays so */
    assert_int_equal(pool_get(&w).min_size, 2);
    assert_int_equal(pool_set(&w, 0, 4, META_KEPT), -EINVAL);
    world_close(&w);
}

static void copies_need_as_many_domains(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(pool_set(&w, 5, 2, MAP_DOMAIN_HOST), -ENODEV);
    assert_int_equal(pool_set(&w, 4, 5, MAP_DOMAIN_HOST), -EINVAL);
    assert_int_equal(pool_set(&w, 4, 2, MAP_DOMAIN_LAST + 1), -EINVAL);
    assert_int_equal(pool_set(&w, 4, 2, MAP_DOMAIN_OSD), 0);
    assert_int_equal(pool_get(&w).domain, MAP_DOMAIN_OSD);
    assert_true(map_domain_is_same("hall-1/a", "hall-1/b", MAP_DOMAIN_PARTS));
    assert_false(map_domain_is_same("hall-1/a", "hall-1/b", MAP_DOMAIN_PARTS + 1));
    assert_false(map_domain_is_same("hall-1/a", "hall-10/a", MAP_DOMAIN_PARTS));
    assert_true(map_domain_is_same("hall-1", "hall-1/b", MAP_DOMAIN_PARTS));
    world_close(&w);
}

static void a_pool_goes_with_its_groups_when_it_is_empty(void **unused)
{
    struct meta_command image = {.kind = META_IMAGE_CREATE,
                                 .image_create = {.name = "i", .size = 4096, .pool = 2}};
    struct meta_command gone = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "i"}};
    struct meta_command remove = {.kind = META_POOL_DELETE, .pool_delete = {.name = "p"}};
    struct map_pool p;
    struct map_pg g;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(apply(&w, &image), 0);
    assert_int_equal(apply(&w, &remove), -EBUSY);
    assert_int_equal(apply(&w, &gone), 0);
    g = pg_get(&w, 3); /* it is kept beside the table now */
    assert_int_equal(apply(&w, &remove), 0);
    assert_false(state_pool_get(w.state, 2, &p));
    assert_false(state_pg_get(w.state, g.id, &g));
    world_close(&w);
}

static int osd_class(struct world *w, uint32_t osd, const char *class, const char *tags)
{
    struct meta_command c = {.kind = META_OSD_SET,
                             .osd_set = {.osd = osd, .class = class, .tags = tags}};
    return apply(w, &c);
}

static int pool_class(struct world *w, const char *class, const char *tags)
{
    struct meta_command c = {
        .kind = META_POOL_SET,
        .pool_set = {.pool = 2, .replicas = 3, .min_size = 1, .class = class, .tags = tags}};
    return apply(w, &c);
}

static void a_pool_takes_disks_of_its_class_and_with_its_tags(void **unused)
{
    struct meta_command c = {.kind = META_POOL_CREATE,
                             .pool_create = {.name = "fast",
                                             .replicas = 3,
                                             .min_size = 2,
                                             .pg_count = PGS,
                                             .object_size = 131072,
                                             .class = "ssd",
                                             .tags = "new"}};
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(osd_class(&w, 1, "ssd", "new"), 0);
    assert_int_equal(osd_class(&w, 2, "ssd", "old,new,old"), 0);
    assert_int_equal(osd_class(&w, 3, "ssd", "old"), 0);
    assert_int_equal(osd_class(&w, 4, "a word", ""), -EINVAL);
    assert_int_equal(osd_class(&w, 4, "hdd", "a,,b"), -EINVAL);
    assert_int_equal(osd_class(&w, 4, "hdd", "new"), 0);
    assert_int_equal(apply(&w, &c), -ENODEV);
    assert_int_equal(osd_class(&w, 4, "ssd", "new,newer"), 0);
    assert_int_equal(apply(&w, &c), 0);
    for (uint32_t i = 0; i < PGS; i++) {
        struct map_pg g;
        assert_true(state_pg_get(w.state, UINT64_C(3) << 32 | i, &g));
        assert_false(names(&g, 3));
    }
    assert_int_equal(pool_class(&w, "hdd", ""), -ENODEV);
    assert_string_equal(pool_get(&w).class, "");
    assert_int_equal(pool_class(&w, "ssd", "new"), 0);
    assert_string_equal(pool_get(&w).tags, "new");
    assert_int_equal(pool_class(&w, "", ""), 0);
    world_close(&w);
}

static void two_changes_of_a_disk_at_once_both_hold(void **unused)
{
    struct meta_command share = {
        .kind = META_OSD_SET,
        .osd_set = {.osd = 1, .held_back = 500, .class = META_TEXT_KEPT, .tags = META_TEXT_KEPT}};
    struct meta_command tags = share;
    struct map_osd o;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(osd_class(&w, 1, "ssd", "old"), 0);
    assert_int_equal(apply(&w, &share), 0);
    tags.osd_set.held_back = META_KEPT;
    tags.osd_set.tags = "new";
    assert_int_equal(apply(&w, &tags), 0);
    assert_true(state_osd_get(w.state, 1, &o));
    assert_int_equal(o.held_back, 500);
    assert_string_equal(o.class, "ssd");
    assert_string_equal(o.tags, "new");
    world_close(&w);
}

static void a_disk_says_its_class_unless_somebody_did(void **unused)
{
    struct meta_command up = {
        .kind = META_OSD_UP,
        .osd_up = {.osd = 1, .node = 1, .incarnation = 1, .size = 1, .class = "hdd"}};
    struct map_osd o;
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(apply(&w, &up), 0); /* it is up already */
    assert_true(state_osd_get(w.state, 1, &o));
    assert_string_equal(o.class, "hdd");
    assert_int_equal(osd_class(&w, 1, "archive", ""), 0);
    up.osd_up.incarnation = 2;
    assert_int_equal(apply(&w, &up), 0);
    assert_true(state_osd_get(w.state, 1, &o));
    assert_string_equal(o.class, "archive");
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_holds_data_stays_and_what_is_empty_goes),
        cmocka_unit_test(an_osd_that_was_removed_is_not_taken_for_one_that_is_newer_than_the_map),
        cmocka_unit_test(of_a_lost_copy_the_others_go_on_in_a_new_epoch),
        cmocka_unit_test(a_device_that_has_failed_is_no_other_copy),
        cmocka_unit_test(a_member_that_may_have_lost_writes_is_no_other_copy),
        cmocka_unit_test(who_has_the_newest_copy_goes_on_for_a_lost_one),
        cmocka_unit_test(who_is_given_up_is_wanted_again_when_it_is_back),
        cmocka_unit_test(a_node_goes_when_its_disks_have_gone),
        cmocka_unit_test(the_first_node_keeps_its_number_under_a_new_name),
        cmocka_unit_test(min_size_rises_when_the_copies_are_there),
        cmocka_unit_test(two_changes_of_a_pool_at_once_both_hold),
        cmocka_unit_test(copies_need_as_many_domains),
        cmocka_unit_test(a_pool_takes_disks_of_its_class_and_with_its_tags),
        cmocka_unit_test(two_changes_of_a_disk_at_once_both_hold),
        cmocka_unit_test(a_disk_says_its_class_unless_somebody_did),
        cmocka_unit_test(a_pool_goes_with_its_groups_when_it_is_empty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
