/* The leader's duties, carried out: what meta/leader/duties.c decides becomes commands. One of each kind
 * is under way at a time, and the next is decided on a map that shows the last one's effect. */

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "base/text.h"
#include "meta/disk_key.h"
#include "meta/internal.h"
#include "meta/leader/trash.h"
#include "meta/level.h"
#include "net/seal.h"

enum { DUTY_DEADLINE_MS = 2000, DUTY_PAUSE_MS = 500 };

static bool duty_is_busy(const struct meta *m, const struct meta_duty *d, uint64_t now)
{
    const struct map *map = feeds_map(&m->feeds);
    return d->busy || now < d->not_before_ns || (map != NULL && map->revision < d->revision);
}

static void duty_done(struct meta_call *call)
{
    struct meta_duty *d = container_of(call, struct meta_duty, call);
    struct meta *m = d->meta;

    d->busy = false;
    d->revision = call->result.code == 0 ? call->result.revision : 0;
    if (call->result.code != 0) {
        d->not_before_ns = loop_now(m->config.loop) + DUTY_PAUSE_MS * NS_PER_MS;
        log_info("meta", "%s: %s error=%d", meta_kind_name(call->command.kind),
                 call->result.message, call->result.code);
    }
    loop_wake(m->config.loop, &m->tick);
}

/* A decision of this leader is not passed on to the next one. */
static void duty_start(struct meta_duty *d, uint64_t now)
{
    struct meta *m = d->meta;

    d->busy = true;
    d->call.deadline_ns = now + DUTY_DEADLINE_MS * NS_PER_MS;
    calls_start(&m->calls, &d->call, true);
    d->call.here = true;
}

/* The lists lie in m->duties_out, which the next duties_run() overwrites; by then the command is
 * encoded. */
static void start_down(struct meta *m, uint64_t now)
{
    const struct duties_out *out = &m->duties_out;

    for (uint32_t i = 0; i < out->down_count; i++)
        log_info("meta", "osd.%u is down incarnation=%u dead=%d", out->down[i].osd,
                 out->down[i].incarnation, out->down[i].dead);
    m->down.call.command = (struct meta_command){
        .kind = META_OSD_DOWN, .osd_down = {.osds_count = out->down_count, .osds = out->down}};
    duty_start(&m->down, now);
}

static void start_given_up(struct meta *m, uint64_t now)
{
    const struct duties_out *out = &m->duties_out;
    char time[32];

    ms_to_str(map_config(meta_map(m), SETTING_OSD_OUT_AFTER) / NS_PER_MS, time, sizeof(time));
    for (uint32_t i = 0; i < out->given_up_count; i++)
        log_warn("meta", "osd.%u was down for %s: its copies are made on other disks",
                 out->given_up[i].osd, time);
    m->given_up.call.command = (struct meta_command){
        .kind = META_OSD_GIVE_UP,
        .osd_give_up = {.osds_count = out->given_up_count, .osds = out->given_up}};
    duty_start(&m->given_up, now);
}

static void start_target(struct meta *m, uint64_t now)
{
    m->target.call.command =
        (struct meta_command){.kind = META_PG_TARGET,
                              .pg_targets = {.targets_count = m->duties_out.targets_count,
                                             .targets = m->duties_out.targets}};
    duty_start(&m->target, now);
}

static void start_change(struct meta *m, uint64_t now)
{
    m->change.call.command =
        (struct meta_command){.kind = META_PG_CHANGE,
                              .pg_changes = {.changes_count = m->duties_out.changes_count,
                                             .changes = m->duties_out.changes}};
    duty_start(&m->change, now);
}

static void start_own(struct meta *m, uint64_t now)
{
    const struct duty_own *own = &m->duties_out.own;

    if (own->owner == 0)
        log_debug("meta", "volume %u is given to node.%u", own->volume, own->node);
    else
        log_info("meta", "volume %u moves from node.%u to node.%u", own->volume, own->owner,
                 own->node);
    m->own_volume.call.command = (struct meta_command){
        .kind = META_VOLUME_OWN,
        .volume_own = {.volume = own->volume, .was_owner = own->owner, .node = own->node}};
    duty_start(&m->own_volume, now);
}

static void start_fence(struct meta *m, uint64_t now)
{
    m->client.call.command = (struct meta_command){
        .kind = META_CLIENT_REMOVE, .client_remove = {.client = m->duties_out.client}};
    duty_start(&m->client, now);
}

static void start_vacate(struct meta *m, uint64_t now)
{
    m->client.call.command = (struct meta_command){
        .kind = META_PATHS_VACATE, .paths_vacate = {.client = m->duties_out.silent_client}};
    duty_start(&m->client, now);
}

static void start_settle(struct meta *m, uint64_t now)
{
    m->settle.call.command = (struct meta_command){
        .kind = META_POOL_SETTLE, .pool_settle = {.pool = m->duties_out.settled_pool}};
    duty_start(&m->settle, now);
}

static void start_regrouped(struct meta *m, uint64_t now)
{
    m->settle.call.command = (struct meta_command){.kind = META_POOL_REGROUPED,
                                                   .pool_regrouped = m->duties_out.regrouped};
    duty_start(&m->settle, now);
}

static void start_split(struct meta *m, uint64_t now)
{
    m->split.call.command = (struct meta_command){
        .kind = META_POOL_SPLIT,
        .pool_split = {.pool = m->duties_out.split_pool, .pg_count = m->duties_out.split_count}};
    duty_start(&m->split, now);
}

static void start_cancel(struct meta *m, uint64_t now)
{
    log_warn("meta", "a snapshot took too long, and is given up attempt=%u",
             m->duties_out.late_attempt);
    m->cancel.call.command = (struct meta_command){
        .kind = META_SNAPSHOT_END,
        .snapshot_end = {.attempt = m->duties_out.late_attempt, .cancel = true}};
    duty_start(&m->cancel, now);
}

static void start_thaw(struct meta *m, uint64_t now)
{
    log_warn("meta", "a volume took too long to move, and stays in its pool image=%llu",
             (unsigned long long)m->duties_out.late_held);
    m->cancel.call.command =
        (struct meta_command){.kind = META_CONVERT_FREEZE,
                              .convert_freeze = {.image = m->duties_out.late_held, .thaw = true}};
    duty_start(&m->cancel, now);
}

static void start_level(struct meta *m, uint32_t level, uint64_t now)
{
    log_info("meta", "the cluster's feature level rises to %u", level);
    m->level.call.command =
        (struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = level}};
    duty_start(&m->level, now);
}

/* The only duty of a leader whose map is withheld (meta/migrate.h). */
static void run_migration(struct meta *m, uint64_t now)
{
    const uint32_t level =
        migration_next_level(&m->migration, meta_state_revision(m->state), m->config.level);

    if (level != 0 && !duty_is_busy(m, &m->level, now))
        start_level(m, level, now);
}

static void run_hash(struct meta *m, uint64_t now)
{
    uint64_t index, hash;

    if (duty_is_busy(m, &m->hash, now) || !meta_state_hash_last(m->state, &index, &hash) ||
        index == m->hash_index)
        return;
    m->hash_index = index;
    m->hash.call.command = (struct meta_command){.kind = META_STATE_HASH,
                                                 .state_hash = {.index = index, .hash = hash}};
    duty_start(&m->hash, now);
}

/* Secrets that release 0.1 stored in plain text, or that are sealed with what nodes show no longer. One
 * at a time. */
static void run_seal(struct meta *m, const struct map *map, uint64_t now)
{
    uint8_t nonce[SEAL_NONCE];
    char plain[META_S3_SECRET_MAX], sealed[SEAL_LONG_TEXT];
    struct seal_id id;

    if (duty_is_busy(m, &m->seal, now))
        return;
    seal_id_of(keys_shown(&m->keys), &id);
    for (uint32_t i = 0; i < map->s3_keys_count; i++) {
        const struct map_s3_key *k = &map->s3_keys[i];
        if (seal_has_id(k->secret, &id) ||
            !seal_open(&m->keys, k->access, k->secret, plain, sizeof(plain)))
            continue;
        loop_random(m->config.loop, nonce, sizeof(nonce));
        check(seal_close_long(keys_shown(&m->keys), k->access, nonce, plain, sealed));
        gnutls_memset(plain, 0, sizeof(plain));
        m->seal.call.command =
            (struct meta_command){.kind = META_S3_KEY_RESEAL, .s3_key_reseal = {k->id, sealed}};
        duty_start(&m->seal, now);
        return;
    }
}

/* The same for the key that wraps the keys of disks. */
static void run_seal_disks(struct meta *m, const struct map *map, uint64_t now)
{
    const struct map_setting *row = map_setting(map, DISK_MASTER_SETTING);
    char sealed[SEAL_TEXT];

    if (row == NULL || duty_is_busy(m, &m->seal, now) ||
        !master_key_reseal(m->config.loop, &m->keys, row->name, row->value, sealed))
        return;
    m->seal.call.command = (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {.name = row->name, .value = sealed, .was = row->value}};
    duty_start(&m->seal, now);
}

/* The same for the table of master keys. Its newest may have a secret that this node does not show yet. */
static void run_seal_master_keys(struct meta *m, const struct map *map, uint64_t now)
{
    char sealed[SEAL_TEXT];

    if (m->keys.step == KEYS_SPREAD || duty_is_busy(m, &m->seal, now))
        return;
    for (uint32_t i = 0; i < map->master_keys_count; i++) {
        const struct map_master_key *k = &map->master_keys[i];
        if (!master_key_reseal(m->config.loop, &m->keys, k->name, k->sealed, sealed))
            continue;
        m->seal.call.command = (struct meta_command){
            .kind = META_MASTER_KEY_PUT, .master_key_put = {k->id, k->name, sealed, k->sealed, ""}};
        duty_start(&m->seal, now);
        return;
    }
}

/* False: it has the current seal, or cannot be opened. */
static bool reseal(struct meta *m, const struct seal_id *current, const char *name, const char *was,
                   char sealed[SEAL_LONG_TEXT])
{
    uint8_t nonce[SEAL_NONCE];
    char plain[SEAL_LONG_PLAIN_MAX + 1];

    if (!seal_is_text(was) || seal_has_id(was, current) ||
        !seal_open(&m->keys, name, was, plain, sizeof(plain)))
        return false;
    loop_random(m->config.loop, nonce, sizeof(nonce));
    check(seal_close_long(keys_shown(&m->keys), name, nonce, plain, sealed));
    gnutls_memset(plain, 0, sizeof(plain));
    return true;
}

/* The secrets of NVMe hosts may be many, so they go in batches. */
static void run_seal_attachments(struct meta *m, const struct map *map, uint64_t now)
{
    struct meta_resealed batch[META_RESEALED_MAX];
    char sealed[META_RESEALED_MAX][SEAL_LONG_TEXT];
    uint32_t count = 0;
    struct seal_id id;
    const bool has_rotated = keys_other(&m->keys) != NULL || keys_were_replaced(&m->keys);

    if (!has_rotated || duty_is_busy(m, &m->seal, now))
        return;
    seal_id_of(keys_shown(&m->keys), &id);
    for (uint32_t i = 0; i < map->attachments_count; i++) {
        const struct map_attachment *a = &map->attachments[i];
        for (uint32_t k = 0; k < MAP_SECRETS && count < META_RESEALED_MAX; k++) {
            batch[count] = (struct meta_resealed){a->id, a->secrets[k], sealed[count]};
            count += reseal(m, &id, a->nqn, a->secrets[k], sealed[count]);
        }
    }
    if (count == 0)
        return;
    m->seal.call.command =
        (struct meta_command){.kind = META_ATTACHMENT_RESEAL, .attachment_reseal = {batch, count}};
    duty_start(&m->seal, now);
}

static void run_seal_backups(struct meta *m, const struct map *map, uint64_t now)
{
    char sealed[SEAL_LONG_TEXT];
    struct seal_id id;

    if (map->backup_targets_count == 0 || duty_is_busy(m, &m->seal, now))
        return;
    seal_id_of(keys_shown(&m->keys), &id);
    for (uint32_t i = 0; i < map->backup_targets_count; i++) {
        const struct map_backup_target *t = &map->backup_targets[i];
        if (!reseal(m, &id, t->name, t->sealed, sealed))
            continue;
        m->seal.call.command = (struct meta_command){
            .kind = META_BACKUP_TARGET_SET,
            .backup_target_set = {t->name, t->location, sealed, .was_sealed = t->sealed}};
        duty_start(&m->seal, now);
        return;
    }
}

/* By the clock in the middle, if ours is ahead. 0: the clocks were not compared since we lead, or since
 * ours has jumped. */
static uint64_t trusted_wall_ms(struct meta *m, uint64_t now)
{
    const int64_t ahead_ms = clocks_ahead_ms(&m->clocks_verdict, &m->clock);
    const uint64_t wall_ms = loop_wall_ms(m->config.loop) - (ahead_ms > 0 ? (uint64_t)ahead_ms : 0);
    const int64_t offset_ms = (int64_t)(wall_ms - now / NS_PER_MS);

    if (m->clocks_verdict.middle == 0 || m->wall_steady_ns < m->duties.reign_ns ||
        llabs(offset_ms - m->wall_offset_ms) > CLOCKS_OFF_MS)
        m->wall_steady_ns = now;
    m->wall_offset_ms = offset_ms;
    return now - m->wall_steady_ns >= m->config.down_after_ms * NS_PER_MS ? wall_ms : 0;
}

/* What is purged does not come back. */
static void run_trash(struct meta *m, const struct map *map, uint64_t now)
{
    const uint64_t image = trash_due(map, trusted_wall_ms(m, now));

    if (image == 0 || duty_is_busy(m, &m->purge, now))
        return;
    log_info("meta", "image %s has been in the trash for long enough: it is deleted",
             map_trashed(map, image)->name);
    m->purge.call.command =
        (struct meta_command){.kind = META_IMAGE_PURGE, .image_purge = {.image = image}};
    duty_start(&m->purge, now);
}

static void run_expiry(struct meta *m, const struct map *map, uint64_t now)
{
    expiry_watch(&m->expiry, map, m->duties.reign_ns, now);
    const uint64_t client = duty_is_busy(m, &m->expire, now) ? 0 : expiry_next(&m->expiry);
    if (client == 0)
        return;
    log_info("meta", "a program is unresponsive, and its sessions expire client=%llu",
             (unsigned long long)client);
    m->expire.call.command =
        (struct meta_command){.kind = META_CLIENT_EXPIRE, .client_expire = {client}};
    duty_start(&m->expire, now);
}

/* ---- Members ---- */

static void on_member(struct raft_proposal *p)
{
    struct meta *m = container_of(p, struct meta, member);

    m->member_busy = false;
    if (p->result == -ETIMEDOUT && m->member_promoted != 0)
        duties_promotion_failed(&m->duties, loop_now(m->config.loop), m->member_promoted);
    if (p->result == 0)
        loop_wake(m->config.loop, &m->tick);
    else /* the next tick tries again: at once, Raft would refuse it for the same reason */
        log_info("meta", "the change of members failed error=%d", p->result);
}

static void run_member(struct meta *m)
{
    const struct members_step *step = &m->duties_out.member;
    static const char *const roles[] = {"spare", "standby", "voter"};

    if (m->member_busy || step->change == MEMBERS_NONE)
        return;
    m->member_busy = true;
    m->member = (struct raft_proposal){.done = on_member};
    m->member_promoted = step->change == MEMBERS_ASSIGN ? step->id : 0;
    if (step->change == MEMBERS_ASSIGN) {
        log_info("meta", "node.%u becomes a %s", step->id, roles[step->role]);
        raft_core_assign(m->raft, &m->member, step->id, step->role);
    } else {
        log_info("meta", "node.%u is taken out of the members of raft", step->id);
        raft_core_remove(m->raft, &m->member, step->id);
    }
}

/* The leader keeps a connection to every node, so that a killed process is noticed at once. They
 * are kept when the lead is lost: raft may want the same ones. */
void meta_lead_want_peers(struct meta *m)
{
    const struct map *map = feeds_map(&m->feeds);

    if (map == NULL || !m->duties.leading)
        return;
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].id != m->config.node)
            net_want(m->config.net, net_endpoint_make(NET_CONTROL, map->nodes[i].id), true);
    }
}

/*
 * A node that was away may know nobody's address: it began the cluster, or all have moved. And after an election, those
 * outside Raft would hear of it only from each other, later than their disks are marked down. So the
 * leader, which is connected to them, says who leads and where.
 */
static void home_on_sent(struct rpc_call *call);

/* The next node of this round that we reach and that does not report. 0: none. */
static uint32_t next_stray(const struct meta *m, const struct map *map, uint64_t now)
{
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const uint32_t id = map->nodes[i].id;
        if (id > m->home_last && id != m->config.node && id <= META_NODES_MAX && m->linked[id] &&
            !duties_node_is_alive(&m->duties, id, now))
            return id;
    }
    return 0;
}

static void home_call_next(struct meta *m)
{
    const uint64_t now = loop_now(m->config.loop);

    m->home_last = m->duties.leading && !m->stopped ? next_stray(m, meta_map(m), now) : 0;
    if (m->home_last == 0)
        return;
    m->home = (struct rpc_call){.to = net_endpoint_make(NET_CONTROL, m->home_last),
                                .kind = META_RPC_LEADER,
                                .deadline_ns = now + META_TICK_MS * NS_PER_MS,
                                .done = home_on_sent};
    rpc_send_start(m->config.net, &m->home);
}

static void home_on_sent(struct rpc_call *call)
{
    home_call_next(container_of(call, struct meta, home));
}

static void call_home(struct meta *m, uint64_t now)
{
    if (m->home_last != 0 || now < m->home_ns)
        return;
    m->home_ns = now + META_CALL_HOME_MS * NS_PER_MS;
    home_call_next(m);
}

void meta_lead_run(struct meta *m, uint64_t now, uint64_t *next_ns)
{
    const struct map *map = feeds_map(&m->feeds);
    struct raft_core_status status;
    struct duties_out *out = &m->duties_out;

    raft_core_status(m->raft, &status);
    if (status.leading && !m->stopped)
        run_migration(m, now);
    if (map == NULL || m->stopped)
        return;
    if (!m->duties.leading || !status.leading) {
        duties_watch(&m->duties, now, map);
        return;
    }
    m->duties.changes_busy = duty_is_busy(m, &m->change, now);
    m->duties.wall_ms = /* by the clock in the middle, as moves are stamped */
        loop_wall_ms(m->config.loop) - (uint64_t)clocks_ahead_ms(&m->clocks_verdict, &m->clock);
    duties_run(&m->duties, now, map, &status, out);
    if (out->next_ns < *next_ns)
        *next_ns = out->next_ns;
    if (out->kick)
        net_kick(m->config.net);
    if (out->down_count > 0 && !duty_is_busy(m, &m->down, now))
        start_down(m, now);
    if (out->given_up_count > 0 && !duty_is_busy(m, &m->given_up, now))
        start_given_up(m, now);
    if (out->targets_count > 0 && !duty_is_busy(m, &m->target, now))
        start_target(m, now);
    if (out->changes_count > 0 && !m->duties.changes_busy)
        start_change(m, now);
    if (out->own.volume != 0 && !duty_is_busy(m, &m->own_volume, now))
        start_own(m, now);
    if (out->client != 0 && !duty_is_busy(m, &m->client, now))
        start_fence(m, now);
    if (out->silent_client != 0 && !duty_is_busy(m, &m->client, now))
        start_vacate(m, now);
    if (out->settled_pool != 0 && !duty_is_busy(m, &m->settle, now))
        start_settle(m, now);
    if (out->regrouped.pool != 0 && !duty_is_busy(m, &m->settle, now))
        start_regrouped(m, now);
    if (out->split_pool != 0 && !duty_is_busy(m, &m->split, now))
        start_split(m, now);
    if (out->late_attempt != 0 && !duty_is_busy(m, &m->cancel, now))
        start_cancel(m, now);
    if (out->late_held != 0 && !duty_is_busy(m, &m->cancel, now))
        start_thaw(m, now);
    if (!meta_grants_delay_level(m, feeds_map(&m->feeds), out->level, now) && out->level != 0 &&
        !duty_is_busy(m, &m->level, now))
        start_level(m, out->level, now);
    if (out->hand_to != 0 && m->step_down_until_ns == 0) {
        log_info("meta", "node.%u shall lead in our place", out->hand_to);
        meta_hand_over(m, out->hand_to);
    }
    run_member(m);
    run_hash(m, now);
    run_seal(m, map, now);
    run_seal_disks(m, map, now);
    run_seal_master_keys(m, map, now);
    run_seal_attachments(m, map, now);
    run_seal_backups(m, map, now);
    run_trash(m, map, now);
    run_expiry(m, map, now);
    call_home(m, now);
}

void meta_lead_open(struct meta *m)
{
    struct meta_duty *all[] = {&m->down,   &m->given_up, &m->target, &m->change, &m->own_volume,
                               &m->client, &m->hash,     &m->level,  &m->settle, &m->seal,
                               &m->split,  &m->cancel,   &m->purge,  &m->expire};

    for (size_t i = 0; i < COUNT_OF(all); i++) {
        all[i]->meta = m;
        all[i]->call.loop = m->config.loop;
        all[i]->call.done = duty_done;
    }
}
