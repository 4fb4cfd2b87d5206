#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>

#include "gw/s3/internal.h"
#include "volume/ticket.h"

/*
 * The last checks before an S3 change is sent to the owner, the node that runs the bucket's
 * database (../README.md, S6 and S7): the client must still be connected, and its access key still
 * valid.
 *
 * The change also carries a *ticket*, an increasing number from the owner that orders changes by
 * when they began. The ticket is fetched ("drawn") when the request arrives, so it is ready before
 * it is needed. If the owner cannot order the change, we retry with a new ticket, but only while
 * the client is known to be waiting.
 */

/* A client of whom nothing was heard for so long may have gone on at another gateway. */
enum { PATIENCE_MS = 3000 };

/* A client that waits for its answer sends nothing, but its host answers the probes of our kernel
 * (accept.c). The kernel's clock stands still while this host is suspended, so then they say
 * nothing. */
uint64_t s3_change_probed_ms(const struct s3_request *r)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);

    if (s3_suspended_ms() > r->change.suspended_ms + PATIENCE_MS / 2 ||
        getsockopt(r->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return 0;
    return s3_clock_ms() - info.tcpi_last_ack_recv;
}

static bool is_in_time(const struct s3_request *r, uint64_t at_ms, uint64_t probed_ms)
{
    return at_ms <= r->change.heard_ms + PATIENCE_MS || at_ms <= probed_ms + PATIENCE_MS;
}

/* ---- Tickets ---- */

static void on_ticket(struct s3_request *r)
{
    void (*send)(struct s3_request *) = r->change.send;

    r->change.is_drawing = false;
    r->change.ticket = r->draw.ticket;
    r->change.drawn_ms = s3_clock_ms();
    r->change.probed_ms = s3_change_probed_ms(r);
    r->change.send = NULL;
    if (send != NULL)
        s3_change_start(r, send);
    s3_request_let_go(r);
}

void s3_change_begin(struct s3_request *r)
{
    r->busy++;
    r->change.is_drawing = true;
    s3_draw_start(r, on_ticket);
}

/* One that came late says when the owner was reached again, not when the client asked. */
uint64_t s3_change_ticket(const struct s3_request *r)
{
    const struct s3_ticket *t = &r->change.ticket;
    bool is_exact = t->number == 0 || is_in_time(r, r->change.drawn_ms, r->change.probed_ms);

    return is_exact ? t->number : t->before | TICKET_AT_LEAST;
}

/* ---- The last look ---- */

/* Also of one that has only closed its own side: nobody can tell them apart. */
bool s3_client_has_closed(const struct s3_request *r)
{
    struct pollfd p = {.fd = r->fd, .events = POLLRDHUP};

    return poll(&p, 1, 0) > 0;
}

/* If its policy has changed meanwhile, the client is told to try again. */
static int judge_key(const struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;
    struct s3_key now;

    if (b->find_key(b, r->key.access, &now) != 0 || now.id != r->key.id || now.has_expired)
        return -ENOKEY;
    return slice_equals(now.policy, r->key.policy) ? 0 : -EAGAIN;
}

static int judge(const struct s3_request *r)
{
    if (r->is_gone || s3_client_has_closed(r))
        return -ECONNABORTED;
    const int status = r->auth.is_anonymous ? 0 : judge_key(r);
    return status != 0 ? status : r->change.ticket.result;
}

void s3_change_start(struct s3_request *r, void (*send)(struct s3_request *r))
{
    if (!r->change.is_drawing && r->change.ticket.volume != r->key.volume)
        s3_change_begin(r); /* its bucket was found elsewhere */
    if (r->change.is_drawing) {
        r->change.send = send;
        return;
    }
    int status = judge(r);
    if (status == 0)
        send(r);
    else
        s3_ask_refuse(r, status);
}

/* ---- Once more ---- */

bool s3_change_again(struct s3_request *r)
{
    const struct s3_meta *metas = r->many_count > 0 ? r->many : &r->meta;
    uint32_t count = r->many_count > 0 ? r->many_count : 1, i = 0;

    while (i < count && !s3_meta_is_busy(&metas[i]))
        i++;
    if (i == count || !is_in_time(r, s3_clock_ms(), s3_change_probed_ms(r)))
        return false;
    s3_ask_begin(r);
    s3_change_begin(r);
    s3_change_start(r, r->many_count > 0 ? s3_many_start : s3_ask_start);
    return true;
}
