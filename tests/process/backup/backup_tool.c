/*
 * Backs up a file to a repository, without a cluster. It prints one JSON object: counts, or an error.
 *
 *     backup_tool URL KEY_FILE create | run NUMBER NAME FILE | verify | poll AFTER
 *
 * `create` writes the key file if there is none. A run's time is NUMBER hours after 2030 began. The
 * environment may set ENDPOINT, CREDENTIALS, CA_PEM, ATTEMPTS, TIMEOUT_S, LOCK_S, KEEP and PACK_SIZE.
 */

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/repo/verify.h"
#include "backup/repo/writer.h"
#include "base/check.h"

static const int64_t year_2030_ms = 1893456000000;

static uint32_t setting(const char *name)
{
    const char *text = getenv(name);

    return text != NULL ? (uint32_t)strtoul(text, NULL, 10) : 0;
}

static void say(json_t *result, const char *name, uint64_t value)
{
    json_object_set_new(result, name, json_integer((json_int_t)value));
}

static int write_file(struct backup_run *run, const char *name, const char *path, struct problem *p)
{
    static uint8_t data[BACKUP_CHUNK];
    FILE *file = fopen(path, "re");
    struct backup_writer *w;
    size_t len;

    check(file != NULL && fseek(file, 0, SEEK_END) == 0);
    const struct backup_writer_config config = {
        .name = name,
        .description = {.is_image = true, .size = (uint64_t)ftell(file)},
        .on_draft = true};
    rewind(file);
    int result = backup_writer_open(run, &config, &w, p);
    for (uint64_t key = 0; result == 0 && (len = fread(data, 1, sizeof(data), file)) > 0; key++)
        result = backup_writer_put(w, key, data, len, p);
    if (result == 0)
        result = backup_writer_finish(w, p);
    backup_writer_close(w);
    fclose(file);
    return result;
}

static int commit(struct backup_run *run, const char *name, uint64_t number, struct problem *p)
{
    const struct backup_points *list = backup_run_retained(run);
    const struct backup_commit point = {.time_ms = year_2030_ms + (int64_t)number * 3600000 + 500};

    backup_run_take(run, name);
    while (setting("KEEP") != 0 && list->count >= setting("KEEP"))
        backup_run_forget(run, list->points[0].run);
    return backup_run_commit(run, &point, p) < 0 ? -1 : backup_run_prune(run, p);
}

static int run_once(struct backup_repo *r, char **args, json_t *result, struct problem *p)
{
    const struct backup_run_config config = {strtoull(args[0], NULL, 10), "test",
                                             .lock_s = setting("LOCK_S")};
    struct backup_run *run;

    if (backup_run_begin(r, &config, &run, p) < 0)
        return -1;
    const int outcome =
        write_file(run, args[1], args[2], p) < 0 ? -1 : commit(run, args[1], config.number, p);
    const struct backup_run_stats stats = backup_run_stats(run);
    say(result, "chunks_stored", stats.chunks_stored);
    say(result, "packs_removed", stats.packs_removed);
    say(result, "packs_damaged", stats.packs_damaged);
    say(result, "locks_extended", stats.locks_extended);
    say(result, "removals_refused", stats.removals_refused);
    backup_run_close(run);
    return outcome;
}

static int use_repository(struct backup_repo *r, char **args, json_t *result, struct problem *p)
{
    struct backup_verified verified;
    uint64_t newest;

    if (strcmp(args[0], "run") == 0)
        return run_once(r, args + 1, result, p);
    if (strcmp(args[0], "poll") == 0) {
        const int outcome = backup_points_poll(r, strtoull(args[1], NULL, 10), &newest, p);
        say(result, "newest", newest);
        return outcome;
    }
    const int outcome = backup_verify(r, &(struct backup_verify_config){0}, &verified, p);
    say(result, "packs", verified.packs);
    say(result, "damaged", verified.damaged);
    return outcome;
}

static int use_target(struct backup_target *t, char **args, json_t *result, struct problem *p)
{
    struct backup_repo_config config = {.target = t, .pack_size = setting("PACK_SIZE")};
    struct backup_repo *r = NULL;
    int outcome;

    config.page_entries = config.pack_size != 0 ? 8 : 0;
    backup_key_generate(&config.key);
    if ((access(args[0], F_OK) == 0 ? backup_key_read(args[0], &config.key, p)
                                    : backup_key_write(args[0], &config.key, p)) < 0)
        return -1;
    if (strcmp(args[1], "create") == 0)
        outcome = backup_repo_create(&config, "test", &r, p);
    else
        outcome =
            backup_repo_open(&config, &r, p) < 0 ? -1 : use_repository(r, args + 1, result, p);
    backup_repo_close(r);
    say(result, "requests", backup_target_counters(t).requests);
    return outcome;
}

int main(int argc, char **argv)
{
    check(argc >= 4);
    struct backup_target_config config = {.url = argv[1],
                                          .endpoint = getenv("ENDPOINT"),
                                          .ca_pem = getenv("CA_PEM"),
                                          .attempts = setting("ATTEMPTS"),
                                          .timeout_s = setting("TIMEOUT_S")};
    const char *credentials = getenv("CREDENTIALS");
    struct backup_target *t = NULL;
    json_t *result = json_object();
    struct problem p;
    const bool has_failed = (credentials != NULL &&
                             backup_credentials_read(credentials, &config.credentials, &p) < 0) ||
                            backup_target_open(&config, &t, &p) < 0 ||
                            use_target(t, argv + 2, result, &p) < 0;

    if (has_failed)
        json_object_update_new(result, problem_to_json(&p));
    json_dumpf(result, stdout, 0);
    putchar('\n');
    json_decref(result);
    backup_target_close(t);
    return has_failed;
}
