#include "node/config/conf.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/ini.h"
#include "base/pool.h"
#include "base/text.h"
#include "gw/s3/s3.h"
#include "host/address.h"
#include "host/kek_source.h"
#include "host/setup.h"
#include "io/whole_file.h"
#include "osd/osd.h"
#include "node/disks/loop_plan.h"

enum {
    SCRUB_PERIOD_MIN_S = 60,
    SCRUB_PERIOD_MAX_S = 366 * 86400,
    SCRUB_RATE_MIN = 1 << 20,
    BUSY_POLL_MAX_US = 1000,
    CONF_FILE_MAX = 1 << 20,
};

/* The place of a word, in any case, among `words`; -1: it is none of them. */
static int conf_word(const char *text, const char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcasecmp(text, words[i]) == 0)
            return (int)i;
    }
    return -1;
}

static bool conf_is_off(const char *text)
{
    return strcasecmp(text, "off") == 0;
}

static bool conf_log_level(const char *text, enum log_level *out)
{
    static const char *const names[] = {"debug", "info", "warn", "error"};
    int level = conf_word(text, names, COUNT_OF(names));

    *out = level >= 0 ? (enum log_level)level : *out;
    return level >= 0;
}

/* A path that a URL can name as it is. */
static bool conf_socket(const char *path, char dst[NODE_SOCKET_MAX])
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/";

    return path[0] == '/' && path[strspn(path, allowed)] == '\0' &&
           str_copy(dst, NODE_SOCKET_MAX, path);
}

/* "IP:PORT", "unix:/PATH", "IP:PORT,unix:/PATH" or "off". */
static bool conf_nbd(struct node_conf *conf, const char *text)
{
    static const char prefix[] = "unix:";
    const char *socket = strstr(text, prefix);
    size_t len = socket != NULL ? (size_t)(socket - text) : strlen(text);
    char addr[LOOP_ADDR_STR];

    conf->nbd_given = true;
    conf->nbd_off = len == 0 || conf_is_off(text);
    conf->nbd_socket[0] = '\0';
    if (socket != NULL && !conf_socket(socket + strlen(prefix), conf->nbd_socket))
        return false;
    if (conf->nbd_off)
        return text[0] != '\0';
    if (socket != NULL && text[--len] != ',')
        return false;
    if (len >= sizeof(addr))
        return false;
    memcpy(addr, text, len);
    addr[len] = '\0';
    return loop_addr_parse(addr, &conf->nbd);
}

/* "IP:PORT" or "off". */
static bool conf_port(const char *text, bool *given, bool *off, struct loop_addr *addr)
{
    *given = true;
    *off = conf_is_off(text);
    return *off || loop_addr_parse(text, addr);
}

static bool conf_nfs(struct node_conf *conf, const char *text)
{
    return conf_port(text, &conf->nfs_given, &conf->nfs_off, &conf->nfs);
}

static bool conf_nvme(struct node_conf *conf, const char *text)
{
    return conf_port(text, &conf->nvme_given, &conf->nvme_off, &conf->nvme);
}

static bool conf_portmapper(struct node_conf *conf, const char *text)
{
    if (strcasecmp(text, "auto") != 0)
        return conf_port(text, &conf->portmapper_given, &conf->portmapper_off, &conf->portmapper);
    conf->portmapper_given = conf->portmapper_off = false;
    return true;
}

static bool conf_s3(struct node_conf *conf, const char *text)
{
    return conf_port(text, &conf->s3_given, &conf->s3_off, &conf->s3);
}

static bool conf_domains(struct node_conf *conf, const char *text)
{
    return s3_domains_are_valid(text) && str_copy(conf->s3_domains, sizeof(conf->s3_domains), text);
}

static bool conf_http(struct node_conf *conf, const char *text)
{
    return conf_port(text, &conf->http_given, &conf->http_off, &conf->http);
}

/* "14d", "36 hours" or "off". */
static bool conf_period(const char *text, uint64_t *out)
{
    uint64_t ns = 0;

    if (!conf_is_off(text) && (!str_to_ns(text, &ns) || ns < SCRUB_PERIOD_MIN_S * NS_PER_S ||
                               ns > SCRUB_PERIOD_MAX_S * NS_PER_S))
        return false;
    *out = ns / NS_PER_S;
    return true;
}

static bool conf_switch(const char *text, bool *out)
{
    *out = strcasecmp(text, "on") == 0;
    return *out || conf_is_off(text);
}

static bool conf_tls(const char *text, enum conf_tls *out)
{
    static const char *const names[] = {"on", "always", "off"};
    int choice = conf_word(text, names, COUNT_OF(names));

    *out = choice >= 0 ? (enum conf_tls)choice : *out;
    return choice >= 0;
}

static bool conf_nbd_tls(const char *text, enum nbd_tls_rule *out)
{
    static const char *const names[] = {
        [NBD_TLS_OFF] = "off", [NBD_TLS_OFFERED] = "on", [NBD_TLS_REQUIRED] = "required"};
    int choice = conf_word(text, names, COUNT_OF(names));

    *out = choice >= 0 ? (enum nbd_tls_rule)choice : *out;
    return choice >= 0;
}

static bool conf_discard(const char *text, enum store_discard *out)
{
    static const char *const names[] = {"auto", "on", "off"};
    int choice = conf_word(text, names, COUNT_OF(names));

    *out = choice >= 0 ? (enum store_discard)choice : *out;
    return choice >= 0;
}

/* "800ms" or "2.5 s". */
static bool conf_ms(const char *text, uint32_t min, uint32_t max, uint32_t *out)
{
    uint64_t ns;

    if (!str_to_ns(text, &ns) || ns < min * NS_PER_MS || ns > max * NS_PER_MS)
        return false;
    *out = (uint32_t)(ns / NS_PER_MS);
    return true;
}

/* "50us", "auto" or "off". */
static bool conf_busy_poll(const char *text, uint64_t *out_ns)
{
    uint64_t ns = 0;

    if (strcasecmp(text, "auto") == 0)
        ns = LOOP_BUSY_POLL_NS;
    else if (!conf_is_off(text) &&
             (!str_to_ns(text, &ns) || ns < 1000 || ns > BUSY_POLL_MAX_US * 1000))
        return false;
    *out_ns = ns;
    return true;
}

/* "8", or "auto" for 0. */
static bool conf_threads(const char *text, uint32_t max, uint32_t *out)
{
    uint64_t count = 0;

    if (strcasecmp(text, "auto") != 0 && (!str_to_u64(text, &count) || count < 1 || count > max))
        return false;
    *out = (uint32_t)count;
    return true;
}

/* A loop starts with its first disk, so the most that there can be gives each disk its own. */
static bool conf_disk_loops(const char *text, uint32_t *out)
{
    if (strcasecmp(text, "per-disk") != 0)
        return conf_threads(text, DISK_LOOPS_MAX, out);
    *out = DISK_LOOPS_MAX;
    return true;
}

/* "a.example, 10.0.0.2:7401". */
static bool conf_contacts(struct node_conf *conf, const char *text)
{
    char list[NODE_CONTACTS_MAX * (LOOKUP_HOST_MAX + 16)], *rest;

    conf->contacts_count = 0;
    if (!str_copy(list, sizeof(list), text))
        return false;
    for (char *one = strtok_r(list, ", \t", &rest); one != NULL;
         one = strtok_r(NULL, ", \t", &rest)) {
        if (conf->contacts_count == NODE_CONTACTS_MAX ||
            !lookup_name_parse(one, ADDRESS_PORT, &conf->contacts[conf->contacts_count++]))
            return false;
    }
    return conf->contacts_count > 0;
}

static bool conf_byte(const char *text, uint8_t *out)
{
    uint64_t number;

    if (!str_to_u64(text, &number) || number > UINT8_MAX)
        return false;
    *out = (uint8_t)number;
    return true;
}

enum conf_key {
    CONF_NAME,
    CONF_DIR,
    CONF_LOCATION,
    CONF_LISTEN,
    CONF_ADVERTISE,
    CONF_TLS,
    CONF_RDMA,
    CONF_RDMA_CLASS,
    CONF_CONTACTS,
    CONF_S3_TLS,
    CONF_HTTP_TLS,
    CONF_HTTP_API,
    CONF_CERTIFICATE,
    CONF_CERTIFICATE_KEY,
    CONF_CERTIFICATE_NAMES,
    CONF_NBD,
    CONF_NBD_TLS,
    CONF_NBD_KEYS,
    CONF_NVME,
    CONF_NVME_DISCOVERY,
    CONF_NFS,
    CONF_PORTMAPPER,
    CONF_HAIRPIN,
    CONF_S3,
    CONF_PUBLIC_READ,
    CONF_S3_DOMAIN,
    CONF_HTTP,
    CONF_LOG,
    CONF_IO,
    CONF_BUSY_POLL,
    CONF_LOOPS,
    CONF_DISK_LOOPS,
    CONF_S3_WORKERS,
    CONF_SCRUB_PERIOD,
    CONF_SCRUB_RATE,
    CONF_DISCARD,
    CONF_KEY_DIR,
    CONF_KEY_COMMAND,
    CONF_KEY_NAME,
    CONF_LEASE,
    CONF_WRITE,
    CONF_SILENCE,
    CONF_ELECTION,
    CONF_REFUSAL,
    CONF_COUNT
};

static const struct {
    const char *section, *key;
    enum conf_key what;
} conf_keys[] = {
    {"disk", "scrub_period", CONF_SCRUB_PERIOD},
    {"disk", "scrub_rate", CONF_SCRUB_RATE},
    {"disk", "discard", CONF_DISCARD},
    {"disk", "key_dir", CONF_KEY_DIR},
    {"disk", "key_command", CONF_KEY_COMMAND},
    {"disk", "key_name", CONF_KEY_NAME},
    {"node", "name", CONF_NAME},
    {"node", "dir", CONF_DIR},
    {"node", "location", CONF_LOCATION},
    {"node", "io", CONF_IO},
    {"node", "busy_poll", CONF_BUSY_POLL},
    {"node", "loops", CONF_LOOPS},
    {"node", "disk_loops", CONF_DISK_LOOPS},
    {"net", "listen", CONF_LISTEN},
    {"net", "advertise", CONF_ADVERTISE},
    {"net", "tls", CONF_TLS},
    {"net", "rdma", CONF_RDMA},
    {"net", "rdma_traffic_class", CONF_RDMA_CLASS},
    {"net", "contacts", CONF_CONTACTS},
    {"nbd", "listen", CONF_NBD},
    {"nbd", "tls", CONF_NBD_TLS},
    {"nbd", "keys", CONF_NBD_KEYS},
    {"nvme", "listen", CONF_NVME},
    {"nvme", "discovery", CONF_NVME_DISCOVERY},
    {"log", "level", CONF_LOG},
    {"timers", "lease", CONF_LEASE},
    {"timers", "write", CONF_WRITE},
    {"timers", "silence", CONF_SILENCE},
    {"timers", "election", CONF_ELECTION},
    {"timers", "refusal", CONF_REFUSAL},
    {"nfs", "listen", CONF_NFS},
    {"nfs", "portmapper", CONF_PORTMAPPER},
    {"nfs", "hairpin", CONF_HAIRPIN},
    {"s3", "listen", CONF_S3},
    {"s3", "public_read", CONF_PUBLIC_READ},
    {"s3", "domain", CONF_S3_DOMAIN},
    {"s3", "tls", CONF_S3_TLS},
    {"s3", "workers", CONF_S3_WORKERS},
    {"http", "listen", CONF_HTTP},
    {"http", "tls", CONF_HTTP_TLS},
    {"http", "api", CONF_HTTP_API},
    {"tls", "certificate", CONF_CERTIFICATE},
    {"tls", "key", CONF_CERTIFICATE_KEY},
    {"tls", "names", CONF_CERTIFICATE_NAMES},
};

/* What a key takes, for whoever wrote something else. */
static const char *const conf_takes[CONF_COUNT] = {
    [CONF_NAME] =
        "a name that starts with a letter or digit and continues with A-Z a-z 0-9 . _ / -",
    [CONF_DIR] = "a path",
    [CONF_LOCATION] =
        "a name that starts with a letter or digit and continues with A-Z a-z 0-9 . _ / -",
    [CONF_LISTEN] = "IP:PORT",
    [CONF_ADVERTISE] = "IP:PORT",
    [CONF_TLS] = "on, always or off",
    [CONF_RDMA] = "off, auto or the name of a device, such as mlx5_0",
    [CONF_RDMA_CLASS] = "a number from 0 to 255",
    [CONF_CONTACTS] =
        "up to 8 host names or addresses, each with an optional :PORT, separated by commas",
    [CONF_NBD] = "IP:PORT, unix:/PATH, both separated by a comma, or off",
    [CONF_NBD_TLS] = "off, on or required",
    [CONF_NBD_KEYS] = "a path",
    [CONF_NVME] = "IP:PORT or off",
    [CONF_NVME_DISCOVERY] = "on or off",
    [CONF_NFS] = "IP:PORT or off",
    [CONF_PORTMAPPER] = "auto, IP:PORT or off",
    [CONF_HAIRPIN] = "on or off",
    [CONF_S3] = "IP:PORT or off",
    [CONF_PUBLIC_READ] = "on or off",
    [CONF_S3_DOMAIN] =
        "a name such as s3.example.org, without a port, or several separated by commas",
    [CONF_HTTP] = "IP:PORT or off",
    [CONF_S3_TLS] = "on or off",
    [CONF_HTTP_TLS] = "on or off",
    [CONF_HTTP_API] = "on or off",
    [CONF_CERTIFICATE] = "a path",
    [CONF_CERTIFICATE_KEY] = "a path",
    [CONF_CERTIFICATE_NAMES] = "names or addresses, separated by commas",
    [CONF_LOG] = "debug, info, warn or error",
    [CONF_IO] = "auto, uring or uv",
    [CONF_BUSY_POLL] = "a time such as 50us, up to 1000us, or auto or off",
    [CONF_LOOPS] = "a number from 1 to 16, or auto",
    [CONF_DISK_LOOPS] = "a number from 1 to 64, per-disk or auto",
    [CONF_S3_WORKERS] = "a number from 1 to 64, or auto",
    [CONF_SCRUB_PERIOD] = "a time such as 14d or 36 hours, from 1m to 366d, or off",
    [CONF_SCRUB_RATE] = "bytes per second such as 64M, at least 1M",
    [CONF_DISCARD] = "auto, on or off",
    [CONF_KEY_DIR] = "an absolute path",
    [CONF_KEY_COMMAND] = "the absolute path of a program, without arguments",
    [CONF_KEY_NAME] = "a name of up to 63 of A-Z a-z 0-9 . _ - that starts with a letter or digit",
    [CONF_LEASE] = "a time such as 800ms or 2s, from 500ms to 3s",
    [CONF_WRITE] = "a time such as 800ms or 2s, from 200ms to 60s",
    [CONF_SILENCE] = "a time such as 800ms or 2s, from 500ms to 60s",
    [CONF_ELECTION] = "a time such as 800ms or 2s, from 200ms to 30s",
    [CONF_REFUSAL] = "dead or ignore",
};

static const char *const conf_defaults[CONF_COUNT] = {
    [CONF_NBD] = "127.0.0.1:10809",
    [CONF_NFS] = "127.0.0.1:2049",
    [CONF_S3] = "127.0.0.1:9000",
    [CONF_HTTP] = "127.0.0.1:7480",
};

/* Where nodes find each other. */
static bool conf_addresses(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_CONTACTS)
        return conf_contacts(conf, value);
    conf->listen_given |= what == CONF_LISTEN;
    conf->advertise_given |= what == CONF_ADVERTISE;
    return loop_addr_parse(value, what == CONF_LISTEN ? &conf->listen : &conf->advertise);
}

/* Who can read what goes over the network. */
static bool conf_network(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_TLS)
        return conf_tls(value, &conf->tls);
    if (what == CONF_RDMA)
        return name_is_valid(value) && str_copy(conf->rdma, sizeof(conf->rdma), value);
    if (what == CONF_NBD_TLS)
        return conf_nbd_tls(value, &conf->nbd_tls);
    return conf_switch(value, what == CONF_S3_TLS ? &conf->s3_tls : &conf->http_tls);
}

/* What clients that encrypt are shown, and have to show. */
static bool conf_certificate(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_NBD_KEYS)
        return str_copy(conf->nbd_keys, sizeof(conf->nbd_keys), value);
    if (what == CONF_CERTIFICATE)
        return str_copy(conf->certificate, sizeof(conf->certificate), value);
    if (what == CONF_CERTIFICATE_KEY)
        return str_copy(conf->certificate_key, sizeof(conf->certificate_key), value);
    return str_copy(conf->certificate_names, sizeof(conf->certificate_names), value);
}

static bool conf_listener(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_NBD)
        return conf_nbd(conf, value);
    if (what == CONF_NVME)
        return conf_nvme(conf, value);
    if (what == CONF_NVME_DISCOVERY)
        return conf_switch(value, &conf->nvme_discovery);
    if (what == CONF_NFS)
        return conf_nfs(conf, value);
    if (what == CONF_PORTMAPPER)
        return conf_portmapper(conf, value);
    return what == CONF_S3 ? conf_s3(conf, value) : conf_http(conf, value);
}

static bool conf_threading(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_IO)
        return loop_kind_parse(value, &conf->io);
    if (what == CONF_BUSY_POLL)
        return conf_busy_poll(value, &conf->busy_poll_ns);
    if (what == CONF_DISK_LOOPS)
        return conf_disk_loops(value, &conf->disk_loops);
    if (what == CONF_S3_WORKERS)
        return conf_threads(value, S3_WORKERS_MAX, &conf->s3_workers);
    return conf_threads(value, NODE_GATEWAYS_MAX, &conf->loops);
}

static bool conf_public_read(struct node_conf *conf, const char *value)
{
    conf->s3_private = conf_is_off(value);
    return conf->s3_private || strcasecmp(value, "on") == 0;
}

static bool conf_refusal(struct node_conf *conf, const char *value)
{
    conf->refusals_ignored = strcasecmp(value, "ignore") == 0;
    return conf->refusals_ignored || strcasecmp(value, "dead") == 0;
}

static bool conf_disk(struct node_conf *conf, enum conf_key what, const char *value)
{
    if (what == CONF_SCRUB_PERIOD)
        return conf_period(value, &conf->scrub_period_s);
    if (what == CONF_SCRUB_RATE)
        return str_to_size(value, &conf->scrub_rate) && conf->scrub_rate >= SCRUB_RATE_MIN;
    if (what == CONF_DISCARD)
        return conf_discard(value, &conf->discard);
    if (what == CONF_KEY_NAME)
        return kek_name_is_valid(value) && str_copy(conf->key_name, sizeof(conf->key_name), value);
    if (what == CONF_KEY_DIR)
        return value[0] == '/' && str_copy(conf->key_dir, sizeof(conf->key_dir), value);
    return value[0] == '/' && strpbrk(value, " \t") == NULL &&
           str_copy(conf->key_command, sizeof(conf->key_command), value);
}

static bool conf_set(struct node_conf *conf, enum conf_key what, const char *value)
{
    switch (what) {
    case CONF_NAME:
        return name_is_valid(value) && str_copy(conf->name, sizeof(conf->name), value);
    case CONF_DIR:
        return conf->dir[0] != '\0' || str_copy(conf->dir, sizeof(conf->dir), value);
    case CONF_LOCATION:
        return name_is_valid(value) && str_copy(conf->location, sizeof(conf->location), value);
    case CONF_LISTEN:
    case CONF_ADVERTISE:
    case CONF_CONTACTS:
        return conf_addresses(conf, what, value);
    case CONF_RDMA_CLASS:
        return conf_byte(value, &conf->rdma_traffic_class);
    case CONF_S3_TLS:
    case CONF_HTTP_TLS:
    case CONF_NBD_TLS:
    case CONF_TLS:
    case CONF_RDMA:
        return conf_network(conf, what, value);
    case CONF_HTTP_API:
    case CONF_HAIRPIN:
        return conf_switch(value, what == CONF_HAIRPIN ? &conf->nfs_hairpin : &conf->http_api);
    case CONF_NBD_KEYS:
    case CONF_CERTIFICATE:
    case CONF_CERTIFICATE_KEY:
    case CONF_CERTIFICATE_NAMES:
        return conf_certificate(conf, what, value);
    case CONF_NBD:
    case CONF_NVME:
    case CONF_NVME_DISCOVERY:
    case CONF_NFS:
    case CONF_S3:
    case CONF_HTTP:
    case CONF_PORTMAPPER:
        return conf_listener(conf, what, value);
    case CONF_PUBLIC_READ:
        return conf_public_read(conf, value);
    case CONF_S3_DOMAIN:
        return conf_domains(conf, value);
    case CONF_LOG:
        return conf_log_level(value, &conf->log_level);
    case CONF_IO:
    case CONF_BUSY_POLL:
    case CONF_LOOPS:
    case CONF_DISK_LOOPS:
    case CONF_S3_WORKERS:
        return conf_threading(conf, what, value);
    case CONF_SCRUB_PERIOD:
    case CONF_SCRUB_RATE:
    case CONF_DISCARD:
    case CONF_KEY_DIR:
    case CONF_KEY_COMMAND:
    case CONF_KEY_NAME:
        return conf_disk(conf, what, value);
    case CONF_LEASE:
        return conf_ms(value, 500, OSD_LEASE_MS, &conf->lease_ms);
    case CONF_WRITE:
        return conf_ms(value, 200, 60000, &conf->write_ms);
    case CONF_SILENCE:
        return conf_ms(value, 500, 60000, &conf->silence_ms);
    case CONF_ELECTION:
        return conf_ms(value, 200, 30000, &conf->election_ms);
    case CONF_REFUSAL:
        return conf_refusal(conf, value);
    case CONF_COUNT:
        break;
    }
    return false;
}

/* CONF_COUNT: there is no such key. */
static enum conf_key conf_find(const char *section, const char *key)
{
    for (size_t k = 0; section != NULL && k < COUNT_OF(conf_keys); k++) {
        if (strcmp(conf_keys[k].section, section) == 0 && strcmp(conf_keys[k].key, key) == 0)
            return conf_keys[k].what;
    }
    return CONF_COUNT;
}

/* A file that is being read, and which of its lines are in effect. */
struct conf_file {
    const char *path;
    const char *values[CONF_COUNT]; /* NULL: not set */
    uint32_t lines[CONF_COUNT];
};

static bool conf_is_wildcard(const struct loop_addr *addr)
{
    static const uint8_t zeros[sizeof(addr->ip)];
    const size_t prefix = loop_addr_is_v4(addr) ? 12 : 0;

    return memcmp(addr->ip + prefix, zeros, sizeof(zeros) - prefix) == 0;
}

/* For a line that has just been accepted. */
static void conf_note_mistake(struct node_conf *conf, const struct conf_file *f,
                              const struct ini *i, enum conf_key what)
{
    const enum conf_key meant = conf_find(i->commented, i->key);
    char text[200];

    if (meant != CONF_COUNT && meant != what)
        snprintf(text, sizeof(text),
                 "`%.20s` applies to [%.20s], because [%.20s] in line %u is commented out", i->key,
                 i->section, i->commented, i->commented_line);
    else if (f->values[what] != NULL && strcmp(f->values[what], i->value) != 0)
        snprintf(text, sizeof(text), "[%.20s] %.20s is already set in line %u, to another value",
                 i->section, i->key, f->lines[what]);
    else if (what == CONF_ADVERTISE &&
             (conf_is_wildcard(&conf->advertise) || conf->advertise.port == 0))
        snprintf(text, sizeof(text), "[net] advertise is %.60s, where no other host can connect",
                 i->value);
    else
        return;
    if (conf->mistake[0] == '\0')
        snprintf(conf->mistake, sizeof(conf->mistake), "%.100s line %u: %s", f->path, i->line,
                 text);
}

/* False: the problem says what is wrong, and somebody else where. */
static bool conf_take(struct node_conf *conf, struct conf_file *f, const struct ini *i,
                      struct problem *p)
{
    const enum conf_key what = conf_find(i->section, i->key);

    if (what == CONF_COUNT) {
        problem_set(p, PROBLEM_USAGE, "bad_config", "the node file has no key [%.40s] %.100s",
                    i->section, i->key);
        if (conf_find(i->commented, i->key) != CONF_COUNT)
            problem_why(p, "[%.40s] in line %u is commented out", i->commented, i->commented_line);
        problem_action(p, "see man skerry.conf for all keys");
        return false;
    }
    if (!conf_set(conf, what, i->value)) {
        problem_set(p, PROBLEM_USAGE, "bad_config", "[%.40s] %.40s cannot be \"%.100s\"",
                    i->section, i->key, i->value);
        problem_why(p, "it must be %s", conf_takes[what]);
        problem_action(p, "correct the line; man skerry.conf says what it means");
        return false;
    }
    conf->log_given |= what == CONF_LOG;
    conf->scrub_period_given |= what == CONF_SCRUB_PERIOD;
    conf_note_mistake(conf, f, i, what);
    if (what == CONF_SCRUB_PERIOD && str_may_mean_months(i->value))
        snprintf(conf->warning, sizeof(conf->warning), "%.100s line %u: " NOT_MONTHS_WARNING,
                 f->path, i->line, i->value);
    if (what != CONF_DIR || f->values[what] == NULL) { /* the first `dir` wins */
        f->values[what] = i->value;
        f->lines[what] = i->line;
    }
    return true;
}

static void conf_print(const struct conf_file *f, FILE *out)
{
    enum { COLUMN = 44 };

    for (size_t k = 0; k < COUNT_OF(conf_keys); k++) {
        const enum conf_key what = conf_keys[k].what;
        const char *value = f->values[what] != NULL ? f->values[what] : conf_defaults[what];
        if (value == NULL)
            continue;
        const int len = fprintf(out, "[%s] %s = %s", conf_keys[k].section, conf_keys[k].key, value);
        const int pad = len < COLUMN ? COLUMN - len : 1;
        if (f->values[what] != NULL)
            fprintf(out, "%*s# line %u\n", pad, "", f->lines[what]);
        else
            fprintf(out, "%*s# default\n", pad, "");
    }
    fflush(out); /* before an error on stderr */
}

static int conf_read_file(const char *path, bool must_exist, FILE *values, struct node_conf *conf,
                          struct problem *p)
{
    size_t len;
    char *text;
    const int error = whole_file_read(path, CONF_FILE_MAX, &text, &len);
    enum ini_step step = INI_END;
    struct conf_file file = {.path = path};
    struct ini i;

    if (!must_exist && (error == -ENOENT || error == -ENOTDIR))
        return 0;
    if (error < 0) {
        problem_set(p, PROBLEM_USAGE, "bad_config", "cannot read %.200s", path);
        problem_why(p, "%s", strerror(-error));
        return -1;
    }
    ini_init(&i, text, len);
    while ((step = ini_next(&i)) == INI_PAIR && conf_take(conf, &file, &i, p)) {
    }
    if (step == INI_BAD) {
        problem_set(p, PROBLEM_USAGE, "bad_config", "%s", i.why);
        problem_action(p, "correct the line; man skerry.conf has an example");
    }
    if (step == INI_END && values != NULL)
        conf_print(&file, values);
    free(text);
    if (step == INI_END)
        return 0;
    char message[PROBLEM_TEXT_MAX], where[24] = "";
    str_copy(message, sizeof(message), p->message);
    if (i.line > 0)
        snprintf(where, sizeof(where), " line %u", i.line);
    snprintf(p->message, sizeof(p->message), "%.100s%s: %.250s", path, where, message);
    return -1;
}

/* Behind the files and the options. */
static void conf_note_ports(struct node_conf *conf, const struct node_options *c)
{
    const bool given[CONF_PORTS] = {conf->listen_given, conf->nbd_given,  conf->nfs_given,
                                    conf->s3_given,     conf->http_given, conf->nvme_given};
    const char *const options[CONF_PORTS] = {c->listen, c->nbd, c->nfs, c->s3, c->http, c->nvme};

    for (size_t i = 0; i < CONF_PORTS; i++)
        conf->from_file[i] = given[i] && options[i] == NULL;
}

static int conf_read_variable(struct node_conf *conf, enum conf_key what, const char *name,
                              struct problem *p)
{
    const char *value = getenv(name);

    if (value == NULL || value[0] == '\0' || conf_set(conf, what, value))
        return 0;
    return problem_set(p, PROBLEM_USAGE, "usage", "%s must be %s, not \"%.60s\"", name,
                       conf_takes[what], value);
}

static int conf_read_options(const struct node_options *c, struct node_conf *conf,
                             struct problem *p)
{
    const char *listen = c->listen, *nbd = c->nbd;
    const char *log = c->log, *io = c->io;
    const char *nfs = c->nfs, *http = c->http;
    const char *s3 = c->s3;
    if (listen != NULL) {
        conf->listen_given = true;
        if (setup_parse_addr(listen, "--listen", &conf->listen, p) < 0)
            return -1;
    }
    if (nbd != NULL && !conf_nbd(conf, nbd))
        return problem_set(p, PROBLEM_USAGE, "invalid_address", "--nbd must be %s, not \"%.100s\"",
                           conf_takes[CONF_NBD], nbd);
    if (c->nvme != NULL && !conf_nvme(conf, c->nvme))
        return problem_set(p, PROBLEM_USAGE, "invalid_address", "--nvme must be %s, not \"%.100s\"",
                           conf_takes[CONF_NVME], c->nvme);
    if (nfs != NULL && !conf_nfs(conf, nfs))
        return problem_set(p, PROBLEM_USAGE, "invalid_address", "--nfs must be %s, not \"%.100s\"",
                           conf_takes[CONF_NFS], nfs);
    if (s3 != NULL && !conf_s3(conf, s3))
        return problem_set(p, PROBLEM_USAGE, "invalid_address", "--s3 must be %s, not \"%.100s\"",
                           conf_takes[CONF_S3], s3);
    if (http != NULL && !conf_http(conf, http))
        return problem_set(p, PROBLEM_USAGE, "invalid_address", "--http must be %s, not \"%.100s\"",
                           conf_takes[CONF_HTTP], http);
    if (io != NULL && !loop_kind_parse(io, &conf->io))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--io must be auto, uring or uv, not \"%.60s\"", io);
    if (conf_read_variable(conf, CONF_LOOPS, "SKERRY_LOOPS", p) < 0 ||
        conf_read_variable(conf, CONF_DISK_LOOPS, "SKERRY_DISK_LOOPS", p) < 0)
        return -1;
    if (log == NULL)
        log = getenv("SKERRY_LOG");
    conf->log_given |= log != NULL;
    if (log != NULL && !conf_log_level(log, &conf->log_level))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--log must be debug, info, warn or error, not \"%.60s\"", log);
    return 0;
}

static void conf_init(struct node_conf *conf)
{
    memset(conf, 0, sizeof(*conf));
    conf->log_level = (enum log_level)map_config(NULL, SETTING_LOG_LEVEL);
    conf->busy_poll_ns = LOOP_BUSY_POLL_NS;
    conf->nvme_off = true;
    conf->nvme_discovery = true;
    str_copy(conf->key_dir, sizeof(conf->key_dir), KEK_DEFAULT_DIR);
    conf->scrub_period_s = map_config(NULL, SETTING_SCRUB_PERIOD) / NS_PER_S;
    loop_addr_parse(conf_defaults[CONF_NBD], &conf->nbd);
    loop_addr_parse(conf_defaults[CONF_NFS], &conf->nfs);
    loop_addr_parse(conf_defaults[CONF_S3], &conf->s3);
    loop_addr_parse(conf_defaults[CONF_HTTP], &conf->http);
}

int node_conf_read(const struct node_options *c, struct node_conf *out, struct problem *p)
{
    char own[NODEDIR_PATH_MAX];
    const char *file = c->config;
    const char *admin = c->target.admin != NULL ? c->target.admin : getenv("SKERRY_ADMIN");

    conf_init(out);
    out->admin_of_env = c->target.admin == NULL && admin != NULL && admin[0] != '\0';
    if (c->target.dir != NULL && !str_copy(out->dir, sizeof(out->dir), c->target.dir))
        return problem_set(p, PROBLEM_USAGE, "usage", "--dir is too long");
    if (conf_read_file(file != NULL ? file : "/etc/skerry/node.conf", file != NULL, NULL, out, p) <
        0)
        return -1;
    if (out->dir[0] == '\0')
        str_copy(out->dir, sizeof(out->dir), target_dir(&c->target));
    if (!nodedir_path(out->dir, "node.conf", own, sizeof(own)))
        return problem_set(p, PROBLEM_USAGE, "usage", "--dir is too long");
    if ((file == NULL && conf_read_file(own, false, NULL, out, p) < 0) ||
        conf_read_options(c, out, p) < 0)
        return -1;
    conf_note_ports(out, c);
    if (admin != NULL && !str_copy(out->admin, sizeof(out->admin), admin))
        return problem_set(p, PROBLEM_USAGE, "path_too_long", "--admin is too long");
    return 0;
}

const char *const conf_port_names[CONF_PORTS] = {"listen", "nbd", "nfs", "s3", "http", "nvme"};

/* What the last run remembers, unless a node file said it then. NULL: nothing. */
static const char *conf_remembered(const json_t *ports, enum conf_port port)
{
    const char *name = conf_port_names[port];
    const json_t *from_file = json_object_get(ports, "from_file");

    for (size_t i = 0; i < json_array_size(from_file); i++) {
        const char *other = json_string_value(json_array_get(from_file, i));
        if (other != NULL && strcmp(other, name) == 0)
            return NULL;
    }
    return json_string_value(json_object_get(ports, name));
}

/* What would serve others without the encryption that is wanted elsewhere in the file. */
static int conf_check_secrecy(const struct node_conf *conf, struct problem *p)
{
    if (conf->http_api && !conf->http_off && !conf->http_tls &&
        !loop_addr_is_loopback(&conf->http)) {
        problem_set(p, PROBLEM_USAGE, "api_without_tls",
                    "the admin API cannot be served to other machines without encryption");
        problem_why(p, "[http] has `api = on` and a non-loopback address, and `tls` is off");
        problem_action(p, "add `tls = on` to [http] in the node file");
        return -1;
    }
    return 0;
}

static bool conf_addrs_collide(const struct loop_addr *a, const struct loop_addr *b)
{
    return a->port != 0 && a->port == b->port && loop_addr_is_v4(a) == loop_addr_is_v4(b) &&
           (loop_addr_equal(a, b) || conf_is_wildcard(a) || conf_is_wildcard(b));
}

/* Only those that the file sets: another file or an option may move the others. */
static int conf_check_ports(const struct node_conf *conf, struct problem *p)
{
    const struct {
        const char *section;
        const struct loop_addr *addr;
        bool is_set;
    } ports[CONF_PORTS] = {
        {"net", &conf->listen, conf->listen_given},
        {"nbd", &conf->nbd, conf->nbd_given && !conf->nbd_off},
        {"nfs", &conf->nfs, conf->nfs_given && !conf->nfs_off},
        {"s3", &conf->s3, conf->s3_given && !conf->s3_off},
        {"http", &conf->http, conf->http_given && !conf->http_off},
        {"nvme", &conf->nvme, !conf->nvme_off},
    };

    for (size_t i = 0; i < CONF_PORTS; i++) {
        for (size_t k = i + 1; k < CONF_PORTS; k++) {
            if (!ports[i].is_set || !ports[k].is_set ||
                !conf_addrs_collide(ports[i].addr, ports[k].addr))
                continue;
            problem_set(p, PROBLEM_USAGE, "bad_config", "[%s] and [%s] both listen on port %u",
                        ports[i].section, ports[k].section, ports[i].addr->port);
            problem_action(p, "give each of them a port of its own");
            return -1;
        }
    }
    return 0;
}

int node_conf_check(const char *path, FILE *values, struct node_conf *out, struct problem *p)
{
    conf_init(out);
    if (conf_read_file(path, true, values, out, p) < 0)
        return -1;
    if (out->warning[0] != '\0')
        fprintf(stderr, "warning: %s\n", out->warning);
    if (out->mistake[0] != '\0') {
        problem_set(p, PROBLEM_USAGE, "bad_config", "%s", out->mistake);
        problem_action(p, "correct the file; man skerry.conf has an example");
        return -1;
    }
    return conf_check_ports(out, p) < 0 ? -1 : conf_check_secrecy(out, p);
}

int node_conf_complete(struct node_conf *conf, const struct identity *id, struct problem *p)
{
    if (conf->name[0] != '\0' && strcmp(conf->name, id->name) != 0) {
        problem_set(p, PROBLEM_USAGE, "bad_config",
                    "the node file names this node %.60s, but its name is %.60s", conf->name,
                    id->name);
        problem_why(p, "a node keeps the name that init or join gave it");
        return -1;
    }
    json_t *ports = nodedir_read_ports(conf->dir);
    const char *listen = conf_remembered(ports, CONF_PORT_LISTEN);
    const char *nbd = conf_remembered(ports, CONF_PORT_NBD);
    const char *nfs = conf_remembered(ports, CONF_PORT_NFS);
    const char *s3 = conf_remembered(ports, CONF_PORT_S3);
    const char *http = conf_remembered(ports, CONF_PORT_HTTP);
    const char *nvme = conf_remembered(ports, CONF_PORT_NVME);
    if (!conf->listen_given && (listen == NULL || !loop_addr_parse(listen, &conf->listen)))
        conf->listen = id->listen;
    if (!conf->nbd_given && nbd != NULL)
        loop_addr_parse(nbd, &conf->nbd);
    if (!conf->nfs_given && nfs != NULL)
        loop_addr_parse(nfs, &conf->nfs);
    if (!conf->s3_given && s3 != NULL)
        loop_addr_parse(s3, &conf->s3);
    if (!conf->http_given && http != NULL)
        loop_addr_parse(http, &conf->http);
    if (!conf->nvme_given && nvme != NULL)
        conf->nvme_off = !loop_addr_parse(nvme, &conf->nvme);
    json_decref(ports);

    str_copy(conf->name, sizeof(conf->name), id->name);
    if (conf->listen.port == 0 && setup_free_port(&conf->listen, p) < 0)
        return -1;
    if (!conf->nbd_off && conf->nbd.port == 0 && setup_free_port(&conf->nbd, p) < 0)
        return -1;
    if (!conf->nfs_off && conf->nfs.port == 0 && setup_free_port(&conf->nfs, p) < 0)
        return -1;
    if (!conf->s3_off && conf->s3.port == 0 && setup_free_port(&conf->s3, p) < 0)
        return -1;
    if (!conf->http_off && conf->http.port == 0 && setup_free_port(&conf->http, p) < 0)
        return -1;
    if (!conf->nvme_off && conf->nvme.port == 0 && setup_free_port(&conf->nvme, p) < 0)
        return -1;
    if (!conf->advertise_given)
        conf->advertise = conf->listen;
    return conf_check_secrecy(conf, p);
}
