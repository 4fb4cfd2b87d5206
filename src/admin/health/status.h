/*
 * The state of the cluster in words: may clients write, and would it survive another failure?
 *
 * This is a pure function of what one node knows: its map, its view of Raft, which nodes it
 * believes to be up, and what its own OSDs say. No clock, no I/O.
 *
 *   whole      active, and its in-sync set S is as large as the pool wants; all members are up, and
 *              each fills a place of its own (meta/map/map_domains.c)
 *   misplaced  all that except the last
 *   degraded   active, but a copy is missing or being made
 *   blocked    does not serve writes: fewer than min_size members of S are up; or enough are, and
 *              no primary is active yet, which passes by itself
 *
 * Nodes and OSDs that have a number but never started do not count.
 *
 * A check is muted by the setting "mute.CODE" of the cluster, whose value is the highest `count`
 * that it hides; 0: any. It does not count for `health`.
 *
 * Writable: Raft has a leader, there is a PG, and none is blocked. A full OSD still takes
 * overwrites; it has a check of its own.
 *
 * Survives another failure: the cluster is writable, and whichever failure domain of a pool fails
 * next, its PGs keep min_size members of S, and Raft a majority of its voters. Every connected NVMe host
 * has a path through a second node.
 */

#ifndef ADMIN_HEALTH_STATUS_H
#define ADMIN_HEALTH_STATUS_H

#include <jansson.h>

#include "admin/health/health.h"
#include "meta/meta.h"
#include "volume/room.h"

enum { STATUS_CHECKS_MAX = 72, STATUS_TEXT_MAX = 256, STATUS_LIST_MAX = 180 };

struct status_check {
    const char *code;      /* of health_codes[] */
    const char *caused_by; /* the code of an unmuted check that explains all of it, or NULL */
    enum status_severity severity;
    uint32_t count;          /* disks or nodes that it is about; at least 1 */
    uint64_t muted_until_ms; /* 0: it is not muted */
    char message[STATUS_TEXT_MAX];
    char action[STATUS_TEXT_MAX];
};

/* How full an OSD is. One of another node has only that. */
struct status_use {
    uint32_t osd;
    int error; /* with `refused` */
    bool is_remote;
    bool full; /* it refuses what is new */
    uint64_t data_bytes, free_bytes;
    uint64_t reserve_bytes;           /* of these, which new data may not take; 0: not known */
    uint64_t small_total, small_left; /* objects of one block that its log can take; 0: not known */
    uint32_t slow_osd; /* that this one leaves out for now, because it is slow; 0: none */
    uint64_t slow_ns, usual_ns;
    const char *refused; /* why this node does not serve it; then the rest says nothing */
    const char *path;    /* with `refused` */
};

struct probes;
struct job_watch;
struct path_watch;

struct status_input {
    const struct map *map; /* an empty one: this node has not heard of a leader since it started */
    const struct raft_core_status *raft; /* of meta_group() */
    bool (*node_is_up)(void *arg, uint32_t node);
    void *arg;
    uint64_t recovery_objects_left; /* of the OSDs of this node */
    uint64_t recovery_bytes_left;   /* … by what an object has on average */
    uint64_t recovery_rate_milli;   /* thousandths of an object a second */
    const struct status_use *uses;  /* and their room */
    uint32_t uses_count;
    uint64_t now_ms;                     /* since 1970 */
    uint64_t certificate_end_s;          /* of the one that this node shows to clients; 0: none */
    const struct clocks_verdict *clocks; /* NULL: not known */
    const struct room_table *room;       /* the same */
    const struct probes *probes;         /* the same */
    const struct job_watch *jobs;        /* the same */
    const struct path_watch *paths;      /* the same */
};

/* Do the other nodes reach this one? */
enum status_links { STATUS_LINKS_UNKNOWN, STATUS_LINKS_OK, STATUS_LINKS_FAULTY };

struct status_report {
    enum status_severity health;
    bool writable;
    char writable_why[STATUS_TEXT_MAX];
    bool survives;
    char survives_why[STATUS_TEXT_MAX];
    uint32_t nodes, nodes_up, osds, osds_up, voters, voters_up;
    uint32_t images, volumes;     /* images: block devices only */
    uint32_t nodes_new, osds_new; /* never started; counted nowhere else */
    uint32_t blocked_pool;        /* the first with a blocked PG; 0: none */
    bool blocks_other_pools;
    uint32_t pgs, pgs_active, pgs_whole, pgs_misplaced, pgs_degraded, pgs_blocked;
    bool knows_shards; /* there are coded PGs, and a quorum that tells which disks are up */
    int shards_above_k, shards_above_min_size; /* that are up: the least of these PGs */
    char shards_pool[META_NAME_MAX];           /* one that has so few above k */
    uint32_t pgs_bare;       /* coded ones that have just enough shards up to be read */
    uint32_t pgs_activating; /* those of the blocked that have enough copies up */
    uint64_t size_bytes, recovery_objects_left, recovery_bytes_left;
    uint64_t recovery_eta_s;            /* at the present rate; UINT64_MAX: not known */
    char disks_remedy[STATUS_LIST_MAX]; /* what brings back the OSDs that are not up */
    uint32_t osds_full;                 /* without room */
    uint32_t local_osds, local_full;    /* OSDs of this node; those of them without room */
    uint64_t local_size_bytes, local_used_bytes;
    enum status_links own_links;
    uint32_t checks_count;
    struct status_check checks[STATUS_CHECKS_MAX];
};

/* For what adds checks. */
void status_say(char dst[STATUS_TEXT_MAX], const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
struct status_check *status_add(struct status_report *r, const char *code,
                                enum status_severity severity);
struct status_check *status_find(struct status_report *r, const char *code); /* NULL: none yet */
/* Adds a name to a list of at most STATUS_LIST_MAX bytes. If it does not fit, the list ends with "...". */
void status_list(char *list, const char *name);
/* Appends when the data of a disk that stays down is rebuilt. */
void status_append_rebuild(const struct map *m, char *text, size_t size);
/* Ends advice that names only one of the check's nodes, disks or images. Empty if there is just one. */
const char *status_likewise(const struct status_check *c);
void status_check_schedules(const struct status_input *in,
                            struct status_report *r); /* status_schedules.c */
void status_check_backups(const struct status_input *in, struct status_report *r);
void status_check_host_keys(const struct status_input *in, struct status_report *r);
void status_check_sessions(const struct status_input *in, struct status_report *r);
void status_check_pools(const struct status_input *in,
                        struct status_report *r); /* status_pools.c */

/* status_nodes.c */
void status_check_nodes(const struct status_input *in, struct status_report *r);
bool status_has_node_down(const struct status_input *in);
void status_check_voters(const struct status_input *in, struct status_report *r);
bool status_voter_is_up(const struct status_input *in, const struct raft_core_member *member);
void status_count_voters(const struct status_input *in, struct status_report *r,
                         char missing[STATUS_LIST_MAX]);
void status_no_quorum(const struct map *m, const char *missing, struct status_report *r);

/* status_listen.c */
void status_check_listeners(const struct status_input *in, struct status_report *r);

/* status_survival.c. Call it once `writable` is known. */
void status_judge_survives(const struct status_input *in, struct status_report *r);

/* status_disks.c */
void status_check_osds(const struct status_input *in, struct status_report *r);
void status_check_refused(const struct status_input *in, struct status_report *r);
void status_check_slow(const struct status_input *in, struct status_report *r);
void status_check_room(const struct status_input *in, struct status_report *r);

/* status_disk_keys.c */
void status_check_disk_keys(const struct status_input *in, struct status_report *r);
/* The OSD is down because its node, which runs, cannot unlock the disk. */
bool status_osd_is_locked(const struct status_input *in, const struct map_osd *o);

/* status_pgs.c */
void status_count_pgs(const struct map *m, struct status_report *r);
void status_no_pool(const struct map *m, struct status_report *r);
void status_blocked(const struct map *m, struct status_report *r);
void status_check_missed(const struct map *m, struct status_report *r);
void status_check_parity(struct status_report *r);
void status_check_redundancy(const struct map *m, struct status_report *r);

/* status_causes.c. Call it last: it depends on what is muted. */
void status_find_causes(const struct status_input *in, struct status_report *r);

/* status_jobs.c */
void status_check_pauses(const struct status_input *in, struct status_report *r);
void status_check_held_up_jobs(const struct map *m, struct status_report *r);
void status_check_watched_jobs(const struct job_watch *w, struct status_report *r);

/* status_strains.c. It needs `probes`. */
void status_check_strains(const struct status_input *in, struct status_report *r);

/* status_watched.c */
void status_check_watched(const struct status_input *in, struct status_report *r);
/* While a link is faulty, advice to wait or to start a node would mislead: this replaces it. */
void status_blame_links(struct status_report *r);
/* Returns how many node directories are short of space. `probes` may be NULL. */
uint32_t status_say_full_dirs(const struct probes *probes, const struct map *m,
                              char dst[STATUS_TEXT_MAX]);

/* "mute.OSD_DOWN" */
enum { STATUS_MUTE_MAX = 64 };
void status_mute_name(const char *code, char dst[STATUS_MUTE_MAX]);
/* 0: a check with this count is not muted. */
uint64_t status_muted_until(const struct map *m, const char *code, uint64_t count, uint64_t now_ms);

void status_make(const struct status_input *in, struct status_report *out);
/* The node sees no leader, and too few voters to elect one. Takes only `map`, `raft` and `node_is_up`. */
bool status_is_cut_off(const struct status_input *in);

const char *status_severity_name(enum status_severity severity);
bool status_osd_is_up(const struct map_osd *o);
/* New data: it is there, or is expected back. */
bool status_osd_may_hold(const struct map *m, const struct map_osd *o);
/* The domains and places of the OSDs that may hold the pool's data. */
struct map_spread status_pool_spread(const struct map *m, const struct map_pool *p);
/* What messages call the pool's failure domains: "disk", "host" or "failure domain". */
const char *status_domain_noun(const struct map_pool *p);
/* True if the pool keeps so many members in one domain that its loss stops writes. Then `dst` says so, and what to do. */
bool status_say_domain_loss(const struct map *m, const struct map_pool *pool,
                            char dst[STATUS_TEXT_MAX]);

/* Why there is no pool "default", and what to do. */
struct status_no_pool {
    char why[128];
    const char *action;
};
void status_say_no_pool(const struct map *m, struct status_no_pool *out);

enum status_pg {
    STATUS_PG_WHOLE,
    STATUS_PG_MISPLACED,
    STATUS_PG_DEGRADED,
    STATUS_PG_ACTIVATING,
    STATUS_PG_BLOCKED,
    STATUS_PG_LAST = STATUS_PG_BLOCKED
};
enum status_pg status_of_pg(const struct map *m, const struct map_pool *pool,
                            const struct map_pg *pg);

#endif /* ADMIN_HEALTH_STATUS_H */
