/*
 * The metadata of S3 buckets: what one request does to the database of a volume.
 *
 * Plain, synchronous functions, as in fs.h: the owner of the volume calls them on its worker, many
 * requests in one transaction; gateways send it requests as bytes. A bucket lies on one volume.
 *
 * Shards. A volume may forward a name to another one: -EREMOTE, with that volume in reply.number. The
 * search begins at the catalog. A forward is stored only where the bucket does not exist. So only the
 * last volume of the chain can have the bucket, and it alone creates and deletes it, or hands its name
 * on. While a name is on its way back, the chain is a cycle, and the bucket does not exist.
 *
 * Content. The bytes of an object are a list of segments. A segment is a range of a *content*: the
 * bytes that a gateway has written under a number of their own (volume_io.file). A small segment
 * holds its bytes itself. So copies and completed uploads share contents, and move no data. A
 * content without segments is garbage, and is freed later.
 *
 * A gateway that stores an object asks for a number (BUCKET_BEGIN), writes the bytes, and returns
 * the number with BUCKET_PUT or BUCKET_PART_PUT. Numbers that do not come back within
 * BUCKET_BEGUN_S become garbage. A gateway that knows earlier that it does not need a number says
 * so (BUCKET_FORGET).
 *
 * A GET pins the object's body for BUCKET_PIN_S, and a reader that takes longer
 * renews that (BUCKET_PIN). If the reply names no body, the bytes stay readable for BUCKET_GARBAGE_S,
 * and a slower reader has to ask for the segments again: -ENOENT says that they may be gone.
 *
 * A change names the ticket that was drawn when it began (ticket.h). If it comes after a later
 * change of the same thing, it changes nothing; README.md says how it is answered.
 *
 * Keys are compared as bytes, which is the order of UTF-8 in which S3 lists them.
 *
 * A bucket belongs to a user. What others may do there is decided by permit.h.
 *
 * Users' requests name their `action`. Only those have the fields that are marked
 * as the extension, and get them in their reply.
 */

#ifndef VOLUME_BUCKET_BUCKET_H
#define VOLUME_BUCKET_BUCKET_H

#include <stdbool.h>

#include "base/bytes.h"
#include "volume/ages.h"
#include "volume/bucket/permit.h"
#include "volume/extent.h"

enum {
    BUCKET_NAME_MAX = 63,
    BUCKET_KEY_MAX = 1024, /* prefix, delimiter and `after` too. A longer `after` may be cut */
    BUCKET_USER_MAX = 128,
    BUCKET_HEADERS_MAX = 8 << 10, /* bytes of an object's own headers */
    BUCKET_INLINE_MAX = 2048,     /* content that lies in its row */
    BUCKET_PARTS_MAX = 10000,     /* numbers of parts: 1 ... */
    BUCKET_CONTENTS_MAX = 64,     /* of one PUT */
    BUCKET_SEGMENTS_MAX = 32768,  /* of an object */
    BUCKET_BUCKETS_MAX = 10000,   /* of a cluster */
    BUCKET_TAGS_MAX = 6 << 10,    /* bytes, as are the next ones */
    BUCKET_ACL_MAX = 4 << 10,
    BUCKET_CIPHER_MAX = 64,
    BUCKET_CONTEXT_MAX = 4 << 10,
    BUCKET_KEY_POLICY_MAX = 2 << 10,
    BUCKET_DOCUMENT_MAX = 20 << 10,                    /* a policy, or lifecycle rules as text */
    BUCKET_PACKED_MAX = 60 << 10,                      /* longer lifecycle rules, compressed */
    BUCKET_SETTINGS_MAX = BUCKET_PACKED_MAX + 256,     /* of one request */
    BUCKET_SETTINGS_SHORT = BUCKET_DOCUMENT_MAX + 256, /* … in a request of the usual size */
    BUCKET_RULE_MAX = 255,                             /* the ID of a lifecycle rule */
    BUCKET_LEASED_MAX = 4 << 20,   /* a content up to this size is begun without a commit */
    BUCKET_REQUEST_MAX = 28 << 10, /* bytes of an encoded request; of an encoded reply: */
    BUCKET_REPLY_MAX = 256 << 10,
    BUCKET_CONFIGURE_MAX = 68 << 10, /* a request with more than BUCKET_SETTINGS_SHORT */
    BUCKET_BEGUN_S = 24 * 3600,
    BUCKET_GARBAGE_S = 600,
    BUCKET_PIN_S = 10,
};

/* Bytes of a content (what S3 allows in one request), of an object, and of all in a bucket. */
#define BUCKET_CONTENT_MAX (UINT64_C(5) << 30)
#define BUCKET_OBJECT_MAX  (UINT64_C(1) << 50)
#define BUCKET_BYTES_MAX   (UINT64_C(1) << 62)

/* What everybody may do with an object or a bucket, and what the owner of a bucket has ruled out. */
enum bucket_access {
    BUCKET_PUBLIC_READ = 1, /* get the object; list the bucket */
    /* Of buckets only. */
    BUCKET_BLOCKS_PUBLIC = 2,  /* nothing becomes public any more */
    BUCKET_IGNORES_PUBLIC = 4, /* nothing is public, whatever it says */
    BUCKET_BLOCKS_POLICY = 8,
    BUCKET_RESTRICTS_POLICY = 16,
    BUCKET_HAS_BLOCK = 32, /* the owner has decided on these four, perhaps against all of them */
    BUCKET_BLOCK = 62,     /* all of these */
    /* Who owns what others upload; with neither bit, the bucket's owner has all rights.
     * ENFORCED disables ACLs. */
    BUCKET_WRITER_OWNS = 64,
    BUCKET_OWNER_PREFERRED = 128,
    BUCKET_OWNER_ENFORCED = 192,
    BUCKET_OWNERSHIP = 192,
    BUCKET_ACCESS_ALL = 255
};

/* The user of a request that nobody has signed. No user can have this name, so he owns nothing. */
#define BUCKET_STRANGER "*"

/*
 * Errors of all operations. -EINVAL: an invalid name, key or number. -EBADF: contents that were not
 * begun, were given before, or were begun too long ago. -EFBIG: an object or a bucket would have
 * more bytes or segments than allowed. -EBUSY: the change may be older than one that was already
 * made; it may come again with a new ticket if its client is still waiting. -ETXTBSY: the version is
 * locked. -ENOTTY: the bucket has no object lock. -ENOLCK: `guarded_ms` must first reach the reply's
 * attrs.until_ms. -EKEYREJECTED: the bucket wants it encrypted. -EOVERFLOW: over the bucket's quota.
 * -EIDRM: no such version. -EISDIR: the version is a delete marker. -ERANGE: a retention date in the
 * past. -E2BIG: compliance retention for longer than allowed.
 * -EROFS: the bucket is being purged, and takes no uploads.
 * -EAGAIN: the cluster's time is not known yet, or the gateway's map is too old.
 */
enum bucket_op {
    /* Buckets: `bucket`. */
    BUCKET_MAKE = 1, /* -EEXIST: it is there; reply.mine tells whether by this owner. -EDQUOT: there
                        are BUCKET_BUCKETS_MAX */
    BUCKET_HEAD,
    BUCKET_DROP, /* -ENOTEMPTY: it has objects. Uploads that were begun are aborted */
    BUCKET_ALL,  /* after: names behind this one. With a key_policy, the list may end with an
                    `is_marker` entry, which is no result: ask again for the names behind it */
    /* Objects: `bucket`, `key`. */
    BUCKET_BEGIN,  /* a number for bytes. object.size: how many will come, 0: not known. -ENOSPC:
                      they do not fit */
    BUCKET_PUT,    /* object, contents or bytes, conditions */
    BUCKET_GET,    /* from: the segments from this offset on, count. id: this very object */
    BUCKET_REMOVE, /* conditions. One that is not there: status 0 */
    BUCKET_COPY,   /* source; object.headers if set_headers; conditions */
    BUCKET_LIST,   /* prefix, delimiter, after, count */
    /* Uploads in parts: `bucket`, `key`, `upload`. */
    BUCKET_UPLOAD,    /* object.headers: begins one */
    BUCKET_PART_PUT,  /* part, object.size, .etag, .headers, contents or bytes */
    BUCKET_PART_COPY, /* part, source with its range; object.etag, .headers */
    BUCKET_PARTS, /* after_part, count: those that are there; UPLOAD's headers and user; number: no id is higher */
    BUCKET_COMPLETE, /* chosen, id, object.etag, .headers, conditions */
    BUCKET_ABORT,
    BUCKET_UPLOADS, /* prefix, delimiter, after, after_upload, count */
    /* contents: numbers that were begun and will not be given back. */
    BUCKET_FORGET,
    BUCKET_TOTALS, /* number: objects that there are; object.size: their bytes */
    /* As TOTALS; and does it all fit together? An entry for each fault (BUCKET_FAULTS_MAX), whose
     * name says what, and `more`. Reads everything. */
    BUCKET_CHECK,
    /* What a gateway keeps with `bucket`, in its own form: `setting`. */
    BUCKET_SETTING_SET, /* object.headers; empty: none */
    BUCKET_SETTING_GET, /* reply.object.headers */
    /* The bits `access_mask` of the bucket, or of the object if there is a key, become those of
     * `access`. As with all that makes something: -EACCES: BUCKET_BLOCKS_PUBLIC; -EOPNOTSUPP:
     * BUCKET_OWNER_ENFORCED */
    BUCKET_ACCESS,
    BUCKET_PERMIT, /* whether a stranger's action would be allowed; for others, only `expected_owner` */
    BUCKET_VERSIONS, /* as LIST; `version`: continue after this one of the key `after` */
    /* `settings`, and what ACCESS would do; all or none.
     * -EILSEQ: one is invalid. -EPERM: object lock needs versioning.
     * Level 6: -ECANCELED if `id` is neither 0 nor the bucket_rules_version() */
    BUCKET_CONFIGURE,
    BUCKET_CONFIGURATION, /* as HEAD; reply.entries: pairs like `settings` */
    BUCKET_AMEND, /* an object's tags, retention or legal hold, as `action` says, from `attrs` */
    /* An entry for each bucket with lifecycle rules. Of its current or last pass: `objects` were
     * examined, object.size removed; object.modified_ns: when the next one is due, 0 while it runs */
    BUCKET_SWEEPS,
    /* body, begun_epoch. -ENOENT: some of its bytes may have been freed */
    BUCKET_PIN,
    /* Feature level 5, for the administrator. `id` is the object.id from HEAD. As DROP; but a bucket
     * with objects is emptied in the background (reply.more), and dropped then. Meanwhile SWEEPS has
     * an `is_marker` entry for it: `objects` are left, object.size were removed, object.id are
     * locked; object.modified_ns is not 0 while it waits for those */
    BUCKET_PURGE,
    BUCKET_PURGE_STOP, /* the bucket stays, with what is left */
    BUCKET_OP_LAST = BUCKET_PURGE_STOP
};

enum bucket_setting {
    BUCKET_CORS = 1, /* src/gw/s3/protocol/cors_rules.h */
    BUCKET_SETTING_LAST =
        BUCKET_CORS,      /* for SETTING_SET. The others are for CONFIGURE; empty: not set */
    BUCKET_VERSIONING,    /* "Enabled" or "Suspended" */
    BUCKET_LOCK,          /* bucket_lock_put() */
    BUCKET_POLICY,        /* policy.h */
    BUCKET_LIFECYCLE,     /* lifecycle.h */
    BUCKET_ENCRYPTION,    /* "AES256", then perhaps a byte of options */
    BUCKET_QUOTA_BYTES,   /* u64 */
    BUCKET_QUOTA_OBJECTS, /* u64 */
    BUCKET_TAGS,          /* pairs */
    BUCKET_LOCATION,      /* text */
    BUCKET_ACL,           /* permit.h; set by MAKE and ACCESS */
    BUCKET_SETTING_COUNT,
    /* Keys made up to the first u64 (ms) were limited to an earlier bucket of this name, except the
     * one made at the second, which has created this one. */
    BUCKET_KEY_FLOOR = 240,
    /* Level 6 (quarantine.c). CONFIGURATION gives its cause as text; in CONFIGURE, it lifts it. */
    BUCKET_QUARANTINE = 253,
    BUCKET_PURGE_STATE = 254, /* purge.c */
    BUCKET_ACCESS_BITS = 255  /* the owner's: see ACCESS */
};

enum { BUCKET_KEY_FLOOR_SIZE = 16 };

/* Settings as pairs, whose names are one byte. */
bool bucket_settings_add(struct pairs *list, enum bucket_setting kind, struct slice value);
struct slice bucket_settings_find(struct slice list, enum bucket_setting kind);
/* A hash of these two settings, as they are stored. It is never 0. */
uint64_t bucket_rules_version(struct slice policy, struct slice lifecycle);

#define BUCKET_ALGORITHM "AES256"
enum bucket_encryption_option {
    BUCKET_BLOCKS_SSE_C = 1,
    BUCKET_BLOCKS_NONE = 2, /* this and the next are only reported back */
    BUCKET_KEY_ENABLED = 4,
};
enum {
    BUCKET_CIPHER_SSE_S3 = 1,
    BUCKET_CIPHER_SSE_C
}; /* the first byte of such a bucket_attrs.cipher */
uint8_t bucket_encryption_options(struct slice setting);

enum bucket_retention { BUCKET_UNRETAINED, BUCKET_GOVERNANCE, BUCKET_COMPLIANCE };
enum bucket_hold { BUCKET_HOLD_UNSET, BUCKET_HOLD_OFF, BUCKET_HOLD_ON };

/* Object lock is enabled, with this default retention. Stored as u8 mode, u8 years, u16 days. */
struct bucket_lock {
    uint8_t mode, years;
    uint16_t days;
};
enum { BUCKET_LOCK_SIZE = 4, BUCKET_LOCK_YEARS_MAX = 100, BUCKET_LOCK_DAYS_MAX = 36500 };
struct slice bucket_lock_put(struct bucket_lock lock, uint8_t out[BUCKET_LOCK_SIZE]);
struct bucket_lock bucket_lock_get(struct slice setting);

/* A version's id is that of its object; or this, if it was written without versioning. */
#define BUCKET_NULL_VERSION UINT64_MAX

/* What a version or an upload has besides its bytes and headers. */
struct bucket_attrs {
    uint8_t storage_class;   /* the gateway's number */
    uint8_t retention, hold; /* enum bucket_retention, enum bucket_hold */
    int64_t until_ms;
    struct slice tags, acl; /* pairs */
    struct slice cipher;    /* its wrapped key (gw/s3/protocol/cipher.h); empty: not encrypted */
};

struct bucket_etag {
    uint8_t md5[16];
    uint16_t parts; /* 0: of one PUT. Else md5 is that of the parts' md5s, one behind the other */
};

struct bucket_object {
    uint64_t id; /* of this very object: another one under the same key has a higher one */
    uint64_t size;
    struct bucket_etag etag;
    int64_t modified_ns; /* since 1970; set by the owner */
    /* What the gateway wants back, in its own form: type, checksums, x-amz-meta-... */
    struct slice headers;
};

struct bucket_content {
    uint64_t number, len;
};

/* A piece of an object, from `at` on: bytes `offset` … of the content `number`, or `bytes`. */
struct bucket_segment {
    uint64_t at, len;
    uint64_t number, offset; /* number 0: it has bytes */
    uint64_t nonce;          /* with which the content was encrypted */
    struct slice bytes;
};

struct bucket_request {
    enum bucket_op op;
    /* The owner's clocks, set by the owner: what users see, and for ages. They do not travel. */
    int64_t now_ns, stamp_ns;
    /* Set by the owner too. */
    uint64_t ticket;     /* of this change; 0: it has none, and is new */
    uint64_t ticket_now; /* higher than all before */
    /* Who asks: the owner of what is made. He sees and uses his own buckets only, others are
     * -EACCES. Nobody (empty): the administrator, who may use all. */
    struct slice user;
    /* What is granted to everyone counts. */
    bool reads_public;
    /* Of what is made by MAKE, PUT, COPY and UPLOAD; an object can only be public, or not. And of
     * ACCESS. */
    uint8_t access, access_mask;
    struct slice bucket, key;
    struct bucket_object object;
    struct slice bytes; /* its content, if there are no contents: at most BUCKET_INLINE_MAX */
    uint32_t contents_count;
    const struct bucket_content *contents; /* in this order; decoded: into `room` */
    struct bucket_content room[BUCKET_CONTENTS_MAX];
    /* Conditions on what is under the key now, else -ECANCELED (412); judged in the transaction. */
    bool if_absent;    /* If-None-Match: * */
    bool if_match;     /* this etag; nothing there: -ENOENT */
    bool if_match_any; /* If-Match: *; nothing there: -ENOENT */
    struct bucket_etag match;
    /* COPY, PART_COPY: the object source_id under this name, else -ESTALE: look again. */
    struct slice source_bucket, source_key;
    uint64_t source_id;
    union {
        uint64_t source_from;  /* PART_COPY: this range of it */
        uint64_t key_floor_ms; /* MAKE: see bucket_make_follow() */
    };
    union {
        uint64_t source_len;
        uint64_t destination; /* MAKE: see bucket_make_aim() */
    };
    bool set_headers; /* COPY: else those of the source */
    uint64_t id;      /* GET; 0: whichever is there */
    union {
        uint64_t from; /* GET */
        uint64_t
            begun_epoch; /* of the owner who gave out the contents, or of `forwarder`; 0: unknown */
    };
    union {
        uint64_t upload;
        uint64_t shard; /* MAKE, extended: if the name is free, forward it to this volume instead */
    };
    union {
        uint32_t part;
        uint32_t turn; /* MAKE, level 6: of the forward that has sent it here */
    };
    union {
        uint32_t after_part;
        uint32_t
            keeps_keys; /* MAKE, not 0: keys for an earlier bucket of this name work here too */
    };
    /* COMPLETE: bit n is part n. `id` is the highest object.id of these parts, as PARTS told them,
     * else -EBADMSG: a part that was put anew has a higher one, so these are the parts that the
     * gateway has looked at, and made the etag of. It takes none that is newer than its first PARTS. */
    uint8_t chosen[BUCKET_PARTS_MAX / 8 + 1];
    /* Of the entries of the whole list, sorted by name, those whose name is higher than `after`. */
    struct slice prefix, delimiter, after;
    union {
        uint64_t after_upload; /* not 0: and this key's uploads with higher numbers */
        uint64_t forwarder;    /* MAKE: the volume that has sent it here, or 0 */
        uint64_t body;         /* PIN; GET with an id: its segments, if the object is gone */
    };
    uint32_t count; /* entries or segments at most; 0, or no room in the reply: as many as fit */
    enum bucket_setting setting;

    /* The extension. With it, a GET that names a `part` returns no segments, but an entry for each
     * part of the object from that one on. */
    enum bucket_action action;
    bool is_read_only, bypasses_governance;
    /* A copy takes its source's tags. Its GET is refused unless they may be read, and the
     * copy itself gets -ESTALE unless they are still those in `attrs`. */
    bool copies_tags;
    struct slice scope, context;      /* permit.h */
    struct slice key_policy;          /* key_policy.h */
    uint64_t key_made_ms;             /* level 6: of a key with a scope; or 0 */
    struct slice expected_owner;      /* of the bucket */
    uint64_t version, source_version; /* 0: the current one */
    uint64_t nonce;                   /* of the contents */
    int64_t guarded_ms;               /* until when the volume cannot be rolled back or deleted */
    struct bucket_attrs attrs;
    struct slice settings; /* MAKE, CONFIGURE */
};

/* Whether a BUCKET_MAKE both disables ACLs and grants access by one. It then gets -EOPNOTSUPP. */
bool bucket_acl_conflicts(const struct bucket_request *make, struct slice owner);

/* An entry of a list: a bucket, an object, a part or an upload; or a common prefix, which has only
 * a name, that ends with the delimiter. */
struct bucket_entry {
    bool is_prefix;
    struct slice name; /* parts: none */
    /* Headers: only of parts. Of a bucket: its location there, when it was made, and the size of all its objects. */
    struct bucket_object object;
    struct slice user;
    union {
        uint64_t upload;
        uint64_t version; /* VERSIONS */
        uint64_t offset;  /* GET: of the part in its object */
    };
    union {
        uint32_t part;
        uint32_t storage_class; /* LIST, VERSIONS, UPLOADS */
    };
    uint64_t objects;          /* that a bucket has */
    bool is_marker, is_latest; /* VERSIONS */
};

struct bucket_reply {
    int status; /* 0, or: -ENOENT: no such key; -ENXIO: no such bucket; -ESRCH: no such upload (also
                   one that was completed or aborted); and what the operations say */
    bool mine;
    /* BEGIN, TOTALS; MAKE: the bucket's, which HEAD tells as object.id; GET: the pinned body, or 0 */
    uint64_t number;
    union {
        uint64_t upload;
        uint64_t turn; /* MAKE, -EREMOTE: of that forward. object.id is the name's key floor */
        uint64_t bytes_freeing; /* TOTALS: garbage */
    };
    /* Of PUT, GET, COPY, COMPLETE, PART_…; REMOVE: what was there (id 0: nothing). Headers: only of
     * GET, PARTS, SETTING_GET, and BEGIN of a copied part. HEAD: as an entry of ALL. */
    struct bucket_object object;
    struct slice user;     /* the owner of the object or bucket */
    uint8_t access;        /* enum bucket_access: GET of the object, HEAD of the bucket */
    struct slice segments; /* bucket_segment_next() takes them apart */
    struct slice entries;  /* bucket_entry_next() does */
    bool more;             /* there are segments, or entries, behind these */

    bool is_extended;
    bool is_marker;            /* also of a refusal, like `version` */
    bool must_encrypt;         /* BEGIN, GET */
    uint64_t version;          /* 0: the bucket never had versioning */
    struct bucket_attrs attrs; /* GET, PARTS; HEAD: the ACL; BEGIN of a part: the upload's cipher */
    struct slice bucket_owner;
    int64_t expires_s; /* by the lifecycle rule `expiry_rule`; 0: never */
    struct slice expiry_rule;
};

/* Prepares a MAKE for the catalog. The bucket is to lie on `shard`; 0: on the catalog. Below feature
 * level 6, a name that has left the catalog stays where it is. */
void bucket_make_aim(struct bucket_request *make, uint64_t catalog, uint64_t shard, uint32_t level);
/* Prepares it for the next volume, after -EREMOTE from this volume's owner of this epoch. */
void bucket_make_follow(struct bucket_request *make, const struct bucket_reply *reply,
                        uint64_t volume, uint64_t epoch);

/* False: there is none. `at` begins at 0. */
bool bucket_segment_next(struct slice segments, size_t *at, struct bucket_segment *out);
bool bucket_entry_next(struct slice entries, size_t *at, struct bucket_entry *out);

struct sqlite3;
struct buckets; /* the prepared statements of a connection */

/* Everything below returns 0, an -errno where it says so, or what SQLite said (> 0; the volume is
 * given up then). The caller has begun a transaction, except for open and close. */

int buckets_format(struct sqlite3 *db);                     /* in an empty database */
int buckets_open(struct sqlite3 *db, struct buckets **out); /* -ENOENT, -EPROTONOSUPPORT, -ENOMEM */
void buckets_close(struct buckets *b);
int buckets_upgrade(struct buckets *b, uint32_t cluster_level); /* see schema_upgrade() */

/* Borrows them until it is closed. Without pins, all garbage waits for BUCKET_GARBAGE_S. */
struct pins;
void buckets_set_pins(struct buckets *b, struct pins *pins);

/* What the disks have left: BEGIN of more bytes is refused, -ENOSPC. Full: so is all that would add
 * something. */
void buckets_set_room(struct buckets *b, uint64_t left, bool is_full);

/* The time on which most nodes agree, or 0: then nothing expires. And a day of lifecycle rules. */
void buckets_set_time(struct buckets *b, int64_t agreed_ms, int64_t day_s);
void buckets_set_compliance_max(struct buckets *b, int64_t ms);  /* of new retention; 0: none */
void buckets_pause_lifecycle(struct buckets *b, bool is_paused); /* and purges */

/* Copies what requests need of the map: the numbers that restored shards first had, which the table
 * `forward` keeps, their quarantine, and what names.h needs. */
struct map;
void buckets_set_map(struct buckets *b, const struct map *map);

/* One request. A refusal is a reply, and changes nothing. The reply's slices point into `memory`
 * (BUCKET_REPLY_MAX bytes) and into `b`, until its next call. */
int buckets_execute(struct buckets *b, const struct bucket_request *req, struct bucket_reply *reply,
                    uint8_t *memory);

/* Reads the objects that a request names, and their bodies, only for the cache's sake. */
void buckets_touch(struct buckets *b, const struct bucket_request *req);

/* A bounded piece of what requests leave to be done later: rows of objects, uploads and buckets
 * that are gone, numbers that never came back, lifecycle rules, purges. *has_more: there is more that could be done now. */
int buckets_clean(struct buckets *b, struct ages ages, bool *has_more);

/* As fs_garbage_from(). A content whose length is not known ends at BUCKET_CONTENT_MAX. */
int buckets_garbage_from(struct buckets *b, struct ages ages, uint64_t number,
                         struct dead_extent *out);
int buckets_garbage_done(struct buckets *b, uint64_t number);

/* Reads everything and changes nothing. It also parses the pages of this table (page_walk.h). */
#define BUCKET_CHECK_PARSES "object"
enum { BUCKET_FAULTS_MAX = 32 };
struct bucket_faults {
    uint64_t count; /* 0: all is well */
    struct {
        const char *what;
        uint64_t number; /* of the bucket, object, upload or content */
    } first[BUCKET_FAULTS_MAX];
};
int buckets_check(struct buckets *b, struct bucket_faults *out);

/* Between gateway and owner: fixed little-endian, every length checked. Encode returns the bytes
 * used, 0 if `size` does not do or something is longer than it may be. Decode: -EPROTO; slices
 * point into `bytes`. */
size_t bucket_request_encode(const struct bucket_request *req, uint8_t *out, size_t size);
int bucket_request_decode(struct slice bytes, struct bucket_request *out);
bool bucket_request_is_long(struct slice bytes); /* it may change very many rows */
/* The epoch of an earlier reply that the request relies on, or 0. Sets *volume if another one gave it. */
uint64_t bucket_request_begun_epoch(struct slice bytes, uint32_t *volume);
size_t bucket_reply_encode(const struct bucket_reply *reply, uint8_t *out, size_t size);
int bucket_reply_decode(struct slice bytes, struct bucket_reply *out);
/* Sets these bits in the number of each content that an encoded reply's segments name. */
void bucket_reply_tag(uint8_t *bytes, size_t len, uint64_t tag);

#endif /* VOLUME_BUCKET_BUCKET_H */
