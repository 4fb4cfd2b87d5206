/* init, join and token show: the commands that write or read a node directory. They need no running
 * node. */

#include "cli/cli.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/access/token_cmd.h"
#include "cli/cluster/setup_mount.h"
#include "cli/cluster/setup_service.h"
#include "host/audit_spool.h"
#include "host/cluster.h"
#include "host/setup.h"
#include "host/credentials.h"
#include "host/keyring.h"
#include "host/login.h"

/* What may not be what was wanted. */
static void setup_report_again(const struct identity *id, const char *dir, const char *listen)
{
    bool local = loop_addr_is_loopback(&id->listen);

    if (!local && id->replicas == 1)
        return;
    printf("\nIf this is not what you want, remove %s and run init again\n", dir);
    if (local)
        printf("  for nodes on other machines  with --listen IP:PORT (they cannot reach %s)\n",
               listen);
    if (id->replicas > 1)
        printf("  for fewer than %u hosts       with --replicas N\n", id->replicas);
}

/* Who has shown a token for one join is not shown the one that never ends. */
static void setup_report(struct cli *c, const struct identity *id, bool joined, bool shows_token)
{
    char token[TOKEN_TEXT_MAX] = "", cluster[UUID_TEXT], listen[LOOP_ADDR_STR],
         word[NODEDIR_PATH_MAX];
    const char *dir = cli_dir(c);
    struct problem p;
    if (shows_token && credentials_join_token(dir, id, 0, NULL, token, &p) < 0)
        fprintf(stderr, "warning: %s\n", p.message);
    setup_warn_of_network_mount(dir);
    uuid_encode(id->cluster, cluster);
    loop_addr_format(&id->listen, listen, sizeof(listen));
    json_t *object =
        json_pack("{s:s, s:s, s:i, s:s, s:s, s:s}", "cluster", cluster, "name", id->name, "node",
                  (int)id->node, "dir", dir, "listen", listen, "token", token);
    bool json = cli_print_json(c, object);
    json_decref(object);
    if (json)
        return;
    dir = shell_word(dir, word, sizeof(word));
    if (cli_value(c, "--service") != NULL) {
        printf("Node %s (number %u) is in cluster %s, and listens on %s for the other nodes.\n",
               id->name, id->node, cluster, listen);
        if (!joined)
            printf("For each other node, run skerry token create here, and skerry join - there.\n");
        return;
    }
    if (joined) {
        printf("Node %s (number %u) has joined cluster %s.\n", id->name, id->node, cluster);
        printf("It will listen on %s for the other nodes.\n\nNext:\n", listen);
        printf("  start it                 skerry node --dir %s\n", dir);
        printf("  then give it a disk      skerry disk add PATH [--size SIZE]%s%s\n",
               c->target.dir != NULL ? " --dir " : "", c->target.dir != NULL ? dir : "");
        return;
    }
    printf("Cluster %s is created, with %s as its first node.\n", cluster, id->name);
    printf("It will listen on %s for the other nodes; the default pool will keep %u %s.\n\n"
           "Next:\n",
           listen, id->replicas, id->replicas == 1 ? "replica" : "replicas on different hosts");
    printf("  start it                 skerry node --dir %s\n", dir);
    printf("  on every other node      skerry join -\n");
    printf("  and enter the token      %s\n", token);
    printf("  then give each a disk    skerry disk add PATH [--size SIZE]%s\n",
           c->target.dir != NULL ? " --dir DIR" : "");
    printf("\nThat token admits any number of nodes and never expires. One for a single join is "
           "safer:\n"
           "  skerry token create%s%s\n",
           c->target.dir != NULL ? " --dir " : "", c->target.dir != NULL ? dir : "");
    setup_report_again(id, dir, listen);
}

int cli_init(struct cli *c, struct problem *p)
{
    struct identity id;
    uint64_t replicas = 3;
    const char *text = cli_value(c, "--replicas");
    if (text != NULL && cli_parse_count(text, "--replicas", 1, META_REPLICAS_MAX, &replicas, p) < 0)
        return -1;
    if (service_check(c, p) < 0 ||
        setup_init(cli_dir(c), cli_value(c, "--name"), cli_value(c, "--listen"), (uint32_t)replicas,
                   &id, p) < 0)
        return -1;
    setup_report(c, &id, false, true);
    return service_start(c, p);
}

static void setup_warn_readable(FILE *file, const char *path)
{
    struct stat st;
    if (fstat(fileno(file), &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & 0044) != 0)
        fprintf(stderr, "warning: other users can read %s, and could join the cluster with it\n",
                path);
}

/* The token in a file; path NULL: in the standard input. */
static int setup_read_token(const char *path, char token[TOKEN_TEXT_MAX], struct problem *p)
{
    const char *name = path != NULL ? path : "standard input";
    char text[CLI_TOKEN_FILE_MAX];
    FILE *file = path != NULL ? fopen(path, "re") : stdin;
    errno = file != NULL ? 0 : errno;
    size_t len = file != NULL ? cli_read_token_text(file, text, sizeof(text)) : 0;
    int error = file == NULL || ferror(file) ? errno : 0;
    if (file != NULL && path != NULL) {
        setup_warn_readable(file, path);
        fclose(file);
    }
    if (error != 0) {
        problem_set(p, PROBLEM_FAILED, "no_token", "cannot read the token from %.200s", name);
        problem_why(p, "%s", strerror(error));
    } else if (!token_find(text, len, token)) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "bad_token", "there is no join token in %.200s",
                    name);
        problem_why(p, len == 0 ? "it is empty" : "nothing in it starts with \"skerry3.\"");
    } else {
        return 0;
    }
    problem_action(p, "get one with skerry token create on a node of the cluster");
    return -1;
}

/* What was given for a token, which need not be one. NULL: a problem. */
static const char *setup_take_token(struct cli *c, char buf[TOKEN_TEXT_MAX], struct problem *p)
{
    const char *path = cli_value(c, "--token-file"), *arg = c->args_count > 0 ? c->args[0] : NULL;
    if ((path == NULL) == (arg == NULL)) {
        problem_set(p, PROBLEM_USAGE, "usage",
                    arg == NULL ? "join needs a token"
                                : "join takes one token, but two were given");
        problem_action(p, "use skerry join - to enter it, or --token-file FILE; get it with skerry "
                          "token create on a node of the cluster");
        return NULL;
    }
    if (path == NULL && strcmp(arg, "-") != 0)
        return arg;
    return setup_read_token(path, buf, p) < 0 ? NULL : buf;
}

/* Logs in as the client host in the directory. True, with the problem, if that fails with `code`. */
static bool login_fails(const struct cli *c, const char *code, struct problem *p)
{
    struct login login;

    return login_fetch(cli_dir(c), &login, p) < 0 && strcmp(p->code, code) == 0;
}

/* If the directory is taken by a client host that the cluster refuses, the error says so. */
static int join_dir(const struct cli *c, const char *token, struct identity *id, struct problem *p)
{
    struct problem refusal;

    if (setup_join(cli_dir(c), token, cli_value(c, "--name"), cli_value(c, "--listen"), id, p) == 0)
        return 0;
    if (strcmp(p->code, "node_exists") == 0 &&
        nodedir_read_identity(cli_dir(c), id, &refusal) == 0 && host_is_client(id->node) &&
        login_fails(c, "not_allowed", &refusal)) {
        problem_why(p, "%s", refusal.why[0] != '\0' ? refusal.why : refusal.message);
        cluster_advise_rejoin(cli_dir(c), id, p);
    }
    return -1;
}

static int join_as_client(struct cli *c, const char *token, struct problem *p)
{
    char cluster[UUID_TEXT];
    struct identity id;

    if (cli_value(c, "--service") != NULL || cli_value(c, "--listen") != NULL) {
        problem_set(p, PROBLEM_USAGE, "usage",
                    "this token is for a client host, which runs no node");
        problem_action(p, "leave out --service and --listen");
        return -1;
    }
    if (service_check(c, p) < 0 || join_dir(c, token, &id, p) < 0)
        return -1;
    if (login_fails(c, "api_off", p))
        fprintf(stderr,
                "note: to list, create or change images here, run `skerry console on` on a node\n");
    service_hand_over_dir(c);
    uuid_encode(id.cluster, cluster);
    json_t *object = json_pack("{s:s, s:s, s:I, s:s}", "cluster", cluster, "name", id.name, "host",
                               (json_int_t)id.node, "dir", cli_dir(c));
    if (!cli_print_json(c, object))
        printf("Client host %s has joined cluster %s. It runs no node, and can map images now.\n",
               id.name, cluster);
    json_decref(object);
    return 0;
}

/* For a member that knows none of the present nodes. The token is not used up. */
static int refresh_nodes(struct cli *c, const struct identity *token, struct problem *p)
{
    const char *dir = cli_dir(c);
    struct nodedir_peers peers = {.count = token->contacts_count};
    struct host_list nodes;
    struct identity id;

    if (nodedir_read_identity(dir, &id, p) < 0 || nodedir_lock(dir, p) < 0)
        return -1;
    if (token->grant.len == 0 || memcmp(token->cluster, id.cluster, sizeof(id.cluster)) != 0)
        return problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_token",
                           "this token has no keys of this host's cluster");
    if (keyring_read_nodes(dir, &nodes, p) < 0)
        return -1;
    if (host_is_client(id.node)) /* a recovery may have set the cluster's revision back */
        nodes.revision = 0;
    for (uint32_t i = 0; i < peers.count; i++) {
        peers.list[i] = token->contacts[i];
        if (peers.list[i].node <= NET_NODES_MAX)
            host_list_add(&nodes, peers.list[i].node, token->contact_keys[i]);
    }
    const int result = keyring_write_nodes(dir, &nodes, p);
    host_list_free(&nodes);
    if (result < 0 || nodedir_write_peers(dir, &peers, p) < 0)
        return -1;
    if (host_is_client(id.node) && login_fails(c, "not_allowed", p))
        return -1;
    json_t *object = json_pack("{s:s, s:s}", "name", id.name, "dir", dir);
    if (!cli_print_json(c, object))
        printf("%s now knows the nodes in this token. Start its node or mappings again.\n",
               id.name);
    json_decref(object);
    return 0;
}

int cli_join(struct cli *c, struct problem *p)
{
    struct identity id;
    struct grant_terms terms;
    char buf[TOKEN_TEXT_MAX];
    const char *token = setup_take_token(c, buf, p);

    if (token == NULL || setup_parse_token(token, &id, p) < 0)
        return -1;
    if (cli_value(c, "--refresh") != NULL)
        return refresh_nodes(c, &id, p);
    if (grant_read(&id.grant, &terms) && terms.is_client)
        return join_as_client(c, token, p);
    const bool is_permanent = id.token == 0;
    if (service_check(c, p) < 0 || join_dir(c, token, &id, p) < 0)
        return -1;
    setup_report(c, &id, true, is_permanent);
    return service_start(c, p);
}

int cli_token_show(struct cli *c, struct problem *p)
{
    struct identity id;
    char token[TOKEN_TEXT_MAX];
    struct keys keys;
    if (target_identity(&c->target, &id, p) < 0 || nodedir_read_keys(cli_dir(c), &id, &keys, p) < 0)
        return -1;
    if (keys.step != KEYS_WANTED || memcmp(keys.now, id.secret, sizeof(id.secret)) != 0) {
        problem_set(p, PROBLEM_FAILED, "token_over", "the permanent join token is no longer valid");
        problem_why(p, "the cluster's certificates were replaced (skerry ca rotate)");
        problem_action(p, "use skerry token create");
        return -1;
    }
    if (credentials_join_token(cli_dir(c), &id, 0, NULL, token, p) < 0)
        return -1;
    audit_spool_add(cli_dir(c), AUDIT_SECRET, "token show", "");
    json_t *object = json_pack("{s:s}", "token", token);
    if (!cli_print_json(c, object))
        printf("%s\n", token);
    json_decref(object);
    return 0;
}
