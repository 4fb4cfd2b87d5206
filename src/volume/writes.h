/*
 * Tracks the WRITEs to a volume's files at its *owner*, the node that runs its database. Gateways
 * write the data straight to the OSDs, but ask the owner for permission first, and report the end.
 *
 * A WRITE is *open* from its request for permission until its report. Meanwhile, no other request
 * may write or truncate its range: the gateway is told what blocks it, and asks again. Later
 * requests also wait behind waiting ones, so none starves. If a WRITE does not end, the owner ends
 * the image epoch in which all open WRITEs were allowed, which fences them.
 *
 * A WRITE that is *done* is remembered for two minutes, to detect late duplicates. A client that
 * loses its connection resends its calls elsewhere, and the original may reach a gateway after the
 * retry was acknowledged.
 *
 * All state is in memory, a few bytes for each WRITE. The functions take the time as a parameter.
 */

#ifndef VOLUME_WRITES_H
#define VOLUME_WRITES_H

#include <stdbool.h>

#include "base/hash.h"
#include "base/list.h"
#include "base/pool.h"

enum {
    WRITES_LEN_MAX = 1 << 20,  /* bytes of one, unless it zeroes */
    WRITES_OPEN_MAX = 16384,   /* and waiting */
    WRITES_WAIT_MS = 1000,     /* who has not asked again for so long loses his turn */
    WRITES_DONE_S = 120,       /* so long what was done is remembered … */
    WRITES_DONE_MAX = 1 << 18, /* … and so many of it */
};

struct write_range {
    uint64_t file, offset, len;
};

/* One that waits or is open; or a cut, which is the same up to the end of the file. */
struct write {
    uint64_t gateway; /* stands for one life of it; of a cut: the client */
    uint64_t number;  /* which of its WRITEs, or requests */
    bool cuts;
    uint32_t node, incarnation;
    struct write_range range;
    uint64_t blocked_ns; /* an open WRITE: since when it has been in somebody's way; else 0 */

    /* Private. */
    bool is_open, is_allowed, is_repeated;
    uint32_t questions; /* that are not answered yet: it may be asked more than once */
    uint64_t turn, asked_ns;
    struct list link;
    struct hash_link by_place, by_name;
};

struct writes {
    struct pool pool;
    struct list open;    /* struct write.link, the oldest first */
    struct list waiting; /* the same, who has not asked for the longest time first */
    uint64_t turn_last;
    uint32_t epoch; /* of all that are open; the owner sets it */
    struct hash places, names;

    uint64_t since_ns; /* nothing is known of what was done before */
    struct hash done;
    struct list blocks; /* of what is in `done`, the oldest first */
    uint32_t done_count;
};

void writes_init(struct writes *w, uint64_t now_ns);
void writes_deinit(struct writes *w);

/* Called when a gateway asks, for the first time or again. NULL: the WRITE is open now. Otherwise
 * the returned one is in its way, and the gateway has to ask again. `write`: everything except what
 * is private; copied. */
const struct write *writes_begin(struct writes *w, const struct write *write, uint64_t now_ns);

/* What a request cuts off that leaves `size` bytes of the file. */
struct write writes_cut(uint64_t client, uint64_t id, uint64_t file, uint64_t size);

/* The answer to one of the questions that began the WRITE. A WRITE that was allowed once is open
 * until it ends. */
void writes_answer(struct writes *w, const struct write *write, bool is_allowed);

/* Instead of an answer: its gateway has to ask again. The WRITE keeps its place, but a refusal still ends it. */
void writes_defer(struct writes *w, const struct write *write);

/* The open `write` may leave a hole behind a file of `size` bytes. Returns an earlier open WRITE of
 * another gateway in that hole, which is then in its way; or NULL. */
const struct write *writes_find_in_hole(struct writes *w, const struct write *write, uint64_t size,
                                        uint64_t now_ns);

/* Its report was refused, but its bytes are on the disks. It stays open, and continues under the
 * number with which its gateway next asks for the same range. */
void writes_repeat(struct writes *w, uint64_t gateway, uint32_t number);

/* It was allowed in this epoch, and has not been reported yet. */
bool writes_is_allowed(const struct writes *w, uint64_t gateway, uint32_t number, uint32_t epoch);

/* The file of each open WRITE, in an array for the caller to free(). Never NULL. */
uint64_t *writes_open_files(const struct writes *w, uint32_t *count);

void writes_end(struct writes *w, uint64_t gateway, uint32_t number);
void writes_end_all(struct writes *w); /* their epoch is over */

/* `call` identifies the client's call, whichever gateway it reaches. It came by a connection that
 * has existed since `conn_ns`. `number` 0: it was refused, or has failed. */
void writes_done(struct writes *w, uint64_t call, const struct write_range *range, uint64_t gateway,
                 uint32_t number, uint64_t conn_ns, uint64_t now_ns);
/* This very WRITE, not a copy of it. */
bool writes_has_done(const struct writes *w, uint64_t call, uint64_t gateway, uint32_t number);

/* If a copy of this call was already done: how long ago did the connection begin by which it came?
 * UINT64_MAX: there was none. A copy that comes by an older connection is late: its client has left
 * that connection. */
uint64_t writes_copy_ago(const struct writes *w, uint64_t call, uint64_t now_ns);

/* How a copy of this call has ended. */
#define WRITES_COPY_WRITTEN 0U
#define WRITES_COPY_FAILED  1U
#define WRITES_COPY_NONE    UINT32_MAX
uint32_t writes_copy_outcome(const struct writes *w, uint64_t call,
                             const struct write_range *range);

/* For how long all that was done is known. UINT64_MAX: for as long as it may matter. */
uint64_t writes_known_ago(const struct writes *w, uint64_t now_ns);

/* Another owner may have served the volume until now. */
void writes_forget(struct writes *w, uint64_t now_ns);

#endif /* VOLUME_WRITES_H */
