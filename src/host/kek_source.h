/*
 * Fetches a key-encryption key (KEK), which wraps an encrypted disk's own key, by its name. The KEK
 * is the cluster's master key, or comes from a file or a command. The calls block.
 *
 * Names come from API requests and from superblocks. The directory and the command come only from
 * the host's own configuration, so neither an API token nor a disk can choose what is run, or read
 * a file elsewhere.
 */

#ifndef HOST_KEK_SOURCE_H
#define HOST_KEK_SOURCE_H

#include "meta/problem.h"
#include "meta/disk_key.h"
#include "store/crypt/key_slots.h"

#define KEK_DEFAULT_DIR "/etc/skerry/disk-keys"

struct kek_source {
    const char *dir;     /* has a file for each key */
    const char *command; /* prints a key that has no file; empty: none */
    struct master_key master;
    const struct master_keyring *others; /* former and later master keys; or NULL */
};

bool kek_is_master(const char *name);

int kek_source_find(const struct kek_source *s, const char *name, struct kek *out,
                    struct problem *p);

/* A disk is about to depend on this key. So it must be the same when read twice, and its file is flushed. */
int kek_source_find_for_wrap(const struct kek_source *s, const char *name, struct kek *out,
                             struct problem *p);

/* False: this master key is unknown, or does not wrap these slots. */
bool kek_master_opens(const struct master_key *master, const struct key_slots *slots);
/* The source's master key that wraps these slots. If none does, its current one. */
const struct master_key *kek_source_master_of(const struct kek_source *s,
                                              const struct key_slots *slots);

/* Succeeds at once if the disk is not encrypted. `path` is for the message. */
int kek_source_unlock(const struct kek_source *s, const char *path, const struct key_slots *slots,
                      struct disk_key *out, struct problem *p);

#endif /* HOST_KEK_SOURCE_H */
