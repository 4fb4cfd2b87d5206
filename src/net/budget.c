#include "net/budget.h"

#include <sys/param.h>

#include "net/internal.h"

enum {
    REQUESTS_DEFAULT = 1024,
    BUFFERS_DEFAULT = 256,
    /* Every class can hold one request of the largest size, whatever the configuration says. */
    CLASS_BYTES_MIN = NET_BODY_MAX + NET_DATA_MAX,
    CLASS_REQUESTS_MIN = 2,
};

struct net_budget net_budget(uint32_t requests_max, uint32_t data_buffers)
{
    const uint32_t requests = requests_max > 0 ? requests_max : REQUESTS_DEFAULT;
    const uint32_t eighth = (data_buffers > 0 ? data_buffers : BUFFERS_DEFAULT) * (NET_BUFFER / 8);
    const uint32_t class_requests = MAX(requests / 2, CLASS_REQUESTS_MIN);

    return (struct net_budget){.class_requests = class_requests,
                               .channel_requests = class_requests / 2,
                               .class_bytes = MAX(3 * eighth, CLASS_BYTES_MIN),
                               .reply_bytes = MAX(2 * eighth, NET_DATA_MAX)};
}
