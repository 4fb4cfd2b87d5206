#include "host/history.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "host/nodedir.h"

enum { HISTORY_TEXT = 48 };

#define DECLINED_NAME "declined-%016" PRIx64

static void history_format(const struct history_file *f, char dst[HISTORY_TEXT])
{
    static const char *const states[] = {"current", "recovering", "adopting"};

    snprintf(dst, HISTORY_TEXT, "%016" PRIx64 " %s\n", f->history, states[f->state]);
}

/* Only what history_format() writes is valid. */
static bool history_parse(const char *text, struct history_file *out)
{
    char expected[HISTORY_TEXT];

    for (int state = HISTORY_CURRENT; state <= HISTORY_ADOPTING; state++) {
        *out = (struct history_file){strtoull(text, NULL, 16), (enum history_state)state};
        history_format(out, expected);
        if (strcmp(text, expected) == 0)
            return out->history != HISTORY_NONE;
    }
    return false;
}

static int history_unreadable(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "bad_history", "cannot read %.200s", path);
    problem_why(p, "%s", why);
    problem_action(p, "if it is lost, remove the node and let this host join again");
    return -1;
}

int history_read(const char *dir, struct history_file *out, struct problem *p)
{
    char path[NODEDIR_PATH_MAX], text[HISTORY_TEXT];

    *out = (struct history_file){HISTORY_FIRST, HISTORY_CURRENT};
    nodedir_path(dir, "history", path, sizeof(path));
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return errno == ENOENT ? 0 : history_unreadable(path, strerror(errno), p);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    fclose(file);
    return history_parse(text, out) ? 0 : history_unreadable(path, "it is damaged", p);
}

int history_write(const char *dir, uint64_t history, enum history_state state, struct problem *p)
{
    char text[HISTORY_TEXT];

    history_format(&(struct history_file){history, state}, text);
    return nodedir_write_file(dir, "history", text, p);
}

int history_decline(const char *dir, uint64_t history, struct problem *p)
{
    char name[HISTORY_TEXT];

    snprintf(name, sizeof(name), DECLINED_NAME, history);
    return nodedir_write_file(dir, name, "", p);
}

bool history_is_declined(const char *dir, uint64_t history)
{
    char name[HISTORY_TEXT], path[NODEDIR_PATH_MAX];
    struct stat st;

    snprintf(name, sizeof(name), DECLINED_NAME, history);
    return nodedir_path(dir, name, path, sizeof(path)) && stat(path, &st) == 0;
}

int history_set_log_aside(const char *dir, uint64_t history, struct problem *p)
{
    char name[HISTORY_TEXT], from[NODEDIR_PATH_MAX], to[NODEDIR_PATH_MAX];
    struct stat st;

    snprintf(name, sizeof(name), "raft.before-%016" PRIx64, history);
    nodedir_path(dir, "raft", from, sizeof(from));
    nodedir_path(dir, name, to, sizeof(to));
    const int error = stat(to, &st) == 0 || rename(from, to) == 0 ? nodedir_sync_name(to) : -errno;
    if (error == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "directory_failed", "cannot rename %.200s", from);
    problem_why(p, "%s", strerror(-error));
    return -1;
}
