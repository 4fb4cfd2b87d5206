/*
 * Read leases (R7 in docs/design/DESIGN.md). A primary serves reads only while it holds a *lease* from
 * every needed member. The member remembers it as a *grant*, and waits for that to expire before it
 * serves the PG itself (R6a).
 */

#ifndef OSD_LEASE_H
#define OSD_LEASE_H

#include "net/rpc.h"

struct osd;
struct osd_pg;

enum {
    OSD_GRANTS_MAX = 8,     /* of one PG */
    OSD_LEASE_RENEWALS = 6, /* within a lease's length */
    OSD_LEASE_WAITS = 3,    /* a request times out after 1/3 of a lease's length */
    OSD_SILENT = 2,         /* after so many unanswered requests, a member counts as unreachable */
};

struct osd_lease {
    uint32_t osd;
    uint32_t number;  /* of the request that it answers (osd.lease_last) */
    uint64_t sent_ns; /* 0: none */
};

struct osd_grant {
    uint32_t osd, incarnation;
    uint32_t epoch;
    uint64_t end_ns; /* by then it has expired on any clock */
};

/* ---- On the primary ---- */

/* Asks all members for this PG's leases soon, without waiting for the next renewal. */
void osd_lease_want(const struct osd_pg *pg);
/* A new period begins: the leases of all PGs that we lead are wanted. */
void osd_leases_renew(struct osd *o);
/* Sends what is wanted to each OSD that has answered its last request. */
void osd_leases_request(struct osd *o);
void osd_lease_release(struct osd_pg *pg);
bool osd_leased(const struct osd_pg *pg);
/* Every needed member has granted a request that is later than the one with this number. */
bool osd_leased_since(const struct osd_pg *pg, uint32_t number);
/* How many requests in a row the OSD has not answered; at most OSD_SILENT. */
uint32_t osd_pg_unanswered(const struct osd_pg *pg, uint32_t osd);
/* The OSD has granted a lease that was requested at that time, or later. */
bool osd_pg_has_heard(const struct osd_pg *pg, uint32_t osd, uint64_t since_ns);
void osd_leases_free(struct osd *o);
bool osd_leases_are_quiet(const struct osd *o); /* no request or release is in flight */

/* ---- On a member ---- */

void osd_lease_handle(struct osd *o, struct rpc_request *req);
void osd_release_handle(struct osd *o, struct rpc_request *req);
/* When a lease that is granted now has expired on any clock. */
uint64_t osd_lease_end(uint64_t now, uint64_t lease_ns);
uint64_t osd_lease_longest(const struct osd *o); /* that is granted */
/* When the last lease that we have granted for this PG has surely expired. 0: there is no wait. */
uint64_t osd_grants_end(const struct osd_pg *pg);
/* Call it for each new view of the PG. */
void osd_grants_settle(struct osd_pg *pg);

#endif /* OSD_LEASE_H */
