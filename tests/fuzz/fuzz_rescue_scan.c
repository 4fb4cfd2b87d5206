/* Scan files, boxes, and the plain bytes of a state's copy. */

#include <stdlib.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "rescue/plan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rescue_key key;

/* With the first line and the checksum that random bytes would never have. */
static void fuzz_scan(const uint8_t *data, size_t size)
{
    struct rescue_scan scan = {0}, again = {0};
    struct pack file, encoded;
    struct problem p;
    struct rescue_plan plan;
    uint8_t crc[4];

    pack_init_growing(&file);
    pack_init_growing(&encoded);
    pack_raw(&file, SCAN_MAGIC "1\n", strlen(SCAN_MAGIC "1\n"));
    pack_raw(&file, data, size);
    put_u32(crc, crc32c(0, file.base, file.len));
    pack_raw(&file, crc, sizeof(crc));
    if (rescue_scan_decode(&scan, (struct slice){file.base, file.len}) == 0) {
        rescue_scan_encode(&scan, &encoded);
        const int result = rescue_scan_decode(&again, (struct slice){encoded.base, encoded.len});
        check(result == 0 && again.count == scan.count);
        const int planned = rescue_plan_make(&plan, &scan, &key, &p);
        check(planned < 0); /* nothing can be forged */
        rescue_plan_free(&plan);
    }
    rescue_scan_free(&scan);
    rescue_scan_free(&again);
    pack_deinit(&file);
    pack_deinit(&encoded);
}

static struct box seal(struct slice contents)
{
    struct box b;
    const int result = box_seal(key.public_key, contents, &b);

    check(result == 0);
    return b;
}

static void open_copy(struct slice head_contents, struct box base)
{
    const struct box head = seal(head_contents);
    struct copy_secrets secrets;
    const struct map *map;

    if (rescue_copy_open(&key, box_slice(head), box_slice(base), &secrets, &map) == 0)
        map_free(map);
    free(head.bytes);
}

/* The input is the rows of the base and of the head, a whole head, and edits of a box. */
static void fuzz_copy(const uint8_t *data, size_t size)
{
    static const uint8_t secret[32];
    const struct box base = seal((struct slice){data, size});
    char text[KEYS_TEXT];
    struct box contents;
    struct pack head;

    keys_put(&(struct keys){0}, text);
    pack_init_growing(&head);
    pack_bin(&head, base.bytes, BOX_HEADER);
    pack_u64(&head, 1);
    pack_u64(&head, 1);
    pack_bin(&head, secret, sizeof(secret));
    pack_str(&head, text);
    pack_raw(&head, data, size);
    open_copy((struct slice){head.base, head.len}, base);
    open_copy((struct slice){data, size}, base);
    pack_deinit(&head);

    for (size_t i = 0; i + 1 < size && i < 8; i += 2)
        base.bytes[data[i]] ^= data[i + 1];
    if (box_open(&key, box_slice(base), &contents) == 0) {
        check(contents.len == size && (size == 0 || memcmp(contents.bytes, data, size) == 0));
        free(contents.bytes);
    }
    free(base.bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool has_key;

    if (!has_key)
        rescue_key_derive(&(struct backup_key){{1}}, &key);
    has_key = true;
    if (size > 0 && data[0] == 0) /* sealing is slow, so few inputs go there */
        fuzz_copy(data + 1, size - 1);
    else
        fuzz_scan(data, size);
    return 0;
}
