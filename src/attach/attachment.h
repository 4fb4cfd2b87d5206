/* Attaches an image to this host and maps it, or unmaps and detaches it, as a platform's driver
 * does on a hypervisor. Both calls are idempotent, and finish what an interrupted call has begun.
 * They talk to the cluster directly, so this machine's own node may be down. */

#ifndef ATTACH_ATTACHMENT_H
#define ATTACH_ATTACHMENT_H

#include "attach/mapping.h"

/* Attaches and maps an image, and returns once the mapping has the image's current name and size. A
 * snapshot is only mapped. */
int attachment_map(const struct target *t, const struct mapping_options *options,
                   enum meta_other_hosts others, struct mapping_record *out, struct problem *p);

/* Unmaps and detaches an image. Succeeds also if it is not mapped, not attached, or deleted.
 * Refuses a device that is open. */
int attachment_unmap(const struct target *t, const char *name, struct problem *p);

/* Ends this host's lockout from an image. */
int attachment_admit(const struct target *t, const char *name, struct problem *p);

#endif /* ATTACH_ATTACHMENT_H */
