#include "transfer/diff.h"

#include <string.h>

#include "base/bytes.h"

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

size_t diff_put_head(uint8_t dst[DIFF_HEAD_MAX], const struct diff_head *head)
{
    size_t len = MAGIC;

    memcpy(dst, magic, MAGIC);
    len += put_name(dst + len, 'f', head->from);
    len += put_name(dst + len, 't', head->to);
    dst[len] = 's';
    put_u64(dst + len + 1, head->size);
    return len + 9;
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

const char *diff_read_head(struct diff_reader *r)
{
    uint8_t begin[MAGIC];
    const char *wrong = NULL;

    r->head = (struct diff_head){0};
    if (!r->read(r->arg, begin, sizeof(begin)) || !diff_has_magic(begin, sizeof(begin)))
        return "it does not begin with \"rbd diff v1\"";
    while (wrong == NULL) {
        if (!r->read(r->arg, &r->tag, 1))
            return truncated;
        if (r->tag == 'f')
            wrong = read_name(r, r->head.from);
        else if (r->tag == 't')
            wrong = read_name(r, r->head.to);
        else if (r->tag == 's')
            wrong = read_size(r);
        else
            return NULL;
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
