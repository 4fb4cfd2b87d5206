/*
 * The NFS gateway alone, over a volume in memory: what real clients are tested against, and how
 * fast the gateway is without a cluster behind it.
 *
 *   bench_gw_nfs_memory [--listen ADDR:PORT] [--memory BYTES] [--squash none|root|all]
 *                       [--read-only 0|1] [--any-port 0|1]
 *
 * Exports `files`. Prints "port N" when it listens; ends on SIGTERM.
 */

#include <signal.h>
#include <stdio.h>

#include "tests/nfs_memory.h"

static struct loop *bench_loop;

static void on_signal(int number)
{
    (void)number;
    loop_stop(bench_loop);
}

static bool parse_squash(const char *s, enum nfs_squash *out)
{
    static const char *const names[] = {"none", "root", "all"};

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (strcmp(s, names[i]) == 0) {
            *out = (enum nfs_squash)(NFS_SQUASH_NONE + i);
            return true;
        }
    }
    return false;
}

/* 0, or 2 when an option is not understood. */
static int parse_options(int argc, char **argv, struct nfs_server_config *config,
                         struct nfs_export *export)
{
    for (int i = 1; i < argc; i += 2) {
        const char *value = i + 1 < argc ? argv[i + 1] : NULL;
        bool is_good = value != NULL;

        if (is_good && strcmp(argv[i], "--listen") == 0)
            is_good = loop_addr_parse(value, &config->listen);
        else if (is_good && strcmp(argv[i], "--memory") == 0)
            is_good = str_to_size(value, &config->memory_max);
        else if (is_good && strcmp(argv[i], "--squash") == 0)
            is_good = parse_squash(value, &export->squash);
        else if (is_good && strcmp(argv[i], "--read-only") == 0)
            export->read_only = value[0] == '1';
        else if (is_good && strcmp(argv[i], "--any-port") == 0)
            export->any_port = value[0] == '1';
        else
            is_good = false;
        if (!is_good) {
            fprintf(stderr, "%s: not understood: %s\n", argv[0], argv[i]);
            return 2;
        }
    }
    return 0;
}

static unsigned long long sum(const uint64_t of[NFS_PROCEDURES])
{
    unsigned long long all = 0;

    for (uint32_t i = 0; i < NFS_PROCEDURES; i++)
        all += of[i];
    return all;
}

static void print_status(const struct nfs_server *server)
{
    struct nfs_status st;

    nfs_server_status(server, &st);
    printf("{\"connections_total\": %llu, \"calls_total\": %llu, \"errors_total\": %llu, "
           "\"read_bytes\": %llu, \"written_bytes\": %llu, \"memory_bytes_now\": %llu, "
           "\"calls_now\": %u, \"connections_now\": %u}\n",
           (unsigned long long)st.connections_total, sum(st.calls_total), sum(st.errors_total),
           (unsigned long long)st.read_bytes_total, (unsigned long long)st.written_bytes_total,
           (unsigned long long)st.memory_bytes, st.calls_in_flight, st.connections);
}

int main(int argc, char **argv)
{
    struct nfs_server_config config = {0};
    struct nfs_server *server = NULL;
    struct loop_addr bound;

    check(loop_addr_parse("127.0.0.1:0", &config.listen));
    int code = loop_create(&bench_loop, LOOP_AUTO, 256);
    if (code != 0) {
        fprintf(stderr, "no event loop: %s\n", strerror(-code));
        return 1;
    }
    struct nfs_memory *memory = nfs_memory_create(bench_loop);
    code = parse_options(argc, argv, &config, &memory->export);
    if (code != 0)
        return code;
    config.loop = bench_loop;
    config.backend = &memory->backend;
    code = nfs_server_create(&config, &server, &bound);
    if (code != 0) {
        fprintf(stderr, "cannot listen: %s\n", strerror(-code));
        return 1;
    }
    signal(SIGTERM, on_signal);
    signal(SIGINT, on_signal);
    signal(SIGPIPE, SIG_IGN);
    printf("port %u\n", bound.port);
    fflush(stdout);
    loop_run(bench_loop);
    print_status(server);
    loop_halt(bench_loop);
    nfs_server_close(server);
    nfs_memory_free(memory);
    loop_destroy(bench_loop);
    return 0;
}
