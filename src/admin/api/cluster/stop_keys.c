#include "admin/api/cluster/stop_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/json.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/disk_key.h"

/* One allocation, which the op frees. */
struct stop_keys {
    char names[HTTP_PATH_MAX]; /* of OSDs and nodes, separated by commas; empty: all */
    uint32_t count, left;
    struct admin_key_trial trials[];
};

/* For each OSD of the map: would it stop, while it is up, encrypted and has data? The caller frees the array. */
static bool *find_encrypted_osds(const struct map *m, const char *names)
{
    bool *is_named = mem_zalloc(m->osds_count + 1), *is_found = mem_zalloc(m->osds_count + 1);
    char list[HTTP_PATH_MAX], *rest = list;

    str_copy(list, sizeof(list), names);
    for (const char *name; (name = strsep(&rest, ",")) != NULL;)
        admin_mark_named(m, name, is_named, NULL);
    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        for (uint32_t i = 0; i < g->set_count; i++) {
            const struct map_osd *o = map_osd(m, g->set[i]);
            if (o != NULL && o->up && o->disk.key_name[0] != '\0')
                is_found[o - m->osds] = is_named[o - m->osds] || names[0] == '\0';
        }
    }
    free(is_named);
    return is_found;
}

static const struct admin_key_trial *trial_of(const struct stop_keys *k, uint32_t node)
{
    for (uint32_t i = 0; i < k->count; i++) {
        if (k->trials[i].node == node)
            return &k->trials[i];
    }
    return NULL;
}

static void on_trial(struct admin_key_trial *t)
{
    struct admin_op *op = t->arg;

    op->busy = --op->stop_keys->left > 0;
    loop_wake(op->admin->config.loop, &op->task);
}

/* Disks with the cluster's key count too: this map may not show a recent rewrap yet. */
static void start_trials(struct admin_op *op, const char *names)
{
    const struct admin *a = op->admin;
    const struct map *m = a->map;
    struct stop_keys *k = mem_zalloc(sizeof(*k) + m->nodes_count * sizeof(k->trials[0]));
    bool *is_encrypted = find_encrypted_osds(m, names);

    str_copy(k->names, sizeof(k->names), names);
    for (uint32_t i = 0; i < m->osds_count && k->count < m->nodes_count; i++) {
        const uint32_t node = m->osds[i].node;
        if (is_encrypted[i] && trial_of(k, node) == NULL &&
            a->config.node_is_up(a->config.arg, node))
            k->trials[k->count++] =
                (struct admin_key_trial){.node = node, .done = on_trial, .arg = op};
    }
    free(is_encrypted);
    op->stop_keys = k;
    k->left = k->count;
    op->state = ADMIN_START;
    op->busy = k->count > 0;
    for (uint32_t i = 0; i < k->count; i++)
        a->config.try_keys(a->config.arg, &k->trials[i]);
}

bool admin_stop_keys_are_tried(struct admin_op *op, const char *names)
{
    if (op->stop_keys == NULL)
        start_trials(op, names);
    return !op->busy;
}

enum key_trouble { KEY_FAILED, KEY_IS_LATE };

/* Lists the disks that would stop, and whose external key has that trouble. Returns their number. */
static uint32_t list_troubled(const struct admin_op *op, enum key_trouble trouble,
                              char list[STATUS_LIST_MAX])
{
    const struct map *m = op->admin->map;
    char text[STATUS_TEXT_MAX];
    uint32_t count = 0;

    list[0] = '\0';
    if (op->stop_keys == NULL)
        return 0;
    bool *is_encrypted = find_encrypted_osds(m, op->stop_keys->names);
    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        if (!is_encrypted[i] || strcmp(o->disk.key_name, DISK_MASTER_NAME) == 0)
            continue;
        const struct admin_key_trial *t = trial_of(op->stop_keys, o->node);
        const bool is_late = !o->disk.key_fails && t != NULL && !t->is_recorded;
        if (trouble == KEY_FAILED ? !o->disk.key_fails : !is_late)
            continue;
        snprintf(text, sizeof(text), "osd.%u (key %s)", o->id, o->disk.key_name);
        status_list(list, text);
        count++;
    }
    free(is_encrypted);
    return count;
}

/* Returns true, with the problem, if a key failed, unless that is muted. */
static bool find_problem(const struct admin_op *op, struct problem *p)
{
    const struct admin *a = op->admin;
    char lost[STATUS_LIST_MAX];
    const uint32_t count = list_troubled(op, KEY_FAILED, lost);

    if (count == 0 ||
        status_muted_until(a->map, "DISK_KEY_LOST", count, loop_wall_ms(a->config.loop)) != 0)
        return false;
    problem_set(p, PROBLEM_SAFETY, "disk_key_lost",
                "disks would not open again, as their key is missing or wrong: %s", lost);
    problem_action(p, "restore the key, or run skerry osd rewrap on that node; to stop anyway, run "
                      "skerry health mute DISK_KEY_LOST");
    return true;
}

const char *admin_stop_keys_warning(const struct admin_op *op, const char *other,
                                    char dst[STOP_WARNING_MAX])
{
    char late[STATUS_LIST_MAX];

    str_copy(dst, STOP_WARNING_MAX, other != NULL ? other : "");
    const size_t len = strlen(dst);
    if (list_troubled(op, KEY_IS_LATE, late) > 0)
        snprintf(dst + len, STOP_WARNING_MAX - len,
                 "%sdisks may not open again, as their key did not arrive in time: %s",
                 len > 0 ? "; " : "", late);
    return dst[0] != '\0' ? dst : NULL;
}

bool admin_stop_keys_refuse(struct admin_op *op)
{
    struct problem p;

    if (!find_problem(op, &p))
        return false;
    admin_answer_problem(op, &p);
    return true;
}

/* ---- ok-to-stop ---- */

void admin_stop_try_keys(struct admin_op *op)
{
    if (admin_stop_keys_are_tried(op, op->name))
        admin_catch_up(op);
}

json_t *admin_stop_judge_keys(const struct admin_op *op, json_t *verdict)
{
    char buf[STOP_WARNING_MAX];
    struct problem p;

    if (admin_stop_keys_warning(op, json_string_value(json_object_get(verdict, "warning")), buf) !=
        NULL)
        json_object_set_new(verdict, "warning", problem_text(buf));
    if (!find_problem(op, &p))
        return verdict;
    if (json_is_true(json_object_get(verdict, "cluster_ok")))
        json_object_set_new(verdict, "why", json_sprintf("%s; %s", p.message, p.action));
    json_object_set_new(verdict, "ok", json_false());
    json_object_set_new(verdict, "cluster_ok", json_false());
    return verdict;
}
