/*
 * With copies=2, in place of the background copies (copiers.h): a command reads a live image as an
 * export does (transfer/image_source.h), again and again, while another writes to it. The reader is
 * killed and paused.
 *
 * Checked: a read that succeeds is of one point in time. After healing, no read snapshot is left.
 */

#ifndef TESTS_SIM_EXPORTERS_H
#define TESTS_SIM_EXPORTERS_H

#include "meta/map/map.h"

struct run;
struct exporters;

struct exporters *exporters_create(struct run *r, uint32_t first_host);
void exporters_free(struct exporters *v);
void exporters_step(struct exporters *v, bool is_stopping);
bool exporters_are_idle(const struct exporters *v, const struct map *m);

#endif /* TESTS_SIM_EXPORTERS_H */
