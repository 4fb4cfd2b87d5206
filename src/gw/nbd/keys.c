#include "gw/nbd/keys.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "io/whole_file.h"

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

int nbd_keys_read(const char *path, const char *name, struct nbd_key *out, char *why,
                  size_t why_size)
{
    char *text;
    size_t len;
    int result = whole_file_read(path, NBD_KEYS_FILE_MAX, &text, &len);

    out->len = 0;
    if (result < 0) {
        snprintf(why, why_size, "%.200s cannot be read: %s", path, strerror(-result));
        return result;
    }
    const bool is_text = strlen(text) == len;
    const uint32_t wrong = is_text ? nbd_keys_parse(text, name, out) : 0;
    if (!is_text) {
        snprintf(why, why_size, "%.200s is UTF-16 or binary data: save it as UTF-8", path);
        result = -EILSEQ;
    } else if (wrong != 0) {
        snprintf(why, why_size, "line %u of %.200s is not NAME:KEY, with the key in hexadecimal",
                 wrong, path);
        result = -EINVAL;
    }
    explicit_bzero(text, len);
    free(text);
    return result;
}
