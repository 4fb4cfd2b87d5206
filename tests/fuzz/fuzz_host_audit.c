/* Whatever a record, a command's origin or the spool holds, each audit line has the documented form. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/pool.h"
#include "host/audit_spool.h"
#include "meta/audit.h"
#include "meta/command_codec.h"
#include "meta/level.h"
#include "meta/pack.h"
#include "tests/unit/meta/command_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_line(struct log_sink *sink, const char *line, uint32_t len)
{
    static const char *const keys[] = {"type",   "via",    "user",  "claim", "from",  "action",
                                       "target", "result", "index", "count", "detail"};
    char text[AUDIT_LINE_MAX + 1] = "", start[16];

    (void)sink;
    check(len <= AUDIT_LINE_MAX);
    const char *at = strstr(memcpy(text, line, len), " type=");
    check(at != NULL);
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        const size_t start_len = (size_t)snprintf(start, sizeof(start), " %s=\"", keys[i]);
        if (strncmp(at, start, start_len) != 0)
            continue;
        for (at += start_len; *at != '"'; at++)
            check(*at >= ' ' && *at <= '~' && *at != '\\');
        at++;
    }
    check(*at == '\n' && at + 1 == text + len);
}

static uint64_t wall_us(struct log_sink *sink)
{
    static uint64_t now_us;

    (void)sink;
    return now_us += 10000;
}

static void log_command(struct slice bytes)
{
    static uint64_t memory[META_COMMAND_ARENA / 8];
    struct meta_arena arena = {(uint8_t *)memory, sizeof(memory), 0};
    struct meta_command c;
    struct unpack u;

    unpack_init(&u, bytes);
    if (meta_command_decode(&u, &arena, &c) == 0)
        meta_audit_commit(&c, META_LEVEL_LAST, 1);
}

/* Three bytes of control, then texts that end with zeros. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct log_sink sink = {check_line, wall_us};
    char spool[4096];
    const char *t[8];
    struct pack p;

    if (size < 3)
        return 0;
    audit_set_sink(&sink);
    char *texts = memcpy(mem_zalloc(size + COUNT_OF(t)), data, size);
    for (size_t i = 0; i < COUNT_OF(t); i++)
        t[i] = i == 0 ? texts + 3 : t[i - 1] + strlen(t[i - 1]) + 1;
    const struct audit_actor actor = {t[0], t[1], t[2], t[3]};
    audit_log(&(struct audit_record){(enum audit_type)(data[0] % (AUDIT_REFUSAL + 1)), actor, t[4],
                                     t[5], t[6], t[7], data[1]});

    struct meta_command c = {.kind = (enum meta_kind)(1 + data[0] % META_KIND_LAST),
                             .origin = {data[1], actor, t[4], t[5]}};
    command_put_text(&c, "name", t[6]);
    command_put_text(&c, "value", t[7]);
    pack_init_growing(&p);
    meta_command_encode(&p, &c);
    p.base[p.len - 1 - data[1] % p.len] ^= data[2];
    log_command((struct slice){p.base, p.len});
    pack_deinit(&p);

    audit_spool_log((const char *)data, size);
    snprintf(spool, sizeof(spool),
             "{\"is_secret\":true,\"uid\":0,\"time_ms\":1,\"claim\":\"%s\",\"action\":\"%s\","
             "\"target\":\"\"}",
             t[0], t[1]);
    audit_spool_log(spool, strlen(spool));
    free(texts);
    return 0;
}
