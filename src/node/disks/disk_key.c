#include "node/disks/disk_key.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/wait.h"
#include "node/internal.h"
#include "rescue/escrow.h"

enum { REWRAP_WAIT_MS = 10000, REWRAP_POLL_MS = 10, RENEW_RETRY_S = 5 };

/* What it takes to wrap a disk's key. */
struct wrapper {
    struct node *node;
    struct kek_source source;
    struct kek kek;
    bool encrypts_by_default, has_recovery_key;
    uint8_t recovery_key[RECOVERY_KEY_SIZE];
    char new_master[SEAL_TEXT]; /* to propose, if the cluster has none */
    char sealed[SEAL_TEXT];     /* source.master, as it is stored */
};

static struct kek_source kek_source_of(const struct node *n)
{
    return (struct kek_source){
        .dir = n->conf.key_dir, .command = n->conf.key_command, .others = &n->disk_keys.keyring};
}

void node_disk_master(struct node *n, struct master_key *out)
{
    const struct map *m = meta_map(n->meta);

    master_key_get(m, &n->rotation.keys, DISK_MASTER_SETTING, out);
    master_keyring_update(&n->disk_keys.keyring, m, &n->rotation.keys, DISK_MASTER_SETTING);
}

/* ---- Wrapping ---- */

static int wrapper_init_on_control(void *arg)
{
    struct wrapper *w = arg;
    struct node *n = w->node;
    const struct map *m = meta_map(n->meta);

    node_disk_master(n, &w->source.master);
    w->encrypts_by_default = map_config(m, SETTING_DISK_ENCRYPT) != 0;
    w->has_recovery_key = recovery_key_get(m, w->recovery_key);
    if (w->source.master.is_known)
        str_copy(w->sealed, sizeof(w->sealed), map_setting(m, DISK_MASTER_SETTING)->value);
    else
        master_key_create(n->control.loop, &n->rotation.keys, DISK_MASTER_SETTING, w->new_master);
    return 0;
}

static void wrapper_init(struct wrapper *w, struct node *n)
{
    *w = (struct wrapper){.node = n, .source = kek_source_of(n)};
    node_thread_call(&n->control, wrapper_init_on_control, w);
}

static int catch_up(struct node *n, struct problem *p)
{
    if (node_catch_up(n))
        return 0;
    problem_set(p, PROBLEM_UNREACHABLE, "no_quorum", "cannot ask the cluster for its keys");
    problem_action(p, "make sure that a majority of the voters runs, and try again");
    return -1;
}

/* The master key precedes the first encrypted disk of any kind. So a recovered state that knows a disk has the
 * key too, even if it missed a rewrap. Of two nodes that propose one, the first wins. */
static int wrapper_choose(struct wrapper *w, const char *name, struct problem *p)
{
    const struct meta_command create = {
        .kind = META_SETTING_SET,
        .setting_set = {.name = DISK_MASTER_SETTING, .value = w->new_master, .is_new = true}};
    struct meta_result result;

    if (!w->source.master.is_known) {
        node_command(w->node, &create, NODE_COMMAND_MS, &result);
        if (catch_up(w->node, p) < 0)
            return -1;
        wrapper_init(w, w->node);
    }
    return kek_source_find_for_wrap(&w->source, name, &w->kek, p) < 0 ? -1 : 0;
}

static void wrapper_wrap(const struct wrapper *w, const struct disk_key *key, struct key_slots *out)
{
    uint8_t salt[KEY_SALT_SIZE];

    check(gnutls_rnd(GNUTLS_RND_RANDOM, salt, sizeof(salt)) == 0);
    key_slots_wrap(out, key, &w->kek, salt);
    if (w->has_recovery_key && kek_is_master(w->kek.name))
        escrow_update(out, &w->source.master, w->recovery_key);
}

/* ---- Adding a disk ---- */

struct kek_trial {
    struct node_osd *osd;
    const struct kek *kek;
};

static int is_serving_on_control(void *arg)
{
    const struct node_osd *o = arg;

    return o->outcome == NODE_OSD_SERVING;
}

static int has_lost_kek_on_loop(void *arg)
{
    const struct kek_trial *t = arg;
    const struct key_slots *slots = &t->osd->keys.slots;
    struct disk_key key;
    const bool has_lost =
        strcmp(slots->kek_name, t->kek->name) == 0 && !key_slots_unwrap(slots, t->kek, &key);

    explicit_bzero(&key, sizeof(key));
    return has_lost;
}

/* Whoever repeats the steps for a second disk may overwrite the key of the first. That can be repaired only while it runs. */
static int refuse_overwritten_kek(struct node *n, const struct kek *kek, struct problem *p)
{
    uint32_t osd = 0;

    pthread_mutex_lock(&n->osds_lock);
    for (uint32_t i = 0; i < n->osds_count && osd == 0; i++) {
        struct node_osd *o = n->osds[i];
        if (node_thread_call(&n->control, is_serving_on_control, o) &&
            node_thread_call(&o->loop->thread, has_lost_kek_on_loop, &(struct kek_trial){o, kek}))
            osd = o->id;
    }
    pthread_mutex_unlock(&n->osds_lock);
    if (osd == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "disk_key_wrong", "the key %s no longer opens osd.%u", kek->name,
                osd);
    problem_why(p, "the key has changed, so that OSD will be locked when the node restarts");
    problem_action(p, "restore the original key, or run skerry osd rewrap osd.%u %s now", osd,
                   kek->name);
    return -1;
}

int node_disk_key_create(struct node *n, const struct admin_disk *d, struct disk_key *key,
                         struct key_slots *slots, struct problem *p)
{
    const char *name = d->key_name[0] != '\0' ? d->key_name : n->conf.key_name;
    struct wrapper w;

    wrapper_init(&w, n);
    const bool encrypts = d->encrypt == ADMIN_ENCRYPT_DEFAULT
                              ? w.encrypts_by_default || name[0] != '\0'
                              : d->encrypt == ADMIN_ENCRYPT_YES;
    int result = encrypts ? wrapper_choose(&w, name[0] != '\0' ? name : DISK_MASTER_NAME, p) : 0;
    if (encrypts && result == 0 && !kek_is_master(w.kek.name))
        result = refuse_overwritten_kek(n, &w.kek, p);
    if (encrypts && result == 0) {
        check(gnutls_rnd(GNUTLS_RND_KEY, key->bytes, sizeof(key->bytes)) == 0);
        wrapper_wrap(&w, key, slots);
    }
    explicit_bzero(&w, sizeof(w));
    return result;
}

static int refuse_unencrypted(uint32_t osd, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "disk_not_encrypted", "osd.%u is not encrypted", osd);
    problem_why(p, "a disk can only be encrypted when it is formatted");
    problem_action(p, "use it as it is, or move its data: skerry osd replace osd.%u PATH --encrypt",
                   osd);
    return -1;
}

int node_disk_key_check(struct node *n, const struct admin_disk *d, const struct store_format *f,
                        struct problem *p)
{
    struct disk_key key;
    struct wrapper w;

    if (!key_slots_are_used(&f->slots))
        return d->encrypt == ADMIN_ENCRYPT_YES ? refuse_unencrypted(f->osd, p) : 0;
    if (d->key_name[0] != '\0' && strcmp(d->key_name, f->slots.kek_name) != 0) {
        problem_set(p, PROBLEM_USAGE, "disk_key_wrong", "osd.%u is wrapped with the key %s", f->osd,
                    f->slots.kek_name);
        problem_action(p, "add it without --key-name, and then use skerry osd rewrap");
        return -1;
    }
    wrapper_init(&w, n);
    const int result = kek_source_unlock(&w.source, d->path, &f->slots, &key, p);
    explicit_bzero(&w, sizeof(w));
    explicit_bzero(&key, sizeof(key));
    return result;
}

/* ---- Serving one ---- */

int node_disk_unlock(struct node *n, const struct key_slots *slots, struct osd_keys *keys,
                     struct problem *p)
{
    struct kek_source source = kek_source_of(n);

    source.master = keys->master;
    const int result = kek_source_unlock(&source, "it", slots, &keys->key, p);
    keys->slots = *slots;
    keys->master = *kek_source_master_of(&source, slots);
    explicit_bzero(&source, sizeof(source));
    return result;
}

int node_osd_escrow(struct node_osd *o, const uint8_t public_key[RECOVERY_KEY_SIZE])
{
    struct osd_keys *k = &o->keys;

    if (!kek_is_master(k->slots.kek_name))
        return 0;
    const int result = osd_rewrap(o->osd, &k->slots); /* 0: it is open, so `master` is right */
    if (result < 0)
        return result;
    escrow_update(&k->slots, &k->master, public_key);
    return osd_rewrap(o->osd, &k->slots);
}

/* ---- Rewrapping. The disk's key is in memory, so the old wrapping key is not needed. ---- */

struct rewrap_job {
    struct node_job job;
    struct admin_disk *d; /* NULL: a renewal, which only replaces a former master key */
    struct node_osd *osd;
    uint32_t id;
    struct wrapper wrapper;
    uint8_t salt[KEY_SALT_SIZE]; /* identifies the slots that this job made */
};

static bool has_former_master(const struct key_slots *slots, const struct master_key *current)
{
    return kek_is_master(slots->kek_name) && !kek_master_opens(current, slots);
}

/* 0: every superblock has the slots that the job asks for. */
static int rewrap_on_loop(void *arg)
{
    struct rewrap_job *j = arg;
    struct osd_keys *k = &j->osd->keys;
    const bool is_open = j->osd->osd != NULL && j->osd->id == j->id;
    const int result = is_open ? osd_rewrap(j->osd->osd, &k->slots) : -ENODEV;

    if (result < 0 || memcmp(k->slots.salt, j->salt, sizeof(j->salt)) == 0 ||
        (j->d == NULL && !has_former_master(&k->slots, &j->wrapper.source.master)))
        return result;
    k->master = j->wrapper.source.master;
    wrapper_wrap(&j->wrapper, &k->key, &k->slots);
    memcpy(j->salt, k->slots.salt, sizeof(j->salt));
    node_disk_note(j->osd, true);
    return osd_rewrap(j->osd->osd, &k->slots);
}

static int rewrap(struct rewrap_job *j, const char *key_name)
{
    struct problem *p = &j->job.problem;
    int result = -EINPROGRESS;

    if (catch_up(j->job.node, p) < 0)
        return -1;
    wrapper_init(&j->wrapper, j->job.node);
    if (wrapper_choose(&j->wrapper, key_name, p) < 0)
        return -1;
    const struct poller poller = poller_start(REWRAP_POLL_MS, REWRAP_WAIT_MS);
    while (result == -EINPROGRESS && poller_wait(&poller))
        result = node_thread_call(&j->osd->loop->thread, rewrap_on_loop, j);
    if (result == -ENOKEY)
        return j->d != NULL ? refuse_unencrypted(j->id, p) : 0;
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "osd_failed", "osd.%u did not finish rewrapping its key", j->id);
    problem_why(p, "its disk has failed, or does not respond");
    problem_action(p, "keep both keys, and repeat the command when the OSD is up");
    return -1;
}

static void rewrap_run(struct node_job *job)
{
    struct rewrap_job *j = container_of(job, struct rewrap_job, job);

    if (rewrap(j, j->d->key_name) == 0)
        node_disk_records_await(job->node);
}

static void rewrap_done(struct node_job *job)
{
    struct rewrap_job *j = container_of(job, struct rewrap_job, job);
    struct admin_disk *d = j->d;

    d->problem = job->problem;
    explicit_bzero(j, sizeof(*j));
    free(j);
    d->done(d);
}

void node_disk_rewrap(void *node, struct admin_disk *d)
{
    struct node_osd *o = node_osd_serving(node, d->osd, &d->problem);

    if (o == NULL) {
        d->done(d);
        return;
    }
    struct rewrap_job *j = mem_zalloc(sizeof(*j));
    *j = (struct rewrap_job){
        .job = {.run = rewrap_run, .done = rewrap_done}, .d = d, .osd = o, .id = d->osd};
    node_job_start(node, &j->job);
}

/* ---- Renewing: after a CA rotation has replaced the master key (meta/master_key.h) ---- */

static void renew_run(struct node_job *job)
{
    struct rewrap_job *j = container_of(job, struct rewrap_job, job);
    const struct meta_command report = {
        .kind = META_REWRAP_REPORT, .rewrap_report = {.osd = j->id, .sealed = j->wrapper.sealed}};
    struct meta_result result;

    if (rewrap(j, DISK_MASTER_NAME) < 0)
        return;
    node_command(job->node, &report, NODE_COMMAND_MS, &result);
    if (result.code != 0)
        problem_set(&job->problem, PROBLEM_FAILED, "refused", "%s", strerror(-result.code));
}

static void renew_done(struct node_job *job)
{
    struct rewrap_job *j = container_of(job, struct rewrap_job, job);
    struct node *n = job->node;

    n->disk_keys.is_renewing = false;
    if (job->problem.kind != PROBLEM_NONE) {
        log_warn("node", "osd.%u may still have the cluster's former key: %s", j->id,
                 job->problem.message);
        n->disk_keys.retry_ns = loop_now(n->control.loop) + RENEW_RETRY_S * NS_PER_S;
    }
    explicit_bzero(j, sizeof(*j));
    free(j);
}

/* By the map that the OSD has, so that its disk's copy of the state has the new key before its slots
 * need it. A disk that was added during the switch has a former key without being marked. */
static bool needs_renewal(struct node *n, struct node_osd *o)
{
    const struct map *m = feeds_map(&o->relay.feeds);
    const struct map_osd *row = m != NULL ? map_osd(m, o->id) : NULL;
    struct master_key current;
    struct disk_note note;

    if (o->outcome != NODE_OSD_SERVING || row == NULL ||
        !master_key_has_formers(m, DISK_MASTER_SETTING))
        return false;
    master_key_get(m, &n->rotation.keys, DISK_MASTER_SETTING, &current);
    node_disk_note_get(o, &note);
    const bool is_needed =
        current.is_known && (row->has_old_key || has_former_master(&note.slots, &current));
    explicit_bzero(&current, sizeof(current));
    return is_needed;
}

bool node_disks_renew_keys(struct node *n)
{
    struct disk_keys *k = &n->disk_keys;

    if (k->is_renewing || loop_now(n->control.loop) < k->retry_ns)
        return true;
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *o = n->osds[k->turn++ % n->osds_count];
        if (!needs_renewal(n, o))
            continue;
        struct rewrap_job *j = mem_zalloc(sizeof(*j));
        *j = (struct rewrap_job){
            .job = {.run = renew_run, .done = renew_done}, .osd = o, .id = o->id};
        k->is_renewing = true;
        node_job_start(n, &j->job);
        return true;
    }
    return false;
}
