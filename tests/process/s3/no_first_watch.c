/* For LD_PRELOAD: epoll has no room for the first connection of libmicrohttpd, as at fs.epoll.max_user_watches. */

#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <sys/epoll.h>

int epoll_ctl(int epoll, int op, int fd, struct epoll_event *event)
{
    static atomic_flag has_failed = ATOMIC_FLAG_INIT;
    int (*next)(int, int, int, struct epoll_event *);

    if (op == EPOLL_CTL_ADD && (event->events & EPOLLET) != 0 &&
        !atomic_flag_test_and_set(&has_failed)) {
        errno = ENOSPC;
        return -1;
    }
    *(void **)&next = dlsym(RTLD_NEXT, "epoll_ctl");
    return next(epoll, op, fd, event);
}
