/* Any bytes as an entry. A valid one lies on the device, and means the same when it is encoded again. */

#include "store/paged/entry.h"
#include "store/paged/key.h"

#define DEVICE_BLOCKS ((uint64_t)1 << 44)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tree_item item = {{{KEY_ENTRY}}, {data, size}};
    uint64_t present[STORE_BLOCKS_MAX / 64];
    uint8_t value[ENTRY_VALUE_MAX];
    struct layout first, again;

    if (!entry_is_valid(&item, DEVICE_BLOCKS))
        return 0;

    const struct entry e = entry_decode(item.value, &first);
    entry_present(item.value, present);
    item.value = (struct slice){value, entry_encode(value, &e, &first)};
    check(item.value.len <= size && entry_is_valid(&item, DEVICE_BLOCKS));
    check(entry_decode(item.value, &again).version == e.version);
    for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++) {
        const uint64_t slot = layout_slot(&first, b);
        check(slot == layout_slot(&again, b) && (slot < DEVICE_BLOCKS || slot == SLOT_ZEROS));
        check((present[b / 64] >> (b % 64) & 1) == (slot != 0));
        check(slot == 0 || (first.crcs[b] == again.crcs[b] && first.crcs2[b] == again.crcs2[b]));
    }
    return 0;
}
