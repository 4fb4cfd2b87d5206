#include "cli/cluster.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

int cluster_dir(const struct cli *c, char dst[NODEDIR_PATH_MAX], struct problem *p)
{
    const char *admin = c->admin != NULL ? c->admin : getenv("SKERRY_ADMIN");
    struct identity id;

    if (c->dir == NULL && admin != NULL && str_copy(dst, NODEDIR_PATH_MAX, admin) &&
        strrchr(dst, '/') != NULL) {
        *strrchr(dst, '/') = '\0';
        if (nodedir_read_identity(dst, &id, p) == 0)
            return 0;
    }
    if (!str_copy(dst, NODEDIR_PATH_MAX, cli_dir(c)))
        return problem_set(p, PROBLEM_USAGE, "usage", "the path of --dir is too long");
    return cli_identity(c, &id, p);
}
