#include "volume/fetch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"

struct fetch {
    struct vfs_fetch pages;
    struct client_op op;
    struct fetcher *fetcher;
    struct list link;
    uint32_t holders; /* 0: it was cancelled */
    int result;
};

static struct fetch *fetch_of(struct list *link)
{
    return container_of(link, struct fetch, link);
}

static void fetch_free(struct fetch *x)
{
    x->fetcher->bytes -= x->pages.len;
    list_remove(&x->link);
    free(x->op.buf);
    free(x);
}

static void fetch_on_done(struct client_op *op)
{
    struct fetch *x = container_of(op, struct fetch, op);
    struct fetcher *f = x->fetcher;

    x->result = op->result;
    list_remove(&x->link);
    list_push(&f->done, &x->link);
    if (x->holders == 0)
        fetch_free(x);
    f->has_news = true;
    loop_wake(f->loop, f->task);
}

static struct fetch *fetcher_find(struct fetcher *f, const struct vfs_fetch *wanted)
{
    list_for_each (pos, &f->running) {
        struct fetch *x = fetch_of(pos);
        if (x->pages.offset == wanted->offset && x->pages.version == wanted->version &&
            x->holders > 0)
            return x;
    }
    return NULL;
}

static struct fetch *fetch_start(struct fetcher *f, struct client_handle *image,
                                 const struct vfs_fetch *wanted)
{
    struct fetch *x = mem_zalloc(sizeof(*x));

    x->op = (struct client_op){.kind = CLIENT_READ,
                               .handle = image,
                               .offset = wanted->offset,
                               .len = wanted->len,
                               .buf = mem_realloc(NULL, wanted->len),
                               .done = fetch_on_done};
    x->pages = *wanted;
    x->pages.bytes = x->op.buf;
    x->fetcher = f;
    x->result = -EINPROGRESS;
    f->bytes += wanted->len;
    list_init(&x->link);
    list_push(&f->running, &x->link);
    client_op_start(f->client, &x->op);
    return x;
}

uint32_t fetcher_start(struct fetcher *f, struct client_handle *image, struct vfs_attempt *a)
{
    struct fetch *x = fetcher_find(f, &a->missed);
    const uint32_t pages = x == NULL ? a->missed.len / VFS_BLOCK : 0;

    check(a->missed.len > 0 && a->count < VFS_FETCHES_MAX);
    MARK_IF(x != NULL, requests_share_a_fetched_page);
    if (x == NULL)
        x = fetch_start(f, image, &a->missed);
    x->holders++;
    a->fetched[a->count++] = &x->pages;
    a->missed.len = 0;
    return pages;
}

int fetch_result(const struct vfs_attempt *a)
{
    return container_of(a->fetched[a->count - 1], struct fetch, pages)->result;
}

void fetch_release(struct vfs_attempt *a)
{
    while (a->count > 0) {
        struct fetch *x = container_of(a->fetched[--a->count], struct fetch, pages);
        if (--x->holders > 0)
            continue;
        if (x->result == -EINPROGRESS)
            client_op_cancel(&x->op);
        else
            fetch_free(x);
    }
}

bool fetcher_has_room(const struct fetcher *f)
{
    return f->bytes < FETCHER_BYTES_MAX;
}

bool fetcher_is_idle(const struct fetcher *f)
{
    return list_empty(&f->running);
}

void fetcher_init(struct fetcher *f)
{
    list_init(&f->running);
    list_init(&f->done);
}

void fetcher_deinit(struct fetcher *f)
{
    struct list *link;

    while ((link = list_pop(&f->running)) != NULL || (link = list_pop(&f->done)) != NULL)
        fetch_free(fetch_of(link));
}
