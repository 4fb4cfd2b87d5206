#include "admin/health/events.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/redact.h"
#include "base/text.h"
#include "meta/convert.h"

enum {
    EVENTS_EVERY_MS = 2000,
    EVENTS_LEADING = 2, /* a new leader has not heard from everybody yet */
    EVENTS_NOTES_MAX = 64,
    EVENTS_COMMAND_MS = 10000,
};

/* ---- Notes on their way ---- */

struct note {
    struct list link;
    struct events *events;
    struct meta_call call;
    char name[META_NAME_MAX], text[META_NAME_MAX], by[META_NAME_MAX];
};

static void note_on_call(struct meta_call *call)
{
    struct note *n = container_of(call, struct note, call);

    list_remove(&n->link);
    n->events->notes_count--;
    free(n);
}

/* Without a majority, or with too many of them, some are lost. */
static void note_send(struct events *e, enum meta_kind kind, const struct note *from, bool lasts)
{
    struct meta_access *access = meta_access(e->admin->config.meta);

    if (e->notes_count >= EVENTS_NOTES_MAX || e->admin->refusing)
        return;
    struct note *n = mem_zalloc(sizeof(*n));
    *n = *from;
    n->events = e;
    list_init(&n->link);
    const struct meta_command add = {
        .kind = META_EVENT_ADD,
        .event_add = {.name = n->name, .text = n->text, .by = n->by, .is_ongoing = lasts}};
    const struct meta_command end = {.kind = META_EVENT_END, .event_end = {.name = n->name}};
    n->call = (struct meta_call){.command = kind == META_EVENT_ADD ? add : end,
                                 .loop = e->admin->config.loop,
                                 .done = note_on_call};
    n->call.deadline_ns = loop_now(n->call.loop) + EVENTS_COMMAND_MS * NS_PER_MS;
    list_push(&e->notes, &n->link);
    e->notes_count++;
    access->submit(access, &n->call);
}

static struct note note_of(const char *name, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

static struct note note_of(const char *name, const char *fmt, ...)
{
    struct note n = {.call = {0}};
    va_list args;

    snprintf(n.name, sizeof(n.name), "%s", name);
    va_start(args, fmt);
    vsnprintf(n.text, sizeof(n.text), fmt, args);
    va_end(args);
    return n;
}

/* ---- What lasts ---- */

/* All that is wrong or under way now, each under a name of its own. */
struct troubles {
    struct note *items;
    uint32_t count;
};

static void add_trouble(struct troubles *t, struct note n)
{
    t->items[t->count++] = n;
}

static void find_nodes_down(struct events *e, struct troubles *t)
{
    const struct map *m = e->admin->map;
    char name[24];

    for (uint32_t i = 0; i < m->nodes_count; i++) {
        const struct map_node *n = &m->nodes[i];
        snprintf(name, sizeof(name), "node.%u", n->id);
        if (n->incarnation > 0 && !e->admin->config.node_is_up(e->admin->config.arg, n->id))
            add_trouble(t, note_of(name, "node %.100s down", n->name));
    }
}

static void find_disks_down(struct events *e, struct troubles *t)
{
    const struct map *m = e->admin->map;
    char name[24];

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        const struct map_node *n = map_node(m, o->node);
        snprintf(name, sizeof(name), "osd.%u", o->id);
        if (o->incarnation > 0 && !status_osd_is_up(o))
            add_trouble(t, note_of(name, "%s on %.80s: %s", name, n != NULL ? n->name : "?",
                                   o->failed ? "failed" : "down"));
    }
}

static void find_disks_withheld(struct events *e, struct troubles *t)
{
    const struct map *m = e->admin->map;
    char name[24];

    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        const struct map_node *n = map_node(m, o->node);
        snprintf(name, sizeof(name), "withheld.%u", o->id);
        if (o->withheld != 0)
            add_trouble(t, note_of(name,
                                   "osd.%u on %.50s is short of space: pools prefer emptier disks",
                                   o->id, n != NULL ? n->name : "?"));
    }
}

static void find_conversions(struct events *e, struct troubles *t)
{
    const struct map *m = e->admin->map;
    char name[24];

    for (const struct map_pool *from = m->pools; from < m->pools + m->pools_count; from++) {
        const struct map_pool *to = map_pool(m, from->converts_to);
        if (to == NULL)
            continue;
        snprintf(name, sizeof(name), "convert.%u", from->id);
        add_trouble(t, convert_goes_forward(from, to)
                           ? note_of(name, "pool %.80s is being converted", from->name)
                           : note_of(name, "pool %.80s is being converted back", to->name));
    }
}

static bool is_told_otherwise(const char *code)
{
    return strcmp(code, "NODE_DOWN") == 0 || strcmp(code, "OSD_DOWN") == 0 ||
           strcmp(code, "OSD_FAILED") == 0 || strcmp(code, "NO_POOL") == 0;
}

static void find_checks(struct events *e, struct troubles *t)
{
    struct raft_core_status raft;
    struct status_report report;

    admin_report(e->admin, e->osds, e->admin->map, &raft, &report);
    for (uint32_t i = 0; i < report.checks_count; i++) {
        const struct status_check *c = &report.checks[i];
        if (!is_told_otherwise(c->code))
            add_trouble(t, note_of(c->code, "%.20s: %.100s", c->code, c->message));
    }
}

static bool is_among(const struct troubles *t, const char *name)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (strcmp(t->items[i].name, name) == 0)
            return true;
    }
    return false;
}

static bool is_noted(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->events_count; i++) {
        if (m->events[i].ended_ms == 0 && strcmp(m->events[i].name, name) == 0)
            return true;
    }
    return false;
}

static void note_what_lasts(struct events *e)
{
    const struct map *m = e->admin->map;
    struct troubles t = {.count = 0};

    t.items = mem_zalloc((m->nodes_count + 2 * m->osds_count + m->pools_count + STATUS_CHECKS_MAX) *
                         sizeof(*t.items));
    find_nodes_down(e, &t);
    find_disks_down(e, &t);
    find_disks_withheld(e, &t);
    find_conversions(e, &t);
    find_checks(e, &t);
    for (uint32_t i = 0; i < t.count; i++) {
        if (!is_noted(m, t.items[i].name))
            note_send(e, META_EVENT_ADD, &t.items[i], true);
    }
    for (uint32_t i = 0; i < m->events_count; i++) {
        const struct note n = note_of(m->events[i].name, "%s", "");
        if (m->events[i].ended_ms == 0 && !is_among(&t, n.name))
            note_send(e, META_EVENT_END, &n, false);
    }
    free(t.items);
}

/* ---- Starts and leaders ---- */

static uint32_t last_incarnation(const struct events *e, uint32_t node)
{
    for (uint32_t i = 0; i < e->nodes_count; i++) {
        if (e->nodes[i].id == node)
            return e->nodes[i].incarnation;
    }
    return 0;
}

/* Every node remembers who ran. The one that leads tells. */
static void note_starts(struct events *e, bool is_leading)
{
    const struct map *m = e->admin->map;
    struct events_node *now = mem_zalloc((m->nodes_count + 1) * sizeof(*now));
    char name[24];

    for (uint32_t i = 0; i < m->nodes_count; i++) {
        const struct map_node *n = &m->nodes[i];
        uint32_t before = last_incarnation(e, n->id);
        now[i] = (struct events_node){n->id, n->incarnation};
        if (!is_leading || e->nodes == NULL || before >= n->incarnation)
            continue;
        snprintf(name, sizeof(name), "start.%u", n->id);
        const struct note note = note_of(
            name, before == 0 ? "node %.100s has joined" : "node %.100s was started", n->name);
        note_send(e, META_EVENT_ADD, &note, false);
    }
    free(e->nodes);
    e->nodes = now;
    e->nodes_count = m->nodes_count;
}

static void note_lead(struct events *e)
{
    const struct note n =
        note_of("leader", "node %.100s leads the cluster", e->admin->config.node_name);

    note_send(e, META_EVENT_ADD, &n, false);
}

/* ---- Now and then ---- */

static void events_on_osds(struct admin_osds *q)
{
    struct events *e = q->arg;

    if (!e->admin->refusing && e->leading >= EVENTS_LEADING)
        note_what_lasts(e);
    room_table_free(&q->room);
    free(q);
    e->osds = NULL;
}

static void events_on_timer(struct loop_timer *timer)
{
    struct events *e = container_of(timer, struct events, timer);
    struct admin *a = e->admin;
    struct raft_core_status raft;

    loop_timer_start(a->config.loop, timer, loop_now(a->config.loop) + EVENTS_EVERY_MS * NS_PER_MS);
    if (a->map == NULL)
        return;
    meta_group(a->config.meta, &raft);
    e->leading = raft.leader == a->config.node ? e->leading + 1 : 0;
    note_starts(e, e->leading >= EVENTS_LEADING);
    if (e->leading == EVENTS_LEADING)
        note_lead(e);
    if (e->leading < EVENTS_LEADING || e->osds != NULL)
        return;
    e->osds = mem_zalloc(sizeof(*e->osds));
    e->osds->done = events_on_osds;
    e->osds->arg = e;
    a->config.osds(a->config.arg, e->osds);
}

void events_open(struct events *e, struct admin *admin)
{
    e->admin = admin;
    list_init(&e->notes);
    loop_timer_init(&e->timer, events_on_timer);
    loop_timer_start(admin->config.loop, &e->timer,
                     loop_now(admin->config.loop) + EVENTS_EVERY_MS * NS_PER_MS);
}

void events_refuse(struct events *e)
{
    loop_timer_stop(e->admin->config.loop, &e->timer);
}

void events_close(struct events *e)
{
    struct list *link;

    while ((link = list_pop(&e->notes)) != NULL)
        free(container_of(link, struct note, link));
    if (e->osds != NULL)
        room_table_free(&e->osds->room);
    free(e->osds);
    free(e->nodes);
}

/* ---- Changes ---- */

/* What it is about, as the answer names it. */
static const char *name_of_change(const struct admin_op *op, const json_t *answer)
{
    static const char *const keys[] = {"name", "user", "volume", "snapshot"};

    if (strncmp(op->name, REF_PREFIX, strlen(REF_PREFIX)) == 0 &&
        op->origin.subject.name[0] != '\0')
        return op->origin.subject.name;
    for (size_t i = 0; i < COUNT_OF(keys) && op->name[0] == '\0'; i++) {
        const char *name = json_string_value(json_object_get(answer, keys[i]));
        const char *given = body_text(op->body, keys[i]);
        /* The answer may be a job, with a name of its own. */
        if (name != NULL)
            return i == 0 && given != NULL ? given : name;
    }
    return op->name;
}

/* " of vol1 and 2 more" */
static void say_images(const json_t *images, char *dst, size_t size)
{
    const char *first = json_string_value(json_array_get(images, 0));

    if (json_array_size(images) > 1)
        snprintf(dst, size, " of %.40s and %zu more", first, json_array_size(images) - 1);
    else
        snprintf(dst, size, " of %.40s", first);
}

/* ---- What a request has set ---- */

/* The length of `key` without this ending; 0 if it has another one. */
static int stem_len(const char *key, const char *ending)
{
    const size_t len = strlen(key), cut = strlen(ending);

    return len > cut && strcmp(key + len - cut, ending) == 0 ? (int)(len - cut) : 0;
}

/* "replicas=2", "quota=10.00 GiB", "class=none". */
static void say_key(const char *key, const json_t *value, char *dst, size_t size)
{
    const json_int_t number = json_integer_value(value);
    const int stem = stem_len(key, "_bytes");
    char bytes[24] = "none";

    if (json_is_integer(value) && stem > 0) {
        if (number > 0)
            size_to_str((uint64_t)number, bytes, sizeof(bytes));
        snprintf(dst, size, "%.*s=%s", stem, key, bytes);
    } else if (json_is_integer(value)) {
        snprintf(dst, size, "%s=%lld", key, (long long)number);
    } else if (json_is_string(value)) {
        snprintf(dst, size, "%s=%s", key,
                 json_string_length(value) > 0 ? json_string_value(value) : "none");
    } else if (json_is_boolean(value)) {
        snprintf(dst, size, "%s=%s", key, json_is_true(value) ? "yes" : "no");
    } else {
        snprintf(dst, size, "%s=%s", key,
                 json_object_size(value) + json_array_size(value) > 0 ? "set" : "none");
    }
}

/* ": replicas=2, domain=osd". What does not fit ends with "...", between two characters. */
static void say_body(const struct admin_op *op, char *dst, size_t size)
{
    json_t *body = json_copy(op->body), *value;
    const char *key;
    size_t len = 0;

    check(size > sizeof("..."));
    dst[0] = '\0';
    if (op->name[0] == '\0') { /* then the event begins with one of these */
        json_object_del(body, "name");
        json_object_del(body, "volume");
    }
    for (const struct field *f = op->route->body; f != NULL && f->name != NULL; f++) {
        if (f->is_secret)
            json_object_del(body, f->name);
    }
    json_object_foreach(body, key, value)
    {
        char said[META_NAME_MAX];
        say_key(key, value, said, sizeof(said));
        redact(said);
        if (len < size)
            len += (size_t)snprintf(dst + len, size - len, "%s %s", len == 0 ? ":" : ",", said);
    }
    json_decref(body);
    for (char *at = dst; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 0x7f)
            *at = ' '; /* a description must not pass for another event, or steer a terminal */
    }
    if (len < size)
        return;
    for (len = size - sizeof("..."); (dst[len] & 0xc0) == 0x80;)
        len--;
    memcpy(dst + len, "...", sizeof("..."));
}

/* ---- The note of a change ---- */

/* " to warn" for a setting, " to vol2" for a clone, " (10.00 GiB)" for an image. */
static void say_more(const struct admin_op *op, const json_t *answer, char *dst, size_t size)
{
    const char *key = (op->route->event_flags & EVENT_NEW_NAME) != 0 ? "name" : "value";
    const char *value = json_string_value(json_object_get(answer, key));
    const json_t *bytes = json_object_get(answer, "size_bytes");
    const long long pgs_lost = json_integer_value(json_object_get(answer, "pgs_lost"));
    char text[24];

    dst[0] = '\0';
    if (value != NULL) {
        snprintf(dst, size, " to %.40s", value);
    } else if (pgs_lost > 0) {
        snprintf(dst, size, ": %lld %s lost data", COUNTED(pgs_lost, "placement group"));
    } else if (json_object_get(answer, "taken") != NULL) {
        say_images(json_object_get(op->body, "images"), dst, size);
    } else if (route_is_in(op->route, "images") && json_is_integer(bytes)) {
        size_to_str((uint64_t)json_integer_value(bytes), text, sizeof(text));
        snprintf(dst, size, " (%s)", text);
    }
}

void events_note_change(struct events *e, const struct admin_op *op, const json_t *answer)
{
    const struct route *r = op->route;
    const char *user = op->req->by;

    if (r->method == ROUTE_GET)
        return;
    char name[HTTP_PATH_MAX];
    snprintf(name, sizeof(name), "%s",
             (r->event_flags & EVENT_NO_NAME) == 0 ? name_of_change(op, answer) : "");
    redact(name); /* before it is cut short */
    struct note n = note_of((r->event_flags & EVENT_EVERYDAY) != 0 ? META_EVENT_EVERYDAY : "change",
                            "%s%s%.50s", r->event, name[0] != '\0' ? " " : "", name);
    const size_t len = strlen(n.text);
    if ((r->event_flags & EVENT_BODY) != 0)
        say_body(op, n.text + len, sizeof(n.text) - len);
    else
        say_more(op, answer, n.text + len, sizeof(n.text) - len);
    redact(n.text);
    snprintf(n.by, sizeof(n.by), "%.40s%s%.70s", user, user[0] != '\0' ? " at " : "",
             e->admin->config.node_name);
    if (e->admin->map != NULL)
        note_send(e, META_EVENT_ADD, &n, false);
}

/* ---- The list ---- */

static void admin_events(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->events_count; i++) {
        const struct map_event *e = &m->events[i];
        json_t *row =
            json_pack("{s:i, s:s, s:s}", "id", (int)e->id, "name", e->name, "text", e->text);
        json_object_set_new(row, "by", e->by[0] != '\0' ? json_string(e->by) : json_null());
        json_object_set_new(row, "began", admin_json_time(e->begun_ms / 1000));
        json_object_set_new(row, "ended", admin_json_time(e->ended_ms / 1000));
        json_object_set_new(row, "seconds",
                            e->ended_ms == 0
                                ? json_null()
                                : json_integer((json_int_t)((e->ended_ms - e->begun_ms) / 1000)));
        json_array_append_new(list, row);
    }
    admin_answer(op, 200, list);
}

/* ---- Routes ---- */

const struct route events_routes[] = {
    {ROUTE(GET, "events", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listEvents",
     .summary = "List events", .lists = "Event", .start = admin_catch_up, .finish = admin_events},
    {0},
};
