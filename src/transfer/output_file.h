/* The destination of an export, which is written from its first byte to its last. It is a device, a
 * pipe, standard output, or a new sparse file, which gets its name only when it is complete. */

#ifndef TRANSFER_OUTPUT_FILE_H
#define TRANSFER_OUTPUT_FILE_H

#include "transfer/image_io.h"
#include "transfer/partial_file.h"

struct output_file {
    const char *path;    /* NULL: standard output */
    uint64_t size;       /* the image's size */
    bool is_diff;        /* the output is a diff, whose length is unknown */
    bool overwrites;     /* a device that holds data may be overwritten */
    struct image_io *io; /* its loop keeps running while a pipe is full; may be NULL */

    int file;
    bool is_socket;              /* like a pipe, it must not block the event loop */
    bool is_blocking_pipe;       /* a pipe without O_NONBLOCK, which gets only what fits */
    bool has_holes;              /* zeros are skipped with lseek() */
    struct partial_file partial; /* the caller must drop this at the end, also after an error */
};

int output_file_open(struct output_file *f, struct problem *p);

/* Appends `len` bytes, which are zeros if `data` is NULL. */
int output_file_write(struct output_file *f, const void *data, uint64_t len, struct problem *p);

/* Makes the output durable, and gives a new file its final name. */
int output_file_close(struct output_file *f, struct problem *p);

/* Returns true if the output is stdout, also under a name such as /dev/stdout. Anything printed
 * would then corrupt the data. */
bool output_file_is_stdout(const struct output_file *f);

#endif /* TRANSFER_OUTPUT_FILE_H */
