#include "admin/metrics/metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/files.h"
#include "base/pool.h"

struct metrics {
    struct metrics_config config;
    struct http_server *http;
    struct admin *api; /* NULL: it does not serve yet */
    struct list surveys;
    uint32_t asked_count; /* requests that wait for one */
};

/* One GET /metrics. */
struct metrics_ask {
    struct survey survey;
    struct metrics *metrics;
    struct http_request *req;
    struct metrics_answers answers;
};

/* ---- Answers ---- */

static void answer_text(struct http_request *req, unsigned status, const char *text)
{
    char line[512];

    snprintf(line, sizeof(line), "%s\n", text);
    http_reply(req, status, "text/plain; charset=utf-8", mem_strdup(line));
}

/* ---- Asking ---- */

static void ask_answer(struct survey *s)
{
    struct metrics_ask *a = container_of(s, struct metrics_ask, survey);

    a->metrics->asked_count--;
    http_reply(a->req, 200, "text/plain; version=0.0.4; charset=utf-8",
               metrics_survey_text(&a->answers, a->metrics->config.tables));
}

static void ask_release(struct survey *s)
{
    struct metrics_ask *a = container_of(s, struct metrics_ask, survey);

    metrics_survey_release(&a->answers);
    free(a);
}

static void ask_start(struct metrics *m, struct http_request *req)
{
    struct metrics_source sources[METRICS_SOURCES_MAX];
    const uint32_t count = m->config.sources(m->config.arg, sources);
    struct metrics_ask *a = mem_zalloc(sizeof(*a));

    a->survey = (struct survey){.done = ask_answer, .release = ask_release};
    a->metrics = m;
    a->req = req;
    m->asked_count++;
    survey_start(&a->survey, m->config.loop, &m->surveys, METRICS_WAIT_MS);
    metrics_survey_ask(&a->survey, &a->answers, sources, count);
}

/* ---- Requests ---- */

static void answer_ready(struct metrics *m, struct http_request *req)
{
    const bool ignores_failed_disks = strcmp(req->query, "failed_disks=ignore") == 0;
    char why[256] = "";

    if (m->config.is_ready(m->config.arg, ignores_failed_disks, why, sizeof(why)))
        answer_text(req, 200, "ready");
    else
        answer_text(req, 503, why);
}

static bool method_is_allowed(struct http_request *req, bool is_metrics)
{
    /* Load balancers ask with HEAD whether a node is there. */
    req->allow = is_metrics ? "GET" : "GET, HEAD";
    return strcmp(req->method, "GET") == 0 || (!is_metrics && strcmp(req->method, "HEAD") == 0);
}

/* True: it is answered, or will be. */
static bool pass_to_api(struct metrics *m, struct http_request *req, bool is_metrics)
{
    bool is_api = strncmp(req->path, "/api/", strlen("/api/")) == 0;

    if (!m->config.has_api)
        return false;
    if (!is_api && !is_metrics)
        return admin_file_serve(req);
    if (m->api == NULL)
        answer_text(req, 503, "starting: try again in a moment");
    else if (is_api)
        admin_handle(m->api, req);
    else
        return !admin_lets_read(m->api, req);
    return true;
}

static void metrics_on_request(void *arg, struct http_request *req)
{
    struct metrics *m = arg;
    bool is_metrics = strcmp(req->path, "/metrics") == 0;
    bool is_health = strcmp(req->path, "/healthz") == 0;

    if (pass_to_api(m, req, is_metrics))
        return;
    if (!is_metrics && !is_health && strcmp(req->path, "/readyz") != 0)
        answer_text(req, 404, "not found: use /metrics, /healthz or /readyz");
    else if (!method_is_allowed(req, is_metrics))
        answer_text(req, 405, "method not allowed: use GET");
    else if (is_health)
        answer_text(req, 200, "ok");
    else if (!is_metrics)
        answer_ready(m, req);
    else if (m->asked_count < METRICS_ASKED_MAX)
        ask_start(m, req);
    else
        answer_text(req, 503, "busy: earlier requests still wait for an event loop of this node");
}

/* ---- For the owner ---- */

int metrics_open(const struct metrics_config *config, struct metrics **out)
{
    struct metrics *m = mem_zalloc(sizeof(*m));
    struct http_config http = {.loop = config->loop,
                               .addr = config->listen,
                               .is_https = config->is_https,
                               .handle = metrics_on_request,
                               .arg = m};

    m->config = *config;
    list_init(&m->surveys);
    int result = http_open(&http, &m->http);
    if (result < 0) {
        free(m);
        return result;
    }
    *out = m;
    return 0;
}

void metrics_set_api(struct metrics *m, struct admin *api)
{
    check(m->config.has_api);
    m->api = api;
}

void metrics_refuse(struct metrics *m)
{
    http_refuse(m->http);
}

bool metrics_idle(struct metrics *m)
{
    return http_idle(m->http);
}

void metrics_close(struct metrics *m)
{
    http_close(m->http);
    surveys_release(&m->surveys);
    free(m);
}
