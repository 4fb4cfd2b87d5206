/*
 * A virtual machine migrates between two NVMe hosts, each with several paths to the real targets. Like Linux,
 * a host retries a write on any optimized path at once. It drops paths with a write in flight, or falls
 * silent on them and delivers the write seconds later.
 *
 * Checked (R17): every read returns the last acknowledged write, no command fails, and a path is promoted
 * in the end.
 */

#ifndef TESTS_SIM_MULTIPATH_H
#define TESTS_SIM_MULTIPATH_H

#include <stdbool.h>

struct run;
struct multipath;

struct multipath *multipath_create(struct run *r);
void multipath_free(struct multipath *m);
bool multipath_setup(struct multipath *m);
void multipath_step(struct multipath *m);
void multipath_stop(struct multipath *m);
bool multipath_idle(const struct multipath *m);

#endif /* TESTS_SIM_MULTIPATH_H */
