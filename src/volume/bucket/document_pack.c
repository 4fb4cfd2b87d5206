/*
 * Converts a bucket's JSON documents to and from their stored form (document.h). Long documents are
 * compressed with gzip.
 */

#include "volume/bucket/document.h"

#include <isa-l/igzip_lib.h>
#include <stdlib.h>

#include "base/pool.h"
#include "volume/bucket/bucket.h"

/* Both return the bytes used; 0 if they do not fit, or the input is damaged. */

static size_t gzip(struct slice text, uint8_t *out, size_t size)
{
    struct isal_zstream *z = mem_zalloc(sizeof(*z));
    uint8_t *tables = mem_zalloc(ISAL_DEF_LVL2_DEFAULT);

    isal_deflate_stateless_init(z);
    z->level = 2;
    z->level_buf = tables;
    z->level_buf_size = ISAL_DEF_LVL2_DEFAULT;
    z->gzip_flag = IGZIP_GZIP;
    z->end_of_stream = 1;
    z->next_in = (uint8_t *)text.base;
    z->avail_in = (uint32_t)text.len;
    z->next_out = out;
    z->avail_out = (uint32_t)size;
    const size_t len = isal_deflate_stateless(z) == COMP_OK ? z->total_out : 0;
    free(tables);
    free(z);
    return len;
}

static size_t gunzip(struct slice stored, uint8_t *out, size_t size)
{
    struct inflate_state *z = mem_zalloc(sizeof(*z));

    isal_inflate_init(z);
    z->crc_flag = ISAL_GZIP;
    z->next_in = (uint8_t *)stored.base;
    z->avail_in = (uint32_t)stored.len;
    z->next_out = out;
    z->avail_out = (uint32_t)size;
    const bool is_whole = isal_inflate(z) == ISAL_DECOMP_OK && z->block_state == ISAL_BLOCK_FINISH;
    const size_t len = is_whole ? z->total_out : 0;
    free(z);
    return len;
}

static bool is_compressed(struct slice stored)
{
    return slice_starts_with(stored, text_slice("\x1f\x8b"));
}

struct slice document_pack(const json_t *root, uint8_t *out, size_t size)
{
    size_t len = json_dumpb(root, (char *)out, size, JSON_COMPACT);

    if (len > BUCKET_DOCUMENT_MAX && len <= DOCUMENT_UNPACKED_MAX) {
        char *text = mem_zalloc(len);
        len = gzip((struct slice){text, json_dumpb(root, text, len, JSON_COMPACT)}, out, size);
        free(text);
    }
    return (struct slice){out, len <= size ? len : 0};
}

json_t *document_unpack(struct slice stored)
{
    if (!is_compressed(stored))
        return document_parse(stored);
    uint8_t *text = mem_zalloc(DOCUMENT_UNPACKED_MAX);
    json_t *root =
        document_parse((struct slice){text, gunzip(stored, text, DOCUMENT_UNPACKED_MAX)});
    free(text);
    return root;
}
