#include "host/loops.h"

#include <sched.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "base/text.h"
#include "io/cgroup.h"

/* With more, the client's own loop is the limit even for large requests. */
enum { LOOPS_AUTO_MAX = 8 };

uint32_t loops_cpus_allowed(void)
{
    cpu_set_t ours;

    return sched_getaffinity(0, sizeof(ours), &ours) == 0 ? (uint32_t)CPU_COUNT(&ours) : 1;
}

/* A program that uses libskerry may have only 1,024 descriptors, and needs most of them itself. */
static uint32_t connections_allowed(void)
{
    struct rlimit files;

    return getrlimit(RLIMIT_NOFILE, &files) == 0 ? (uint32_t)MIN(files.rlim_cur / 4, UINT32_MAX)
                                                 : 0;
}

int loops_choose_relays(struct relay_config *out, struct problem *p)
{
    const char *text = getenv("SKERRY_LOOPS");
    const bool is_given = text != NULL && text[0] != '\0' && strcasecmp(text, "auto") != 0;
    uint64_t loops;

    if (!is_given)
        loops = MIN(cgroup_limit_cpus(loops_cpus_allowed()) / 2, LOOPS_AUTO_MAX);
    else if (!str_to_u64(text, &loops) || loops < 1 || loops > RELAYS_MAX + 1)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "SKERRY_LOOPS must be a number from 1 to %d, or auto, not \"%.60s\"",
                           RELAYS_MAX + 1, text);
    *out = (struct relay_config){.count = loops > 1 ? (uint32_t)loops - 1 : 0,
                                 .is_eager = is_given,
                                 .connections_max = connections_allowed()};
    return 0;
}
