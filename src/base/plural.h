/* Chooses the singular or plural of a word to match a count, for messages. */

#ifndef BASE_PLURAL_H
#define BASE_PLURAL_H

#include <stdint.h>

static inline const char *plural(uint64_t count, const char *one, const char *many)
{
    return count == 1 ? one : many;
}

/* The two arguments of "%u %s": "1 image", "2 images". It evaluates `count` twice. */
#define COUNTED(count, noun) (count), plural((uint64_t)(count), noun, noun "s")

#endif /* BASE_PLURAL_H */
