/*
 * Commands: the only way the replicated state changes. A command is data; apply
 * (meta/state/state.c) is a deterministic function of state and command. On the wire and in the log it is
 * a msgpack map {kind, version, args}; ids, times and random values are in it, never made by apply
 * (except ids counted up from the state). A refused command is a result, not an error of Raft.
 */

#ifndef META_COMMAND_H
#define META_COMMAND_H

#include "base/audit.h"
#include "meta/args.h"
#include "meta/map/map.h"
#include "meta/reason.h"

#define META_KIND_CONSTANT(kind, name, level) kind,
#define META_ARGS_MEMBER(kind, name, level)   struct meta_##name name;

enum meta_kind {
    META_CLUSTER_INIT = 1, /* cluster, replicas: first command of a cluster */
    META_NODE_ADD, /* name, location, addr, join_id -> id. The same join_id again: the same id. A
                      name in use: -EEXIST, unless its node has never started: then the number is
                      this join's, and the earlier one's no more */
    META_NODE_SET, /* node, addr, location, incarnation, join_id (zero: not compared): at each start
                      of a node; clients of its older incarnations become fenced. -EEXIST: the
                      number is another join's now */
    META_OSD_ADD,  /* node, uuid, size -> id. The same uuid again: the same id */
    META_OSD_UP,   /* osd, node, incarnation, life, size, class: registers an incarnation (R3, R4,
                      S12). An OSD that has a class keeps it.
                      -ESTALE if it is below the last. The last one again: up, as it was, unless it is
                      known to be dead, or was another life's: then -ESTALE */
    META_OSD_DOWN, /* osds_count, osds[]: {osd, incarnation, dead}; an older incarnation than the
                      current is ignored */
    META_OSD_FAILED,  /* osd, incarnation: its device failed; as down, and it stays out */
    META_POOL_CREATE, /* name, replicas, min_size, pg_count, object_size, domain, class,
                         tags, quota -> id */
    META_PG_CHANGE, /* changes_count, changes[]: each by compare-and-set on the epoch; what does not
                       fit is skipped */
    META_PG_TARGET, /* targets: new placement of PGs (by the leader) */
    META_IMAGE_CREATE, /* name, size, pool, many_writers -> id */
    META_IMAGE_DELETE, /* image by name; its number, if it is known: a late one spares a successor */
    META_CLIENT_ADD,   /* node (0: none), join_id -> id */
    META_CLIENT_REMOVE, /* client: becomes fenced */
    META_STATE_HASH,    /* revision (here: an index of the log), hash: a replica that differs stops
                           with evidence */
    META_LOOK, /* changes nothing and is not remembered: a map of its result's revision shows all
                  that was answered, anywhere, before it was asked for */
    META_IMAGE_FENCE, /* image, image_epoch: it ends, and the next is the result's id (R11).
                           -ESTALE: it is not the image's epoch (any more) */
    META_VOLUME_CREATE, /* name, volume_kind, pool, quota, files -> id. Makes the volume's image too */
    META_VOLUME_DELETE, /* volume by name, with its image and exports */
    META_VOLUME_OWN,    /* volume, owner, node: it was owner's (0: nobody's) and is node's from now
                           on. -ESTALE: somebody else owns it */
    META_EXPORT_SET,    /* name of a volume, network, squash, read_only, any_port -> id. The same
                           network again: its options are these now */
    META_EXPORT_REMOVE, /* name of a volume, network */
    META_S3_KEY_CREATE, /* access, secret, name of the user -> id. The first one makes the volume
                           `s3` too, for the buckets, if there is none */
    META_S3_KEY_DELETE, /* access */
    META_IMAGE_PEN,     /* image, image_epoch, client: as META_IMAGE_FENCE, and in the next epoch
                           this client writes (R15). owner, life: its attachment and path, or 0 */
    /* image, or MAP_VOLUME_PREFIX and a volume, by name; set, clear: enum meta_image_flag; tags: its labels, value: its description, or
       META_TEXT_KEPT; iops, rate, burst, every, keep: of map_note, or META_KEPT, META_QUOTA_KEPT */
    META_IMAGE_SET,
    META_LEVEL_RAISE, /* level: the cluster's from now on, if it is higher */
    META_OSD_SET,     /* osd, held_back, class, tags: META_KEPT, META_TEXT_KEPT */
    META_OSD_GIVE_UP, /* osds: those that are still down get no data until they are up again */
    /* osd, lost, may_lose -> how many PGs have lost data. -EBUSY: it is up and has data; or, without
       `lost`, something still depends on it. -ENOTRECOVERABLE, without `may_lose`: it has the last copy */
    META_OSD_REMOVE,
    META_NODE_DRAIN,  /* node, leaving -> the node's number */
    META_NODE_RENAME, /* node, name -> the node's number */
    META_NODE_REMOVE, /* node: it has no OSDs any more. keep, unless 0: so many others there must be */
    META_POOL_SET,    /* pool, replicas, min_size, domain, class, tags, quota, pg_count. 0 copies or
                           PGs, and what is META_…_KEPT, leave what is. min_size rises by
                           META_POOL_SETTLE, pg_count by META_POOL_SPLIT */
    META_POOL_SETTLE,  /* pool: its PGs have the copies that the next min_size asks for. -EAGAIN:
                           not all of them */
    META_POOL_DELETE,  /* name: it has no images */
    META_REQUEST_NOTE, /* hash -> id: that of the first such command with this request_id */
    META_SETTING_SET,  /* name, value, until, is_new: an empty value sets it no longer; the result's
                           id is then 0 if it was not set. is_new: -EEXIST if it is set.
                           `was` is not empty: -ESTALE if it is not the value */
    META_EVENT_ADD, /* name, value, by, lasts -> id. If it lasts, and one of its name does already,
                       that one's */
    META_EVENT_END, /* name: of one that lasts, if there is one */
    META_S3_KEY_SEAL, /* access, secret: the same one, sealed */
    META_POOL_SPLIT,  /* pool, pg_count: that it has. The next PG in turn is split in two (R14), and
                         the pool has one more. -EAGAIN: the PG does not serve with all its copies */
    META_SNAPSHOT_BEGIN,  /* name, value (names of images, one a line) -> the attempt's number. From
                             now on nobody writes to them */
    META_SNAPSHOT_END,    /* name, attempt, by ("schedule": it took it), cancel: it is
                          given up; else each image
                             of it has this snapshot. -ESTALE: it has ended */
    META_SNAPSHOT_DELETE, /* image: number of the snapshot. `was` is not empty: -ENOENT if that is no longer the name of its image */
    META_IMAGE_CLONE,     /* name, image: number of a snapshot -> id of the new image */
    META_IMAGE_ROLLBACK, /* image: number of a snapshot, `was` as above. Its image is that from now on -> the
                             image's next epoch. Whoever had it open must fence the one before */
    META_LAYER_FOLDED, /* layer: all it had is in the one below */
    META_IMAGE_CHANGE, /* image: its number, name (empty: as it is), size (0: as it is): it only
                             grows, unless `shrink`: what is behind its end is not needed.
                             `was` is not empty: -ENOENT if that is no longer its name */
    META_IMAGE_TRASH, /* as META_IMAGE_DELETE: its clients are cut off, and its name is free. -> id */
    META_IMAGE_RESTORE, /* image: its number, name (empty: the one that it had): out of the trash */
    META_IMAGE_PURGE,   /* image: its number. It is in the trash, and goes for good */
    /* image: its number, value: a host, client: the gateway that it uses, life: a number for this
       claim. Refused if another host has the image, and its gateway lives. client 0: for good */
    META_IMAGE_LOCK,
    META_IMAGE_UNLOCK,    /* as above: only that claim ends. client 0: whoever has it */
    META_IMAGE_CUT,       /* image, image_epoch: that its cut began. All behind its end is zeros */
    META_IMAGE_FLATTEN,   /* image: its number, cancel: it is given up. It gets what it shares with
                             others, to do without them -> number of the layer */
    META_LAYER_FLATTENED, /* layer: it has all that is below */
    /* A pool is converted (apply_convert.c). `image` is a number, `ticket` that of its copy. */
    META_CONVERT_BEGIN,  /* pool; replicas, min_size, pg_count, object_size, data_shards: of the new
                            one -> its id */
    META_CONVERT_AIM,    /* image: the note of its copy says what that gets next -> a ticket */
    META_CONVERT_COPIED, /* image, ticket: the copy has all of that; if `is_partial`, `size` bytes */
    META_CONVERT_FREEZE, /* image, image_epoch: it is read-only -> its next epoch. thaw: no longer */
    META_CONVERT_SWITCH, /* image, image_epoch, size, ticket: the copy takes its place -> id */
    META_CONVERT_END, /* pool: it is empty, and the other one takes its place. cancel: given up */
    META_NUMBERS_SKIP, /* entries of the log may be lost: what they can have numbered is passed over */
    /* Attachments (apply_attachment.c). `name` is the image's, `node` and `addr` are the host's.
       An NVMe host has its NQN in `by` instead, and may name a snapshot's number in `image`. */
    META_IMAGE_ATTACH, /* read_only; set: enum meta_other_hosts; access: the networks of an
                          NVMe host -> the attachment's id */
    META_IMAGE_DETACH, /* set: META_OTHERS_DETACH, or 0 -> the image's id */
    META_IMAGE_CLOSE,  /* no host; reopen: the reverse -> the image's id */
    /* name, size, pool or volume_kind; or, for a clone, image: number of a snapshot, and size (0: the same).
       With `life`, `image` is an image, and this ends that attempt at a snapshot of it. set: enum
       meta_image_flag, tags: labels, value: description, access: rules (apply_provision.c) -> id */
    META_IMAGE_PROVISION,
    /* name: of an image, or MAP_VOLUME_PREFIX and a volume; image: its number, or 0; set: enum
       meta_retire_flag; image_epoch: in which it was seen unused -> number of the image */
    META_IMAGE_RETIRE,
    /* name; value: its new name, or ""; quota, files: its limits, 0 or META_QUOTA_KEPT -> id */
    META_VOLUME_CHANGE,
    META_S3_KEY_LIMITED, /* as META_S3_KEY_CREATE; value: its buckets, read_only */
    META_NODE_PORTAL, /* node, incarnation, addr: where this start serves NVMe/TCP; port 0: nowhere */
    /* image, owner: an attachment's number, life: a path (apply_path.c). It is promoted, if `hash` is still
       its predecessor, and is served by `client`. client 0: it is vacated */
    META_IMAGE_PATH,
    META_PATHS_VACATE, /* client: all that it serves -> how many */
    /* The list above is frozen. New commands go into meta/args.h. */
    META_KIND_UNTYPED_LAST = META_PATHS_VACATE,
    META_TYPED_COMMANDS(META_KIND_CONSTANT) META_KIND_END,
    META_KIND_LAST = META_KIND_END - 1
};

enum meta_pg_change_kind {
    /*
     * Epoch unchanged. Fits if epoch and primary (and its incarnation) match, the PG is not active,
     * primary in set, set without joiners inside S, |set| >= min_size. Then: for x in S \ set:
     * stale[x] = max(version, activated << 32), or no row if x is in doubt below that; rows of set
     * go; activated = epoch; S = set; active.
     */
    META_PG_ACTIVATE = 1,
    /* R5. Fits if epoch, primary match, active, set inside S, primary in set, |set| >= min_size.
       Then as above for S \ set; epoch + 1; stays active. set == S is allowed: it kills a late
       GROW. */
    META_PG_SHRINK,
    /* R9. Fits if epoch, primary match, active, set[0] is up with osd_incarnation, not in S. Then S
       + set[0], its row goes, epoch + 1, stays active. */
    META_PG_GROW,
    /* The primary cannot activate. Fits if epoch and primary match and not active. epoch + 1,
       another primary from S that is up if there is one. */
    META_PG_ROTATE,
    /* Leader: hand the primary to set[0], which is in S and up. epoch + 1, not active. */
    META_PG_SWITCH,
    /* Leader, when the row of set[0] holds up tombstones too long, or the primary, when it promises
       more than is there: the row goes (then: full listing). Epoch unchanged. */
    META_PG_FORGET_STALE,
    /* The primary, of a member of S whose copy lacks what S has: set[0], not itself. Fits if epoch
       and primary match and not active. It leaves S, however few are left, without a row (then:
       full listing). epoch + 1, same primary. But of a coded PG k stay. */
    META_PG_EXPEL,
    /*
     * An OSD before it is registered, of itself: set[0]. Its start has dropped writes of the PG
     * that it made as osd_incarnation, the first of `version`, and cannot tell whether they were
     * answered. Fits if no later incarnation is registered: what that one lacked is known. Outside
     * S, a row that promises `version` goes; a member gets one just below it, until an ACTIVATE has
     * looked at its copy. What counts on its life before is not to come after this: epoch + 1, if
     * any such may be under way.
     */
    META_PG_DOUBT,
    /* Likewise, from META_LEVEL_STORE: its disk has discarded a damaged log, and may lack any write up to
     * osd_incarnation. It is a DOUBT about all versions of all PGs. */
    META_PG_BEHIND,
    META_PG_CHANGE_LAST = META_PG_BEHIND
};

struct meta_pg_change {
    enum meta_pg_change_kind kind;
    uint64_t pg;
    uint32_t epoch;
    uint32_t primary, primary_incarnation;
    uint8_t set_count, joiners_count;
    uint32_t set[META_MEMBERS_MAX];
    uint32_t joiners[META_MEMBERS_MAX];
    /* Of a coded PG (E2): those that the joiners take, or set[0] of a GROW. A member of S that has
     * the position leaves: that may not be the primary, nor one of an ACTIVATE's set. */
    uint8_t positions_count;
    uint32_t positions[META_MEMBERS_MAX];
    uint32_t osd_incarnation; /* GROW, DOUBT, BEHIND */
    uint64_t version;         /* W: ACTIVATE, SHRINK; DOUBT */
};

struct meta_osd_state {
    uint32_t osd, incarnation;
    bool dead; /* its process is known to be gone: its leases need not be waited for */
};

struct meta_pg_target {
    uint64_t pg;
    uint8_t count;
    uint32_t osds[META_MEMBERS_MAX];
};

enum {
    META_LIST_MAX = 1024,
    META_PROVISION_RULES_MAX = 16,
    META_SNAPSHOT_IMAGES_MAX = 64,  /* of one moment */
    META_COMMAND_MAX = 192 << 10,   /* bytes of one encoded command; fits one entry */
    META_COMMAND_ARENA = 304 << 10, /* room for what the largest decoded command points to */
    META_RESULT_MAX = 256,          /* bytes of an encoded result */
    META_BATCH_MAX = 512,           /* commands of one entry */
};

enum meta_image_flag {
    META_IMAGE_MANY_WRITERS = 1,
    META_IMAGE_READ_ONLY = 2,
    META_IMAGE_PROTECTED = 4,
    META_IMAGE_ONE_HOST = 8,
    META_IMAGE_WRITES_BACK = 16,
    META_IMAGE_CLOSED = 32, /* only for META_IMAGE_PROVISION */
    /* From META_LEVEL_GRANTS: */
    META_IMAGE_RESTRICTED = 64, /* only for META_BACKUP_PUBLISH */
    META_IMAGE_TURNS = 128,     /* a clone does not inherit its source's policy for writers */
    META_IMAGE_EMPTY = 256,     /* it is no clone, and inherits only who may open its source */
};

enum meta_retire_flag {
    META_RETIRE_ANY_ORDER = 1, /* if it is still needed, it is hidden instead of refused */
    META_RETIRE_KEEP_SNAPSHOTS = 2,
    META_RETIRE_TO_TRASH = 4, /* unless it is hidden, or a volume */
    META_RETIRE_IF_UNUSED = 8,
};

#define META_IMAGE_SIZE_MAX (UINT64_C(1) << 60)

/* What an attach does about the image's other hosts. */
enum meta_other_hosts {
    META_OTHERS_REFUSE, /* a second writer gets -EUSERS */
    META_OTHERS_KEEP,
    META_OTHERS_DETACH,
};

/* In `set` of META_EXPORT_SET. */
enum meta_export_flag {
    META_EXPORT_ANON = 1, /* squash to `uid` and `gid` */
    META_EXPORT_SERVER_GROUPS = 2,
};

enum { META_ORIGIN_TEXT_MAX = 160 }; /* with the terminator */

/*
 * Who asked for a command (from META_LEVEL_ORIGIN). It is empty, with `actor.via` NULL, for the
 * cluster's own commands. When a node receives a command from anything but a node, it overwrites all
 * except the claim and the action. So apply may decide by `host`; the rest is for the audit log.
 */
struct meta_origin {
    uint32_t host; /* whose key the submitter's connection has proved, or 0 */
    struct audit_actor actor;
    const char *action; /* the route or the tool */
    const char *target;
};

struct meta_command {
    enum meta_kind kind;
    uint8_t request_id[16]; /* idempotency: the same id again gives the recorded result (kept for
                               the last 10,000) */
    uint64_t time_ms;       /* set by meta_submit() */
    struct meta_origin origin;
    uint64_t consent; /* what it may destroy (meta/consent.h) */
    union {
        META_TYPED_COMMANDS(META_ARGS_MEMBER)
    };

    /* The untyped commands of levels 1 to 3 share the rest. */
    uint8_t cluster[16];
    uint8_t uuid[16];
    uint8_t join_id[16];
    const char *name;
    const char *location;
    const char *access, *secret;
    const char *value, *by, *was;
    const char *class, *tags;
    struct loop_addr addr;
    uint32_t node, osd, incarnation, pool;
    uint32_t replicas, min_size, pg_count, object_size, data_shards;
    uint32_t image_epoch;
    uint32_t volume, volume_kind, owner;
    uint32_t squash; /* enum map_squash */
    uint32_t level, held_back, domain;
    uint32_t set, clear; /* flags; the others stay as they are */
    uint32_t iops, burst, every, keep;
    uint64_t rate;
    bool read_only, any_port, many_writers, may_lose, leaving, is_new;
    /* Each union is one field on the wire, under its first name. */
    union {
        bool lost, shrink, cancel, thaw, reopen;
    };
    union {
        bool lasts, is_partial;
    };
    union {
        uint64_t image, layer, attempt;
    };
    union {
        uint64_t life, ticket;
    };
    struct map_network network;
    uint64_t size, client, revision, hash;
    uint64_t quota, files;
    uint32_t uid, gid;
    uint64_t until;      /* ms since 1970; 0: for good */
    uint32_t list_count; /* of the array that the kind uses */
    const struct meta_osd_state *osds;
    const struct meta_pg_change *changes;
    const struct meta_pg_target *targets;
};

/* Where the arguments of any typed command begin. */
#define META_ARGS_OFFSET offsetof(struct meta_command, image_update)

/* In a command that changes a row: this is as it was. Somebody else may be changing it. */
#define META_KEPT       UINT32_MAX
#define META_TEXT_KEPT  "="
#define META_QUOTA_KEPT UINT64_MAX

struct meta_result {
    int code;           /* 0 or -errno */
    enum reason reason; /* of a refusal; always REASON_NONE below META_LEVEL_REASONS */
    uint64_t revision;  /* state revision after it: a map of at least this shows its effect */
    uint64_t id;        /* of what was made */
    char message[160];  /* a sentence when code != 0 */
};

/* ---- Encoding (command.c): what travels to the leader and lies in the log ---- */

/* Memory for what a decoded command points to; used anew for each. */
struct meta_arena {
    uint8_t *base; /* aligned to 8 */
    size_t size, used;
};

struct pack;
struct unpack;

/* Appends {kind, version, args}. p->failed when there is no room. Lists longer than META_LIST_MAX
 * are the caller's bug. */
void meta_command_encode(struct pack *p, const struct meta_command *c);

/*
 * Reads one command. -EPROTO: not a command; -ENOTSUP: a kind or version this program does not
 * know (out->kind is then as found). Strings and lists point into the arena; absent ones are ""
 * and NULL.
 */
int meta_command_decode(struct unpack *u, struct meta_arena *arena, struct meta_command *out);

/* An entry of the log: an array of commands, filled up with zero bytes to a multiple of 8. */
void meta_entry_begin(struct pack *p);
void meta_entry_end(struct pack *p, uint32_t count);

/* `level`: the highest that the receiver knows. */
void meta_result_encode(struct pack *p, const struct meta_result *r, uint32_t level);
int meta_result_decode(struct slice bytes, struct meta_result *out);
void meta_result_set(struct meta_result *r, int code, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, with a reason. */
void meta_refuse(struct meta_result *r, int code, enum reason reason, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));

/* Of the settings that list join tokens (admin/api/cluster/token.h). */
#define META_TOKEN_RECORD_PREFIX "issued/"
/* The setting that says that a token (net/token.h) has been used, and by which join, or is revoked. */
void meta_token_setting(const char *token_name, char dst[META_NAME_MAX]);
/* Until when that is known: 30 days longer than the token is good, whatever the clocks say. */
uint64_t meta_token_kept_ms(uint64_t token);

/* Events of which there may be thousands: they push out none of another name. */
#define META_EVENT_EVERYDAY "everyday"

/* The setting that says for a day where a copy of a node's directory was started: "copied.3". */
#define META_COPY_SETTING "copied."
/* With the number of a root: for a day, that no disk has given back a block of its images. */
#define META_UNREADABLE_SETTING "unreadable."
/* … for 15 days, that copies or shards of one do not agree. */
#define META_DIFFERS_SETTING "differs."
/* With the number of an image: for a day, where cached writes to it were lost. */
#define META_LOSS_SETTING "lost."
/* With the number of an image: for a minute, where writes to it wait for space. */
#define META_SPACE_SETTING "waiting."
enum { META_LOSS_SHOWN_S = 86400, META_SPACE_SHOWN_S = 60 };

static inline bool meta_has_origin(const struct meta_command *c)
{
    return c->origin.actor.via != NULL || c->origin.host != 0;
}

/* Appends the arguments that are set and known to hold no secret. */
void meta_command_describe(const struct meta_command *c, struct audit_detail *d);

const char *meta_kind_name(enum meta_kind kind);

/* The feature level (meta/level.h) that brought it. No entry of a cluster below that has it. */
uint32_t meta_command_level(const struct meta_command *c);

#endif /* META_COMMAND_H */
