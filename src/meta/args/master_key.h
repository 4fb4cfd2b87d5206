/* The arguments of the commands that replace master keys (meta/master_key.h). */

#ifndef META_ARGS_MASTER_KEY_H
#define META_ARGS_MASTER_KEY_H

#include "meta/args/common.h"

/*
 * Adds a row to the table of master keys: see struct map_master_key. A rotation adds one key of each
 * name, and further ones are skipped. A row that exists only gets the new seal, if its old one is `was`.
 */
struct meta_master_key_put {
    uint64_t key;
    const char *name, *sealed, *was, *rotation;
};

/* Makes a key current, if its setting still holds `was`. The key `was_key` stays as a row. */
struct meta_master_key_use {
    uint64_t key, was_key;
    const char *was;
};

/* No former master key opens this disk, or these buckets, any more. Refused unless `sealed` is still current. */
struct meta_rewrap_report {
    uint32_t osd, volume; /* one of them */
    uint32_t epoch;       /* of the volume's image; 0 asks for another pass */
    const char *sealed;
};

#endif /* META_ARGS_MASTER_KEY_H */
