/* Bytes in memory, for readers of differences (transfer/diff.h). */

#ifndef TESTS_DIFF_INPUT_H
#define TESTS_DIFF_INPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct input {
    const uint8_t *data;
    size_t left;
};

static inline bool read_input(void *arg, void *dst, size_t len)
{
    struct input *in = arg;

    if (in->left < len)
        return false;
    memcpy(dst, in->data, len);
    in->data += len;
    in->left -= len;
    return true;
}

#endif /* TESTS_DIFF_INPUT_H */
