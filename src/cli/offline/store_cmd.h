/* What the store commands (store_cmd.c and store_cmd_dump.c) have in common. They need no node. */

#ifndef CLI_OFFLINE_STORE_CMD_H
#define CLI_OFFLINE_STORE_CMD_H

#include "cli/cli.h"
#include "io/loop.h"
#include "store/inspect/inspect.h"

/* A store that is being looked at. */
struct store_cmd {
    struct cli *c;
    const char *path;
    struct loop *loop;
    struct inspect *in;
    struct inspect_report report;
    json_t *findings; /* array */
};

/* Open and check a disk. Returns 0, or -1 with the problem. Call store_cmd_close() in both
 * cases. */
int store_cmd_open(struct store_cmd *sc, struct cli *c, const char *path, struct problem *p);
/* The same, as far as its superblocks go. */
int store_cmd_open_supers(struct store_cmd *sc, struct cli *c, const char *path, struct problem *p);
void store_cmd_close(struct store_cmd *sc);

/* A store has numbers of 64 bits, but JSON here only has 63: larger ones become strings. */
json_t *store_cmd_u64(uint64_t value);
void store_cmd_put(json_t *o, const char *key, uint64_t value);
json_t *store_cmd_hex64(uint64_t value);
json_t *store_cmd_hex32(uint32_t value);
json_t *store_cmd_super(const struct inspect_super *copy, uint32_t number);

#endif /* CLI_OFFLINE_STORE_CMD_H */
