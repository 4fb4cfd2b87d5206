/* An OSD serves a client host only within its scope. */

#include "tests/unit/osd/osd_world.h"

enum {
    HOST = HOST_CLIENT_BASE + 1,
    STRANGER,
    PARENT = IMAGE - 1,
    OWN_SNAPSHOT = 20,
    FOREIGN_SNAPSHOT
};

static struct map_host_key hosts[2];
static struct map_image images[2];
static struct map_snapshot snapshots[2];

static void begin(void)
{
    hosts[0] = (struct map_host_key){.id = HOST, .prefix = "vms/"};
    hosts[1] = (struct map_host_key){.id = STRANGER, .prefix = "other/"};
    images[0] =
        (struct map_image){.id = PARENT, .root = IMAGE, .name = "base", .size = 1 << 20, .pool = 1};
    images[1] =
        (struct map_image){.id = IMAGE, .root = IMAGE, .name = "vms/a", .size = 1 << 20, .pool = 1};
    snapshots[0] = (struct map_snapshot){.id = OWN_SNAPSHOT, .image = IMAGE, .root = IMAGE};
    snapshots[1] = (struct map_snapshot){.id = FOREIGN_SNAPSHOT, .image = PARENT, .root = IMAGE};
    world->map.hosts = hosts;
    world->map.images = images;
    world->map.snapshots = snapshots;
    world->map.hosts_count = world->map.images_count = world->map.snapshots_count = 2;
    world->map.image_last = FOREIGN_SNAPSHOT;
    world->client.host = HOST;
    activate();
    grant_leases();
}

/* The status of a request about a hole, which needs neither the store nor the other OSDs. */
static int ask(uint32_t host, uint16_t kind, struct wire_osd_extents q)
{
    struct request *r = request(kind, net_endpoint_make(NET_CLIENT, 1), world->pg.epoch);
    const bool is_io = kind == WIRE_OSD_READ || kind == WIRE_OSD_ZERO;

    q.io.len = STORE_BLOCK;
    q.count = q.stride = 1;
    wire_osd_extents_put(r->body, &q);
    r->req.body.len = is_io ? WIRE_OSD_IO_SIZE : WIRE_EXTENTS_SIZE;
    r->req.from_host = host;
    r->req.revision = world->client_revision;
    world_handle(&r->req);
    world_run(1);
    if (!r->answered && (q.io.flags & WIRE_OSD_FRESH) != 0)
        grant_leases();
    if (world->read != NULL)
        answer_read();
    if (!r->answered)
        answer_write(world->writes_count - 1);
    assert_true(r->answered);
    return r->status;
}

#define EXPECT(status, host, kind, ...) \
    assert_int_equal(ask(host, kind, (struct wire_osd_extents){__VA_ARGS__}), status)

static void every_kind_that_an_osd_serves_is_classified(void **state)
{
    (void)state;
    begin();
    for (uint16_t kind = 0; kind <= (uint16_t)(WIRE_OSD_CLIENT_LAST); kind++) {
        const bool is_served = ask(0, kind, (struct wire_osd_extents){0}) != -EOPNOTSUPP;
        if (is_served != osd_gate_is_classified(kind))
            fail_msg("the rules in osd/gate.c are out of date for kind %u", kind);
    }
}

static void no_kind_is_served_for_a_foreign_image(void **state)
{
    (void)state;
    begin();
    for (uint16_t kind = 0; kind < 100; kind++) {
        const bool names_image = kind <= WIRE_OSD_CLIENT_LAST && osd_gate_is_classified(kind) &&
                                 kind != WIRE_OSD_ROOM && kind != WIRE_OSD_USAGE &&
                                 kind != WIRE_OSD_MERGES;
        EXPECT(names_image ? -ENOENT : -EACCES, HOST, kind,
               .io.image = names_image ? PARENT : IMAGE);
    }
    assert_int_equal(world->writes_count, 0);
}

static void snapshots_and_bases_of_diffs_must_be_in_scope(void **state)
{
    (void)state;
    begin();
    EXPECT(0, HOST, WIRE_OSD_READ, .io = {.image = IMAGE});
    EXPECT(0, HOST, WIRE_OSD_READ, .io = {.image = IMAGE, .seq = OWN_SNAPSHOT});
    EXPECT(-ENOENT, HOST, WIRE_OSD_READ, .io = {.image = IMAGE, .seq = FOREIGN_SNAPSHOT});
    EXPECT(0, HOST, WIRE_OSD_EXTENTS, .io.image = IMAGE, .since = OWN_SNAPSHOT);
    EXPECT(-ENOENT, HOST, WIRE_OSD_EXTENTS, .io.image = IMAGE, .since = FOREIGN_SNAPSHOT);
    EXPECT(-ENOENT, HOST, WIRE_OSD_EXTENTS, .io = {.image = IMAGE, .seq = FOREIGN_SNAPSHOT});
}

static void a_write_needs_its_own_client_and_no_reserve(void **state)
{
    struct wire_osd_io io = {.image = IMAGE, .client = CLIENT, .seq = 1, .floor = 1};

    (void)state;
    begin();
    EXPECT(0, HOST, WIRE_OSD_ZERO, .io = io);
    io.flags = WIRE_OSD_RESERVE;
    EXPECT(-EINVAL, HOST, WIRE_OSD_ZERO, .io = io);
    io.flags = 0;
    hosts[0].read_only = true;
    hosts[1].prefix[0] = '\0';
    world_publish();
    EXPECT(-EPERM, STRANGER, WIRE_OSD_ZERO, .io = io);
    EXPECT(-EROFS, HOST, WIRE_OSD_ZERO, .io = io);
    EXPECT(0, HOST, WIRE_OSD_READ, .io.image = IMAGE);
    EXPECT(0, HOST, WIRE_OSD_READ, .io = {.image = IMAGE, .flags = WIRE_OSD_STORED_CRCS});
    EXPECT(0, HOST, WIRE_OSD_READ, .io = {.image = IMAGE, .flags = WIRE_OSD_FRESH});
}

static void a_pass_is_for_one_host_and_one_map(void **state)
{
    (void)state;
    begin();
    EXPECT(0, HOST, WIRE_OSD_READ, .io.image = IMAGE);
    assert_true(osd_gate_has_pass(&world->osd->gate, &world->map, &world->requests[0].req));
    EXPECT(-ENOENT, STRANGER, WIRE_OSD_READ, .io.image = IMAGE);
    world->map.hosts_count = 0;
    world_publish();
    EXPECT(-ENOENT, HOST, WIRE_OSD_READ, .io.image = IMAGE);
}

static void an_osd_with_an_older_map_refuses_nothing_for_good(void **state)
{
    (void)state;
    begin();
    world->client_revision = world->map.revision + 1;
    EXPECT(-EAGAIN, HOST, WIRE_OSD_READ, .io.image = PARENT);
    hosts[0].prefix[0] = '\0';
    world_publish();
    EXPECT(0, HOST, WIRE_OSD_READ, .io.image = PARENT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_kind_that_an_osd_serves_is_classified),
        TEST(no_kind_is_served_for_a_foreign_image),
        TEST(snapshots_and_bases_of_diffs_must_be_in_scope),
        TEST(a_write_needs_its_own_client_and_no_reserve),
        TEST(a_pass_is_for_one_host_and_one_map),
        TEST(an_osd_with_an_older_map_refuses_nothing_for_good),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
