/* What the admin API tells of images, over maps made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "admin/json.h"
#include "base/check.h"
#include "base/pool.h"

enum { SNAPSHOTS = 4 }; /* of each clone */

/* An image with a snapshot, and clones of that: a layer for each of their snapshots, and one that they write to. */
static void make_map(struct map *m, size_t clones)
{
    struct map_image *images = mem_zalloc((1 + clones) * sizeof(*images));
    struct map_layer *layers = mem_zalloc((1 + clones * (SNAPSHOTS + 1)) * sizeof(*layers));
    struct map_snapshot *snapshots = mem_zalloc((1 + clones * SNAPSHOTS) * sizeof(*snapshots));

    *m = (struct map){.images = images, .layers = layers, .snapshots = snapshots};
    images[m->images_count++] = (struct map_image){.id = 1, .root = 1, .name = "golden", .head = 1};
    layers[m->layers_count++] = (struct map_layer){.id = 1, .root = 1, .image = 1};
    snapshots[m->snapshots_count++] =
        (struct map_snapshot){.id = 1, .image = 1, .root = 1, .name = "base"};
    for (uint32_t i = 0; i < clones; i++) {
        struct map_image *clone = &images[m->images_count++];
        *clone = (struct map_image){.id = 2 + i, .root = 1};
        snprintf(clone->name, sizeof(clone->name), "clone%u", i);
        for (uint32_t k = 0; k <= SNAPSHOTS; k++) {
            struct map_layer *l = &layers[m->layers_count++];
            *l = (struct map_layer){.id = m->layers_count, .root = 1, .parent = clone->head};
            clone->head = l->id;
            if (k == SNAPSHOTS)
                continue;
            struct map_snapshot *t = &snapshots[m->snapshots_count++];
            *t = (struct map_snapshot){
                .id = m->snapshots_count, .image = clone->id, .root = 1, .layer = l->id};
            snprintf(t->name, sizeof(t->name), "s%u", k);
        }
    }
    layers[2].flattens = 2; /* the first clone's second */
}

static void free_map(const struct map *m)
{
    free(m->images);
    free(m->layers);
    free(m->snapshots);
}

static void expect_origin(struct admin_origins *o, uint32_t index, const char *origin)
{
    json_t *image = admin_json_listed_image(o, &o->map->images[index], NULL);
    const char *of = json_string_value(json_object_get(image, "clone_of"));

    assert_string_equal(of != NULL ? of : "none", origin);
    assert_int_equal(json_is_true(json_object_get(image, "flattening")), index == 1);
    json_decref(image);
}

static void a_clone_began_with_the_nearest_snapshot_of_another_image(void **state)
{
    struct map m;
    struct admin_origins origins = {.map = &m};
    (void)state;

    make_map(&m, 3);
    const struct map_snapshot *s1 = &m.snapshots[2];
    m.layers[1 + SNAPSHOTS + 1].parent = s1->layer; /* clone1 lies on clone0@s1 */
    m.snapshots[1 + SNAPSHOTS].layer = s1->layer;   /* and took a snapshot before it wrote */
    m.snapshots[0].layer = m.layers[0].id;          /* none is left of what clone2 lies on */
    expect_origin(&origins, 2, "clone0@s1");
    expect_origin(&origins, 3, "golden");
    admin_origins_deinit(&origins);
    free_map(&m);
}

/* Processor time for each line of a list: the least of three lists. */
static double cost_of_a_line(size_t clones)
{
    struct map m;
    clock_t least = 0;

    make_map(&m, clones);
    for (int round = 0; round < 3; round++) {
        const clock_t begun = clock();
        struct admin_origins origins = {.map = &m};
        for (uint32_t i = 0; i < m.images_count; i++)
            expect_origin(&origins, i, i == 0 ? "none" : "golden@base");
        admin_origins_deinit(&origins);
        const clock_t took = clock() - begun;
        least = round == 0 || took < least ? took : least;
    }
    free_map(&m);
    return (double)least / (double)clones;
}

/* Nobody else is served meanwhile, the cluster's leader neither. A ratio holds on slow machines too. */
static void a_line_costs_no_more_in_a_long_list_of_clones(void **state)
{
    const double among_few = cost_of_a_line(250), among_many = cost_of_a_line(16000);
    (void)state;

    printf("a line among 16,000 clones costs %.1f times one among 250\n", among_many / among_few);
    assert_true(among_many < 6 * among_few);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_clone_began_with_the_nearest_snapshot_of_another_image),
        cmocka_unit_test(a_line_costs_no_more_in_a_long_list_of_clones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
