#include "gw/certificate.h"

#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "net/authority.h"

enum {
    CHAIN_MAX = 8,
    HOSTS_MAX = 64,
    LOOK_S = 10, /* files are looked at no more often */
    DAY_S = 86400,
    VALID_DAYS = 800, /* some clients take none that is valid for more than 825 */
    RENEW_DAYS = 30,
};

/* One that was in use once. Handshakes under way may still need it, so it stays until the end. */
struct shown {
    struct shown *before;
    gnutls_pcert_st chain[CHAIN_MAX];
    unsigned count;
    gnutls_privkey_t key;
    uint64_t end_s;
};

static struct {
    struct certificate_config config;
    uint8_t secret[32]; /* config.secret */
    pthread_mutex_t lock;
    struct shown *now;
    time_t looked_s, written_s;
    struct timespec file_time, key_time;
    bool has_failed;     /* to take the files of these times */
    atomic_ullong end_s; /* of now, for those who cannot wait for the lock */
} own = {.lock = PTHREAD_MUTEX_INITIALIZER};

static time_t now_s(void)
{
    return own.config.time != NULL ? own.config.time(NULL) : time(NULL);
}

/* In place of the one before. */
static void show(struct shown *s)
{
    s->before = own.now;
    own.now = s;
    atomic_store(&own.end_s, s->end_s);
}

static void shown_free(struct shown *s)
{
    for (unsigned i = 0; i < s->count; i++)
        gnutls_pcert_deinit(&s->chain[i]);
    if (s->key != NULL)
        gnutls_privkey_deinit(s->key);
    free(s);
}

static int read_end(struct shown *s)
{
    gnutls_x509_crt_t first;
    int error = gnutls_pcert_export_x509(&s->chain[0], &first);

    if (error < 0)
        return error;
    s->end_s = (uint64_t)gnutls_x509_crt_get_expiration_time(first);
    gnutls_x509_crt_deinit(first);
    return 0;
}

/* These two: 0, or an error of GnuTLS. */
static int read_chain(struct shown *s, const gnutls_datum_t *text)
{
    unsigned count = CHAIN_MAX;
    const int error =
        gnutls_pcert_list_import_x509_raw(s->chain, &count, text, GNUTLS_X509_FMT_PEM, 0);

    if (error < 0)
        return error;
    s->count = count;
    return read_end(s);
}

static int read_key(struct shown *s, const gnutls_datum_t *text)
{
    const int error = gnutls_privkey_init(&s->key);

    return error < 0 ? error
                     : gnutls_privkey_import_x509_raw(s->key, text, GNUTLS_X509_FMT_PEM, NULL, 0);
}

/* Do the two belong together? */
static bool is_pair(const struct shown *s)
{
    gnutls_pubkey_t public;
    uint8_t a[64], b[64];
    size_t a_len = sizeof(a), b_len = sizeof(b);

    if (gnutls_pubkey_init(&public) != 0)
        return false;
    bool is_same = gnutls_pubkey_import_privkey(public, s->key, 0, 0) == 0 &&
                   gnutls_pubkey_get_key_id(public, 0, a, &a_len) == 0 &&
                   gnutls_pubkey_get_key_id(s->chain[0].pubkey, 0, b, &b_len) == 0 &&
                   a_len == b_len && memcmp(a, b, a_len) == 0;
    gnutls_pubkey_deinit(public);
    return is_same;
}

/* ---- An operator's ---- */

/* `wanted`: what `read` looks for, in words. */
static bool read_file(struct shown *s, const char *path,
                      int (*read)(struct shown *, const gnutls_datum_t *), const char *wanted,
                      char *why, size_t why_size)
{
    gnutls_datum_t text = {NULL, 0};

    if (gnutls_load_file(path, &text) != 0) {
        snprintf(why, why_size, "%.200s cannot be read", path);
        return false;
    }
    const int error = read(s, &text);
    gnutls_memset(text.data, 0, text.size);
    gnutls_free(text.data);
    if (error < 0)
        snprintf(why, why_size, "%.200s has no %s (%s)", path, wanted, gnutls_strerror(error));
    return error >= 0;
}

/* NULL: they cannot be used. */
static struct shown *read_files(const char *file, const char *key_file, char *why, size_t why_size)
{
    struct shown *s = mem_zalloc(sizeof(*s));

    if (read_file(s, file, read_chain, "whole certificate in PEM", why, why_size) &&
        read_file(s, key_file, read_key, "private key in PEM without a passphrase", why,
                  why_size)) {
        if (is_pair(s))
            return s;
        snprintf(why, why_size, "%.100s is not the key of %s%.100s", key_file,
                 s->count > 1 ? "the first certificate in " : "", file);
    }
    shown_free(s);
    return NULL;
}

static bool has_ended(const struct shown *s, const char *file, char *why, size_t why_size)
{
    if (s->end_s >= (uint64_t)now_s())
        return false;
    snprintf(why, why_size, "the certificate in %.200s has expired", file);
    return true;
}

/* One that has expired is better than none: the node has disks to serve, too. */
static int take_files(char *why, size_t why_size)
{
    const struct certificate_config *c = &own.config;
    struct shown *s = read_files(c->file, c->key_file, why, why_size);

    if (s == NULL)
        return -1;
    if (has_ended(s, c->file, why, why_size)) {
        if (own.now != NULL) {
            shown_free(s);
            return -1;
        }
        log_error("gw", "clients will refuse this node: %s", why);
    }
    show(s);
    return 0;
}

int certificate_check(const char *file, const char *key_file, char *why, size_t why_size)
{
    struct shown *s = read_files(file, key_file, why, why_size);

    if (s == NULL)
        return -1;
    const bool is_good = !has_ended(s, file, why, why_size);
    shown_free(s);
    return is_good ? 0 : -1;
}

static bool files_changed(void)
{
    struct stat file, key;

    if (stat(own.config.file, &file) < 0 || stat(own.config.key_file, &key) < 0)
        return false; /* somebody is replacing them */
    bool is_same = memcmp(&file.st_mtim, &own.file_time, sizeof(own.file_time)) == 0 &&
                   memcmp(&key.st_mtim, &own.key_time, sizeof(own.key_time)) == 0;
    own.file_time = file.st_mtim;
    own.key_time = key.st_mtim;
    return !is_same;
}

/* ---- Of the authority ---- */

static uint32_t split_hosts(char *text, const char *hosts[HOSTS_MAX])
{
    uint32_t count = 0;
    char *rest = text, *host;

    while (count < HOSTS_MAX && (host = strsep(&rest, ",")) != NULL) {
        if (host[0] != '\0')
            hosts[count++] = host;
    }
    return count;
}

static int take_texts(char *certificate, char *key)
{
    struct shown *s = mem_zalloc(sizeof(*s));

    if (read_chain(s, &(gnutls_datum_t){(void *)certificate, (unsigned)strlen(certificate)}) < 0 ||
        read_key(s, &(gnutls_datum_t){(void *)key, (unsigned)strlen(key)}) < 0) {
        shown_free(s);
        return -1;
    }
    show(s);
    return 0;
}

static int write_own(time_t now)
{
    const char *hosts[HOSTS_MAX];
    char *names = mem_strdup(own.config.hosts);
    struct authority authority, leaf = {NULL, NULL};
    const struct authority_leaf what = {.name = "Skerry",
                                        .hosts = hosts,
                                        .hosts_count = split_hosts(names, hosts),
                                        .since_s = (uint64_t)now - DAY_S,
                                        .until_s = (uint64_t)now + (uint64_t)VALID_DAYS * DAY_S};
    int result = authority_make(own.config.cluster, own.secret, &authority);

    if (result == 0)
        result = authority_write(&authority, &what, &leaf);
    char *text = result == 0 ? authority_text(&leaf) : NULL;
    char *key = result == 0 ? authority_key_text(&leaf) : NULL;
    if (text == NULL || key == NULL || take_texts(text, key) < 0)
        result = -1;
    if (key != NULL)
        gnutls_memset(key, 0, strlen(key));
    free(key);
    free(text);
    free(names);
    authority_free(&leaf);
    authority_free(&authority);
    own.written_s = now;
    return result;
}

/* ---- All of them ---- */

/* What has failed is tried again, as the files may only have had the wrong owner; but it is told once. */
static int look_at_files(char *why, size_t why_size)
{
    const bool is_new = files_changed() || own.now == NULL;

    if (is_new || own.has_failed)
        own.has_failed = take_files(why, why_size) < 0;
    return is_new && own.has_failed ? -1 : 0;
}

static int look(time_t now, char *why, size_t why_size)
{
    if (own.config.file != NULL)
        return look_at_files(why, why_size);
    if (own.now != NULL && now - own.written_s < (time_t)RENEW_DAYS * DAY_S && now >= own.written_s)
        return 0;
    snprintf(why, why_size, "GnuTLS cannot write one");
    return write_own(now);
}

int certificate_open(const struct certificate_config *config, char *why, size_t why_size)
{
    pthread_mutex_lock(&own.lock);
    own.config = *config;
    memcpy(own.secret, config->secret, sizeof(own.secret));
    own.looked_s = now_s();
    const int result = look(own.looked_s, why, why_size);
    pthread_mutex_unlock(&own.lock);
    return result;
}

void certificate_set_secret(const uint8_t secret[32])
{
    pthread_mutex_lock(&own.lock);
    bool is_new = own.now != NULL && memcmp(own.secret, secret, sizeof(own.secret)) != 0;
    memcpy(own.secret, secret, sizeof(own.secret));
    if (is_new && own.config.file == NULL && write_own(now_s()) < 0)
        log_error("gw", "there is no certificate from the new CA: the old one stays");
    pthread_mutex_unlock(&own.lock);
}

void certificate_close(void)
{
    while (own.now != NULL) {
        struct shown *s = own.now;
        own.now = s->before;
        shown_free(s);
    }
}

uint64_t certificate_end_s(void)
{
    return atomic_load(&own.end_s);
}

static void look_if_due(void)
{
    time_t now = now_s();
    char why[512];

    if (now - own.looked_s >= LOOK_S || now < own.looked_s) {
        own.looked_s = now;
        if (look(now, why, sizeof(why)) < 0)
            log_error("gw", "the new certificate cannot be used: the old one stays: %s", why);
    }
}

bool certificate_pin(char *dst, size_t dst_size)
{
    uint8_t digest[32];
    gnutls_datum_t key = {NULL, 0}, text = {NULL, 0};

    pthread_mutex_lock(&own.lock);
    look_if_due();
    const bool has_pin =
        gnutls_pubkey_export2(own.now->chain[0].pubkey, GNUTLS_X509_FMT_DER, &key) == 0 &&
        gnutls_hash_fast(GNUTLS_DIG_SHA256, key.data, key.size, digest) == 0 &&
        gnutls_base64_encode2(&(gnutls_datum_t){digest, sizeof(digest)}, &text) == 0;
    pthread_mutex_unlock(&own.lock);
    if (has_pin)
        snprintf(dst, dst_size, "sha256//%.*s", (int)text.size, (const char *)text.data);
    gnutls_free(key.data);
    gnutls_free(text.data);
    return has_pin;
}

static int on_handshake(gnutls_session_t session, const gnutls_datum_t *authorities,
                        int authorities_count, const gnutls_pk_algorithm_t *algorithms,
                        int algorithms_count, gnutls_pcert_st **chain, unsigned *count,
                        gnutls_privkey_t *key)
{
    (void)session, (void)authorities, (void)authorities_count, (void)algorithms,
        (void)algorithms_count;
    pthread_mutex_lock(&own.lock);
    look_if_due();
    *chain = own.now->chain;
    *count = own.now->count;
    *key = own.now->key;
    pthread_mutex_unlock(&own.lock);
    return 0;
}

const struct MHD_OptionItem *certificate_options(bool is_https)
{
    static const struct MHD_OptionItem plain[] = {{MHD_OPTION_END, 0, NULL}};
    static const struct MHD_OptionItem https[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK, 0, (void *)(uintptr_t)on_handshake},
        {MHD_OPTION_HTTPS_PRIORITIES, 0,
         (void *)(uintptr_t) "SECURE128:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"},
        {MHD_OPTION_END, 0, NULL}};

    return is_https ? https : plain;
}

void certificate_show(gnutls_certificate_credentials_t credentials)
{
    gnutls_certificate_set_retrieve_function2(credentials, on_handshake);
}
