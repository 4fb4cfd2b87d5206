/*
 * Health checks based on what a node monitors over time: network links, node directories, host
 * setup, disk indexes and volumes (probes.h), jobs (status_jobs.c), and NVMe paths (path_watch.h).
 */

#include <stdio.h>
#include <string.h>

#include "admin/health/path_watch.h"
#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "base/text.h"

enum { NAME_MAX_SHOWN = 64 };

struct node_name {
    char text[NAME_MAX_SHOWN];
};

static struct node_name name_of(const struct map *m, uint32_t node)
{
    const struct map_node *n = map_node(m, node);
    struct node_name name;

    if (n != NULL)
        snprintf(name.text, sizeof(name.text), "%.*s", NAME_MAX_SHOWN - 1, n->name);
    else
        snprintf(name.text, sizeof(name.text), "node.%u", node);
    return name;
}

/* ---- Links ---- */

static void describe_link(const struct map *m, uint32_t from, const struct faulty_link *l,
                          char *dst, size_t dst_size)
{
    const struct map_node *to = map_node(m, l->to);
    char addr[LOOP_ADDR_STR] = "its address";

    if (to != NULL)
        loop_addr_format(&to->addr, addr, sizeof(addr));
    if (l->fault == LINK_UNREACHABLE)
        snprintf(dst, dst_size, "%s to %s at %s", name_of(m, from).text, name_of(m, l->to).text,
                 addr);
    else
        snprintf(dst, dst_size, "%s to %s (MTU %u)", name_of(m, from).text, name_of(m, l->to).text,
                 l->mtu);
}

struct link_list {
    uint32_t count;
    struct faulty_link first;
    char text[STATUS_LIST_MAX];
};

static struct link_list list_links(const struct status_input *in, enum link_fault fault,
                                   struct status_report *r)
{
    const uint32_t self = in->probes->own.node;
    struct link_list list = {0};
    char text[STATUS_TEXT_MAX];

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *from = in->probes->reports[i];
        for (const struct faulty_link *l = from->links; l < from->links + from->links_count; l++) {
            if (l->fault != fault)
                continue;
            describe_link(in->map, from->node, l, text, sizeof(text));
            status_list(list.text, text);
            if (list.count++ == 0)
                list.first = *l;
            if (l->to == self)
                r->own_links = STATUS_LINKS_FAULTY;
        }
    }
    return list;
}

static void advise_about_mtu(const struct map *m, const struct faulty_link *l,
                             struct status_check *c)
{
    enum { PING_HEADERS = 28, PING6_HEADERS = 48 };
    const struct map_node *to = map_node(m, l->to);
    char ip[LOOP_ADDR_STR], test[2 * LOOP_ADDR_STR] = "";

    if (to != NULL) {
        const bool is_v4 = loop_addr_is_v4(&to->addr);
        loop_addr_format(&to->addr, ip, sizeof(ip));
        *strrchr(ip, is_v4 ? ':' : ']') = '\0';
        snprintf(test, sizeof(test), "; test with ping -M do -s %u %s",
                 l->mtu - (is_v4 ? PING_HEADERS : PING6_HEADERS), is_v4 ? ip : ip + 1);
    }
    snprintf(c->action, sizeof(c->action),
             "set MTU %u on every switch port between these hosts, or lower it on all hosts%s",
             l->mtu, test);
}

static void check_links(const struct status_input *in, struct status_report *r)
{
    r->own_links = in->probes->links_verified ? STATUS_LINKS_OK : STATUS_LINKS_UNKNOWN;
    const struct link_list closed = list_links(in, LINK_UNREACHABLE, r);
    const struct link_list narrow = list_links(in, LINK_DROPS_LARGE, r);
    if (closed.count > 0) {
        struct status_check *c = status_add(r, "NODE_UNREACHABLE", STATUS_WARN);
        c->count = closed.count;
        snprintf(c->message, sizeof(c->message), "connections to a running node fail: %s",
                 closed.text);
        str_copy(c->action, sizeof(c->action),
                 "allow incoming TCP to that address and port from all nodes, in the host's "
                 "firewall and on the way there; see skerry health explain NODE_UNREACHABLE");
    }
    if (narrow.count > 0) {
        struct status_check *c = status_add(r, "LINK_MTU", STATUS_WARN);
        c->count = narrow.count;
        snprintf(c->message, sizeof(c->message),
                 "small packets arrive, but full-size ones are lost: %s", narrow.text);
        advise_about_mtu(in->map, &narrow.first, c);
    }
}

static void check_rivals(const struct status_input *in, struct status_report *r)
{
    const struct rivals *rivals = &in->probes->rivals;
    char list[STATUS_LIST_MAX] = "", text[STATUS_TEXT_MAX], addr[LOOP_ADDR_STR];
    bool has_newer = false;
    uint32_t peer = 0;

    if (rivals->count == 0)
        return;
    for (uint32_t i = 0; i < rivals->count; i++) {
        const struct net_rival *who = &rivals->list[i].who;
        const struct node_name name = name_of(in->map, who->node);
        loop_addr_format(&who->addr, addr, sizeof(addr));
        snprintf(text, sizeof(text), "%s at %s", who->node != 0 ? name.text : "a client", addr);
        status_list(list, text);
        if (history_is_newer(who->history, in->probes->history))
            has_newer = true;
        else if (who->node != 0 && !history_is_newer(in->probes->history, who->history))
            peer = who->node;
    }
    struct status_check *c = status_add(r, "HISTORY_SPLIT", STATUS_WARN);
    c->count = rivals->count;
    snprintf(c->message, sizeof(c->message), "skerry recover has separated this node from %s",
             list);
    if (has_newer)
        str_copy(c->action, sizeof(c->action),
                 "if this side has no quorum, restart this node to adopt the recovered state; "
                 "otherwise see skerry health explain HISTORY_SPLIT");
    else if (peer != 0)
        snprintf(c->action, sizeof(c->action),
                 "two nodes were recovered: to keep this one, save what only the other has, stop "
                 "it, run skerry node "
                 "remove %s --lost here, and rejoin that host",
                 name_of(in->map, peer).text);
    else
        str_copy(c->action, sizeof(c->action),
                 "restart them; if one stays listed, see skerry health explain HISTORY_SPLIT");
}

void status_blame_links(struct status_report *r)
{
    static const char *const symptoms[] = {"NO_QUORUM",    "NODE_DOWN",  "VOTER_STUCK",
                                           "OSD_DOWN",     "PG_BLOCKED", "PG_DEGRADED",
                                           "PG_MISPLACED", "NO_PARITY"};
    const struct status_check *cause = status_find(r, "LINK_MTU");
    const struct status_check *split = status_find(r, "HISTORY_SPLIT");
    struct status_check *no_quorum = status_find(r, "NO_QUORUM");

    if (split != NULL && no_quorum != NULL) /* its own advice would be another recovery */
        str_copy(no_quorum->action, sizeof(no_quorum->action), "resolve HISTORY_SPLIT first");
    if (cause == NULL)
        cause = status_find(r, "NODE_UNREACHABLE");
    for (size_t i = 0; i < COUNT_OF(symptoms) && cause != NULL; i++) {
        struct status_check *c = status_find(r, symptoms[i]);
        if (c != NULL)
            snprintf(c->action, sizeof(c->action),
                     "repair the network first (%s); if this remains, see skerry health explain %s",
                     cause->code, c->code);
    }
}

/* ---- Node directories ---- */

uint32_t status_say_full_dirs(const struct probes *probes, const struct map *m,
                              char dst[STATUS_TEXT_MAX])
{
    char list[STATUS_LIST_MAX] = "", text[STATUS_TEXT_MAX], size[32];
    uint32_t count = 0;

    for (uint32_t i = 0; probes != NULL && i < probes->reports_count; i++) {
        const struct peer_report *p = probes->reports[i];
        if (p->dir_size == 0 || p->dir_free >= peer_report_dir_free_min(p->dir_size))
            continue;
        size_to_str(p->dir_free, size, sizeof(size));
        snprintf(text, sizeof(text), "%s (%s free in %s)", name_of(m, p->node).text, size, p->dir);
        status_list(list, text);
        count++;
    }
    snprintf(dst, STATUS_TEXT_MAX,
             "the file system of a node directory is running out of space: %s", list);
    return count;
}

static void check_dirs(const struct status_input *in, struct status_report *r)
{
    char message[STATUS_TEXT_MAX];
    const uint32_t count = status_say_full_dirs(in->probes, in->map, message);

    if (count == 0)
        return;
    struct status_check *c = status_add(r, "NODE_DIR_FULL", STATUS_WARN);
    c->count = count;
    str_copy(c->message, sizeof(c->message), message);
    str_copy(c->action, sizeof(c->action),
             "free space on that file system (df -h, df -i), but delete nothing in the node "
             "directory; the node stops once its reserve is used up");
}

/* ---- Host setup ---- */

static void check_io_flushers(const struct status_input *in, struct status_report *r)
{
    char list[STATUS_LIST_MAX] = "";
    uint32_t count = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *p = in->probes->reports[i];
        if (!p->risks.lacks_io_flusher)
            continue;
        status_list(list, name_of(in->map, p->node).text);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "NODE_MAY_DEADLOCK", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message),
             "nodes beside kernel clients can hang when memory runs low: %s", list);
    str_copy(c->action, sizeof(c->action),
             "restart them with CAP_SYS_RESOURCE; see skerry health explain NODE_MAY_DEADLOCK");
}

struct osd_list {
    uint32_t count;
    const struct peer_report *first;
    char text[STATUS_LIST_MAX];
};

/* Lists the OSD that `osd_of` finds in each node's report; 0 means none. */
static struct osd_list list_osds(const struct status_input *in,
                                 uint32_t (*osd_of)(const struct peer_report *p))
{
    struct osd_list list = {0};
    char text[STATUS_TEXT_MAX];

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *p = in->probes->reports[i];
        if (osd_of(p) == 0)
            continue;
        snprintf(text, sizeof(text), "osd.%u on %s", osd_of(p), name_of(in->map, p->node).text);
        status_list(list.text, text);
        if (list.count++ == 0)
            list.first = p;
    }
    return list;
}

static uint32_t ram_log_osd(const struct peer_report *p)
{
    return p->risks.ram_log_osd;
}

static void check_log_devices(const struct status_input *in, struct status_report *r)
{
    const struct osd_list osds = list_osds(in, ram_log_osd);

    if (osds.count == 0)
        return;
    struct status_check *c = status_add(r, "LOG_DEVICE_IN_RAM", STATUS_WARN);
    c->count = osds.count;
    snprintf(c->message, sizeof(c->message),
             "a reboot would lose disks whose log device is in RAM: %s", osds.text);
    /* A node's directory has a symbolic link to each of its disks. A long path is abbreviated. */
    const char *dir = osds.first->dir[0] == '/' ? osds.first->dir : "NODE_DIR";
    snprintf(c->action, sizeof(c->action),
             "do not reboot; stop node %s, and there run skerry store set-log %s/osd/%u LOG with "
             "an SSD, or with none%s",
             name_of(in->map, osds.first->node).text, dir, ram_log_osd(osds.first),
             status_likewise(c));
}

static void check_disk_loops(const struct status_input *in, struct status_report *r)
{
    static const char *const actions[LOOP_REMEDIES] = {
        [LOOP_REMEDY_LOOPS] = "raise disk_loops in the node file, and restart the node",
        [LOOP_REMEDY_CORES] = "give the node more CPUs, and restart it; or add nodes",
        [LOOP_REMEDY_DISKS] = "that loop has only one disk, so add disks to spread the load",
    };
    char list[STATUS_LIST_MAX] = "";
    const struct peer_report *first = NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *p = in->probes->reports[i];
        if (p->loop_remedy == LOOP_REMEDY_NONE || p->loop_remedy >= LOOP_REMEDIES)
            continue;
        status_list(list, name_of(in->map, p->node).text);
        if (count++ == 0)
            first = p;
    }
    if (first == NULL)
        return;
    struct status_check *c = status_add(r, "DISK_LOOP_SATURATED", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message),
             "a loop that serves disks has no CPU time left, and limits their speed: %s", list);
    snprintf(c->action, sizeof(c->action), "on %s: %s", name_of(in->map, first->node).text,
             actions[first->loop_remedy]);
}

/* ---- Indexes of disks ---- */

/* False: no disk has this trouble. */
static bool check_index(const struct status_input *in, enum index_trouble kind, const char *code,
                        const char *what, const char *action, struct status_report *r)
{
    char list[STATUS_LIST_MAX] = "", text[STATUS_TEXT_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct peer_report *p = in->probes->reports[i];
        const uint32_t disks = p->index.of[kind].count;
        char more[32] = "";
        if (disks == 0)
            continue;
        if (disks > 1)
            snprintf(more, sizeof(more), " and %u more", disks - 1);
        snprintf(text, sizeof(text), "osd.%u%s on %s", p->index.of[kind].osd, more,
                 name_of(in->map, p->node).text);
        status_list(list, text);
        count += disks;
    }
    if (count == 0)
        return false;
    struct status_check *c = status_add(r, code, STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "%.70s: %s", what, list);
    str_copy(c->action, sizeof(c->action), action);
    return true;
}

static void check_disk_memory(const struct status_input *in, struct status_report *r)
{
    char action[sizeof(r->checks[0].action)];
    uint32_t mib = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        if (in->probes->reports[i]->index.wanted_mib > mib)
            mib = in->probes->reports[i]->index.wanted_mib;
    }
    snprintf(action, sizeof(action),
             "if every host has that much RAM for each disk, run skerry config set disk.memory "
             "%uM; otherwise see skerry health explain DISK_MEMORY_LOW",
             mib);
    if (!check_index(in, INDEX_BELOW_MINIMUM, "DISK_MEMORY_LOW",
                     "disk.memory is below the minimum of these disks, so they exceed it", action,
                     r))
        check_index(in, INDEX_THRASHING, "DISK_MEMORY_LOW",
                    "disk.memory is too small for the load on these disks", action, r);
}

static void check_indexes(const struct status_input *in, struct status_report *r)
{
    check_index(in, INDEX_DAMAGED, "INDEX_DAMAGED",
                "part of a disk's index is unreadable, and not repaired yet",
                "start any node that is down; if this remains, see skerry health explain "
                "INDEX_DAMAGED",
                r);
    check_index(in, INDEX_CANNOT_MIGRATE, "DISK_NOT_MIGRATED",
                "disks have too many objects to migrate, and ignore disk.memory",
                "delete data, or add disks; the migration then resumes by itself", r);
    check_index(in, INDEX_ON_HDD, "INDEX_ON_HDD",
                "large HDDs have no SSD for their index, so random I/O will be slow",
                "give each a log device with 1 % of its size; see skerry health explain "
                "INDEX_ON_HDD",
                r);
}

static void check_defragmentation(const struct status_input *in, struct status_report *r)
{
    if (!check_index(in, INDEX_DEFRAG_NO_SPACE, "DEFRAG_BLOCKED",
                     "SSDs lack the free space to defragment, so large reads stay slow",
                     "delete data, or add disks", r))
        check_index(in, INDEX_DEFRAG_NO_ALLOWANCE, "DEFRAG_BLOCKED",
                    "the wear budget of SSDs is too small to defragment what clients read",
                    "raise disk.defrag_wear, or mute this check; see skerry health explain "
                    "DEFRAG_BLOCKED",
                    r);
}

/* ---- Volumes ---- */

static void check_volumes(const struct status_input *in, struct status_report *r)
{
    char list[STATUS_LIST_MAX] = "", text[STATUS_TEXT_MAX];
    const char *name = "";
    uint32_t count = 0, named = 0;

    for (uint32_t i = 0; i < in->probes->reports_count; i++) {
        const struct full_volumes *full = &in->probes->reports[i]->full_volumes;
        const struct map_volume *v = full->count > 0 ? map_volume(in->map, full->volume) : NULL;
        if (v == NULL)
            continue;
        const bool by_files = full->files_percent > full->bytes_percent;
        snprintf(text, sizeof(text), "%.128s (%u %% of its %s)", v->name,
                 by_files ? full->files_percent : full->bytes_percent, by_files ? "files" : "size");
        status_list(list, text);
        count += full->count;
        name = v->name;
        named++;
    }
    if (count == 0)
        return;
    snprintf(text, sizeof(text), "and %u more", count - named);
    if (count > named)
        status_list(list, text);
    struct status_check *c = status_add(r, "VOLUME_QUOTA", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "volumes are full or nearly full: %s", list);
    snprintf(c->action, sizeof(c->action),
             "delete files, or raise the limit: skerry volume set %.128s --size SIZE, or "
             "--max-files N%s",
             name, status_likewise(c));
}

/* ---- NVMe paths ---- */

/* Takes the reference to `hosts`. */
static void check_hosts(const struct status_input *in, json_t *hosts, const char *code,
                        const char *what, struct status_report *r)
{
    char names[PATH_HOSTS_TEXT];

    if (json_array_size(hosts) > 0) {
        struct status_check *c = status_add(r, code, STATUS_WARN);
        c->count = (uint32_t)json_array_size(hosts);
        path_hosts_format(hosts, names);
        snprintf(c->message, sizeof(c->message), "NVMe hosts %.40s: %s", what, names);
        snprintf(c->action, sizeof(c->action),
                 "%srun nvme connect-all on these hosts; see skerry health explain %s",
                 status_has_node_down(in) ? "start the nodes that are down, or " : "", code);
    }
    json_decref(hosts);
}

void status_check_watched(const struct status_input *in, struct status_report *r)
{
    if (in->probes != NULL) {
        check_links(in, r);
        check_rivals(in, r);
        check_dirs(in, r);
        check_io_flushers(in, r);
        check_log_devices(in, r);
        check_disk_loops(in, r);
        check_disk_memory(in, r);
        check_indexes(in, r);
        check_defragmentation(in, r);
        check_volumes(in, r);
        status_check_strains(in, r);
    }
    if (in->jobs != NULL)
        status_check_watched_jobs(in->jobs, r);
    if (in->paths != NULL)
        check_hosts(in, path_watch_stranded(in->paths, in->map), "NVME_NO_PATH",
                    "have lost their last path", r);
    if (in->paths != NULL && in->map->nodes_count > 1)
        check_hosts(in, path_watch_single(in->paths, in->map), "NVME_ONE_PATH",
                    "are connected to only one node", r);
}
