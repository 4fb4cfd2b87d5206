/*
 * The S3 gateway alone, over buckets in memory: what real clients are tested against, and how fast
 * the gateway is without a cluster behind it.
 *
 *   bench_gw_s3_memory [--listen ADDR:PORT] [--memory BYTES] [--delay MS] [--domain NAMES]
 *                      [--requests COUNT] [--refused-one-in COUNT]
 *
 * Key "memory", secret "the-secret-of-memory". --delay: the backend answers one thing in so many
 * ms. --refused-one-in: of so many moves of bytes, as when the buckets get a new owner.
 * Prints "port N" when it listens. On SIGTERM it stops as a node does, and tells its figures.
 */

#include <pthread.h>
#include <signal.h>
#include <stdio.h>

#include "tests/s3_memory.h"

static struct loop *bench_loop;
static struct s3_server *bench_server;
static struct loop_msg stop_msg, stopped_msg;

static void on_stopped(struct loop_msg *msg)
{
    (void)msg;
    loop_stop(bench_loop);
}

static void on_stop(struct loop_msg *msg)
{
    (void)msg;
    stopped_msg.run = on_stopped;
    s3_server_stop(bench_server, bench_loop, &stopped_msg);
}

/* SIGTERM: an orderly stop; SIGINT: at once, as when a node's deadline is over. */
static void *wait_for_signals(void *signals)
{
    int number;

    if (sigwait(signals, &number) == 0 && number == SIGTERM) {
        stop_msg.run = on_stop;
        loop_post(bench_loop, &stop_msg);
        sigwait(signals, &number); /* a second one: at once */
    }
    loop_stop(bench_loop);
    return NULL;
}

/* 0, or 2 when an option is not understood. */
static int parse_options(int argc, char **argv, struct s3_server_config *config,
                         struct s3_memory *memory)
{
    for (int i = 1; i < argc; i += 2) {
        const char *value = i + 1 < argc ? argv[i + 1] : NULL;
        bool is_good = value != NULL;
        uint64_t number = 0;

        if (is_good && strcmp(argv[i], "--listen") == 0)
            is_good = loop_addr_parse(value, &config->listen);
        else if (is_good && strcmp(argv[i], "--memory") == 0)
            is_good = str_to_size(value, &config->memory_max);
        else if (is_good && strcmp(argv[i], "--domain") == 0)
            config->domains = value;
        else if (is_good && strcmp(argv[i], "--delay") == 0)
            is_good = str_to_u64(value, &number) && number < 10000;
        else if (is_good &&
                 (strcmp(argv[i], "--requests") == 0 || strcmp(argv[i], "--refused-one-in") == 0))
            is_good = str_to_u64(value, &number) && number < 100000;
        else
            is_good = false;
        if (!is_good) {
            fprintf(stderr, "%s: not understood: %s\n", argv[0], argv[i]);
            return 2;
        }
        if (strcmp(argv[i], "--delay") == 0)
            memory->delay_ms = (uint32_t)number;
        if (strcmp(argv[i], "--requests") == 0)
            config->requests_max = (uint32_t)number;
        if (strcmp(argv[i], "--refused-one-in") == 0)
            memory->refused_one_in = (uint32_t)number;
    }
    return 0;
}

static void print_status(const struct s3_memory *memory)
{
    struct s3_status st;

    s3_server_status(bench_server, &st);
    printf("{");
    for (uint32_t i = 0; i < S3_KINDS; i++) {
        const struct s3_kind_status *k = &st.kinds[i];
        printf("\"%s\": [%llu, %llu, %llu, %llu], ", s3_kind_names[i],
               (unsigned long long)k->done_total, (unsigned long long)k->refused_total,
               (unsigned long long)k->failed_total, (unsigned long long)k->lost_total);
    }
    printf("\"read_bytes\": %llu, \"written_bytes\": %llu, \"stored_bytes\": %llu, "
           "\"memory_bytes_now\": %llu}\n",
           (unsigned long long)st.read_bytes_total, (unsigned long long)st.written_bytes_total,
           (unsigned long long)memory->stored_bytes, (unsigned long long)st.memory_bytes);
}

int main(int argc, char **argv)
{
    struct s3_server_config config = {0};
    struct loop_addr bound;
    pthread_t thread;
    sigset_t signals;

    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL); /* for all threads to come */
    check(loop_addr_parse("127.0.0.1:0", &config.listen));
    int code = loop_create(&bench_loop, LOOP_AUTO, 256);
    if (code != 0) {
        fprintf(stderr, "no event loop: %s\n", strerror(-code));
        return 1;
    }
    struct s3_memory *memory = s3_memory_create(bench_loop);
    code = parse_options(argc, argv, &config, memory);
    if (code != 0)
        return code;
    config.loops[0] = (struct s3_loop){bench_loop, &memory->backend};
    config.loops_count = 1;
    signal(SIGPIPE, SIG_IGN);
    code = s3_server_create(&config, &bench_server, &bound);
    if (code != 0) {
        fprintf(stderr, "cannot listen: %s\n", strerror(-code));
        return 1;
    }
    check(pthread_create(&thread, NULL, wait_for_signals, &signals) == 0);
    printf("port %u\n", bound.port);
    fflush(stdout);
    loop_run(bench_loop);
    pthread_cancel(thread);
    pthread_join(thread, NULL);
    print_status(memory);
    loop_halt(bench_loop);
    s3_server_close(bench_server);
    s3_memory_free(memory);
    loop_destroy(bench_loop);
    return 0;
}
