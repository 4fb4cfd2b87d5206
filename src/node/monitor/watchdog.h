/*
 * A thread that ends the process when the node directory hangs, or when a stop takes too long. It
 * depends on no disk and no other thread. There is one in a process; call these on the main thread.
 */

#ifndef NODE_MONITOR_WATCHDOG_H
#define NODE_MONITOR_WATCHDOG_H

struct node;
struct problem;

/* SIGTERM and SIGINT must be blocked. From now on they end the process even if nobody takes them. */
int watchdog_start(struct problem *p);
void watchdog_watch(struct node *n); /* its control loop runs Raft */
/* The stop has begun. It may take `extra_s` longer than usual. */
void watchdog_expect_exit(int exit_code, unsigned extra_s);
void watchdog_stop(void);

#endif /* NODE_MONITOR_WATCHDOG_H */
