/*
 * Whatever a client says: the negotiation takes it in pieces of any size, never more than there is,
 * never asks for more than its buffer has, and what it says fits. What follows are requests.
 */

#include "base/check.h"
#include "gw/nbd/proto.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void answer_export(struct nbd_negotiation *n, struct nbd_terms *terms)
{
    *terms = (struct nbd_terms){.size = 1 << 20, .has_extents = n->name[0] != 'e'};
    if (n->since[0] == 'm')
        terms->since = 7;
    if (n->name[0] == 'd' || n->name[0] == 'e')
        nbd_negotiation_found(n, terms, "a disk");
    else if (n->name[0] == 'r')
        nbd_negotiation_refused(n, "skerry image allow vm1 10.0.0.1");
    else
        nbd_negotiation_not_found(n);
}

static void list(struct nbd_negotiation *n)
{
    const bool is_snapshots = n->ask == NBD_ASK_SNAPSHOTS;

    while (is_snapshots ? nbd_negotiation_snapshot(n, "monday")
                        : nbd_negotiation_list_name(n, "disk", "a disk"))
        ;
    check(n->out_len <= NBD_OUT_MAX);
    n->out_len = 0;
    check(nbd_negotiation_list_end(n));
}

/* False: the negotiation itself goes on, or has ended. */
static bool serve(struct nbd_negotiation *n, struct nbd_terms *terms)
{
    switch (n->ask) {
    case NBD_ASK_EXPORT:
        answer_export(n, terms);
        return true;
    case NBD_ASK_LIST:
    case NBD_ASK_SNAPSHOTS:
        list(n);
        return true;
    case NBD_ASK_ENCRYPT:
        check(n->tls != NBD_TLS_OFF && !n->is_encrypted);
        nbd_negotiation_encrypted(n);
        check(!n->is_structured && n->contexts == 0);
        return true;
    case NBD_ASK_MORE:
    case NBD_ASK_TRANSMIT:
    case NBD_ASK_CLOSE:
        return false;
    }
    never("another question");
}

/* The first chunk of the answer has room for its numbers. */
static void answer(const struct nbd_command *cmd, const struct nbd_fault *fault)
{
    uint8_t header[NBD_HEADER_MAX];
    uint32_t len = 0;

    if (fault != NULL)
        len = nbd_chunk_put_error(header, cmd->cookie, fault);
    else if (cmd->type == NBD_READ)
        len = nbd_chunk_put_hole(header, cmd->cookie, cmd->offset, cmd->len, true);
    else if (cmd->type == NBD_BLOCK_STATUS)
        len = nbd_chunk_put_status(header, cmd->cookie, NBD_ALLOCATION, 1, true);
    check(len <= sizeof(header));
}

static void requests(const struct nbd_terms *terms, const uint8_t *data, size_t size)
{
    struct nbd_command cmd;

    for (; size >= NBD_REQUEST_SIZE; data += NBD_REQUEST_SIZE, size -= NBD_REQUEST_SIZE) {
        if (!nbd_command_parse(data, &cmd))
            return;
        const struct nbd_fault *fault = nbd_command_check(&cmd, terms);
        if (terms->is_structured)
            answer(&cmd, fault);
        if (fault != NULL || cmd.type == NBD_FLUSH || cmd.type == NBD_DISC)
            continue;
        check(cmd.offset + cmd.len <= terms->size);
        check(cmd.type != NBD_BLOCK_STATUS ||
              (terms->is_structured && terms->contexts != 0 && cmd.len > 0));
    }
}

/* The last byte says how the data come, and what this client may do. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t dice = size > 0 ? data[size - 1] : 0;
    struct nbd_negotiation n;
    struct nbd_terms terms = {0};
    size_t start = 0, end = 0, step = 1 + dice % 64u;

    nbd_negotiation_init(&n);
    n.tls = (enum nbd_tls_rule)(dice / 64 % 3);
    n.refusal = dice == UINT8_MAX ? "there is no place" : NULL;
    for (;;) {
        check(n.out_len <= NBD_OUT_MAX);
        n.out_len = 0;
        if (serve(&n, &terms))
            continue;
        if (n.ask != NBD_ASK_MORE)
            break;
        size_t used = nbd_negotiation_feed(&n, data + start, end - start);
        check(used <= end - start);
        start += used;
        if (used > 0 || n.ask != NBD_ASK_MORE)
            continue;
        check(end - start < NBD_OPTION_HEADER_SIZE + NBD_PAYLOAD_MAX);
        if (end == size)
            return 0;
        end = size - end < step ? size : end + step;
    }
    if (n.ask != NBD_ASK_TRANSMIT)
        return 0;
    check(n.refusal == NULL && (n.tls != NBD_TLS_REQUIRED || n.is_encrypted));
    requests(&terms, data + start, size - start);
    return 0;
}
