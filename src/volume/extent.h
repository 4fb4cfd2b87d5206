/* An entry of a volume's garbage queue: data that is still on the disks, but in no file or object. */

#ifndef VOLUME_EXTENT_H
#define VOLUME_EXTENT_H

#include <stdbool.h>
#include <stdint.h>

struct dead_extent {
    uint64_t file; /* or S3 content; 0: there is none */
    uint64_t from, end;
    bool is_tail; /* of a truncated file, which still exists */
    bool is_held; /* it must not be freed yet */
};

#endif /* VOLUME_EXTENT_H */
