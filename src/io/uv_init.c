/*
 * Starts a libuv loop that does not use io_uring. Since 1.45, libuv batches its epoll calls through a
 * ring whenever it can create one, and aborts if it may not submit to it. Recent versions have no
 * switch for that. So the loop is initialised on a short-lived thread on which io_uring_setup() fails.
 */

#include "io/uv_internal.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "base/check.h"

enum { FIRST_VERSION_WITH_URING = 1 << 16 | 45 << 8 };

struct init {
    uv_loop_t *loop;
    int result;
};

static void *init_without_uring(void *arg)
{
    struct init *init = arg;
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_uring_setup, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {.len = COUNT_OF(code), .filter = code};

    /* Both affect this thread only. If they fail, libuv decides for itself. */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) == 0)
        (void)prctl(PR_SET_SECCOMP, (unsigned long)SECCOMP_MODE_FILTER, &filter);
    init->result = uv_loop_init(init->loop);
    return NULL;
}

int luv_init(uv_loop_t *loop)
{
    struct init init = {.loop = loop};
    pthread_t thread;

    if (uv_version() < FIRST_VERSION_WITH_URING)
        return uv_loop_init(loop);
    int error = pthread_create(&thread, NULL, init_without_uring, &init);
    if (error != 0)
        return -error;
    check(pthread_join(thread, NULL) == 0);
    return init.result;
}
