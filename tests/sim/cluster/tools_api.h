/* The routes of the admin API about images that commands in the simulator use, as commands of the state. */

#ifndef TESTS_SIM_TOOLS_API_H
#define TESTS_SIM_TOOLS_API_H

#include "transfer/image_io.h"

/* "images…" or "snapshots…", but for taking one. New images are in `pool`. */
int tools_api_images(struct image_io *io, uint32_t pool, const char *method, const char *path,
                     const json_t *body, json_t **reply, struct problem *p);

#endif /* TESTS_SIM_TOOLS_API_H */
