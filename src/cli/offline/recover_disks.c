#include "cli/offline/recover_disks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/api/access/host.h"
#include "base/plural.h"
#include "cli/access/host.h"
#include "cli/access/recovery_key.h"
#include "cli/offline/store_cmd.h"
#include "host/audit_spool.h"
#include "io/whole_file.h"
#include "osd/keep.h"
#include "rescue/found.h"
#include "transfer/partial_file.h"

/* ---- The arguments: disks of this host, and scan files of others ---- */

static bool is_scan_file(const char *path, size_t *len)
{
    char start[sizeof(SCAN_MAGIC) - 1];
    struct stat st;
    FILE *file = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? fopen(path, "re") : NULL;

    if (file == NULL)
        return false;
    const bool matches =
        fread(start, sizeof(start), 1, file) == 1 && memcmp(start, SCAN_MAGIC, sizeof(start)) == 0;
    fclose(file);
    *len = st.st_size < SCAN_FILE_MAX ? (size_t)st.st_size : SCAN_FILE_MAX;
    return matches;
}

static int read_scan_file(struct rescue_scan *scan, const char *path, size_t len_max,
                          struct problem *p)
{
    char *bytes;
    size_t len;
    int result = whole_file_read(path, len_max, &bytes, &len);

    if (result == 0)
        result = rescue_scan_decode(scan, (struct slice){bytes, len});
    free(bytes);
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_USAGE, "bad_scan", "cannot read the scan file %.200s", path);
    problem_why(p, "%s",
                result == -EBADMSG   ? "it is damaged or incomplete"
                : result == -ENOTSUP ? "a newer version wrote it"
                                     : strerror(-result));
    problem_action(p, "write it again with this version's skerry store scan, and copy it here");
    return -1;
}

static int read_disk(struct rescue_scan *scan, struct cli *c, const char *path, struct problem *p)
{
    struct store_cmd sc;
    int result = store_cmd_open(&sc, c, path, p);

    if (result == 0 && (!sc.report.has_state || sc.report.verdict == INSPECT_DAMAGED)) {
        result = problem_set(p, PROBLEM_FAILED, "damaged", "%.200s is too damaged to serve", path);
        problem_action(p, "see what is wrong with skerry store check, or leave it out");
    }
    if (result == 0)
        rescue_scan_add_disk(scan, sc.in, &sc.report, path);
    store_cmd_close(&sc);
    return result;
}

static int read_arguments(struct rescue_scan *scan, struct cli *c, struct problem *p)
{
    for (int i = 0; i < c->args_count; i++) {
        size_t len;
        if ((is_scan_file(c->args[i], &len) ? read_scan_file(scan, c->args[i], len, p)
                                            : read_disk(scan, c, c->args[i], p)) < 0)
            return -1;
    }
    return 0;
}

/* ---- store scan ---- */

static int write_scan_file(const struct rescue_scan *scan, int file, const char *path,
                           struct problem *p)
{
    struct pack bytes;

    pack_init_growing(&bytes);
    rescue_scan_encode(scan, &bytes);
    int error = bytes.len > SCAN_FILE_MAX || scan->count > SCAN_DISKS_MAX ? EFBIG : 0;
    for (size_t done = 0; done < bytes.len && error == 0;) {
        const ssize_t n = write(file, bytes.base + done, bytes.len - done);
        error = n < 0 ? errno : 0;
        done += (size_t)n;
    }
    pack_deinit(&bytes);
    if (error == 0 && fsync(file) < 0)
        error = errno;
    if (error == 0)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to %.200s: %s", path,
                       strerror(error));
}

static void print_scan(const struct cli *c, const struct rescue_scan *scan, const char *path)
{
    static const struct cli_column columns[] = {{"OSD", "osd", CLI_NUMBER},
                                                {"CLUSTER", "cluster", CLI_TEXT},
                                                {"STATE REVISION", "revision", CLI_NUMBER}};
    json_t *rows = json_array();
    char cluster[UUID_TEXT];

    for (uint32_t i = 0; i < scan->count; i++) {
        const struct scan_disk *d = &scan->disks[i];
        const json_int_t revision = (json_int_t)keep_stamp_revision(d->stamp);
        uuid_encode(d->cluster, cluster);
        json_array_append_new(
            rows, json_pack("{s:I, s:s, s:o}", "osd", (json_int_t)d->osd, "cluster", cluster,
                            "revision", d->stamp != 0 ? json_integer(revision) : json_null()));
    }
    if (!cli_print_json(c, rows)) {
        cli_print_table(rows, columns, COUNT_OF(columns));
        printf("Copy %s to the host on which you run skerry recover.\n", path);
    }
    json_decref(rows);
}

int cli_store_scan(struct cli *c, struct problem *p)
{
    const char *path = cli_value(c, "--output");
    struct rescue_scan scan = {0};
    struct partial_file output;

    if (path == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "store scan needs --output FILE");
    const int file = partial_file_create(&output, path, p);
    if (file < 0)
        return -1;
    int result = read_arguments(&scan, c, p);
    if (result == 0)
        result = write_scan_file(&scan, file, path, p);
    close(file);
    if (result == 0)
        result = partial_file_finish(&output, p);
    if (result == 0)
        print_scan(c, &scan, path);
    partial_file_drop(&output);
    rescue_scan_free(&scan);
    return result;
}

/* ---- The report ---- */

static void on_kept(void *list, enum rebuild_kept how, const char *name)
{
    static const char *const kinds[] = {
        [REBUILD_IMAGE] = "image",         [REBUILD_VOLUME] = "volume",
        [REBUILD_SNAPSHOT] = "snapshot",   [REBUILD_GROWN] = "enlarged image",
        [REBUILD_WRITES] = "writes alone", [REBUILD_RELATIVE] = "may lack those writes"};

    json_array_append_new(list, json_pack("{s:s, s:s}", "kind", kinds[how], "name", name));
}

static json_t *report_disks(const struct rescue_plan *plan, const struct rescue_scan *scan)
{
    static const char *const states[] = {[PLAN_MISSING] = "missing",
                                         [PLAN_BLANK] = "no copy",
                                         [PLAN_AHEAD] = "newer copy is damaged",
                                         [PLAN_SOUND] = "found"};
    json_t *rows = json_array();

    for (uint32_t i = 0; i < plan->map->osds_count; i++) {
        const struct map_osd *osd = &plan->map->osds[i];
        const struct map_node *node = map_node(plan->map, osd->node);
        const enum plan_disk state = rescue_plan_disk_of(plan, osd);
        const bool is_unneeded = state == PLAN_SOUND && (osd->failed || plan->disks[i] == NULL);
        json_array_append_new(rows, json_pack("{s:I, s:s?, s:s}", "osd", (json_int_t)osd->id,
                                              "node", node != NULL ? node->name : NULL, "state",
                                              is_unneeded ? "not needed" : states[state]));
    }
    for (uint32_t i = 0; i < scan->count; i++) {
        if (!rescue_plan_uses(plan, &scan->disks[i]))
            json_array_append_new(rows, json_pack("{s:I, s:n, s:s}", "osd",
                                                  (json_int_t)scan->disks[i].osd, "node", "state",
                                                  "unknown or outdated; not used"));
    }
    return rows;
}

static json_t *report_make(const struct rescue_plan *plan, const struct rescue_scan *scan,
                           const struct founding *f)
{
    char cluster[UUID_TEXT], listen[LOOP_ADDR_STR];

    uuid_encode(plan->map->cluster, cluster);
    loop_addr_format(&f->id.listen, listen, sizeof(listen));
    return json_pack("{s:s, s:I, s:s, s:I, s:s, s:b, s:I, s:o, s:O, s:o}", "cluster", cluster,
                     "revision", (json_int_t)plan->map->revision, "name", f->id.name, "node",
                     (json_int_t)f->id.node, "listen", listen, "exact", plan->is_exact,
                     "pgs_without_disks", (json_int_t)f->rebuild.pgs_short, "disks",
                     report_disks(plan, scan), "kept", f->rebuild.arg, "hosts",
                     admin_json_hosts(plan->map, false));
}

static void report_print(const json_t *report)
{
    static const struct cli_column disks[] = {
        {"OSD", "osd", CLI_NUMBER}, {"NODE", "node", CLI_TEXT}, {"STATE", "state", CLI_TEXT}};
    static const struct cli_column kept[] = {{"KEPT AS", "kind", CLI_TEXT},
                                             {"NAME", "name", CLI_TEXT}};
    const long pgs = (long)json_integer_value(json_object_get(report, "pgs_without_disks"));

    printf("The newest copy of the state of cluster %s has revision %lld.\n\n",
           cli_text_of(report, "cluster"),
           (long long)json_integer_value(json_object_get(report, "revision")));
    cli_print_table(json_object_get(report, "disks"), disks, COUNT_OF(disks));
    if (json_is_true(json_object_get(report, "exact")))
        printf("\nNo disk has acted on a newer state.\n");
    if (pgs > 0)
        printf("\n%ld %s cannot be served without the missing disks.\n",
               COUNTED(pgs, "placement group"));
    cli_print_recovered_hosts(json_object_get(report, "hosts"));
    if (json_array_size(json_object_get(report, "kept")) == 0)
        return;
    printf("\nThe disks have data that this state does not know:\n\n");
    cli_print_table(json_object_get(report, "kept"), kept, COUNT_OF(kept));
    printf("\nOnce the cluster runs, export, rename or delete these like any others. Such a "
           "snapshot\nhas later writes on top of the recovered data: clone it, and check the clone "
           "before you\nroll back to it. Never roll back to writes alone: they have zeros between "
           "them.\n");
}

static void print_next_steps(const json_t *report, const char *dir)
{
    char word[PROBLEM_WORD_MAX];

    printf("\nThis host is node %s again, and will listen on %s. Next:\n"
           "  start it                 skerry node --dir %s\n"
           "  for each other host      skerry token create\n"
           "  there, under its name    skerry join - --name NODE\n"
           "  start it, then           skerry disk add PATH   for each disk that it does not find\n"
           "  on each client host      skerry join - --refresh\n"
           "Data is served when the disks that were found are back. Never start the old nodes.\n",
           cli_text_of(report, "name"), cli_text_of(report, "listen"),
           shell_word(dir, word, sizeof(word)));
}

/* ---- recover ---- */

static int check_consent(const struct cli *c, const struct rescue_plan *plan, struct problem *p)
{
    if (!plan->is_exact && cli_value(c, "--accept-loss") == NULL) {
        problem_set(p, PROBLEM_SAFETY, "may_be_outdated",
                    "the cluster may have had a newer state than this copy");
        problem_why(p, "disks are missing or lack a readable copy. What only they knew is undone: "
                       "writes may be lost, and what was deleted may return with other data. If a "
                       "node still runs, there would be two clusters");
        problem_action(p, "stop all nodes, and add new scans of the other hosts (skerry store "
                          "scan). If those disks are lost, use --accept-loss");
        return -1;
    }
    if (cli_value(c, "--yes") != NULL)
        return 0;
    problem_set(p, PROBLEM_SAFETY, "needs_yes", "this would rebuild the cluster from that copy");
    problem_why(p, "if a majority of the old nodes can start again, none of this is needed");
    problem_action(p, "repeat the command with --yes, on this host only");
    return -1;
}

static int recover(struct cli *c, const struct rescue_plan *plan, const struct rescue_scan *scan,
                   struct problem *p)
{
    struct founding f = {.rebuild = {.kept = on_kept, .arg = json_array()}};
    int result = founding_prepare(&f, plan, scan, cli_value(c, "--listen"), p);
    json_t *report = result == 0 ? report_make(plan, scan, &f) : NULL;

    if (result == 0 && !c->json)
        report_print(report);
    fflush(stdout);
    if (result == 0)
        result = check_consent(c, plan, p);
    if (result == 0)
        result = founding_write(&f, plan, cli_dir(c), p);
    if (result == 0 && !cli_print_json(c, report))
        print_next_steps(report, cli_dir(c));
    json_decref(report);
    json_decref(f.rebuild.arg);
    free(f.state);
    explicit_bzero(&f, sizeof(f));
    return result;
}

int cli_recover_from_disks(struct cli *c, struct problem *p)
{
    const char *key_file = cli_value(c, "--key");
    struct rescue_key key;
    struct rescue_scan scan = {0};
    struct rescue_plan plan = {0};

    if (key_file == NULL || c->args_count == 0) {
        problem_set(p, PROBLEM_USAGE, "usage", "a recovery from disks needs --key and the disks");
        problem_action(p, "skerry recover --key FILE DISK... [SCAN...]");
        return -1;
    }
    int result = cli_read_recovery_key(key_file, &key, p);
    if (result == 0)
        result = read_arguments(&scan, c, p);
    if (result == 0)
        result = rescue_plan_make(&plan, &scan, &key, p);
    explicit_bzero(&key, sizeof(key));
    if (result == 0)
        result = recover(c, &plan, &scan, p);
    if (result == 0)
        audit_spool_add(cli_dir(c), AUDIT_CHANGE, "recover --key", "");
    rescue_plan_free(&plan);
    rescue_scan_free(&scan);
    return result;
}
