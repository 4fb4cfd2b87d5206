#include "admin/callers.h"

#include <string.h>

#include "base/text.h"

void callers_note(struct callers *c, const char *user, const uint8_t ip[16], uint64_t now_ms)
{
    struct caller *slot = c->rows;

    for (struct caller *row = c->rows; row < c->rows + CALLERS_MAX; row++) {
        if (strcmp(row->user, user) == 0 && memcmp(row->ip, ip, sizeof(row->ip)) == 0) {
            slot = row;
            break;
        }
        if (row->last_ms < slot->last_ms)
            slot = row;
    }
    str_copy(slot->user, sizeof(slot->user), user);
    memcpy(slot->ip, ip, sizeof(slot->ip));
    slot->last_ms = now_ms;
}

json_t *callers_list(const struct callers *c, uint64_t now_ms)
{
    json_t *rows = json_array();
    char ip[MAP_NETWORK_STR];

    for (const struct caller *row = c->rows; row < c->rows + CALLERS_MAX; row++) {
        if (row->last_ms == 0 || row->last_ms + CALLERS_KEPT_MS < now_ms)
            continue;
        map_ip_format(row->ip, ip);
        json_array_append_new(rows, json_pack("{s:s, s:s}", "client", ip, "user", row->user));
    }
    return rows;
}
