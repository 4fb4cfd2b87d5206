/* A write's version: the PG's epoch in the upper 32 bits, and a counter in the lower. */

#ifndef OSD_VERSION_H
#define OSD_VERSION_H

#include <stdint.h>

/* No version may be used twice, because anything up to W counts as acknowledged. A busy PG uses up an
 * epoch's versions in weeks, so its primary requests a new epoch in time (osd_pg_has_versions()). */
static inline uint64_t osd_version(uint32_t epoch, uint32_t seq)
{
    return (uint64_t)epoch << 32 | seq;
}

#endif /* OSD_VERSION_H */
