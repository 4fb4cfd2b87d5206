#include "node/internal.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "admin/metrics/metrics_cluster.h"
#include "admin/metrics/metrics_sum.h"
#include "admin/metrics/metrics_text.h"
#include "gw/certificate.h"
#include "node/node.h"

/* ---- The process ---- */

struct process_figures {
    uint32_t one;
    uint64_t cpu_us, resident_bytes, started_ms;
    uint64_t files, files_max;
    uint64_t dir_size, dir_free;
    uint64_t certificate_end_s;
};

#define OF(member) METRIC_OF(struct process_figures, member)

static const struct metric_field process_fields[] = {
    {"process_cpu_seconds_total", METRIC_COUNTER, OF(cpu_us), .divisor = 1000000,
     .help = "CPU time of all threads of the process."},
    {"process_resident_memory_bytes", METRIC_GAUGE, OF(resident_bytes),
     .help = "Resident memory of the process."},
    {"process_start_time_seconds", METRIC_GAUGE, OF(started_ms), .divisor = 1000,
     .help = "Process start, in Unix time."},
    {"process_open_files", METRIC_GAUGE, OF(files), .help = "Open file descriptors."},
    {"process_open_files_max", METRIC_GAUGE, OF(files_max),
     .help = "File descriptor limit (`ulimit -n`)."},
    {"node_directory_size_bytes", METRIC_GAUGE, OF(dir_size),
     .help = "Size of the node directory's file system."},
    {"node_directory_free_bytes", METRIC_GAUGE, OF(dir_free),
     .help = "Free space on the node directory's file system; at 0, the node stops once its "
             "reserve is used up."},
    {"node_certificate_end_timestamp_seconds", METRIC_GAUGE, OF(certificate_end_s),
     .help = "Expiry of the HTTPS certificate, in Unix time; 0 if HTTPS is off."},
};

static const struct metric_table process_metrics = {
    "The process", NULL, sizeof(struct process_figures), process_fields, COUNT_OF(process_fields)};

static const struct metric_field info_fields[] = {
    {"node_info", METRIC_GAUGE, OF(one),
     .help = "Always 1; the labels name the node and its version."},
};

/* Apart, so that a new version does not begin all other figures anew. */
static const struct metric_table info_metrics = {"The node", "node, version",
                                                 sizeof(struct process_figures), info_fields,
                                                 COUNT_OF(info_fields)};

static uint64_t timeval_us(const struct timeval *t)
{
    return (uint64_t)t->tv_sec * 1000000 + (uint64_t)t->tv_usec;
}

static uint64_t process_resident(void)
{
    unsigned long long size, resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (f == NULL)
        return 0;
    if (fscanf(f, "%llu %llu", &size, &resident) != 2)
        resident = 0;
    fclose(f);
    return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t process_files(uint64_t limit)
{
    uint64_t count = 0;
    DIR *dir = opendir("/proc/self/fd");

    if (dir == NULL && errno == EMFILE)
        return limit;
    while (dir != NULL && readdir(dir) != NULL)
        count++;
    if (dir != NULL)
        closedir(dir);
    return count > 3 ? count - 3 : 0; /* ".", "..", and this one */
}

static void process_read(struct node *n, struct list *rows)
{
    struct rusage usage;
    struct rlimit limit = {0};
    getrusage(RUSAGE_SELF, &usage);
    getrlimit(RLIMIT_NOFILE, &limit);
    struct process_figures f = {.one = 1,
                                .cpu_us = timeval_us(&usage.ru_utime) + timeval_us(&usage.ru_stime),
                                .resident_bytes = process_resident(),
                                .started_ms = n->started_ms,
                                .files = process_files(limit.rlim_cur),
                                .files_max = limit.rlim_cur,
                                .dir_size = atomic_load(&n->dir_size),
                                .dir_free = atomic_load(&n->dir_free),
                                .certificate_end_s = certificate_end_s()};
    metric_row_add(rows, &process_metrics, &f);
    struct metric_row *row = metric_row_add(rows, &info_metrics, &f);
    metric_row_label(row, "node", n->conf.name);
    metric_row_label(row, "version", SKERRY_VERSION);
}

static const struct metric_field osd_loop_fields[] = {
    {"osd_loop_info", METRIC_GAUGE, OF(one),
     .help = "Always 1; the labels name a disk and the loop that serves it."},
};

static const struct metric_table osd_loop_metrics = {"The loop of each disk", "osd, loop",
                                                     sizeof(struct process_figures),
                                                     osd_loop_fields, COUNT_OF(osd_loop_fields)};

/* ---- All there are ---- */

const struct metric_table *const node_metric_tables[] = {&info_metrics,     &process_metrics,
                                                         &cluster_metrics,  &check_metrics,
                                                         &pgs_metrics,      &jobs_metrics,
                                                         &backup_metrics,   &room_metrics,
                                                         &volume_metrics,   &fullness_metrics,
                                                         &strain_metrics,   &raft_metrics,
                                                         &meta_metrics,     &osd_metrics,
                                                         &nbd_metrics,      &nvme_metrics,
                                                         &nfs_metrics,      &s3_metrics,
                                                         &s3_kind_metrics,  &client_metrics,
                                                         &loop_metrics,     &disk_loop_metrics,
                                                         &osd_loop_metrics, &net_metrics,
                                                         &metrics_metrics,  NULL};

void node_metrics_reference(void)
{
    printf("# Metrics\n\nGenerated by `skerry help --metrics`.\n\nEvery node serves these at "
           "`http://ADDR/metrics` ([monitoring](../how-to/monitor.md)).\nNames end in their unit. "
           "Counters (`_total`) reset when their node, disk or volume restarts.\nHistogram buckets "
           "double from 16 us to 16.8 s.\n");
    metrics_reference(stdout, node_metric_tables);
}

/* ---- On each loop ---- */

static void usage_read(struct loop *loop, struct net *const *nets, uint32_t nets_count,
                       const char *name, struct list *rows)
{
    struct loop_usage usage;
    struct list sum;

    list_init(&sum);
    for (uint32_t i = 0; i < nets_count; i++) {
        struct net_figures figures = {0};
        if (nets[i] != NULL)
            net_figures(nets[i], &figures);
        metric_row_add(&sum, &net_metrics, &figures);
    }
    metrics_add_up(&sum);
    struct metric_row *row = container_of(list_pop(&sum), struct metric_row, link);
    metric_row_label(row, "loop", name);
    list_push(rows, &row->link);
    loop_usage(loop, &usage);
    metric_row_label(metric_row_add(rows, &loop_metrics, &usage), "loop", name);
}

static void control_read(void *arg, struct list *rows)
{
    struct node *n = arg;
    struct raft_core_status raft;
    struct meta_status meta;
    struct clocks_verdict clocks;

    process_read(n, rows);
    meta_raft_status(n->meta, &raft);
    meta_status(n->meta, &meta);
    raft.leader = meta.leader; /* who is no member hears of it too */
    metric_row_add(rows, &raft_metrics, &raft);
    metric_row_add(rows, &meta_metrics, &meta);
    usage_read(n->control.loop, &n->control_net, 1, "control", rows);

    const struct map *map = meta_map(n->meta);
    if (map == NULL)
        return;
    meta_group(n->meta, &raft);
    meta_clocks(n->meta, &clocks);
    struct status_input in = {.map = map,
                              .raft = &raft,
                              .node_is_up = node_is_up,
                              .arg = n,
                              .clocks = &clocks,
                              .probes = &n->health->probes,
                              .jobs = &n->health->jobs,
                              .paths = &n->health->paths,
                              .certificate_end_s = certificate_end_s(),
                              .now_ms = loop_wall_ms(n->control.loop)};
    metrics_cluster(rows, &in);
}

static void s3_read(struct s3_server *server, struct list *rows)
{
    struct s3_status s3;

    s3_server_status(server, &s3);
    metric_row_add(rows, &s3_metrics, &s3);
    for (uint32_t i = 0; i < S3_KINDS; i++)
        metric_row_label(metric_row_add(rows, &s3_kind_metrics, &s3.kinds[i]), "op",
                         s3_kind_names[i]);
}

static void gateway_read(void *arg, struct list *rows)
{
    const struct gateway *g = arg;
    struct client_status client;
    struct nbd_status nbd;
    struct nvme_status nvme;
    struct nfs_status nfs;

    client_status(g->client.client, &client);
    metric_row_add(rows, &client_metrics, &client);
    if (g->nbd != NULL) {
        nbd_server_status(g->nbd, &nbd);
        metric_row_add(rows, &nbd_metrics, &nbd);
    }
    if (g->nvme != NULL) {
        nvme_server_status(g->nvme, &nvme);
        metric_row_add(rows, &nvme_metrics, &nvme);
    }
    if (g->nfs != NULL) {
        nfs_server_status(g->nfs, &nfs);
        metric_row_add(rows, &nfs_metrics, &nfs);
    }
    if (g->s3 != NULL)
        s3_read(g->s3, rows);
    usage_read(g->thread.loop, &g->client.net, 1, g->name, rows);
}

static void s3_loop_read(void *arg, struct list *rows)
{
    const struct node_s3_loop *l = arg;
    struct client_status client;

    client_status(l->client.client, &client);
    metric_row_add(rows, &client_metrics, &client);
    usage_read(l->thread.loop, &l->client.net, 1, l->name, rows);
}

static void volumes_read(void *arg, struct list *rows)
{
    const struct volumes_loop *v = arg;
    const struct room *room = v == &v->node->volumes[0] ? owners_room(v->owners) : NULL;

    if (room != NULL && room->map != NULL)
        metrics_room(rows, &room->table, room->map);
    owners_metrics(v->owners, rows);
    usage_read(v->thread.loop, &v->client.net, 1, v->name, rows);
}

struct loop_label {
    char text[24];
};

/* A loop is labelled by its first disk, so a disk with a loop of its own is found under its own name. */
static struct loop_label disk_loop_label(const struct disk_loop *d)
{
    struct loop_label label;

    snprintf(label.text, sizeof(label.text), "osd.%u", atomic_load(&d->first_osd));
    return label;
}

static void osd_read(void *arg, struct list *rows)
{
    struct node_osd *o = arg;
    struct osd_status status = {.failed = true};

    if (o->osd != NULL)
        osd_status(o->osd, &status);
    metric_row_label_number(metric_row_add(rows, &osd_metrics, &status), "osd", o->id);
    struct metric_row *row =
        metric_row_add(rows, &osd_loop_metrics, &(struct process_figures){.one = 1});
    metric_row_label_number(row, "osd", o->id);
    metric_row_label(row, "loop", disk_loop_label(o->loop).text);
}

/* The first disk of a loop also reports the loop. */
static void first_osd_read(void *arg, struct list *rows)
{
    struct node_osd *o = arg;
    const struct disk_loop *d = o->loop;
    const struct loop_label label = disk_loop_label(d);

    osd_read(o, rows);
    usage_read(d->thread.loop, d->nets, d->nets_count, label.text, rows);
    metric_row_label(metric_row_add(rows, &disk_loop_metrics, &d->load), "loop", label.text);
}

/* ---- On the control loop ---- */

uint32_t node_metrics_sources(void *arg, struct metrics_source out[METRICS_SOURCES_MAX])
{
    struct node *n = arg;
    bool is_reported[DISK_LOOPS_MAX] = {false};
    uint32_t count = 0;

    static_assert(1 + NODE_GATEWAYS_MAX + S3_LOOPS_MAX + OWNERS_LOOPS_MAX + NODE_OSDS_MAX <=
                      (int)METRICS_SOURCES_MAX,
                  "all loops of a node");
    out[count++] = (struct metrics_source){n->control.loop, control_read, n};
    for (uint32_t i = 0; i < n->gateways_count; i++)
        out[count++] =
            (struct metrics_source){n->gateways[i].thread.loop, gateway_read, &n->gateways[i]};
    for (uint32_t i = 0; i < n->s3_loops_count; i++)
        out[count++] =
            (struct metrics_source){n->s3_loops[i].thread.loop, s3_loop_read, &n->s3_loops[i]};
    for (uint32_t i = 0; i < n->volumes_count; i++)
        out[count++] =
            (struct metrics_source){n->volumes[i].thread.loop, volumes_read, &n->volumes[i]};
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *o = n->osds[i];
        if (o->outcome == NODE_OSD_GONE)
            continue;
        const bool is_first = !is_reported[o->loop->number];
        if (is_first)
            atomic_store(&o->loop->first_osd, o->id);
        out[count++] =
            (struct metrics_source){o->loop->thread.loop, is_first ? first_osd_read : osd_read, o};
        is_reported[o->loop->number] = true;
    }
    return count;
}

static bool metrics_is_ready(void *arg, bool ignores_failed_disks, char *why, size_t why_size)
{
    struct node *n = arg;
    const struct map *map = meta_map(n->meta);
    struct raft_core_status raft;

    if (map == NULL || !meta_is_registered(n->meta)) {
        snprintf(why, why_size, "this node has not heard from a leader since it started");
        return false;
    }
    meta_group(n->meta, &raft);
    if (status_is_cut_off(&(struct status_input){
            .map = map, .raft = &raft, .node_is_up = node_is_up, .arg = n})) {
        snprintf(why, why_size, "this node reaches no leader, and no majority of the voters");
        return false;
    }
    for (uint32_t i = 0; i < n->osds_count; i++) {
        const struct node_osd *o = n->osds[i];
        if (o->outcome == NODE_OSD_GONE ||
            (ignores_failed_disks && o->outcome != NODE_OSD_STARTING))
            continue;
        if (o->outcome == NODE_OSD_FAILED || o->outcome == NODE_OSD_BROKEN)
            snprintf(why, why_size, "osd.%u failed: %s", o->id, o->why);
        else if (o->outcome == NODE_OSD_STARTING)
            snprintf(why, why_size, "osd.%u is starting", o->id);
        else if (!status_osd_is_up(map_osd(map, o->id)))
            snprintf(why, why_size, "the cluster considers osd.%u dead", o->id);
        else
            continue;
        return false;
    }
    return true;
}

static int metrics_open_on_loop(void *arg)
{
    struct node *n = arg;
    struct metrics_config config = {.loop = n->control.loop,
                                    .listen = n->conf.http,
                                    .is_https = n->conf.http_tls,
                                    .has_api = n->conf.http_api,
                                    .tables = node_metric_tables,
                                    .sources = node_metrics_sources,
                                    .is_ready = metrics_is_ready,
                                    .arg = n};
    return metrics_open(&config, &n->metrics);
}

int node_metrics_start(struct node *n, struct problem *p)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    n->started_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    int result = n->conf.http_off ? 0 : node_thread_call(&n->control, metrics_open_on_loop, n);
    if (result == 0)
        return 0;
    return node_cannot_listen_at(result, &n->conf.http, "for HTTP (metrics)", "--http", p);
}
