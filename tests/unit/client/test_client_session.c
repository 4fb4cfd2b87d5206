/* Sessions (C19 to C25, W1 to W6): real clients against the real state machine, with one OSD that agrees to everything. */

#include "tests/unit/meta/meta_images_world.h"

#include "base/pool.h"
#include "client/internal.h"
#include "client/session.h"
#include "io/sim/sim.h"
#include "meta/leader/expiry.h"

enum { PROGRAMS = 2, QUEUE_MAX = 256, STEP_MS = 5, SETTLE_MS = 100, TIMEOUT_MS = 60000 };

struct program {
    struct meta_access meta;
    struct map_feed *feed;
    struct map *map;
    struct client *client;
    struct client_session session;
    struct meta_call *calls[QUEUE_MAX];
    uint32_t calls_count, commands;
    bool is_cut;   /* its commands wait, and it gets no maps */
    bool is_blind; /* only the latter */
};

static struct {
    struct world state;
    struct sim *sim;
    struct loop *loop;
    struct task watcher;
    struct program programs[PROGRAMS];
    struct map *map; /* the leader's */
    struct expiry expiry;
    struct rpc_call *rpcs[QUEUE_MAX];
    uint32_t rpcs_count;
    int write_error;
    uint64_t image;
} rig;

static struct program *const a = &rig.programs[0], *const b = &rig.programs[1];

/* ---- The cluster ---- */

void rpc_call_start(struct net *n, struct rpc_call *c)
{
    (void)n;
    check(rig.rpcs_count < QUEUE_MAX);
    rig.rpcs[rig.rpcs_count++] = c;
}

void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    (void)n, (void)c;
}

void rpc_request_address(struct rpc_request *req, char dst[LOOP_ADDR_STR])
{
    (void)req;
    dst[0] = '\0';
}

void net_kick(struct net *n)
{
    (void)n;
}

static void serve_rpc(struct rpc_call *c)
{
    const bool is_fence = c->kind == WIRE_OSD_FENCE;
    static uint8_t drained[WIRE_FENCE_PGS_MAX / 8];
    struct wire_osd_fence fence = {0};

    if (is_fence)
        wire_osd_fence_get(c->body.base, &fence);
    memset(drained, 0xff, sizeof(drained));
    c->answered = true;
    c->reply_revision = meta_state_revision(rig.state.state);
    c->reply_body = (struct slice){drained, (fence.count + 7) / 8};
    c->status = is_fence ? 0 : rig.write_error;
    c->done(c);
}

/* False: it is current already. */
static bool refresh(struct map **map)
{
    const uint64_t revision = meta_state_revision(rig.state.state);
    struct pack rows;

    if (*map != NULL && (*map)->revision == revision)
        return false;
    map_free(*map);
    pack_init_growing(&rows);
    meta_state_rows_all(rig.state.state, &rows);
    check(map_build(NULL, (struct slice){rows.base, rows.len}, revision, map) == 0);
    pack_deinit(&rows);
    for (uint32_t i = 0; i < (*map)->pgs_count; i++) {
        (*map)->pgs[i].primary = 1;
        (*map)->pgs[i].active = true;
    }
    return true;
}

static void on_submit(struct meta_access *meta, struct meta_call *call)
{
    struct program *p = container_of(meta, struct program, meta);

    check(p->calls_count < QUEUE_MAX);
    p->calls[p->calls_count++] = call;
}

static void on_feed(struct meta_access *meta, struct map_feed *feed)
{
    container_of(meta, struct program, meta)->feed = feed;
}

/* False: it waits. */
static bool serve_call(struct program *p, struct meta_call *call)
{
    if (p->is_cut && (call->deadline_ns == 0 || loop_now(rig.loop) < call->deadline_ns))
        return false;
    if (p->is_cut) {
        call->result.code = -ETIMEDOUT;
    } else if (call->command.kind == META_CLIENT_RENEW) {
        expiry_renew(&rig.expiry, call->command.client_renew.client, loop_now(rig.loop));
    } else {
        apply(&rig.state, &call->command);
        call->result = rig.state.result;
        p->commands += call->command.kind != META_LOOK;
    }
    call->done(call);
    return true;
}

static void serve_program(struct program *p)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < p->calls_count; i++) {
        if (!serve_call(p, p->calls[i]))
            p->calls[kept++] = p->calls[i];
    }
    p->calls_count = kept;
    if (!p->is_cut && !p->is_blind && refresh(&p->map))
        p->feed->on_map(p->feed, p->map);
}

static void run(uint32_t ms)
{
    for (uint32_t passed = 0; passed < ms; passed += STEP_MS) {
        serve_program(a);
        serve_program(b);
        while (rig.rpcs_count > 0)
            serve_rpc(rig.rpcs[--rig.rpcs_count]);
        refresh(&rig.map);
        expiry_watch(&rig.expiry, rig.map, 0, loop_now(rig.loop));
        const uint64_t silent = expiry_next(&rig.expiry);
        if (silent != 0)
            apply(&rig.state,
                  &(struct meta_command){.kind = META_CLIENT_EXPIRE, .client_expire = {silent}});
        sim_run_until(rig.sim, sim_now(rig.sim) + STEP_MS * NS_PER_MS);
    }
}

static void on_watch(struct task *task)
{
    (void)task;
}

static void move_node(uint32_t node, uint8_t address)
{
    const struct meta_command set = {
        .kind = META_NODE_SET,
        .node_set = {
            .node = node, .incarnation = 1, .addr = {.ip = {0xfd, [15] = address}, .port = 1}}};

    assert_int_equal(apply(&rig.state, &set), 0);
}

/* Program a runs on fd00::1, and b on fd00::2. */
static void rig_open(uint32_t level, uint32_t flags)
{
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = "vm",
                         .size = 1 << 20,
                         .pool = 1,
                         .flags = flags & META_IMAGE_ONE_HOST,
                         .many_writers = flags == META_IMAGE_MANY_WRITERS}};

    memset(&rig, 0, sizeof(rig));
    world_open_at(&rig.state, level);
    apply(&rig.state,
          &(struct meta_command){.kind = META_NODE_ADD, .node_add = {.name = "m", .join_id = {2}}});
    assert_int_equal(apply(&rig.state, &create), 0);
    rig.image = rig.state.result.id;
    rig.sim = sim_create(&(struct sim_config){.seed = 1});
    rig.loop = sim_loop_create(sim_host_create(rig.sim, 1));
    task_init(&rig.watcher, on_watch);
    for (uint32_t i = 0; i < PROGRAMS; i++) {
        struct program *p = &rig.programs[i];
        const struct client_config config = {
            .loop = rig.loop, .net = (struct net *)p, .meta = &p->meta, .home = i + 1};
        move_node(i + 1, (uint8_t)(i + 1));
        p->meta.submit = on_submit;
        p->meta.feed_add = on_feed;
        check(client_open(&config, &p->client) == 0);
        client_cache_use(p->client, &keeper_of_process);
    }
    run(SETTLE_MS);
}

static int rig_close(void **state)
{
    (void)state;
    loop_halt(rig.loop);
    for (uint32_t i = 0; i < PROGRAMS; i++) {
        client_close(rig.programs[i].client);
        map_free(rig.programs[i].map);
    }
    map_free(rig.map);
    expiry_deinit(&rig.expiry);
    loop_destroy(rig.loop);
    sim_destroy(rig.sim);
    world_close(&rig.state);
    return 0;
}

/* ---- Users and operators ---- */

static void start_open(struct program *p, struct client_session *s, enum session_via via)
{
    const struct session_config config = {
        .name = "vm", .watcher = &rig.watcher, .via = via, .mode = SESSION_WRITABLE};

    client_session_open(s, p->client, &config);
}

static int open_as(struct program *p, enum session_via via)
{
    start_open(p, &p->session, via);
    run(SETTLE_MS);
    assert_false(client_session_is_opening(&p->session));
    return p->session.result;
}

static void run_until(const struct client_session *s, enum session_state state)
{
    for (uint32_t ms = 0; s->state != state; ms += STEP_MS) {
        assert_true(ms < 2500);
        run(STEP_MS);
    }
}

static void end_session(struct client_session *s)
{
    client_session_close(s);
    run_until(s, SESSION_CLOSED);
}

static int take_lease(struct program *p, enum session_take how)
{
    client_session_take_lease(&p->session, how);
    run(SETTLE_MS);
    assert_int_not_equal(p->session.lease, SESSION_LEASE_ASKED);
    return p->session.take.result;
}

static void open_writer(struct program *p)
{
    assert_int_equal(open_as(p, SESSION_VIA_MAP), 0);
    assert_int_equal(take_lease(p, SESSION_TAKE_ARRIVED), 0);
}

static int try_import(struct program *p)
{
    end_session(&p->session);
    assert_int_equal(open_as(p, SESSION_VIA_TOOL), 0);
    return take_lease(p, SESSION_TAKE_ALONE);
}

static void on_written(struct client_op *op)
{
    op->done = NULL;
}

static int write_block(struct program *p)
{
    static uint8_t block[4096];
    static struct client_op op;

    op = (struct client_op){.kind = CLIENT_WRITE,
                            .handle = p->session.handle,
                            .len = sizeof(block),
                            .buf = block,
                            .may_cache = true,
                            .done = on_written};
    client_op_start(p->client, &op);
    run(SETTLE_MS);
    assert_true(op.done == NULL);
    return op.result;
}

static void fall_silent(struct program *p)
{
    p->is_cut = true;
    run(TIMEOUT_MS + 2000);
}

static void come_back(struct program *p)
{
    p->is_cut = p->is_blind = false;
    run(SETTLE_MS);
}

static int operate(enum meta_kind kind, uint32_t set)
{
    struct meta_command c = {.kind = kind};

    command_put_text(&c, "name", "vm");
    command_put_number(&c, "image", rig.image);
    command_put_number(&c, "image_epoch", image(&rig.state, "vm").epoch);
    command_put_number(&c, "set", set);
    return apply(&rig.state, &c);
}

static int try_delete(void)
{
    return operate(META_IMAGE_RETIRE, META_RETIRE_IF_UNUSED | META_RETIRE_TO_TRASH);
}

static int try_move(void)
{
    apply(&rig.state,
          &(struct meta_command){
              .kind = META_CONVERT_BEGIN,
              .convert_begin = {
                  .pool = 1, .replicas = 1, .min_size = 1, .pg_count = 8, .object_size = 131072}});
    return operate(META_CONVERT_FREEZE, 0);
}

static int set_property(const char *key, uint64_t number)
{
    const struct meta_property property = {.key = key, .number = number};

    return apply(&rig.state, &(struct meta_command){.kind = META_IMAGE_UPDATE,
                                                    .image_update = {.name = "vm",
                                                                     .properties = &property,
                                                                     .properties_count = 1}});
}

static int set_cache(bool is_on)
{
    return set_property("writeback", is_on);
}

static uint32_t records(void)
{
    return state_count(rig.state.state, META_TABLE_SESSION);
}

/* ---- Records ---- */

static void an_open_image_is_neither_deleted_nor_moved(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    start_open(a, &a->session, SESSION_VIA_LIBRARY);
    run_until(&a->session, SESSION_OPEN);
    assert_int_equal(try_delete(), -EBUSY);
    assert_string_equal(rig.state.result.message, "client fd00::1 (libskerry) has it open");
    assert_int_equal(try_move(), -EBUSY);
    end_session(&a->session);
    assert_int_equal(try_delete(), 0);
}

static void a_deletion_that_comes_first_fails_the_open(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    start_open(a, &a->session, SESSION_VIA_MAP);
    run_until(&a->session, SESSION_RECORDING);
    assert_int_equal(try_delete(), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    run(SETTLE_MS);
    assert_int_equal(a->session.result, -ENOENT);
    assert_int_equal(records(), 0);
}

static void a_session_keeps_its_image_when_another_gets_the_name(void **state)
{
    char name[2 * META_NAME_MAX] = "";

    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    start_open(a, &a->session, SESSION_VIA_MAP);
    run_until(&a->session, SESSION_CLAIMING);
    assert_int_equal(command(&rig.state, META_IMAGE_CHANGE, rig.image, "old"), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    run_until(&a->session, SESSION_OPEN);
    client_session_name(&a->session, name);
    assert_string_equal(name, "old");
}

static void an_open_without_quorum_is_recorded_later(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_MANY_WRITERS);
    a->is_cut = true;
    start_open(a, &a->session, SESSION_VIA_MAP);
    run(1000 + SETTLE_MS);
    client_session_take_lease(&a->session, SESSION_TAKE_ARRIVED);
    run(1000);
    assert_int_equal(a->session.lease, SESSION_LEASE_HELD);
    come_back(a);
    assert_int_equal(try_import(b), -EBUSY);
}

static void a_fence_removes_only_the_records_of_the_dead(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_as(a, SESSION_VIA_VHOST);
    open_writer(b);
    assert_int_equal(client_session_health(&a->session), SESSION_STALE);
    assert_int_equal(client_session_health(&b->session), SESSION_OK);
    b->is_cut = true;
    operate(META_IMAGE_FENCE, 0);
    run(SETTLE_MS);
    assert_int_equal(records(), 1);
    assert_int_equal(client_session_health(&a->session), SESSION_FENCED);
}

static void a_detach_ends_the_sessions_of_a_dead_host(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    apply(&rig.state, &(struct meta_command){.kind = META_IMAGE_ATTACH,
                                             .image_attach = {.name = "vm", .host_node = 1}});
    open_writer(a);
    a->is_cut = true;
    apply(&rig.state, &(struct meta_command){.kind = META_IMAGE_DETACH,
                                             .image_detach = {.name = "vm", .host_node = 1}});
    assert_int_equal(try_delete(), 0);
}

static void io_and_reconnects_cost_few_commands(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_writer(a);
    a->commands = 0;
    write_block(a);
    run(2 * TIMEOUT_MS);
    assert_int_equal(a->commands, 0);
    for (const uint64_t end = sim_now(rig.sim) + 900 * NS_PER_MS; sim_now(rig.sim) < end;) {
        end_session(&a->session);
        start_open(a, &a->session, SESSION_VIA_MAP);
        run_until(&a->session, SESSION_OPEN);
    }
    assert_in_range(a->commands, 32, 33);
    end_session(&a->session);
    run(2500);
    assert_int_equal(records(), 0);
    assert_true(list_empty(&a->client->holds.all));
}

static void many_hosts_take_turns_to_be_recorded(void **state)
{
    enum { HOSTS = 1000 };
    static struct client_session all[HOSTS];

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    for (uint32_t i = 0; i < HOSTS; i++) {
        struct session_config config = {.watcher = &rig.watcher, .peer = {.ip = {0xfd}, .port = 1}};
        put_u32(config.peer.ip + 4, i);
        assert_int_equal(client_image_open(a->client, "vm", &config.handle), 0);
        client_session_open(&all[i], a->client, &config);
    }
    run(2 * STEP_MS);
    assert_in_range(a->calls_count, 1, 32);
    run(1000);
    assert_int_equal(records(), HOSTS);
}

/* ---- Claims ---- */

static void a_host_has_an_image_until_its_last_session_ends(void **state)
{
    static struct client_session second;

    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    open_writer(a);
    start_open(a, &second, SESSION_VIA_MAP);
    run_until(&second, SESSION_OPEN);
    assert_int_equal(records(), 1);
    end_session(&a->session);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), -EBUSY);
    assert_non_null(strstr(b->session.why, "fd00::1 has vm since"));
    client_session_close(&second);
    assert_int_equal(open_as(a, SESSION_VIA_MAP), 0); /* while the claim is being given back */
    assert_int_equal(open_as(b, SESSION_VIA_MAP), -EBUSY);
    end_session(&a->session);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), 0);
}

static void a_session_that_ends_before_the_answer_keeps_nothing(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    start_open(a, &a->session, SESSION_VIA_MAP);
    run_until(&a->session, SESSION_CLAIMING);
    a->is_cut = true;
    end_session(&a->session);
    come_back(a);
    assert_int_equal(records(), 0);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), 0);
}

static void a_claim_lasts_until_cached_writes_are_done(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    set_cache(true);
    open_writer(a);
    rig.write_error = -EBUSY;
    assert_int_equal(write_block(a), 0);
    assert_false(client_session_close(&a->session));
    run(3000);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), -EBUSY);
    rig.write_error = 0;
    end_session(&a->session);
    assert_int_equal(records(), 0);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), 0);
}

static void a_lock_follows_its_host_to_a_new_address(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    set_cache(true);
    apply(&rig.state,
          &(struct meta_command){.kind = META_IMAGE_LOCK,
                                 .image_lock = {.image = rig.image, .holder = "fd00::1"}});
    open_writer(a);
    rig.write_error = -EBUSY;
    assert_int_equal(write_block(a), 0);
    move_node(1, 9);
    rig.write_error = -EAGAIN;
    run(500);
    apply(&rig.state, &(struct meta_command){.kind = META_CLIENT_REMOVE,
                                             .client_remove = {.client = a->client->id}});
    run(500);
    rig.write_error = 0;
    end_session(&a->session);
    assert_int_equal(image(&rig.state, "vm").pen, a->client->id); /* the journal was replayed */
    assert_int_equal(a->client->status.cache_losses_total, 0);
    assert_int_equal(open_as(a, SESSION_VIA_MAP), 0);
}

/* ---- Expiry ---- */

static void a_program_that_returns_first_notices_nothing(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    open_writer(a);
    fall_silent(a);
    assert_false(map_is_claimed(rig.map, map_note(rig.map, rig.image)));
    assert_int_equal(try_move(), -EBUSY);
    come_back(a);
    assert_int_equal(a->client->status.fenced_total, 0);
    assert_int_equal(client_session_health(&a->session), SESSION_OK);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), -EBUSY);
}

static void assert_replaced(struct program *p)
{
    come_back(p);
    assert_int_equal(client_session_health(&p->session), SESSION_STALE);
    end_session(&p->session);
    assert_int_equal(open_as(p, SESSION_VIA_MAP), -EACCES);
}

static void another_host_replaces_an_expired_program(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    open_writer(a);
    fall_silent(a);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), 0);
    end_session(&b->session);
    assert_int_equal(records(), 0);
    assert_replaced(a);
    assert_int_equal(open_as(a, SESSION_VIA_LIBRARY), 0); /* that is its own decision */
}

static void an_unlock_replaces_an_expired_program(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    open_writer(a);
    fall_silent(a);
    assert_int_equal(operate(META_IMAGE_UNLOCK, 0), 0);
    assert_replaced(a);
}

static void an_import_replaces_an_expired_program(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_writer(a);
    assert_int_equal(try_import(b), -EBUSY);
    fall_silent(a);
    assert_int_equal(try_import(b), 0);
    assert_replaced(a);
    assert_true(client_session_is_alone(&b->session));
}

static void an_old_answer_to_a_claim_opens_nothing(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    start_open(a, &a->session, SESSION_VIA_LIBRARY);
    run_until(&a->session, SESSION_CLAIMING);
    a->is_blind = true;
    run(SETTLE_MS);
    fall_silent(a);
    open_writer(b);
    come_back(a);
    assert_int_equal(a->session.result, -EBUSY);
}

static void time_without_a_leader_does_not_count(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_as(a, SESSION_VIA_MAP);
    run(1000);
    a->is_cut = true;
    sim_run_until(rig.sim, sim_now(rig.sim) + 3600 * NS_PER_S);
    run(TIMEOUT_MS - 1000);
    assert_int_equal(records(), 1);
    run(3000);
    assert_int_equal(records(), 0);
}

/* ---- Write-back ---- */

static void nothing_is_cached_before_the_record_is_dirty(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_writer(a);
    set_cache(true);
    run(STEP_MS);
    a->is_cut = true;
    write_block(a);
    assert_int_equal(a->client->status.cached_writes_total, 0);
    come_back(a);
    write_block(a);
    assert_int_equal(a->client->status.cached_writes_total, 1);
}

static void refused_writes_keep_their_image_from_moving(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    set_cache(true);
    open_writer(a);
    rig.write_error = -ENOSPC;
    assert_int_equal(write_block(a), 0);
    end_session(&a->session);
    assert_int_equal(set_cache(false), 0);
    run(3000);
    assert_int_equal(try_move(), -EBUSY);
    rig.write_error = 0;
    run(1500);
    assert_int_equal(try_move(), 0);
}

static void a_dirty_record_stays_until_the_image_is_fenced(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_ONE_HOST);
    set_cache(true);
    open_writer(a);
    fall_silent(a);
    assert_int_equal(open_as(b, SESSION_VIA_MAP), -EBUSY);
    apply(&rig.state, &(struct meta_command){.kind = META_CLIENT_REMOVE,
                                             .client_remove = {.client = a->client->id}});
    assert_int_equal(try_delete(), -EBUSY);
    assert_int_equal(
        apply(&rig.state, &(struct meta_command){.kind = META_IMAGE_ATTACH,
                                                 .image_attach = {.name = "vm", .host_node = 1}}),
        -EBUSY);
    assert_int_equal(set_cache(false), -EBUSY);
    assert_non_null(strstr(rig.state.result.message, "skerry image fence"));
    assert_int_equal(try_import(b), -EBUSY);
    operate(META_IMAGE_FENCE, 0);
    assert_int_equal(set_cache(false), 0);
}

/* ---- Imports and limits ---- */

static void an_import_notices_a_writer_without_a_pen(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_MANY_WRITERS);
    open_as(a, SESSION_VIA_MAP);
    assert_int_equal(try_import(b), 0);
    assert_true(client_session_is_alone(&b->session));
    assert_int_equal(take_lease(a, SESSION_TAKE_ARRIVED), 0);
    end_session(&a->session);
    assert_false(client_session_is_alone(&b->session));
}

static void a_reconnect_keeps_its_debt_until_the_limit_changes(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    assert_int_equal(set_property("iops", 1), 0);
    open_as(a, SESSION_VIA_MAP);
    throttle_charge(&a->session.throttle, 30, 0);
    end_session(&a->session);
    run(20000);
    open_as(a, SESSION_VIA_MAP);
    assert_false(throttle_admits(&a->session.throttle));
    set_property("iops", 2);
    run(SETTLE_MS);
    assert_true(throttle_admits(&a->session.throttle));
}

static void no_unrecorded_writer_joins_an_import(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_MANY_WRITERS);
    open_as(a, SESSION_VIA_MAP);
    assert_int_equal(try_import(b), 0);
    a->is_cut = true;
    client_session_take_lease(&a->session, SESSION_TAKE_ARRIVED);
    run(5000);
    assert_int_equal(a->session.lease, SESSION_LEASE_ASKED);
    come_back(a);
    assert_int_equal(a->session.lease, SESSION_LEASE_HELD);
}

static void writers_without_a_pen_survive_a_pause(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_MANY_WRITERS);
    open_writer(a);
    fall_silent(a);
    assert_int_equal(try_move(), -EBUSY);
    assert_int_equal(try_import(b), 0);
    assert_replaced(a);
    fall_silent(b);
    come_back(b);
    assert_true(client_session_is_alone(&b->session));
}

static void records_are_rebuilt_after_the_log_was_lost(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_writer(a);
    apply(&rig.state,
          &(struct meta_command){
              .kind = META_SESSION_SET,
              .session_set = {.client = a->client->id, .serial = 99, .image = rig.image}});
    assert_int_equal(records(), 2);
    apply(&rig.state, &(struct meta_command){.kind = META_NUMBERS_SKIP});
    run(SETTLE_MS);
    assert_int_equal(records(), 1);
}

static void each_nvme_host_has_the_whole_limit(void **state)
{
    static struct client_session hosts[2];

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    assert_int_equal(set_property("iops", 1), 0);
    for (size_t i = 0; i < COUNT_OF(hosts); i++) {
        start_open(a, &hosts[i], SESSION_VIA_NVME);
        run_until(&hosts[i], SESSION_OPEN);
        assert_true(throttle_admits(&hosts[i].throttle));
        throttle_charge(&hosts[i].throttle, 30, 0);
    }
    open_as(a, SESSION_VIA_NBD);
    assert_true(throttle_admits(&a->session.throttle));
}

/* ---- Lockouts ---- */

/* Opens "vm" as an NBD client on fd00::HOST does, with the program as its gateway. */
static int connect_from(struct program *p, struct client_session *s, uint8_t host)
{
    const struct session_config config = {.name = "vm",
                                          .watcher = &rig.watcher,
                                          .peer = {.ip = {0xfd, [15] = host}, .port = 1},
                                          .via = SESSION_VIA_NBD,
                                          .mode = SESSION_WRITABLE,
                                          .is_by_name = true};

    client_session_open(s, p->client, &config);
    run(SETTLE_MS);
    return s->result;
}

static void write_from(struct program *p, struct client_session *s, uint8_t host)
{
    assert_int_equal(connect_from(p, s, host), 0);
    client_session_take_lease(s, SESSION_TAKE_RESIDENT);
    run(SETTLE_MS);
    assert_int_equal(s->lease, SESSION_LEASE_HELD);
}

static void leave(struct client_session *s, enum session_exit how)
{
    s->exit = how;
    end_session(s);
}

static bool is_refused(struct program *p, uint8_t host)
{
    static struct client_session s;
    const int result = connect_from(p, &s, host);

    assert_int_equal(result, s.was_locked_out ? -EACCES : 0);
    leave(&s, SESSION_EXIT_NONE);
    return result != 0;
}

static void admit_host(uint8_t host)
{
    const struct meta_command admit = {
        .kind = META_IMAGE_ADMIT,
        .image_admit = {.image = image(&rig.state, "vm").id, .host_ip = {0xfd, [15] = host}}};

    assert_int_equal(apply(&rig.state, &admit), 0);
}

static uint32_t writer_rows(void)
{
    return state_count(rig.state.state, META_TABLE_WRITER);
}

static void a_takeover_locks_the_previous_host_out(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    write_from(b, &b->session, 8);
    assert_true(client_session_is_locked_out(&a->session));
    leave(&a->session, SESSION_EXIT_NONE);
    assert_true(is_refused(a, 7) && is_refused(b, 7));
    assert_false(is_refused(a, 9));
    admit_host(7);
    write_from(a, &a->session, 7);
    assert_int_equal(client_session_loss(&b->session), WRITER_LOSS_TAKEOVER);
}

static void two_hosts_of_one_gateway_share_no_epoch(void **state)
{
    static struct client_session second;

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    write_from(a, &second, 8);
    assert_true(client_session_is_locked_out(&a->session));
    assert_true(client_handle_epoch(a->session.handle) < client_handle_epoch(second.handle));
}

static void a_host_that_was_away_when_it_lost_the_image_stays_out(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    leave(&a->session, SESSION_EXIT_NONE);
    assert_false(is_refused(b, 7)); /* nobody has replaced it yet */
    assert_int_equal(operate(META_IMAGE_FENCE, 0), 0);
    assert_true(is_refused(b, 7));
}

static void a_rollback_locks_the_writer_out(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    const uint64_t snapshot = take(&rig.state, "s", "vm");
    write_from(a, &a->session, 7);
    assert_int_equal(command(&rig.state, META_IMAGE_ROLLBACK, snapshot, ""), 0);
    run(SETTLE_MS);
    assert_int_equal(client_session_loss(&a->session), WRITER_LOSS_ROLLBACK);
    leave(&a->session, SESSION_EXIT_ABRUPT);
    assert_true(is_refused(a, 7));
}

static void a_guest_migrates_there_and_back_without_an_operator(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    write_from(b, &b->session, 8);
    leave(&a->session, SESSION_EXIT_ORDERLY);
    write_from(a, &a->session, 7);
    leave(&b->session, SESSION_EXIT_ORDERLY);
    leave(&a->session, SESSION_EXIT_ABRUPT);
    assert_int_equal(writer_rows(), 0);
}

static void an_idle_guest_leaves_through_its_new_gateway(void **state)
{
    static struct client_session target;

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    a->is_cut = true;
    assert_int_equal(connect_from(b, &b->session, 7), 0);
    write_from(b, &target, 8);
    leave(&b->session, SESSION_EXIT_ORDERLY);
    assert_false(is_refused(b, 7));
}

static void a_reader_ends_no_lockout_of_its_host(void **state)
{
    static struct client_session beside;

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    connect_from(a, &beside, 7);
    connect_from(b, &b->session, 7);
    operate(META_IMAGE_FENCE, 0);
    leave(&a->session, SESSION_EXIT_NONE);
    leave(&beside, SESSION_EXIT_ORDERLY);
    leave(&b->session, SESSION_EXIT_ORDERLY);
    assert_true(is_refused(a, 7));
}

static void a_host_gets_no_other_image_of_the_same_name(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    leave(&a->session, SESSION_EXIT_NONE);
    connect_from(b, &b->session, 8);
    assert_int_equal(operate(META_IMAGE_DELETE, 0), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    assert_true(is_refused(a, 7) && is_refused(a, 8));
    assert_false(is_refused(a, 9));
    leave(&b->session, SESSION_EXIT_ORDERLY);
    admit_host(7);
    assert_int_equal(writer_rows(), 0);
}

static void a_host_that_leaves_during_a_deletion_keeps_no_name(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    a->session.exit = SESSION_EXIT_ORDERLY;
    client_session_close(&a->session);
    while (writer_rows() > 0)
        run(STEP_MS);
    assert_int_equal(records(), 1);
    assert_int_equal(operate(META_IMAGE_DELETE, 0), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    run(SETTLE_MS);
    assert_false(is_refused(b, 7));
}

static void readers_that_leave_together_keep_no_name(void **state)
{
    static struct client_session second;

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    connect_from(a, &a->session, 7);
    connect_from(a, &second, 7);
    assert_int_equal(command(&rig.state, META_IMAGE_CHANGE, rig.image, "old"), 0);
    run(SETTLE_MS);
    assert_int_equal(writer_rows(), 1);
    second.exit = SESSION_EXIT_ORDERLY;
    client_session_close(&second);
    leave(&a->session, SESSION_EXIT_ORDERLY);
    assert_int_equal(writer_rows(), 0);
}

static void a_renamed_image_keeps_its_writer(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    assert_int_equal(command(&rig.state, META_IMAGE_CHANGE, rig.image, "old"), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    assert_true(is_refused(b, 7));
    assert_int_equal(write_block(a), 0);
    assert_int_equal(operate(META_IMAGE_DELETE, 0), -ENOENT);
    assert_int_equal(command(&rig.state, META_IMAGE_DELETE, 0, "vm"), 0);
    assert_int_equal(command(&rig.state, META_IMAGE_CHANGE, rig.image, "vm"), 0);
    assert_false(is_refused(b, 7));
}

static void writers_from_before_the_upgrade_are_recorded(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LOCKOUT - 1, 0);
    write_from(a, &a->session, 7);
    apply(&rig.state, &(struct meta_command){.kind = META_LEVEL_RAISE,
                                             .level_raise = {.level = META_LEVEL_LAST}});
    run(SETTLE_MS);
    write_from(b, &b->session, 8);
    assert_true(is_refused(a, 7));
}

static void many_writers_lock_nobody_out_until_a_fence(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, META_IMAGE_MANY_WRITERS);
    write_from(a, &a->session, 7);
    write_from(b, &b->session, 8);
    assert_false(is_refused(b, 7));
    operate(META_IMAGE_FENCE, 0);
    assert_true(is_refused(b, 7) && is_refused(a, 8));
}

static int lease(uint64_t image_id, uint64_t client, uint32_t host, const char *name)
{
    struct meta_command c = {.kind = META_IMAGE_LEASE,
                             .image_lease = {.image = image_id,
                                             .client = client,
                                             .epoch = image(&rig.state, name).epoch,
                                             .host_ip = {0xfd},
                                             .name = name}};

    put_u32(c.image_lease.host_ip + 4, host);
    return apply(&rig.state, &c);
}

static void the_state_refuses_the_lease_to_a_locked_out_host(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    assert_int_equal(lease(rig.image, a->client->id, 1, "vm"), 0);
    assert_int_equal(lease(rig.image, b->client->id, 1, "vm"), 0);
    assert_int_equal(lease(rig.image, b->client->id, 2, "vm"), 0);
    assert_int_equal(lease(rig.image, b->client->id, 1, "vm"), -EACCES);
    assert_int_equal(operate(META_IMAGE_SET, META_IMAGE_MANY_WRITERS), 0);
    assert_int_equal(writer_rows(), 1);
}

static void writer_rows_are_bounded(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    for (uint32_t host = 1; host <= META_IMAGE_WRITERS_MAX + 10; host++)
        assert_int_equal(lease(rig.image, a->client->id, host, "vm"), 0);
    assert_int_equal(writer_rows(), META_IMAGE_WRITERS_MAX);
    for (uint32_t rows = 0; rows <= META_ORPHAN_WRITERS_MAX; rows += 16) {
        assert_int_equal(command(&rig.state, META_IMAGE_DELETE, 0, "vm"), 0);
        assert_int_equal(image_create(&rig.state, "vm"), 0);
        for (uint32_t host = 1; host <= 16; host++)
            lease(image(&rig.state, "vm").id, a->client->id, host, "vm");
    }
    assert_int_equal(writer_rows(), META_ORPHAN_WRITERS_MAX + 16);
}

static void the_names_of_earlier_deletions_are_forgotten_first(void **state)
{
    struct meta_command deletion = {
        .kind = META_IMAGE_DELETE, .image_delete = {.name = "brief"}, .time_ms = 1};

    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    leave(&a->session, SESSION_EXIT_NONE);
    for (uint32_t rows = 0; rows < META_ORPHAN_WRITERS_MAX; rows += 16) {
        assert_int_equal(image_create(&rig.state, "brief"), 0);
        for (uint32_t host = 1; host <= 16; host++)
            lease(image(&rig.state, "brief").id, a->client->id, host, "brief");
        assert_int_equal(apply(&rig.state, &deletion), 0);
    }
    deletion.image_delete.name = "vm";
    deletion.time_ms++;
    assert_int_equal(apply(&rig.state, &deletion), 0);
    assert_int_equal(image_create(&rig.state, "vm"), 0);
    assert_true(is_refused(a, 7));
}

static void attach_shared(uint32_t node)
{
    const struct meta_command attach = {
        .kind = META_IMAGE_ATTACH,
        .image_attach = {.name = "vm", .host_node = node, .others = META_OTHERS_KEEP}};

    assert_int_equal(apply(&rig.state, &attach), 0);
}

static void attaching_a_host_again_lets_it_in(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    attach_shared(1);
    attach_shared(2);
    open_writer(a);
    open_writer(b);
    end_session(&a->session);
    assert_int_equal(open_as(a, SESSION_VIA_MAP), -EACCES);
    attach_shared(1);
    open_writer(a);
    apply(&rig.state,
          &(struct meta_command){.kind = META_IMAGE_DETACH,
                                 .image_detach = {.name = "vm", .others = META_OTHERS_DETACH}});
    assert_int_equal(writer_rows(), 0);
}

static void an_import_locks_out_only_other_hosts(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    open_writer(a);
    end_session(&a->session);
    assert_int_equal(open_as(a, SESSION_VIA_TOOL), 0);
    const struct meta_command pen = {.kind = META_IMAGE_PEN,
                                     .image_pen = {.image = rig.image,
                                                   .epoch = image(&rig.state, "vm").epoch,
                                                   .client = a->client->id}};
    assert_int_equal(apply(&rig.state, &pen), 0);
    end_session(&a->session);
    open_writer(a);
    end_session(&a->session);
    assert_int_equal(try_import(b), 0);
    assert_int_equal(open_as(a, SESSION_VIA_MAP), -EACCES);
}

/* A mapping of release 0.5 sends these commands, and knows no writer rows. */
static void an_old_mapping_that_writes_after_a_takeover_is_replaced(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    attach_shared(1);
    const uint32_t number = (uint32_t)rig.state.result.id;
    const struct meta_command record = {.kind = META_SESSION_SET,
                                        .session_set = {.client = a->client->id,
                                                        .serial = 99,
                                                        .image = rig.image,
                                                        .attachment = number,
                                                        .node = 1,
                                                        .host_node = 1,
                                                        .via = SESSION_VIA_MAP,
                                                        .mode = SESSION_WRITING}};
    struct meta_command pen = {.kind = META_IMAGE_PEN,
                               .image_pen = {.image = rig.image,
                                             .epoch = image(&rig.state, "vm").epoch,
                                             .client = a->client->id,
                                             .attachment = number}};
    assert_int_equal(apply(&rig.state, &record), 0);
    assert_int_equal(apply(&rig.state, &pen), 0);
    attach_shared(2);
    open_writer(b);
    assert_false(client_was_replaced(a->client));
    pen.image_pen.epoch = image(&rig.state, "vm").epoch;
    assert_int_equal(apply(&rig.state, &pen), -EACCES);
    assert_int_equal(apply(&rig.state, &record), 0);
    run(SETTLE_MS);
    assert_true(client_was_replaced(a->client));
}

static void a_conversion_locks_nobody_out(void **state)
{
    (void)state;
    rig_open(META_LEVEL_LAST, 0);
    write_from(a, &a->session, 7);
    leave(&a->session, SESSION_EXIT_NONE);
    assert_int_equal(try_move(), 0);
    assert_int_equal(operate(META_IMAGE_FENCE, 0), 0);
    assert_false(is_refused(a, 7));
}

#define TEST(name) cmocka_unit_test_teardown(name, rig_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_open_image_is_neither_deleted_nor_moved),
        TEST(a_deletion_that_comes_first_fails_the_open),
        TEST(a_session_keeps_its_image_when_another_gets_the_name),
        TEST(an_open_without_quorum_is_recorded_later),
        TEST(a_fence_removes_only_the_records_of_the_dead),
        TEST(a_detach_ends_the_sessions_of_a_dead_host),
        TEST(io_and_reconnects_cost_few_commands),
        TEST(many_hosts_take_turns_to_be_recorded),
        TEST(a_host_has_an_image_until_its_last_session_ends),
        TEST(a_session_that_ends_before_the_answer_keeps_nothing),
        TEST(a_claim_lasts_until_cached_writes_are_done),
        TEST(a_lock_follows_its_host_to_a_new_address),
        TEST(a_program_that_returns_first_notices_nothing),
        TEST(another_host_replaces_an_expired_program),
        TEST(an_unlock_replaces_an_expired_program),
        TEST(an_import_replaces_an_expired_program),
        TEST(an_old_answer_to_a_claim_opens_nothing),
        TEST(time_without_a_leader_does_not_count),
        TEST(nothing_is_cached_before_the_record_is_dirty),
        TEST(refused_writes_keep_their_image_from_moving),
        TEST(a_dirty_record_stays_until_the_image_is_fenced),
        TEST(an_import_notices_a_writer_without_a_pen),
        TEST(a_reconnect_keeps_its_debt_until_the_limit_changes),
        TEST(no_unrecorded_writer_joins_an_import),
        TEST(writers_without_a_pen_survive_a_pause),
        TEST(records_are_rebuilt_after_the_log_was_lost),
        TEST(each_nvme_host_has_the_whole_limit),
        TEST(a_takeover_locks_the_previous_host_out),
        TEST(two_hosts_of_one_gateway_share_no_epoch),
        TEST(a_host_that_was_away_when_it_lost_the_image_stays_out),
        TEST(a_rollback_locks_the_writer_out),
        TEST(a_guest_migrates_there_and_back_without_an_operator),
        TEST(an_idle_guest_leaves_through_its_new_gateway),
        TEST(a_reader_ends_no_lockout_of_its_host),
        TEST(a_host_gets_no_other_image_of_the_same_name),
        TEST(a_host_that_leaves_during_a_deletion_keeps_no_name),
        TEST(readers_that_leave_together_keep_no_name),
        TEST(a_renamed_image_keeps_its_writer),
        TEST(writers_from_before_the_upgrade_are_recorded),
        TEST(many_writers_lock_nobody_out_until_a_fence),
        TEST(the_state_refuses_the_lease_to_a_locked_out_host),
        TEST(writer_rows_are_bounded),
        TEST(the_names_of_earlier_deletions_are_forgotten_first),
        TEST(attaching_a_host_again_lets_it_in),
        TEST(an_import_locks_out_only_other_hosts),
        TEST(an_old_mapping_that_writes_after_a_takeover_is_replaced),
        TEST(a_conversion_locks_nobody_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
