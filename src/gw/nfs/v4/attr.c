/*
 * NFSv4.1 file attributes: the supported set, and its XDR encoding and decoding. Owners and groups
 * are decimal numbers (RFC 8881, 5.9).
 */

#include <stdio.h>

#include "base/check.h"
#include "gw/nfs/v4/proto.h"

#define SECOND INT64_C(1000000000)

enum { BITS = 32 * NFS4_BITMAP_WORDS, VALUES_MAX = 512, ID_DIGITS_MAX = 10 };

/* Where the value of an attribute comes from, and whether it can be set. */
enum {
    CONSTANT = 1,
    OF_NUMBER = 2,
    OF_FILE = 4,
    OF_SPACE = 8,
    READABLE = CONSTANT | OF_NUMBER | OF_FILE | OF_SPACE,
    WRITABLE = 16,
};

static const uint8_t kinds[BITS] = {
    [FATTR4_SUPPORTED_ATTRS] = CONSTANT,
    [FATTR4_TYPE] = OF_FILE,
    [FATTR4_FH_EXPIRE_TYPE] = CONSTANT,
    [FATTR4_CHANGE] = OF_FILE,
    [FATTR4_SIZE] = OF_FILE | WRITABLE,
    [FATTR4_LINK_SUPPORT] = CONSTANT,
    [FATTR4_SYMLINK_SUPPORT] = CONSTANT,
    [FATTR4_NAMED_ATTR] = CONSTANT,
    [FATTR4_FSID] = OF_FILE,
    [FATTR4_UNIQUE_HANDLES] = CONSTANT,
    [FATTR4_LEASE_TIME] = CONSTANT,
    [FATTR4_RDATTR_ERROR] = CONSTANT,
    [FATTR4_ACLSUPPORT] = CONSTANT,
    [FATTR4_CANSETTIME] = CONSTANT,
    [FATTR4_CASE_INSENSITIVE] = CONSTANT,
    [FATTR4_CASE_PRESERVING] = CONSTANT,
    [FATTR4_CHOWN_RESTRICTED] = CONSTANT,
    [FATTR4_FILEHANDLE] = OF_FILE,
    [FATTR4_FILEID] = OF_NUMBER,
    [FATTR4_FILES_AVAIL] = OF_SPACE,
    [FATTR4_FILES_FREE] = OF_SPACE,
    [FATTR4_FILES_TOTAL] = OF_SPACE,
    [FATTR4_HOMOGENEOUS] = CONSTANT,
    [FATTR4_MAXFILESIZE] = CONSTANT,
    [FATTR4_MAXLINK] = CONSTANT,
    [FATTR4_MAXNAME] = CONSTANT,
    [FATTR4_MAXREAD] = CONSTANT,
    [FATTR4_MAXWRITE] = CONSTANT,
    [FATTR4_MODE] = OF_FILE | WRITABLE,
    [FATTR4_NO_TRUNC] = CONSTANT,
    [FATTR4_NUMLINKS] = OF_FILE,
    [FATTR4_OWNER] = OF_FILE | WRITABLE,
    [FATTR4_OWNER_GROUP] = OF_FILE | WRITABLE,
    [FATTR4_RAWDEV] = OF_FILE,
    [FATTR4_SPACE_AVAIL] = OF_SPACE,
    [FATTR4_SPACE_FREE] = OF_SPACE,
    [FATTR4_SPACE_TOTAL] = OF_SPACE,
    [FATTR4_SPACE_USED] = OF_FILE,
    [FATTR4_TIME_ACCESS] = OF_FILE,
    [FATTR4_TIME_ACCESS_SET] = WRITABLE,
    [FATTR4_TIME_DELTA] = CONSTANT,
    [FATTR4_TIME_METADATA] = OF_FILE,
    [FATTR4_TIME_MODIFY] = OF_FILE,
    [FATTR4_TIME_MODIFY_SET] = WRITABLE,
    [FATTR4_MOUNTED_ON_FILEID] = OF_NUMBER,
    [FATTR4_SUPPATTR_EXCLCREAT] = CONSTANT,
    [FATTR4_XATTR_SUPPORT] = CONSTANT,
};

/* ---- Bitmaps ---- */

/* The first bit of `b` from `bit` on, or BITS. */
static uint32_t bitmap_next(const struct nfs4_bitmap *b, uint32_t bit)
{
    for (; bit < BITS; bit = (bit / 32 + 1) * 32) {
        const uint32_t rest = b->words[bit / 32] >> bit % 32;
        if (rest != 0)
            return bit + (uint32_t)__builtin_ctz(rest);
    }
    return BITS;
}

static struct nfs4_bitmap bitmap_select(const struct nfs4_bitmap *b, unsigned kind)
{
    struct nfs4_bitmap selected = {.has_more = false};

    for (uint32_t bit = bitmap_next(b, 0); bit < BITS; bit = bitmap_next(b, bit + 1)) {
        if ((kinds[bit] & kind) != 0)
            selected.words[bit / 32] |= 1U << bit % 32;
    }
    return selected;
}

static bool bitmap_has_any(const struct nfs4_bitmap *b, unsigned kind)
{
    const struct nfs4_bitmap selected = bitmap_select(b, kind);

    return bitmap_next(&selected, 0) < BITS;
}

static bool bitmap_has_only(const struct nfs4_bitmap *b, unsigned kind)
{
    const struct nfs4_bitmap selected = bitmap_select(b, kind);

    return !b->has_more && memcmp(selected.words, b->words, sizeof(b->words)) == 0;
}

void nfs4_bitmap_limit(struct nfs4_bitmap *b, uint32_t minor_version)
{
    if (minor_version < 2 && nfs4_bitmap_has(b, FATTR4_XATTR_SUPPORT)) {
        b->words[FATTR4_XATTR_SUPPORT / 32] &= ~(1U << FATTR4_XATTR_SUPPORT % 32);
        b->has_more = true;
    }
}

void nfs4_bitmap_put(struct xdr_out *out, const struct nfs4_bitmap *b)
{
    uint32_t count = NFS4_BITMAP_WORDS;

    while (count > 0 && b->words[count - 1] == 0)
        count--;
    xdr_put_u32(out, count);
    for (uint32_t i = 0; i < count; i++)
        xdr_put_u32(out, b->words[i]);
}

bool nfs4_attrs_are_readable(const struct nfs4_bitmap *b)
{
    return !nfs4_bitmap_has(b, FATTR4_TIME_ACCESS_SET) &&
           !nfs4_bitmap_has(b, FATTR4_TIME_MODIFY_SET);
}

bool nfs4_attrs_need_file(const struct nfs4_bitmap *b)
{
    return bitmap_has_any(b, OF_FILE);
}

bool nfs4_attrs_need_space(const struct nfs4_bitmap *b)
{
    return bitmap_has_any(b, OF_SPACE);
}

/* ---- Values out ---- */

static void put_time(struct xdr_out *out, int64_t ns)
{
    const bool borrows = ns % SECOND < 0;

    xdr_put_u64(out, (uint64_t)(ns / SECOND - borrows));
    xdr_put_u32(out, (uint32_t)(ns % SECOND + borrows * SECOND));
}

static void put_id(struct xdr_out *out, uint32_t id)
{
    char text[ID_DIGITS_MAX + 1];

    xdr_put_opaque(out, text, (size_t)snprintf(text, sizeof(text), "%u", id));
}

static void put_supported(struct xdr_out *out, unsigned kind, uint32_t minor_version)
{
    static const struct nfs4_bitmap all = {.words = {UINT32_MAX, UINT32_MAX, UINT32_MAX}};
    struct nfs4_bitmap supported = bitmap_select(&all, kind);

    nfs4_bitmap_limit(&supported, minor_version);
    nfs4_bitmap_put(out, &supported);
}

static void put_constant(struct xdr_out *out, uint32_t bit, uint32_t minor_version)
{
    /* Those that are not listed are zero: handles never expire, and there are no ACLs. */
    static const uint32_t words[BITS] = {
        [FATTR4_LINK_SUPPORT] = true,     [FATTR4_SYMLINK_SUPPORT] = true,
        [FATTR4_UNIQUE_HANDLES] = true,   [FATTR4_LEASE_TIME] = NFS4_LEASE_S,
        [FATTR4_CANSETTIME] = true,       [FATTR4_CASE_PRESERVING] = true,
        [FATTR4_CHOWN_RESTRICTED] = true, [FATTR4_HOMOGENEOUS] = true,
        [FATTR4_MAXLINK] = FS_LINKS_MAX,  [FATTR4_MAXNAME] = FS_NAME_MAX,
        [FATTR4_NO_TRUNC] = true,         [FATTR4_XATTR_SUPPORT] = true,
    };

    if (bit == FATTR4_SUPPORTED_ATTRS)
        put_supported(out, READABLE | WRITABLE, minor_version);
    else if (bit == FATTR4_SUPPATTR_EXCLCREAT)
        put_supported(out, WRITABLE, minor_version);
    else if (bit == FATTR4_MAXFILESIZE)
        xdr_put_u64(out, FS_SIZE_MAX);
    else if (bit == FATTR4_MAXREAD || bit == FATTR4_MAXWRITE)
        xdr_put_u64(out, NFS_DATA_MAX);
    else if (bit == FATTR4_TIME_DELTA)
        put_time(out, 1);
    else
        xdr_put_u32(out, words[bit]);
}

static void put_of_file(struct xdr_out *out, uint32_t bit, const struct nfs4_object *object)
{
    const struct fs_attr *a = object->attr;

    check(a != NULL);
    switch (bit) {
    case FATTR4_TYPE:
        xdr_put_u32(out, a->type);
        break;
    case FATTR4_CHANGE: /* ctime rises with every change */
        xdr_put_u64(out, (uint64_t)a->ctime_ns);
        break;
    case FATTR4_SIZE:
        xdr_put_u64(out, a->size);
        break;
    case FATTR4_FSID:
        xdr_put_u64(out, object->volume);
        xdr_put_u64(out, 0);
        break;
    case FATTR4_FILEHANDLE:
        xdr_put_opaque(out, object->handle, NFS_HANDLE_SIZE);
        break;
    case FATTR4_MODE:
        xdr_put_u32(out, a->mode);
        break;
    case FATTR4_NUMLINKS:
        xdr_put_u32(out, a->links);
        break;
    case FATTR4_OWNER:
        put_id(out, a->uid);
        break;
    case FATTR4_OWNER_GROUP:
        put_id(out, a->gid);
        break;
    case FATTR4_RAWDEV:
        xdr_put_u32(out, a->major);
        xdr_put_u32(out, a->minor);
        break;
    case FATTR4_SPACE_USED:
        xdr_put_u64(out, a->used);
        break;
    case FATTR4_TIME_ACCESS:
        put_time(out, a->atime_ns);
        break;
    case FATTR4_TIME_METADATA:
        put_time(out, a->ctime_ns);
        break;
    case FATTR4_TIME_MODIFY:
        put_time(out, a->mtime_ns);
        break;
    default:
        never("not an attribute of a file");
    }
}

static uint64_t value_of_space(uint32_t bit, const struct fs_reply *space)
{
    check(space != NULL);
    if (bit <= FATTR4_FILES_TOTAL)
        return bit == FATTR4_FILES_TOTAL ? space->files_total : space->files_free;
    return bit == FATTR4_SPACE_TOTAL ? space->bytes_total : space->bytes_free;
}

static void put_values(struct xdr_out *out, const struct nfs4_bitmap *b,
                       const struct nfs4_object *object)
{
    for (uint32_t bit = bitmap_next(b, 0); bit < BITS; bit = bitmap_next(b, bit + 1)) {
        if (kinds[bit] == CONSTANT)
            put_constant(out, bit, object->minor_version);
        else if (kinds[bit] == OF_SPACE)
            xdr_put_u64(out, value_of_space(bit, object->space));
        else if (bit == FATTR4_MOUNTED_ON_FILEID && object->file == FS_ROOT)
            xdr_put_u64(out, FS_ROOT + object->volume); /* its number in the root tree */
        else if (kinds[bit] == OF_NUMBER)
            xdr_put_u64(out, object->file);
        else
            put_of_file(out, bit, object);
    }
}

void nfs4_attrs_put(struct xdr_out *out, const struct nfs4_bitmap *wanted,
                    const struct nfs4_object *object)
{
    const unsigned known = CONSTANT | OF_NUMBER | (object->attr != NULL ? OF_FILE : 0) |
                           (object->space != NULL ? OF_SPACE : 0);
    const struct nfs4_bitmap sent = bitmap_select(wanted, known);
    uint8_t bytes[VALUES_MAX];
    struct xdr_out values = xdr_out(bytes, sizeof(bytes));

    put_values(&values, &sent, object);
    check(!values.is_full);
    nfs4_bitmap_put(out, &sent);
    xdr_put_opaque(out, bytes, values.len);
}

enum nfs4_status nfs4_attrs_compare(const struct nfs4_op *op, const struct nfs4_object *object)
{
    uint8_t bytes[VALUES_MAX];
    struct xdr_out values = xdr_out(bytes, sizeof(bytes));

    if (!nfs4_attrs_are_readable(&op->attrs) || nfs4_bitmap_has(&op->attrs, FATTR4_RDATTR_ERROR))
        return NFS4ERR_INVAL;
    if (!bitmap_has_only(&op->attrs, READABLE))
        return NFS4ERR_ATTRNOTSUPP;
    put_values(&values, &op->attrs, object);
    const bool is_same =
        values.len == op->values.len && memcmp(bytes, op->values.base, values.len) == 0;
    return is_same ? NFS4ERR_SAME : NFS4ERR_NOT_SAME;
}

/* ---- Values in ---- */

static enum nfs4_status get_id(struct xdr_in *in, uint32_t *out)
{
    const struct slice text = xdr_get_opaque(in, NFS4_OPAQUE_MAX);
    const uint8_t *digits = text.base;
    uint64_t id = 0;

    for (size_t i = 0; i < text.len; i++) {
        id = id * 10 + digits[i] - '0';
        if (digits[i] < '0' || digits[i] > '9' || id > UINT32_MAX)
            return NFS4ERR_BADOWNER;
    }
    *out = (uint32_t)id;
    return text.len > 0 ? NFS4_OK : NFS4ERR_INVAL;
}

/* A time that cannot be stored is clamped, as local file systems do. */
static enum nfs4_status get_time(struct xdr_in *in, int64_t *out)
{
    const int64_t limit = INT64_MAX / SECOND - 1;
    int64_t seconds = (int64_t)xdr_get_u64(in);
    const uint32_t ns = xdr_get_u32(in);

    if (ns >= SECOND)
        return NFS4ERR_INVAL;
    if (seconds > limit || seconds < -limit)
        seconds = seconds > 0 ? limit : -limit;
    *out = seconds * SECOND + ns;
    return NFS4_OK;
}

static enum nfs4_status get_value(struct xdr_in *in, uint32_t bit, struct fs_request *r)
{
    switch (bit) {
    case FATTR4_SIZE:
        r->set_mask |= FS_SET_SIZE;
        r->set.size = xdr_get_u64(in);
        return NFS4_OK;
    case FATTR4_MODE:
        r->set_mask |= FS_SET_MODE;
        r->set.mode = xdr_get_u32(in) & 07777;
        return NFS4_OK;
    case FATTR4_OWNER:
        r->set_mask |= FS_SET_UID;
        return get_id(in, &r->set.uid);
    case FATTR4_OWNER_GROUP:
        r->set_mask |= FS_SET_GID;
        return get_id(in, &r->set.gid);
    case FATTR4_TIME_ACCESS_SET:
        r->set_mask |= xdr_get_bool(in) ? FS_SET_ATIME : FS_SET_ATIME_NOW;
        return r->set_mask & FS_SET_ATIME ? get_time(in, &r->set.atime_ns) : NFS4_OK;
    case FATTR4_TIME_MODIFY_SET:
        r->set_mask |= xdr_get_bool(in) ? FS_SET_MTIME : FS_SET_MTIME_NOW;
        return r->set_mask & FS_SET_MTIME ? get_time(in, &r->set.mtime_ns) : NFS4_OK;
    default:
        return NFS4ERR_INVAL; /* it is read-only */
    }
}

enum nfs4_status nfs4_attrs_parse(const struct nfs4_op *op, struct fs_request *out)
{
    const struct nfs4_bitmap *b = &op->attrs;
    struct xdr_in in = xdr_in(op->values.len > 0 ? op->values : (struct slice){"", 0});

    if (!bitmap_has_only(b, READABLE | WRITABLE))
        return NFS4ERR_ATTRNOTSUPP;
    for (uint32_t bit = bitmap_next(b, 0); bit < BITS; bit = bitmap_next(b, bit + 1)) {
        const enum nfs4_status status = get_value(&in, bit, out);
        if (status != NFS4_OK && !in.is_bad)
            return status;
    }
    return in.is_bad || in.at != in.end ? NFS4ERR_BADXDR : NFS4_OK;
}
