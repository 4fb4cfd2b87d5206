/*
 * The manifest of an export: a small JSON file from which an import can tell that the export is
 * complete and intact, and that a diff is applied to the right snapshot. It is a separate file, so
 * exports remain plain raw images and rbd diffs.
 *
 *   {"skerry_manifest": 1,
 *    "format": "raw" or "diff",
 *    "export": {"length_bytes": N, "crc64nvme": "16 hex digits"},
 *    "base":   the same two keys for a diff's base snapshot, as a raw image; optional,
 *    "base_omitted": true if the diff has a base that was not read; optional}
 *
 * The base is identified by its contents, which survive renames, copies and moves between clusters.
 * A CRC can skip a hole of any size at once; it detects accidents, not tampering. Unknown keys are
 * ignored.
 *
 * Without --manifest, an exported FILE gets the *sidecar* FILE.manifest, and an import looks for
 * one. An import that does not match it fails. A missing or unreadable sidecar only causes a
 * warning.
 */

#ifndef TRANSFER_MANIFEST_H
#define TRANSFER_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "meta/problem.h"

enum { MANIFEST_TEXT_MAX = 4096 };

/* The length and checksum of a sequence of bytes. Both are 0 for an empty sequence. */
struct digest {
    uint64_t len, crc;
};

/* Appends `len` bytes, which are zeros if `data` is NULL. */
void digest_add(struct digest *d, const void *data, uint64_t len);
bool digest_equals(struct digest a, struct digest b);

struct manifest {
    bool is_diff, has_base, omits_base;
    struct digest content, base;
};

/* Formats the manifest as JSON, and returns the length of the text. */
size_t manifest_format(const struct manifest *m, char dst[MANIFEST_TEXT_MAX]);
/* Parses a manifest. Returns NULL, or what is wrong with the text. */
const char *manifest_parse(const char *text, size_t len, struct manifest *out);

int manifest_load(const char *path, struct manifest *out, struct problem *p);
/* Writes, syncs and closes `file`; `path` names it in the problem. */
int manifest_save(const struct manifest *m, int file, const char *path, struct problem *p);

/* Loads FILE.manifest. Fails with PROBLEM_NOT_FOUND if the export has no sidecar. */
int manifest_load_sidecar(const char *file, struct manifest *out, struct problem *p);
int manifest_save_sidecar(const struct manifest *m, const char *file, struct problem *p);
/* Removes FILE.manifest, unless that file is not a manifest. */
void manifest_remove_sidecar(const char *file);

#endif /* TRANSFER_MANIFEST_H */
