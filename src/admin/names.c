/*
 * Writes the advice for a name that does not exist, suggesting the existing name that was probably
 * meant.
 */

#include "admin/internal.h"
#include "base/nearest.h"

enum { NAMES_TRIED_MAX = 4096 }; /* the control loop does it */

static uint32_t at_most(uint32_t count)
{
    return count < NAMES_TRIED_MAX ? count : NAMES_TRIED_MAX;
}

/* NULL: none is like this. */
static const char *nearest_name(const struct map *m, const char *noun, const char *name)
{
    struct nearest n = nearest_to(name);

    if (strcmp(noun, "image") == 0) {
        for (uint32_t i = 0; i < at_most(m->images_count); i++) {
            if (map_image_is_device(&m->images[i]))
                nearest_try(&n, m->images[i].name);
        }
    } else if (strcmp(noun, "volume") == 0) {
        for (uint32_t i = 0; i < m->volumes_count; i++)
            nearest_try(&n, m->volumes[i].name);
    } else if (strcmp(noun, "pool") == 0) {
        for (uint32_t i = 0; i < m->pools_count; i++)
            nearest_try(&n, m->pools[i].name);
    } else if (strcmp(noun, "node") == 0) {
        for (uint32_t i = 0; i < at_most(m->nodes_count); i++)
            nearest_try(&n, m->nodes[i].name);
    }
    return n.word;
}

void admin_suggest(const struct map *m, const char *noun, const char *name, struct problem *p)
{
    const char *word = nearest_name(m, noun, name);

    if (strcmp(noun, "image") == 0 && strchr(name, '@') != NULL)
        problem_action(p, "that is the name of a snapshot: see skerry help snapshot");
    else if (word != NULL)
        problem_action(p, "did you mean \"%.150s\"? Otherwise, see what exists with skerry %s list",
                       word, noun);
    else
        problem_action(p, "see what exists with skerry %s list", noun);
}
