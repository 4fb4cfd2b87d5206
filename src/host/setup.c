#include "host/setup.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "host/address.h"
#include "host/history.h"
#include "host/join.h"
#include "host/token.h"
#include "raft/core.h"
#include "host/keyring.h"

enum { PORT_FIRST = 20000 }; /* that is chosen: few services have one from there on */

int setup_random(void *buf, size_t len, struct problem *p)
{
    if (getrandom(buf, len, 0) == (ssize_t)len)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "no_randomness",
                       "the system provides no random numbers: %s", strerror(errno));
}

/* ---- Addresses and names ---- */

/* The first port that the kernel may give to outgoing connections. */
static uint32_t first_outgoing_port(void)
{
    unsigned first = 32768;
    FILE *f = fopen("/proc/sys/net/ipv4/ip_local_port_range", "re");

    if (f != NULL && fscanf(f, "%5u", &first) != 1)
        first = 32768;
    if (f != NULL)
        fclose(f);
    return first;
}

/*
 * Which port this address can be bound to: `port`, or any if that is 0. -errno: none.
 *
 * The socket stays open, or another node that starts just now could choose the same port before we listen there. It gets
 * SO_REUSEADDR only once it is bound: so it keeps out whoever chooses as we do, and lets a server in.
 */
static int reserve_port(const struct loop_addr *addr, uint16_t port)
{
    struct sockaddr_in6 name = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    socklen_t len = sizeof(name);
    int off = 0, on = 1, fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    memcpy(&name.sin6_addr, addr->ip, sizeof(addr->ip));
    bool ok = fd >= 0 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) == 0 &&
              bind(fd, (const struct sockaddr *)&name, sizeof(name)) == 0 &&
              setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
              getsockname(fd, (struct sockaddr *)&name, &len) == 0;
    int error = errno;
    if (!ok && fd >= 0)
        close(fd);
    return ok ? ntohs(name.sin6_port) : -error;
}

/* Below those of outgoing connections: one of these could take the port while its node is restarted. */
int setup_free_port(struct loop_addr *addr, struct problem *p)
{
    static uint32_t next;
    uint32_t end = first_outgoing_port(), count = end > PORT_FIRST ? end - PORT_FIRST : 0;
    int port = -EADDRINUSE;

    if (next == 0 && setup_random(&next, sizeof(next), p) < 0)
        return -1;
    for (uint32_t i = 0; i < count && port == -EADDRINUSE; i++)
        port = reserve_port(addr, (uint16_t)(PORT_FIRST + next++ % count));
    if (port == -EADDRINUSE)
        port = reserve_port(addr, 0);
    if (port < 0)
        return problem_set(p, PROBLEM_FAILED, "no_port", "cannot find a free port: %s",
                           strerror(-port));
    addr->port = (uint16_t)port;
    return 0;
}

int setup_parse_addr(const char *text, const char *what, struct loop_addr *out, struct problem *p)
{
    if (loop_addr_parse(text, out))
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_address", "%s: \"%.100s\" is not an address", what,
                text);
    problem_action(p, "use IP:PORT, for example 127.0.0.1:7400 or [::1]:7400");
    return -1;
}

void setup_warn_open(const char *what, const struct loop_addr *addr)
{
    char text[LOOP_ADDR_STR];
    if (loop_addr_is_loopback(addr))
        return;
    loop_addr_format(addr, text, sizeof(text));
    fprintf(stderr,
            "%swarning: %s listens on %s without encryption: only use a network that you trust\n",
            log_priority(LOG_WARN), what, text);
}

static int setup_name(const char *given, struct identity *id, struct problem *p)
{
    char host[META_NAME_MAX] = "";
    if (given == NULL) {
        gethostname(host, sizeof(host) - 1);
        given = host;
    }
    if (name_is_valid(given) && str_copy(id->name, sizeof(id->name), given))
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.150s\" is not a valid node name", given);
    problem_why(p, "a name starts with a letter or digit, and continues with up to 127 of A-Z a-z "
                   "0-9 . _ / -");
    problem_action(p, "choose another name with --name NAME");
    return -1;
}

int setup_listen(const char *given, struct identity *id, struct problem *p)
{
    if (address_of(given, &id->listen, p) < 0)
        return -1;
    static const uint8_t any4[16] = {[10] = 0xff, [11] = 0xff}, any6[16];
    if (memcmp(id->listen.ip, any4, 16) == 0 || memcmp(id->listen.ip, any6, 16) == 0) {
        problem_set(p, PROBLEM_USAGE, "invalid_address",
                    "--listen needs the address of one network interface");
        problem_why(p, "the other nodes will connect to this address");
        problem_action(p, "use this machine's address in the network that the nodes share");
        return -1;
    }
    return id->listen.port != 0 ? 0 : setup_free_port(&id->listen, p);
}

/* ---- Making a cluster ---- */

int setup_init(const char *dir, const char *name, const char *listen, uint32_t replicas,
               struct identity *id, struct problem *p)
{
    char raft[NODEDIR_PATH_MAX];
    uint8_t seed[HOST_SEED];
    memset(id, 0, sizeof(*id));
    if (setup_name(name, id, p) < 0 || setup_listen(listen, id, p) < 0 ||
        setup_random(id->cluster, sizeof(id->cluster), p) < 0 ||
        setup_random(id->secret, sizeof(id->secret), p) < 0 ||
        setup_random(id->join_id, sizeof(id->join_id), p) < 0 || nodedir_create(dir, p) < 0)
        return -1;
    id->cluster[6] = (uint8_t)((id->cluster[6] & 0x0f) | 0x40); /* RFC 4122, random */
    id->cluster[8] = (uint8_t)((id->cluster[8] & 0x3f) | 0x80);
    id->node = 1;
    id->founder = true;
    id->replicas = replicas;
    id->contacts_count = 1;
    id->contacts[0] = (struct identity_contact){.node = 1, .addr = id->listen};

    struct loop *loop;
    int result = loop_create(&loop, LOOP_AUTO, 64);
    if (result < 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    nodedir_path(dir, "raft", raft, sizeof(raft));
    result = raft_core_bootstrap(loop, raft, id->node);
    loop_destroy(loop);
    if (result < 0) {
        problem_set(p, PROBLEM_FAILED, "bootstrap_failed", "cannot write the first log in %.200s",
                    raft);
        problem_why(p, "%s", strerror(-result));
        problem_action(p,
                       result == -EEXIST
                           ? "an earlier init was interrupted here: remove %.200s and try again"
                           : "check %.200s, or choose another --dir",
                       dir);
        return -1;
    }
    if (setup_random(seed, sizeof(seed), p) < 0 || keyring_found(dir, id->node, seed, true, p) < 0)
        return -1;
    return nodedir_write_identity(dir, id, p); /* last: now it is a node */
}

int setup_no_loop(enum loop_kind kind, int error, struct problem *p)
{
    if (error == -EMFILE || error == -ENFILE || error == -ENOMEM) {
        problem_set(p, PROBLEM_FAILED, "no_room", "a resource limit prevents another event loop");
        problem_action(p, "raise the limit on open files or locked memory (ulimit -n, ulimit -l)");
    } else if (kind == LOOP_URING) {
        problem_set(p, PROBLEM_FAILED, "no_io_uring", "this system does not allow io_uring");
        problem_action(p, "use --io auto, which works without it; io_uring needs Linux 5.15 or "
                          "newer, kernel.io_uring_disabled = 0 and no seccomp filter against it");
    } else {
        problem_set(p, PROBLEM_FAILED, "no_loop",
                    "this system does not allow the calls that I/O needs");
    }
    problem_why(p, "%s", strerror(-error));
    return -1;
}

/* Where the nodes are that it joins, and who they would look for. */
static int setup_listen_for(const char *given, struct identity *id, struct problem *p)
{
    const struct loop_addr *peer = &id->contacts[0].addr;
    char there[LOOP_ADDR_STR];

    if (given == NULL && address_towards(peer, &id->listen))
        return 0;
    if (setup_listen(given, id, p) < 0)
        return -1;
    if (!loop_addr_is_loopback(&id->listen) || loop_addr_is_loopback(peer))
        return 0;
    loop_addr_format(peer, there, sizeof(there));
    problem_set(p, PROBLEM_USAGE, "invalid_address",
                "the other nodes, such as %s, cannot reach this one at a loopback address", there);
    problem_action(p, "leave out --listen, or use this machine's address in their network");
    return -1;
}

/* What the cluster has told besides its secret. */
static int write_keys(const char *dir, const struct identity *id, struct problem *p)
{
    struct keys keys;

    if (id->keys[0] == '\0')
        return 0;
    if (!keys_get(id->keys, &keys))
        return problem_set(p, PROBLEM_FAILED, "newer_version",
                           "the cluster sent keys in a format that this version cannot read");
    return nodedir_write_keys(dir, &keys, p);
}

static int write_history(const char *dir, const struct identity *id, struct problem *p)
{
    return id->history > HISTORY_FIRST ? history_write(dir, id->history, HISTORY_CURRENT, p) : 0;
}

int setup_parse_token(const char *text, struct identity *out, struct problem *p)
{
    char found[TOKEN_TEXT_MAX];

    memset(out, 0, sizeof(*out));
    if (token_find(text, strlen(text), found) && token_parse(found, out))
        return 0;
    problem_set(p, PROBLEM_NOT_PERMITTED, "bad_token", "this is not a join token");
    problem_why(p, "it does not start with \"skerry3.\", or a character is missing or wrong");
    problem_action(p,
                   "copy the whole token that skerry token create prints on a node of the cluster");
    return -1;
}

/* Only a repeated join keeps a key that it finds: the cluster may have listed it. */
static int take_own_key(const char *dir, struct own_key *out, struct problem *p)
{
    out->exists = false;
    if (nodedir_is_joining(dir) && keyring_read_key(dir, out, p) < 0)
        return -1;
    return out->exists ? 0 : keyring_create_key(dir, out, p);
}

static int join_with_key(const char *dir, struct identity *id, struct problem *p)
{
    struct host_list nodes = {0};
    struct own_key key;

    if (take_own_key(dir, &key, p) < 0 || nodedir_join_id(dir, id->join_id, p) < 0 ||
        join_cluster(id, key.seed, &nodes, p) < 0)
        return -1;
    const int result = nodes.count > 0 ? keyring_write_nodes(dir, &nodes, p) : 0;
    host_list_free(&nodes);
    return result;
}

int setup_join(const char *dir, const char *token, const char *name, const char *listen,
               struct identity *id, struct problem *p)
{
    struct grant_terms terms;

    if (setup_parse_token(token, id, p) < 0)
        return -1;
    const bool is_client = grant_read(&id->grant, &terms) && terms.is_client;
    if (setup_name(name, id, p) < 0 || (!is_client && setup_listen_for(listen, id, p) < 0) ||
        setup_random(id->join_id, sizeof(id->join_id), p) < 0 || nodedir_create(dir, p) < 0 ||
        join_with_key(dir, id, p) < 0 || write_keys(dir, id, p) < 0 ||
        write_history(dir, id, p) < 0 || nodedir_write_identity(dir, id, p) < 0)
        return -1;
    nodedir_joined(dir);
    return 0;
}
