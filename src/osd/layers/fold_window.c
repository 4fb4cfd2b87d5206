/*
 * Limits how many objects an OSD merges at once.
 *
 * A client's request waits in the same queues as a merge's reads and writes. So the window grows
 * while those are quick, and halves when one is slow. Flash reaches the upper limit within a few
 * round trips, and an HDD stays near the lower one. Beside clients, both the limit and the
 * tolerated latency are lower.
 *
 * A client with a deep queue makes every write slow by itself, and would outrun a window that
 * yields. Each of its writes may add an object, whose merge takes two writes. Layers that pile up
 * are merged in pairs, so an object may move twice. Merges that are behind therefore keep four
 * objects in flight for each such write, however slow they are. Where that is not enough, clients
 * wait (fold_toll.c).
 *
 * The window counts bytes as well as objects. That bounds memory, and keeps a window that grew on
 * small objects from admitting as many large ones.
 */

#include "osd/layers/fold.h"

enum {
    SLOW_MS = 100,
    SLOW_BESIDE_CLIENTS_MS = 20,
    CAUTIOUS_GROWTH = 8, /* once it has halved, it grows by an eighth in each round trip */
};

bool fold_window_is_open(const struct fold_window *w, bool has_clients)
{
    if (w->objects < FOLD_OBJECTS_MIN)
        return true;
    if (w->objects < FOLD_OBJECTS_PER_RIVAL * w->rival_writes)
        return w->objects < FOLD_OBJECTS_MAX && w->bytes < FOLD_WINDOW_BYTES_MAX;
    return w->objects < (has_clients ? FOLD_OBJECTS_BESIDE_CLIENTS : FOLD_OBJECTS_MAX) &&
           w->bytes < w->bytes_max;
}

void fold_window_enter(struct fold_window *w, uint32_t bytes)
{
    check(w->objects < FOLD_OBJECTS_MAX);
    w->objects++;
    w->bytes += bytes;
}

void fold_window_leave(struct fold_window *w, const struct fold_sample *sample)
{
    const uint64_t slow_ms = sample->has_clients ? SLOW_BESIDE_CLIENTS_MS : SLOW_MS;
    const bool is_used = w->bytes >= w->bytes_max / 2;

    check(w->objects > 0 && w->bytes >= sample->bytes);
    w->objects--;
    w->bytes -= sample->bytes;
    if (sample->slowest_ns <= slow_ms * NS_PER_MS) {
        if (sample->is_merged && is_used)
            w->bytes_max += w->halved_ns == 0 ? sample->bytes : sample->bytes / CAUTIOUS_GROWTH;
        if (w->bytes_max > FOLD_WINDOW_BYTES_MAX)
            w->bytes_max = FOLD_WINDOW_BYTES_MAX;
    } else if (sample->started_ns >= w->halved_ns) { /* older ones ran in the larger window */
        w->bytes_max /= 2;
        w->halved_ns = sample->ended_ns;
    }
}
