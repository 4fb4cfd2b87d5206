/* The arguments of the commands that attach images to hosts, and that choose NVMe paths. */

#ifndef META_ARGS_ATTACHMENT_H
#define META_ARGS_ATTACHMENT_H

#include "meta/args/common.h"

/* What an attach does about the image's other hosts. */
enum meta_other_hosts {
    META_OTHERS_REFUSE, /* a second writer gets -EUSERS */
    META_OTHERS_KEEP,
    META_OTHERS_DETACH,
};

/* The result's id is the attachment's. */
struct meta_image_attach {
    const char *name;
    uint32_t host_node;
    struct loop_addr host_addr;
    uint32_t others; /* enum meta_other_hosts */
    bool read_only;
    /* Of an NVMe host, instead of a node and an address: */
    const char *nqn, *networks;
    uint64_t snapshot; /* that it gets instead of the image, or 0 */
};

/* The members are those of META_IMAGE_ATTACH. The result's id is the image's. */
struct meta_image_detach {
    const char *name;
    uint32_t host_node;
    struct loop_addr host_addr;
    uint32_t others; /* META_OTHERS_DETACH, or 0 */
    const char *nqn;
    uint64_t snapshot;
};

/* Only attached hosts may use a closed image. The result's id is the image's. */
struct meta_image_close {
    const char *name;
    bool reopen;
};

/* META_IMAGE_ATTACH for an NVMe host, which changes its secrets in the same step. */
struct meta_nvme_attach {
    const char *name;
    uint64_t snapshot; /* its id, or 0 */
    const char *nqn, *networks;
    uint32_t others; /* enum meta_other_hosts */
    bool read_only;
    bool clears_secrets;
    const char *host_secret, *controller_secret; /* sealed; an empty one changes nothing */
};

/* A secret of an attachment, sealed with the cluster's new secret. */
struct meta_resealed {
    uint64_t attachment;
    const char *was, *sealed;
};

enum { META_RESEALED_MAX = 64 };

/* Skips the secrets that have changed or gone meanwhile. */
struct meta_attachment_reseal {
    const struct meta_resealed *secrets;
    uint32_t secrets_count;
};

/* Promotes an NVMe host's path (apply/apply_path.c), or vacates it. */
struct meta_image_path {
    uint64_t image;
    uint32_t attachment; /* its number */
    uint64_t path;
    uint64_t was_path; /* a promotion gets -ESTALE unless this one is still active */
    uint64_t client;   /* that serves the path; 0: vacate it */
};

/* Vacates all paths that a client serves. The result's id counts them. */
struct meta_paths_vacate {
    uint64_t client;
};

#endif /* META_ARGS_ATTACHMENT_H */
