/* Runs an external program, such as mkfs or mount, for a CSI call. */

#ifndef KUBE_CSI_PROGRAM_H
#define KUBE_CSI_PROGRAM_H

#include "kube/csi/call.h"

/* Waits for it, also past the call's deadline. An exit code above `code_max` is an error, which quotes
 * the program's output. */
int csi_program_run(struct csi_call *c, int code_max, const char *const *argv);

#define CSI_RUN(c, ...) csi_program_run(c, 0, (const char *const[]){__VA_ARGS__, NULL})

#endif /* KUBE_CSI_PROGRAM_H */
