/*
 * A key file has one setting: `skerry-backup-key = HEX`, where HEX is the key and its CRC-32C. Copies come back
 * from password managers and mail in any shape, so without such a line, the checksum finds the key in the text.
 */

#include "host/backup_key.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/crc32c.h"
#include "base/ini.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/nodedir.h"
#include "io/whole_file.h"

enum { CHECKED_SIZE = BACKUP_KEY_SIZE + 4, DIGITS = 2 * CHECKED_SIZE, FILE_MAX = 64 << 10 };

static const char setting[] = "skerry-backup-key";
static const char wrong_digit[] = "its checksum does not match: a digit is wrong";

void backup_key_generate(struct backup_key *out)
{
    check(gnutls_rnd(GNUTLS_RND_KEY, out->bytes, sizeof(out->bytes)) == 0);
}

/* 0, or -errno. */
static int write_key(int file, const struct backup_key *key)
{
    uint8_t checked[CHECKED_SIZE];
    char hex[2 * CHECKED_SIZE + 1];

    memcpy(checked, key->bytes, BACKUP_KEY_SIZE);
    put_u32(checked + BACKUP_KEY_SIZE, crc32c(0, key->bytes, BACKUP_KEY_SIZE));
    hex_encode(checked, sizeof(checked), hex, sizeof(hex));
    const int len =
        dprintf(file,
                "# Nothing that this key protects can be restored without it. Keep a copy outside "
                "the cluster.\n%s = %s\n",
                setting, hex);
    explicit_bzero(checked, sizeof(checked));
    explicit_bzero(hex, sizeof(hex));
    return len > 0 && fsync(file) == 0 ? 0 : -errno;
}

int backup_key_write(const char *path, const struct backup_key *key, struct problem *p)
{
    const int file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (file < 0 && errno == EEXIST) {
        problem_set(p, PROBLEM_EXISTS, "exists", "%.200s already exists", path);
        problem_why(p, "it may hold a key that is in use");
        problem_action(p, "name another file");
        return -1;
    }
    if (file < 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot create %.200s: %s", path,
                           strerror(errno));
    int error = write_key(file, key);
    if (close(file) != 0 && error == 0)
        error = -errno;
    if (error == 0)
        error = nodedir_sync_name(path);
    if (error == 0)
        return 0;
    unlink(path);
    return problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to %.200s: %s", path,
                       strerror(-error));
}

static int unusable(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "bad_key_file", "%.200s is not a valid backup key", path);
    problem_why(p, "%s", why);
    problem_action(p, "use a copy of the file that was written when the target was added");
    return -1;
}

/* `hex` has at least DIGITS hexadecimal digits. False: their checksum does not match. */
static bool decode(const char *hex, struct backup_key *out)
{
    uint8_t checked[CHECKED_SIZE];
    char digits[DIGITS + 1] = "";

    const bool is_key = hex_decode(memcpy(digits, hex, DIGITS), checked, sizeof(checked)) &&
                        get_u32(checked + BACKUP_KEY_SIZE) == crc32c(0, checked, BACKUP_KEY_SIZE);
    if (is_key)
        memcpy(out->bytes, checked, BACKUP_KEY_SIZE);
    explicit_bzero(checked, sizeof(checked));
    explicit_bzero(digits, sizeof(digits));
    return is_key;
}

/* The value of the setting, if the text has it once and whole. It wins over older keys in comments. */
static const char *find_setting(char *text, size_t len)
{
    const char *hex = NULL;
    struct ini ini;

    ini_init(&ini, text, len);
    while (ini_next(&ini) == INI_PAIR) {
        if (strcmp(ini.key, setting) != 0)
            continue;
        if (hex != NULL)
            return NULL;
        hex = ini.value;
    }
    return hex != NULL && strlen(hex) == DIGITS ? hex : NULL;
}

/* Only letters and digits count, so the key may be wrapped, quoted or grouped. Returns NULL, or what is wrong. */
static const char *search(char *text, size_t len, struct backup_key *out)
{
    const char *why = "it has no key, which is 72 hexadecimal digits";
    struct backup_key found;
    size_t kept = 0, digits = 0;
    bool has_several = false;

    for (size_t i = 0; i < len; i++) {
        if (!isalnum((unsigned char)text[i]))
            continue;
        digits = isxdigit((unsigned char)text[i]) ? digits + 1 : 0;
        text[kept++] = text[i];
        if (digits < DIGITS)
            continue;
        if (decode(text + kept - DIGITS, &found)) {
            has_several |= why == NULL && memcmp(&found, out, sizeof(found)) != 0;
            *out = found;
            why = NULL;
        } else if (why != NULL) {
            why = wrong_digit;
        }
    }
    explicit_bzero(&found, sizeof(found));
    return has_several ? "it has more than one key" : why;
}

int backup_key_parse(char *text, size_t len, const char *path, struct backup_key *out,
                     struct problem *p)
{
    char *copy = memcpy(mem_zalloc(len + 1), text, len);
    const char *hex = find_setting(copy, len);
    const char *why = hex == NULL ? search(text, len, out) : decode(hex, out) ? NULL : wrong_digit;

    explicit_bzero(copy, len);
    free(copy);
    return why != NULL ? unusable(path, why, p) : 0;
}

int backup_key_read(const char *path, struct backup_key *out, struct problem *p)
{
    char *text;
    size_t len;
    const int error = whole_file_read(path, FILE_MAX, &text, &len);

    if (error == -EFBIG)
        return unusable(path, "it is far too long", p);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot read %.200s: %s", path,
                           strerror(-error));
    const int result = backup_key_parse(text, len, path, out, p);
    explicit_bzero(text, len);
    free(text);
    return result;
}
