/* A node with two loops: each image has one of them, and all its connections go there. */

#include "tests/unit/gw/nbd_world.h"

enum { PLACES_FEW = 4 };

/* `front` listens and has the even images, `other` the odd ones. */
static struct {
    struct rig front, other;
    struct nbd_server *others[1];
    uint64_t image;       /* that "disk" is: its number, … */
    uint64_t image_there; /* … and what the other loop takes it for; 0: the same */
} world;

static int open_numbered(struct nbd_backend *b, const char *name, struct nbd_opened *out)
{
    const bool is_there = b == &world.other.backend && world.image_there != 0;

    out->image = is_there ? world.image_there : world.image;
    return rig_open(b, name, out);
}

static void world_init(uint64_t image, uint32_t places)
{
    struct sim_config config = {.seed = image};
    struct sim *sim = sim_create(&config);
    struct sim_host *host = sim_host_create(sim, 1);
    struct rig *front = &world.front, *other = &world.other;

    memset(&world, 0, sizeof(world));
    world.image = image;
    rig_init_server(front, sim, host);
    rig_init_server(other, sim, host);
    front->client_loop = sim_loop_create(sim_host_create(sim, 2));
    front->backend.open = other->backend.open = open_numbered;
    front->is_automatic = other->is_automatic = true;

    struct nbd_server_config config_other = {.loop = other->server_loop,
                                             .backend = &other->backend,
                                             .no_port = true,
                                             .connections_max = places,
                                             .sharers = 2};
    check(nbd_server_create(&config_other, &other->server, &other->addr) == 0);
    world.others[0] = other->server;
    struct nbd_server_config config_front = {.loop = front->server_loop,
                                             .backend = &front->backend,
                                             .others = world.others,
                                             .others_count = 1,
                                             .connections_max = places,
                                             .sharers = 2};
    sim_host_addr(host, 10809, &config_front.listen);
    check(nbd_server_create(&config_front, &front->server, &front->addr) == 0);
}

static void world_deinit(void)
{
    loop_halt(world.other.server_loop);
    loop_halt(world.front.server_loop);
    nbd_server_close(world.other.server);
    loop_destroy(world.other.server_loop);
    free(world.other.disk);
    rig_deinit(&world.front);
}

/* Connections that have the image open on a loop. */
static uint32_t clients_of(const struct rig *r)
{
    struct gw_client clients[PEERS];

    return nbd_server_clients(r->server, clients, PEERS);
}

static void write_and_read(struct peer *p, uint64_t offset)
{
    uint8_t data[4096];

    memset(data, 0xa5, sizeof(data));
    say_command(p, NBD_WRITE, 1, offset, sizeof(data));
    say(p, data, sizeof(data));
    run(p->rig, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 1);
    say_command(p, NBD_READ, 2, offset, sizeof(data));
    run(p->rig, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 2);
    assert_memory_equal(p->heard + p->heard_start, data, sizeof(data));
    p->heard_start += sizeof(data);
}

static void all_connections_of_an_image_go_to_its_loop(void **state)
{
    (void)state;
    world_init(7, 8);
    struct peer *first = peer_open(&world.front, 0), *second = peer_open(&world.front, 1);

    assert_int_equal(clients_of(&world.other), 2);
    assert_int_equal(clients_of(&world.front), 0);
    write_and_read(first, 0);
    write_and_read(second, 8192);
    assert_int_equal(world.other.disk[0], 0xa5);
    assert_int_equal(world.front.disk[0], 0);

    world.image = 8;
    write_and_read(peer_open(&world.front, 2), 0);
    assert_int_equal(clients_of(&world.front), 1);
    assert_int_equal(world.front.disk[0], 0xa5);
    world_deinit();
}

static void what_came_with_the_name_of_the_image_is_not_lost(void **state)
{
    (void)state;
    world_init(7, 8);
    struct peer *p = peer_connect(&world.front, 0);

    say_be(p, 3, 4);
    say_go(p, "disk");
    say_command(p, NBD_READ, 5, 0, 512); /* too early, but in order */
    run(&world.front, 100);
    p->heard_start += 18 + 32 + 20;
    assert_int_equal(hear_reply(p, NBD_OK), 5);
    assert_int_equal(heard(p), 512);
    world_deinit();
}

static void a_map_that_was_late_does_not_leave_a_connection_at_the_wrong_loop(void **state)
{
    (void)state;
    world_init(7, 8);
    world.image_there = 8; /* the name is another image's now */
    struct peer *p = peer_connect(&world.front, 0);

    say_be(p, 3, 4);
    say_go(p, "disk");
    run(&world.front, 5);
    world.image = 8; /* the front hears of it, too */
    run(&world.front, 100);
    assert_int_equal(heard(p), 18 + 32 + 20);
    assert_int_equal(clients_of(&world.front), 1);
    assert_int_equal(clients_of(&world.other), 0);
    world_deinit();
}

static void limits_on_connections_count_all_loops(void **state)
{
    (void)state;
    world_init(7, PLACES_FEW);
    struct peer *peers[PLACES_FEW];

    for (uint32_t i = 0; i < 3; i++) /* of one address: three quarters */
        write_and_read(peers[i] = peer_open(&world.front, i), 0);
    struct peer *late = peer_connect(&world.front, 4);
    say_be(late, 3, 4);
    say_go(late, "disk");
    run(&world.front, 3000);
    assert_true(late->is_closed);
    assert_int_equal(clients_of(&world.other), 3);
    assert_int_equal(rig_status(&world.front).connections, 3);

    peer_leave(peers[0]);
    run(&world.front, 500);
    assert_int_equal(rig_status(&world.front).connections, 2);
    write_and_read(peer_open(&world.front, 5), 0);
    world_deinit();
}

static void a_client_that_asks_nothing_makes_room_on_any_loop(void **state)
{
    (void)state;
    world_init(7, PLACES_FEW);
    struct peer *silent = peer_open(&world.front, 0);

    write_and_read(peer_open(&world.front, 1), 0);
    write_and_read(peer_open(&world.front, 2), 0);
    run(&world.front, 2000);
    struct peer *next = peer_open(&world.front, 3);
    run(&world.front, 100);
    assert_true(silent->is_closed);
    write_and_read(next, 0);
    assert_int_equal(clients_of(&world.other), 3);
    world_deinit();
}

static void rig_on_stopped(struct loop_msg *msg)
{
    container_of(msg, struct rig, stopped_msg)->is_stopped = true;
}

static void a_stop_answers_what_is_in_flight_on_every_loop(void **state)
{
    struct rig *front = &world.front, *other = &world.other;

    (void)state;
    world_init(7, 8);
    other->is_automatic = false;
    struct peer *p = peer_open(front, 0);
    say_command(p, NBD_READ, 9, 0, 512);
    run(front, 100);
    assert_int_equal(other->pending_count, 1);

    front->stopped_msg.run = rig_on_stopped;
    nbd_server_stop(front->server, front->server_loop, &front->stopped_msg);
    run(front, 100);
    assert_false(front->is_stopped);
    rig_answer(other, 0, 0);
    run(front, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 9);
    assert_true(front->is_stopped);
    assert_true(p->is_closed);
    world_deinit();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_connections_of_an_image_go_to_its_loop),
        cmocka_unit_test(what_came_with_the_name_of_the_image_is_not_lost),
        cmocka_unit_test(a_map_that_was_late_does_not_leave_a_connection_at_the_wrong_loop),
        cmocka_unit_test(limits_on_connections_count_all_loops),
        cmocka_unit_test(a_client_that_asks_nothing_makes_room_on_any_loop),
        cmocka_unit_test(a_stop_answers_what_is_in_flight_on_every_loop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
