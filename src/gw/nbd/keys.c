#include "gw/nbd/keys.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"

static char *trimmed(char *s)
{
    s += strspn(s, " \t");
    for (size_t len = strlen(s); len > 0 && strchr(" \t", s[len - 1]) != NULL; len--)
        s[len - 1] = '\0';
    return s;
}

/* Cuts it off `*rest`, which is NULL after the last one. */
static char *next_line(char **rest)
{
    char *line = *rest, *end = line + strcspn(line, "\r\n");

    *rest = *end == '\0' ? NULL : end + (strncmp(end, "\r\n", 2) == 0 ? 2 : 1);
    *end = '\0';
    return trimmed(line);
}

/* False: it is no name with a key. */
static bool take_line(char *line, const char *name, struct nbd_key *out)
{
    char *hex = strchr(line, ':');
    struct nbd_key key;

    if (hex == NULL || hex == line)
        return false;
    *hex = '\0';
    hex = trimmed(hex + 1);
    key.len = strlen(hex) / 2;

    const bool is_key =
        key.len > 0 && key.len <= NBD_KEY_MAX && hex_decode(hex, key.bytes, key.len);
    if (is_key && out->len == 0 && name != NULL && strcmp(trimmed(line), name) == 0)
        *out = key;
    explicit_bzero(&key, sizeof(key));
    return is_key;
}

uint32_t nbd_keys_parse(char *text, const char *name, struct nbd_key *out)
{
    char *rest = str_skip_mark(text);
    uint32_t wrong = 0;

    out->len = 0;
    for (uint32_t number = 1; rest != NULL; number++) {
        char *line = next_line(&rest);
        if (line[0] != '\0' && line[0] != '#' && !take_line(line, name, out) && wrong == 0)
            wrong = number;
    }
    return wrong;
}

/* Its length, or -errno. `text` has room for NBD_KEYS_FILE_MAX + 1 bytes. */
static long keys_load(const char *path, char *text)
{
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return -errno;
    const size_t len = fread(text, 1, NBD_KEYS_FILE_MAX + 1, file);
    const int error = ferror(file) != 0 ? errno : len > NBD_KEYS_FILE_MAX ? EFBIG : 0;
    fclose(file);
    if (error != 0)
        return -error;
    text[len] = '\0';
    return (long)len;
}

int nbd_keys_read(const char *path, const char *name, struct nbd_key *out, char *why,
                  size_t why_size)
{
    char *text = mem_zalloc(NBD_KEYS_FILE_MAX + 1);
    const long len = keys_load(path, text);
    int result = len < 0 ? (int)len : strlen(text) != (size_t)len ? -EILSEQ : 0;

    out->len = 0;
    const uint32_t wrong = result == 0 ? nbd_keys_parse(text, name, out) : 0;
    if (len < 0) {
        snprintf(why, why_size, "%.200s cannot be read: %s", path, strerror(-result));
    } else if (result < 0) {
        snprintf(why, why_size, "%.200s is UTF-16 or binary data: save it as UTF-8", path);
    } else if (wrong != 0) {
        snprintf(why, why_size, "line %u of %.200s is not NAME:KEY, with the key in hexadecimal",
                 wrong, path);
        result = -EINVAL;
    }
    explicit_bzero(text, len > 0 ? (size_t)len : 0);
    free(text);
    return result;
}
