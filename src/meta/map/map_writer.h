/*
 * Interprets writer rows. A *writer* is a host that has taken an image's write lease, and has not
 * closed the image in order since. Its row outlives connections and processes, because a guest or a
 * kernel may reconnect at any time, and carry on with what it has cached. When the host loses the
 * image, the row becomes a *lockout*. The rules are W1 to W6 in client/README.md.
 *
 * The state machine decides by writer_is_same() too, so it is frozen with its feature level. Pure.
 */

#ifndef META_MAP_MAP_WRITER_H
#define META_MAP_MAP_WRITER_H

#include "meta/map/map_session.h"

enum {
    META_IMAGE_WRITERS_MAX = 256,
    META_ORPHAN_WRITERS_MAX = 4096, /* rows that only keep the name of a deleted image */
};

/* How a host has lost an image. These numbers are stored. */
enum writer_loss {
    WRITER_LOSS_NONE,
    WRITER_LOSS_TAKEOVER,
    WRITER_LOSS_FENCE,
    WRITER_LOSS_ROLLBACK,
    WRITER_LOSS_LAST = WRITER_LOSS_ROLLBACK
};

struct writer_key {
    struct map_host host; /* zero for an NVMe host */
    uint32_t attachment;  /* its number; 0: none */
};

struct map_writer {
    uint64_t id; /* image << 32 | a number that may be reused */
    struct writer_key key;
    uint64_t client;          /* that serves the host, and alone may say that it has left */
    uint64_t since_ms;        /* since 1970: when the row was added, or became a lockout */
    char name[META_NAME_MAX]; /* by which the host would reconnect; empty: it goes by a ref */
    uint8_t loss;             /* enum writer_loss */
    bool has_written;         /* false: the row only keeps `name` */
    bool is_inferred;         /* from the session of a mapping that does not know this table */
};

/* The host as its row names it. */
struct map_host writer_host(struct map_host host, enum session_via via);
bool writer_is_same(const struct writer_key *a, const struct writer_key *b);
const char *writer_loss_name(enum writer_loss loss);

const struct map_writer *map_writers_of(const struct map *m, uint64_t image, uint32_t *count);
/* The host's row, a lockout if it has one. NULL: it has no row. */
const struct map_writer *map_writer(const struct map *m, uint64_t image,
                                    const struct writer_key *key);
/* NULL: the host is not locked out of the image. */
const struct map_writer *map_lockout(const struct map *m, uint64_t image,
                                     const struct writer_key *key);

/* Does the row keep its host from opening `i` by name, since that name meant another image to it? */
bool writer_knows_namesake(const struct map_writer *w, const struct map_image *i);
/* Such a row of this host, or NULL. */
const struct map_writer *map_namesake_writer(const struct map *m, const struct map_image *i,
                                             const struct map_host *host);

/* What commands call the row's host: a name, an NQN or an address. */
void map_writer_title(const struct map *m, const struct map_writer *w, char dst[MAP_NQN_MAX]);

#endif /* META_MAP_MAP_WRITER_H */
