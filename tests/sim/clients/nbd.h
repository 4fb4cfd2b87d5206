/*
 * An NBD client: a connection to a gateway (gw/nbd/proto.h has the bytes), in the simulated world.
 *
 * Threading: one loop. Memory: the connection is the caller's until nbd_close(); then it goes by
 * itself, or with nbd_free_all() when the loop is dead.
 */

#ifndef TESTS_SIM_NBD_H
#define TESTS_SIM_NBD_H

#include "gw/nbd/proto.h"
#include "io/loop.h"

enum { NBD_CLIENT_DEPTH = 8, NBD_CLIENT_LEN = 4096 };

struct nbd_link;

struct nbd_link_config {
    struct loop *loop;
    struct loop_addr addr;
    struct list *links; /* on which all are that are not gone */
    const char *export; /* only during nbd_open() */
    /* A request is answered: `data` is what a READ has found. */
    void (*answered)(void *arg, uint64_t cookie, uint32_t error, const uint8_t *data);
    /* It is over, and what was not answered will not be. Close it. */
    void (*lost)(void *arg);
    void *arg;
};

struct nbd_link *nbd_open(const struct nbd_link_config *config);
/* Nobody is called any more, and the gateway hears nothing of it: as if our host had lost power. */
void nbd_leave(struct nbd_link *l);
/* Nobody is called any more. What was sent still arrives. */
void nbd_close(struct nbd_link *l);
bool nbd_is_ready(const struct nbd_link *l);
/* At most NBD_CLIENT_DEPTH of them, of NBD_CLIENT_LEN bytes, but any number of zeros; `data`, of a
 * WRITE, is copied. */
void nbd_ask(struct nbd_link *l, enum nbd_command_type type, uint64_t cookie, uint64_t offset,
             uint32_t len, const uint8_t *data);
void nbd_free_all(struct list *links);

#endif /* TESTS_SIM_NBD_H */
