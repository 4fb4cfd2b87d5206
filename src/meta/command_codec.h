/*
 * Commands as bytes: what travels to the leader and lies in the log. A command is the msgpack map
 *
 *     {"kind": number, "version": 1 or 2, "args": {"request": bin16, "time": ms, ...}}
 *
 * The other args are all fields of the kind's table (meta/command_type.h), in its order. Version 2
 * has more of them, and is written only when it is needed. A missing or unknown field is an error,
 * because two replicas that read an entry differently are two states.
 *
 *     a list     an array of items, each an array of its fields' values
 *     members    an array of numbers
 *     an address [bin16 ip, port]
 *     a network  [bin16 ip, bits]
 *
 * From level 4, a fourth key may follow: "origin": [host, via, user, claim, from, action, target].
 * From level 6, a fifth may follow that: "consent": number (meta/consent.h).
 */

#ifndef META_COMMAND_CODEC_H
#define META_COMMAND_CODEC_H

#include "meta/command.h"

enum {
    META_COMMAND_MAX = 192 << 10,   /* bytes of one encoded command; fits one entry */
    META_COMMAND_ARENA = 304 << 10, /* space for what the largest decoded command points to */
    META_BATCH_MAX = 512,           /* commands of one entry */
};

/* Memory for what a decoded command points to. Each decoding overwrites it. */
struct meta_arena {
    uint8_t *base; /* aligned to 8 */
    size_t size, used;
};

struct pack;
struct unpack;

/* Appends a command. Lists and texts that are too long are written, but no decoder accepts them. */
void meta_command_encode(struct pack *p, const struct meta_command *c);

/*
 * Reads one command. -EPROTO: not a command; -ENOTSUP: a kind or version this program does not
 * know (out->kind is then as found). Texts and lists point into the arena, and no argument is a
 * NULL text.
 */
int meta_command_decode(struct unpack *u, struct meta_arena *arena, struct meta_command *out);

/* An entry of the log: an array of commands, filled up with zero bytes to a multiple of 8. */
void meta_entry_begin(struct pack *p);
void meta_entry_end(struct pack *p, uint32_t count);

#endif /* META_COMMAND_CODEC_H */
