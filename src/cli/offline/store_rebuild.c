#include "cli/offline/store_rebuild.h"

#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/offline/unlock.h"
#include "host/log_device.h"
#include "host/setup.h"

/* The store's memory budget during a rebuild. A large disk needs its fixed costs besides. */
enum { REBUILD_MEMORY = 256 << 20 };

static int rebuild_refuse(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "index_not_rebuilt", "cannot rebuild the index of %.200s", path);
    problem_why(p, "%s", why);
    return -1;
}

static void rebuild_on_opened(struct store_open *o)
{
    loop_stop(o->config.loop);
}

/* The start reports its own failure, and everything is durable after it. */
static void rebuild_on_failed(void *arg, int error, const char *what)
{
    (void)arg, (void)error, (void)what;
}

/* There is no map, so objects that the catalog cannot place stay in the log. */
static enum store_root_kind rebuild_root_kind(void *arg, uint64_t image)
{
    (void)arg, (void)image;
    return STORE_ROOT_UNKNOWN;
}

int store_rebuild_run(struct store_rebuild *r, struct problem *p)
{
    struct store_open o = {
        .config = {.path = r->path,
                   .osd = r->format->osd,
                   .key = r->format->key,
                   .failed = rebuild_on_failed,
                   .root_kind = rebuild_root_kind,
                   .memory = REBUILD_MEMORY,
                   .discard = STORE_DISCARD_OFF,
                   .moves_pages = true,
                   .avoids_logdev_pages = r->empties_logdev},
        .done = rebuild_on_opened,
    };

    /* A start raises the disk's format, which must wait until its node has checked the cluster. */
    if (r->format->is_legacy) {
        rebuild_refuse(r->path, "it still has the format of an earlier release", p);
        problem_action(p, "start its node once, or use the release that last ran it");
        return -1;
    }
    const int result = loop_create(&o.config.loop, LOOP_AUTO, 1);
    if (result < 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    memcpy(o.config.cluster, r->format->cluster, sizeof(o.config.cluster));
    store_open_start(&o);
    loop_run(o.config.loop);
    if (o.result == 0)
        store_status(o.store, &r->status);
    r->status.logdev = NULL;
    r->boot = o.incarnation;
    loop_halt(o.config.loop);
    if (o.result == 0)
        store_close(o.store);
    loop_destroy(o.config.loop);
    if (r->status.bad_pages_total > 0)
        fprintf(
            stderr,
            "warning: unreadable pages were dropped from the index of %s (%llu). Their objects "
            "are lost on this disk: start its node, which repairs them if other disks have them.\n",
            r->path, (unsigned long long)r->status.bad_pages_total);
    if (o.result == 0)
        return 0;
    rebuild_refuse(r->path, o.error, p);
    problem_action(p, "find out what is wrong: skerry store check %.200s", r->path);
    return -1;
}

static int rebuild_probe(struct loop *loop, const char *path, struct store_format *out,
                         struct problem *p)
{
    struct loop_file *disk = NULL;
    int result = loop_file_open(loop, path, LOOP_FILE_WRITE | LOOP_FILE_LOCK, &disk);

    if (result == -EWOULDBLOCK || result == -EBUSY)
        return rebuild_refuse(path, "it is in use: stop the node that serves it", p);
    if (result < 0)
        return rebuild_refuse(path, strerror(-result), p);
    if (store_probe(disk, out) < 0)
        result = rebuild_refuse(path, "it holds no Skerry store that this version reads", p);
    else
        result = device_must_be_the_store(disk, path, out, p);
    loop_file_close(disk);
    return result;
}

static void rebuild_print(struct cli *c, const struct store_status *st)
{
    char index[32], on_log[32], unused[32];
    json_t *said = json_pack(
        "{s:o, s:I, s:I, s:I, s:I}", "path", problem_text(c->args[0]), "index_bytes",
        (json_int_t)st->page_bytes, "index_bytes_on_log", (json_int_t)st->logdev_page_bytes,
        "free_bytes", (json_int_t)st->free_bytes, "lost_pages", (json_int_t)st->bad_pages_total);

    size_to_str(st->page_bytes, index, sizeof(index));
    size_to_str(st->logdev_page_bytes, on_log, sizeof(on_log));
    size_to_str(st->free_bytes, unused, sizeof(unused));
    if (!cli_print_json(c, said)) {
        printf("Rebuilt the index of %s: %s", c->args[0], index);
        if (st->logdev_zone_bytes > 0)
            printf(", with %s on its log device", on_log);
        printf(". The disk has %s free.\n", unused);
    }
    json_decref(said);
}

int cli_store_rebuild(struct cli *c, struct problem *p)
{
    struct store_format format;
    struct disk_key key;
    struct store_rebuild r = {.path = c->args[0], .format = &format};
    struct loop *loop = NULL;
    int result = loop_create(&loop, LOOP_AUTO, 1);

    if (result < 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    result = rebuild_probe(loop, r.path, &format, p);
    if (result == 0)
        result = offline_unlock(c, loop, r.path, &key, p);
    format.key = &key;
    loop_destroy(loop);
    if (result < 0 || store_rebuild_run(&r, p) < 0)
        return -1;
    rebuild_print(c, &r.status);
    return 0;
}
