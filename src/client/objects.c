#include "client/internal.h"

#include <errno.h>

#include "base/crc32c.h"

/*
 * Lists the objects of an image that one PG has, a page at a time. The request is routed, sent and
 * retried like a read.
 */

static_assert((int)CLIENT_OBJECTS_MAX == (int)WIRE_OBJECTS_MAX, "an answer fits");

void client_objects_ask(struct client_part *p)
{
    struct client_objects *page = p->op->buf;
    struct rpc_call *call = &p->call;
    struct wire_osd_extents q = {.since = p->op->since};

    wire_osd_io_get(p->body, &q.io);
    wire_osd_extents_put(p->body, &q);
    put_u64(p->body + WIRE_OBJECTS_CURSOR, page->cursor);
    call->kind = WIRE_OSD_OBJECTS;
    call->body.len = WIRE_OBJECTS_SIZE;
    call->data_buf = page->numbers;
    call->data_buf_size = sizeof(page->numbers);
}

int client_objects_take(struct client_part *p)
{
    struct client_objects *page = p->op->buf;
    const struct slice body = p->call.reply_body;
    const uint32_t len = p->call.reply_data_len;

    if (body.len != WIRE_OBJECTS_ANSWER || len % 8 != 0 ||
        get_u32((const uint8_t *)body.base + 8) != crc32c(0, page->numbers, len)) {
        p->client->status.crc_errors_total++;
        return -EBADMSG;
    }
    page->cursor = get_u64(body.base);
    page->count = len / 8;
    for (uint32_t i = 0; i < page->count; i++)
        page->numbers[i] = get_u64((const uint8_t *)&page->numbers[i]);
    return 0;
}
