/* What people give a backup: key files, credentials, URLs and endpoints; and names in a listing. */

#include <stdio.h>
#include <stdlib.h>

#include "backup/repo/storage.h"
#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_SIZE = 2048 };

static const char *const beginnings[] = {"",
                                         "skerry-backup-key=",
                                         "aws_access_key_id=a\naws_secret_access_key=",
                                         "s3://",
                                         "https://",
                                         "packs/0000000000000001-00000000000000",
                                         "runs/0000000000000001-0000000"};

static void parse_name(const char *text)
{
    char name[BACKUP_FILE_SIZE];
    struct file_id pack;
    struct rank rank;

    if (storage_parse_pack(text, &pack) == NAME_WHOLE) {
        storage_name_pack(pack, name);
        check(strcmp(name, text) == 0);
    }
    if (storage_parse_rank(text, &rank) == NAME_WHOLE) {
        storage_name_rank(rank, name);
        check(strcmp(name, text) == 0);
    }
}

/* Opening sends nothing. */
static void open_target(const char *url, const char *endpoint, const char *region)
{
    const struct backup_target_config config = {
        .url = url, .endpoint = endpoint, .region = region, .credentials = {"a", "b"}};
    struct backup_target *t;
    struct problem p;

    check(backup_target_open(&config, &t, &p) == 0 || p.kind == PROBLEM_USAGE);
    backup_target_close(t);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[TEXT_SIZE], copy[TEXT_SIZE];
    struct backup_credentials credentials;
    struct backup_key key;
    struct problem p;

    if (size == 0 || size > TEXT_SIZE - 64)
        return 0;
    size_t len =
        (size_t)snprintf(text, sizeof(text), "%s", beginnings[data[0] % COUNT_OF(beginnings)]);
    memcpy(text + len, data + 1, size - 1);
    len += size - 1;
    text[len] = '\0';
    backup_key_parse(memcpy(copy, text, len + 1), len, "key", &key, &p);
    if (backup_credentials_parse(memcpy(copy, text, len + 1), len, "file", &credentials, &p) == 0)
        check(credentials.access_key[0] != '\0' && credentials.secret_key[0] != '\0');
    parse_name(text);
    open_target(text, "http://127.0.0.1", NULL);
    open_target("s3://b", text, NULL);
    open_target("s3://b", "http://127.0.0.1", text);
    return 0;
}
