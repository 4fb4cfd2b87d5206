#include "backup/cluster/remarks.h"

#include <stdio.h>

#include "admin/json.h"
#include "base/text.h"

void remark_names_add(struct remark_names *names, const char *name)
{
    const size_t len = strlen(names->text);

    if (len == 0)
        snprintf(names->text, sizeof(names->text), "%.99s", name);
    else if (len + strlen(", ") + strlen(name) < sizeof(names->text))
        memcpy(stpcpy(names->text + len, ", "), name, strlen(name) + 1);
    else
        names->left_out++;
}

void remark_names(struct worker *w, const char *what, const struct remark_names *names)
{
    if (names->left_out > 0)
        worker_remark(w, "%s: %s and %u more.", what, names->text, names->left_out);
    else if (names->text[0] != '\0')
        worker_remark(w, "%s: %s.", what, names->text);
}

void remark_time(uint64_t time_ms, char dst[REMARK_TIME_SIZE])
{
    json_t *text = admin_json_time(time_ms / 1000);

    str_copy(dst, REMARK_TIME_SIZE,
             json_is_string(text) ? json_string_value(text) : "an unknown time");
    json_decref(text);
}

struct holes_total remark_holes_of(const struct plan *plan)
{
    struct holes_total total = {0};

    for (uint32_t i = 0; i < plan->count; i++)
        holes_count(&total, plan->items[i].source, plan->items[i].info);
    return total;
}

void remark_on_plan(struct worker *w, const struct plan *plan)
{
    const struct holes_total holes = remark_holes_of(plan);
    struct remark_names stale = {0};
    char oldest[REMARK_TIME_SIZE], what[REMARK_TIME_SIZE + 40];

    for (uint32_t i = 0; i < plan->count; i++) {
        if (plan->items[i].time_ms < plan->point_ms)
            remark_names_add(&stale, plan->items[i].source);
    }
    remark_time(plan->time_ms, oldest);
    snprintf(what, sizeof(what), "Older than the point, back to %s", oldest);
    remark_names(w, what, &stale);
    holes_remark(w, &holes);
}
