/*
 * The feature levels of releases 0.1 to 0.5, by what each has added to the cluster's state. They are
 * kept only to replay old logs and to read old states: every map that a node serves from has all of
 * them (meta/level.h). Nothing may be added to them.
 */

#ifndef META_LEVEL_REPLAY_H
#define META_LEVEL_REPLAY_H

#include "meta/level.h"

enum {
    META_LEVEL_FIRST = 1,
    META_LEVEL_PENS = 2,
    META_LEVEL_LEAVING = 2,
    META_LEVEL_LIFE = 2,     /* of nodes */
    META_LEVEL_SETTINGS = 2, /* and events */
    META_LEVEL_SEALED = 2,   /* secrets of S3 keys (net/seal.h) */
    META_LEVEL_CLASSES = 2,
    META_LEVEL_QUOTAS = 2,
    META_LEVEL_SPLIT = 2,
    META_LEVEL_LAYERS = 2,
    META_LEVEL_TRASH = 2,
    META_LEVEL_NOTES = 2,
    META_LEVEL_CODES = 2,
    META_LEVEL_RUNS = 2,
    META_LEVEL_VERSIONS = 3,   /* S3 keys have limits; buckets have shards and locks */
    META_LEVEL_UNDERSCORE = 3, /* at the start of a snapshot's name */
    META_LEVEL_NFS4 = 3,
    META_LEVEL_TENANTS = 3,     /* limits and new names of volumes; identities of exports */
    META_LEVEL_REFS = 3,        /* commands name things by id (meta/ref.h) */
    META_LEVEL_ATTACH = 3,      /* attachments and closed images */
    META_LEVEL_READ_ONLY = 3,   /* a PG may be activated below min_size, to serve reads */
    META_LEVEL_PROVISION = 3,   /* one-step creation, hidden parents, long labels, scoped tokens */
    META_LEVEL_S3_RETAINED = 4, /* retained buckets are converted; keys read their snapshots */
    META_LEVEL_S3_KEYS = 4,     /* S3 keys have a policy, expire, and are imported */
    META_LEVEL_BLOCK_SIZE = 4,  /* new images have physical blocks of 4 KiB */
    META_LEVEL_TURNS = 4,       /* a refused snapshot learns which attempt is in its way */
    META_LEVEL_DHCHAP = 4,      /* attachments have secrets, by which NVMe hosts authenticate */
    META_LEVEL_HOLDERS = 4,     /* exports record who needs them */
    META_LEVEL_PROPERTIES = 4,  /* an image's properties are set by key */
    META_LEVEL_REASONS = 4,     /* a refused command's result has a reason */
    META_LEVEL_ORIGIN = 4,      /* a command says who asked for it */
    META_LEVEL_JOBS = 4,        /* progress, pausing and cancelling of each job */
    META_LEVEL_SESSIONS = 4,    /* the cluster records who has an image open */
    META_LEVEL_HISTORY = 4,     /* nodes detect a foreign or shortened history */
    META_LEVEL_PAGED = 4,       /* disks keep their index in pages */
    META_LEVEL_BACKUP = 4,      /* backup targets, their jobs and snapshots; restores */
    META_LEVEL_HOSTS = 4,       /* each host has its own key */
    META_LEVEL_RETURNS = 5,     /* a shard that left its PG counts for all that it has not missed */
    META_LEVEL_SHUTDOWN = 5,    /* the whole cluster stops in order */
    META_LEVEL_DISKS = 5,       /* the cluster records each disk's device and key */
    META_LEVEL_DEPENDENTS = 5,  /* nodes tell each other which clients they serve */
    META_LEVEL_TRIALS = 5,      /* each voter tries each backup target */
    META_LEVEL_FAILOVER = 5,    /* promotions fetch and record origins; refused followers end */
    META_LEVEL_EVIDENCE = 5,    /* backup repositories: their IDs, damage seen, pruning on demand */
    META_LEVEL_ADVICE = 5,      /* every refusal has a reason, which may be a detailed one */
    META_LEVEL_PLACEMENT = 5,   /* teams, free space, several replicas in a domain, lead disks */
    META_LEVEL_MERGES = 5,      /* merges advance in batches, and skip empty lower layers */
    META_LEVEL_BALANCE = 5,     /* owners of volumes even out, and an operator can move one */
    META_LEVEL_STORE = 5,       /* superblock 6, parity runs, and discarded logs */
};

#endif /* META_LEVEL_REPLAY_H */
