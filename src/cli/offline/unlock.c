#include "cli/offline/unlock.h"

#include "cli/access/recovery_key.h"
#include "cli/offline/offline.h"
#include "host/kek_source.h"
#include "node/config/conf.h"
#include "rescue/copy.h"
#include "rescue/escrow.h"
#include "rescue/scan.h"

static bool is_encrypted_disk(struct loop *loop, const char *path, struct store_format *out)
{
    struct loop_file *file;

    if (loop_file_open(loop, path, LOOP_FILE_DIRECT, &file) < 0)
        return false;
    const int result = store_probe(file, out);
    loop_file_close(file);
    return result == 0 && key_slots_are_used(&out->slots);
}

static void ignore_finding(void *arg, const struct inspect_finding *f)
{
    (void)arg, (void)f;
}

/* Adds the master keys in a disk's copy of the cluster's state, if it can be read. */
static void masters_from_copy(struct loop *loop, const char *path, const struct disk_key *disk_key,
                              const struct rescue_key *key, struct master_keyring *ring)
{
    const struct inspect_config config = {
        .loop = loop, .path = path, .key = disk_key, .skips_tree = true, .found = ignore_finding};
    char error[INSPECT_ERROR_MAX];
    struct rescue_scan scan = {0};
    struct inspect_report report;
    struct copy_secrets secrets;
    const struct map *map;
    struct inspect *in;

    if (inspect_open(&config, &in, error) < 0)
        return;
    if (inspect_check(in, &report, error) == 0 && report.has_state)
        rescue_scan_add_disk(&scan, in, &report, path);
    if (scan.count > 0 && rescue_copy_open(key, box_slice(scan.disks[0].head),
                                           box_slice(scan.disks[0].base), &secrets, &map) == 0) {
        master_keyring_update(ring, map, &secrets.keys, DISK_MASTER_SETTING);
        map_free(map);
    }
    explicit_bzero(&secrets, sizeof(secrets));
    rescue_scan_free(&scan);
    inspect_close(in);
}

/* Another disk has the same master key in its escrow, or a later one. Then its copy of the state has both. */
static void master_from_other_disk(struct loop *loop, const char *path,
                                   const struct rescue_key *key, const struct store_format *disk,
                                   struct master_key *out)
{
    struct master_keyring ring = {NULL};
    struct kek_source source = {.others = &ring};
    struct store_format other;
    struct disk_key disk_key;
    struct problem ignored;

    if (!is_encrypted_disk(loop, path, &other) ||
        memcmp(other.cluster, disk->cluster, sizeof(other.cluster)) != 0 ||
        !kek_is_master(other.slots.kek_name) || !escrow_open(&other.slots, key, &source.master))
        return;
    if (!kek_master_opens(&source.master, &disk->slots) &&
        kek_source_unlock(&source, path, &other.slots, &disk_key, &ignored) == 0)
        masters_from_copy(loop, path, &disk_key, key, &ring);
    *out = *kek_source_master_of(&source, &disk->slots);
    master_keyring_free(&ring);
    explicit_bzero(&source, sizeof(source));
    explicit_bzero(&disk_key, sizeof(disk_key));
}

/* Any of the command's disks will do: this one may have been absent when the recovery key was set. */
static int master_from_escrow(const struct cli *c, struct loop *loop,
                              const struct store_format *disk, struct master_key *out,
                              struct problem *p)
{
    struct rescue_key key;

    if (cli_read_recovery_key(cli_value(c, "--key"), &key, p) < 0)
        return -1;
    escrow_open(&disk->slots, &key, out);
    for (int i = 0; i < c->args_count && !kek_master_opens(out, &disk->slots); i++)
        master_from_other_disk(loop, c->args[i], &key, disk, out);
    explicit_bzero(&key, sizeof(key));
    if (out->is_known)
        return 0;
    problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_key",
                "this recovery key opens none of the encrypted disks");
    problem_action(p, "use the recovery key that the cluster had when they were last in service");
    return -1;
}

static int master_from_state(const char *dir, const char *path, const uint8_t cluster[16],
                             struct master_key *out, struct master_keyring *ring, struct problem *p)
{
    struct problem cause = {.message = "the node directory belongs to another cluster"};
    const struct map *map;
    struct identity id;
    struct keys keys;

    if (nodedir_read_identity(dir, &id, &cause) < 0 ||
        memcmp(id.cluster, cluster, sizeof(id.cluster)) != 0 ||
        nodedir_read_keys(dir, &id, &keys, &cause) < 0 || offline_map(dir, &map, &cause) < 0) {
        problem_set(p, PROBLEM_FAILED, "disk_key_missing",
                    "%.200s is encrypted with its cluster's key", path);
        problem_why(p, "%s", cause.message);
        problem_action(p, "pass a node directory with --dir, or the recovery key with --key");
        return -1;
    }
    master_key_get(map, &keys, DISK_MASTER_SETTING, out);
    master_keyring_update(ring, map, &keys, DISK_MASTER_SETTING);
    map_free(map);
    return 0;
}

int offline_unlock(const struct cli *c, struct loop *loop, const char *path, struct disk_key *out,
                   struct problem *p)
{
    const char *dir = cli_value(c, "--key-dir"), *command = cli_value(c, "--key-command");
    const struct node_options options = {.target = {.dir = c->target.dir}};
    struct store_format disk;
    struct node_conf conf;
    struct master_keyring ring = {NULL};
    struct kek_source source = {.others = &ring,
                                .dir = dir != NULL ? dir : conf.key_dir,
                                .command = command != NULL ? command : conf.key_command};

    memset(out, 0, sizeof(*out));
    if (!is_encrypted_disk(loop, path, &disk))
        return 0;
    const bool needs_master = kek_is_master(disk.slots.kek_name);
    int result = needs_master && cli_value(c, "--key") != NULL
                     ? master_from_escrow(c, loop, &disk, &source.master, p)
                     : node_conf_read(&options, &conf, p);
    if (result == 0 && needs_master && !source.master.is_known)
        result = master_from_state(conf.dir, path, disk.cluster, &source.master, &ring, p);
    if (result == 0)
        result = kek_source_unlock(&source, path, &disk.slots, out, p);
    if (result < 0 && p->kind == PROBLEM_FAILED)
        p->kind = PROBLEM_USAGE; /* exit code 1 would say that the disk is damaged */
    master_keyring_free(&ring);
    explicit_bzero(&source, sizeof(source));
    return result;
}
