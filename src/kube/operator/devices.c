/*
 * The part of the storage pod's agent that finds the devices selected for its host, and asks the
 * local node to add them as disks, never with `force`. The node decides whether a device is blank,
 * while it holds the device's lock.
 */

#include "kube/operator/internal.h"

#include <glob.h>
#include <linux/major.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>

#include "base/log.h"

enum { ADD_MS = 600000, RETRY_MIN_S = 2, RETRY_MAX_S = 600, DEVICES_MAX = 256 };

struct offer {
    struct pass *pass;
    struct rest_client *node;
    json_t *attempts, *rows;
    json_t *seen; /* by device number: udev gives a disk several names */
    bool encrypts;
};

static void add_row(struct offer *o, const char *path, const char *state, const char *message)
{
    if (json_array_size(o->rows) < DEVICES_MAX)
        json_array_append_new(o->rows, json_pack("{s:s, s:s, s:s*}", "path", path, "state", state,
                                                 "message", message));
}

static const json_t *request_add(struct offer *o, const char *path, json_int_t size, bool encrypts)
{
    const struct rest_request request = {.method = "POST",
                                         .path = "/api/v1/disks",
                                         .body = json_pack("{s:s, s:I, s:o*}", "path", path,
                                                           "size_bytes", size, "encrypt",
                                                           encrypts ? json_true() : NULL),
                                         .timeout_ms = ADD_MS};

    return pass_request(o->pass, o->node, request);
}

/* Returns the outcome, and when to try again: a device can be wiped or replaced at any time. */
static json_t *attempt_add(struct offer *o, const char *path, json_int_t size, const json_t *last)
{
    struct pass *pass = o->pass;
    const json_t *added = request_add(o, path, size, o->encrypts);

    if (added == NULL && strcmp(pass->problem.code, "disk_not_encrypted") == 0)
        added = request_add(o, path, size, false); /* an older OSD returns as it is */
    const bool is_used = added != NULL || strcmp(pass->problem.code, "disk_in_use_here") == 0;
    json_int_t pause = 2 * kobj_number(last, "pause") + RETRY_MIN_S;

    if (added != NULL)
        log_info("disk", "added %s as %s", path, kobj_text(added, "name"));
    if (is_used || pause > RETRY_MAX_S)
        pause = RETRY_MAX_S;
    return json_pack("{s:s*, s:I, s:I}", "refusal", is_used ? NULL : pass_error(pass), "pause",
                     pause, "due", (json_int_t)time(NULL) + pause);
}

static void offer_path(struct offer *o, const char *path, json_int_t size)
{
    const char *key = pass_format(o->pass, "%lld %s", size, path);
    json_t *attempt = json_object_get(o->attempts, key);

    if (kobj_number(attempt, "due") <= time(NULL)) {
        attempt = attempt_add(o, path, size, attempt);
        json_object_set_new(o->attempts, key, attempt);
    }
    const char *refusal = json_string_value(kobj_at(attempt, "refusal"));
    add_row(o, path, refusal == NULL ? "InUse" : "Refused", refusal);
}

/* Does the device have this attribute in sysfs, and does it start with `prefix`? */
static bool has_attribute(struct pass *pass, dev_t device, const char *name, const char *prefix)
{
    char text[64];
    FILE *file = fopen(
        pass_format(pass, "/sys/dev/block/%u:%u/%s", major(device), minor(device), name), "re");

    if (file == NULL)
        return false;
    const bool is_read = fgets(text, sizeof(text), file) != NULL;
    fclose(file);
    return is_read && strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* A pod's new volume is blank too, and its name may well match the pattern. */
static bool is_our_volume(struct pass *pass, dev_t device)
{
    return major(device) == NBD_MAJOR || has_attribute(pass, device, "device/model", "Skerry");
}

static void offer_device(struct offer *o, const char *path, dev_t device)
{
    const char *number = pass_format(o->pass, "%u:%u", major(device), minor(device));

    if (json_object_get(o->seen, number) == NULL)
        offer_path(o, path, 0);
    json_object_set_new(o->seen, number, json_true());
}

static void offer_matches(struct offer *o, const char *pattern)
{
    bool has_match = false;
    glob_t found = {0};
    struct stat st;

    const int result = glob(pass_format(o->pass, POD_HOST_ROOT "%s", pattern), 0, NULL, &found);
    for (size_t i = 0; result == 0 && i < found.gl_pathc; i++) {
        const char *path = pass_format(o->pass, "%s", found.gl_pathv[i] + strlen(POD_HOST_ROOT));
        if (stat(found.gl_pathv[i], &st) < 0 || !S_ISBLK(st.st_mode) ||
            is_our_volume(o->pass, st.st_rdev))
            continue;
        if (strcmp(path, pattern) != 0 && has_attribute(o->pass, st.st_rdev, "partition", ""))
            continue;
        offer_device(o, path, st.st_rdev);
        has_match = true;
    }
    globfree(&found);
    if (!has_match)
        add_row(o, pattern, "Missing", "no eligible block device matches");
}

json_t *devices_add(struct pass *pass, struct rest_client *node, const json_t *record,
                    json_t *attempts)
{
    struct offer o = {pass,
                      node,
                      attempts,
                      pass_keep(pass, json_array()),
                      pass_keep(pass, json_object()),
                      kobj_flag(record, "encrypt")};
    json_t *device;
    size_t i;

    json_array_foreach(kobj_at(record, "devices"), i, device)
    {
        if (kobj_is(device, "file", ""))
            offer_matches(&o, kobj_text(device, "path"));
        else
            offer_path(&o, pass_format(pass, POD_FILES_DIR "/%s", kobj_text(device, "file")),
                       kobj_bytes(device, "size"));
    }
    return o.rows;
}
