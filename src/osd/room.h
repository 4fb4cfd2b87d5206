/* What an OSD knows of its pools' use of the disk (room.c). space.h has the functions. */

#ifndef OSD_ROOM_H
#define OSD_ROOM_H

#include "meta/map/needs.h"
#include "net/wire_osd.h"
#include "store/store.h"

struct osd_uses {
    struct store_images walk;
    struct needs needs; /* while there is a trash */
    uint32_t count, told_count;
    struct wire_room_pool now[WIRE_ROOM_POOLS_MAX], told[WIRE_ROOM_POOLS_MAX];
};

#endif /* OSD_ROOM_H */
