/* The driver's socket, and the threads, turns and deadlines of its calls. */

#ifndef KUBE_CSI_SERVER_H
#define KUBE_CSI_SERVER_H

#include "kube/csi/call.h"

/* Serves until SIGTERM or SIGINT. `chore`, unless NULL, runs like a call every few seconds. */
int csi_serve(const struct csi_driver *driver, csi_handler *chore, struct problem *p);

#endif /* KUBE_CSI_SERVER_H */
