/*
 * A command of the program, on a simulated host of its own.
 *
 * Commands run step by step, and wait in loop_run(). So each gets a thread, which runs only while the
 * simulator waits for it: a seed stays the same run. Its client is the real one, and reaches the state through
 * the nodes. What it would ask of the admin API is answered here, and as little as it can do with: nobody has
 * an image open, and all disks have room. The linker puts these functions in place (CMakeLists.txt).
 */

#ifndef TESTS_SIM_TOOLS_H
#define TESTS_SIM_TOOLS_H

#include "cli/cli.h"

struct run;
struct tool;

struct tool *tool_create(struct run *r, uint32_t host_number);
void tool_free(struct tool *t); /* before the simulator goes; NULL is fine */
/* A copy then notes how far it is after few pieces, and is paused between them: that time is too short to hit by chance. */
void tool_set_restless(struct tool *t, bool is_restless);

void tool_start(struct tool *t, int (*command)(struct cli *c, struct problem *p),
                const struct cli *words);
bool tool_runs(const struct tool *t);
void tool_kill(struct tool *t, bool power_loss);
void tool_pause(struct tool *t, uint64_t ns);

#endif /* TESTS_SIM_TOOLS_H */
