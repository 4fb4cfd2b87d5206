/*
 * Pages of the copy-on-write B+tree: encoding and validation, pure. README.md has the layouts.
 *
 * A page has no checksum of its own. Whatever points to it holds two, so a stale or misplaced page
 * is as invalid as a corrupt one.
 */

#ifndef STORE_TREE_PAGE_H
#define STORE_TREE_PAGE_H

#include "store/format.h"

enum {
    TREE_PAGE = STORE_BLOCK,
    TREE_PAGE_HEADER = 64,
    TREE_PAYLOAD = TREE_PAGE - TREE_PAGE_HEADER,
    TREE_KEY = 24,
    TREE_ITEM_HEADER = TREE_KEY + 2,
    TREE_VALUE_MAX = TREE_PAYLOAD - TREE_ITEM_HEADER,
    TREE_ITEMS_MAX = TREE_PAYLOAD / TREE_ITEM_HEADER,
    TREE_POINTER = 48,
    TREE_POINTER_MIRRORED = 54,
    TREE_HEIGHT_MAX = 12,
};

enum tree_id { TREE_OBJECTS, TREE_CATALOG, TREE_COUNT };

/* ---- Keys and items ---- */

/* Ordered as by memcmp(). */
struct tree_key {
    uint8_t bytes[TREE_KEY];
};

/* All ones: the end of every tree, and the key of no item. */
extern const struct tree_key tree_key_end;

/* A big-endian field of `size` bytes, 8 at most. */
static inline void tree_key_put(struct tree_key *key, uint32_t offset, uint32_t size,
                                uint64_t value)
{
    const uint64_t big = htobe64(value);

    memcpy(key->bytes + offset, (const uint8_t *)&big + sizeof(big) - size, size);
}

static inline uint64_t tree_key_get(const struct tree_key *key, uint32_t offset, uint32_t size)
{
    uint64_t big = 0;

    memcpy((uint8_t *)&big + sizeof(big) - size, key->bytes + offset, size);
    return be64toh(big);
}

/* By words: a call of memcmp() would cost more than the comparison. */
static inline int tree_key_compare(const struct tree_key *a, const struct tree_key *b)
{
    for (uint32_t offset = 0; offset < TREE_KEY; offset += 8) {
        const uint64_t x = tree_key_get(a, offset, 8), y = tree_key_get(b, offset, 8);
        if (x != y)
            return x < y ? -1 : 1;
    }
    return 0;
}

static inline bool tree_key_less(const struct tree_key *a, const struct tree_key *b)
{
    return tree_key_compare(a, b) < 0;
}

/* The lowest key above all that share the first `prefix` bytes; with TREE_KEY, the successor. */
struct tree_key tree_key_after(const struct tree_key *key, uint32_t prefix);

struct tree_item {
    struct tree_key key;
    struct slice value;
};

static inline uint32_t tree_item_size(const struct tree_item *item)
{
    return TREE_ITEM_HEADER + (uint32_t)item->value.len;
}

static inline void tree_item_put(uint8_t *at, const struct tree_item *item)
{
    memcpy(at, &item->key, TREE_KEY);
    put_u16(at + TREE_KEY, (uint16_t)item->value.len);
    if (item->value.len > 0)
        memcpy(at + TREE_ITEM_HEADER, item->value.base, item->value.len);
}

static inline struct tree_item tree_item_get(const uint8_t *at)
{
    return (struct tree_item){*(const struct tree_key *)at,
                              {at + TREE_ITEM_HEADER, get_u16(at + TREE_KEY)}};
}

/* Of an item, or of all items below a pointer. Seeks use it to skip subtrees. */
struct tree_summary {
    uint64_t newest; /* version */
    bool has_tombstones;
};

/* ---- Addresses ---- */

static inline bool tree_address_equal(const struct tree_address *a, const struct tree_address *b)
{
    return a->slot == b->slot && a->crc == b->crc && a->crc2 == b->crc2;
}

/* Sets both checksums. */
void tree_address_seal(struct tree_address *a, const uint8_t page[TREE_PAGE]);
bool tree_address_matches(const struct tree_address *a, const uint8_t page[TREE_PAGE]);

/* A page as its parent describes it. */
struct tree_pointer {
    struct tree_key first; /* exactly its lowest key; zeros for a root */
    struct tree_key end;   /* where the next page of its level begins; not stored */
    struct tree_address address;
    struct tree_summary summary;
    uint32_t level; /* 0: a leaf */
    uint32_t used;  /* bytes of payload; 0 for a root, whose size nobody records */
};

/* ---- Pages ---- */

/* What the pages of one tree have in common. */
struct tree_format {
    uint64_t nonce;
    enum tree_id id;
    /* Pages of this level and above have a mirror. The root is never lower, so it always has one. */
    uint32_t mirrored_from;
    /* Optional: asked about each item when a leaf is read. One refusal makes the page bad. */
    bool (*is_valid)(void *arg, const struct tree_item *item);
    struct tree_summary (*summarize)(const struct tree_item *item); /* optional */
    void *arg;
};

/* A view of a valid page, or of one that is being built. */
struct tree_page {
    uint8_t *bytes;
    uint32_t level, count, used;
    uint16_t offsets[TREE_ITEMS_MAX];
};

/* Of a pointer to a page of `level`. */
static inline uint32_t tree_pointer_size(const struct tree_format *f, uint32_t level)
{
    return level >= f->mirrored_from ? TREE_POINTER_MIRRORED : TREE_POINTER;
}

/* Keys must rise, and what is added must fit. Sealing yields all of the pointer but its slots and `end`. */
void tree_page_begin(struct tree_page *p, uint8_t bytes[TREE_PAGE], uint32_t level);
void tree_page_add_item(struct tree_page *p, const struct tree_item *item);
void tree_page_add_pointer(struct tree_page *p, const struct tree_pointer *child);
void tree_page_seal(struct tree_page *p, const struct tree_format *f, uint64_t cut,
                    struct tree_pointer *out);

/* Validates everything but the checksums. 0 or -EBADMSG. */
int tree_page_open(struct tree_page *p, const struct tree_format *f, uint8_t bytes[TREE_PAGE]);
/* Has it the level, size and key range that its parent says? */
bool tree_page_fits(const struct tree_page *p, const struct tree_pointer *self);

static inline const struct tree_key *tree_page_key(const struct tree_page *p, uint32_t index)
{
    return (const struct tree_key *)(p->bytes + p->offsets[index]);
}

uint64_t tree_page_cut(const struct tree_page *p); /* of the checkpoint that wrote it */
struct tree_item tree_page_item(const struct tree_page *p, uint32_t index);
struct tree_summary tree_page_summary(const struct tree_page *p, const struct tree_format *f,
                                      uint32_t index);
/* `end` is that of `p` itself. */
struct tree_pointer tree_page_pointer(const struct tree_page *p, uint32_t index,
                                      const struct tree_key *end);
/* In a leaf, the first item at or after `key`, or `count`. Otherwise the child that `key` belongs in. */
uint32_t tree_page_search(const struct tree_page *p, const struct tree_key *key);

/* No tree with so many bytes of items, their headers included, takes more slots (T10). Double it if
 * leaves are mirrored. */
static inline uint64_t tree_pages_max(uint64_t bytes)
{
    return bytes * 11 / 5 / TREE_PAYLOAD + 16;
}

/* ---- The checkpoint page ---- */

struct tree_root {
    struct tree_address address;
    uint64_t charge; /* the owner's; an update leaves it unchanged */
    uint32_t height; /* 0: empty */
};

void tree_roots_encode(uint8_t page[TREE_PAGE], uint64_t nonce, uint64_t cut,
                       const struct tree_root roots[TREE_COUNT]);
/* After tree_address_matches(). 0 or -EBADMSG. */
int tree_roots_decode(const uint8_t page[TREE_PAGE], uint64_t nonce, uint64_t *cut,
                      struct tree_root roots[TREE_COUNT]);

#endif /* STORE_TREE_PAGE_H */
