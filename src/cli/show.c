/* The commands that ask a node and print what it says. */

#include "cli/cli.h"
#include "cli/endpoints.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cluster/encryption.h"
#include "cli/nodes.h"
#include "cli/request.h"
#include "host/log_device.h"
#include "host/path.h"
#include "io/loop.h"
#include "base/plural.h"

enum {
    NFS_PORT = 2049,
};

int cli_show_list(struct cli *c, const char *path, const struct cli_column *columns,
                  int columns_count, bool (*fits)(const json_t *row, const char *arg),
                  const char *arg, struct problem *p)
{
    json_t *all, *row, *shown;
    size_t i;

    if (cli_api(c, "GET", path, NULL, &all, p) < 0)
        return -1;
    shown = json_array();
    json_array_foreach(all, i, row)
    {
        if (fits == NULL || fits(row, arg))
            json_array_append(shown, row);
    }
    if (!cli_print_json(c, shown)) {
        cli_endpoint_hide_unusable(c, shown);
        cli_print_table(shown, columns, columns_count);
    }
    json_decref(shown);
    json_decref(all);
    return 0;
}

static int show_table(struct cli *c, const char *path, const struct cli_column *columns,
                      int columns_count, struct problem *p)
{
    return cli_show_list(c, path, columns, columns_count, NULL, NULL, p);
}

/* ---- The state ---- */

int cli_meta_dump(struct cli *c, struct problem *p)
{
    json_t *reply;
    if (cli_api(c, "GET", "meta", NULL, &reply, p) < 0)
        return -1;
    json_dumpf(reply, stdout, JSON_INDENT(2));
    printf("\n");
    json_decref(reply);
    return 0;
}

/* ---- Nodes, OSDs and disks ---- */

int cli_node_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"NODE", "name", CLI_TEXT},       {"UP", "up", CLI_YESNO},
        {"ADDRESS", "address", CLI_TEXT}, {"LOCATION", "location", CLI_TEXT},
        {"VERSION", "version", CLI_TEXT}, {"VOTER", "voter", CLI_YESNO},
        {"LEADER", "leader", CLI_YESNO},  {"STARTS", "incarnation", CLI_NUMBER},
        {"STATE", "state", CLI_TEXT},     {"DRAINED", "leaving", CLI_YESNO},
    };
    return show_table(c, "nodes", columns, COUNT_OF(columns), p);
}

int cli_disk_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"DISK", "path", CLI_TEXT},  {"SIZE", "size_bytes", CLI_SIZE}, {"MODEL", "model", CLI_TEXT},
        {"FREE", "free", CLI_YESNO}, {"WHY NOT", "why", CLI_TEXT},
    };
    return show_table(c, "disks", columns, COUNT_OF(columns), p);
}

/* Without a pool more hosts need a disk. */
static bool there_is_a_pool(const struct cli *c)
{
    struct problem ignored = {0};
    json_t *status;
    if (cli_api(c, "GET", "status", NULL, &status, &ignored) < 0)
        return false;
    bool pool = cli_number_of(status, "pgs", "total") > 0;
    json_decref(status);
    return pool;
}

bool cli_warn_if_drained(const struct cli *c, const json_t *osd)
{
    const char *node = cli_text_of(osd, "node");

    if (!cli_node_is(c, node, "leaving", true))
        return false;
    fflush(stdout);
    fprintf(stderr,
            "warning: node %s is drained, so %s gets no data until: skerry node drain %s --undo\n",
            node, cli_text_of(osd, "name"), node);
    return true;
}

int cli_add_disk(struct cli *c, const char *name, const char *key_name, json_t **reply,
                 struct problem *p)
{
    char path[PATH_MAX * 2], device_path[PATH_MAX], admin[512];
    const char *device = cli_value(c, "--log");
    const bool is_plain = cli_value(c, "--no-encrypt") != NULL;
    if (is_plain && cli_value(c, "--encrypt") != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "use either --encrypt or --no-encrypt");
    if (device != NULL && strcmp(device, "none") == 0)
        device = NULL;
    if (path_make_absolute(name, path, sizeof(path), p) < 0 ||
        (device != NULL && log_device_parse(device, device_path, sizeof(device_path), p) < 0) ||
        target_admin_path(&c->target, admin, sizeof(admin), p) < 0)
        return -1;

    json_t *body =
        json_pack("{s:s, s:s*}", "path", path, "log", device != NULL ? device_path : NULL);
    if (is_plain || key_name != NULL)
        json_object_set_new(body, "encrypt", json_boolean(!is_plain));
    if (!is_plain && key_name != NULL)
        json_object_set_new(body, "key_name", json_string(key_name));
    if (cli_add_flags(c, "POST disks", body, p) < 0) {
        json_decref(body);
        return -1;
    }
    return api_call(admin, "POST", "disks", body, 600, reply, p);
}

static void say_flush(const json_t *disk)
{
    enum { SLOW_US = 1000 };
    const long us = cli_number_of(disk, NULL, "flush_us");
    const bool has_log = json_is_string(json_object_get(disk, "log"));
    const bool is_apart = has_log && !store_logdev_is_self(cli_text_of(disk, "log"));

    if (has_log && !is_apart)
        printf(
            "Writes are acknowledged from a log in its first 128 MiB, and written back later.\n");
    else if (has_log)
        printf("Writes are acknowledged from its log device %s. Without that, the disk cannot be "
               "read.\n",
               cli_text_of(disk, "log"));
    if (us >= SLOW_US && is_apart)
        printf("A durable write takes %.1f ms on that log device, which is slow for one. An SSD "
               "with capacitors takes a tenth of a millisecond.\n",
               (double)us / 1000);
    else if (us >= SLOW_US && !has_log)
        printf("A durable write takes %.1f ms there, as on HDDs and on SSDs without capacitors.\n"
               "Concurrent writes share that time. To speed up single writes, give the disk a log "
               "device: a part of an SSD (`skerry help store set-log`), or of itself (`skerry help "
               "disk add`).\n",
               (double)us / 1000);
    else if (us > 0)
        printf("A durable write takes %ld us on %s.\n", us,
               is_apart ? "that log device" : "the disk itself");
}

static void warn_of_index_on_hdd(const json_t *disk)
{
    if (json_is_true(json_object_get(disk, "index_on_hdd")))
        printf("Warning: this HDD has no SSD for its index, so random I/O will be slow as it fills "
               "(skerry health explain INDEX_ON_HDD).\n");
}

int cli_disk_add(struct cli *c, struct problem *p)
{
    json_t *reply;
    if (cli_add_disk(c, c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        bool is_back = json_is_true(json_object_get(reply, "returned"));
        printf("%s is %s%s of node %s%s.\n", cli_text_of(reply, "path"), is_back ? "" : "now ",
               cli_text_of(reply, "name"), cli_text_of(reply, "node"),
               is_back ? " again, with its data" : "");
        cli_print_encryption(reply);
        say_flush(reply);
        warn_of_index_on_hdd(reply);
    }
    if (!c->json && !cli_warn_if_drained(c, reply)) {
        printf(
            "Next: %s\n",
            there_is_a_pool(c)
                ? "follow the rebalancing with skerry status, or run skerry image create NAME SIZE"
                : "add disks on the other nodes, then run skerry image create NAME SIZE");
    }
    json_decref(reply);
    return 0;
}

/* ---- Pools ---- */

static void print_conversion(const json_t *pool)
{
    if (cli_text_of(pool, "conversion")[0] == '\0')
        return;
    printf("\n");
    cli_print_line("conversion", 12, "%s", cli_text_of(pool, "conversion"));
}

/* Both pools of a conversion say the same. */
static bool is_first_to_tell(const json_t *pools, size_t at)
{
    const char *text = cli_text_of(json_array_get(pools, at), "conversion");
    size_t i = 0;

    while (strcmp(cli_text_of(json_array_get(pools, i), "conversion"), text) != 0)
        i++;
    return i == at;
}

int cli_pool_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"POOL", "name", CLI_TEXT},
        {"REPLICAS", "replicas", CLI_COPIES},
        {"MIN", "min_size", CLI_NUMBER},
        {"DOMAIN", "domain", CLI_TEXT},
        {"CLASS", "class", CLI_TEXT},
        {"SIZE", "size_bytes", CLI_SIZE},
        {"FREE", "free_bytes", CLI_SIZE},
        {"PGS", "pg_count", CLI_NUMBER},
        {"WHOLE", "pgs_whole", CLI_NUMBER},
        {"DEGRADED", "pgs_degraded", CLI_NUMBER},
        {"BLOCKED", "pgs_blocked", CLI_NUMBER},
        {"IMAGES", "images", CLI_NUMBER},
    };
    json_t *pools, *pool;
    size_t i;

    if (cli_api(c, "GET", "pools", NULL, &pools, p) < 0)
        return -1;
    if (!cli_print_json(c, pools)) {
        cli_print_table(pools, columns, COUNT_OF(columns));
        json_array_foreach(pools, i, pool)
        {
            if (is_first_to_tell(pools, i))
                print_conversion(pool);
        }
    }
    json_decref(pools);
    return 0;
}

int cli_pool_show(struct cli *c, struct problem *p)
{
    struct cli_column columns[] = {
        {"pool", "name", CLI_TEXT},
        {"replicas", "replicas", CLI_COPIES},
        {"min_size", "min_size", CLI_NUMBER},
        {"domain", "domain", CLI_TEXT},
        {"per domain", "per_domain", CLI_NUMBER},
        {"teams", "teams", CLI_TEXT},
        {"lead", "lead", CLI_TEXT},
        {"class", "class", CLI_TEXT},
        {"tags", "tags", CLI_TEXT},
        {"quota", "quota_bytes", CLI_SIZE},
        {"size", "size_bytes", CLI_SIZE},
        {"free", "free_bytes", CLI_SIZE},
        {"being freed", "freeing_bytes", CLI_SIZE},
        {"pgs", "pg_count", CLI_NUMBER},
        {"whole", "pgs_whole", CLI_NUMBER},
        {"degraded", "pgs_degraded", CLI_NUMBER},
        {"blocked", "pgs_blocked", CLI_NUMBER},
        {"object size", "object_size_bytes", CLI_SIZE},
        {"images", "images", CLI_NUMBER},
    };
    json_t *reply;
    if (cli_request(c, "GET pools/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        long replicas = cli_number_of(reply, NULL, "replicas"),
             min = cli_number_of(reply, NULL, "min_size");
        const bool is_coded = cli_number_of(reply, NULL, "data_shards") > 0;
        const char *domain = cli_text_of(reply, "domain");
        const char *where = strcmp(domain, "osd") == 0    ? "disks"
                            : strcmp(domain, "host") == 0 ? "hosts"
                                                          : "failure domains";
        if (is_coded)
            columns[1].title = "code";
        cli_print_object(reply, columns, COUNT_OF(columns));
        printf("\n");
        if (is_coded)
            cli_pool_say_code(reply);
        else if (replicas == 1)
            printf("Keeps 1 replica, with no redundancy.\n");
        else if (cli_number_of(reply, NULL, "per_domain") > 1)
            printf("Keeps %ld replicas on different hosts, at most %ld in a failure domain. Stays "
                   "writable with %ld of those hosts down.\n",
                   replicas, cli_number_of(reply, NULL, "per_domain"), replicas - min);
        else
            printf("Keeps %ld replicas on different %s. Stays writable with %ld of those %s down, "
                   "and blocks with %ld down.\n",
                   replicas, where, replicas - min, where, replicas - min + 1);
        print_conversion(reply);
        cli_print_warning(reply);
    }
    json_decref(reply);
    return 0;
}

/* ---- Images ---- */

int cli_image_fence(struct cli *c, struct problem *p)
{
    json_t *reply;
    if (cli_request(c, "POST images/{name}/fence", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!c->json)
        cli_print_warning(reply);
    if (!cli_print_json(c, reply))
        printf("Image %s is fenced: clients that had it open get errors, and none of their writes "
               "is in flight. Hosts that wrote to it are locked out: see skerry image show %s.\n",
               c->args[0], c->args[0]);
    json_decref(reply);
    return 0;
}

/* ---- Volumes ---- */

static void print_exports(const json_t *exports)
{
    static const struct cli_column columns[] = {
        {"VOLUME", "volume", CLI_TEXT},       {"NETWORK", "network", CLI_TEXT},
        {"SQUASH", "squash", CLI_TEXT},       {"READ-ONLY", "read_only", CLI_YESNO},
        {"ANY-PORT", "any_port", CLI_YESNO},  {"ANON-UID", "anon_uid", CLI_NUMBER},
        {"ANON-GID", "anon_gid", CLI_NUMBER}, {"SERVER-GROUPS", "server_groups", CLI_YESNO},
    };
    cli_print_table(exports, columns, COUNT_OF(columns));
}

static int get_volume(struct cli *c, json_t **reply, struct problem *p)
{
    return cli_request(c, "GET volumes/{name}", c->args[0], NULL, reply, p);
}

int cli_volume_show(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"volume", "name", CLI_TEXT},     {"id", "id", CLI_NUMBER},
        {"kind", "kind", CLI_TEXT},       {"pool", "pool", CLI_TEXT},
        {"owner", "owner", CLI_TEXT},     {"exports", "exports", CLI_NUMBER},
        {"files", "files", CLI_NUMBER},   {"used", "used_bytes", CLI_SIZE},
        {"size", "size_bytes", CLI_SIZE}, {"max files", "max_files", CLI_NUMBER},
        {"labels", "labels", CLI_TEXT},   {"root", "root", CLI_TEXT},
    };
    json_t *reply;
    if (get_volume(c, &reply, p) < 0)
        return -1;
    const json_t *exports = json_object_get(reply, "exports");
    const json_t *root = json_object_get(reply, "root");
    if (!cli_print_json(c, reply)) {
        if (json_is_object(root))
            json_object_set_new(
                reply, "root",
                json_sprintf("uid %ld, gid %ld, mode %s", cli_number_of(root, NULL, "uid"),
                             cli_number_of(root, NULL, "gid"), cli_text_of(root, "mode")));
        cli_print_object(reply, columns, COUNT_OF(columns));
        cli_print_snapshots(reply);
        if (json_array_size(exports) > 0) {
            printf("\n");
            print_exports(exports);
        }
    }
    json_decref(reply);
    return 0;
}

/* Step by step, so that the check ends when this command is interrupted. */
static int volume_check_run(struct cli *c, json_t **reply, struct problem *p)
{
    char path[600], admin[512];
    uint32_t id = 0;

    api_path(path, sizeof(path), "volumes", c->args[0]);
    strncat(path, "/check", sizeof(path) - strlen(path) - 1);
    if (target_admin_path(&c->target, admin, sizeof(admin), p) < 0)
        return -1;
    check(getrandom(&id, sizeof(id), 0) == sizeof(id));
    for (;;) {
        json_t *body = json_pack("{s:I}", "id", (json_int_t)id + 1);
        if (api_call(admin, "POST", path, body, 240, reply, p) < 0)
            return -1;
        if (!json_is_true(json_object_get(*reply, "running")))
            return 0;
        json_decref(*reply);
    }
}

int cli_volume_check(struct cli *c, struct problem *p)
{
    size_t index;
    json_t *reply, *line;
    if (volume_check_run(c, &reply, p) < 0)
        return -1;
    bool sound = json_is_true(json_object_get(reply, "sound"));
    c->exit_code = sound ? 0 : 1;
    if (!cli_print_json(c, reply)) {
        json_array_foreach(json_object_get(reply, "faults"), index, line)
            printf("%s\n", json_string_value(line));
        printf("Volume %s, %ld %s: %s\n", c->args[0],
               COUNTED(cli_number_of(reply, NULL, "files"), "file"),
               sound ? "all metadata is consistent." : "DAMAGED.");
        if (!sound)
            printf("Next: skerry volume salvage %s --dry-run\n", c->args[0]);
    }
    json_decref(reply);
    return 0;
}

/* ---- Exports ---- */

/* With the ports, as not every node has a portmapper. */
static void say_mount(const char *where, const char *address, const char *volume)
{
    const char *colon = strrchr(address, ':');

    printf("Next, on %s: mount -t nfs -o port=%s %.*s:/%s /mnt\n"
           "For NFSv3, add: -o vers=3,proto=tcp,mountport=%s\n",
           where, colon + 1, (int)(colon - address), address, volume, colon + 1);
}

/* A client's address is on loopback exactly if the one that it connects to is. */
static void say_how_to_mount(struct cli *c, const json_t *export)
{
    const char *network = cli_text_of(export, "network"), *own = cli_text_of(export, "nfs");
    const char *volume = cli_text_of(export, "volume");
    const bool is_local = strncmp(network, "127.", 4) == 0 || strcmp(network, "::1") == 0;
    struct cli_endpoint nfs = {.advice = "This node's NFS does not listen on loopback."};

    if (is_local)
        str_copy(nfs.address, sizeof(nfs.address), own);
    else
        cli_endpoint_find(c, LISTEN_NFS, own, &nfs);
    const bool can_mount = strchr(nfs.address, ':') != NULL;
    printf(can_mount ? "%s can now mount volume %s%s.\n"
                     : "%s is allowed to mount volume %s%s, but no node listens for it yet.\n",
           network, volume,
           json_is_true(json_object_get(export, "read_only")) ? ", read-only" : "");
    if (strcmp(cli_text_of(export, "squash"), "none") != 0 && cli_value(c, "--anon-uid") == NULL)
        printf("Note: a client's root is mapped to nobody: it cannot write to a new volume, and "
               "may not read all files. To allow that, repeat this command with --squash none.\n");
    if (can_mount)
        say_mount(is_local ? "the node itself" : "a client", nfs.address, volume);
    else
        printf("%s\n", nfs.advice);
}

int cli_export_add(struct cli *c, struct problem *p)
{
    json_t *reply, *body = json_pack("{s:s, s:s}", "volume", c->args[0], "network", c->args[1]);

    if (cli_value(c, "--read-write") != NULL) /* the opposite flags prevail */
        json_object_set_new(body, "read_only", json_false());
    if (cli_value(c, "--client-groups") != NULL)
        json_object_set_new(body, "server_groups", json_false());
    if (cli_request(c, "POST exports", NULL, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        say_how_to_mount(c, reply);
    json_decref(reply);
    return 0;
}

int cli_export_list(struct cli *c, struct problem *p)
{
    json_t *reply;
    if (c->args_count == 0 ? cli_api(c, "GET", "exports", NULL, &reply, p) < 0
                           : get_volume(c, &reply, p) < 0)
        return -1;
    const json_t *exports = c->args_count == 0 ? reply : json_object_get(reply, "exports");
    if (!cli_print_json(c, exports))
        print_exports(exports);
    json_decref(reply);
    return 0;
}

int cli_export_remove(struct cli *c, struct problem *p)
{
    char name[512];
    json_t *reply;
    snprintf(name, sizeof(name), "%.200s:%.200s", c->args[0], c->args[1]);
    if (cli_request(c, "DELETE exports/{name}", name, NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s can no longer mount volume %s.\n", cli_text_of(reply, "network"),
               cli_text_of(reply, "volume"));
    json_decref(reply);
    return 0;
}

/* ---- S3 ---- */

static void print_new_key(struct cli *c, const json_t *k)
{
    const char *url = cli_text_of(k, "s3"), *preset = cli_text_of(k, "preset");
    const bool is_limited =
        json_is_true(json_object_get(k, "read_only")) ||
        (preset[0] != '\0' && strcmp(preset, "none") != 0) ||
        strspn(cli_text_of(k, "buckets"), "*") < strlen(cli_text_of(k, "buckets"));
    char word[CLI_WORD_MAX];
    struct cli_endpoint s3;

    printf("Created a key for %s. Its secret is never shown again:\n\n", cli_text_of(k, "user"));
    printf("  export AWS_ACCESS_KEY_ID=%s\n", cli_text_of(k, "id"));
    printf("  export AWS_SECRET_ACCESS_KEY=%s\n\n", cli_text_of(k, "secret"));
    if (cli_text_of(k, "expires")[0] != '\0')
        printf("It expires at %s.\n", cli_text_of(k, "expires"));
    fflush(stdout); /* the secret does not wait for other nodes */
    cli_endpoint_find(c, LISTEN_S3, url, &s3);
    if (s3.address[0] != '\0' || !cli_endpoint_is_usable(c, url))
        url = s3.address;
    if (url[0] != '\0')
        printf("Next: aws --endpoint-url %s s3 %s\n", shell_word(url, word, sizeof(word)),
               is_limited ? "ls" : "mb s3://my-bucket");
    if (s3.address[0] == '\0')
        printf("%s\n", s3.advice);
}

int cli_s3_key_create(struct cli *c, struct problem *p)
{
    json_t *reply, *body = json_pack("{s:s}", "user", c->args[0]);

    if (cli_request(c, "POST s3-keys", NULL, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        print_new_key(c, reply);
    json_decref(reply);
    return 0;
}

int cli_s3_key_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"KEY", "id", CLI_TEXT},
        {"USER", "user", CLI_TEXT},
        {"MADE", "made", CLI_TEXT},
        {"BUCKETS", "buckets", CLI_TEXT},
        {"READ-ONLY", "read_only", CLI_YESNO},
        {"POLICY", "preset", CLI_TEXT},
        {"EXPIRES", "expires", CLI_TEXT},
    };
    return show_table(c, "s3-keys", columns, COUNT_OF(columns), p);
}

int cli_s3_key_delete(struct cli *c, struct problem *p)
{
    json_t *reply;
    if (cli_request(c, "DELETE s3-keys/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Deleted key %s.\n", c->args[0]);
    json_decref(reply);
    return 0;
}

int cli_bucket_create(struct cli *c, struct problem *p)
{
    json_t *reply, *body = json_pack("{s:s}", "name", c->args[0]);

    if (cli_request(c, "POST buckets", NULL, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Created bucket %s for user %s.\n", cli_text_of(reply, "name"),
               cli_text_of(reply, "user"));
    json_decref(reply);
    return 0;
}

int cli_bucket_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"BUCKET", "name", CLI_TEXT},       {"USER", "user", CLI_TEXT},
        {"OBJECTS", "objects", CLI_NUMBER}, {"USED", "used_bytes", CLI_SIZE},
        {"MADE", "made", CLI_TEXT},
    };
    return show_table(c, "buckets", columns, COUNT_OF(columns), p);
}
