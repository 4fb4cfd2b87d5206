/*
 * `skerry map`: serves an image as a block device, or at a unix socket. Each *mapping* is a process
 * of its own, which is both an NBD or vhost-user server and a client of the cluster. It talks to
 * the OSDs directly, so it depends on no particular node.
 *
 *   mapping.c         starts and stops a mapping, through its systemd service
 *   mapping_run.c     the mapping's process
 *   mapping_record.c  its *record*: a file with its state, which outlives the process
 *   device.c          the kernel's NBD client
 *   mount.c           a file system on the device
 */

#ifndef ATTACH_MAPPING_H
#define ATTACH_MAPPING_H

#include <sys/types.h>

#include "attach/device.h"
#include "host/cluster.h"
#include "host/target.h"
#include "meta/ref.h"

#define MAPPING_OWN_FOLDER "/run/skerry-map"

enum {
    MAPPING_NAME_MAX = DEVICE_IMAGE_MAX,
    MAPPING_SOCKET_MAX = 108,
    MAPPING_ESCAPED_MAX = 4 * MAPPING_NAME_MAX
};

struct mapping_record {
    char image[MAPPING_NAME_MAX]; /* the name as mapped: IMAGE or IMAGE@SNAPSHOT */
    char ref[REF_MAX];            /* the permanent ref that `image` first resolved to; or empty */
    char name[MAPPING_NAME_MAX];  /* the current name of that image or snapshot */
    uint64_t size;                /* the size that the mapping's users see */
    uint32_t epoch;               /* the image epoch when `name` and `size` were refreshed */
    uint32_t attachment;          /* the mapping ends with this attachment; 0: none */
    bool is_fenced;         /* the image was fenced since the process started, as by a rollback */
    bool has_fenced_client; /* a client gets I/O errors until it reconnects */
    bool is_locked_out;     /* this host has lost the image, and has not been let in again */
    char socket[MAPPING_SOCKET_MAX];
    uint32_t index;    /* the N of /dev/nbdN; DEVICE_NONE: there is only the socket */
    uint64_t identity; /* client_handle_identity() of the device's image; 0: no device */
    /* The client ID of the process, or of an earlier one that the cluster has not removed yet. */
    uint64_t client;
    bool is_read_only, waits_for_space;
    bool is_waiting; /* the device has writes that wait for space, even if no process runs */
    bool is_ready;   /* false while the process is still starting */
    bool is_running; /* a process holds the record's lock */
    pid_t pid;       /* that process; 0 if none, or if it is in another PID namespace */
    json_t *clients; /* the mapping's clients, for mapping_record_write(); or NULL */
};

/* ---- Records: one file for each mapping, locked by the process that serves it ---- */

/* These two find the folder of the records, from a node directory or a target. It is
 * /run/skerry-map for the machine's own node, and otherwise `maps` in the node directory. */
bool mapping_folder_of(const char *dir, char dst[NODEDIR_PATH_MAX]);
int mapping_folder(const struct target *t, char dst[NODEDIR_PATH_MAX], struct problem *p);

/* Escapes an image's name as systemd-escape does, for use in the names of files and units. */
void mapping_escape(const char *image, char dst[MAPPING_ESCAPED_MAX]);

/* Locks the image's record for this process, for as long as *fd is open. Sets `out` to the record
 * that the previous process left. Fails if another process holds the lock. */
int mapping_record_take(const char *folder, const char *image, int *fd, struct mapping_record *out,
                        struct problem *p);
int mapping_record_write(int fd, const struct mapping_record *r, struct problem *p);

/* Finds a record by its mapped name, device or socket, or returns false. The process that holds a
 * record must not call this: closing the file would release its lock. */
bool mapping_record_find(const char *folder, const char *name, struct mapping_record *out);
/* Finds a record by its ref, current name or /dev/skerry path, whatever name it was mapped as. */
bool mapping_record_find_current(const char *folder, const char *name, struct mapping_record *out);
void mapping_record_remove(const char *folder, const char *image);
void mapping_records_each(const char *folder,
                          void (*each)(void *arg, const struct mapping_record *r), void *arg);

/* Appends the clients of all running mappings to `array`, in the form in which a node reports its
 * own clients. */
void mapping_clients_each(const char *folder, json_t *array);

/* Gets the ref of the image or snapshot of a handle that was just opened. */
void mapping_ref_of(const struct map *m, const struct client_handle *h, char dst[REF_MAX]);
/* Gets the current name of a handle's image or snapshot. Leaves `dst` unchanged if that has been
 * deleted. */
void mapping_name_of(const struct map *m, const struct client_handle *h,
                     char dst[MAPPING_NAME_MAX]);

json_t *mapping_record_json(const struct mapping_record *r);

/* ---- The process ---- */

struct mapping_config {
    char dir[NODEDIR_PATH_MAX];    /* the node directory */
    char folder[NODEDIR_PATH_MAX]; /* the folder of the records */
    const char *image;
    const char *ref;     /* the ref that `image` resolved to when first mapped; or NULL */
    uint32_t attachment; /* the attachment that the mapping had then; or 0 */
    const char *socket;  /* the socket to serve at; NULL: serve a device */
    bool is_vhost;       /* serve vhost-user at the socket, instead of NBD */
    bool is_read_only, waits_for_space, is_unprobed;
    bool is_service; /* the process runs with a service's saved options */
    bool is_json;
};

/* Serves the image until the process is stopped, or the device is detached. */
int mapping_run(const struct mapping_config *config, struct problem *p);
/* Sets the problem that the access rules of an image or snapshot refuse this host. Returns -1. */
int mapping_refuse_by_rules(const struct cluster_way *way, const char *name, struct problem *p);

/* ---- The service ---- */

struct mapping_options {
    const char *image;
    const char *ref;     /* the ref that `image` resolved to when first mapped; or NULL */
    uint32_t attachment; /* the attachment that the mapping had then; or 0 */
    const char *socket;  /* the socket to serve at; NULL: serve a device */
    bool is_vhost, is_read_only, waits_for_space, is_unprobed;
    bool is_persistent; /* map the image again whenever the machine starts */
};

/* Returns true if systemd can run this mapping. */
bool mapping_has_service(const char *folder, const char *image);
/* Starts the mapping's service, and waits until it serves the image. */
int mapping_start(const struct target *t, const struct mapping_options *options,
                  struct mapping_record *out, struct problem *p);
/* Enables the mapping's service, so that the image is mapped whenever this machine starts. */
int mapping_persist(const char *folder, const struct mapping_options *options, struct problem *p);
/* Replaces the saved options of the mapping's service, if it has one. */
int mapping_options_update(const char *folder, const struct mapping_options *options,
                           struct problem *p);
/* Sets a service's options aside after its attachment has ended. deploy/package/map-helper then
 * removes the service once the process has exited. */
void mapping_options_retire(const char *image);
/* Ends the mapping's process, and keeps its device. Returns 1 if systemd starts the next process, 0
 * if the caller must, or -1. */
int mapping_restart(const char *folder, const struct mapping_record *r, struct problem *p);
/* Fails if unmapping would drop writes that wait for space. */
int mapping_check_not_waiting(const struct mapping_record *r, struct problem *p);
/* Sets the problem that somebody holds the device, and drops its page cache if that could go stale.
 * Returns -1. */
int mapping_refuse_busy(const struct mapping_record *r, struct problem *p);
/* Flushes the mapping's device and detaches it from the kernel. Fails if the device is in use. */
int mapping_detach(const struct mapping_record *r, struct problem *p);
/* Ends the mapping's process, and removes its service and its record. */
int mapping_stop(const struct target *t, const struct mapping_record *r, struct problem *p);

/* Calls mapping_detach() and mapping_stop() for the mapping of an image, device or socket. On
 * success, at least r->image is set. */
int mapping_unmap(const struct target *t, const char *name, struct mapping_record *r,
                  struct problem *p);
/* Completes `options` with those that were saved for the service of options->image. */
int mapping_options_read(struct mapping_options *options, char socket[NODEDIR_PATH_MAX],
                         char ref[REF_MAX], struct problem *p);

#endif /* ATTACH_MAPPING_H */
