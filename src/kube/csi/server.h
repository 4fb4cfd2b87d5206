/*
 * The CSI driver's server: listens on its socket, runs each call in a thread, serializes the calls
 * about one volume, and enforces their deadlines.
 */

#ifndef KUBE_CSI_SERVER_H
#define KUBE_CSI_SERVER_H

#include "kube/csi/call.h"

enum { CSI_CHORES = 2 };

/* Serves until SIGTERM or SIGINT. Each chore that is not NULL runs like a call every few seconds,
 * without waiting for the others. */
int csi_serve(const struct csi_driver *driver, csi_handler *const chores[CSI_CHORES],
              struct problem *p);

#endif /* KUBE_CSI_SERVER_H */
