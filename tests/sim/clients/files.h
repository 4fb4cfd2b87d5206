/*
 * Clients of a volume of files, as NFS clients are: what was not answered is asked again under the
 * same number, through the same gateway or another one, and the first request may still be on its
 * way.
 *
 * Checked: each change is done once, however often it is asked for (V5, V6): so a client finds its
 * own names as it left them. An attribute that all change and read is linearizable (V1 to V4). In
 * the end the volume fits together.
 */

#ifndef TESTS_SIM_FILES_H
#define TESTS_SIM_FILES_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct files;

struct files *files_create(struct run *r);
void files_free(struct files *f);
bool files_setup(struct files *f, uint32_t pool); /* the volume; false: there is none */
void files_step(struct files *f);                 /* time passed */
void files_lost(struct files *f, uint32_t node);
void files_stop(struct files *f); /* each looks at its names once more, and one at everything */
bool files_idle(const struct files *f);
void files_check(struct files *f);

#endif /* TESTS_SIM_FILES_H */
