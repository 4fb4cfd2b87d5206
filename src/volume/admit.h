/*
 * Orders file system requests against the WRITEs in flight (writes.h), on the node that runs the
 * volume's database. Before a request executes, admit_request() decides whether it must wait for a
 * conflicting WRITE. Afterwards, admit_answer() updates the state of the WRITEs from its result.
 */

#ifndef VOLUME_ADMIT_H
#define VOLUME_ADMIT_H

#include "volume/wire.h"
#include "volume/writes.h"

enum { ADMIT_LOOK_SIZE = 256 };

enum admit_part { ADMIT_NO_PART, ADMIT_BEGINS, ADMIT_ENDS, ADMIT_CUTS };

/* Of one request, from its coming to its answer. */
struct admit {
    enum admit_part part; /* in a WRITE; or it cuts a file */
    struct write write;   /* what it begins */
    uint64_t gateway, call, conn_ns;
    uint32_t number;
    bool has_written; /* it ends well, if its report is taken */
    bool has_failed;
    bool is_once_only;
    struct slice asked; /* the request, if `look` has replaced it */
    uint8_t look[ADMIT_LOOK_SIZE];
};

/* NULL: the request may be done; *request may have been replaced by another one. Otherwise the
 * returned WRITE is in its way, and it has to come again. `a` is zeroed, or was withdrawn. */
const struct write *admit_request(struct writes *w, const struct volumes_head *head, uint32_t node,
                                  uint32_t incarnation, uint64_t now_ns, struct slice *request,
                                  struct admit *a);

/* Undoes the admission of a request that was not executed, as if it had not come yet. */
void admit_withdraw(struct writes *w, struct admit *a, struct slice *request);

/* It is a CREATE that would resize this file. As above. */
const struct write *admit_create(struct writes *w, uint64_t client, uint64_t id, uint64_t file,
                                 uint64_t now_ns, struct admit *a);

/* Call it before the gateway hears the answer. If the request begins a WRITE and is allowed to,
 * `ms` is what wire.h says. Not NULL: the returned WRITE is in its way after all. */
const struct write *admit_answer(struct writes *w, const struct admit *a, int status,
                                 struct slice reply, uint64_t now_ns, uint32_t ms[2]);

#endif /* VOLUME_ADMIT_H */
