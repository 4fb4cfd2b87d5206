/*
 * The names under which the cluster state records disk encryption: its master key's setting, and
 * the tag of an encrypted OSD (store/crypt/README.md).
 */

#ifndef META_DISK_KEY_H
#define META_DISK_KEY_H

#include "meta/master_key.h"

/* The master key with which the cluster wraps the keys of disks, and its name among external keys. */
#define DISK_MASTER_SETTING "disk/master-key"
#define DISK_MASTER_NAME    "cluster"

#define DISK_ENCRYPTED_TAG "encrypted" /* of an OSD */

#endif /* META_DISK_KEY_H */
