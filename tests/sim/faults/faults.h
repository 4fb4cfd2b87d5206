/*
 * Inside the weather: what its files share. run.h has what others call.
 *   faults.c           which fault begins when; processes, the network; what is due
 *   faults_disk.c      disks
 *   faults_operator.c  clocks, primaries and placement
 *   faults_site.c      whole sites, and the links between them
 *   faults_trigger.c   what marks trigger, and what is beyond tolerance
 *
 * fault_X() begins a fault, maybe in vain; its randomness is from sim_prng().
 */

#ifndef TESTS_SIM_FAULTS_H
#define TESTS_SIM_FAULTS_H

#include "tests/sim/run.h"

/* ---- faults.c ---- */

uint32_t faults_any_node(const struct run *r, struct prng *p);
uint32_t faults_node_of(uint32_t disk);
void faults_begun(struct run *r, enum fault_kind kind, uint64_t lasts_ns);
uint64_t faults_outage_ns(struct prng *p);
void faults_kill_node(struct run *r, uint32_t i, bool power, uint64_t outage);
void faults_cut_pair(struct run *r, uint32_t a, uint32_t b, uint32_t ways);
void faults_cut_as(struct run *r, enum fault_kind as);
void fault_slow_net(struct run *r);
bool faults_is_listed(const struct run *r, uint32_t number);
bool faults_is_due(uint64_t *at, uint64_t now);

/* ---- faults_disk.c ---- */

void fault_slow_disk(struct run *r);
void fault_rot(struct run *r);
void fault_read_error(struct run *r);
void fault_full(struct run *r);
void fault_room(struct run *r);
void fault_stuck(struct run *r);
void fault_lie(struct run *r);
void faults_look_at_lie(struct run *r);
void fault_put_back(struct run *r);
void faults_look_at_put_back(struct run *r, uint64_t now);
void faults_keep_disk(struct run *r);
bool faults_hears_leader(struct run *r, uint32_t i);
void fault_disk(struct run *r);
void fault_raft_disk(struct run *r);
void fault_log(struct run *r);
void fault_wipe(struct run *r);
void fault_blank(struct run *r);
void fault_gap(struct run *r);
void faults_prepare_disk(struct run *r, uint32_t i, uint64_t now);
void faults_look_at_disks(struct run *r, uint32_t node, uint64_t now);
void faults_look_at_raft(struct run *r, uint32_t i, uint64_t now);

/* ---- faults_operator.c ---- */

void fault_clock(struct run *r);
void fault_leader(struct run *r);
void fault_back(struct run *r);
void fault_switch(struct run *r);
uint32_t faults_busiest_primary(struct run *r);
void faults_declare_dead(struct run *r);
void fault_depose(struct run *r);
void faults_depose(struct run *r);
void fault_move(struct run *r);
void faults_move_some(struct run *r);

/* ---- faults_site.c ---- */

void fault_link(struct run *r);
void fault_site(struct run *r);
/* `ways` is as in faults_cut_pair(). */
void faults_cut_sites(struct run *r, uint32_t site, uint32_t other, uint32_t ways);
void faults_isolate_site(struct run *r, uint32_t site);

/* ---- faults_trigger.c ---- */

void faults_trigger_init(struct run *r);

#endif /* TESTS_SIM_FAULTS_H */
