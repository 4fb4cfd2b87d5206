/*
 * Creates and opens a repository, by writing or checking its *marker*: the file that holds its
 * format, its ID and the ID of the cluster that may write to it (docs/reference/backup-format.md).
 * Every file's key derives from that ID, so runs keep a copy of the marker, and repair each of the
 * two from the other.
 */

#include "backup/repo/internal.h"

#include <stdlib.h>

#include "backup/repo/page.h"
#include "base/check.h"
#include "base/crc32c.h"
#include "base/pool.h"
#include "base/text.h"

enum {
    MARKER_FORMAT = 8,
    MARKER_ID = 12,
    MARKER_OWNER = MARKER_ID + BACKUP_ID_SIZE,
    MARKER_MAC = MARKER_OWNER + BACKUP_OWNER_SIZE,
    MARKER_CRC = MARKER_MAC + MAC_SIZE,
    MARKER_MAX = 4096, /* in any format */
};

static_assert(MARKER_SIZE == MARKER_CRC + 4, "the format");

static const char magic[MARKER_FORMAT] = {'S', 'K', 'R', 'Y', 'R', 'E', 'P', 'O'};

struct opening {
    struct backup_repo *repo;
    const struct backup_key *key;
};

static int repo_new(const struct backup_repo_config *config, struct backup_repo **out,
                    struct problem *p)
{
    struct backup_repo *r = *out = mem_zalloc(sizeof(*r));

    r->pack_size = config->pack_size != 0 ? config->pack_size : PACK_SIZE;
    r->page_entries = config->page_entries != 0 ? config->page_entries : PAGE_ENTRIES;
    r->doubt_ms = config->doubt_ms;
    check(r->pack_size <= PACK_SIZE && r->page_entries >= 8 && r->page_entries <= PAGE_ENTRIES);
    return storage_init(&r->storage, config, p);
}

void backup_repo_close(struct backup_repo *r)
{
    if (r == NULL)
        return;
    storage_deinit(&r->storage);
    codec_deinit(&r->codec);
    backup_points_deinit(&r->expected);
    for (size_t i = 0; i < WINDOWS; i++)
        free(r->windows[i].bytes);
    free(r);
}

static int give_up(struct backup_repo **r)
{
    backup_repo_close(*r);
    *r = NULL;
    return -1;
}

/* ---- Opening ---- */

/* The checksum tells damage from a wrong key, and from a newer format. */
static int judge_marker(void *arg, const struct backup_range *range, struct problem *p)
{
    const struct opening *o = arg;
    const struct storage *s = &o->repo->storage;
    const uint8_t *marker = range->buf;
    const size_t len = range->received;
    uint8_t mac[MAC_SIZE];

    if (len < MARKER_ID + 4 || memcmp(marker, magic, sizeof(magic)) != 0 ||
        get_u32(marker + len - 4) != crc32c(0, marker, len - 4))
        return storage_damaged(s, range->name, "its checksum does not match", p);
    const uint32_t format = get_u32(marker + MARKER_FORMAT);
    if (format > REPO_FORMAT)
        return backup_fail(
            p, BACKUP_NEWER_FORMAT,
            "the repository at %.200s has format %u, and this release reads up to %d",
            s->target->url, format, REPO_FORMAT);
    if (format != REPO_FORMAT || len != MARKER_SIZE || marker[MARKER_MAC - 1] != '\0')
        return storage_damaged(s, range->name, "it is not valid", p);
    codec_derive(o->key, "marker", (struct slice){marker, MARKER_MAC}, mac);
    if (gnutls_memcmp(mac, marker + MARKER_MAC, MAC_SIZE) != 0)
        return backup_fail(p, BACKUP_WRONG_KEY, "the key is not that of the repository at %.200s",
                           s->target->url);
    return 0;
}

static int load_marker(struct backup_repo *r, const char *name, const struct backup_key *key,
                       uint8_t out[MARKER_SIZE], struct problem *p)
{
    uint8_t marker[MARKER_MAX];
    struct backup_range range = {.name = name, .len = sizeof(marker), .buf = marker};

    if (storage_get_judged(&r->storage, &range, judge_marker, &(struct opening){r, key}, p) < 0)
        return -1;
    memcpy(out, marker, MARKER_SIZE);
    return 0;
}

static int read_marker(struct backup_repo *r, const struct backup_key *key, struct problem *p)
{
    struct problem of_copy;
    int result = load_marker(r, MARKER_NAME, key, r->marker, p);

    r->lacks_marker = result < 0 && backup_error_is_loss(p);
    if (r->lacks_marker) {
        result = load_marker(r, MARKER_COPY_NAME, key, r->marker, &of_copy);
        if (result < 0 && !backup_error_is_loss(&of_copy))
            *p = of_copy;
    }
    if (result == 0) {
        memcpy(r->owner, r->marker + MARKER_OWNER, BACKUP_OWNER_SIZE);
        codec_init(&r->codec, key, r->marker + MARKER_ID);
        return 0;
    }
    if (backup_error_is(p, BACKUP_DAMAGED))
        problem_action(p, "replace it with a copy: the file never changes");
    if (backup_error_is(p, BACKUP_MISSING)) {
        backup_fail(p, BACKUP_NO_REPOSITORY, "there is no backup repository at %.200s",
                    r->storage.target->url);
        problem_why(p, "it has no file " MARKER_NAME);
        problem_action(p, "check the URL, and that a directory is mounted; to start a new "
                          "repository with an existing key, add --create");
    }
    return -1;
}

int backup_repo_open(const struct backup_repo_config *config, struct backup_repo **out,
                     struct problem *p)
{
    return repo_new(config, out, p) < 0 || read_marker(*out, &config->key, p) < 0 ? give_up(out)
                                                                                  : 0;
}

/* ---- Repairing ---- */

int repo_check_marker_copy(struct backup_repo *r, struct problem *p)
{
    uint8_t copy[MARKER_SIZE];
    const int result = load_marker(r, MARKER_COPY_NAME, &r->codec.key, copy, p);

    if (result < 0 && !backup_error_is_loss(p))
        return -1;
    r->lacks_marker_copy = result < 0 || memcmp(copy, r->marker, MARKER_SIZE) != 0;
    return 0;
}

/* An append-only key may not overwrite a damaged file. The other file then has to do. */
static int rewrite(struct backup_repo *r, const char *name, bool *is_lacking, struct problem *p)
{
    if (!*is_lacking)
        return 0;
    *is_lacking = storage_put(&r->storage, name, (struct slice){r->marker, MARKER_SIZE}, 0, p) < 0;
    return *is_lacking && !backup_error_is(p, BACKUP_REFUSED) ? -1 : 0;
}

int repo_repair_markers(struct backup_repo *r, struct problem *p)
{
    return rewrite(r, MARKER_NAME, &r->lacks_marker, p) < 0
               ? -1
               : rewrite(r, MARKER_COPY_NAME, &r->lacks_marker_copy, p);
}

/* ---- Creating ---- */

static int refuse_file(void *arg, const struct backup_listed *object, struct problem *p)
{
    const struct backup_target *t = arg;

    if (strchr(object->name, '/') == NULL && strcmp(object->name, MARKER_NAME) != 0)
        return 0;
    problem_set(p, PROBLEM_EXISTS, "exists", "%.200s already holds a backup repository", t->url);
    problem_why(p, "it has %s", object->name);
    problem_action(
        p, "open it with --key FILE alone, or choose an empty directory or prefix for new backups");
    return -1;
}

static int prepare(struct backup_target *t, void *arg, struct problem *p)
{
    static const char *const prefixes[] = {MARKER_NAME, RUNS_FOLDER, PACKS_FOLDER};

    (void)arg;
    if (backup_target_prepare(t, p) < 0)
        return -1;
    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        if (backup_target_list(t, &(struct backup_listing){prefixes[i], NULL, refuse_file, t}, p) <
            0)
            return -1;
    }
    return 0;
}

int backup_repo_create(const struct backup_repo_config *config, const char *owner,
                       struct backup_repo **out, struct problem *p)
{
    uint8_t marker[MARKER_SIZE] = {0};

    memcpy(marker, magic, sizeof(magic));
    put_u32(marker + MARKER_FORMAT, REPO_FORMAT);
    check(gnutls_rnd(GNUTLS_RND_RANDOM, marker + MARKER_ID, BACKUP_ID_SIZE) == 0);
    check(str_copy((char *)marker + MARKER_OWNER, BACKUP_OWNER_SIZE, owner));
    codec_derive(&config->key, "marker", (struct slice){marker, MARKER_MAC}, marker + MARKER_MAC);
    put_u32(marker + MARKER_CRC, crc32c(0, marker, MARKER_CRC));
    if (repo_new(config, out, p) < 0 || storage_do(&(*out)->storage, prepare, NULL, p) < 0 ||
        storage_put(&(*out)->storage, MARKER_NAME, (struct slice){marker, MARKER_SIZE}, 0, p) < 0 ||
        read_marker(*out, &config->key, p) < 0)
        return give_up(out);
    return 0;
}

const char *backup_repo_owner(const struct backup_repo *r)
{
    return r->owner;
}

const uint8_t *backup_repo_id(const struct backup_repo *r)
{
    return r->codec.id;
}
