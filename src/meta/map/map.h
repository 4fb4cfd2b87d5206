/*
 * The cluster map: an immutable picture of the replicated state at one revision,
 * what every loop and every client decides by. Made from rows, so that a snapshot and a
 * delta are the same thing: a list of rows (meta/map/rows.h).
 *
 * Arrays are sorted by id; look-ups are binary searches. Nobody changes a map after it was
 * published.
 */

#ifndef META_MAP_MAP_H
#define META_MAP_MAP_H

#include "base/bytes.h"
#include "base/list.h"
#include "io/loop.h"
#include "meta/settings.h"
#include "net/host_id.h"

enum {
    META_NAME_MAX = 129, /* with the terminator */
    MAP_NQN_MAX = 224,   /* likewise */
    META_CLASS_MAX = 32,
    META_LABELS_MAX = 512, /* of one image; below META_LEVEL_PROVISION, META_NAME_MAX */
    META_REPLICAS_MAX = 7,
    META_DATA_SHARDS_MAX = 16,
    META_PARITIES_MAX = 4, /* with more, not any k shards would do (osd/ec/code.h) */
    META_MEMBERS_MAX = META_DATA_SHARDS_MAX + META_PARITIES_MAX, /* of any PG */
    META_STALE_MAX = META_MEMBERS_MAX + 1,
    META_CLAIMS_MAX = 16,       /* programs of one host that have an image to themselves */
    META_PGS_MAX = 1 << 17,     /* of a cluster; as many as a pool may get by splitting */
    META_PGS_NEW_MAX = 1 << 16, /* that a pool is made with; below META_LEVEL_SPLIT, of a cluster */
    META_OBJECT_SIZE_MAX = 1 << 20,
    META_RUN_SHIFT_MAX = 5,
};

struct map_node {
    uint32_t id;
    char name[META_NAME_MAX];
    char location[META_NAME_MAX]; /* the failure domain "host": the node's name unless configured */
    struct loop_addr addr;        /* internal port */
    uint32_t incarnation;         /* of the node process: counts its starts */
    bool leaving;          /* is drained: gets no data and no volumes, and votes only if needed */
    uint8_t stop_phase;    /* enum stop_phase (meta/stop.h), of this incarnation */
    struct loop_addr nvme; /* its NVMe/TCP portal; port 0: it has none */
    bool has_lost_disk;    /* since `leaving` last changed, an OSD of it was removed as lost */
    bool owes_grants;      /* it has not handed over the upgrade's grants yet (meta/visits.h) */
};

enum { MAP_DISK_PATH_MAX = 192, MAP_DISK_LABEL_MAX = 48, MAP_DISK_KEY_MAX = 64 };

/* What an OSD's node last saw of its disk (node/disks/disk_record.h). The texts are printable ASCII. */
struct map_disk {
    char path[MAP_DISK_PATH_MAX];    /* empty: there is no record yet */
    char model[MAP_DISK_LABEL_MAX];  /* empty: the drive does not say */
    char serial[MAP_DISK_LABEL_MAX]; /* likewise */
    char key_name[MAP_DISK_KEY_MAX]; /* empty: the disk is not encrypted */
    uint64_t key_worked_ms;          /* since 1970; up to a day behind while the key works */
    bool key_fails;                  /* the last trial of the key did not open the disk */
    bool is_locked;                  /* the OSD is down for that reason */
};

static inline bool map_disk_is_recorded(const struct map_disk *d)
{
    return d->path[0] != '\0';
}

struct map_osd {
    uint32_t id;
    uint32_t node;
    uint32_t incarnation;      /* the last one registered; 0: never up */
    uint32_t dead_incarnation; /* the highest one known to be dead, so that its leases need not be
                                  waited for (R7) */
    uint64_t life; /* random, of the process that registered the incarnation: a disk that was put
                      back to an earlier state comes to the same one again */
    bool up;
    bool failed;            /* its device failed */
    uint64_t size;          /* bytes */
    uint32_t weight;        /* GiB x 100, at least 1 */
    uint8_t uuid[16];       /* of the formatted store */
    uint16_t held_back;     /* thousandths of its weight that get no data; all of them: it is out */
    uint16_t withheld;      /* steps off its weight, as it is nearly full (leader/withhold.h) */
    bool given_up;          /* down for so long that its copies are made on others */
    uint64_t down_since_ms; /* 0: it is up, or nobody noted it */
    char class[META_CLASS_MAX]; /* hdd, ssd, nvme or another word; empty: nobody knows */
    char tags[META_NAME_MAX];   /* words, ascending, with commas between them */
    struct map_disk disk;
    bool has_old_key; /* a master key that was replaced may still open it (meta/master_key.h) */
};

enum { MAP_OSD_OUT = 1000 };

/* What may have only one copy of a PG, or as many as the pool's `per_domain` (map_domains.c). */
enum map_domain {
    MAP_DOMAIN_HOST,  /* a location, which is a node's name unless configured */
    MAP_DOMAIN_OSD,   /* so copies may share a host */
    MAP_DOMAIN_PARTS, /* the first part of the location ("hall-1" of "hall-1/rack-2"); the next
                         numbers: the first two, and so on */
    MAP_DOMAIN_LAST = MAP_DOMAIN_PARTS + 7
};

/* A pool that can do without a host; with one copy there is nothing to do without. */
static inline uint32_t map_usual_min_size(uint32_t replicas)
{
    return replicas > 1 ? 2 : 1;
}

/* How many teams of a pool each OSD is in (meta/leader/teams.h). */
enum { MAP_TEAMS_OFF = 0, MAP_TEAMS_MAX = 32, MAP_TEAMS_AUTO = 255 };

/* Before a tag, in a pool's `lead`. */
#define MAP_LEAD_TAG "tag:"

struct map_pool {
    uint32_t id;
    char name[META_NAME_MAX];
    uint32_t replicas, min_size, pg_count, object_size;
    uint32_t min_size_wanted; /* it rises to this when every PG has as many copies; 0: it stays */
    uint8_t domain;           /* enum map_domain */
    /* It takes OSDs of this class only, and with all of these tags; empty: of any. */
    char class[META_CLASS_MAX];
    char tags[META_NAME_MAX];
    uint64_t quota;    /* bytes that may be stored in it, without copies; 0: any */
    uint32_t pg_turn;  /* what pg_count doubles to, or has doubled to; 0: it never did */
    uint32_t pg_first; /* what pg_count was before that; 0: as above */
    /* k of erasure coding: an object is `replicas` shards, and any k of them give it back. 0: it has
     * whole copies. */
    uint32_t data_shards;
    /* Its images move to that pool, or come from that one (apply_convert.c); 0: they do not. */
    uint32_t converts_to, converts_from;
    /* What users know as an object of more than META_OBJECT_SIZE_MAX is a *run*: 2^this objects in one PG. */
    uint32_t run_shift;
    uint8_t
        per_domain; /* members of a PG that may share a failure domain, on different nodes; 0: 1 */
    uint8_t teams;  /* 1 to MAP_TEAMS_MAX, MAP_TEAMS_AUTO or MAP_TEAMS_OFF */
    bool regroups;  /* the leader is to form its teams anew, whatever that moves */
    char lead
        [META_NAME_MAX]; /* where its primaries should be (map_osd_is_lead()); empty: anywhere */
    uint64_t departures; /* counts the members that have left a PG short (apply_absent.c) */
    bool needs_space; /* so its merges and flattens do not wait for absent disks (map_absent.h) */
};

static inline uint32_t map_pool_per_domain(const struct map_pool *p)
{
    return p->per_domain != 0 ? p->per_domain : 1;
}

static inline uint32_t map_pool_run_size(const struct map_pool *p)
{
    return p->object_size << p->run_shift;
}

/* So many members of a PG it takes to read it; each holds this part of an object. */
static inline uint32_t map_pool_parts(const struct map_pool *p)
{
    return p->data_shards != 0 ? p->data_shards : 1;
}

/* E12: one more than it takes to read, unless then each failure would stop writes. */
static inline uint32_t map_coded_min_size(uint32_t data_shards, uint32_t shards)
{
    return shards > data_shards + 1 ? data_shards + 1 : data_shards;
}

struct map_stale {
    uint32_t osd;
    uint64_t version; /* (epoch << 32 | seq): R8 */
};

struct map_pg {
    uint64_t id; /* pool << 32 | number; shown as 2.1f */
    uint32_t epoch;
    uint32_t primary;   /* OSD id; 0: none (ids start at 1) */
    uint32_t activated; /* epoch of the last ACTIVATE; 0: never */
    uint32_t split;     /* the epoch that began when it was split, or split off; 0: never (R14) */
    bool active;
    uint8_t set_count;    /* S */
    uint8_t target_count; /* where placement wants it */
    uint8_t stale_count;
    uint8_t holders_count; /* 0: it is not coded */
    uint8_t site_turns; /* handovers to the preferred site since the last ACTIVATE (meta/sites.h) */
    uint32_t set[META_MEMBERS_MAX];
    uint32_t target[META_MEMBERS_MAX];
    uint32_t holders[META_MEMBERS_MAX]; /* by position: who has it in S, or had it last (E2) */
    struct map_stale stale[META_STALE_MAX];
    /* Replicas that have left S and may still have data. `version` is the pool's `departures` then. */
    struct map_stale former[META_REPLICAS_MAX + 1];
    uint8_t former_count;
    bool is_damaged; /* the pool's damaged layers are unreadable here (map_absent.h) */
};

/* What merges and flattens have done to a layer (apply_absent.c). */
struct map_fill {
    uint64_t
        filled; /* one more than the pool's `departures` when the last one ended; 0: none has */
    bool is_damaged; /* an heir of some PG lacks its result */
};

struct map_image {
    uint64_t id;
    uint64_t root; /* own id; of a clone, that of the image which it began with */
    char name[META_NAME_MAX];
    uint64_t size;
    uint32_t pool;
    uint32_t epoch;  /* image epoch (R11): what was begun under an older one is refused */
    uint32_t volume; /* whose data it is; 0: a block device. Of a volume's there is no size */
    /* The pen of a block device (R15). */
    uint64_t pen;       /* the client that writes; 0: nobody has, in this epoch */
    uint32_t pen_since; /* this epoch, and all after it, ended because the pen was taken; 0: none */
    bool many_writers;  /* there is no pen: its clients agree among themselves, as cluster file
                           systems do */
    uint32_t head;      /* the layer that it writes to; 0: the first one, which has no row */
    uint32_t pending;   /* attempt at a snapshot: until it has ended, nobody writes; 0: none */
    bool read_only;     /* OSDs refuse all changes of clients (osd/admit.c) */
    bool is_protected;  /* it cannot be deleted */
    bool one_host;      /* a second one is refused for as long as one has it open (apply_lock.c) */
    bool is_closed;     /* to all but its attached hosts (apply_attachment.c) */
    bool is_restricted; /* it has had an access rule (map_rule.h) */
    bool has_4k_blocks; /* NVMe hosts see physical blocks of 4 KiB, not 512 bytes */
    bool pen_has_session; /* its holder recorded a session, so records tell whether it is in use */
    uint32_t pen_attachment; /* the number under which the pen was taken; 0: none */
    /* What it was cloned from, as in references (meta/ref.h). Both may be long gone. */
    uint32_t source_image;    /* 0: nothing, or it was cloned below META_LEVEL_PROVISION */
    uint32_t source_snapshot; /* 0: from the live image */
    /* This head stays empty throughout this epoch, in which nobody may write (apply_provision.c). */
    uint32_t idle_head, idle_epoch;
    struct map_fill first_fill; /* of a root: that of its first layer */
};

/* A machine that uses images: a node, a client host, or any other by its address. */
struct map_host {
    uint32_t node; /* or the ID of a client host; 0: neither */
    uint8_t ip[16];
};

/* An attachment's DH-HMAC-CHAP secrets. It has the controller's only with the host's. */
enum { MAP_SECRET_HOST, MAP_SECRET_CONTROLLER, MAP_SECRETS };
enum { MAP_SECRET_SIZE = 188 };

struct map_attachment {
    uint64_t id;          /* image << 32 | a number that is never reused */
    struct map_host host; /* as it was then; see map_attachment_host() */
    uint32_t pen_epoch;   /* the image epoch in which the host last took the pen */
    uint64_t made_ms;     /* since 1970 */
    bool read_only;
    /* An NVMe host has these instead of `host` (map_nvme.h). */
    char nqn[MAP_NQN_MAX];
    char networks[META_NAME_MAX]; /* that it may connect from, separated by commas */
    uint32_t
        snapshot;  /* the number in the ref of the snapshot that it reads; 0: the image itself */
    uint64_t path; /* the NVMe controller that was promoted last (R17), by a random id; 0: none */
    uint64_t path_client; /* serves it; 0, or fenced: a standby may take over */
    char secrets[MAP_SECRETS][MAP_SECRET_SIZE]; /* sealed for `nqn` (net/seal.h), or empty */
};

static inline bool map_attachment_has_secret(const struct map_attachment *a)
{
    return a->secrets[MAP_SECRET_HOST][0] != '\0';
}

static inline bool map_attachment_is_nvme(const struct map_attachment *a)
{
    return a->nqn[0] != '\0';
}

/* An NVMe host that uses the image itself, and not a snapshot. */
static inline bool map_attachment_is_nvme_head(const struct map_attachment *a)
{
    return map_attachment_is_nvme(a) && a->snapshot == 0;
}

/* In place of an attachment's number: an import, which may write while no host does. */
#define MAP_ATTACHMENT_TOOL UINT32_MAX

/* A program of a host, or a gateway that it uses, has an image open. */
struct map_claim {
    uint64_t client, number; /* its id, and which of its claims it was */
};

enum move_state {
    MOVE_DUE,     /* the worker is copying, or is about to */
    MOVE_OPEN,    /* the image is copied, but a client has it open */
    MOVE_HELD_UP, /* the worker has met another obstacle, and will try again */
    MOVE_STATE_LAST = MOVE_HELD_UP
};

enum { MAP_MOVE_OBSTACLE_MAX = 200 };

/* The order to move an image to another pool (apply_move.c). */
struct map_move {
    uint32_t pool;                        /* the destination; 0: there is no order */
    uint8_t state;                        /* enum move_state */
    bool has_waited;                      /* it has been MOVE_OPEN, so its first copy is complete */
    char obstacle[MAP_MOVE_OBSTACLE_MAX]; /* empty in MOVE_DUE */
};

/* What only few images have. There is no row if this one has nothing of it. */
struct map_note {
    uint64_t id;                  /* the image's */
    char labels[META_LABELS_MAX]; /* words like team=web, ascending, with commas between them */
    char description[META_NAME_MAX];
    /* The host that has the image to itself (apply_lock.c); empty: none has. */
    char holder[META_NAME_MAX];
    bool is_reserved; /* an operator has said so: it stays when the claims are over */
    uint8_t claims_count;
    struct map_claim claims[META_CLAIMS_MAX];
    uint64_t held_ms; /* since when; since 1970 */
    uint32_t iops;    /* requests a second of its clients; 0: any */
    uint64_t rate;    /* bytes a second; 0: any */
    uint32_t burst_s; /* so many seconds' worth of these may be saved up */
    bool writes_back; /* clients may answer a write before it is durable (client/cache.c) */
    uint32_t every_s; /* a snapshot is taken so often; 0: never */
    uint32_t keep;    /* so many of these snapshots are kept */
    /* How large it was before it was cut: what lies behind its end becomes zeros (volume/cut.c), and
     * then this 0. */
    uint64_t tail;
    uint32_t cut_epoch;    /* the image epoch that its last cut began: no other cut has it */
    uint32_t rolled_epoch; /* of a volume: the one that its last rollback began */
    uint64_t first_id;     /* that it had before its pool was ever converted; 0: it still has it */
    uint64_t quarantine;   /* of restored buckets: a stamp (volume/bucket/quarantine.c); 0: none */
    struct map_move move;
    /* While it moves, or its pool is converted (apply_convert.c): */
    uint64_t copy;                    /* the image that will take its place; 0: none yet */
    uint8_t frozen;                   /* meta/convert.h; 0: it is not */
    uint32_t copy_since, copy_moment; /* of a copy: the snapshots that it has, and gets */
    uint64_t copy_done;               /* … up to this byte; of a volume, to this object */
    uint8_t demoted;                  /* map_backup.h; 0: it is not */
};

/* What a layer's merge has found out about its parent, the lower layer. */
enum map_lower {
    MAP_LOWER_USED,      /* it may have data */
    MAP_LOWER_UNCHECKED, /* the merge waits to hear whether it has any, and nothing is written to it */
    MAP_LOWER_EMPTY,     /* it has none, but stays since it is the first layer: there is no merge */
};

/* What was written to an image between two snapshots. Its number is one that no image has. */
struct map_layer {
    uint32_t id;
    uint64_t root;        /* the image that the first layer of this tree was made for */
    uint32_t parent;      /* the layer below; 0: the first one; MAP_NO_LAYER: there is none */
    uint64_t image;       /* that writes to it; 0: nothing here changes any more */
    bool folds;           /* into its parent, which will take its place */
    uint64_t flattens;    /* it gets what is below, so that this image can do without that; 0: no */
    uint64_t flattens_ms; /* … since then; since 1970 */
    /* As of `root`, which may be deleted when nothing needs the first layer any more: */
    uint32_t pool;
    bool is_volume;
    uint8_t lower; /* enum map_lower */
    struct map_fill fill;
};

#define MAP_NO_LAYER UINT32_MAX

/* Whether its objects are being moved into its parent. */
static inline bool map_layer_moves_down(const struct map_layer *l)
{
    return l->folds && l->lower == MAP_LOWER_USED;
}

struct map_snapshot {
    uint32_t id;
    uint64_t image;
    char name[META_NAME_MAX];
    uint64_t root;
    uint32_t layer; /* its newest; 0: the first one of `root` */
    uint64_t size;
    uint64_t made_ms;  /* since 1970 */
    bool is_scheduled; /* so it may be deleted when there are newer ones */
    uint32_t first_id; /* its number before any pool conversion; 0: it still has that */
    uint64_t lineage;  /* inherited from its source (meta/lineage.h); 0: it has its own */
    /* False: it may be an import or a copy of a snapshot whose lineage was not recorded. */
    bool has_known_origin;
};

/* A backup's or a standby's own (map_backup.h), or a read snapshot (meta/read_snapshot.h). Users
 * neither see it nor can name it. */
static inline bool map_snapshot_is_internal(const struct map_snapshot *t)
{
    return t->name[0] == '~';
}

/* A deleted image that can be had back. Its row among the images has a name that nobody can ask for. */
struct map_trashed {
    uint64_t id;              /* the image's */
    char name[META_NAME_MAX]; /* that it had */
    uint64_t deleted_ms;      /* since 1970 */
    uint64_t promised_ms;     /* the longest earlier SETTING_TRASH_KEEP since then, or 0 */
    bool is_hidden;      /* a hidden parent (apply_hidden.c): it cannot be restored or purged */
    uint8_t volume_kind; /* enum map_volume_kind, if it was a volume */
    uint64_t bytes_max, files_max; /* its limits, for clones of its kept snapshots */
};

/* What stands before its number in that name. */
#define META_TRASH_PREFIX "@trash/"

/* Numbers of objects. A volume's say which file they are of: file << META_FILE_SHIFT | index. File
 * 0 is its database. */
enum { META_FILE_SHIFT = 28 };
#define META_FILE_MAX (UINT64_MAX >> META_FILE_SHIFT)

enum map_volume_kind { MAP_VOLUME_FILES = 1, MAP_VOLUME_BUCKETS };
enum { MAP_BUCKET_VOLUMES_MAX = 33 }; /* the catalog and its shards */

/* "volume:NAME" is its data where images are named, for snapshots. No image has such a name. */
#define MAP_VOLUME_PREFIX "volume:"
enum { MAP_SUBJECT_MAX = sizeof(MAP_VOLUME_PREFIX) + META_NAME_MAX };

struct map_volume {
    uint32_t id;
    uint8_t kind; /* enum map_volume_kind */
    char name[META_NAME_MAX];
    uint64_t image;
    uint32_t owner;                /* the node that runs its database; 0: none yet */
    uint64_t bytes_max, files_max; /* 0: no limit */
    uint32_t first_id; /* of restored buckets: the number by which their shards know it; 0: `id` */
    uint64_t moved_ms; /* since 1970: when an operator chose this owner; 0: the leader did */
    uint32_t rewrapped_epoch; /* in which all its objects had the current master key; 0: in none */
};

/* Addresses that begin with the first `bits` of `ip`; the others are 0. IPv4 as ::ffff:a.b.c.d, so
 * a.b.c.d/24 has 120. */
struct map_network {
    uint8_t ip[16];
    uint8_t bits;
};

enum map_squash { MAP_SQUASH_NONE = 1, MAP_SQUASH_ROOT, MAP_SQUASH_ALL };
enum { MAP_NOBODY = 65534, MAP_HOLDERS_MAX = 256 };

/* Who may mount a volume. Where several fit an address, the one with the most bits counts. */
struct map_export {
    uint32_t id;
    uint32_t volume;
    struct map_network network;
    uint8_t squash; /* enum map_squash */
    bool read_only;
    bool any_port;      /* else from ports below 1024 only */
    bool server_groups; /* gateways look up the groups of users */
    bool has_anon;      /* squashed users get these ids; else MAP_NOBODY */
    uint32_t anon_uid, anon_gid;
    char holders[MAP_HOLDERS_MAX]; /* who needs it: names with commas, for drivers to track */
};

/* Whether they give their clients the same rights. */
static inline bool map_exports_are_alike(const struct map_export *a, const struct map_export *b)
{
    return a->squash == b->squash && a->read_only == b->read_only && a->any_port == b->any_port &&
           a->server_groups == b->server_groups && a->has_anon == b->has_anon &&
           (!a->has_anon || (a->anon_uid == b->anon_uid && a->anon_gid == b->anon_gid));
}

enum {
    META_S3_ACCESS_MAX = 65, /* with the terminators */
    META_S3_SECRET_MAX = 129,
    META_S3_SEALED_MAX = 305,
    META_S3_POLICY_MAX = 2049,
};

/* Whoever signs with it is this user. */
struct map_s3_key {
    uint32_t id;
    char access[META_S3_ACCESS_MAX]; /* its name: the access key id */
    char secret[META_S3_SEALED_MAX]; /* sealed (net/seal.h), from META_LEVEL_SEALED on */
    char user[META_NAME_MAX];
    uint64_t made_ms;          /* since 1970, by the clock of the node that was asked for it */
    char scope[META_NAME_MAX]; /* its buckets: patterns, separated by commas. Empty: all */
    bool read_only;
    uint64_t expires_ms;             /* 0: never */
    uint64_t changed_ms;             /* when its policy or expiry was last changed; 0: never */
    char policy[META_S3_POLICY_MAX]; /* volume/bucket/key_policy.h. Empty: none */
    uint32_t generation;             /* of its user (meta/s3_user.h); 0 counts as 1 */
};

/* What holds for the whole cluster, and may end by itself. */
struct map_setting {
    uint32_t id;
    char name[META_NAME_MAX];
    char value[META_NAME_MAX];
    uint64_t until_ms; /* since 1970; 0: for good */
};

/* Something that happened, and is over; or that lasts until somebody says that it has ended. */
struct map_event {
    uint32_t id;
    char name[META_NAME_MAX]; /* of something that lasts: no other one that lasts has it */
    char text[META_NAME_MAX];
    char by[META_NAME_MAX];      /* who did it; empty: it came by itself */
    uint64_t begun_ms, ended_ms; /* ended_ms 0: it lasts */
};

struct map_client {
    uint64_t id;
    uint32_t node;
    uint32_t host; /* the client host that registered it, and alone may use it; or 0 */
    bool fenced;
    bool is_recent;    /* it was added at META_LEVEL_SESSIONS or later */
    bool can_expire;   /* a program that has recorded a session, and so has to stay in touch */
    bool is_expired;   /* it has not, and has recorded nothing since */
    bool was_replaced; /* an image was taken from it while it was expired */
};

/* A client has an image open for a host (map_session.h). */
struct map_session {
    uint64_t id;             /* image << 32 | a number that may be reused */
    uint64_t client, serial; /* the client never reuses a serial */
    uint64_t opened_ms;      /* since 1970 */
    struct map_host host;
    uint32_t node;       /* on whose machine the client runs */
    uint32_t attachment; /* its number, and the record ends with it; 0: none */
    uint32_t snapshot;   /* 0: the image itself */
    uint8_t via;         /* enum session_via */
    uint8_t mode;        /* enum session_mode */
    bool is_dirty;       /* the client may have write-back data */
};

/* A former, current or coming master key (meta/master_key.h). Rows are never deleted. */
struct map_master_key {
    uint64_t id;                /* master_key_id() */
    char name[META_NAME_MAX];   /* of the setting that holds the current key of this kind */
    char sealed[META_NAME_MAX]; /* as that setting would hold it */
    char rotation
        [META_NAME_MAX]; /* the fingerprint of the CA secret whose rotation made it; or empty */
    bool is_next;        /* nothing has been wrapped with it yet */
};

/* A machine that may connect. Its ID tells a node from a client host (net/host_id.h). */
struct map_host_key {
    uint32_t id;
    char name[META_NAME_MAX]; /* empty for a node, which has its own row */
    uint8_t key[HOST_FINGERPRINT];
    uint8_t next_key[HOST_FINGERPRINT]; /* also accepted, during a rekey; else zeros */
    uint64_t added_ms;                  /* since 1970 */
    /* Of a client host: */
    uint8_t ip[16];                                    /* its address when it joined */
    char pool[HOST_SCOPE_MAX], prefix[HOST_SCOPE_MAX]; /* its scope; empty: no limit */
    bool read_only;
};

struct map {
    uint64_t revision;
    uint8_t cluster[16];
    uint32_t nodes_count, osds_count, pools_count, pgs_count, images_count, clients_count;
    uint32_t volumes_count, exports_count, s3_keys_count, settings_count, events_count;
    uint32_t s3_users_count;
    uint32_t layers_count, snapshots_count, trash_count, notes_count, attachments_count;
    uint32_t sessions_count, backup_targets_count, backup_jobs_count, backup_points_count;
    uint32_t backup_trials_count, backup_origins_count, hosts_count;
    uint32_t master_keys_count;
    uint32_t writers_count;
    uint32_t rules_count;
    uint32_t doubts_count, index_losses_count, missed_count, acceptances_count;
    struct map_node *nodes;
    struct map_osd *osds;
    struct map_pool *pools;
    struct map_pg *pgs;
    struct map_image *images;
    struct map_client *clients;
    struct map_volume *volumes;
    struct map_export *exports;
    struct map_s3_key *s3_keys;
    struct map_s3_user *s3_users; /* meta/s3_user.h */
    struct map_setting *settings;
    struct map_event *events;
    struct map_layer *layers;
    struct map_snapshot *snapshots;
    struct map_trashed *trash;
    struct map_note *notes;
    struct map_rule *rules; /* map_rule.h */
    struct map_attachment *attachments;
    struct map_session *sessions;
    struct map_writer *writers;               /* map_writer.h */
    struct map_backup_target *backup_targets; /* these four: map_backup.h */
    struct map_backup_job *backup_jobs;
    struct map_backup_point *backup_points;
    struct map_backup_origin *backup_origins;
    struct map_backup_trial *backup_trials; /* map_backup_trial.h */
    struct map_host_key *hosts;             /* nodes come first */
    struct map_master_key *master_keys;
    struct map_doubt *doubts; /* these four: map_loss.h */
    struct map_index_loss *index_losses;
    struct missed_record *missed;
    struct map_acceptance *acceptances;
    uint64_t client_last; /* highest client id ever given: an id <= this and not in clients[] is
                             gone (fenced) */
    uint64_t image_last;  /* the same for images and layers: gone means deleted */
    uint32_t osd_last;    /* … and for OSDs: removed; 0 below META_LEVEL_LEAVING */
    uint32_t node_last;   /* … and for nodes, in the same way */
    uint32_t default_replicas;
    uint32_t level;                 /* the cluster's (meta/level.h) */
    const uint64_t *images_by_name; /* ids of images[], by name */
    struct setting_values config;   /* what settings[] says for this program */
};

const struct map_node *map_node(const struct map *m, uint32_t id);
const struct map_host_key *map_host_key(const struct map *m, uint32_t id);
const struct map_osd *map_osd(const struct map *m, uint32_t id);
/* It was in the cluster, and has left it. A map that is merely older than an OSD does not say so. */
bool map_osd_is_removed(const struct map *m, uint32_t id);
/* What data it is to have, for its size: 0 if it is out, or its node is leaving. */
uint32_t map_osd_share(const struct map_osd *o, const struct map_node *n);
const struct map_pool *map_pool(const struct map *m, uint32_t id);
bool map_pg_has(const struct map_pg *g, uint32_t osd); /* in S */
/* NULL: it has no row. */
const struct map_stale *map_pg_stale(const struct map_pg *g, uint32_t osd);
bool map_pg_is_target(const struct map_pg *g, uint32_t osd);
/* The position that it has, or had last; holders_count: none. */
uint32_t map_pg_position(const struct map_pg *g, uint32_t osd);
/* The OSD has a copy that counts, is to have one, or has an old one while others are missing. */
bool map_pg_needs(const struct map_pg *g, const struct map_pool *pool, uint32_t osd);
const struct map_pg *map_pg(const struct map *m, uint64_t id);
/* Whether this node has the pool's first primary. Then it does what one node has to do for all. */
bool map_pool_is_led_by(const struct map *m, uint32_t pool, uint32_t node);
const struct map_image *map_image(const struct map *m, uint64_t id);
/* A block device that is there for clients: no volume's image, and not in the trash. */
static inline bool map_image_is_device(const struct map_image *i)
{
    return i->name[0] != '@';
}
/* In the trash, or a hidden parent. */
static inline bool map_image_is_deleted(const struct map_image *i)
{
    return i->name[0] == '@' && i->name[1] == META_TRASH_PREFIX[1];
}
/* A volume's, while it is demoted or just before it moves to another pool: its owner and gateways wait. */
static inline bool map_image_is_held(const struct map_image *i)
{
    return i->volume != 0 && i->read_only;
}
/* Block devices only. This and the look-ups of volumes and snapshots also take refs (meta/ref.h). */
const struct map_image *map_image_by_name(const struct map *m, const char *name);
/* Where that name is in images_by_name, or would be. */
uint32_t map_name_place(const struct map *m, const char *name);
const struct map_client *map_client(const struct map *m, uint64_t id);
bool map_client_is_fenced(const struct map *m, uint64_t id);
const struct map_session *map_session(const struct map *m, uint64_t id);
const struct map_session *map_sessions_of(const struct map *m, uint64_t image, uint32_t *count);
/* What a host is called in locks: a node by its address, a client host by its name. "" if it is unknown. */
void map_host_name(const struct map *m, uint32_t node, char dst[META_NAME_MAX]);
/* Does a claim keep other hosts out? The note may be NULL. */
bool map_is_claimed(const struct map *m, const struct map_note *note);
const struct map_volume *map_volume(const struct map *m, uint32_t id);
const struct map_volume *map_volume_by_name(const struct map *m, const char *name);
/* An image as commands name it: IMAGE, or volume:NAME. NULL has an empty name. */
void map_subject(const struct map *m, const struct map_image *i, char dst[MAP_SUBJECT_MAX]);
const struct map_export *map_export(const struct map *m, uint32_t id);
/* What counts for this address; NULL: it may not mount the volume. */
const struct map_export *map_export_for(const struct map *m, uint32_t volume,
                                        const struct loop_addr *addr);
bool map_s3_access_is_valid(const char *access);
const struct map_s3_key *map_s3_key(const struct map *m, uint32_t id);
const struct map_s3_key *map_s3_key_by_access(const struct map *m, const char *access);
/* NULL: nobody has set it. It may have ended. */
const struct map_setting *map_setting(const struct map *m, const char *name);
/* As much of a message as fits, in ASCII: it may be cut anywhere, and is shown as JSON. */
void map_setting_append(char value[META_NAME_MAX], const char *text);
/* What counts: as it is set, or as usual. `m` may be NULL: nothing is known yet. */
uint64_t map_config(const struct map *m, enum setting_id id);
const struct map_layer *map_layer(const struct map *m, uint32_t id);
const struct map_snapshot *map_snapshot(const struct map *m, uint32_t id);
const struct map_snapshot *map_snapshot_by_name(const struct map *m, uint64_t image,
                                                const char *name);
const struct map_note *map_note(const struct map *m, uint64_t image); /* NULL: there is none */
/* Has a volume's image gone back to a snapshot after that epoch? Epoch 0: no. */
static inline bool map_is_rolled_back_since(const struct map *m, uint64_t image, uint64_t epoch)
{
    const struct map_note *n = epoch != 0 ? map_note(m, image) : NULL;

    return n != NULL && n->rolled_epoch > epoch;
}
/* NULL: the image is not in the trash. */
const struct map_trashed *map_trashed(const struct map *m, uint64_t image);
/* NULL: the image is not a hidden parent. */
static inline const struct map_trashed *map_hidden(const struct map *m, uint64_t image)
{
    const struct map_trashed *t = map_trashed(m, image);

    return t != NULL && t->is_hidden ? t : NULL;
}
/* Is there anything in the trash that can be restored or purged? */
bool map_has_trash(const struct map *m);
/* The one of this name that was deleted last, or else of this number. NULL: there is none. */
const struct map_trashed *map_trashed_by_name(const struct map *m, const char *name);
/* What has been in the trash for the longest time, of this pool (0: of all), and can be deleted for
 * good: no other image began as its clone. NULL: there is none. */
const struct map_trashed *map_trash_oldest(const struct map *m, uint32_t pool);
/* The layer below, as the store names both; 0: there is none (map_layers.c). */
uint64_t map_layer_below(const struct map *m, uint64_t layer);
/* What all images that began with the same root have in common, by one of its layers as the store
 * names it: root, pool, and whether it is a volume's. False: nothing of it is known. */
bool map_layer_place(const struct map *m, uint64_t layer, struct map_image *out);
/* An image that began with this root: itself, if it is still there. */
const struct map_image *map_image_of_root(const struct map *m, uint64_t root);
/* The layer that gets what is below, for this image; NULL: none does. */
const struct map_layer *map_image_flattens(const struct map *m, uint64_t image);
/* Another image that needs the first layer of this one; NULL: there is none. */
const struct map_image *map_clone_of(const struct map *m, uint64_t image);
/* The one that holds the cluster's buckets; NULL: there is none yet. */
const struct map_volume *map_volume_of_buckets(const struct map *m);
/* That is the catalog. Its shards follow it by id; NULL: no more. */
const struct map_volume *map_next_volume_of_buckets(const struct map *m, uint64_t after);

/* ---- Attachments and their hosts (map_host.c) ---- */

const struct map_attachment *map_attachment(const struct map *m, uint64_t image, uint32_t number);
const struct map_attachment *map_attachments_of(const struct map *m, uint64_t image,
                                                uint32_t *count);
/* NULL: the image is not attached to this host. */
const struct map_attachment *map_attachment_for(const struct map *m, uint64_t image,
                                                const struct map_host *host);
/* With its node's current address. A removed node is known by address only. */
struct map_host map_attachment_host(const struct map *m, const struct map_attachment *a);
/* Would the state grant the pen under this number (0: no attachment)? */
bool map_attachment_may_write(const struct map *m, const struct map_image *i, uint32_t number);
/* The same, given all attachments of the image. */
bool map_attachments_allow_pen(const struct map_image *i, const struct map_attachment *all,
                               uint32_t count, uint32_t number);

struct map_host map_host_of_node(const struct map *m, uint32_t node); /* or of a client host */
/* The name of a node or client host; NULL: there is none. */
const char *map_host_title(const struct map *m, uint32_t id);
const struct map_host_key *map_client_host(const struct map *m, uint32_t id); /* NULL for a node */
const struct map_host_key *map_client_host_by_name(const struct map *m, const char *name);
/* Of a client of `node`. A loopback address or a unix socket (port 0) means that node's machine. */
struct map_host map_host_of_peer(const struct map *m, uint32_t node, const struct loop_addr *peer);
bool map_host_is_same(const struct map_host *a, const struct map_host *b);

/* ---- Networks (map_network.c) ---- */

enum { MAP_NETWORK_STR = 64 };

/*
 * "10.0.0.0/8", "fd00::/8"; an address alone is a network of one. NULL, or why it is none: then
 * *out is the network that is probably meant, or all zero.
 */
const char *map_network_parse(const char *text, struct map_network *out);
/* As it is parsed; dst_size >= MAP_NETWORK_STR. */
void map_network_format(const struct map_network *n, char *dst, size_t dst_size);
void map_ip_format(const uint8_t ip[16], char dst[MAP_NETWORK_STR]); /* a network of one */
bool map_network_is_valid(const struct map_network *n); /* nothing is set behind its length */
bool map_network_has(const struct map_network *n, const struct loop_addr *addr);

/* ---- Failure domains (map_domains.c) ---- */

/* Are they one domain? Not for MAP_DOMAIN_OSD, where each OSD is its own. */
bool map_domain_is_same(const char *location, const char *other, uint32_t domain);
/* The two OSDs are in one failure domain of the pool, which may be NULL. */
bool map_are_neighbours(const struct map *m, const struct map_pool *pool, uint32_t osd,
                        uint32_t other);
/* For the PG to go on with (R5, R6). */
bool map_are_enough(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                    const uint32_t *osds, uint32_t count);
/* The places that some members of a PG fill: in each domain, one for each node, up to per_domain. */
uint32_t map_count_places(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                          uint32_t count);
/* `osd` fills a place that the others of osds[] leave free. It may be among them. */
bool map_adds_place(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                    uint32_t count, uint32_t osd);
/* `osd` needs the place of this member of S: they are on one node, or in one domain that is full. */
bool map_pg_are_rivals(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                       uint32_t member, uint32_t osd);

/* The domains and places of any number of OSDs. `is_chosen` is indexed like osds[]. */
struct map_spread {
    uint32_t domains, places;
    uint32_t largest; /* the most places in one domain */
};
struct map_spread map_measure_spread(const struct map *m, const struct map_pool *pool,
                                     const bool *is_chosen);
/* Locations as numbers, at the places of nodes[]: the place of the first node that is in the same
 * domain. free() them. */
uint32_t *map_locations(const struct map *m, uint32_t domain);

/* ---- Classes and tags (map_class.c) ---- */

bool map_class_is_valid(const char *name);
/* "b,a,b" is written as "a,b". False: one of them is no valid word, or they are too many. */
bool map_tags_parse(const char *text, char dst[META_NAME_MAX]);
/* The same for labels, which may be longer, and have = in them. */
bool map_labels_parse(const char *text, uint32_t level, char dst[META_LABELS_MAX]);
/* Has it all that are wanted? KEY without a value matches KEY=anything. */
bool map_labels_match(const char *labels, const char *wanted);
/* It takes only disks of a class, or with tags. */
bool map_pool_is_picky(const struct map_pool *p);
bool map_pool_takes(const struct map_pool *p, const struct map_osd *o);
/* A pool's `lead` is a node's name, a location or its first parts, or MAP_LEAD_TAG and a tag. */
bool map_lead_is_valid(const char *lead);
bool map_node_is_in(const struct map_node *n, const char *location); /* or in a part of it */
/* Should this OSD, of node `n`, lead the pool's PGs? `n` may be NULL. */
bool map_osd_is_lead(const struct map_pool *p, const struct map_osd *o, const struct map_node *n);

/* False: a write would wait now. */
bool map_pg_is_served(const struct map *m, const struct map_pg *pg);
bool map_pool_is_served(const struct map *m, uint32_t pool); /* all of its PGs */

/* DESIGN.md section 6: which PG holds object number `object` of an image. */
uint64_t map_pg_of(const struct map_pool *p, const struct map_image *image, uint64_t object);
/* So many runs further, the next ones are in the same PGs again, in the same order, … */
uint32_t map_pool_turn(const struct map_pool *p);
uint32_t map_pool_period(const struct map_pool *p); /* … which is so many objects */
/*
 * The number of the PG from which another one was split off, or will be. Begin with the pool's
 * pg_turn as `turn`, which becomes that of before. False: it was there from the beginning.
 */
bool map_pg_parent(const struct map_pool *p, uint32_t *number, uint32_t *turn);

/*
 * A subscriber to maps, on any loop of the process. on_map() runs on that loop
 * for the current map at once and for each newer one (maps may be skipped, never go back);
 * `map` stays valid until the next on_map() has returned, or until the feed's removal has.
 */
struct map_feed {
    struct loop *loop;
    void (*on_map)(struct map_feed *f, const struct map *map);
    /* Optional, after feed_remove(): nothing refers to the feed any more. On its loop. Without it,
     * the feed must live as long as both loops do. */
    void (*removed)(struct map_feed *f);
    /* Private. */
    struct loop_msg msg_add, msg_map, msg_done, msg_remove;
    struct list link;
    void *meta;
    void *pending, *current, *released;
    bool busy, off, removing;
};

/* ---- Making maps: on one loop, the control loop of the process ---- */

/*
 * The map that follows `old` (NULL: nothing) by `rows` (meta/map/rows.h), at `revision`. Tables that no
 * row touches are shared with `old`, the others are patched or copied; so a map costs what changed. -EPROTO
 * when the rows cannot be understood. Rows may repeat: the last of a key counts.
 */
int map_build(const struct map *old, struct slice rows, uint64_t revision, struct map **out);
void map_free(const struct map *m);

#endif /* META_MAP_MAP_H */
