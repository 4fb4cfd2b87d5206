/* The program's version: its release number, and the git commit that it was built from. */

#ifndef CLI_VERSION_H
#define CLI_VERSION_H

#include <stdbool.h>

struct source_commit {
    const char *id;   /* 40 or 64 hex digits; empty if the source was not a git checkout */
    bool is_modified; /* the tree had uncommitted changes */
};

/* deploy/commit.cmake generates it for the program alone, so that a commit relinks no test. */
extern const struct source_commit source_commit;

enum { VERSION_TEXT_MAX = 80 };

/* "skerry 1.2.3 (commit 0123456789ab, modified)". Scripts take the second word. Returns `dst`. */
const char *version_text(const struct source_commit *commit, char dst[VERSION_TEXT_MAX]);

#endif /* CLI_VERSION_H */
