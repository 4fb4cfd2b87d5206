/*
 * How NBD clients and servers come to terms: the fixed newstyle negotiation. Requests are in
 * command.h. Pure: bytes in, bytes out, no I/O, nothing allocated; fuzzed by
 * tests/fuzz/fuzz_gw_nbd.c.
 *
 * Everything is big-endian. The handshake, as far as we speak it:
 *
 *   server  "NBDMAGIC" "IHAVEOPT" u16 flags
 *   client  u32 flags
 *   client  "IHAVEOPT" u32 option  u32 len  payload          any number of times
 *   server  u64 0x3e889045565a9  u32 option  u32 type  u32 len  payload     one or more for each,
 *           but EXPORT_NAME, which is answered by u64 size u16 flags and 124 zeros unless NO_ZEROES
 *
 * A payload is looked at only when all of it is there. An option that is unknown,
 * or too long to be sensible, is answered with an error and its payload dropped; beyond
 * NBD_PAYLOAD_DROP_MAX the connection ends.
 */

#ifndef GW_NBD_PROTO_H
#define GW_NBD_PROTO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gw/nbd/command.h"

enum {
    NBD_GREETING_SIZE = 18,
    NBD_OPTION_HEADER_SIZE = 16,
    NBD_NAME_MAX = 258,             /* "IMAGE@SNAPSHOT", each up to 128 (DESIGN.md section 17) */
    NBD_PAYLOAD_MAX = 8192,         /* of an option that we read: a name of 4,096 and a list */
    NBD_PAYLOAD_DROP_MAX = 1 << 20, /* of one that we do not */
    NBD_DESCRIPTION_MAX = 256,
    NBD_OUT_MAX = 1024,
};

/* What a negotiation waits for. */
enum nbd_ask {
    NBD_ASK_MORE,      /* bytes from the client: nbd_negotiation_feed() */
    NBD_ASK_EXPORT,    /* the export `name`: nbd_negotiation_found() or _not_found() */
    NBD_ASK_LIST,      /* the names of all exports: _list_name() for each, then _list_end() */
    NBD_ASK_SNAPSHOTS, /* of the export `name`: _snapshot() for each, then _list_end() */
    NBD_ASK_ENCRYPT,   /* after `out` has been sent: nbd_negotiation_encrypted() */
    NBD_ASK_TRANSMIT,  /* nothing: after `out` has been sent, requests follow */
    NBD_ASK_CLOSE      /* nothing: after `out` has been sent, the connection ends */
};

/* May, or must, a client encrypt? */
enum nbd_tls_rule { NBD_TLS_OFF, NBD_TLS_OFFERED, NBD_TLS_REQUIRED };

struct nbd_negotiation {
    enum nbd_ask ask;
    char name[NBD_NAME_MAX]; /* valid with NBD_ASK_EXPORT, _SNAPSHOTS */
    /* Valid with NBD_ASK_EXPORT: a snapshot whose number is wanted, too (nbd_terms.since); "" */
    char since[NBD_NAME_MAX];
    uint8_t out[NBD_OUT_MAX];
    uint32_t out_len; /* bytes to be sent, and set to 0, before the next call */
    /* May be set after nbd_negotiation_init(). `refusal`: why the client hears nothing else; or NULL. */
    enum nbd_tls_rule tls;
    const char *refusal;

    /* Private. */
    bool is_encrypted, was_told_to_encrypt;
    bool has_flags;
    bool no_zeroes;
    bool is_structured;
    bool wants_name, wants_description, wants_block_size;
    char status_name[NBD_NAME_MAX];  /* the export that SET_META_CONTEXT was about, … */
    uint32_t contexts, since_number; /* … and what it chose */
    uint32_t wants_contexts;         /* of the present option */
    bool wants_snapshots;
    uint32_t option;
    uint32_t drop; /* bytes of a payload still to be dropped */
};

/* The greeting is in `out`. */
void nbd_negotiation_init(struct nbd_negotiation *n);

/* What was agreed on before may have come from anybody, and does not count any more. */
void nbd_negotiation_encrypted(struct nbd_negotiation *n);

/*
 * Take what can be taken of `data`: at most one option. Returns the number of
 * bytes used; 0 with NBD_ASK_MORE: more is needed than there is (never more than
 * NBD_OPTION_HEADER_SIZE + NBD_PAYLOAD_MAX). Only with NBD_ASK_MORE and an empty `out`.
 */
size_t nbd_negotiation_feed(struct nbd_negotiation *n, const uint8_t *data, size_t len);

/* What the server knows of it is in `terms`. What was agreed on is added. */
void nbd_negotiation_found(struct nbd_negotiation *n, struct nbd_terms *terms,
                           const char *description);
void nbd_negotiation_not_found(struct nbd_negotiation *n);
/* Not for this client. `command` would change that, and may be empty. */
void nbd_negotiation_refused(struct nbd_negotiation *n, const char *command);
/* The client may not have it now: `why` is a sentence of less than NBD_DESCRIPTION_MAX. */
void nbd_negotiation_busy(struct nbd_negotiation *n, const char *why);
/* With NBD_ASK_EXPORT: the client wants to begin, not only to hear of it. */
bool nbd_negotiation_begins(const struct nbd_negotiation *n);

/* Descriptions are for people, and may be empty; shorter than NBD_DESCRIPTION_MAX. False: `out` is
 * full, send it first. */
bool nbd_negotiation_list_name(struct nbd_negotiation *n, const char *name,
                               const char *description);
bool nbd_negotiation_snapshot(struct nbd_negotiation *n, const char *name);
bool nbd_negotiation_list_end(struct nbd_negotiation *n);

/* "IMAGE@SNAPSHOT" can only be read. */
bool nbd_name_is_snapshot(const char *name);

#endif /* GW_NBD_PROTO_H */
