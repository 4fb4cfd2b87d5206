/* The leader's duties: maps, reports and times go in, decisions come out. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "meta/leader/duties.h"
#include "meta/level.h"
#include "meta/missed.h"

enum { NODES = 10, PGS = 12, DOWN_MS = 2500, DEAD_MS = 30000 };

/* Nodes 1 to nodes_count with one OSD each, of the same number; node 1 leads and runs the duties.
 */
struct world {
    struct duties d;
    struct duties_out out;
    struct map map;
    struct map_node nodes[NODES];
    struct map_osd osds[NODES];
    struct map_pool pool;
    struct map_pg pgs[PGS];
    struct raft_core_status raft;
    uint64_t now;
    bool silent[NODES + 1];
};

static void world_open(struct world *w, uint32_t nodes)
{
    memset(w, 0, sizeof(*w));
    w->now = 1000 * NS_PER_S;
    for (uint32_t i = 0; i < NODES; i++) {
        w->nodes[i] = (struct map_node){.id = i + 1, .incarnation = 1};
        snprintf(w->nodes[i].location, sizeof(w->nodes[i].location), "host%u", i + 1);
        w->osds[i] = (struct map_osd){.id = i + 1,
                                      .node = i + 1,
                                      .incarnation = 1,
                                      .up = true,
                                      .size = 1 << 30,
                                      .weight = 100};
    }
    w->map = (struct map){.revision = 1,
                          .level = META_LEVEL_LAST,
                          .nodes_count = nodes,
                          .nodes = w->nodes,
                          .osds_count = nodes,
                          .osds = w->osds,
                          .pools = &w->pool,
                          .pgs = w->pgs,
                          .default_replicas = 3};
    w->raft.members_count = 1;
    w->raft.members[0] = (struct raft_core_member){.id = 1, .role = RAFT_CORE_VOTER};
    duties_init(&w->d, 1, DOWN_MS, DEAD_MS);
    duties_lead(&w->d, true);
}

static void world_close(struct world *w)
{
    duties_deinit(&w->d);
}

static void run(struct world *w)
{
    duties_run(&w->d, w->now, &w->map, &w->raft, &w->out);
}

static void beat(struct world *w)
{
    for (uint32_t id = 1; id <= w->map.nodes_count; id++) {
        struct meta_osd_state osd = {id, w->osds[id - 1].incarnation, false};
        if (!w->silent[id])
            duties_heartbeat(&w->d, w->now, &w->map, id, w->nodes[id - 1].incarnation, &osd, 1);
    }
}

/* Time as it passes: heartbeats and a run each 100 ms, until somebody is down. */
static uint64_t pass_ms(struct world *w, uint64_t ms)
{
    uint64_t end = w->now + ms * NS_PER_MS;

    while (w->now < end) {
        w->now += 100 * NS_PER_MS;
        beat(w);
        run(w);
        if (w->out.down_count > 0)
            break;
    }
    return ms - (end - w->now) / NS_PER_MS;
}

/* ---- Volumes ---- */

/* What the duties ask for is done, until they ask for nothing more. */
static uint32_t give_volumes(struct world *w)
{
    uint32_t given = 0;

    for (run(w); w->out.own.volume != 0; run(w)) {
        struct map_volume *v = &w->map.volumes[w->out.own.volume - 1];
        assert_int_equal(w->out.own.owner, v->owner);
        v->owner = w->out.own.node;
        w->map.revision++;
        given++;
        assert_true(given <= w->map.volumes_count);
    }
    return given;
}

static void count_owned(const struct world *w, uint32_t owned[NODES + 1])
{
    memset(owned, 0, (NODES + 1) * sizeof(*owned));
    for (uint32_t i = 0; i < w->map.volumes_count; i++)
        owned[w->map.volumes[i].owner]++;
}

static void volumes_are_spread_and_leave_a_node_that_is_silent_or_gone(void **unused)
{
    (void)unused;
    enum { VOLUMES = 12 };
    struct map_volume volumes[VOLUMES] = {0};
    uint32_t owned[NODES + 1];
    struct world w;
    world_open(&w, 4);
    for (uint32_t i = 0; i < VOLUMES; i++)
        volumes[i].id = i + 1;
    w.map.volumes = volumes;
    w.map.volumes_count = VOLUMES;
    run(&w);
    assert_int_equal(w.out.own.volume, 0); /* nobody has reported yet */
    beat(&w);
    assert_int_equal(give_volumes(&w), VOLUMES);
    count_owned(&w, owned);
    for (uint32_t id = 1; id <= 4; id++)
        assert_int_equal(owned[id], 3);

    w.silent[2] = true;
    pass_ms(&w, DOWN_MS - 200);
    assert_int_equal(w.out.own.volume, 0);
    pass_ms(&w, 400);
    assert_int_equal(give_volumes(&w), 3);
    count_owned(&w, owned);
    assert_int_equal(owned[2], 0);
    for (uint32_t id = 1; id <= 4; id++)
        assert_true(id == 2 || owned[id] == 4);

    for (uint32_t i = 0; i < 2; i++) {
        w.now += 20 * NS_PER_MS;
        duties_peer_lost(&w.d, w.now, 3, -ECONNREFUSED);
        if (i == 0)
            assert_int_equal(give_volumes(&w), 0);
    }
    assert_int_equal(give_volumes(&w), 4); /* at once: there is no process */
    count_owned(&w, owned);
    assert_int_equal(owned[1] + owned[4], VOLUMES);
    world_close(&w);
}

static void a_volume_goes_to_a_node_that_all_reach(void **unused)
{
    (void)unused;
    struct map_volume volume = {.id = 1, .owner = 2};
    struct world w;
    world_open(&w, 4);
    w.map.volumes = &volume;
    w.map.volumes_count = 1;
    beat(&w);
    assert_int_equal(give_volumes(&w), 0);
    duties_missed(&w.d, 2, (const uint32_t[]){1}, 1);
    pass_ms(&w, 9000);
    assert_int_equal(give_volumes(&w), 1);
    assert_int_equal(volume.owner, 3);
    duties_missed(&w.d, 3, (const uint32_t[]){4}, 1);
    pass_ms(&w, 9000);
    assert_int_equal(give_volumes(&w), 0); /* there is no better one */
    duties_missed(&w.d, 2, NULL, 0);
    pass_ms(&w, 6500);
    assert_int_equal(give_volumes(&w), 0); /* the other report may be about to expire too */
    pass_ms(&w, 2500);
    assert_int_equal(give_volumes(&w), 1);
    assert_int_equal(volume.owner, 1);
    world_close(&w);
}

static void single_timeouts_move_no_volume(void **unused)
{
    (void)unused;
    struct map_volume volume = {.id = 1, .owner = 2};
    struct world w;
    world_open(&w, 4);
    w.map.volumes = &volume;
    w.map.volumes_count = 1;
    beat(&w);
    for (uint32_t i = 0; i < 3; i++) {
        duties_missed(&w.d, 3, (const uint32_t[]){2}, 1);
        pass_ms(&w, 6500);
        assert_int_equal(give_volumes(&w), 0);
        duties_missed(&w.d, 3, NULL, 0);
        pass_ms(&w, 500);
    }
    world_close(&w);
}

/* Reports about it expire one by one, and the first node without one would get every volume. */
static void a_frozen_node_drives_no_volume_from_other_nodes(void **unused)
{
    (void)unused;
    struct map_volume volume = {.id = 1, .owner = 2};
    struct world w;
    world_open(&w, 4);
    w.map.volumes = &volume;
    w.map.volumes_count = 1;
    beat(&w);
    w.silent[4] = true;
    pass_ms(&w, DOWN_MS / 2);
    duties_missed(&w.d, 2, (const uint32_t[]){4}, 1);
    assert_int_equal(give_volumes(&w), 0);
    w.silent[4] = false;
    pass_ms(&w, 7000);
    assert_int_equal(give_volumes(&w), 0);
    pass_ms(&w, 4000);
    assert_int_equal(give_volumes(&w), 1); /* the link is really broken */
    world_close(&w);
}

/* ---- Who is down ---- */

static void an_osd_that_nobody_names_is_down_after_a_while_and_not_dead(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    assert_int_equal(pass_ms(&w, 10000), 10000);
    w.silent[2] = true;
    uint64_t took = pass_ms(&w, 10000);
    assert_true(took >= DOWN_MS && took <= DOWN_MS + 200);
    assert_int_equal(w.out.down_count, 1);
    assert_int_equal(w.out.down[0].osd, 2);
    assert_int_equal(w.out.down[0].incarnation, 1);
    assert_false(w.out.down[0].dead);
    assert_false(duties_node_is_alive(&w.d, 2, w.now));
    assert_true(duties_node_is_alive(&w.d, 3, w.now));
    world_close(&w);
}

static void the_paths_of_a_silent_node_are_vacated(void **unused)
{
    (void)unused;
    struct map_client clients[] = {{.id = 3, .node = 1}, {.id = 4, .node = 2}};
    struct map_attachment attachments[] = {{.path_client = 3}, {.path_client = 4}};
    struct world w;
    world_open(&w, 3);
    w.map.clients = clients;
    w.map.attachments = attachments;
    w.map.clients_count = w.map.attachments_count = 2;
    run(&w);
    assert_int_equal(w.out.silent_client, 0);
    w.silent[2] = true;
    pass_ms(&w, 10000);
    w.map.revision++;
    run(&w);
    assert_int_equal(w.out.silent_client, 4);
    world_close(&w);
}

/* What they have sent may still lie in its kernel. */
static void clients_end_with_their_process(void **unused)
{
    (void)unused;
    struct map_client clients[] = {
        {.id = 3, .node = 1}, {.id = 4, .node = 2}, {.id = 5, .node = 2}, {.id = 6, .node = 0}};
    struct world w;
    world_open(&w, 3);
    w.map.clients = clients;
    w.map.clients_count = COUNT_OF(clients);
    w.map.client_last = 6;
    pass_ms(&w, 300);
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    assert_int_equal(w.out.client, 0);
    w.now += 20 * NS_PER_MS;
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    assert_int_equal(w.out.client, 4);
    w.osds[1].up = false;
    w.osds[1].dead_incarnation = 1;
    clients[1].fenced = true;
    run(&w);
    assert_int_equal(w.out.client, 5);
    clients[2] =
        (struct map_client){.id = 7, .node = 2}; /* its next life, or it lives: it has another */
    w.map.client_last = 7;
    run(&w);
    assert_int_equal(w.out.client, 0);

    duties_report(&w.d, 1, 1, true); /* of one OSD, by whoever wanted to reach it */
    run(&w);
    assert_int_equal(w.out.client, 3);
    world_close(&w);
}

static void a_leader_that_was_paused_blames_nobody(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    w.now += 60 * NS_PER_S;
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    assert_int_equal(pass_ms(&w, 5000), 5000);
    world_close(&w);
}

static void a_new_reign_gives_everybody_a_full_period(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    w.silent[2] = true;
    pass_ms(&w, 2000);
    duties_lead(&w.d, false);
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    duties_lead(&w.d, true);
    uint64_t took = pass_ms(&w, 10000);
    assert_true(took >= DOWN_MS && took <= DOWN_MS + 200);
    world_close(&w);
}

/* ---- Feature levels ---- */

/* The first image has a new attempt each second. Maps may lie where earlier ones lay. */
static void snapshots_of_one_image_hide_no_late_attempt_of_another(void **unused)
{
    struct map_image images[3] = {{.id = 1}, {.id = 2}, {.id = 3}};
    struct world w;

    (void)unused;
    world_open(&w, 3);
    w.map.images = images;
    w.map.images_count = 3;
    pass_ms(&w, 1000);
    images[1].pending = 5;
    images[2].pending = 4;
    for (uint32_t second = 0; second < 7; second++) {
        assert_true(second > 4 || w.out.late_attempt == 0);
        images[0].pending = 10 + second;
        pass_ms(&w, 1000);
    }
    assert_int_equal(w.out.late_attempt, 4);
    images[2].pending = 0;
    pass_ms(&w, 1100);
    assert_int_equal(w.out.late_attempt, 5); /* it is as old */
    images[1].pending = 0;
    pass_ms(&w, 1100);
    assert_int_equal(w.out.late_attempt, 0);
    world_close(&w);
}

static void the_level_rises_when_all_nodes_know_the_next(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST + 1;
    w.map.level = META_LEVEL_OLDEST;
    w.nodes[2].incarnation = 0; /* it has never started */
    duties_level(&w.d, 2, META_LEVEL_OLDEST);
    pass_ms(&w, 1000);
    assert_int_equal(w.out.level, 0);
    duties_level(&w.d, 2, META_LEVEL_LAST);
    pass_ms(&w, 1000);
    assert_int_equal(w.out.level, META_LEVEL_LAST);
    w.map.level = META_LEVEL_LAST;
    pass_ms(&w, 1000);
    assert_int_equal(w.out.level, 0);
    world_close(&w);
}

static void a_node_that_is_down_delays_the_next_level_for_an_hour(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST;
    w.map.level = META_LEVEL_OLDEST;
    duties_level(&w.d, 3, META_LEVEL_LAST);
    w.silent[2] = true;
    w.osds[1].up = false;
    w.osds[1].dead_incarnation = 1;
    pass_ms(&w, (DUTIES_LEVEL_S - 10) * 1000);
    assert_int_equal(w.out.level, 0);
    pass_ms(&w, 20 * 1000);
    assert_int_equal(w.out.level, META_LEVEL_LAST);
    world_close(&w);
}

static void a_new_life_of_an_osd_gets_a_full_period(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    w.silent[2] = true;
    pass_ms(&w, 2300);
    w.osds[1].incarnation = 2;
    uint64_t took = pass_ms(&w, 10000);
    assert_true(took >= DOWN_MS && took <= DOWN_MS + 200);
    assert_int_equal(w.out.down[0].incarnation, 2);
    world_close(&w);
}

/* Its command may come long before its next heartbeat: else it goes up and down as fast as the log grows. */
static void an_osd_that_says_it_is_back_gets_a_full_period(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    w.silent[2] = true;
    pass_ms(&w, 10000);
    w.osds[1].up = false;
    run(&w);
    w.osds[1].up = true;
    assert_in_range(pass_ms(&w, 10000), DOWN_MS, DOWN_MS + 200);
    world_close(&w);
}

static void the_heartbeat_of_an_older_start_counts_for_nothing(void **unused)
{
    (void)unused;
    struct world w;
    struct meta_osd_state osd = {2, 1, false};
    world_open(&w, 3);
    pass_ms(&w, 1000);
    w.nodes[1].incarnation = 2;
    w.silent[2] = true;
    for (uint32_t i = 0; i < 40 && w.out.down_count == 0; i++) {
        duties_heartbeat(&w.d, w.now, &w.map, 2, 1, &osd, 1);
        pass_ms(&w, 100);
    }
    assert_int_equal(w.out.down_count, 1);
    world_close(&w);
}

/* Refused now and again `ms` later. */
static void refuse_twice(struct world *w, uint64_t ms)
{
    duties_peer_lost(&w->d, w->now, 2, -ECONNREFUSED);
    run(w);
    w->now += ms * NS_PER_MS;
    duties_peer_lost(&w->d, w->now, 2, -ECONNREFUSED);
    run(w);
}

static void a_node_that_refuses_twice_has_no_process(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    refuse_twice(&w, 20);
    assert_int_equal(w.out.down_count, 1);
    assert_int_equal(w.out.down[0].osd, 2);
    assert_true(w.out.down[0].dead);
    world_close(&w);
}

static void where_firewalls_refuse_who_refuses_may_live(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.refusals_ignored = true;
    duties_lead(&w.d, true);
    pass_ms(&w, 1000);
    refuse_twice(&w, 20);
    duties_report(&w.d, 3, 1, true);
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    w.silent[2] = true;
    pass_ms(&w, 10000);
    assert_int_equal(w.out.down_count, 1);
    assert_false(w.out.down[0].dead);
    world_close(&w);
}

static void an_echo_of_a_refusal_is_no_second_one(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    refuse_twice(&w, 5);
    assert_int_equal(w.out.down_count, 0);
    w.now += 20 * NS_PER_MS;
    run(&w);
    assert_true(w.out.kick); /* it asks to be told again */
    world_close(&w);
}

static void what_answered_in_between_is_alive(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    duties_peer_up(&w.d, 2);
    w.now += 50 * NS_PER_MS;
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    duties_peer_up(&w.d, 2);
    w.now += 50 * NS_PER_MS;
    duties_peer_lost(&w.d, w.now, 2, -EPIPE); /* lost is not refused */
    w.now += 50 * NS_PER_MS;
    duties_peer_lost(&w.d, w.now, 2, -EPIPE);
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    world_close(&w);
}

static void a_refusal_is_about_the_life_that_was_registered_then(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    w.osds[1].incarnation = 2; /* it has started again, elsewhere perhaps */
    w.now += 50 * NS_PER_MS;
    duties_peer_lost(&w.d, w.now, 2, -ECONNREFUSED);
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    world_close(&w);
}

static void a_refusal_that_somebody_reports_counts_at_once_for_that_life(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    pass_ms(&w, 1000);
    duties_report(&w.d, 3, 1, false); /* only lost */
    duties_report(&w.d, 99999, 1, true);
    w.osds[1].incarnation = 2;
    duties_report(&w.d, 2, 1, true); /* of the life before */
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    duties_report(&w.d, 2, 2, true);
    run(&w);
    assert_int_equal(w.out.down_count, 1);
    assert_true(w.out.down[0].dead);
    w.osds[1].up = false;
    w.osds[1].dead_incarnation = 2; /* the command had its effect */
    run(&w);
    assert_int_equal(w.out.down_count, 0);
    world_close(&w);
}

/* ---- Primaries, rows ---- */

/* PGs on the OSDs 1, 2 and 3, whole; the target wants OSD k % 3 + 1 first. */
static void add_pgs(struct world *w)
{
    w->pool = (struct map_pool){.id = 1, .replicas = 3, .min_size = 2, .pg_count = PGS};
    w->map.pools_count = 1;
    w->map.pgs_count = PGS;
    for (uint32_t k = 0; k < PGS; k++) {
        uint32_t first = k % 3;
        w->pgs[k] =
            (struct map_pg){.id = 1ull << 32 | k,
                            .epoch = 1,
                            .primary = first + 1,
                            .activated = 1,
                            .active = true,
                            .set_count = 3,
                            .set = {1, 2, 3},
                            .target_count = 3,
                            .target = {first + 1, (first + 1) % 3 + 1, (first + 2) % 3 + 1}};
    }
}

static void add_uneven_volumes(struct world *w, struct map_volume volumes[2])
{
    static struct map_image image = {.id = 1, .pool = 1};

    add_pgs(w);
    for (uint32_t i = 0; i < 2; i++)
        volumes[i] = (struct map_volume){.id = i + 1, .image = 1, .owner = 1};
    w->map.volumes = volumes;
    w->map.volumes_count = 2;
    w->map.images = &image;
    w->map.images_count = 1;
}

static void a_link_that_keeps_breaking_does_not_make_a_volume_flap(void **unused)
{
    (void)unused;
    struct map_volume volumes[2];
    uint32_t moves = 0;
    struct world w;
    world_open(&w, 3);
    add_uneven_volumes(&w, volumes);
    for (uint32_t ms = 0; ms < 3600 * 1000; ms += 100) {
        duties_missed(&w.d, 2, (const uint32_t[]){3}, ms % 60000 >= 45000);
        pass_ms(&w, 100);
        if (w.out.own.volume == 0)
            continue;
        volumes[w.out.own.volume - 1].owner = w.out.own.node;
        moves++;
    }
    assert_int_equal(moves, 4); /* to each end of the link, and back */
    world_close(&w);
}

static void owners_even_out_only_while_all_pgs_are_complete_and_no_link_is_broken(void **unused)
{
    (void)unused;
    struct map_volume volumes[2];
    struct world w;
    world_open(&w, 3);
    add_uneven_volumes(&w, volumes);
    for (uint32_t ms = 0; w.out.own.volume == 0; ms += 100) {
        w.pgs[0].active = ms >= 40000;
        duties_missed(&w.d, 2, (const uint32_t[]){3}, ms >= 39000 && ms < 80000);
        pass_ms(&w, 100);
        assert_true(ms < 111000 && (w.out.own.volume == 0 || ms > 109000));
    }
    assert_int_equal(w.out.own.node, 2);
    world_close(&w);
}

static void primaries_go_home_slowly_and_only_when_all_is_whole(void **unused)
{
    (void)unused;
    struct world w;
    uint32_t switches = 0;
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].primary = 1; /* the others were away */
    w.pgs[0].active = false;
    pass_ms(&w, 20000);
    assert_int_equal(w.out.changes_count, 0);

    w.pgs[0].active = true;
    for (uint32_t i = 0; i < 300; i++) {
        pass_ms(&w, 100);
        assert_true(w.out.changes_count <= DUTIES_SWITCHES);
        for (uint32_t k = 0; k < w.out.changes_count; k++) {
            const struct meta_pg_change *c = &w.out.changes[k];
            struct map_pg *g = &w.pgs[(uint32_t)c->pg];
            assert_int_equal(c->kind, META_PG_SWITCH);
            assert_int_equal(c->epoch, g->epoch);
            assert_int_equal(c->set[0], g->target[0]);
            g->primary = c->set[0];
            g->epoch++;
            switches++;
        }
    }
    assert_true(switches >= 7 && switches <= 8); /* four of each, give or take one */
    world_close(&w);
}

/* Carry out what the leader asks for; the number of switches in `ms`. */
static uint32_t switch_primaries(struct world *w, uint64_t ms)
{
    uint32_t switches = 0;

    for (uint64_t i = 0; i < ms / 100; i++) {
        pass_ms(w, 100);
        for (uint32_t k = 0; k < w->out.changes_count; k++) {
            const struct meta_pg_change *c = &w->out.changes[k];
            struct map_pg *g = (struct map_pg *)&w->map.pgs[(uint32_t)c->pg];
            assert_int_equal(c->kind, META_PG_SWITCH);
            assert_true(c->set[0] == g->set[0] || c->set[0] == g->set[1] || c->set[0] == g->set[2]);
            g->primary = c->set[0];
            g->epoch++;
            switches++;
        }
    }
    return switches;
}

static void primaries_go_to_the_lead_also_while_another_host_is_away(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    snprintf(w.pool.lead, sizeof(w.pool.lead), "host2");
    for (uint32_t k = 0; k < PGS; k++) {
        w.pgs[k].primary = 1;
        w.pgs[k].set_count = 2; /* without OSD 3 */
    }
    assert_int_equal(switch_primaries(&w, 3000), PGS);
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].set_count = 3;
    assert_int_equal(switch_primaries(&w, 30000), 0); /* though the others lead too few */
    for (uint32_t k = 0; k < PGS; k++)
        assert_int_equal(w.pgs[k].primary, 2);
    world_close(&w);
}

static void a_pg_that_cannot_serve_is_not_handed_to_the_lead(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    snprintf(w.pool.lead, sizeof(w.pool.lead), "host2");
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].primary = 2;
    w.pgs[0].primary = 1;
    w.pgs[0].set[2] = 99; /* a member that is not up */
    assert_int_equal(switch_primaries(&w, 3000), 0);

    w.pgs[0].set_count = 2;
    w.pgs[0].stale[0].osd = 2;
    w.pgs[0].stale_count = 1;
    assert_int_equal(switch_primaries(&w, 3000), 0);
    w.pgs[0].stale_count = 0;
    assert_int_equal(switch_primaries(&w, 3000), 1);
    world_close(&w);
}

/* A slow primary hands over, and its successor needs ten seconds to find it slow too. */
static void a_lead_that_has_handed_over_does_not_get_its_pgs_back_at_once(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    snprintf(w.pool.lead, sizeof(w.pool.lead), "host2");
    switch_primaries(&w, 15000);
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].primary = 1;
    assert_int_equal(switch_primaries(&w, 25000), 0);
    assert_int_equal(switch_primaries(&w, 10000), PGS);
    world_close(&w);
}

static void primaries_stay_until_ten_seconds_after_the_last_change(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].primary = 1;
    pass_ms(&w, 9000);
    w.osds[2].incarnation = 2; /* it has started again */
    w.map.revision++;
    assert_int_equal(switch_primaries(&w, 9500), 0);
    w.pgs[3].set_count = 2; /* a copy is missing: for as long as that lasts */
    w.map.revision++;
    assert_int_equal(switch_primaries(&w, 30000), 0);
    w.pgs[3].set_count = 3;
    w.map.revision++;
    assert_int_equal(switch_primaries(&w, 9500), 0);
    assert_int_equal(switch_primaries(&w, 30000), 8);
    assert_int_equal(switch_primaries(&w, 30000), 0);
    world_close(&w);
}

/* After a start of all nodes. */
static void an_osd_that_leads_far_too_many_hands_them_over_at_once(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t k = 0; k < PGS; k++) {
        w.pgs[k].primary = 1;
        w.pgs[k].target[0] = k < 2 ? 1 : 2 + k % 2;
        w.pgs[k].target[1] = k < 2 ? 2 : 3 - k % 2;
        w.pgs[k].target[2] = k < 2 ? 3 : 1;
    }
    w.pgs[3].set_count = 2;
    assert_int_equal(switch_primaries(&w, 5000), 0);
    w.pgs[3].set_count = 3;
    w.map.revision++;
    assert_int_equal(switch_primaries(&w, 900), 0);
    assert_int_equal(switch_primaries(&w, 400), PGS - 2);
    assert_int_equal(switch_primaries(&w, 30000), 0);
    world_close(&w);
}

static void what_was_begun_in_haste_is_ended_so(void **unused)
{
    (void)unused;
    struct map_pg pgs[2 * DUTIES_CHANGES_MAX + 1];
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t k = 0; k < COUNT_OF(pgs); k++) {
        pgs[k] = w.pgs[k % 3];
        pgs[k].id = 1ull << 32 | k;
        pgs[k].primary = 1;
    }
    w.map.pgs = pgs;
    w.map.pgs_count = w.pool.pg_count = COUNT_OF(pgs);
    assert_int_equal(switch_primaries(&w, 4000), COUNT_OF(pgs) / 3 * 2);
    for (uint32_t k = 0; k < 30; k += 3) /* a little uneven: there is time for that */
        pgs[k].primary = 2;
    assert_int_equal(switch_primaries(&w, 5000), 0);
    world_close(&w);
}

/* Nobody who leads too few is the first choice of a PG of somebody who leads too many. */
static void primaries_become_even_by_detours_too(void **unused)
{
    (void)unused;
    struct world w;
    uint32_t led[4] = {0};
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].primary = k % 3 == 1 ? 1 : k % 3 == 2 ? 2 : k < 6 ? 1 : 2;
    assert_true(switch_primaries(&w, 60000) <= PGS);
    for (uint32_t k = 0; k < PGS; k++)
        led[w.pgs[k].primary]++;
    for (uint32_t id = 1; id <= 3; id++)
        assert_int_equal(led[id], 4);
    world_close(&w);
}

static void a_switch_that_makes_nothing_more_even_is_not_made(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    w.pgs[0].primary = 2; /* 0 and 1 have each other's */
    w.pgs[1].primary = 1;
    for (uint32_t i = 0; i < 100; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.changes_count, 0);
    }
    world_close(&w);
}

/* Nodes a and b do not reach each other; b has not noticed, or says so too. */
static void cut(struct world *w, uint32_t a, uint32_t b, bool both)
{
    duties_missed(&w->d, a, &b, 1);
    duties_missed(&w->d, b, &a, both);
}

static void who_reaches_more_nodes_leads(void **unused)
{
    (void)unused;
    for (uint32_t both = 0; both < 2; both++) {
        struct world w;
        world_open(&w, 3);
        add_pgs(&w);
        pass_ms(&w, 2000);
        cut(&w, 2, 3, both);
        assert_int_equal(switch_primaries(&w, 1000), 8);
        for (uint32_t k = 0; k < PGS; k++)
            assert_int_equal(w.pgs[k].primary, 1);
        assert_int_equal(switch_primaries(&w, 60000), 0); /* for as long as it lasts */
        duties_missed(&w.d, 2, NULL, 0);
        duties_missed(&w.d, 3, NULL, 0);
        assert_int_equal(switch_primaries(&w, 29000), 0);
        assert_int_equal(switch_primaries(&w, 30000), 8);
        world_close(&w);
    }
}

/* It has lost writes, and the one before is to take it out of S: it needs a moment for that. */
static void a_pg_that_is_given_back_stays_there_for_a_while(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    pass_ms(&w, 2000);
    cut(&w, 2, 3, true);
    assert_int_equal(switch_primaries(&w, 500), 8);
    w.pgs[1].primary = 2;
    w.pgs[1].active = false;
    w.pgs[1].epoch++;
    assert_int_equal(switch_primaries(&w, 1000), 0);
    assert_int_equal(switch_primaries(&w, 2000), 1);
    world_close(&w);
}

static void of_two_sides_the_larger_one_is_served(void **unused)
{
    (void)unused;
    struct world w;
    const uint32_t others[] = {2, 3};
    world_open(&w, 4);
    add_pgs(&w); /* on 1, 2 and 3; 4 reaches all */
    pass_ms(&w, 2000);
    duties_missed(&w.d, 1, others, 2);
    assert_int_equal(switch_primaries(&w, 1000), 4);
    for (uint32_t k = 0; k < PGS; k++)
        assert_int_not_equal(w.pgs[k].primary, 1);
    world_close(&w);
}

static void who_is_silent_to_the_leader_too_is_no_side(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    pass_ms(&w, 2000);
    w.silent[3] = true;
    w.osds[2].up = false;
    pass_ms(&w, 3000);
    cut(&w, 2, 3, false);
    assert_int_equal(switch_primaries(&w, 1000), 0);
    world_close(&w);
}

static void a_voter_that_reaches_who_does_not_reach_us_shall_lead(void **unused)
{
    (void)unused;
    struct world w;
    const uint32_t three = 3;
    uint32_t offers = 0;
    world_open(&w, 4);
    w.raft.members_count = 3;
    for (uint32_t i = 0; i < 3; i++)
        w.raft.members[i] = (struct raft_core_member){.id = i + 1, .role = RAFT_CORE_VOTER};
    pass_ms(&w, 6000);
    duties_strays(&w.d, 2, &three, 1); /* it went to 2 first, and reaches us as well */
    pass_ms(&w, 1000);
    assert_int_equal(w.out.hand_to, 0);

    w.silent[3] = true;
    w.osds[2].up = false;
    for (uint32_t i = 0; i < 120; i++) {
        pass_ms(&w, 100);
        offers += w.out.hand_to == 2;
    }
    assert_in_range(offers, 1, 3); /* it may refuse, and is asked again */

    duties_missed(&w.d, 2, (const uint32_t[]){4}, 1); /* it would lose as many as it gains */
    duties_strays(&w.d, 4, &three, 1);                /* no voter */
    for (uint32_t i = 0; i < 120; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.hand_to, 0);
    }
    world_close(&w);
}

static void rows_of_who_will_not_come_back_are_forgotten(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    w.pgs[5].stale_count = 2;
    w.pgs[5].stale[0] = (struct map_stale){4, 77};  /* up, and nobody wants it there */
    w.pgs[5].stale[1] = (struct map_stale){99, 78}; /* no such OSD */
    w.pgs[6].active = false;
    w.pgs[6].stale_count = 1;
    w.pgs[6].stale[0] = (struct map_stale){4, 77};
    pass_ms(&w, 600);
    assert_int_equal(w.out.changes_count, 2);
    assert_int_equal(w.out.changes[0].kind, META_PG_FORGET_STALE);
    assert_int_equal(w.out.changes[0].pg, 1ull << 32 | 5);
    assert_int_equal(w.out.changes[0].set[0], 4);
    assert_int_equal(w.out.changes[1].set[0], 99);
    world_close(&w);
}

static void who_has_left_is_remembered_until_its_place_is_taken(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    w.pgs[3].set_count = 2;
    w.pgs[3].stale_count = 1;
    w.pgs[3].stale[0] = (struct map_stale){4, 77};
    pass_ms(&w, 600);
    assert_int_equal(w.out.changes_count, 0);
    w.pgs[3].target_count = 2; /* nobody is there to take it */
    w.map.revision++;
    pass_ms(&w, 600);
    assert_int_equal(w.out.changes_count, 1);
    world_close(&w);
}

/* ---- Members ---- */

/* Do what is asked, as Raft would; the number of steps. At each the group must be one that no
 * single death stops which would not have stopped it before. */
static uint32_t obey(struct world *w)
{
    struct raft_core_status *r = &w->raft;

    for (uint32_t steps = 0; steps < 50; steps++) {
        const struct members_step *step = &w->out.member;
        uint32_t at = 0;
        pass_ms(w, 100);
        while (at < r->members_count && r->members[at].id != step->id)
            at++;
        if (step->change == MEMBERS_NONE)
            return steps;
        assert_int_not_equal(step->id, w->d.self);
        if (step->change == MEMBERS_REMOVE) {
            assert_true(at < r->members_count);
            r->members[at] = r->members[--r->members_count];
            continue;
        }
        /* If only it got that entry, it would neither stand for election nor vote for another. */
        assert_false(at < r->members_count && r->members[at].role == RAFT_CORE_VOTER);
        if (at == r->members_count)
            r->members_count++;
        assert_true(r->members_count <= RAFT_SERVERS_MAX);
        r->members[at] = (struct raft_core_member){.id = step->id, .role = step->role};
    }
    fail_msg("the members never settle");
    return 0;
}

static uint32_t count_as(const struct world *w, enum raft_core_role role)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < w->raft.members_count; i++)
        count += w->raft.members[i].role == role;
    return count;
}

static bool is_member_as(const struct world *w, uint32_t id, enum raft_core_role role)
{
    for (uint32_t i = 0; i < w->raft.members_count; i++) {
        if (w->raft.members[i].id == id)
            return w->raft.members[i].role == role;
    }
    return false;
}

static void kill(struct world *w, uint32_t node)
{
    w->silent[node] = true;
    w->osds[node - 1].up = false;
}

static void revive(struct world *w, uint32_t node)
{
    w->silent[node] = false;
    w->nodes[node - 1].incarnation++;
    w->osds[node - 1].incarnation++;
    w->osds[node - 1].up = true;
}

static void set_nodes(struct world *w, uint32_t nodes)
{
    w->map.nodes_count = w->map.osds_count = nodes;
}

static void voters_are_one_three_or_five_and_two_stand_by(void **unused)
{
    (void)unused;
    static const uint32_t voters[9] = {0, 1, 1, 3, 3, 5, 5, 5, 5};
    static const uint32_t standbys[9] = {0, 0, 1, 0, 1, 0, 1, 2, 2};
    struct world w;
    world_open(&w, 1);

    for (uint32_t nodes = 1; nodes <= 8; nodes++) {
        set_nodes(&w, nodes);
        obey(&w);
        assert_int_equal(count_as(&w, RAFT_CORE_VOTER), voters[nodes]);
        assert_int_equal(count_as(&w, RAFT_CORE_STANDBY), standbys[nodes]);
    }
    world_close(&w);
}

static void nodes_that_never_started_are_no_members_and_make_no_size(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 5);
    w.nodes[3].incarnation = w.nodes[4].incarnation = 0; /* 4 and 5 are numbers only */
    w.silent[4] = w.silent[5] = true;
    pass_ms(&w, 500);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_int_equal(w.raft.members_count, 3);
    world_close(&w);
}

static void a_voter_that_is_silent_for_long_is_replaced(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    uint32_t lost = w.raft.members[1].id;
    assert_int_equal(w.raft.members[1].role, RAFT_CORE_VOTER);

    kill(&w, lost);
    for (uint32_t i = 0; i < DEAD_MS / 100 - 10; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.member.change, MEMBERS_NONE);
    }
    pass_ms(&w, 3000);
    assert_int_equal(w.out.member.change, MEMBERS_REMOVE); /* the dead one goes first */
    assert_int_equal(w.out.member.id, lost);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_false(is_member_as(&w, lost, RAFT_CORE_VOTER));

    revive(&w, lost); /* it stands by, and that is all */
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, lost, RAFT_CORE_STANDBY));
    world_close(&w);
}

/* One of three voters died for good, and another node took its name's place. */
static void a_dead_voter_stays_only_until_there_is_another_node(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    obey(&w);
    kill(&w, 3);
    pass_ms(&w, 3000);
    pass_ms(&w, 60000);
    assert_int_equal(obey(&w), 0); /* one alone would be less safe than two of three */
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);

    w.nodes[4].incarnation = 0; /* a fifth that never started is nobody */
    w.silent[5] = true;
    set_nodes(&w, 5);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, 4, RAFT_CORE_VOTER));
    assert_int_equal(w.raft.members_count, 3);
    world_close(&w);
}

static void five_voters_become_three_when_a_node_is_gone_and_five_again(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 5);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 5);
    kill(&w, 5);
    pass_ms(&w, 3000);
    pass_ms(&w, DEAD_MS);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_int_equal(count_as(&w, RAFT_CORE_STANDBY), 1);
    revive(&w, 5);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 5);
    world_close(&w);
}

static void a_new_leader_demotes_nobody_before_it_knows_who_is_there(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 5);
    obey(&w);
    for (uint32_t id = 2; id <= 5; id++)
        w.silent[id] = true;
    duties_lead(&w.d, true);
    for (uint32_t i = 0; i < 20; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.member.change, MEMBERS_NONE);
    }
    world_close(&w);
}

/* The leader died between the two halves of a replacement: two voters are left. */
static void who_leaves_has_no_vote_and_hands_the_lead_over(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 5);
    obey(&w);
    pass_ms(&w, DEAD_MS + 1000); /* until the leader knows who is there */
    w.nodes[1].leaving = true;
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3); /* of four nodes */
    assert_false(is_member_as(&w, 2, RAFT_CORE_VOTER));
    assert_false(is_member_as(&w, 2, RAFT_CORE_STANDBY));
    assert_int_equal(w.out.hand_to, 0);

    w.nodes[0].leaving = true; /* the leader */
    pass_ms(&w, 100);
    assert_true(w.out.hand_to > 2);
    assert_true(is_member_as(&w, w.out.hand_to, RAFT_CORE_VOTER));
    obey(&w);
    assert_true(is_member_as(&w, 1, RAFT_CORE_VOTER)); /* until another leads */
    world_close(&w);
}

/* The node's row is gone: numbers of the others stay. */
static void take_row(struct world *w, uint32_t place)
{
    uint32_t after = --w->map.nodes_count - place;

    memmove(&w->nodes[place], &w->nodes[place + 1], after * sizeof(w->nodes[0]));
}

/* Of two that live and one that is silent, the one that is gone is still counted. */
static void a_vote_that_the_group_needs_stays(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    obey(&w);
    w.silent[2] = true;
    take_row(&w, 2); /* node 3 */
    pass_ms(&w, 3000);
    obey(&w);
    assert_true(is_member_as(&w, 3, RAFT_CORE_VOTER));
    w.silent[2] = false;
    pass_ms(&w, 100);
    obey(&w);
    assert_false(is_member_as(&w, 3, RAFT_CORE_VOTER));
    world_close(&w);
}

/* Each number of nodes, and the first or the last of them is drained: who votes then? */
static void who_is_drained_votes_while_there_are_not_three_others(void **unused)
{
    (void)unused;
    static const uint32_t voters[7] = {0, 1, 1, 3, 3, 3, 5};

    for (uint32_t nodes = 1; nodes <= 6; nodes++) {
        struct world w;
        world_open(&w, nodes);
        obey(&w);
        pass_ms(&w, DEAD_MS + 1000);
        w.nodes[nodes - 1].leaving = true;
        obey(&w);
        assert_int_equal(count_as(&w, RAFT_CORE_VOTER), voters[nodes]);
        assert_int_equal(is_member_as(&w, nodes, RAFT_CORE_VOTER), nodes == 1 || nodes == 3);
        assert_false(is_member_as(&w, nodes, RAFT_CORE_STANDBY));
        world_close(&w);
    }
}

static void a_drained_voter_goes_when_another_node_comes_or_its_row_is_gone(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    set_nodes(&w, 3);
    obey(&w);
    pass_ms(&w, DEAD_MS + 1000);
    w.nodes[1].leaving = true;
    assert_int_equal(obey(&w), 0);
    set_nodes(&w, 4);
    pass_ms(&w, 100);
    assert_int_equal(w.out.member.change, MEMBERS_ASSIGN); /* the new one comes first */
    assert_int_equal(w.out.member.id, 4);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_false(is_member_as(&w, 2, RAFT_CORE_VOTER));

    kill(&w, 4); /* rather one that is drained than one that is dead */
    pass_ms(&w, 3000);
    pass_ms(&w, DEAD_MS);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, 2, RAFT_CORE_VOTER));
    assert_false(is_member_as(&w, 4, RAFT_CORE_VOTER));

    take_row(&w, 1); /* node 2 is removed: it goes from the group, and two are left */
    obey(&w);
    assert_false(is_member_as(&w, 2, RAFT_CORE_VOTER));
    assert_true(is_member_as(&w, 1, RAFT_CORE_VOTER));
    world_close(&w);
}

/* Of three voters, and of one. A voter that misses a node would give the lead back. */
static void a_leader_that_is_drained_hands_over_to_who_stays(void **unused)
{
    (void)unused;

    for (uint32_t nodes = 2; nodes <= 3; nodes++) {
        struct world w;
        world_open(&w, nodes);
        obey(&w);
        pass_ms(&w, DEAD_MS + 1000);
        w.nodes[0].leaving = true;
        w.nodes[1].leaving = nodes == 3;
        uint32_t heir = 0;
        for (uint32_t i = 0; i < 100; i++) {
            obey(&w);
            heir = w.out.hand_to != 0 ? w.out.hand_to : heir;
        }
        assert_int_equal(heir, nodes); /* 2 of two; 3 of three, as 2 is drained too */
        assert_true(is_member_as(&w, heir, RAFT_CORE_VOTER));
        assert_true(is_member_as(&w, 1, RAFT_CORE_VOTER));
        if (nodes == 3) {
            duties_missed(&w.d, 3, (const uint32_t[]){2}, 1);
            for (uint32_t i = 0; i < 100; i++) {
                pass_ms(&w, 100);
                assert_int_equal(w.out.hand_to, 0);
            }
        }
        world_close(&w);
    }
}

static void an_even_number_of_voters_is_made_odd(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.raft.members_count = 2;
    w.raft.members[1] = (struct raft_core_member){.id = 2, .role = RAFT_CORE_VOTER};
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);

    w.raft.members_count = 2;
    w.raft.members[1] = (struct raft_core_member){.id = 2, .role = RAFT_CORE_VOTER};
    kill(&w, 3); /* and the third dies before it is promoted */
    pass_ms(&w, 3000);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 2); /* it may come back at once */
    pass_ms(&w, DEAD_MS);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 1);
    assert_int_equal(count_as(&w, RAFT_CORE_STANDBY), 1);
    world_close(&w);
}

static void voters_are_spread_over_locations(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    for (uint32_t i = 1; i < 3; i++) /* 2 and 3 are where 1 is */
        memcpy(w.nodes[i].location, w.nodes[0].location, sizeof(w.nodes[i].location));
    pass_ms(&w, 100);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, 4, RAFT_CORE_VOTER));

    set_nodes(&w, 5); /* five voters would have their majority in one place */
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, 4, RAFT_CORE_VOTER));
    assert_true(is_member_as(&w, 5, RAFT_CORE_VOTER));
    world_close(&w);
}

static void a_voter_moves_to_a_location_that_has_none(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    memcpy(w.nodes[2].location, w.nodes[1].location, sizeof(w.nodes[2].location));
    obey(&w);
    pass_ms(&w, 2 * DEAD_MS);
    set_nodes(&w, 4);
    pass_ms(&w, 100);
    assert_int_equal(w.out.member.change, MEMBERS_ASSIGN); /* the new one comes first */
    assert_int_equal(w.out.member.id, 4);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    assert_true(is_member_as(&w, 4, RAFT_CORE_VOTER));
    assert_int_equal(count_as(&w, RAFT_CORE_STANDBY), 1);
    world_close(&w);
}

/* `racks` has a letter for each node. With `has_paths`, each is at RACK/NUMBER. */
static void set_racks(struct world *w, const char *racks, bool has_paths)
{
    for (uint32_t i = 0; racks[i] != '\0'; i++)
        snprintf(w->nodes[i].location, sizeof(w->nodes[i].location), has_paths ? "%c/%u" : "%c",
                 racks[i], i);
}

static uint32_t most_voters_in_a_rack(const struct world *w)
{
    uint32_t voters[UINT8_MAX + 1] = {0}, most = 0;

    for (uint32_t i = 0; i < w->map.nodes_count; i++) {
        uint32_t *here = &voters[(uint8_t)w->nodes[i].location[0]];
        *here += is_member_as(w, i + 1, RAFT_CORE_VOTER);
        most = *here > most ? *here : most;
    }
    return most;
}

static void no_rack_gets_a_majority_of_the_voters(void **unused)
{
    static const struct {
        const char *racks;
        uint32_t voters, most;
    } cases[] = {{"aaabbcc", 5, 2}, {"aaaaabbbc", 5, 2}, {"aaabc", 3, 1},  {"abbbbbbc", 3, 1},
                 {"aaabcd", 5, 2},  {"aaaaabcde", 5, 1}, {"aaaabb", 5, 3}, {"aaaaa", 5, 5}};

    (void)unused;
    for (size_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        struct world w;
        world_open(&w, 1);
        set_racks(&w, cases[i / 2].racks, i % 2 != 0);
        for (uint32_t nodes = 1; nodes <= strlen(cases[i / 2].racks); nodes++) {
            set_nodes(&w, nodes);
            obey(&w);
        }
        assert_int_equal(count_as(&w, RAFT_CORE_VOTER), cases[i / 2].voters);
        assert_int_equal(most_voters_in_a_rack(&w), cases[i / 2].most);
        world_close(&w);
    }
}

/* Four votes have to move, but the group has only two places to spare. */
static void crowded_voters_of_an_existing_cluster_are_spread(void **unused)
{
    struct world w;

    (void)unused;
    world_open(&w, 9);
    set_racks(&w, "aaaaabcde", true);
    w.raft.members_count = 5;
    for (uint32_t i = 0; i < 5; i++)
        w.raft.members[i] = (struct raft_core_member){.id = i + 1, .role = RAFT_CORE_VOTER};
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 5);
    assert_int_equal(most_voters_in_a_rack(&w), 1);
    world_close(&w);
}

static void voters_settle_in_every_layout_of_three_racks(void **unused)
{
    enum { COUNT = 7, LAYOUTS = 729 /* the leader is in rack a */ };

    (void)unused;
    for (uint32_t layout = 0; layout < LAYOUTS; layout++) {
        char racks[COUNT + 1] = "a";
        struct world w;
        for (uint32_t i = 1, rest = layout; i < COUNT; i++, rest /= 3)
            racks[i] = (char)('a' + rest % 3);
        world_open(&w, COUNT);
        obey(&w);
        set_racks(&w, racks, layout % 2 != 0);
        obey(&w);
        if (strchr(racks, 'b') != NULL && strchr(racks, 'c') != NULL)
            assert_true(2 * most_voters_in_a_rack(&w) < count_as(&w, RAFT_CORE_VOTER));
        assert_int_equal(obey(&w), 0);
        world_close(&w);
    }
}

static void no_voter_is_demoted_while_a_wanted_one_is_silent(void **unused)
{
    struct world w;

    (void)unused;
    world_open(&w, 5);
    obey(&w);
    pass_ms(&w, 2 * DEAD_MS);
    kill(&w, 4);
    kill(&w, 5);
    pass_ms(&w, 5000);
    set_racks(&w, "aaabc", false);
    assert_int_equal(obey(&w), 0);
    revive(&w, 4);
    revive(&w, 5);
    obey(&w);
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 3);
    world_close(&w);
}

static void votes_do_not_follow_a_rack_that_comes_and_goes(void **unused)
{
    struct world w;

    (void)unused;
    world_open(&w, 6);
    set_racks(&w, "aaabbc", false);
    obey(&w);
    for (uint32_t round = 0; round < 8; round++) {
        kill(&w, 6);
        pass_ms(&w, DEAD_MS + 1000);
        obey(&w);
        assert_false(is_member_as(&w, 6, RAFT_CORE_VOTER));
        revive(&w, 6);
        pass_ms(&w, DEAD_MS);
        obey(&w);
        assert_int_equal(is_member_as(&w, 6, RAFT_CORE_VOTER), round == 0);
    }
    pass_ms(&w, 32 * DEAD_MS);
    obey(&w);
    assert_int_equal(most_voters_in_a_rack(&w), 2);
    world_close(&w);
}

static void who_did_not_catch_up_lets_another_become_a_voter(void **unused)
{
    struct members_node nodes[4];
    struct members_step step;

    (void)unused;
    for (uint32_t i = 0; i < 4; i++)
        nodes[i] = (struct members_node){.id = i + 1,
                                         .location = "",
                                         .alive = true,
                                         .member = i < 3,
                                         .role = i < 2 ? RAFT_CORE_VOTER : RAFT_CORE_STANDBY};
    members_next(nodes, 4, 1, true, &step);
    assert_int_equal(step.id, 3);
    nodes[2].is_slow = true;
    members_next(nodes, 4, 1, true, &step);
    assert_int_equal(step.id, 4);
    assert_int_equal(step.role, RAFT_CORE_VOTER);
}

static void a_spare_that_was_left_makes_room_for_a_standby(void **unused)
{
    struct members_node nodes[8];
    struct members_step step;

    (void)unused;
    for (uint32_t i = 0; i < 8; i++)
        nodes[i] = (struct members_node){.id = i + 1,
                                         .location = "",
                                         .alive = i != 6,
                                         .member = i < 7,
                                         .role = i < 5    ? RAFT_CORE_VOTER
                                                 : i == 5 ? RAFT_CORE_STANDBY
                                                          : RAFT_CORE_SPARE};
    members_next(nodes, 8, 1, true, &step);
    assert_int_equal(step.change, MEMBERS_REMOVE);
    assert_int_equal(step.id, 7);
}

static void a_full_group_makes_room_for_a_voter(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 8);
    for (uint32_t i = 1; i < 7; i++) /* all but 8 are at one place */
        memcpy(w.nodes[i].location, w.nodes[0].location, sizeof(w.nodes[i].location));
    kill(&w, 8);
    obey(&w);
    assert_int_equal(w.raft.members_count, RAFT_SERVERS_MAX);
    pass_ms(&w, 2 * DEAD_MS);
    revive(&w, 8);
    obey(&w);
    assert_true(is_member_as(&w, 8, RAFT_CORE_VOTER));
    assert_int_equal(count_as(&w, RAFT_CORE_VOTER), 5);
    assert_int_equal(count_as(&w, RAFT_CORE_STANDBY), 2);
    world_close(&w);
}

/* ---- Never started ---- */

/* ---- Feature level ---- */

/* What the leader asks for when each node has said what its program knows. */
static uint32_t level_of(struct world *w, uint32_t second, uint32_t third)
{
    beat(w);
    duties_level(&w->d, 2, second);
    duties_level(&w->d, 3, third);
    run(w);
    return w->out.level;
}

static void the_level_rises_when_every_node_knows_the_next(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST;
    w.map.level = META_LEVEL_OLDEST;
    run(&w);
    assert_int_equal(w.out.level, 0); /* nobody has said anything yet */
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_OLDEST), 0);
    assert_int_equal(level_of(&w, META_LEVEL_LAST + 1, META_LEVEL_LAST), META_LEVEL_LAST);
    w.map.level = META_LEVEL_LAST;
    assert_int_equal(level_of(&w, META_LEVEL_LAST + 1, META_LEVEL_LAST), 0);
    world_close(&w);
}

static void a_node_that_has_started_again_says_anew_what_it_knows(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST;
    w.map.level = META_LEVEL_OLDEST;
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_LAST), META_LEVEL_LAST);
    w.nodes[1].incarnation++; /* it is registered, and no heartbeat has come so far */
    run(&w);
    assert_int_equal(w.out.level, 0);
    assert_int_equal(level_of(&w, META_LEVEL_OLDEST, META_LEVEL_LAST), 0);
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_LAST), META_LEVEL_LAST);
    world_close(&w);
}

static void a_node_that_may_come_back_with_its_old_program_is_waited_for(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST;
    w.map.level = META_LEVEL_OLDEST;
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_LAST), META_LEVEL_LAST);

    w.silent[2] = true;
    refuse_twice(&w, 20); /* its process is gone, though it spoke a moment ago */
    assert_int_equal(w.out.level, 0);
    w.osds[1].up = false;
    w.osds[1].dead_incarnation = 1;
    pass_ms(&w, 1000 * (DUTIES_LEVEL_S - 1));
    assert_int_equal(w.out.level, 0);
    pass_ms(&w, 2000);
    assert_int_equal(w.out.level, META_LEVEL_LAST);
    world_close(&w);
}

/* It may have gone back to its old program meanwhile, and not be heard. */
static void what_a_node_said_before_the_last_one_was_upgraded_does_not_count(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    w.d.level = META_LEVEL_LAST;
    w.map.level = META_LEVEL_OLDEST;
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_OLDEST), 0);
    w.silent[2] = true;
    pass_ms(&w, 500);
    assert_int_equal(level_of(&w, META_LEVEL_LAST, META_LEVEL_LAST), 0);
    w.silent[2] = false;
    pass_ms(&w, 100);
    assert_int_equal(w.out.level, META_LEVEL_LAST);
    world_close(&w);
}

static void an_osd_that_never_started_is_no_target(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    w.osds[3] = (struct map_osd){.id = 4, .node = 4, .weight = 100};
    for (uint32_t i = 0; i < 100; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.targets_count, 0);
        assert_int_equal(w.out.down_count, 0);
    }
    world_close(&w);
}

/* Targets that placement asks for in the next two seconds. */
static uint32_t targets_soon(struct world *w)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < 20 && count == 0; i++) {
        pass_ms(w, 100);
        count = w->out.targets_count;
    }
    return count;
}

static void a_replaced_disk_sends_nothing_to_a_host_that_is_down(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 5);
    add_pgs(&w);
    memcpy(w.nodes[4].location, w.nodes[2].location, sizeof(w.nodes[4].location));
    w.osds[2].held_back = MAP_OSD_OUT; /* osd.5 replaces it */
    w.osds[3].up = false;
    assert_int_equal(targets_soon(&w), PGS);
    for (uint32_t k = 0; k < PGS; k++) {
        const struct meta_pg_target *t = &w.out.targets[k];
        assert_true(t->osds[0] == 5 || t->osds[1] == 5 || t->osds[2] == 5);
        memcpy(w.pgs[k].target, t->osds, sizeof(w.pgs[k].target));
    }
    assert_int_equal(targets_soon(&w), 0);

    for (uint32_t k = 0; k < PGS; k++)
        w.pgs[k].set[2] = 5;
    assert_int_equal(targets_soon(&w), PGS / 4); /* osd.4 gets its share after all */
    world_close(&w);
}

/* Another node leads: the one that is tested, which has only watched until now. */
static void change_leader(struct world *w)
{
    duties_lead(&w->d, false);
    for (uint32_t i = 0; i < 10; i++) {
        w->now += 100 * NS_PER_MS;
        duties_watch(&w->d, w->now, &w->map);
    }
    duties_lead(&w->d, true);
}

static void take_down(struct world *w, uint32_t osd)
{
    w->silent[osd] = true;
    w->osds[osd - 1].up = false;
    w->map.revision++;
}

static void take_targets(struct world *w)
{
    const uint32_t count = targets_soon(w);

    for (const struct meta_pg_target *t = w->out.targets; t < w->out.targets + count; t++) {
        memcpy(w->pgs[(uint32_t)t->pg].target, t->osds, sizeof(w->pgs[0].target));
        w->pgs[(uint32_t)t->pg].target_count = t->count;
    }
    w->map.revision++;
}

/* Over nine of ten OSDs, and all is copied. */
static void spread_pgs(struct world *w)
{
    world_open(w, NODES);
    add_pgs(w);
    w->osds[NODES - 1].held_back = MAP_OSD_OUT;
    take_targets(w);
    for (uint32_t i = 0; i < PGS; i++) {
        memcpy(w->pgs[i].set, w->pgs[i].target, sizeof(w->pgs[i].set));
        w->pgs[i].primary = w->pgs[i].set[0];
    }
}

/* That would have to be made; who has a row has most of it. */
static uint32_t count_copies_wanted(const struct world *w)
{
    uint32_t count = 0;

    for (const struct map_pg *g = w->pgs; g < w->pgs + PGS; g++) {
        for (uint8_t i = 0; i < g->target_count; i++)
            count += !map_pg_has(g, g->target[i]) && map_pg_stale(g, g->target[i]) == NULL;
    }
    return count;
}

static void what_was_not_copied_yet_stays_if_the_reason_to_move_is_gone(void **unused)
{
    (void)unused;
    struct world w;
    spread_pgs(&w);
    for (uint32_t i = 0; i < NODES; i++) { /* the last one comes, and goes */
        for (uint32_t turn = 0; turn < 2; turn++) {
            w.osds[i].held_back = w.osds[i].held_back == 0 ? MAP_OSD_OUT : 0;
            take_targets(&w);
            assert_int_equal(count_copies_wanted(&w) > 0, turn == 0);
        }
    }
    world_close(&w);
}

static void who_was_given_up_and_returns_gets_what_it_still_has(void **unused)
{
    (void)unused;
    struct world w;
    spread_pgs(&w);
    for (struct map_pg *g = w.pgs; g < w.pgs + PGS; g++) {
        if (g->set[1] != 5 && g->set[2] != 5)
            continue;
        g->set[1] = g->set[1] == 5 ? g->set[2] : g->set[1];
        g->set_count = 2;
        g->stale[g->stale_count++] = (struct map_stale){5, 1};
    }
    w.osds[4].held_back = MAP_OSD_OUT;
    take_targets(&w);
    assert_true(count_copies_wanted(&w) > 0);
    w.osds[4].held_back = 0;
    take_targets(&w);
    assert_int_equal(count_copies_wanted(&w), 0);
    world_close(&w);
}

static void with_fewer_copies_those_stay_that_are_there(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 3);
    add_pgs(&w);
    for (uint32_t i = 0; i < PGS; i++) { /* each lacks the one that it wants first */
        memcpy(w.pgs[i].set, w.pgs[i].target + 1, 2 * sizeof(uint32_t));
        w.pgs[i].set_count = 2;
        w.pgs[i].primary = w.pgs[i].set[0];
    }
    w.pool.replicas = 2;
    take_targets(&w);
    assert_int_equal(w.pgs[0].target_count, 2);
    assert_int_equal(count_copies_wanted(&w), 0);
    world_close(&w);
}

/* OSD 2 has returned to a 2+1 PG, which holds a write that only OSD 3 can decide. */
static void a_drained_disk_stays_a_target_while_a_held_write_needs_it(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    struct map_pg *g = &w.pgs[0];
    w.pool.data_shards = g->set_count = 2;
    g->holders_count = 3;
    memcpy(g->holders, g->set, 3 * sizeof(g->holders[0]));
    struct missed_record record = {.id = missed_id(g->id, 2), .pg = g->id, .osd = 2, .objects = 1};
    record.hold = (struct missed_hold){.epoch = 1, .witnesses = 1 << 0 | 1 << 2};
    w.map.missed = &record;
    w.map.missed_count = 1;
    w.map.revision++;
    w.nodes[2].leaving = true;
    take_targets(&w);
    assert_true(map_pg_is_target(g, 3));
    assert_false(map_pg_is_target(&w.pgs[1], 3));

    record.hold.witnesses = 0;
    w.map.revision++;
    take_targets(&w);
    assert_false(map_pg_is_target(g, 3));
    world_close(&w);
}

static void a_change_of_the_leader_moves_no_copy(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    w.osds[3].held_back = MAP_OSD_OUT;
    assert_int_equal(targets_soon(&w), 0);
    take_down(&w, 3); /* it may be back soon */
    w.osds[3].held_back = 0;
    uint32_t moved = targets_soon(&w);
    for (uint32_t i = 0; i < moved; i++) {
        const struct meta_pg_target *t = &w.out.targets[i];
        struct map_pg *g = &w.pgs[(uint32_t)t->pg];
        memcpy(g->target, t->osds, sizeof(g->target));
    }
    w.map.revision++;
    for (uint32_t changes = 0; changes < 5; changes++) {
        change_leader(&w);
        assert_int_equal(targets_soon(&w), 0);
    }

    w.osds[2].given_up = true; /* its copies are on the others */
    for (uint32_t i = 0; i < PGS; i++)
        memcpy(w.pgs[i].target, (uint32_t[]){1 + i % 2, 2 - i % 2, 4}, 3 * sizeof(uint32_t));
    w.map.revision++;
    for (uint32_t changes = 0; changes < 5; changes++) {
        change_leader(&w);
        targets_soon(&w);
        for (uint32_t i = 0; i < w.out.targets_count; i++) {
            for (uint32_t k = 0; k < 3; k++)
                assert_int_not_equal(w.out.targets[i].osds[k], 3);
        }
    }
    world_close(&w);
}

/* A node that heard of nothing for long sees only that it is down, as it was then. */
static void who_was_up_in_between_is_not_down_since_before(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    duties_lead(&w.d, false);
    take_down(&w, 3);
    for (uint32_t i = 0; i < 6100; i++) {
        w.now += 100 * NS_PER_MS;
        duties_watch(&w.d, w.now, &w.map);
    }
    w.osds[2].incarnation++;
    change_leader(&w);
    for (uint32_t i = 0; i < 100; i++) {
        pass_ms(&w, 100);
        assert_int_equal(w.out.given_up_count, 0);
    }
    world_close(&w);
}

static void who_is_down_is_given_up_in_time_whoever_leads(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    pass_ms(&w, 1000);
    take_down(&w, 3);
    const uint64_t since = w.now;
    for (uint32_t minute = 1; minute < 10; minute++) {
        while (w.now < since + minute * 60 * NS_PER_S) {
            pass_ms(&w, 100);
            assert_int_equal(w.out.given_up_count, 0);
        }
        change_leader(&w);
    }
    while (w.out.given_up_count == 0 && w.now < since + 700 * NS_PER_S)
        pass_ms(&w, 100);
    assert_int_equal(w.out.given_up_count, 1);
    assert_int_equal(w.out.given_up[0].osd, 3);
    assert_in_range(w.now - since, 600 * NS_PER_S, 602 * NS_PER_S);
    world_close(&w);
}

static void a_large_disk_has_more_time_while_it_starts(void **unused)
{
    (void)unused;
    const struct meta_osd_state starting = {.osd = 3};
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    pass_ms(&w, 1000);
    w.osds[2].size = 1000ull << 30;
    take_down(&w, 3);
    const uint64_t since = w.now;
    while (w.out.given_up_count == 0 && w.now < since + 800 * NS_PER_S) {
        duties_heartbeat(&w.d, w.now, &w.map, 3, w.nodes[2].incarnation, &starting, 1);
        pass_ms(&w, 100);
    }
    assert_in_range(w.now - since, 720 * NS_PER_S, 722 * NS_PER_S);
    world_close(&w);
}

static void time_in_which_all_slept_does_not_count(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    pass_ms(&w, 1000);
    take_down(&w, 3);
    pass_ms(&w, 1000);
    w.now += 3600 * NS_PER_S;
    pass_ms(&w, 590 * 1000);
    assert_int_equal(w.out.given_up_count, 0);
    world_close(&w);
}

static void data_moves_to_disks_that_the_pool_takes(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    for (uint32_t i = 0; i < 3; i++)
        strcpy(w.osds[i].class, "ssd"); /* the PGs are there */
    strcpy(w.osds[3].class, "hdd");
    strcpy(w.pool.class, "ssd");
    assert_int_equal(targets_soon(&w), 0);

    strcpy(w.pool.class, "nvme"); /* nobody has it: all stays where it is */
    assert_int_equal(targets_soon(&w), 0);

    for (uint32_t i = 1; i < 4; i++)
        strcpy(w.osds[i].class, "nvme");
    assert_int_equal(targets_soon(&w), PGS);
    for (uint32_t i = 0; i < PGS; i++) {
        assert_int_equal(w.out.targets[i].count, 3);
        for (uint32_t k = 0; k < 3; k++)
            assert_int_not_equal(w.out.targets[i].osds[k], 1);
    }
    world_close(&w);
}

/* One copy each, on ten disks. */
static void a_doubling_begins_by_itself_when_all_is_there_and_nothing_moves(void **unused)
{
    (void)unused;
    static struct map_pg pgs[64];
    struct world w;
    world_open(&w, 10);
    w.pool = (struct map_pool){.id = 1, .replicas = 1, .min_size = 1, .pg_count = COUNT_OF(pgs)};
    w.map.pools_count = 1;
    w.map.pgs = pgs;
    w.map.pgs_count = COUNT_OF(pgs);
    for (uint32_t i = 0; i < COUNT_OF(pgs); i++) {
        const uint32_t osd = i % 10 + 1;
        pgs[i] = (struct map_pg){.id = 1ull << 32 | i,
                                 .epoch = 1,
                                 .primary = osd,
                                 .active = true,
                                 .set_count = 1,
                                 .set = {osd},
                                 .target_count = 1,
                                 .target = {osd}};
    }
    pgs[5].target[0] = 7; /* it moves, for long */
    pass_ms(&w, 60000);
    assert_int_equal(w.out.split_pool, 0);

    pgs[5].target[0] = pgs[5].set[0];
    pass_ms(&w, 9000);
    assert_int_equal(w.out.split_pool, 0);
    uint32_t asked = 0;
    for (uint32_t i = 0; i < 20; i++) {
        pass_ms(&w, 100);
        asked += w.out.split_pool == 1 && w.out.split_count == COUNT_OF(pgs);
    }
    assert_in_range(asked, 1, 20);

    pgs[9].active = false;
    pass_ms(&w, 60000);
    assert_int_equal(w.out.split_pool, 0);
    world_close(&w);
}

/* The doubling waits for that PG, and the next placement for the end of the doubling. */
static void a_pg_that_is_split_off_gets_the_targets_planned_for_its_parent(void **unused)
{
    (void)unused;
    enum { BEFORE = PGS / 2 };
    struct world w;
    world_open(&w, 4);
    add_pgs(&w);
    w.pool.pg_count = w.pool.pg_first = w.map.pgs_count = BEFORE;
    w.pool.pg_turn = PGS;
    w.osds[3].failed = true;
    w.pgs[0].target[2] = 4; /* it was moving there */
    assert_int_equal(targets_soon(&w), 1);
    const struct meta_pg_target planned = w.out.targets[0];

    /* The split is applied ahead of the new targets. */
    w.pgs[BEFORE] = w.pgs[0];
    w.pgs[BEFORE].id += BEFORE;
    w.pool.pg_count = ++w.map.pgs_count;
    memcpy(w.pgs[0].target, planned.osds, sizeof(planned.osds));
    w.map.revision++;
    assert_int_equal(targets_soon(&w), 1);
    assert_int_equal(w.out.targets[0].pg, w.pgs[BEFORE].id);
    assert_int_equal(w.out.targets[0].count, planned.count);
    assert_memory_equal(w.out.targets[0].osds, planned.osds, sizeof(planned.osds));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(volumes_are_spread_and_leave_a_node_that_is_silent_or_gone),
        cmocka_unit_test(a_volume_goes_to_a_node_that_all_reach),
        cmocka_unit_test(single_timeouts_move_no_volume),
        cmocka_unit_test(a_frozen_node_drives_no_volume_from_other_nodes),
        cmocka_unit_test(an_osd_that_nobody_names_is_down_after_a_while_and_not_dead),
        cmocka_unit_test(clients_end_with_their_process),
        cmocka_unit_test(the_paths_of_a_silent_node_are_vacated),
        cmocka_unit_test(a_leader_that_was_paused_blames_nobody),
        cmocka_unit_test(a_new_reign_gives_everybody_a_full_period),
        cmocka_unit_test(the_level_rises_when_all_nodes_know_the_next),
        cmocka_unit_test(a_node_that_is_down_delays_the_next_level_for_an_hour),
        cmocka_unit_test(a_new_life_of_an_osd_gets_a_full_period),
        cmocka_unit_test(an_osd_that_says_it_is_back_gets_a_full_period),
        cmocka_unit_test(the_heartbeat_of_an_older_start_counts_for_nothing),
        cmocka_unit_test(a_node_that_refuses_twice_has_no_process),
        cmocka_unit_test(where_firewalls_refuse_who_refuses_may_live),
        cmocka_unit_test(an_echo_of_a_refusal_is_no_second_one),
        cmocka_unit_test(what_answered_in_between_is_alive),
        cmocka_unit_test(a_refusal_is_about_the_life_that_was_registered_then),
        cmocka_unit_test(a_refusal_that_somebody_reports_counts_at_once_for_that_life),
        cmocka_unit_test(primaries_go_to_the_lead_also_while_another_host_is_away),
        cmocka_unit_test(a_pg_that_cannot_serve_is_not_handed_to_the_lead),
        cmocka_unit_test(a_lead_that_has_handed_over_does_not_get_its_pgs_back_at_once),
        cmocka_unit_test(primaries_go_home_slowly_and_only_when_all_is_whole),
        cmocka_unit_test(primaries_stay_until_ten_seconds_after_the_last_change),
        cmocka_unit_test(an_osd_that_leads_far_too_many_hands_them_over_at_once),
        cmocka_unit_test(what_was_begun_in_haste_is_ended_so),
        cmocka_unit_test(primaries_become_even_by_detours_too),
        cmocka_unit_test(a_switch_that_makes_nothing_more_even_is_not_made),
        cmocka_unit_test(a_link_that_keeps_breaking_does_not_make_a_volume_flap),
        cmocka_unit_test(owners_even_out_only_while_all_pgs_are_complete_and_no_link_is_broken),
        cmocka_unit_test(who_reaches_more_nodes_leads),
        cmocka_unit_test(a_pg_that_is_given_back_stays_there_for_a_while),
        cmocka_unit_test(of_two_sides_the_larger_one_is_served),
        cmocka_unit_test(who_is_silent_to_the_leader_too_is_no_side),
        cmocka_unit_test(a_voter_that_reaches_who_does_not_reach_us_shall_lead),
        cmocka_unit_test(rows_of_who_will_not_come_back_are_forgotten),
        cmocka_unit_test(who_has_left_is_remembered_until_its_place_is_taken),
        cmocka_unit_test(voters_are_one_three_or_five_and_two_stand_by),
        cmocka_unit_test(nodes_that_never_started_are_no_members_and_make_no_size),
        cmocka_unit_test(a_voter_that_is_silent_for_long_is_replaced),
        cmocka_unit_test(a_dead_voter_stays_only_until_there_is_another_node),
        cmocka_unit_test(five_voters_become_three_when_a_node_is_gone_and_five_again),
        cmocka_unit_test(a_new_leader_demotes_nobody_before_it_knows_who_is_there),
        cmocka_unit_test(who_leaves_has_no_vote_and_hands_the_lead_over),
        cmocka_unit_test(a_vote_that_the_group_needs_stays),
        cmocka_unit_test(who_is_drained_votes_while_there_are_not_three_others),
        cmocka_unit_test(a_drained_voter_goes_when_another_node_comes_or_its_row_is_gone),
        cmocka_unit_test(a_leader_that_is_drained_hands_over_to_who_stays),
        cmocka_unit_test(an_even_number_of_voters_is_made_odd),
        cmocka_unit_test(voters_are_spread_over_locations),
        cmocka_unit_test(a_voter_moves_to_a_location_that_has_none),
        cmocka_unit_test(no_rack_gets_a_majority_of_the_voters),
        cmocka_unit_test(crowded_voters_of_an_existing_cluster_are_spread),
        cmocka_unit_test(voters_settle_in_every_layout_of_three_racks),
        cmocka_unit_test(no_voter_is_demoted_while_a_wanted_one_is_silent),
        cmocka_unit_test(votes_do_not_follow_a_rack_that_comes_and_goes),
        cmocka_unit_test(who_did_not_catch_up_lets_another_become_a_voter),
        cmocka_unit_test(a_spare_that_was_left_makes_room_for_a_standby),
        cmocka_unit_test(a_full_group_makes_room_for_a_voter),
        cmocka_unit_test(the_level_rises_when_every_node_knows_the_next),
        cmocka_unit_test(what_a_node_said_before_the_last_one_was_upgraded_does_not_count),
        cmocka_unit_test(a_node_that_has_started_again_says_anew_what_it_knows),
        cmocka_unit_test(a_node_that_may_come_back_with_its_old_program_is_waited_for),
        cmocka_unit_test(snapshots_of_one_image_hide_no_late_attempt_of_another),
        cmocka_unit_test(an_osd_that_never_started_is_no_target),
        cmocka_unit_test(a_replaced_disk_sends_nothing_to_a_host_that_is_down),
        cmocka_unit_test(data_moves_to_disks_that_the_pool_takes),
        cmocka_unit_test(a_doubling_begins_by_itself_when_all_is_there_and_nothing_moves),
        cmocka_unit_test(a_pg_that_is_split_off_gets_the_targets_planned_for_its_parent),
        cmocka_unit_test(a_drained_disk_stays_a_target_while_a_held_write_needs_it),
        cmocka_unit_test(a_change_of_the_leader_moves_no_copy),
        cmocka_unit_test(what_was_not_copied_yet_stays_if_the_reason_to_move_is_gone),
        cmocka_unit_test(who_was_given_up_and_returns_gets_what_it_still_has),
        cmocka_unit_test(with_fewer_copies_those_stay_that_are_there),
        cmocka_unit_test(who_was_up_in_between_is_not_down_since_before),
        cmocka_unit_test(who_is_down_is_given_up_in_time_whoever_leads),
        cmocka_unit_test(a_large_disk_has_more_time_while_it_starts),
        cmocka_unit_test(time_in_which_all_slept_does_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
