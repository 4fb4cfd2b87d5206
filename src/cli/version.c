#include "cli/version.h"

#include <stdio.h>

#include "cli/cli.h"

const char *version_text(const struct source_commit *commit, char dst[VERSION_TEXT_MAX])
{
    if (commit->id[0] == '\0')
        snprintf(dst, VERSION_TEXT_MAX, "skerry %s", SKERRY_VERSION);
    else
        snprintf(dst, VERSION_TEXT_MAX, "skerry %s (commit %.12s%s)", SKERRY_VERSION, commit->id,
                 commit->is_modified ? ", modified" : "");
    return dst;
}

int cli_version(struct cli *c, struct problem *p)
{
    const bool is_known = c->commit->id[0] != '\0';
    char text[VERSION_TEXT_MAX];
    json_t *object = json_pack("{s:s, s:s?, s:o}", "version", SKERRY_VERSION, "commit",
                               is_known ? c->commit->id : NULL, "modified",
                               is_known ? json_boolean(c->commit->is_modified) : json_null());

    (void)p;
    if (!cli_print_json(c, object))
        printf("%s\n", version_text(c->commit, text));
    json_decref(object);
    return 0;
}
