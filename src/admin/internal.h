/* What the files of the admin API share: a request that is under way, how it waits, and how it is
 * answered. */

#ifndef ADMIN_INTERNAL_H
#define ADMIN_INTERNAL_H

#include "admin/admin.h"
#include "admin/audit.h"
#include "admin/body.h"
#include "admin/consent.h"
#include "admin/gate.h"
#include "admin/health/events.h"
#include "admin/health/status.h"
#include "admin/query.h"
#include "admin/route.h"
#include "admin/subject.h"

/*
 * A request under way.
 *
 *   START --(reads)--------------------------------------> answered
 *   START --> OSDS (ask the local OSDs) -----------------> answered
 *   START --> DISK (the node makes an OSD, or looks) ----> answered
 *   START --> FENCE (the node's client) -----------------> answered
 *   START --> ASK (a volume's owner) -------------------> answered
 *   START --> SAY (all nodes) ---------------------------> answered
 *   START --> CHILD (a process reads a backup) ----------> answered
 *   START --> COMMAND (Raft) --> MAP (it shows here) ----> answered
 *     also a look at images and pools, behind META_LOOK
 *
 * With an Idempotency-Key, NOTE comes before a change: the cluster notes what is asked for.
 */
enum admin_state {
    ADMIN_START,
    ADMIN_HELD, /* a change waits for a map that shows this start of the node */
    ADMIN_NOTE,
    ADMIN_OSDS,
    ADMIN_DISK,
    ADMIN_FENCE,
    ADMIN_ASK,
    ADMIN_SAY,
    ADMIN_CHILD,
    ADMIN_COMMAND,
    ADMIN_MAP
};

enum { ADMIN_COMMAND_MS = 10000 };

struct admin_op {
    struct admin *admin;
    struct http_request *req; /* NULL once answered */
    const struct route *route;
    char name[HTTP_PATH_MAX];
    struct query query;
    json_t *body;           /* validated; NULL if the route takes none */
    uint64_t consent;       /* what it may destroy (meta/consent.h) */
    bool has_checked_rules; /* of the bucket that it changes */
    json_t *refs;           /* of the names in a change (subject.h) */
    uint64_t arrived_ns;
    enum user_role role;
    struct scope scope;
    char name_sent[HTTP_PATH_MAX]; /* before scope_admit() replaced it by a reference */
    bool is_in_scope;
    bool was_held;               /* it arrived before the map showed this start of the node */
    bool exist_ok, has_collided; /* if its name is taken, it starts again, once */
    bool is_unchanged;           /* it found its work done, so there is no event */
    bool outlasts_stop; /* it reports on the stop of the cluster (api/cluster/shutdown.h) */
    enum admin_state state;
    bool looks;                    /* its command changes nothing */
    bool has_looked, starts_again; /* admin_look_again() */
    bool must_look;                /* admin_look_first() */
    bool has_request_id;           /* its command has one that is not the key's */
    uint32_t fences;               /* that were begun after a rollback */
    bool busy;                     /* something below belongs to somebody else */
    struct task task;
    struct list link;
    struct loop_timer timer;
    bool timed_out;
    char subject[META_NAME_MAX];                       /* what its command names */
    char class[META_CLASS_MAX], tags[META_LABELS_MAX]; /* that its command sets */
    char description[META_NAME_MAX];                   /* the same */
    void *memory;                                      /* admin_memory() */
    json_t *rows;  /* of a list that comes in pieces; or what was made */
    uint32_t pool; /* that a new bucket is to be in; 0: any */
    uint32_t hops; /* how often a bucket's name was followed to another volume */
    uint64_t
        made; /* the number of a bucket, an S3 user's generation, or how many locks were broken */
    uint64_t check_id;
    bool is_one_step;              /* of that check */
    uint64_t image;                /* whose snapshot it is about: names may change meanwhile */
    const struct problem *missing; /* admin_submit_missing() */
    struct {
        uint32_t volume, node;
        uint64_t revision; /* of its command */
        uint64_t deadline_ms;
    } move;
    struct admin_origin origin;
    struct meta_call note;
    void (*begin)(struct admin_op *op); /* once it is noted */
    struct admin_osds *osds;            /* what the disks say, if they were asked */
    struct stop_keys *stop_keys;        /* api/cluster/stop_keys.h */
    struct usage *usage;                /* of layers, if it was asked for */
    union {
        struct meta_call call;
        struct admin_disk disk;
        struct admin_disks disks;
        struct admin_fence fence;
        struct admin_blank blank;
        struct admin_snapshot snapshot;
        struct admin_ask ask;
        struct admin_say say;
    } u;
};

struct admin {
    struct admin_config config;
    struct admin_endpoints endpoints; /* its texts are the next two */
    char nbd[ADMIN_URL_MAX], s3[ADMIN_URL_MAX];
    struct http_server *http;
    struct map_feed feed;
    const struct map *map; /* NULL until the first */
    struct map no_map;     /* what status goes by until then */
    struct list ops;
    bool refusing;
    struct events events;
    struct gate gate;
};

/* ---- Answers: each is the last thing done with an op ---- */

void admin_answer(struct admin_op *op, unsigned status, json_t *body);    /* takes the reference */
void admin_answer_text(struct admin_op *op, unsigned status, char *text); /* JSON, which it frees */
void admin_answer_problem(struct admin_op *op, const struct problem *p);
/* There is no NOUN of the path's name. */
void admin_answer_not_found(struct admin_op *op, const char *noun);
void admin_say_not_found(const struct admin_op *op, const char *noun, struct problem *p);
/* What to do about a name that does not exist. */
void admin_suggest(const struct map *m, const char *noun, const char *name, struct problem *p);
void admin_code_not_found(char code[PROBLEM_CODE_MAX], const char *noun); /* NOUN_not_found */
/* Sets the action to the command that removes the image's snapshots, if the map shows any. */
void admin_advise_on_snapshots(const struct map *m, const struct map_image *i, struct problem *p);
/* Likewise for a clone of the image, if the caller may see it. */
void admin_advise_on_clone(const struct admin_op *op, const struct map_image *i, struct problem *p);
bool admin_is_of_volume(const struct admin_op *op); /* its name is volume:NAME */
/* The command was not carried out. */
void admin_refused(struct admin_op *op, const struct meta_call *call);
/* An earlier copy of this request has made the NOUN that the op is about, and it is gone. */
void admin_answer_deleted(struct admin_op *op, const char *noun);
/* The map is as new as the result of u.call: what it does not have was deleted. */
bool admin_shows_result(const struct admin_op *op);

/* ---- What a request says ---- */

/* The name of something new becomes op->subject. */
bool admin_take_name(struct admin_op *op, const char *name, struct problem *p);
/* Finds a pool's ID for a command. NULL names the default pool, whose ID may be given as 0. */
bool admin_take_pool(struct admin_op *op, const char *name, uint32_t *id, struct problem *p);
/* Sets op->class and op->tags, which the body may then replace (pool.c). */
void admin_keep_class(struct admin_op *op, const char *class, const char *tags);
bool admin_take_class(struct admin_op *op, const json_t *body, struct problem *p);
/* The name in the path becomes op->subject. Returns its reference, or NULL if nothing can have that name. */
const char *admin_take_path(struct admin_op *op);

/* The id under which its result is kept. Zeros: it has no Idempotency-Key. */
void admin_request_id(const struct admin_op *op, uint8_t id[16]);
/* Another id that follows from the key, which cannot be found from it if it is random. Zeros if there is no key. */
void admin_request_id_for(const struct admin_op *op, const char *purpose, uint8_t id[16]);

/* False: the cluster is below that feature level, and the request is answered. */
bool admin_has_level(struct admin_op *op, uint32_t level);

/* ---- Names (names.c) ---- */

/* ---- Waits ---- */

/* begin() starts a change. If another request had its Idempotency-Key, it is refused instead. */
void admin_begin(struct admin_op *op, void (*begin)(struct admin_op *op));
void admin_noted(struct admin_op *op);

/* Proposes u.call.command. The route's finish() runs when the command is carried out and this
 * node's map shows it. A refusal is answered. */
void admin_submit(struct admin_op *op);
/* Answers `p` instead of submitting a command of this kind. But if the request is a repeated one, which may itself
 * have removed what it names, it gets its recorded result. */
void admin_submit_missing(struct admin_op *op, enum meta_kind kind, const struct problem *p);
/* Of "osd.3" or "3". 0: not the name of an OSD. */
uint32_t admin_osd_number(const char *name);
/* finish() runs with a map that shows everything that was answered anywhere before. */
void admin_catch_up(struct admin_op *op);
/* For a change whose command has no name that the state could compare: the name may be another's
 * by now. True: start() is called again with a map that shows all before, or the request is refused. */
bool admin_look_first(struct admin_op *op);
/* The state of the cluster as status.h has it, with what the disks say. */
void admin_report(struct admin *a, const struct admin_osds *osds, const struct map *map,
                  struct raft_core_status *raft, struct status_report *out);
void admin_ask_osds(struct admin_op *op);
/* op->osds has what the disks say. False: they are asked, and finish() runs again. */
bool admin_has_osds(struct admin_op *op);
/* The same of the room that images take (usage.c). */
bool admin_has_usage(struct admin_op *op);
/* Adds what they take, in bytes as clients write them, or null. */
void admin_put_image_usage(const struct admin_op *op, const struct map_image *i, json_t *object);
void admin_put_snapshot_usage(const struct admin_op *op, const struct map_snapshot *t,
                              json_t *object);
void admin_put_hidden_usage(const struct admin_op *op, const struct map_image *i, json_t *object);
void admin_usage_free(struct usage *u);
/* Zeroed memory for what a wait needs. It lasts until the op ends or asks for memory again. */
void *admin_memory(struct admin_op *op, size_t size);

/* Sends the first `len` bytes of this memory to the owner of a volume. The reply is stored after
 * them, up to `size`. finish() runs with u.ask.call when it is there, or when time is up. A change
 * is made once for each Idempotency-Key. */
enum admin_ask_how {
    ADMIN_ASK_READ,
    ADMIN_ASK_CHECK, /* a step of the one that op.check_id names */
    ADMIN_ASK_STEP,  /* one of several changes, so not under the Idempotency-Key */
    ADMIN_ASK_CHANGE
};
void admin_ask(struct admin_op *op, uint32_t volume, size_t len, size_t size,
               enum admin_ask_how how, uint64_t timeout_ms);

/* Asks all nodes. finish() runs when op->rows has an object of each that answered. */
void admin_say(struct admin_op *op, enum admin_say_what what);

/* ---- activity.c ---- */

json_t *admin_take_clients(struct admin_op *op,
                           bool with_possible); /* from op->rows, as one list */

/* ---- attachment.c ---- */

/* True: the refused command was one of these routes', and the request is answered. */
bool admin_attachment_refused(struct admin_op *op);

/* ---- create.c ---- */

/* True: what the META_IMAGE_PROVISION would create exists, and the request is answered. `source` is a reference, or empty. */
bool admin_answer_existing(struct admin_op *op, bool is_volume, const char *source);

/* ---- image.c ---- */

/* The image that the path names, after admin_look_first(). NULL: answered, or to be started again. */
const struct map_image *admin_current_image(struct admin_op *op);
bool admin_image_size(json_int_t size, struct problem *p);
/* The flag for the body's `writers`, or 0. */
uint32_t admin_writers_flag(const struct admin_op *op);
/* Puts the body's labels in op->tags, and its description in op->description; empty if absent. */
bool admin_take_note(struct admin_op *op, struct problem *p);
/* {who, access}, without an ID. `removes`: the access is "default" (allow.c). */
bool admin_parse_rule(const struct map *m, json_t *body, struct map_rule *out, bool *removes,
                      struct problem *p);

void admin_image_created(struct admin_op *op);
json_t *admin_image_rules(const struct map *m, uint64_t image);
void admin_image_fenced(struct admin_op *op);
/* Behind a command of the same op: finish() runs again. */
void admin_fence_image(struct admin_op *op, const struct map_image *i);

/* ---- trash.c ---- */

void admin_image_deleted(struct admin_op *op);

/* ---- snapshot.c ---- */

bool admin_answer_no_turn(struct admin_op *op); /* true: other snapshots kept u.snapshot waiting */
/* finish() runs with u.snapshot. The arguments are those of struct client_snapshot. */
void admin_snapshot_start(struct admin_op *op, const char *name, const char *images,
                          const struct meta_command *clone);
/* As paths name it, also a kept one; NULL: there is none. */
const struct map_snapshot *admin_find_snapshot(const struct map *m, const char *name);
json_t *admin_json_snapshot(const struct admin_op *op, const struct map_snapshot *t);

/* An image, or a volume's data (MAP_VOLUME_PREFIX); NULL: there is none. */
const struct map_image *admin_image_of_subject(const struct map *m, const char *name);

/* ---- volume.c ---- */

/* api/image/property.c. After the check, the body's properties and the flags in `set` and `clear` are
 * submitted for the image that the path names, or with MAP_VOLUME_PREFIX for the volume. */
bool admin_check_properties(struct admin_op *op, struct problem *p);
void admin_submit_properties(struct admin_op *op, const char *prefix, uint32_t set, uint32_t clear);
/* Asks its owner how much it holds, or for a check. finish() runs as after admin_ask(). */
void admin_volume_ask(struct admin_op *op, const struct map_volume *v, bool check,
                      uint64_t timeout_ms);
void admin_volume_created(struct admin_op *op);
char *admin_export_colon(struct admin_op *op); /* in op->name, after the volume; or NULL */
/* False: op->name is not VOLUME:NETWORK. */
bool admin_export_parse(struct admin_op *op, char volume[sizeof(op->name)],
                        struct map_network *network);

/* ---- file_system.c ---- */

struct fs_attr;
json_t *admin_json_root(const struct fs_attr *attr);

/* ---- pool.c ---- */

const struct map_pool *admin_find_pool(const struct map *m, const char *name);
const struct map_node *admin_find_node(const struct map *m, const char *name);
/* Marks the OSD of that name, or the node and its OSDs. The arrays are indexed like the map's, and `nodes` may be
 * NULL. False: nothing has that name. */
bool admin_mark_named(const struct map *m, const char *name, bool *osds, bool *nodes);

/* ---- s3.c ---- */

struct bucket_request;
struct bucket_reply;
void admin_bucket_ask(struct admin_op *op, const struct map_volume *v,
                      const struct bucket_request *request, enum admin_ask_how how);
int admin_bucket_reply(const struct admin_op *op, struct bucket_reply *out); /* its status */
bool admin_bucket_follow(struct admin_op *op); /* true: it is on a shard, which is being asked */
void admin_ask_again(struct admin_op *op, uint64_t volume); /* the last admin_ask() */
void admin_bucket_refusal(struct admin_op *op, const char *name, int error);

#endif /* ADMIN_INTERNAL_H */
