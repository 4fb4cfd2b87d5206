/*
 * Encoding of NBD requests and replies, and the checks that refuse a request at once. Pure.
 *
 *   client  u32 0x25609513  u16 flags  u16 type  u64 cookie  u64 offset  u32 len  [data of a WRITE]
 *
 * A simple reply, and a chunk of a structured reply, which the client must have negotiated:
 *
 *   server  u32 0x67446698  u32 error  u64 cookie  [data of a READ that succeeded]
 *   server  u32 0x668e33ef  u16 flags  u16 type  u64 cookie  u32 len  payload
 *
 * The last chunk of a reply has flag 1. With structured replies, a READ is answered by chunks: data
 * (u64 offset, the bytes), holes (u64 offset, u32 len), or an error (u32 error, u16 len, a text).
 * Every command then reports its errors in such a chunk. Successful commands other than READ and
 * BLOCK_STATUS get a simple reply.
 */

#ifndef GW_NBD_COMMAND_H
#define GW_NBD_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    NBD_REQUEST_SIZE = 28,
    NBD_REPLY_SIZE = 16,
    NBD_CHUNK_SIZE = 20,
    NBD_HEADER_MAX = NBD_CHUNK_SIZE + 12, /* of a reply or chunk, with the numbers behind it */
    NBD_LEN_MAX = 32 << 20,               /* of a READ or WRITE */
    NBD_WHOLE_MAX = 128 << 10,            /* of a READ in one chunk, when it has to be one */
    NBD_BLOCK_PREFERRED = 4096,
};

enum nbd_command_type {
    NBD_READ = 0,
    NBD_WRITE = 1,
    NBD_DISC = 2,
    NBD_FLUSH = 3,
    NBD_TRIM = 4,
    NBD_CACHE = 5, /* a hint that has no effect: nothing is nearer to us than the OSDs' disks */
    NBD_WRITE_ZEROES = 6,
    NBD_BLOCK_STATUS = 7
};

/* Others are refused. */
enum nbd_command_flag {
    NBD_FUA = 1 << 0,      /* of any command: all are durable when they are answered */
    NBD_NO_HOLE = 1 << 1,  /* of WRITE_ZEROES: the range keeps its room, or gets it */
    NBD_DF = 1 << 2,       /* of READ: the answer is one chunk */
    NBD_REQ_ONE = 1 << 3,  /* of BLOCK_STATUS: only the first extent */
    NBD_FAST_ZERO = 1 << 4 /* of WRITE_ZEROES: faster than a WRITE, or not at all */
};

enum nbd_error {
    NBD_OK = 0,
    NBD_EPERM = 1,
    NBD_EIO = 5,
    NBD_EINVAL = 22,
    NBD_ENOSPC = 28,
    NBD_EOVERFLOW = 75,
    NBD_ENOTSUP = 95,
};

/* Why a request fails. The text is for people; only structured replies have room for it. */
struct nbd_fault {
    enum nbd_error error;
    const char *text;
};

/* What BLOCK_STATUS can tell of a range: "metadata contexts", by these numbers. */
enum nbd_context {
    NBD_ALLOCATION = 1, /* base:allocation: what is there */
    NBD_CHANGES = 2,    /* qemu:dirty-bitmap:SNAPSHOT: what has changed since */
    NBD_CONTEXTS = 2    /* that is all */
};

/* What client and server agreed on before the first request. */
struct nbd_terms {
    uint64_t size;
    bool is_read_only;
    bool is_structured;
    bool has_extents;  /* the server knows what BLOCK_STATUS would tell */
    uint32_t contexts; /* that the client wants to hear of: a bit 1 << enum nbd_context for each */
    uint32_t since;    /* NBD_CHANGES: the snapshot's number */
};

struct nbd_command {
    uint16_t flags;
    uint16_t type; /* enum nbd_command_type, if nbd_command_check() says so */
    uint64_t cookie;
    uint64_t offset;
    uint32_t len;
};

/* False: this is not a request; the stream is lost. */
bool nbd_command_parse(const uint8_t p[NBD_REQUEST_SIZE], struct nbd_command *out);

/* What to answer at once; NULL: carry it out. */
const struct nbd_fault *nbd_command_check(const struct nbd_command *cmd,
                                          const struct nbd_terms *terms);

enum { NBD_MAGIC_SIZE = 4 }; /* the first bytes of a reply, or of a chunk, are always the same */

void nbd_reply_put(uint8_t p[NBD_REPLY_SIZE], uint64_t cookie, enum nbd_error error);

/* The beginnings of chunks, up to NBD_HEADER_MAX bytes: how many. Data or a text are to follow. */
uint32_t nbd_chunk_put_none(uint8_t *p, uint64_t cookie); /* the last one */
uint32_t nbd_chunk_put_data(uint8_t *p, uint64_t cookie, uint64_t offset, uint32_t len,
                            bool is_last);
uint32_t nbd_chunk_put_hole(uint8_t *p, uint64_t cookie, uint64_t offset, uint32_t len,
                            bool is_last);
/* Of BLOCK_STATUS: `count` times u32 len, u32 status are to follow. */
uint32_t nbd_chunk_put_status(uint8_t *p, uint64_t cookie, enum nbd_context context, uint32_t count,
                              bool is_last);
uint32_t nbd_chunk_put_error(uint8_t *p, uint64_t cookie, const struct nbd_fault *fault);

#endif /* GW_NBD_COMMAND_H */
