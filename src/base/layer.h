/* Packs and unpacks the IDs of image layers, for the store and its callers. */

#ifndef BASE_LAYER_H
#define BASE_LAYER_H

#include <stdint.h>

/*
 * What was written to an image between two snapshots is a layer (osd/layers/layers.c), and to the store an
 * image of its own. Its number stands above that of the *root*: the image that the first layer,
 * which has number 0, was made for.
 */
static inline uint64_t store_layer(uint64_t root, uint32_t number)
{
    return (uint64_t)number << 32 | root;
}

static inline uint32_t store_layer_number(uint64_t image)
{
    return (uint32_t)(image >> 32);
}

static inline uint64_t store_layer_root(uint64_t image)
{
    return (uint32_t)image;
}

#endif /* BASE_LAYER_H */
