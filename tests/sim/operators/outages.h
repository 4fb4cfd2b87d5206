/*
 * Directed outages, while the clients work and after all other faults have healed (layouts.h).
 *
 * A pool with a lead: all its primaries come to the lead. A host of the lead fails, and clients go on.
 * It returns, and so do the primaries.
 *
 * Two sites: the voters survive either site. Then a random node is made to lead Raft, and one of the
 * outages below lasts until all PGs and volumes are on the expected site, and its clients are served.
 * Sometimes that site fails next, and the other one, which lacks writes, must not serve.
 *
 * Racks: with min_size k, clients go on when a rack is lost.
 */

#ifndef TESTS_SIM_OUTAGES_H
#define TESTS_SIM_OUTAGES_H

struct run;

enum outage {
    OUTAGE_LINK,
    OUTAGE_LINK_ONE_WAY,
    OUTAGE_LINK_FLAPS,
    OUTAGE_LINK_AND_ELECTIONS, /* Raft's leadership is moved about meanwhile */
    OUTAGE_LINK_AND_HOST,      /* the lead site has lost a host before */
    OUTAGE_SITE_CRASHES,
    OUTAGE_SITE_IS_CUT_OFF,
    OUTAGES
};

void outages_run(struct run *r);

#endif /* TESTS_SIM_OUTAGES_H */
