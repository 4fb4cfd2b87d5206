/*
 * Plays a hostile peer, which writes anything to a ring's words between our calls. We must stay inside the ring
 * and our buffers, and make progress whenever the ring is ready. A setup message is refused, or means the same
 * when written again.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/check.h"
#include "net/shm_ring.h"
#include "net/shm_setup.h"

enum { SIZE = 64, STEP = 5 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_message(const uint8_t *data)
{
    uint8_t again[SHM_MESSAGE_SIZE];
    struct shm_message m;

    if (shm_message_decode(data, &m) != 0)
        return;
    shm_message_encode(&m, again);
    check(memcmp(data, again, sizeof(again)) == 0);
}

static void try_read(struct shm_ring *r, size_t len)
{
    uint8_t *buf = malloc(len);
    const bool is_ready = shm_ring_is_ready(r);
    const int64_t count = shm_ring_read(r, buf, len);

    check(count == -EPROTO || count == -ECONNRESET || (uint64_t)count <= MIN(len, SIZE));
    check((count != 0) == is_ready);
    free(buf);
}

static void try_write(struct shm_ring *r, size_t len, uint32_t reach)
{
    const struct iovec iov = {calloc(len, 1), len};
    struct shm_source source = {&iov, 1, 0};
    const int64_t count = shm_ring_write(r, &source, reach);

    check(count == -EPROTO || (uint64_t)count == (source.iov_count == 0 ? len : source.offset));
    check(r->peak <= reach);
    check(count != 0 || !shm_ring_is_ready(r)); /* or we would spin */
    free(iov.iov_base);
}

/* Positions are relative to ours, so that many are nearly right. */
static void play(struct shm_ring *reader, struct shm_ring *writer, const uint8_t *step,
                 uint32_t *reach)
{
    struct shm_ring_words *words = reader->words;
    struct shm_ring *either = step[0] >= 128 ? writer : reader;
    const uint32_t value = get_u32(step + 1), len = 1 + value % (2 * SIZE);

    switch (step[0] % 8) {
    case 0:
        words->head = (uint64_t)step[0] / 8 * 0x1111111300000000ull | (reader->position + value);
        break;
    case 1:
        words->tail = writer->position - value;
        break;
    case 2:
        words->reader_wish = words->writer_wish = value;
        words->is_void = step[0] >= 128;
        break;
    case 3:
        try_read(reader, len);
        break;
    case 4:
        try_write(writer, len, *reach);
        break;
    case 5:
        if (shm_ring_rewind(writer))
            *reach = writer->peak = 0;
        *reach = MIN(SIZE, *reach + len);
        break;
    case 6:
        check(shm_ring_wish(either) == !shm_ring_is_ready(either));
        break;
    default:
        check(!shm_ring_grant_wish(either) || !shm_ring_grant_wish(either));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct shm_ring_words words = {0};
    uint8_t *bytes = calloc(SIZE, 1);
    struct shm_ring reader = {.words = &words, .bytes = bytes, .size = SIZE}, writer = reader;
    uint32_t reach = SIZE;

    if (size >= SHM_MESSAGE_SIZE)
        try_message(data);
    writer.is_writer = true;
    for (size_t at = 0; at + STEP <= size; at += STEP)
        play(&reader, &writer, data + at, &reach);
    free(bytes);
    return 0;
}
