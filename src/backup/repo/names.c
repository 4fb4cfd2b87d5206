/*
 * Formats and parses the names of a repository's files. A name belongs to the repository only if
 * formatting the numbers parsed from it gives the same name again.
 */

#include "backup/repo/storage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

int rank_compare(struct rank a, struct rank b)
{
    return file_id_compare((struct file_id){a.run, a.step}, (struct file_id){b.run, b.step});
}

void storage_name_rank(struct rank rank, char name[BACKUP_FILE_SIZE])
{
    const char *kind = rank.step == STEP_CLAIM   ? "claim"
                       : rank.step == STEP_POINT ? "point"
                                                 : "checkpoint";

    snprintf(name, BACKUP_FILE_SIZE, RUNS_FOLDER "%016" PRIx64 "-%08" PRIx32 ".%s", rank.run,
             rank.step, kind);
}

void storage_name_pack(struct file_id pack, char name[BACKUP_FILE_SIZE])
{
    snprintf(name, BACKUP_FILE_SIZE, PACKS_FOLDER "%016" PRIx64 "-%016" PRIx64, pack.run,
             pack.serial);
}

/* FOLDER/HEX-HEX…, or zeros. */
static struct file_id read_numbers(const char *name)
{
    const char *slash = strchr(name, '/');
    struct file_id id = {0};
    char *end;

    if (slash != NULL) {
        id.run = strtoull(slash + 1, &end, 16);
        id.serial = *end == '-' ? strtoull(end + 1, NULL, 16) : 0;
    }
    return id;
}

static enum name_kind kind_of(const char *name, const char *printed, uint64_t run)
{
    const size_t len = strlen(printed);

    if (run == 0 || run > INT64_MAX || strncmp(name, printed, len) != 0)
        return NAME_FOREIGN;
    if (name[len] == '\0')
        return NAME_WHOLE;
    return strcmp(name + len, BACKUP_PARTIAL) == 0 ? NAME_PARTIAL : NAME_FOREIGN;
}

enum name_kind storage_parse_rank(const char *name, struct rank *out)
{
    const struct file_id id = read_numbers(name);
    char printed[BACKUP_FILE_SIZE];

    *out = (struct rank){id.run, (uint32_t)id.serial};
    storage_name_rank(*out, printed);
    return kind_of(name, printed, id.run);
}

enum name_kind storage_parse_pack(const char *name, struct file_id *out)
{
    char printed[BACKUP_FILE_SIZE];

    *out = read_numbers(name);
    storage_name_pack(*out, printed);
    return kind_of(name, printed, out->run);
}
