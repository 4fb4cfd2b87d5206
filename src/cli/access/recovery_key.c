#include "cli/access/recovery_key.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/request.h"
#include "rescue/box.h"

/* A recovery key's file has the format of a backup key's, so that one key can serve as both. */
int cli_read_recovery_key(const char *path, struct rescue_key *out, struct problem *p)
{
    struct backup_key file;
    struct problem cause;

    if (backup_key_read(path, &file, &cause) == 0) {
        rescue_key_derive(&file, out);
        explicit_bzero(&file, sizeof(file));
        return 0;
    }
    *p = cause;
    if (strcmp(cause.code, "bad_key_file") != 0)
        return -1;
    problem_set(p, cause.kind, cause.code, "%.200s is not a valid recovery key", path);
    problem_why(p, "%s", cause.why);
    problem_action(p, "use a copy of the file that skerry recovery-key wrote or was given");
    return -1;
}

static int write_key(const char *path, struct problem *p)
{
    struct backup_key key;

    backup_key_generate(&key);
    const int result = backup_key_write(path, &key, p);
    explicit_bzero(&key, sizeof(key));
    if (result < 0)
        return -1;
    const int file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    const bool is_labelled =
        file >= 0 && dprintf(file, "# It is a cluster's recovery key, for skerry recover.\n") > 0 &&
        fsync(file) == 0;
    const int error = errno;
    if (file >= 0)
        close(file);
    if (is_labelled)
        return 0;
    unlink(path);
    return problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to %.200s: %s", path,
                       strerror(error));
}

int cli_recovery_key_set(struct cli *c, struct problem *p)
{
    char hex[2 * RECOVERY_KEY_SIZE + 1];
    struct rescue_key key;
    json_t *reply;

    if (cli_read_recovery_key(c->args[0], &key, p) < 0)
        return -1;
    hex_encode(key.public_key, sizeof(key.public_key), hex, sizeof(hex));
    explicit_bzero(&key, sizeof(key));
    if (cli_request(c, "POST recovery-key", NULL, json_pack("{s:s}", "public_key", hex), &reply,
                    p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("The data disks now keep a copy of the cluster's state, which only %s opens.\n"
               "Move that file off the cluster's hosts, for example to a password manager.\n"
               "Its fingerprint is %s.\n",
               c->args[0], cli_text_of(reply, "fingerprint"));
    json_decref(reply);
    return 0;
}

/* The file is durable before the cluster relies on it, and stays unless the cluster has surely refused. */
int cli_recovery_key_create(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "GET recovery-key", NULL, NULL, &reply, p) < 0)
        return -1;
    json_decref(reply);
    if (write_key(c->args[0], p) < 0)
        return -1;
    if (cli_recovery_key_set(c, p) == 0)
        return 0;
    if (p->kind == PROBLEM_SAFETY || p->kind == PROBLEM_NOT_PERMITTED || p->kind == PROBLEM_USAGE)
        unlink(c->args[0]);
    else
        problem_action(p, "keep %.200s, and try again with skerry recovery-key set", c->args[0]);
    return -1;
}

int cli_recovery_key_verify(struct cli *c, struct problem *p)
{
    char print[KEYS_PRINT];
    struct rescue_key key;
    json_t *reply;
    int result = -1;

    if (cli_read_recovery_key(c->args[0], &key, p) < 0)
        return -1;
    keys_print(key.public_key, print);
    explicit_bzero(&key, sizeof(key));
    if (cli_request(c, "GET recovery-key", NULL, NULL, &reply, p) < 0)
        return -1;
    const char *theirs = json_string_value(json_object_get(reply, "fingerprint"));
    if (theirs == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "no_recovery_key", "the cluster has no recovery key");
        problem_action(p, "give it this one with skerry recovery-key set");
    } else if (strcmp(theirs, print) != 0) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_key",
                    "this is not the cluster's recovery key");
        problem_why(p, "its fingerprint is %s, and the cluster's is %s", print, theirs);
        problem_action(p, "if that key is lost, replace it: skerry recovery-key create FILE --yes");
    } else {
        result = 0;
        if (!cli_print_json(c, reply))
            printf("%s is the cluster's recovery key.\n", c->args[0]);
    }
    json_decref(reply);
    return result;
}
