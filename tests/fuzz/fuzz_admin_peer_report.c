/* Whatever peer_report_get() accepts is printable, fits a report again, and reads back the same. */

#include <string.h>

#include "admin/health/peer_report.h"
#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t first[PEER_REPORT_MAX], second[PEER_REPORT_MAX];
    struct peer_report r;

    if (!peer_report_get((struct slice){data, size}, 1, &r))
        return 0;
    for (const char *c = r.dir; *c != '\0'; c++)
        check(*c >= ' ' && *c <= '~');
    const struct slice bytes = peer_report_put(&r, first);
    check(peer_report_get(bytes, 1, &r));
    check(peer_report_put(&r, second).len == bytes.len);
    check(memcmp(first, second, bytes.len) == 0);
    return 0;
}
