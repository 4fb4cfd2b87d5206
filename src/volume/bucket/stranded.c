#include "volume/bucket/stranded.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"
#include "volume/bucket/internal.h"
#include "volume/bucket/pins.h"

/* The segments of loose bodies, and of the parts of loose uploads and buckets. All three share one
 * counter. A content whose segments are not all within the limit counts as being in use. */
static const char dead_segments[] =
    "SELECT * FROM (SELECT content.number, content.len, refs, body FROM ("
    "SELECT number AS dead FROM loose WHERE kind = 3 UNION ALL"
    " SELECT id FROM loose CROSS JOIN part ON part.upload = loose.number WHERE kind = 2 UNION ALL"
    " SELECT id FROM loose CROSS JOIN upload ON bucket = loose.number"
    " CROSS JOIN part ON part.upload = upload.number WHERE kind = 1)"
    " CROSS JOIN segment ON body = dead CROSS JOIN content ON content.number = segment.content"
    " LIMIT 100000) ORDER BY 1";

static_assert(BUCKET_LOOSE_BUCKET == 1 && BUCKET_LOOSE_UPLOAD == 2 && BUCKET_LOOSE_BODY == 3,
              "the query says so");

static void stranded_add(struct stranded *s, uint64_t content, uint64_t len)
{
    if (powerof2(s->count))
        s->extents = mem_realloc(s->extents, (2 * (size_t)s->count + 1) * sizeof(*s->extents));
    s->extents[s->count++] = (struct dead_extent){.file = content, .end = len};
}

static int stranded_collect(struct stranded *s, sqlite3_stmt *st, const struct pins *pins)
{
    uint64_t last = 0, dead_refs = 0;
    bool found;
    int rc;

    while ((rc = query_row(st, &found)) == 0 && found) {
        const uint64_t content = query_column(st, 0), len = query_column(st, 1);
        const uint64_t refs = query_column(st, 2), body = query_column(st, 3);
        if (body < pins->inherited_end || pins_has(pins, body))
            continue;
        dead_refs = content == last ? dead_refs + 1 : 1;
        last = content;
        s->bodies_end = MAX(s->bodies_end, body + 1);
        if (dead_refs == refs)
            stranded_add(s, content, len);
    }
    return rc;
}

int stranded_list(struct buckets *b, struct ages ages, struct stranded *out)
{
    sqlite3_stmt *st;

    *out = (struct stranded){0};
    if (!bucket_relies_on_pins(b, ages))
        return 0;
    pins_expire(b->pins, ages.now_ns);
    int rc = sqlite3_prepare_v2(b->db, dead_segments, -1, &st, NULL);
    if (rc == SQLITE_OK)
        rc = stranded_collect(out, st, b->pins);
    sqlite3_finalize(st);
    if (rc != 0)
        stranded_clear(out);
    return rc;
}

void stranded_clear(struct stranded *s)
{
    free(s->extents);
    *s = (struct stranded){0};
}

const struct dead_extent *stranded_from(const struct stranded *s, uint64_t file)
{
    uint32_t low = 0, high = s->count;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (s->extents[middle].file < file)
            low = middle + 1;
        else
            high = middle;
    }
    return low < s->count ? &s->extents[low] : NULL;
}
