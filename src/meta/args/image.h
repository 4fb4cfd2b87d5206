/* The arguments of the commands that create, change and delete images. */

#ifndef META_ARGS_IMAGE_H
#define META_ARGS_IMAGE_H

#include "meta/args/common.h"

#define META_IMAGE_SIZE_MAX (UINT64_C(1) << 60)

enum meta_image_flag {
    META_IMAGE_MANY_WRITERS = 1,
    META_IMAGE_READ_ONLY = 2,
    META_IMAGE_PROTECTED = 4,
    META_IMAGE_ONE_HOST = 8,
    META_IMAGE_WRITES_BACK = 16,
    META_IMAGE_CLOSED = 32, /* only for META_IMAGE_PROVISION */
    /* From META_LEVEL_GRANTS: */
    META_IMAGE_RESTRICTED = 64, /* only for META_BACKUP_PUBLISH */
    META_IMAGE_TURNS = 128,     /* a clone does not inherit its source's policy for writers */
    META_IMAGE_EMPTY = 256,     /* it is no clone, and inherits only who may open its source */
};

enum { META_PROVISION_RULES_MAX = 16 };

/* Creates or clones an image or a volume, with its options. The result's id is the image's or the volume's. */
struct meta_image_provision {
    const char *name;
    uint32_t pool;
    uint64_t size; /* of a clone, 0: as its source */
    /*
     * What to clone, or 0: a snapshot, or an image if `attempt` ends an attempt at a snapshot of it.
     * With META_IMAGE_EMPTY, it is the image whose access rules are inherited.
     */
    uint64_t source, attempt;
    uint32_t flags; /* enum meta_image_flag */
    const char *labels, *description;
    const char *rules; /* see apply/apply_provision.c */
    /* Of a new volume: */
    uint32_t volume_kind; /* 0: an image */
    uint64_t bytes_max, files_max;
};

/* Renames or resizes an image. The result's id is the image's. */
struct meta_image_change {
    uint64_t image;
    const char *old_name; /* unless empty: -ENOENT if it has been renamed */
    const char *new_name; /* empty: unchanged */
    uint64_t size;        /* 0: unchanged */
    bool may_shrink;
};

/* The data beyond the end of an image that has shrunk is all zeros now. */
struct meta_image_cut {
    uint64_t image;
    uint32_t epoch; /* in which it shrank */
};

/* A new value for a property of an image (meta/property.h). */
struct meta_property {
    const char *key;
    uint64_t number; /* of an integer or a boolean */
    const char *text;
};

enum { META_PROPERTIES_MAX = 64 };

/* Changes the flags and properties that it names, all or none. The result's id is the image's. */
struct meta_image_update {
    const char *name;    /* of an image, or MAP_VOLUME_PREFIX and a volume */
    uint32_t set, clear; /* enum meta_image_flag */
    const struct meta_property *properties;
    uint32_t properties_count;
};

/* The result's id is the image's. */
struct meta_image_delete {
    const char *name;
    uint64_t image; /* unless 0: a late command spares a new image of that name */
};

/* Like META_IMAGE_DELETE, but the image can be restored. Its clients are cut off, and its name is free. */
struct meta_image_trash {
    const char *name;
    uint64_t image;
};

/* Takes an image out of the trash. */
struct meta_image_restore {
    uint64_t image;
    const char *new_name; /* empty: the one that it had */
};

/* Deletes an image that is in the trash. */
struct meta_image_purge {
    uint64_t image;
};

enum meta_retire_flag {
    META_RETIRE_ANY_ORDER = 1, /* if it is still needed, it is hidden instead of refused */
    META_RETIRE_KEEP_SNAPSHOTS = 2,
    META_RETIRE_TO_TRASH = 4, /* unless it is hidden, or a volume */
    META_RETIRE_IF_UNUSED = 8,
};

/* Deletes, trashes or hides an image or a volume. The result's id is the image's. */
struct meta_image_retire {
    const char *name;      /* of an image, or MAP_VOLUME_PREFIX and a volume */
    uint64_t image;        /* as in META_IMAGE_DELETE */
    uint32_t flags;        /* enum meta_retire_flag */
    uint32_t unused_epoch; /* with META_RETIRE_IF_UNUSED: in which the sender saw no client */
};

enum meta_notice {
    META_NOTICE_LOSS,    /* of write-back data */
    META_NOTICE_WAITING, /* for space */
    META_NOTICE_RESUMED,
    META_NOTICE_ATTACHED,
    META_NOTICE_TOOK_OVER,
    META_NOTICE_DETACHED,
    META_NOTICE_LAST = META_NOTICE_DETACHED
};

/* How its event begins; NULL: it is no event. */
const char *meta_notice_verb(enum meta_notice notice);

/* A client host reports something for `skerry status` or `skerry events`. */
struct meta_image_notice {
    uint64_t image;
    uint32_t notice; /* enum meta_notice */
};

#endif /* META_ARGS_IMAGE_H */
