#include "gw/nbd/proto.h"

#include <stdio.h>

#include "base/check.h"
#include "gw/nbd/be.h"

#define NBD_MAGIC        0x4e42444d41474943ull /* "NBDMAGIC" */
#define NBD_OPTION_MAGIC 0x49484156454f5054ull /* "IHAVEOPT" */
#define NBD_ANSWER_MAGIC 0x0003e889045565a9ull

enum {
    FLAG_FIXED_NEWSTYLE = 1,
    FLAG_NO_ZEROES = 2,

    OPT_EXPORT_NAME = 1,
    OPT_ABORT = 2,
    OPT_LIST = 3,
    OPT_STARTTLS = 5,
    OPT_INFO = 6,
    OPT_GO = 7,
    OPT_STRUCTURED_REPLY = 8,
    OPT_LIST_META_CONTEXT = 9,
    OPT_SET_META_CONTEXT = 10,

    ANSWER_ACK = 1,
    ANSWER_SERVER = 2,
    ANSWER_INFO = 3,
    ANSWER_META_CONTEXT = 4,

    INFO_EXPORT = 0,
    INFO_NAME = 1,
    INFO_DESCRIPTION = 2,
    INFO_BLOCK_SIZE = 3,

    /* What every export can do: several connections are legal, as a FLUSH is for all of them. */
    EXPORT_FLAGS = 1 << 0   /* there are flags */
                   | 1 << 2 /* FLUSH */
                   | 1 << 3 /* FUA */
                   | 1 << 5 /* TRIM */
                   | 1 << 6 /* WRITE_ZEROES */
                   | 1 << 8 /* several connections */
                   | 1 << 11 /* fast zero, where whole blocks are freed */,
    EXPORT_READ_ONLY = 1 << 1,
    /* What only clients with structured replies are offered. */
    EXPORT_FLAGS_STRUCTURED = 1 << 7 /* READ in one chunk */ | 1 << 10 /* CACHE */,

    ANSWER_HEADER_SIZE = 20,
    EXPORT_NAME_PADDING = 124,
};

#define ANSWER_ERR_UNSUP   0x80000001u
#define ANSWER_ERR_POLICY  0x80000002u
#define ANSWER_ERR_INVALID 0x80000003u
#define ANSWER_ERR_TLS     0x80000005u
#define ANSWER_ERR_UNKNOWN 0x80000006u
#define ANSWER_ERR_TOO_BIG 0x80000009u

/* ---- Answers ---- */

static uint8_t *out_reserve(struct nbd_negotiation *n, uint32_t len)
{
    check(len <= NBD_OUT_MAX - n->out_len);

    uint8_t *p = n->out + n->out_len;
    n->out_len += len;
    return p;
}

static uint8_t *answer(struct nbd_negotiation *n, uint32_t type, uint32_t len)
{
    uint8_t *p = out_reserve(n, ANSWER_HEADER_SIZE + len);

    put_be64(p, NBD_ANSWER_MAGIC);
    put_be32(p + 8, n->option);
    put_be32(p + 12, type);
    put_be32(p + 16, len);
    return p + ANSWER_HEADER_SIZE;
}

/* The text is for people; clients show it beside the code. */
static void answer_error(struct nbd_negotiation *n, uint32_t type, const char *text)
{
    size_t len = strlen(text);

    memcpy(answer(n, type, (uint32_t)len), text, len);
    n->ask = NBD_ASK_MORE;
}

void nbd_negotiation_init(struct nbd_negotiation *n)
{
    memset(n, 0, sizeof(*n));
    n->ask = NBD_ASK_MORE;

    uint8_t *p = out_reserve(n, NBD_GREETING_SIZE);
    put_be64(p, NBD_MAGIC);
    put_be64(p + 8, NBD_OPTION_MAGIC);
    put_be16(p + 16, FLAG_FIXED_NEWSTYLE | FLAG_NO_ZEROES);
}

void nbd_negotiation_encrypted(struct nbd_negotiation *n)
{
    check(n->ask == NBD_ASK_ENCRYPT && n->out_len == 0);

    n->ask = NBD_ASK_MORE;
    n->is_encrypted = true;
    n->is_structured = false;
    n->status_name[0] = 0;
    n->contexts = 0;
}

/* ---- Options ---- */

static size_t take_client_flags(struct nbd_negotiation *n, const uint8_t *data, size_t len)
{
    if (len < 4)
        return 0;

    uint32_t flags = get_be32(data);
    n->has_flags = true;
    n->no_zeroes = (flags & FLAG_NO_ZEROES) != 0;
    if ((flags & ~(uint32_t)(FLAG_FIXED_NEWSTYLE | FLAG_NO_ZEROES)) != 0)
        n->ask = NBD_ASK_CLOSE; /* it counts on something that we do not know */
    return 4;
}

static size_t take_dropped(struct nbd_negotiation *n, size_t len)
{
    size_t used = len < n->drop ? len : n->drop;

    n->drop -= (uint32_t)used;
    return used;
}

static void ask_export(struct nbd_negotiation *n, const uint8_t *name, uint32_t len)
{
    if (len >= NBD_NAME_MAX || memchr(name, 0, len) != NULL) {
        nbd_negotiation_not_found(n);
        return;
    }
    memcpy(n->name, name, len);
    n->name[len] = 0;
    n->ask = NBD_ASK_EXPORT;
    if (len == 0)
        nbd_negotiation_not_found(n);
}

/* INFO and GO: u32 length of the name, the name, u16 count, u16 each: what it wants to know. */
static void take_info(struct nbd_negotiation *n, const uint8_t *p, uint32_t len)
{
    uint32_t name_len = len >= 6 ? get_be32(p) : 0;

    if (len < 6 || name_len > len - 6) {
        answer_error(n, ANSWER_ERR_INVALID, "the option's length does not fit its name");
        return;
    }
    const uint8_t *wants = p + 4 + name_len;
    uint32_t wants_count = get_be16(wants);
    if (len - 6 - name_len != 2 * wants_count) {
        answer_error(n, ANSWER_ERR_INVALID, "the option's length does not fit its list");
        return;
    }
    n->wants_name = false;
    n->wants_description = false;
    n->wants_block_size = false;
    for (uint32_t i = 0; i < wants_count; i++) {
        uint16_t type = get_be16(wants + 2 + 2 * (size_t)i);
        n->wants_name |= type == INFO_NAME;
        n->wants_description |= type == INFO_DESCRIPTION;
        n->wants_block_size |= type == INFO_BLOCK_SIZE;
    }
    ask_export(n, p + 4, name_len);
}

/* ---- Contexts: what BLOCK_STATUS is to tell ---- */

static const char context_allocation[] = "base:allocation",
                  context_changes[] = "qemu:dirty-bitmap:";

/* The text, or, in a query for a list, the beginning of it that ends with its first colon. */
static bool query_is(const struct nbd_negotiation *n, const uint8_t *p, uint32_t len,
                     const char *text)
{
    const size_t begin = (size_t)(strchr(text, ':') - text) + 1;

    return (len == strlen(text) || (n->option == OPT_LIST_META_CONTEXT && len == begin)) &&
           memcmp(p, text, len) == 0;
}

/* False: it wants too much. What we do not know is no error. */
static bool take_query(struct nbd_negotiation *n, const uint8_t *p, uint32_t len)
{
    const uint32_t begin = sizeof(context_changes) - 1;

    if (query_is(n, p, len, context_allocation))
        n->wants_contexts |= 1 << NBD_ALLOCATION;
    if (n->option == OPT_LIST_META_CONTEXT && query_is(n, p, len, context_changes))
        n->wants_snapshots = true;
    if (len <= begin || len - begin >= NBD_NAME_MAX || memcmp(p, context_changes, begin) != 0 ||
        memchr(p, 0, len) != NULL)
        return true;
    const bool is_second = n->since[0] != 0 && (strlen(n->since) != len - begin ||
                                                memcmp(n->since, p + begin, len - begin) != 0);
    memcpy(n->since, p + begin, len - begin);
    n->since[len - begin] = 0;
    return !is_second;
}

/* u32 length of the name, the name, u32 count, and each query: u32 length, the text. */
static void take_contexts(struct nbd_negotiation *n, const uint8_t *p, uint32_t len)
{
    const uint32_t name_len = len >= 8 ? get_be32(p) : 0;

    n->wants_contexts = 0;
    n->wants_snapshots = false;
    if (n->option == OPT_SET_META_CONTEXT)
        n->contexts = 0;
    if (!n->is_structured) {
        answer_error(n, ANSWER_ERR_INVALID, "ask for structured replies first");
        return;
    }
    if (len < 8 || name_len > len - 8) {
        answer_error(n, ANSWER_ERR_INVALID, "the option's length does not fit its name");
        return;
    }
    const uint8_t *at = p + 4 + name_len, *end = p + len;
    const uint32_t count = get_be32(at);
    at += 4;
    bool fits = true;
    for (uint32_t i = 0; i < count; i++) {
        if (end - at < 4 || get_be32(at) > (size_t)(end - at) - 4) {
            answer_error(n, ANSWER_ERR_INVALID, "the option's length does not fit its queries");
            return;
        }
        fits &= take_query(n, at + 4, get_be32(at));
        at += 4 + get_be32(at);
    }
    if (at != end) {
        answer_error(n, ANSWER_ERR_INVALID, "the option's length does not fit its queries");
        return;
    }
    if (!fits) {
        answer_error(n, ANSWER_ERR_TOO_BIG, "changes can be told since one snapshot at a time");
        return;
    }
    if (count == 0 && n->option == OPT_LIST_META_CONTEXT) {
        n->wants_contexts = 1 << NBD_ALLOCATION;
        n->wants_snapshots = true;
    }
    ask_export(n, p + 4, name_len);
}

static void answer_context(struct nbd_negotiation *n, uint32_t id, const char *name,
                           const char *leaf)
{
    const uint32_t len = (uint32_t)strlen(name), leaf_len = (uint32_t)strlen(leaf);
    uint8_t *p = answer(n, ANSWER_META_CONTEXT, 4 + len + leaf_len);

    put_be32(p, n->option == OPT_SET_META_CONTEXT ? id : 0);
    memcpy(p + 4, name, len);
    memcpy(p + 4 + len, leaf, leaf_len);
}

static void answer_contexts(struct nbd_negotiation *n, const struct nbd_terms *terms)
{
    uint32_t contexts = terms->has_extents ? n->wants_contexts : 0;

    if (terms->has_extents && terms->since != 0)
        contexts |= 1 << NBD_CHANGES;
    if ((contexts & 1 << NBD_ALLOCATION) != 0)
        answer_context(n, NBD_ALLOCATION, context_allocation, "");
    if ((contexts & 1 << NBD_CHANGES) != 0)
        answer_context(n, NBD_CHANGES, context_changes, n->since);
    if (n->wants_snapshots && terms->has_extents) {
        n->ask = NBD_ASK_SNAPSHOTS;
        return;
    }
    if (n->option == OPT_SET_META_CONTEXT) {
        memcpy(n->status_name, n->name, sizeof(n->name));
        n->contexts = contexts;
        n->since_number = terms->since;
    }
    answer(n, ANSWER_ACK, 0);
    n->ask = NBD_ASK_MORE;
}

bool nbd_negotiation_snapshot(struct nbd_negotiation *n, const char *name)
{
    check(n->ask == NBD_ASK_SNAPSHOTS);

    if (NBD_OUT_MAX - n->out_len < ANSWER_HEADER_SIZE + 4 + sizeof(context_changes) + strlen(name))
        return false;
    answer_context(n, NBD_CHANGES, context_changes, name);
    return true;
}

/* ---- One option after the other ---- */

static void take_starttls(struct nbd_negotiation *n, uint32_t len)
{
    if (len != 0) {
        answer_error(n, ANSWER_ERR_INVALID, "STARTTLS has no payload");
    } else if (n->is_encrypted) {
        answer_error(n, ANSWER_ERR_INVALID, "the connection is already encrypted");
    } else if (n->tls == NBD_TLS_OFF) {
        answer_error(n, ANSWER_ERR_UNSUP,
                     "this server does not encrypt: set `tls` in [nbd] of its node file");
    } else {
        answer(n, ANSWER_ACK, 0);
        n->ask = NBD_ASK_ENCRYPT;
    }
}

/*
 * True: the client heard why there is no place for it. It may ask several things before it wants an
 * export, and only what it hears then is shown to people. So it is not cut off: its time ends soon.
 * EXPORT_NAME knows no answer for that.
 */
static bool refuse_client(struct nbd_negotiation *n)
{
    if (n->refusal == NULL || n->option == OPT_STARTTLS || n->option == OPT_STRUCTURED_REPLY ||
        n->option == OPT_ABORT)
        return false;
    if (n->option == OPT_EXPORT_NAME)
        n->ask = NBD_ASK_CLOSE;
    else
        answer_error(n, ANSWER_ERR_POLICY, n->refusal);
    return true;
}

/* True: it was, because the client has to encrypt first. */
static bool refuse_plain(struct nbd_negotiation *n)
{
    if (n->tls != NBD_TLS_REQUIRED || n->is_encrypted || n->option == OPT_STARTTLS ||
        n->option == OPT_ABORT)
        return false;
    n->was_told_to_encrypt = true;
    if (n->option == OPT_EXPORT_NAME)
        n->ask = NBD_ASK_CLOSE;
    else
        answer_error(n, ANSWER_ERR_TLS,
                     "this server wants clients from other hosts to encrypt (TLS)");
    return true;
}

static void take_option(struct nbd_negotiation *n, const uint8_t *payload, uint32_t len)
{
    switch (n->option) {
    case OPT_EXPORT_NAME:
        ask_export(n, payload, len);
        return;
    case OPT_INFO:
    case OPT_GO:
        take_info(n, payload, len);
        return;
    case OPT_LIST:
        if (len == 0)
            n->ask = NBD_ASK_LIST;
        else
            answer_error(n, ANSWER_ERR_INVALID, "LIST has no payload");
        return;
    case OPT_STRUCTURED_REPLY:
        if (len == 0)
            answer(n, ANSWER_ACK, 0);
        else
            answer_error(n, ANSWER_ERR_INVALID, "STRUCTURED_REPLY has no payload");
        n->is_structured |= len == 0;
        return;
    case OPT_LIST_META_CONTEXT:
    case OPT_SET_META_CONTEXT:
        take_contexts(n, payload, len);
        return;
    case OPT_STARTTLS:
        take_starttls(n, len);
        return;
    case OPT_ABORT:
        answer(n, ANSWER_ACK, 0);
        n->ask = NBD_ASK_CLOSE;
        return;
    default:
        never("an unknown option was not refused");
    }
}

static bool option_is_known(uint32_t option)
{
    return option == OPT_EXPORT_NAME || option == OPT_ABORT || option == OPT_LIST ||
           (option >= OPT_STARTTLS && option <= OPT_SET_META_CONTEXT);
}

/* Refuse an option unread. EXPORT_NAME knows no refusal but the end of the connection. */
static void refuse_option(struct nbd_negotiation *n, uint32_t len)
{
    if (n->option == OPT_EXPORT_NAME || len > NBD_PAYLOAD_DROP_MAX) {
        n->ask = NBD_ASK_CLOSE;
        return;
    }
    n->drop = len;
    if (option_is_known(n->option))
        answer_error(n, ANSWER_ERR_TOO_BIG, "the option's payload is too long");
    else
        answer_error(n, ANSWER_ERR_UNSUP, "this server does not support the option");
}

size_t nbd_negotiation_feed(struct nbd_negotiation *n, const uint8_t *data, size_t len)
{
    check(n->ask == NBD_ASK_MORE && n->out_len == 0);

    if (!n->has_flags)
        return take_client_flags(n, data, len);
    if (n->drop > 0)
        return take_dropped(n, len);
    if (len < NBD_OPTION_HEADER_SIZE)
        return 0;
    if (get_be64(data) != NBD_OPTION_MAGIC) {
        n->ask = NBD_ASK_CLOSE;
        return len;
    }
    n->option = get_be32(data + 8);
    n->since[0] = 0;

    uint32_t payload_len = get_be32(data + 12);
    if (!option_is_known(n->option) || payload_len > NBD_PAYLOAD_MAX) {
        refuse_option(n, payload_len);
        return NBD_OPTION_HEADER_SIZE;
    }
    if (len - NBD_OPTION_HEADER_SIZE < payload_len)
        return 0;
    if (!refuse_plain(n) && !refuse_client(n))
        take_option(n, data + NBD_OPTION_HEADER_SIZE, payload_len);
    return NBD_OPTION_HEADER_SIZE + payload_len;
}

bool nbd_name_is_snapshot(const char *name)
{
    return strchr(name, '@') != NULL;
}

static uint16_t export_flags(const struct nbd_terms *terms)
{
    return (uint16_t)(EXPORT_FLAGS | (terms->is_read_only ? EXPORT_READ_ONLY : 0) |
                      (terms->is_structured ? EXPORT_FLAGS_STRUCTURED : 0));
}

static void answer_text(struct nbd_negotiation *n, uint16_t info, const char *text)
{
    uint32_t len = (uint32_t)strlen(text);
    uint8_t *p = answer(n, ANSWER_INFO, 2 + len);

    put_be16(p, info);
    memcpy(p + 2, text, len);
}

static void answer_infos(struct nbd_negotiation *n, const struct nbd_terms *terms,
                         const char *description)
{
    uint8_t *p = answer(n, ANSWER_INFO, 12);
    put_be16(p, INFO_EXPORT);
    put_be64(p + 2, terms->size);
    put_be16(p + 10, export_flags(terms));

    if (n->wants_name)
        answer_text(n, INFO_NAME, n->name);
    if (n->wants_description && description[0] != 0)
        answer_text(n, INFO_DESCRIPTION, description);
    if (n->wants_block_size) {
        p = answer(n, ANSWER_INFO, 14);
        put_be16(p, INFO_BLOCK_SIZE);
        put_be32(p + 2, 1);
        put_be32(p + 6, NBD_BLOCK_PREFERRED);
        put_be32(p + 10, NBD_LEN_MAX);
    }
    answer(n, ANSWER_ACK, 0);
}

void nbd_negotiation_found(struct nbd_negotiation *n, struct nbd_terms *terms,
                           const char *description)
{
    check(n->ask == NBD_ASK_EXPORT && strlen(description) < NBD_DESCRIPTION_MAX);

    if (n->option == OPT_LIST_META_CONTEXT || n->option == OPT_SET_META_CONTEXT) {
        answer_contexts(n, terms);
        return;
    }
    terms->is_structured = n->is_structured;
    if (strcmp(n->status_name, n->name) == 0) {
        terms->contexts = n->contexts;
        terms->since = n->since_number;
    }
    if (n->option == OPT_EXPORT_NAME) {
        uint32_t padding = n->no_zeroes ? 0 : EXPORT_NAME_PADDING;
        uint8_t *p = out_reserve(n, 10 + padding);
        put_be64(p, terms->size);
        put_be16(p + 8, export_flags(terms));
        memset(p + 10, 0, padding);
    } else {
        answer_infos(n, terms, description);
    }
    n->ask = n->option == OPT_INFO ? NBD_ASK_MORE : NBD_ASK_TRANSMIT;
}

void nbd_negotiation_not_found(struct nbd_negotiation *n)
{
    if (n->option == OPT_EXPORT_NAME)
        n->ask = NBD_ASK_CLOSE;
    else if (n->ask == NBD_ASK_EXPORT && n->name[0] == 0)
        answer_error(n, ANSWER_ERR_UNKNOWN,
                     "there is no default export: name an image (LIST shows them)");
    else
        answer_error(n, ANSWER_ERR_UNKNOWN, "there is no image with this name (LIST shows them)");
}

void nbd_negotiation_refused(struct nbd_negotiation *n, const char *command)
{
    char text[NBD_OUT_MAX - ANSWER_HEADER_SIZE];

    check(n->ask == NBD_ASK_EXPORT);
    snprintf(text, sizeof(text), "this client may not open the image: %s%s",
             command[0] != 0 ? "grant it with " : "`skerry image show` says who may", command);
    if (n->option == OPT_EXPORT_NAME)
        n->ask = NBD_ASK_CLOSE;
    else
        answer_error(n, ANSWER_ERR_POLICY, text);
}

void nbd_negotiation_busy(struct nbd_negotiation *n, const char *why)
{
    if (n->option == OPT_EXPORT_NAME)
        n->ask = NBD_ASK_CLOSE;
    else
        answer_error(n, ANSWER_ERR_POLICY, why);
}

bool nbd_negotiation_begins(const struct nbd_negotiation *n)
{
    return n->option == OPT_GO || n->option == OPT_EXPORT_NAME;
}

bool nbd_negotiation_list_name(struct nbd_negotiation *n, const char *name, const char *description)
{
    check(n->ask == NBD_ASK_LIST);

    uint32_t len = (uint32_t)strlen(name), more = (uint32_t)strlen(description);
    check(len < NBD_NAME_MAX && more < NBD_DESCRIPTION_MAX);
    if (NBD_OUT_MAX - n->out_len < ANSWER_HEADER_SIZE + 4 + len + more)
        return false;
    uint8_t *p = answer(n, ANSWER_SERVER, 4 + len + more);
    put_be32(p, len);
    memcpy(p + 4, name, len);
    memcpy(p + 4 + len, description, more);
    return true;
}

bool nbd_negotiation_list_end(struct nbd_negotiation *n)
{
    check(n->ask == NBD_ASK_LIST || n->ask == NBD_ASK_SNAPSHOTS);

    if (NBD_OUT_MAX - n->out_len < ANSWER_HEADER_SIZE)
        return false;
    answer(n, ANSWER_ACK, 0);
    n->ask = NBD_ASK_MORE;
    return true;
}
