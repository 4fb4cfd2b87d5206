/* Charges what client requests hold of a primary's resources to their PGs (account.c). */

#ifndef OSD_ACCOUNT_H
#define OSD_ACCOUNT_H

#include <stdbool.h>
#include <stdint.h>

struct osd;
struct osd_peer;
struct osd_pg;

struct osd_charge {
    uint32_t requests, bytes, merges;
};

void osd_accounts_init(struct osd *o);
/* Adds `more` to a request's charge, and to its PG's. False: the request is to be refused. */
bool osd_account_charge(struct osd_pg *pg, struct osd_charge *holder, struct osd_charge more,
                        bool is_write);
void osd_account_release(struct osd_pg *pg, const struct osd_charge *holder);
void osd_account_see_ack(struct osd_peer *peer, uint64_t took_ns, uint64_t now);
/* A request that is admitted now may have to wait for long. */
bool osd_pg_is_stalled(const struct osd_pg *pg);
/* Requests hold more than stalled PGs are allowed to take. */
bool osd_accounts_are_overdrawn(const struct osd *o);

#endif /* OSD_ACCOUNT_H */
