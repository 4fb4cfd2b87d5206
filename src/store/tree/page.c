#include "store/tree/page.h"

#include <errno.h>

#include "base/crc32c.h"

enum {
    PAGE_VERSION = 1,
    PAGE_OF_ROOTS = 0xff, /* in place of a tree's number */

    HEADER_VERSION = 4,
    HEADER_TREE = 6,
    HEADER_LEVEL = 7,
    HEADER_NONCE = 8,
    HEADER_CUT = 16,
    HEADER_COUNT = 24,
    HEADER_USED = 26,

    POINTER_NEWEST = TREE_KEY,
    POINTER_USED = POINTER_NEWEST + 8,
    POINTER_ADDRESS = POINTER_USED + 2,
    POINTER_HAS_TOMBSTONES = 0x8000, /* in POINTER_USED */

    ROOT_HEIGHT = TREE_ADDRESS_BYTES,
    ROOT_CHARGE = ROOT_HEIGHT + 4,
    ROOT_BYTES = ROOT_CHARGE + 8,
};

static_assert(POINTER_ADDRESS + TREE_ADDRESS_BYTES == TREE_POINTER_MIRRORED, "README.md");
static_assert(sizeof(struct tree_key) == TREE_KEY, "keys are compared in place");

static const char page_magic[4] = {'S', 'K', 'P', 'G'};

/* ---- Keys and addresses ---- */

#define ONES 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff
const struct tree_key tree_key_end = {{ONES, ONES, ONES}};

struct tree_key tree_key_after(const struct tree_key *key, uint32_t prefix)
{
    struct tree_key after = {{0}};

    check(prefix <= TREE_KEY);
    memcpy(after.bytes, key->bytes, prefix);
    for (uint32_t i = prefix; i-- > 0;) {
        if (++after.bytes[i] != 0)
            return after;
    }
    return tree_key_end;
}

void tree_address_seal(struct tree_address *a, const uint8_t page[TREE_PAGE])
{
    a->crc = crc32c(0, page, TREE_PAGE);
    a->crc2 = block_crc2(page);
}

bool tree_address_matches(const struct tree_address *a, const uint8_t page[TREE_PAGE])
{
    return a->crc == crc32c(0, page, TREE_PAGE) && a->crc2 == block_crc2(page);
}

/* ---- Writing ---- */

static void header_put(uint8_t *page, uint32_t tree, uint64_t nonce, uint64_t cut)
{
    memcpy(page, page_magic, sizeof(page_magic));
    put_u16(page + HEADER_VERSION, PAGE_VERSION);
    page[HEADER_TREE] = (uint8_t)tree;
    put_u64(page + HEADER_NONCE, nonce);
    put_u64(page + HEADER_CUT, cut);
}

void tree_page_begin(struct tree_page *p, uint8_t bytes[TREE_PAGE], uint32_t level)
{
    check(level < TREE_HEIGHT_MAX);
    memset(bytes, 0, TREE_PAGE);
    p->bytes = bytes;
    p->level = level;
    p->count = p->used = 0;
}

static uint8_t *page_append(struct tree_page *p, const struct tree_key *key, uint32_t size)
{
    const uint32_t offset = TREE_PAGE_HEADER + p->used;

    check(offset + size <= TREE_PAGE);
    check(p->count == 0 || tree_key_less(tree_page_key(p, p->count - 1), key));
    p->offsets[p->count++] = (uint16_t)offset;
    p->used += size;
    return p->bytes + offset;
}

void tree_page_add_item(struct tree_page *p, const struct tree_item *item)
{
    check(p->level == 0);
    tree_item_put(page_append(p, &item->key, tree_item_size(item)), item);
}

void tree_page_add_pointer(struct tree_page *p, const struct tree_pointer *child)
{
    const uint32_t size = child->address.mirror != 0 ? TREE_POINTER_MIRRORED : TREE_POINTER;
    const uint32_t flag = child->summary.has_tombstones ? POINTER_HAS_TOMBSTONES : 0;
    uint8_t bytes[TREE_POINTER_MIRRORED];

    check(p->level == child->level + 1 && child->used > 0 && child->address.slot != 0);
    memcpy(bytes, &child->first, TREE_KEY);
    put_u64(bytes + POINTER_NEWEST, child->summary.newest);
    put_u16(bytes + POINTER_USED, (uint16_t)(child->used | flag));
    tree_address_put(bytes + POINTER_ADDRESS, &child->address);
    memcpy(page_append(p, &child->first, size), bytes, size);
}

void tree_page_seal(struct tree_page *p, const struct tree_format *f, uint64_t cut,
                    struct tree_pointer *out)
{
    check(p->count > 0);
    check(p->level == 0 || p->used == p->count * tree_pointer_size(f, p->level - 1));
    header_put(p->bytes, f->id, f->nonce, cut);
    p->bytes[HEADER_LEVEL] = (uint8_t)p->level;
    put_u16(p->bytes + HEADER_COUNT, (uint16_t)p->count);
    put_u16(p->bytes + HEADER_USED, (uint16_t)p->used);

    *out = (struct tree_pointer){.first = *tree_page_key(p, 0), .level = p->level, .used = p->used};
    tree_address_seal(&out->address, p->bytes);
    for (uint32_t i = 0; i < p->count; i++) {
        const struct tree_summary summary = tree_page_summary(p, f, i);
        if (summary.newest > out->summary.newest)
            out->summary.newest = summary.newest;
        out->summary.has_tombstones |= summary.has_tombstones;
    }
}

/* ---- Reading ---- */

static bool header_matches(const uint8_t *page, uint32_t tree, uint64_t nonce)
{
    return memcmp(page, page_magic, sizeof(page_magic)) == 0 &&
           get_u16(page + HEADER_VERSION) == PAGE_VERSION && page[HEADER_TREE] == tree &&
           get_u64(page + HEADER_NONCE) == nonce;
}

static struct tree_summary pointer_summary(const uint8_t *at)
{
    return (struct tree_summary){get_u64(at + POINTER_NEWEST),
                                 (get_u16(at + POINTER_USED) & POINTER_HAS_TOMBSTONES) != 0};
}

static uint32_t pointer_used(const uint8_t *at)
{
    return get_u16(at + POINTER_USED) & (POINTER_HAS_TOMBSTONES - 1u);
}

static struct tree_address pointer_address(const uint8_t *at, uint32_t size)
{
    uint8_t padded[TREE_ADDRESS_BYTES] = {0};

    if (size == TREE_POINTER_MIRRORED)
        return tree_address_get(at + POINTER_ADDRESS);
    memcpy(padded, at + POINTER_ADDRESS, TREE_POINTER - POINTER_ADDRESS);
    return tree_address_get(padded);
}

/* These two return the size of what lies at `at`, or 0 if it is invalid. */
static uint32_t item_validate(const struct tree_format *f, const uint8_t *at, uint32_t left)
{
    if (left < TREE_ITEM_HEADER)
        return 0;

    const struct tree_item item = tree_item_get(at);
    if (tree_item_size(&item) > left || (f->is_valid != NULL && !f->is_valid(f->arg, &item)))
        return 0;
    return tree_item_size(&item);
}

static uint32_t pointer_validate(uint32_t size, const uint8_t *at, uint32_t left)
{
    if (left < size || pointer_used(at) < TREE_ITEM_HEADER || pointer_used(at) > TREE_PAYLOAD)
        return 0;

    const struct tree_address a = pointer_address(at, size);
    if (a.slot == 0 || a.slot == a.mirror || (size == TREE_POINTER_MIRRORED && a.mirror == 0))
        return 0;
    return size;
}

int tree_page_open(struct tree_page *p, const struct tree_format *f, uint8_t bytes[TREE_PAGE])
{
    uint32_t offset = TREE_PAGE_HEADER;

    p->bytes = bytes;
    p->level = bytes[HEADER_LEVEL];
    p->count = get_u16(bytes + HEADER_COUNT);
    p->used = get_u16(bytes + HEADER_USED);
    if (!header_matches(bytes, f->id, f->nonce) || p->level >= TREE_HEIGHT_MAX || p->count == 0 ||
        p->count > TREE_ITEMS_MAX || p->used > TREE_PAYLOAD)
        return -EBADMSG;

    const uint32_t end = TREE_PAGE_HEADER + p->used;
    for (uint32_t i = 0; i < p->count; i++) {
        const uint8_t *at = bytes + offset;
        const uint32_t size =
            p->level == 0 ? item_validate(f, at, end - offset)
                          : pointer_validate(tree_pointer_size(f, p->level - 1), at, end - offset);
        p->offsets[i] = (uint16_t)offset;
        if (size == 0 || (i > 0 && !tree_key_less(tree_page_key(p, i - 1), tree_page_key(p, i))))
            return -EBADMSG;
        offset += size;
    }
    return offset == end ? 0 : -EBADMSG;
}

bool tree_page_fits(const struct tree_page *p, const struct tree_pointer *self)
{
    const bool is_root = self->used == 0;

    if (p->level != self->level || !tree_key_less(tree_page_key(p, p->count - 1), &self->end))
        return false;
    return is_root ||
           (p->used == self->used && tree_key_compare(tree_page_key(p, 0), &self->first) == 0);
}

uint64_t tree_page_cut(const struct tree_page *p)
{
    return get_u64(p->bytes + HEADER_CUT);
}

struct tree_item tree_page_item(const struct tree_page *p, uint32_t index)
{
    check(p->level == 0 && index < p->count);
    return tree_item_get(p->bytes + p->offsets[index]);
}

struct tree_summary tree_page_summary(const struct tree_page *p, const struct tree_format *f,
                                      uint32_t index)
{
    if (p->level > 0)
        return pointer_summary(p->bytes + p->offsets[index]);
    if (f->summarize == NULL)
        return (struct tree_summary){0};

    const struct tree_item item = tree_page_item(p, index);
    return f->summarize(&item);
}

struct tree_pointer tree_page_pointer(const struct tree_page *p, uint32_t index,
                                      const struct tree_key *end)
{
    check(p->level > 0 && index < p->count);

    const uint8_t *at = p->bytes + p->offsets[index];
    return (struct tree_pointer){
        .first = *tree_page_key(p, index),
        .end = index + 1 < p->count ? *tree_page_key(p, index + 1) : *end,
        .address = pointer_address(at, p->used / p->count),
        .summary = pointer_summary(at),
        .level = p->level - 1,
        .used = pointer_used(at),
    };
}

uint32_t tree_page_search(const struct tree_page *p, const struct tree_key *key)
{
    uint32_t low = 0, high = p->count;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        const int order = tree_key_compare(tree_page_key(p, middle), key);
        if (order == 0)
            return middle;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return p->level > 0 && low > 0 ? low - 1 : low;
}

/* ---- The checkpoint page ---- */

void tree_roots_encode(uint8_t page[TREE_PAGE], uint64_t nonce, uint64_t cut,
                       const struct tree_root roots[TREE_COUNT])
{
    uint8_t *at = page + TREE_PAGE_HEADER;

    memset(page, 0, TREE_PAGE);
    header_put(page, PAGE_OF_ROOTS, nonce, cut);
    put_u16(page + HEADER_COUNT, TREE_COUNT);
    put_u16(page + HEADER_USED, TREE_COUNT * ROOT_BYTES);
    for (uint32_t i = 0; i < TREE_COUNT; i++, at += ROOT_BYTES) {
        tree_address_put(at, &roots[i].address);
        put_u32(at + ROOT_HEIGHT, roots[i].height);
        put_u64(at + ROOT_CHARGE, roots[i].charge);
    }
}

int tree_roots_decode(const uint8_t page[TREE_PAGE], uint64_t nonce, uint64_t *cut,
                      struct tree_root roots[TREE_COUNT])
{
    const uint8_t *at = page + TREE_PAGE_HEADER;

    if (!header_matches(page, PAGE_OF_ROOTS, nonce) || get_u16(page + HEADER_COUNT) != TREE_COUNT)
        return -EBADMSG;
    *cut = get_u64(page + HEADER_CUT);
    for (uint32_t i = 0; i < TREE_COUNT; i++, at += ROOT_BYTES) {
        roots[i] = (struct tree_root){.address = tree_address_get(at),
                                      .height = get_u32(at + ROOT_HEIGHT),
                                      .charge = get_u64(at + ROOT_CHARGE)};
        if (roots[i].height > TREE_HEIGHT_MAX ||
            (roots[i].height == 0) != (roots[i].address.slot == 0))
            return -EBADMSG;
    }
    return 0;
}
