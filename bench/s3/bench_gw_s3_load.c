/*
 * Load for any S3 server on this machine, cheap enough to leave the CPU to the server. For s3.py.
 *
 *   bench_gw_s3_load OPERATION BUCKET PREFIX SIZE CONNECTIONS SECONDS KEYS PORT...
 *
 * mb creates the bucket. put writes at most KEYS objects. get and overwrite pick among them at random;
 * insert writes a new object beside a random one of them each time. OPERATION=MOST stops after so many.
 * head is a get without data. signed is a put with the SHA-256 of its body, which has no stamps.
 * list reads 1,000 from a random start.
 * Keys are scattered, except under the prefix `serial`.
 * Access keys come from the environment, as for the AWS CLI. Every 64 KiB of an object has a stamp,
 * which get checks for scattered keys. Prints operations and seconds; stops at the first error.
 */

#include <arpa/inet.h>
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

#define SIGNED "host;x-amz-content-sha256;x-amz-date"

enum {
    STAMP_EVERY = 64 << 10,
    BUFFER = 1 << 20,
    PORTS_MAX = 8,
    CONNECTIONS_MAX = 256,
    FIRST_PORT_ARG = 8
};

static struct {
    enum { MAKE_BUCKET = 'm', PUT = 'p', GET = 'g', HEAD = 'h', LIST = 'l' } op;
    bool is_random, is_serial, is_signed, inserts;
    const char *bucket, *prefix, *access;
    char date[20], scope[64], payload[65];
    uint8_t key[32];
    uint16_t ports[PORTS_MAX];
    uint64_t ports_count, size, keys, most;
    double end;
    _Atomic uint64_t next, done;
} load;

static double seconds(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static uint64_t mix(uint64_t x)
{
    for (int i = 0; i < 3; i++)
        x = ((x ^ x >> 31) + 1) * 0x9e3779b97f4a7c15;
    return x;
}

static uint64_t id_of_request(uint64_t n, uint64_t seed)
{
    const uint64_t index = load.is_random ? (mix(seed + n) >> 8) % load.keys : n;

    return load.is_serial ? index : mix(index);
}

static void require(bool holds, const char *what)
{
    if (holds)
        return;
    fprintf(stderr, "failed: %.400s\n", what);
    _exit(1);
}

static void mac(const void *key, size_t len, const char *text, uint8_t out[32])
{
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, len, text, strlen(text), out) == 0);
}

static void send_head(int fd, unsigned port, uint64_t id, uint64_t len)
{
    const char *reads = load.op == HEAD ? "HEAD" : "GET";
    const char *method = load.op == PUT || load.op == MAKE_BUCKET ? "PUT" : reads;
    char key[128] = "", query[192] = "", headers[192], text[1024], hex[65];
    uint8_t digest[32];

    if (load.op == LIST) /* in the first half, so that the page is full */
        snprintf(query, sizeof(query), "list-type=2&start-after=%s%%2F%016" PRIx64, load.prefix,
                 id / 2);
    else if (load.inserts)
        snprintf(key, sizeof(key), "/%s/%016" PRIx64 ".%x", load.prefix, id, (unsigned)load.next);
    else if (load.op != MAKE_BUCKET)
        snprintf(key, sizeof(key), "/%s/%016" PRIx64, load.prefix, id);
    snprintf(text, sizeof(text),
             "%s\n/%s%s\n%s\nhost:127.0.0.1:%u\nx-amz-content-sha256:%s\nx-amz-date:%s\n\n" SIGNED
             "\n%s",
             method, load.bucket, key, query, port, load.payload, load.date, load.payload);
    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, text, strlen(text), digest) == 0);
    hex_encode(digest, sizeof(digest), hex, sizeof(hex));
    snprintf(text, sizeof(text), "AWS4-HMAC-SHA256\n%s\n%s\n%s", load.date, load.scope, hex);
    mac(load.key, sizeof(load.key), text, digest);
    hex_encode(digest, sizeof(digest), hex, sizeof(hex));
    snprintf(headers, sizeof(headers),
             "Host: 127.0.0.1:%u\r\nx-amz-content-sha256: %s\r\nx-amz-date: %s", port, load.payload,
             load.date);
    snprintf(text, sizeof(text),
             "%s /%s%s?%s HTTP/1.1\r\n%s\r\nContent-Length: %" PRIu64
             "\r\nAuthorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=" SIGNED
             ", Signature=%s\r\n\r\n",
             method, load.bucket, key, query, headers, len, load.access, load.scope, hex);
    require(send(fd, text, strlen(text), len > 0 ? MSG_MORE : 0) > 0, "send");
}

static size_t receive(int fd, char *to, size_t size)
{
    const ssize_t got = recv(fd, to, size, 0);

    require(got > 0, "receive");
    to[got] = '\0';
    return (size_t)got;
}

static void read_answer(int fd, uint64_t id, char *in)
{
    size_t got = 0;
    char *body = NULL;

    for (; body == NULL; body = strstr(in, "\r\n\r\n"))
        got += receive(fd, in + got, BUFFER - got);
    const char *header = strcasestr(in, "\ncontent-length:");
    require(strncmp(in, "HTTP/1.1 200", strlen("HTTP/1.1 200")) == 0 && header != NULL, in);
    const uint64_t len = strtoull(strchr(header, ':') + 1, NULL, 10);
    require((load.op != GET && load.op != HEAD) || len == load.size, "wrong size");
    if (load.op == HEAD)
        return;
    body += strlen("\r\n\r\n");
    got -= (size_t)(body - in);
    for (uint64_t at = 0;; body = in, got = receive(fd, in, BUFFER / 4)) {
        const uint64_t first = (at + STAMP_EVERY - 1) / STAMP_EVERY * STAMP_EVERY;
        for (uint64_t s = first; load.op == GET && s + sizeof(id) <= at + got; s += STAMP_EVERY)
            require(load.is_serial || get_u64(body + (s - at)) == id + s, "wrong data");
        at += got;
        if (at >= len)
            return;
    }
}

static int connect_to(uint16_t port)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    require(connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0, "connect");
    return fd;
}

/* A body repeats these bytes. */
static void fill(char out[BUFFER], uint64_t len)
{
    for (uint64_t at = 0; at < BUFFER && at < len; at += sizeof(at))
        put_u64(out + at, mix(at));
}

static void hash_payload(void)
{
    char *out = mem_zalloc(BUFFER);
    uint8_t digest[32];
    gnutls_hash_hd_t hash;

    fill(out, load.size);
    check(gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) == 0);
    for (uint64_t at = 0; at < load.size; at += BUFFER)
        check(gnutls_hash(hash, out, load.size - at < BUFFER ? load.size - at : BUFFER) == 0);
    gnutls_hash_deinit(hash, digest);
    hex_encode(digest, sizeof(digest), load.payload, sizeof(load.payload));
    free(out);
}

static void *work(void *unused)
{
    char *out = mem_zalloc(BUFFER), *in = mem_zalloc(BUFFER + 1);
    const uint64_t len = load.op == PUT ? load.size : 0, seed = mix((uint64_t)getpid());
    int fds[PORTS_MAX] = {0};

    fill(out, len);
    for (uint64_t n;
         seconds() < load.end && (n = load.next++) < load.most && (n < load.keys || load.is_random);
         load.done++) {
        const uint64_t node = n % load.ports_count, id = id_of_request(n, seed);
        if (fds[node] == 0)
            fds[node] = connect_to(load.ports[node]);
        send_head(fds[node], load.ports[node], id, len);
        for (uint64_t at = 0; at < len; at += BUFFER) {
            const size_t piece = len - at < BUFFER ? len - at : BUFFER;
            for (size_t s = 0; s < piece && !load.is_signed; s += STAMP_EVERY)
                put_u64(out + s, id + at + s);
            require(send(fds[node], out, piece, 0) == (ssize_t)piece, "send");
        }
        read_answer(fds[node], id, in);
    }
    free(out);
    free(in);
    return unused;
}

static void derive_key(const char *secret)
{
    const time_t now = time(NULL);
    char first[256], day[9];

    strftime(load.date, sizeof(load.date), "%Y%m%dT%H%M%SZ", gmtime(&now));
    snprintf(day, sizeof(day), "%.8s", load.date);
    snprintf(load.scope, sizeof(load.scope), "%s/us-east-1/s3/aws4_request", day);
    snprintf(first, sizeof(first), "AWS4%s", secret);
    mac(first, strlen(first), day, load.key);
    mac(load.key, sizeof(load.key), "us-east-1", load.key);
    mac(load.key, sizeof(load.key), "s3", load.key);
    mac(load.key, sizeof(load.key), "aws4_request", load.key);
}

int main(int argc, char **argv)
{
    const char *secret = getenv("AWS_SECRET_ACCESS_KEY");
    pthread_t threads[CONNECTIONS_MAX];
    uint64_t count = 0;

    load.access = getenv("AWS_ACCESS_KEY_ID");
    require(
        argc > FIRST_PORT_ARG && argc <= FIRST_PORT_ARG + PORTS_MAX && secret != NULL &&
            load.access != NULL && str_to_u64(argv[4], &load.size) && str_to_u64(argv[5], &count) &&
            count <= CONNECTIONS_MAX && str_to_u64(argv[7], &load.keys),
        "usage: mb|put|signed|insert|overwrite|get|head|list[=MOST] BUCKET PREFIX SIZE CONNECTIONS "
        "SECONDS KEYS PORT...");
    char *most = argv[1];
    strsep(&most, "=");
    load.most = UINT64_MAX;
    require(most == NULL || str_to_u64(most, &load.most), "OPERATION=MOST");
    load.inserts = strcmp(argv[1], "insert") == 0;
    const bool overwrites = load.inserts || strcmp(argv[1], "overwrite") == 0;
    load.is_signed = strcmp(argv[1], "signed") == 0;
    load.op = overwrites || load.is_signed ? PUT : (unsigned char)argv[1][0];
    load.is_random = overwrites || load.op == GET || load.op == HEAD || load.op == LIST;
    load.is_serial = strcmp(argv[3], "serial") == 0;
    load.bucket = argv[2];
    load.prefix = argv[3];
    for (int i = FIRST_PORT_ARG; i < argc; i++)
        load.ports[load.ports_count++] = (uint16_t)strtoul(argv[i], NULL, 10);
    derive_key(secret);
    str_copy(load.payload, sizeof(load.payload), "UNSIGNED-PAYLOAD");
    if (load.is_signed)
        hash_payload();
    const double start = seconds();
    load.end = start + strtod(argv[6], NULL);
    for (uint64_t i = 0; i < count; i++)
        check(pthread_create(&threads[i], NULL, work, NULL) == 0);
    for (uint64_t i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    printf("%" PRIu64 " %f\n", (uint64_t)load.done, seconds() - start);
    return 0;
}
