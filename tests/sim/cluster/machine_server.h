/*
 * The process of `skerry vhost`, as attach/mapping_run.c wires it: the real gateway and a client of its own.
 * It is killed, stopped in order, held and cut off, and comes back.
 */

#ifndef TESTS_SIM_MACHINE_SERVER_H
#define TESTS_SIM_MACHINE_SERVER_H

#include <stdbool.h>
#include <stdint.h>

#define MACHINE_IMAGE "machine"

struct run;
struct machine_server;

struct machine_server *machine_server_create(struct run *r);
void machine_server_free(struct machine_server *s); /* before the simulator goes */

int machine_server_dial(const struct machine_server *s); /* a socket, or -errno */

/* These four outside the turns of its own loop. */
void machine_server_step(struct machine_server *s);       /* time passed */
void machine_server_upset(struct machine_server *s);      /* one fault, now */
void machine_server_lose_power(struct machine_server *s); /* what it has cached is lost too */
bool machine_server_end(struct machine_server *s); /* in order and for good; true: it is over */

/* Since when this process serves, in true time; UINT64_MAX: none does. */
uint64_t machine_server_up_ns(const struct machine_server *s);
/* … and is not held. */
uint64_t machine_server_calm_ns(const struct machine_server *s);

#endif /* TESTS_SIM_MACHINE_SERVER_H */
