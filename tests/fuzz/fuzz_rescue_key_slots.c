/* Changed key slots are refused, or name a harmless file. They never yield another key than the one they held. */

#include "rescue/escrow.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct disk_key key = {{1}};
static const struct kek kek = {.name = "cluster", .bytes = {2}};
static const struct master_key master = {true, {2}};
static struct rescue_key recovery;
static struct key_slots valid;

static void set_up(void)
{
    rescue_key_derive(&(struct backup_key){{3}}, &recovery);
    key_slots_wrap(&valid, &key, &kek, (const uint8_t[KEY_SALT_SIZE]){4});
    escrow_update(&valid, &master, recovery.public_key);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t bytes[KEY_SLOTS_BYTES], again[KEY_SLOTS_BYTES];
    struct master_key opened;
    struct disk_key unwrapped;
    struct key_slots slots;
    uint32_t rewraps;

    if (!key_slots_are_used(&valid))
        set_up();
    key_slots_encode(&valid, 0, bytes);
    for (size_t i = 2; i < size; i++) /* the first two bytes say where the change begins */
        bytes[(get_u16(data) + i) % sizeof(bytes)] ^= data[i];
    if (key_slots_decode(bytes, &slots, &rewraps) < 0 || !key_slots_are_used(&slots))
        return 0;
    check(strnlen(slots.kek_name, KEK_NAME_MAX) < KEK_NAME_MAX);
    check(strpbrk(slots.kek_name, "/ \n$") == NULL && strchr(".-", slots.kek_name[0]) == NULL);
    key_slots_encode(&slots, rewraps, again);
    check(memcmp(bytes, again, sizeof(bytes)) == 0);

    const bool is_intact = memcmp(&slots, &valid, offsetof(struct key_slots, escrow)) == 0;
    check(key_slots_unwrap(&slots, &kek, &unwrapped) == is_intact);
    check(!is_intact || memcmp(&unwrapped, &key, sizeof(key)) == 0);
    if (escrow_open(&slots, &recovery, &opened))
        check(memcmp(opened.bytes, master.bytes, sizeof(master.bytes)) == 0);
    else
        check(memcmp(slots.escrow, valid.escrow, sizeof(valid.escrow)) != 0);
    return 0;
}
