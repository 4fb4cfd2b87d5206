/*
 * Where an image is written, from its first byte to its last: a new file, which is sparse and has its
 * name only when it is complete, a device, a pipe, or standard output.
 */

#ifndef TRANSFER_OUTPUT_FILE_H
#define TRANSFER_OUTPUT_FILE_H

#include "transfer/image_io.h"
#include "transfer/partial_file.h"

struct output_file {
    const char *path;    /* NULL: standard output */
    uint64_t size;       /* of the image */
    bool is_diff;        /* it gets a diff, whose length is not known */
    bool overwrites;     /* a device that holds data */
    struct image_io *io; /* is kept running while a pipe is full; may be NULL */

    int file;
    bool has_holes;         /* zeros are passed over */
    struct unready unready; /* the caller drops it in the end, whatever has happened */
};

int output_file_open(struct output_file *f, struct problem *p);

/* data NULL: zeros. */
int output_file_write(struct output_file *f, const void *data, uint64_t len, struct problem *p);

/* Makes it durable, and gives a new file its name. */
int output_file_close(struct output_file *f, struct problem *p);

/* Also under another name, such as /dev/stdout: a word from us would become a part of the data. */
bool output_file_is_stdout(const struct output_file *f);

#endif /* TRANSFER_OUTPUT_FILE_H */
