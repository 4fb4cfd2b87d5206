/*
 * How a client and its node come to share memory (net/shm.h). Four messages follow the WELCOME, over the
 * connection that the handshake has authenticated:
 *
 *     client                                                    node
 *                     <-  OFFER {its mailbox, the client's address}
 *       REQUEST {its mailbox}                                ->
 *                     <=  memory and bells, from mailbox to mailbox
 *                     <-  GRANT
 *       CONFIRM                                              ->
 *
 * Any of them may say no, which is then the last, and the connection stays on TCP.
 *
 * The kernel lets only the node's mailbox send to the client's (io/shared_pair.h), and the memory is not
 * used before the client has confirmed that it has it. So a stranger who takes over the name of a closed
 * mailbox gets only memory that stays empty. Names are unique only within a network namespace. So the
 * client declines unless the node sees the client's own address, which it would not behind a proxy.
 *
 * A message has SHM_MESSAGE_SIZE bytes. Fields that it does not need are zero, and ignored:
 *
 *    0 u32 magic "SKSM"    4 u8 step, 1 to 4    5 u8 yes, 0 or 1    6 u16 the client's port
 *    8 u8[16] the client's ip                  24 u8[16] the sender's mailbox
 *
 * The owner moves the bytes, and limits the time.
 */

#ifndef NET_SHM_SETUP_H
#define NET_SHM_SETUP_H

#include "io/loop.h"
#include "io/shared_pair.h"

enum { SHM_MESSAGE_SIZE = 40 };

enum shm_step { SHM_OFFER = 1, SHM_REQUEST, SHM_GRANT, SHM_CONFIRM };

struct shm_message {
    enum shm_step step;
    bool is_yes;
    struct loop_addr client;
    uint8_t mailbox[MAILBOX_NAME];
};

void shm_message_encode(const struct shm_message *m, uint8_t bytes[SHM_MESSAGE_SIZE]);
int shm_message_decode(const uint8_t bytes[SHM_MESSAGE_SIZE],
                       struct shm_message *out); /* -EPROTO */

struct shm_setup {
    struct shm_message last; /* that was received, or is to be sent */
    struct loop_addr client; /* as this side sees it */
    size_t memory_len;
    int mailbox;
    struct shared_pair pair;
};

void shm_setup_init(struct shm_setup *s, const struct loop_addr *client, size_t memory_len);
void shm_setup_deinit(struct shm_setup *s);

/* The node begins: `last` is then its OFFER. */
void shm_setup_offer(struct shm_setup *s, bool is_willing);

/* Returns 1 if `last` is then our answer, 0 if none is due, or -EPROTO. */
int shm_setup_input(struct shm_setup *s, const uint8_t bytes[SHM_MESSAGE_SIZE]);

/* Does nothing follow `last`? If that says yes, `pair` is open on both sides. */
bool shm_setup_is_over(const struct shm_setup *s);

#endif /* NET_SHM_SETUP_H */
