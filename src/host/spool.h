/*
 * Files in which commands leave records for the node of a directory, which need not be running.
 * A record is one line. Both sides hold flock() on the file.
 */

#ifndef HOST_SPOOL_H
#define HOST_SPOOL_H

#include <jansson.h>
#include <stdbool.h>

enum { SPOOL_MAX = 1 << 20 };

/* Appends the record durably, with any secrets masked, and takes its reference. 0, or -errno. */
int spool_append(const char *dir, const char *name, json_t *record);

/* `record` is NULL for a damaged line. False: it must be offered again later. */
typedef bool spool_consumer(void *arg, json_t *record);

/* Offers the records in order, and empties the file if all are consumed. Otherwise all are kept. */
void spool_drain(const char *dir, const char *name, spool_consumer *consume, void *arg);

/* Its parser. */
bool spool_parse(const char *text, size_t len, spool_consumer *consume, void *arg);

#endif /* HOST_SPOOL_H */
