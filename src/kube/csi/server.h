/*
 * The CSI driver's server: listens on its socket, runs each call in a thread, serializes the calls
 * about one volume, and enforces their deadlines.
 */

#ifndef KUBE_CSI_SERVER_H
#define KUBE_CSI_SERVER_H

#include "kube/csi/call.h"

/* Serves until SIGTERM or SIGINT. `chore`, unless NULL, runs like a call every few seconds. */
int csi_serve(const struct csi_driver *driver, csi_handler *chore, struct problem *p);

#endif /* KUBE_CSI_SERVER_H */
