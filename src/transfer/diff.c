#include "transfer/diff.h"

#include <string.h>

#include "base/bytes.h"
#include "meta/lineage.h"

static const char magic[] = "rbd diff v1\n";

enum { MAGIC = sizeof(magic) - 1 };

/* ---- Writing ---- */

static size_t put_name(uint8_t *dst, char tag, const char *name)
{
    const size_t len = strlen(name);

    if (len == 0)
        return 0;
    dst[0] = (uint8_t)tag;
    put_u32(dst + 1, (uint32_t)len);
    memcpy(dst + 5, name, len);
    return 5 + len;
}

static size_t put_size(uint8_t *dst, uint64_t size)
{
    dst[0] = 's';
    put_u64(dst + 1, size);
    return 9;
}

static size_t put_lineages(uint8_t *dst, const struct diff_head *head)
{
    const uint64_t lineages[] = {head->from_lineage, head->to_lineage};
    const bool has_base = head->from[0] != '\0';
    size_t len = 0;

    for (uint32_t bit = 0; bit < DIFF_LINEAGE_BITS; bit++) {
        if ((lineages[bit / 64] >> bit % 64 & 1) == 0)
            len += put_size(dst + len, head->size);
        else
            len += put_name(dst + len, has_base ? 'f' : 't', has_base ? head->from : head->to);
    }
    return len;
}

size_t diff_put_head(uint8_t dst[DIFF_HEAD_MAX], const struct diff_head *head)
{
    size_t len = MAGIC;

    memcpy(dst, magic, MAGIC);
    len += put_name(dst + len, 'f', head->from);
    len += put_name(dst + len, 't', head->to);
    len += put_size(dst + len, head->size);
    if (head->from_lineage != 0 || head->to_lineage != 0)
        len += put_lineages(dst + len, head);
    return len;
}

size_t diff_put_record(uint8_t dst[DIFF_RECORD], char tag, uint64_t offset, uint64_t len)
{
    dst[0] = (uint8_t)tag;
    put_u64(dst + 1, offset);
    put_u64(dst + 9, len);
    return DIFF_RECORD;
}

/* ---- Reading ---- */

static const char truncated[] = "it ends in the middle";

bool diff_has_magic(const void *bytes, size_t len)
{
    return len >= MAGIC && memcmp(bytes, magic, MAGIC) == 0;
}

static const char *read_name(struct diff_reader *r, char dst[META_NAME_MAX])
{
    uint8_t len[4];

    if (!r->read(r->arg, len, sizeof(len)))
        return truncated;
    if (get_u32(len) == 0 || get_u32(len) >= META_NAME_MAX)
        return "the name of a snapshot in it is too long, or empty";
    if (!r->read(r->arg, dst, get_u32(len)))
        return truncated;
    dst[get_u32(len)] = '\0';
    return strlen(dst) == get_u32(len) ? NULL : "the name of a snapshot in it is none";
}

static const char *read_size(struct diff_reader *r)
{
    uint8_t size[8];

    if (!r->read(r->arg, size, sizeof(size)))
        return truncated;
    r->head.has_size = true;
    r->head.size = get_u64(size);
    return NULL;
}

/* The head records that have repeated an earlier one, as bits. */
struct repeats {
    uint64_t count;
    uint64_t lineages[DIFF_LINEAGE_BITS / 64];
};

/* Reads the head record whose tag is r->tag. */
static const char *read_head_record(struct diff_reader *r, struct repeats *repeats)
{
    const struct diff_head before = r->head;
    const char *wrong =
        r->tag == 's' ? read_size(r) : read_name(r, r->tag == 'f' ? r->head.from : r->head.to);
    const bool is_repeat =
        r->tag == 's' ? before.has_size : (r->tag == 'f' ? before.from : before.to)[0] != '\0';

    if (wrong != NULL || !is_repeat)
        return wrong;
    if (r->head.size != before.size || strcmp(r->head.from, before.from) != 0 ||
        strcmp(r->head.to, before.to) != 0)
        return "its header contradicts itself";
    if (repeats->count < DIFF_LINEAGE_BITS && r->tag != 's')
        repeats->lineages[repeats->count / 64] |= UINT64_C(1) << repeats->count % 64;
    repeats->count++;
    return NULL;
}

static const char *take_lineages(struct diff_head *head, const struct repeats *repeats)
{
    if (repeats->count != DIFF_LINEAGE_BITS)
        return NULL;
    head->from_lineage = repeats->lineages[0];
    head->to_lineage = repeats->lineages[1];
    return head->from_lineage <= (head->from[0] != '\0' ? LINEAGE_MAX : 0) &&
                   head->to_lineage <= (head->to[0] != '\0' ? LINEAGE_MAX : 0)
               ? NULL
               : "the identity of a snapshot in it is invalid";
}

const char *diff_read_head(struct diff_reader *r)
{
    uint8_t begin[MAGIC];
    struct repeats repeats = {0};
    const char *wrong = NULL;

    r->head = (struct diff_head){0};
    if (!r->read(r->arg, begin, sizeof(begin)) || !diff_has_magic(begin, sizeof(begin)))
        return "it does not begin with \"rbd diff v1\"";
    while (wrong == NULL) {
        if (!r->read(r->arg, &r->tag, 1))
            return truncated;
        if (r->tag != 'f' && r->tag != 't' && r->tag != 's')
            return take_lineages(&r->head, &repeats);
        wrong = read_head_record(r, &repeats);
    }
    return wrong;
}

const char *diff_read_record(struct diff_reader *r, struct diff_record *out)
{
    uint8_t range[DIFF_RECORD - 1];
    const uint64_t size = r->head.has_size ? r->head.size : UINT64_MAX;

    if (r->tag == 0 && !r->read(r->arg, &r->tag, 1))
        return truncated;
    *out = (struct diff_record){.tag = r->tag};
    r->tag = 0;
    if (out->tag == 'e')
        return NULL;
    if (out->tag != 'w' && out->tag != 'z')
        return "it has a record of unknown kind";
    if (!r->read(r->arg, range, sizeof(range)))
        return truncated;
    out->offset = get_u64(range);
    out->len = get_u64(range + 8);
    return out->offset <= size && out->len <= size - out->offset
               ? NULL
               : "it has data beyond the end of the image";
}
