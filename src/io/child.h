/*
 * Starts other programs. Every child gets our environment and three standard streams, and nothing
 * else: none of our disks, sockets or locks, which it could keep after our death, and no blocked
 * signals. SIGPIPE and SIGTERM have their default actions.
 */

#ifndef IO_CHILD_H
#define IO_CHILD_H

#include <stdbool.h>
#include <sys/types.h>

/* The path that starts our own program again, even if its file was replaced. */
#define CHILD_SELF "/proc/self/exe"

enum child_group {
    CHILD_OUR_GROUP,
    CHILD_OWN_GROUP,   /* Ctrl-C does not reach it, and kill(-pid) reaches its children too */
    CHILD_OWN_SESSION, /* it also outlives our terminal */
};

struct child_config {
    const char *const *words; /* its name and arguments, ended by NULL */
    const char *path;         /* NULL: words[0]. Without a slash, it is looked up in PATH */
    int output, errors;       /* our descriptors for its stdout and stderr; 0: /dev/null */
    enum child_group group;
    /* It gets SIGTERM when we die, even by SIGKILL. Its stdin is then a pipe, else /dev/null. */
    bool ends_with_us;
};

struct child {
    pid_t pid; /* 0: none runs */
    int tie;   /* with `ends_with_us`, our end of that pipe; else 0 */
};

/* Returns 0, or -errno. */
int child_start(const struct child_config *config, struct child *out);

/* An exit code is as a shell reports it: 128 + N after signal N. Both calls reap a child that has
 * ended, and set its pid to 0. */
bool child_has_ended(struct child *c, int *code);
int child_wait(struct child *c); /* returns the code, or -errno */

/* For a child that the caller has reaped itself, or gives up on. */
void child_forget(struct child *c);

/* Starts it and waits. Returns its exit code, or -errno. */
int child_run(const struct child_config *config);

#endif /* IO_CHILD_H */
