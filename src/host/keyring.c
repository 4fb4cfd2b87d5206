#include "host/keyring.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/text.h"
#include "host/nodedir.h"
#include "io/whole_file.h"
#include "net/tls.h"

enum { SEED_TEXT = 2 * HOST_SEED + 1 };

/* *text is NULL if the file does not exist. */
static int read_file(const char *dir, const char *name, size_t len_max, char **text, size_t *len,
                     struct problem *p)
{
    char path[NODEDIR_PATH_MAX];
    const int result = nodedir_path(dir, name, path, sizeof(path))
                           ? whole_file_read(path, len_max, text, len)
                           : -ENAMETOOLONG;

    if (result < 0)
        *text = NULL;
    if (result == 0 || result == -ENOENT)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "directory_failed", "cannot read %.200s/%s: %s", dir,
                       name, strerror(-result));
}

int keyring_read_key(const char *dir, struct own_key *out, struct problem *p)
{
    char *text;
    size_t len;

    *out = (struct own_key){0};
    if (read_file(dir, "host-key", 1024, &text, &len, p) < 0)
        return -1;
    if (text == NULL)
        return 0;
    text[strcspn(text, " \r\n")] = '\0';
    out->exists = hex_decode(text, out->seed, HOST_SEED);
    explicit_bzero(text, len);
    free(text);
    return out->exists ? 0 : keyring_say_missing(dir, p);
}

int keyring_say_missing(const char *dir, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "bad_keys", "%.200s/host-key is damaged or missing", dir);
    problem_action(p, "restore the file, or remove this host from the cluster and join again");
    return -1;
}

int keyring_write_key(const char *dir, const struct own_key *key, struct problem *p)
{
    char text[SEED_TEXT + 1] = "";

    hex_encode(key->seed, HOST_SEED, text, SEED_TEXT);
    text[SEED_TEXT - 1] = '\n';
    const int result = nodedir_write_file(dir, "host-key", text, p);
    explicit_bzero(text, sizeof(text));
    return result;
}

int keyring_create_key(const char *dir, struct own_key *out, struct problem *p)
{
    *out = (struct own_key){.exists = true};
    if (getentropy(out->seed, sizeof(out->seed)) < 0)
        return problem_set(p, PROBLEM_FAILED, "no_randomness",
                           "the system provides no random numbers: %s", strerror(errno));
    return keyring_write_key(dir, out, p);
}

int keyring_use_key(const char *dir, struct net_tls *tls, struct problem *p)
{
    struct own_key key;

    if (keyring_read_key(dir, &key, p) < 0)
        return -1;
    const int result = key.exists ? net_tls_set_host_key(tls, key.seed) : 0;
    return result == 0 ? 0
                       : problem_set(p, PROBLEM_FAILED, "no_tls", "cannot create a certificate: %s",
                                     strerror(-result));
}

int keyring_read_nodes(const char *dir, struct host_list *out, struct problem *p)
{
    char *text;
    size_t len;

    *out = (struct host_list){0};
    if (read_file(dir, "node-keys", HOST_LIST_TEXT_MAX, &text, &len, p) < 0)
        return -1;
    const bool is_valid = text == NULL || host_list_parse(text, len, out);
    free(text);
    if (is_valid)
        return 0;
    problem_set(p, PROBLEM_FAILED, "bad_keys", "%.200s/node-keys is damaged", dir);
    problem_action(p, "copy that file from a node: it holds no secret");
    return -1;
}

int keyring_write_nodes(const char *dir, const struct host_list *nodes, struct problem *p)
{
    char *text = host_list_format(nodes);
    const int result = nodedir_write_file(dir, "node-keys", text, p);

    free(text);
    return result;
}

int keyring_found(const char *dir, uint32_t node, const uint8_t seed[HOST_SEED], bool is_enforced,
                  struct problem *p)
{
    struct own_key key = {.exists = true};
    struct host_entry self = {.host = node};
    const struct host_list nodes = {.is_enforced = is_enforced, .count = 1, .entries = &self};

    memcpy(key.seed, seed, sizeof(key.seed));
    host_key_fingerprint(seed, self.key);
    return keyring_write_key(dir, &key, p) < 0 ? -1 : keyring_write_nodes(dir, &nodes, p);
}
