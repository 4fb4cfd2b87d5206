#include "io/embed.h"

#include <sys/eventfd.h>

#include "io/uv_internal.h"

enum { TURNS_MAX = 8 }; /* in one call, so that a busy loop does not starve the program's own */

/* libuv's epoll descriptor is readable whenever a socket, the loop's eventfd or its timerfd is. */
int loop_create_embedded(struct loop **out, uint32_t entries)
{
    const int error = loop_uv_create(out, entries);

    if (error != 0)
        return error;
    loop_pause(*out);
    return uv_backend_fd(&luv_loop(*out)->uv);
}

void loop_resume(struct loop *l)
{
    check(!l->dead);
    uv_run(&luv_loop(l)->uv, UV_RUN_NOWAIT);
    os_turn(os_loop(l));
    for (int i = 1; i < TURNS_MAX && !os_is_idle(os_loop(l)); i++)
        os_turn(os_loop(l));
}

/* Returns true if the descriptor will now report every further event. libuv passes changed watches
 * to epoll only when it runs, and until then its timeout is 0. */
static bool hand_over(struct luv_loop *l)
{
    luv_works_submit(l);
    luv_timer_set(l);
    if (uv_backend_timeout(&l->uv) != 0)
        return true;
    uv_run(&l->uv, UV_RUN_NOWAIT);
    return false;
}

void loop_pause(struct loop *l)
{
    check(!l->dead);
    for (int i = 0; i < TURNS_MAX; i++) {
        if (!os_is_idle(os_loop(l)))
            os_turn(os_loop(l));
        if (hand_over(luv_loop(l)) && os_may_sleep(os_loop(l)))
            return;
    }
    loop_nudge(l);
}

void loop_nudge(struct loop *l)
{
    check(eventfd_write(os_loop(l)->wake_fd, 1) == 0);
}

void loop_clear_nudge(struct loop *l)
{
    luv_wake_take(luv_loop(l));
}
