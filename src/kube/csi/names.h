/*
 * Formats and parses CSI's identifiers, which Kubernetes stores for as long as a volume lives. A
 * *worker* is a Kubernetes node.
 *
 *   volume     IMAGE, or volume:VOLUME for a shared (NFS) one
 *   snapshot   a volume's id, @, and the snapshot's name
 *   worker     NAME@ADDRESS, followed by /32 or /128 if it can authenticate
 *   host NQN   nqn.2026-01.io.skerry:csi:NAME
 *
 * They hold names rather than refs (Skerry's own IDs, meta/ref.h), because a ref means something
 * else in another cluster. An id that cannot be parsed is NOT_FOUND.
 *
 * A worker's id is all that the controller learns about it. The prefix length is the only mark that
 * the controller of release 0.5 accepts there: given any other, it would skip the worker's detach.
 */

#ifndef KUBE_CSI_NAMES_H
#define KUBE_CSI_NAMES_H

#include "kube/csi/call.h"

#define CSI_SHARED "volume:"

/* With these, the longest id has the 128 bytes that the specification allows. */
enum { CSI_PREFIX_MAX = 24, CSI_WORD_MAX = 48 };

struct csi_volume {
    const char *id, *name;
    bool is_shared;
    const char *path; /* in the admin API */
};

struct csi_worker {
    const char *name, *address;
    const char *nqn;
    bool can_authenticate; /* its kernel has DH-HMAC-CHAP, and its plugin has the key */
};

/* The text itself if it is short and fit for any name, or else a hash of it. */
const char *csi_word(struct csi_call *c, const char *text);

const char *csi_uuid(struct csi_call *c, const char *text); /* a hash of it */

/* Appends to a comma-separated list, which may be empty. */
const char *csi_list_with(struct csi_call *c, const char *list, const char *name);

char *csi_volume_id(struct csi_call *c, const char *name, bool is_shared);
int csi_volume_parse(struct csi_call *c, const char *id, struct csi_volume *out);
json_t *csi_volume_find(struct csi_call *c, const char *id, struct csi_volume *out);

/* These two take a snapshot as the admin API lists it. Its volume may have been deleted. */
char *csi_snapshot_source(struct csi_call *c, const json_t *row);
char *csi_snapshot_id(struct csi_call *c, const json_t *row);
json_t *csi_snapshot_find(struct csi_call *c, const char *id, const char *pool); /* "": any pool */

char *csi_worker_id(struct csi_call *c);                        /* of this one, without the mark */
char *csi_worker_id_marked(struct csi_call *c, const char *id); /* as if it could authenticate */
int csi_worker_parse(struct csi_call *c, const char *id, struct csi_worker *out);
/* Its row among the attachments of an image. NULL if it has none, which is not an error. */
const json_t *csi_worker_attachment(const struct csi_worker *w, const json_t *image);
/* Has another worker taken the image over from the worker of this attachment? */
bool csi_is_locked_out(const json_t *image, const json_t *attachment);
/* The ids of the workers that an image is attached to, as an array. */
const json_t *csi_attached_workers(struct csi_call *c, const json_t *image);

#endif /* KUBE_CSI_NAMES_H */
