#include "base/audit.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/redact.h"

/* The longest values, once escaped. Each has its own limit, so none can push another off the line. */
enum { WORD_MAX = 64, PHRASE_MAX = 240, TARGET_MAX = 1200, DETAIL_MAX = 1400, KEYS_MAX = 256 };

static_assert(LOG_PREFIX_MAX + KEYS_MAX + 3 * WORD_MAX + 3 * PHRASE_MAX + TARGET_MAX + DETAIL_MAX <=
                  AUDIT_LINE_MAX,
              "all values fit at once");

static const char *const type_names[] = {
    [AUDIT_CHANGE] = "change", [AUDIT_COMMIT] = "commit",   [AUDIT_SECRET] = "secret",
    [AUDIT_ACCESS] = "access", [AUDIT_REFUSAL] = "refusal",
};

static struct log_sink *sink;

void audit_set_sink(struct log_sink *to)
{
    sink = to;
}

bool audit_is_enabled(void)
{
    return sink != NULL;
}

/* ---- Lines ---- */

struct line {
    char text[AUDIT_LINE_MAX];
    size_t len;
};

static void put(struct line *line, const char *text)
{
    const size_t len = strlen(text);

    check(line->len + len <= sizeof(line->text));
    memcpy(line->text + line->len, text, len);
    line->len += len;
}

/* Percent-encoding leaves no quote in a value, so every reader agrees on where it ends. */
static void put_text(struct line *line, const char *key, const char *value, size_t max)
{
    char redacted[AUDIT_LINE_MAX];

    if (value == NULL || value[0] == '\0')
        return;
    snprintf(redacted, sizeof(redacted), "%s", value);
    redact(redacted);
    value = redacted;
    put(line, " ");
    put(line, key);
    put(line, "=\"");
    for (const size_t end = line->len + max; *value != '\0' && line->len < end; value++) {
        const unsigned char c = (unsigned char)*value;
        char encoded[4] = {*value};
        if (c < ' ' || c > '~' || c == '"' || c == '\\' || c == '%')
            snprintf(encoded, sizeof(encoded), "%%%02X", c);
        put(line, encoded);
    }
    put(line, *value != '\0' ? "...\"" : "\"");
}

static void put_number(struct line *line, const char *key, uint64_t value)
{
    char text[24];

    snprintf(text, sizeof(text), "%" PRIu64, value);
    put_text(line, key, value != 0 ? text : NULL, sizeof(text));
}

static void write_record(const struct audit_record *r, uint64_t suppressed)
{
    struct line line;

    line.len = log_audit_prefix(sink->wall_us(sink), line.text);
    put_text(&line, "type", type_names[r->type], WORD_MAX);
    put_text(&line, "via", r->actor.via, WORD_MAX);
    put_text(&line, "user", r->actor.user, PHRASE_MAX);
    put_text(&line, "claim", r->actor.claim, PHRASE_MAX);
    put_text(&line, "from", r->actor.from, WORD_MAX);
    put_text(&line, "action", r->action, PHRASE_MAX);
    put_text(&line, "target", r->target, TARGET_MAX);
    put_text(&line, "result", r->result != NULL ? r->result : "ok", WORD_MAX);
    put_number(&line, "index", r->index);
    put_number(&line, "count", suppressed);
    put_text(&line, "detail", r->detail, DETAIL_MAX);
    put(&line, "\n");
    sink->write(sink, line.text, (uint32_t)line.len);
}

void audit_detail_add(struct audit_detail *d, const char *fmt, ...)
{
    va_list args;

    if (d->len + 2 >= sizeof(d->text))
        return;
    if (d->len > 0)
        d->text[d->len++] = ' ';
    va_start(args, fmt);
    vsnprintf(d->text + d->len, sizeof(d->text) - d->len, fmt, args);
    va_end(args);
    d->len += strlen(d->text + d->len);
}

/* ---- The rate limit of refusals ---- */

struct source {
    char via[16], user[WORD_MAX], host[WORD_MAX];
    uint64_t refusals;
};

struct window {
    uint64_t start_s;
    uint32_t count;
    struct source sources[AUDIT_SOURCES_MAX + 1]; /* the last is nameless: all that did not fit */
};

/* base/ has no mutex. This spinlock is held for a table lookup, never for a write. */
static atomic_flag window_is_locked = ATOMIC_FLAG_INIT;
static struct window window;

static void window_lock(void)
{
    while (atomic_flag_test_and_set_explicit(&window_is_locked, memory_order_acquire))
        continue;
}

static void window_unlock(void)
{
    atomic_flag_clear_explicit(&window_is_locked, memory_order_release);
}

/* Without the port or the claim, which a client can vary at will. */
static struct source source_of(const struct audit_actor *a)
{
    struct source s = {.refusals = 0};
    const char *from = a->from != NULL ? a->from : "";
    size_t len = strlen(from);

    if (from[0] == '[')
        len = strcspn(++from, "]");
    else if (strchr(from, ':') == strrchr(from, ':'))
        len = strcspn(from, ":");
    snprintf(s.via, sizeof(s.via), "%s", a->via != NULL ? a->via : "");
    snprintf(s.user, sizeof(s.user), "%s", a->user != NULL ? a->user : "");
    snprintf(s.host, sizeof(s.host), "%.*s", (int)len, from);
    return s;
}

/* Counts a refusal. False: it gets no line of its own. */
static bool window_admit(const struct audit_actor *actor)
{
    const struct source source = source_of(actor);
    uint32_t i = 0;

    window_lock();
    while (i < window.count &&
           memcmp(&window.sources[i], &source, offsetof(struct source, refusals)) != 0)
        i++;
    if (i == window.count && i < AUDIT_SOURCES_MAX)
        window.sources[window.count++] = source;
    const bool is_admitted = ++window.sources[i].refusals <= AUDIT_REFUSALS_MAX;
    window_unlock();
    return is_admitted;
}

/* A clock that steps back ends the window too, since the difference is unsigned. */
static void window_end_after(uint64_t age_s)
{
    struct window ended;

    if (sink == NULL)
        return;
    window_lock();
    const uint64_t now_s = sink->wall_us(sink) / 1000000;
    const bool has_ended = now_s - window.start_s >= age_s;
    if (has_ended) {
        ended = window;
        window = (struct window){.start_s = now_s};
    }
    window_unlock();
    for (uint32_t i = 0; has_ended && i <= ended.count; i++) {
        const struct source *s = &ended.sources[i];
        const struct audit_record r = {.type = AUDIT_REFUSAL,
                                       .actor = {.via = s->via, .user = s->user, .from = s->host},
                                       .result = "suppressed"};
        if (s->refusals > AUDIT_REFUSALS_MAX)
            write_record(&r, s->refusals - AUDIT_REFUSALS_MAX);
    }
}

void audit_tick(void)
{
    window_end_after(AUDIT_WINDOW_S);
}

void audit_flush(void)
{
    window_end_after(0);
}

void audit_log(const struct audit_record *r)
{
    if (sink == NULL)
        return;
    if (r->type == AUDIT_REFUSAL) {
        audit_tick();
        if (!window_admit(&r->actor))
            return;
    }
    write_record(r, 0);
}
