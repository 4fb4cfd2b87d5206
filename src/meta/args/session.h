/* The arguments of the commands about clients, their sessions, write leases and claims. */

#ifndef META_ARGS_SESSION_H
#define META_ARGS_SESSION_H

#include "meta/args/common.h"

/* The result's id is the client's, also when a join is repeated. */
struct meta_client_add {
    uint8_t join_id[16];
    uint32_t node; /* 0: it runs in no node */
};

/* Fences a client. */
struct meta_client_remove {
    uint64_t client;
};

/* A program is alive. The leader notes that in memory, and does not log it. */
struct meta_client_renew {
    uint64_t client;
};

/* The leader has not heard from it for SETTING_SESSION_TIMEOUT. */
struct meta_client_expire {
    uint64_t client;
};

/* Adds or changes the record of a session: see struct map_session. The result's id is the record's. */
struct meta_session_set {
    uint64_t client, serial, image;
    uint32_t snapshot, attachment, node;
    uint32_t host_node;
    uint8_t host_ip[16];
    uint32_t via, mode;
    bool is_dirty;
};

struct meta_session_end {
    uint64_t client, serial;
    uint64_t image, claim; /* that is released with it; 0: none */
};

/* Ends an epoch of an image (R11), or gets -ESTALE if that has ended. The result's id is the next one. */
struct meta_image_fence {
    uint64_t image;
    uint32_t epoch;
};

/* Like META_IMAGE_FENCE, and the client has the write lease in the next epoch (R15). */
struct meta_image_pen {
    uint64_t image;
    uint32_t epoch;
    uint64_t client;
    uint32_t attachment; /* its number, or 0 */
    uint64_t path;       /* of an NVMe host, or 0 */
};

/* META_IMAGE_PEN for a host, which locks the previous one out (meta/map/map_writer.h). */
struct meta_image_lease {
    uint64_t image, client, path;
    uint32_t epoch, attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    const char *name; /* by which the host would reconnect; or empty */
};

/* These numbers are stored. */
enum meta_writer_news {
    META_WRITER_WRITES,   /* in `epoch`, and may have no row */
    META_WRITER_RETURNED, /* it has opened the image through this client */
    META_WRITER_LEFT,     /* in order, so its row ends */
};

/* A client reports on a host that it serves. */
struct meta_writer_report {
    uint64_t image, client;
    uint32_t news; /* enum meta_writer_news */
    uint32_t epoch, attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    const char *name;
};

/* Ends a host's lockout from an image, and from its name. The result's id is the image's. */
struct meta_image_admit {
    uint64_t image;
    uint32_t attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    bool is_for_all;
};

/* Claims an image for a host. Refused while another host has it through a client that lives. */
struct meta_image_lock {
    uint64_t image;
    const char *holder; /* the host */
    uint64_t client;    /* 0: an operator's reservation, which outlasts all claims */
    uint64_t claim;     /* the client's number for it */
};

/* Ends one claim. */
struct meta_image_unlock {
    uint64_t image;
    uint64_t client; /* 0: all claims end, and the reservation too */
    uint64_t claim;
};

#endif /* META_ARGS_SESSION_H */
