/*
 * Feature levels: what a program must support to be a member of the cluster. Each level adds kinds
 * of commands, columns of tables and messages. None of them is used before the cluster has reached
 * that level.
 *
 * A program announces the highest level that it supports as its protocol version, in the handshake
 * of each connection (NET_VERSION). The leader raises the cluster's level when every node supports
 * a higher one (leader/duties.c), and the level never falls. So until the last node has been
 * upgraded, every node can go back to its previous program. A new cluster starts at the last level.
 *
 * This program serves from META_LEVEL_OLDEST on, the level of the previous release: it connects to
 * no older program, and publishes no older map (meta/migrate.h). Only the state machine, which
 * replays logs from level 1, and the readers of stored data may ask about lower levels.
 *
 * Levels 1 to 5 (releases 0.1 to 0.5) are frozen: nothing may be added to them.
 *
 *   1   all of release 0.1
 *   2   write leases of images (R15); images with many writers; nodes report their version; OSDs
 *       report their free space and their holes, and distinguish trims from zeros; public S3
 *       buckets and objects; removing OSDs and nodes; changing pools; a record of the request
 *       behind each Idempotency-Key; encrypted connections between nodes; a number for each start
 *       of a node that no copy of its directory has; single-use join tokens; cluster settings and
 *       events; comparing clocks in heartbeats; encrypted secrets of S3 keys; classes and tags of
 *       OSDs, and pools that select by them; quotas; PG splits; snapshots and clones of images,
 *       and the changes between them; the trash; read-only and protected images, and notes about
 *       images; erasure-coded pools, and pool conversion; objects of more than 1 MiB; disks that
 *       are their own log devices; reads from a replica that is not the primary; fetching single
 *       blocks, and copying lost ones
 *   3   release 0.3: see the constants below, and docs/reference/formats.md
 *   4   release 0.4: likewise
 *   5   release 0.5: likewise
 *   6   what came after release 0.5: likewise
 */

#ifndef META_LEVEL_H
#define META_LEVEL_H

#include "net/rpc.h"

enum {
    META_LEVEL_FIRST = 1,
    META_LEVEL_PENS = 2,
    META_LEVEL_ROOM = 2,
    META_LEVEL_HOLES = 2,
    META_LEVEL_TRIMS = 2,
    META_LEVEL_ACCESS = 2,
    META_LEVEL_LEAVING = 2,
    META_LEVEL_KEYS = 2,
    META_LEVEL_TLS = 2,
    META_LEVEL_LIFE = 2, /* of nodes */
    META_LEVEL_TOKENS = 2,
    META_LEVEL_SETTINGS = 2, /* and events */
    META_LEVEL_SEALED = 2,   /* secrets of S3 keys (net/seal.h) */
    META_LEVEL_CLASSES = 2,
    META_LEVEL_QUOTAS = 2,
    META_LEVEL_SPLIT = 2,
    META_LEVEL_LAYERS = 2,
    META_LEVEL_EXTENTS = 2,
    META_LEVEL_TRASH = 2,
    META_LEVEL_NOTES = 2,
    META_LEVEL_CODES = 2,
    META_LEVEL_RUNS = 2,
    META_LEVEL_OWN_LOGS = 2,
    META_LEVEL_NEAR = 2,
    META_LEVEL_SALVAGE = 2,
    META_LEVEL_LONG_NEAR = 3, /* local reads of up to 128 KiB */
    META_LEVEL_VERSIONS =
        3, /* of S3 objects; locks, policies, lifecycle, encryption, limited keys */
    META_LEVEL_UNDERSCORE = 3, /* at the start of a snapshot's name */
    META_LEVEL_SCHEMA = 3,     /* a volume's database records the level (volume/schema.h) */
    META_LEVEL_NFS4 = 3,
    META_LEVEL_LOCKS = 3,
    META_LEVEL_SPARSE = 3,      /* holes of files are recorded */
    META_LEVEL_TENANTS = 3,     /* limits and new names of volumes; identities of exports */
    META_LEVEL_REFS = 3,        /* commands name things by id (meta/ref.h) */
    META_LEVEL_ATTACH = 3,      /* attachments and closed images */
    META_LEVEL_TAILS = 3,       /* OSDs refuse late zeros of a shrink */
    META_LEVEL_RESERVE = 3,     /* a move reserves its space */
    META_LEVEL_READ_ONLY = 3,   /* a PG may be activated below min_size, to serve reads */
    META_LEVEL_PROVISION = 3,   /* one-step creation, hidden parents, long labels, scoped tokens */
    META_LEVEL_PACKED_WAL = 3,  /* of a volume's database (volume/wal.h) */
    META_LEVEL_OWNER_LEASE = 3, /* a volume's next owner waits for the last one's read lease */
    META_LEVEL_INLINE = 3,      /* small files are rows of their volume's database */
    META_LEVEL_SNAPDIR = 3,     /* the folder .snapshot (volume/snapdir.h) */
    META_LEVEL_S3_RULES = 4,    /* more conditions, lifecycle rules and options of encryption */
    META_LEVEL_S3_RETAINED = 4, /* retained buckets are converted; keys read their snapshots */
    META_LEVEL_S3_KEYS = 4,     /* S3 keys have a policy, expire, and are imported */
    META_LEVEL_LOCK_BREAK = 4,  /* single NFS locks are released or broken */
    META_LEVEL_FULLNESS = 4,    /* nodes report volumes that are near a limit */
    META_LEVEL_SPACE_WAIT = 4,  /* clients report writes that wait for space */
    META_LEVEL_BLOCK_SIZE = 4,  /* new images have physical blocks of 4 KiB */
    META_LEVEL_TURNS = 4,       /* a refused snapshot learns which attempt is in its way */
    META_LEVEL_PATHS = 4,       /* nodes tell each other which NVMe hosts they serve */
    META_LEVEL_DHCHAP = 4,      /* attachments have secrets, by which NVMe hosts authenticate */
    META_LEVEL_GARBAGE = 4,     /* volumes of buckets report their garbage */
    META_LEVEL_HOLDERS = 4,     /* exports record who needs them */
    META_LEVEL_PROPERTIES = 4,  /* an image's properties are set by key */
    META_LEVEL_REASONS = 4,     /* a refused command's result has a reason */
    META_LEVEL_ORIGIN = 4,      /* a command says who asked for it */
    META_LEVEL_JOBS = 4,        /* progress, pausing and cancelling of each job */
    META_LEVEL_SESSIONS = 4,    /* the cluster records who has an image open */
    META_LEVEL_DIGESTS = 4,     /* a primary confirms what a local replica has read */
    META_LEVEL_PINS = 4,        /* downloads pin their data, and other garbage is freed at once */
    META_LEVEL_COVERAGE = 4,    /* a PG's members are counted by failure domain */
    META_LEVEL_ALLOCATION = 4,  /* OSDs judge space by what an operation allocates */
    META_LEVEL_HISTORY = 4,     /* nodes detect a foreign or shortened history */
    META_LEVEL_LINKS = 4,       /* nodes probe links with large packets and new connections */
    META_LEVEL_DISK_CLAIM = 4,  /* a disk records that a node has it open */
    META_LEVEL_PAGED = 4,       /* disks keep their index in pages */
    META_LEVEL_DAMAGE = 4,      /* damaged volumes are reported, and can be salvaged */
    META_LEVEL_BACKUP = 4,      /* backup targets, their jobs and snapshots; restores */
    META_LEVEL_HOSTS = 4,       /* each host has its own key */
    META_LEVEL_RETURNS = 5,     /* a shard that left its PG counts for all that it has not missed */
    META_LEVEL_SHUTDOWN = 5,    /* the whole cluster stops in order */
    META_LEVEL_DISKS = 5,       /* the cluster records each disk's device and key */
    META_LEVEL_DEPENDENTS = 5,  /* nodes tell each other which clients they serve */
    META_LEVEL_LISTEN = 5,      /* settings open the gateways on each node's own address */
    META_LEVEL_TOKEN_LIST = 5,  /* join tokens are listed, and revoked by ID */
    META_LEVEL_MONITORS = 5,    /* NFSv3 lock holders are monitored from their volume's rows */
    META_LEVEL_OPEN_FILES = 5,  /* a removed file stays while an NFSv4 client has it open */
    META_LEVEL_NFS42 = 5,       /* NFSv4.2: extended attributes; allocating and punching holes */
    META_LEVEL_TRIALS = 5,      /* each voter tries each backup target */
    META_LEVEL_FAILOVER = 5,    /* promotions fetch and record origins; refused followers end */
    META_LEVEL_UNREADABLE = 5,  /* a restore point lists the blocks that its run could not read */
    META_LEVEL_EVIDENCE = 5,    /* backup repositories: their IDs, damage seen, pruning on demand */
    META_LEVEL_EXCERPTS = 5,    /* a restore job may name one path or bucket */
    META_LEVEL_ADVICE = 5,      /* every refusal has a reason, which may be a detailed one */
    META_LEVEL_STORED_CRCS = 5, /* an OSD leaves the CRC-32C of a read to its client */
    META_LEVEL_PREFETCH = 5,    /* a primary tells its members which index page a write needs */
    META_LEVEL_PLACEMENT = 5,   /* teams, free space, several replicas in a domain, lead disks */
    META_LEVEL_MERGES = 5,      /* merges advance in batches, and skip empty lower layers */
    META_LEVEL_BALANCE = 5,     /* owners of volumes even out, and an operator can move one */
    META_LEVEL_STORE = 5,       /* superblock 6, parity runs, and discarded logs */
    META_LEVEL_BUSY = 5,        /* an OSD reports that its HDD is busy */
    META_LEVEL_S3_SUMS = 5,     /* S3 objects may have SHA-512 and MD5 checksums */
    META_LEVEL_PURGE = 5,       /* a bucket is deleted with its objects */
    META_LEVEL_ADOPT = 5,       /* replicas merge layers without copying data */
    META_LEVEL_LANE_SUMS = 5,   /* OSDs compare the sums of lanes, and list only what differs */
    META_LEVEL_LOSS_BOUND = 5,  /* an inherited unknown range spares later images */
    META_LEVEL_GAPS = 5,        /* extent queries: one for each primary, and coarse on HDDs */
    META_LEVEL_WHOLE_ROWS = 5,  /* the inline row of a small object has the number of its body */
    META_LEVEL_LONG_WAL = 5,    /* a large volume's checkpoints are rarer */
    META_LEVEL_ABSENT = 6,      /* merges and flattening spare the disks that are away */
    META_LEVEL_LOCKOUT = 6,     /* a host that has lost an image stays out */
    META_LEVEL_FRESH_READS = 6, /* a local read needs a lease that is newer than the read */
    META_LEVEL_LINEAGE = 6,     /* copies read a snapshot; snapshots have identities */
    META_LEVEL_IMAGE_MOVE = 6,  /* one image moves to another pool */
    META_LEVEL_SCHEDULES = 6,   /* repeating an unchanged backup schedule does nothing */
    META_LEVEL_CONSENT = 6,     /* a change that would destroy data needs consent to that loss */
    META_LEVEL_GRANTS = 6,      /* a client opens only the images that it was granted */
    META_LEVEL_RIGHTS = 6,      /* rights end with their pool, bucket, S3 user or image */
    META_LEVEL_REVIVAL = 6,     /* a restore or a salvage revives no right that was removed */
    META_LEVEL_NEW_KEYS = 6,    /* a rotation replaces the keys of disks and objects too */
    META_LEVEL_LOSS_TABLES = 6, /* PGs in doubt, lost pages and missed objects have tables */
    META_LEVEL_OLDEST = 5,      /* the lowest at which this program serves */
    META_LEVEL_LAST = 6
};

static_assert((int)META_LEVEL_LAST == (int)NET_VERSION, "the handshake tells the level");
static_assert((int)META_LEVEL_OLDEST == (int)NET_VERSION_OLDEST, "and refuses older programs");

/* With -ENOTSUP, for what needs a higher level than the cluster has. */
#define META_LEVEL_REFUSAL "not every node of the cluster can do this yet"

#endif /* META_LEVEL_H */
