/*
 * Keeps the cluster's records of this node's disks (struct map_disk) equal to what the node has seen.
 *
 * An encrypted disk's superblock has *key slots*, which hold the disk's key, wrapped with a named
 * key-encryption key. A *trial* (key_watch.h) tests whether that key still unwraps them.
 *
 * An OSD's loop notes its disk whenever it unlocks the disk or wraps its key again, and each trial
 * notes its outcome. The control loop compares these notes with the map, and writes the records of
 * all the node's disks in one command if any differs. The time at which a key last worked counts as
 * different only when the record is a day behind, so an undisturbed node writes at most once a day.
 */

#ifndef NODE_DISKS_DISK_RECORD_H
#define NODE_DISKS_DISK_RECORD_H

#include <pthread.h>

#include "meta/meta.h"
#include "store/crypt/key_slots.h"

struct node;
struct node_osd;

/* Under disk_records.lock. All zeros until the OSD has read its superblock. */
struct disk_note {
    struct map_disk disk;
    struct key_slots slots;
};

struct disk_records {
    pthread_mutex_t lock; /* never held across anything that blocks */

    /* The control loop's. */
    bool is_writing;
    uint64_t retry_ns;
    struct meta_call call;
    struct map_disk wanted[META_DISKS_MAX];
    struct meta_disk items[META_DISKS_MAX]; /* point into `wanted` */
};

/* ---- On the OSD's loop ---- */

/* Notes the device and the slots in o->keys. */
void node_disk_note(struct node_osd *o, bool key_works);
void node_disk_note_clear(struct node_osd *o);

/* ---- On the control loop ---- */

void node_disk_note_get(struct node_osd *o, struct disk_note *out);
/* Notes the outcome of a trial of these slots, unless the disk has others by now. Returns true if
 * the outcome differs from the last one. */
bool node_disk_note_trial(struct node_osd *o, const struct key_slots *slots, bool key_works);

/* Returns true if the map has all notes, or cannot hold records yet. Otherwise, has them written. */
bool node_disk_records_sync(struct node *n);

/* ---- On a plain thread ---- */

/* Waits a moment for the records. If that is not enough, they follow later. */
void node_disk_records_await(struct node *n);

#endif /* NODE_DISKS_DISK_RECORD_H */
