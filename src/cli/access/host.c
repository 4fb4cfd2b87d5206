#include "cli/access/host.h"

#include <stdio.h>
#include <unistd.h>
#include <fcntl.h>
#include <sys/file.h>

#include "base/text.h"
#include "cli/request.h"
#include "host/keyring.h"
#include "host/setup.h"
#include "io/wait.h"

enum {
    FINGERPRINT_SHOWN = 24,
    REKEY_SPREAD_S = 1, /* for the map to reach all hosts */
    REKEY_SWITCH_S = 6, /* for this host's programs to read the new key */
};

static void print_hosts(const json_t *hosts)
{
    static const struct cli_column columns[] = {
        {"NAME", "name", CLI_TEXT},           {"KIND", "kind", CLI_TEXT},
        {"ADDRESS", "address", CLI_TEXT},     {"KEY", "fingerprint", CLI_TEXT},
        {"POOL", "pool", CLI_TEXT},           {"PREFIX", "prefix", CLI_TEXT},
        {"READ-ONLY", "read_only", CLI_YESNO}};
    json_t *rows = json_deep_copy(hosts);

    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const char *key = cli_text_of(row, "fingerprint");
        const bool has_next = cli_text_of(row, "next_fingerprint")[0] != '\0';
        if (key[0] != '\0')
            json_object_set_new(
                row, "fingerprint",
                json_sprintf("%.*s%s", FINGERPRINT_SHOWN, key, has_next ? " (rekeying)" : ""));
    }
    cli_print_table(rows, columns, COUNT_OF(columns));
    json_decref(rows);
}

void cli_print_recovered_hosts(const json_t *hosts)
{
    if (json_array_size(hosts) == 0)
        return;
    printf(
        "\nThis state admits the following hosts. If one was removed since, remove it again.\n\n");
    print_hosts(hosts);
    printf("\n");
}

int cli_host_list(struct cli *c, struct problem *p)
{
    json_t *hosts;

    if (cli_send(c, "GET hosts", NULL, NULL, &hosts, p) < 0)
        return -1;
    if (!cli_print_json(c, hosts))
        print_hosts(hosts);
    json_decref(hosts);
    return 0;
}

bool cli_warn_of_unconfirmed_nodes(const json_t *reply)
{
    const json_t *nodes = json_object_get(reply, "unconfirmed");

    for (size_t i = 0; json_is_string(json_array_get(nodes, i)); i++)
        fprintf(stderr,
                "warning: node %s has not confirmed the removal, and may serve that host "
                "until it catches up: see skerry status\n",
                json_string_value(json_array_get(nodes, i)));
    return json_array_size(nodes) > 0;
}

int cli_host_remove(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_send(c, "DELETE hosts/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Removed host %s: its key is revoked, and its images are detached.\n", c->args[0]);
    if (cli_warn_of_unconfirmed_nodes(reply))
        c->exit_code = problem_exit_code(PROBLEM_TIMED_OUT);
    json_decref(reply);
    return 0;
}

int cli_host_enforce(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (!c->json && cli_host_list(c, p) < 0)
        return -1;
    fflush(stdout);
    if (cli_request(c, "POST host-enforcement", NULL, json_object(), &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("\nHost keys are enforced: the shared secret admits nobody.\n");
    json_decref(reply);
    return 0;
}

/* ---- Replacing this host's key ---- */

/* A node may have been renamed since its directory was written. */
static int refresh_name(const struct cli *c, struct identity *id, struct problem *p)
{
    json_t *hosts;

    if (cli_send(c, "GET hosts", NULL, NULL, &hosts, p) < 0)
        return -1;
    for (size_t i = 0; i < json_array_size(hosts); i++) {
        const json_t *row = json_array_get(hosts, i);
        if (cli_number_of(row, NULL, "id") == id->node)
            str_copy(id->name, sizeof(id->name), cli_text_of(row, "name"));
    }
    json_decref(hosts);
    return 0;
}

static json_t *fingerprint_of(const uint8_t seed[HOST_SEED])
{
    uint8_t key[HOST_FINGERPRINT];
    char text[HOST_FINGERPRINT_TEXT];

    host_key_fingerprint(seed, key);
    hex_encode(key, sizeof(key), text, sizeof(text));
    return json_string(text);
}

/* `next` may be NULL. */
static int announce(const struct cli *c, const char *name, const uint8_t *seed, const uint8_t *next,
                    json_t **reply, struct problem *p)
{
    json_t *body = json_pack("{s:o, s:o*}", "fingerprint", fingerprint_of(seed), "next_fingerprint",
                             next != NULL ? fingerprint_of(next) : NULL);

    return cli_send(c, "POST hosts/{name}/rekey", name, body, reply, p);
}

/* The cluster lists the directory's key at every step, so this may be interrupted and repeated. */
static int rekey(const struct cli *c, const char *dir, const char *name, struct problem *p)
{
    struct own_key old, next = {.exists = true};
    json_t *reply;

    if (keyring_read_key(dir, &old, p) < 0 || setup_random(next.seed, sizeof(next.seed), p) < 0 ||
        announce(c, name, old.seed, next.seed, &reply, p) < 0)
        return -1;
    json_decref(reply);
    sleep_ms(REKEY_SPREAD_S * UINT64_C(1000));
    if (keyring_write_key(dir, &next, p) < 0)
        return -1;
    sleep_ms(REKEY_SWITCH_S * UINT64_C(1000));
    if (announce(c, name, next.seed, NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s has a new key, %.*s. The old one and its join tokens are revoked.\n", name,
               FINGERPRINT_SHOWN, cli_text_of(reply, "fingerprint"));
    json_decref(reply);
    return 0;
}

int cli_host_rekey(struct cli *c, struct problem *p)
{
    char dir[NODEDIR_PATH_MAX], path[NODEDIR_PATH_MAX];
    struct identity id;

    if (c->target.connect != NULL)
        str_copy(dir, sizeof(dir), cli_dir(c));
    else if (cluster_dir(&c->target, dir, p) < 0)
        return -1;
    if (nodedir_read_identity(dir, &id, p) < 0 || refresh_name(c, &id, p) < 0)
        return -1;
    nodedir_path(dir, "identity", path, sizeof(path));
    const int lock = open(path, O_RDONLY | O_CLOEXEC);
    const int result =
        flock(lock, LOCK_EX | LOCK_NB) == 0
            ? rekey(c, dir, id.name, p)
            : problem_set(p, PROBLEM_EXISTS, "in_use", "another rekey runs in %.200s", dir);
    close(lock);
    return result;
}
