/*
 * Rebuilds a volume's database from what is readable of it (README.md).
 *
 * Promise: salvage_rebuild() only reads the volume. salvage_install() may be interrupted at any
 * point: the volume then has its old database, or a complete new one that the next salvage puts in
 * place. Memory does not depend on the size of the database.
 *
 * Threading: plain functions that block. Nobody else may use the volume's database meanwhile.
 * They return 0, an -errno, or an error of SQLite about the scratch database (> 0).
 */

#ifndef VOLUME_SALVAGE_SALVAGE_H
#define VOLUME_SALVAGE_SALVAGE_H

#include <sqlite3.h>

#include "base/bytes.h"
#include "meta/map/map.h"

enum { SALVAGE_IO_MAX = 1 << 20 }; /* bytes of a read or write, unless the disk's unit is larger */

/* Bytes of a file of the volume. */
struct salvage_span {
    uint64_t file, from, end;
};

/* Each function returns 0 or -errno. */
struct salvage_disk {
    /* Whole blocks of file 0. -ENODATA: one of them is lost for good. */
    int (*read)(void *arg, void *buf, uint64_t offset, uint32_t len);
    /* Durable when it returns. `buf` NULL: zeros, of any length, whose space is freed. */
    int (*write)(void *arg, const void *buf, uint64_t offset, uint64_t len);
    /* Writes data too, but leaves the pool's reserve to `write`. */
    int (*stage)(void *arg, const void *buf, uint64_t offset, uint64_t len);
    /* Names spans that together cover all data of the volume. */
    int (*list)(void *arg, int (*found)(void *context, const struct salvage_span *span),
                void *context);
    /* Where the data in a span ends, without its last block's trailing zeros; 0: it has none. */
    int (*data_end)(void *arg, const struct salvage_span *span, uint64_t *out);
    /* Called every few milliseconds of work without I/O. */
    int (*tick)(void *arg);
    void *arg;
    uint64_t size; /* of file 0 */
    uint32_t unit; /* a write of so many aligned bytes reads nothing; whole blocks */
};

struct salvage {
    struct salvage_disk disk;
    sqlite3 *scratch; /* an empty database with a file; it becomes the result */
    enum map_volume_kind kind;
    const char *name; /* of the volume, for the report's commands */
    uint32_t level;   /* the cluster's feature level */
    int64_t now_ns;
    uint32_t epoch;      /* of the image, in which we write */
    int64_t retained_ms; /* s3_guarded_ms() */
    const char *tag;     /* a few random hex digits, for new names */
    const char *owner;   /* of buckets that have lost theirs; NULL: a new user */

    /* Set by salvage_rebuild(). */
    struct salvage_findings {
        bool is_damaged;
        bool is_staged;    /* an earlier salvage was interrupted; its losses are listed */
        bool has_leftover; /* salvage_install() has done all but free the staged copy */
        uint64_t unreadable_blocks;
    } findings;

    /* Private. */
    struct salvage_place {
        uint64_t generation, watermark, staged_at;
        uint32_t pages;
        bool is_salvaged; /* a salvage made this database */
    } old;
    int error; /* of the disk, inside a statement */
};

/* -EPROTONOSUPPORT: a newer program wrote the database. -EUCLEAN: the result fails its check. */
int salvage_rebuild(struct salvage *s);

/* Replaces a damaged database. Of an intact one, it only frees what an interrupted run has left. */
int salvage_install(struct salvage *s);

/* One line of the report. Its field "command", if any, lifts what the salvage has imposed. */
enum { SALVAGE_FIELDS_MAX = 10 };
struct salvage_loss {
    const char *kind, *meaning; /* a stable word; a sentence about all losses of this kind */
    uint32_t fields_count;
    struct salvage_field {
        const char *name;
        struct slice text; /* any bytes; base NULL: it is a number */
        int64_t number;
    } fields[SALVAGE_FIELDS_MAX];
};

/* After salvage_rebuild(), grouped by kind. An intact database has the losses of its last salvage. */
int salvage_losses(struct salvage *s, void (*visit)(void *arg, const struct salvage_loss *loss),
                   void *arg);

#endif /* VOLUME_SALVAGE_SALVAGE_H */
