/*
 * Parses and matches the classes and tags of OSDs, by which a pool selects its OSDs and its lead
 * OSDs, and the labels of images.
 */

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/map/map.h"

enum { TAGS_MAX = 32, LEVEL_2_LABEL_MAX = 64 };

static bool is_word(const char *s, size_t len, const char *marks)
{
    for (size_t i = 0; i < len; i++) {
        bool is_letter = (s[i] >= 'a' && s[i] <= 'z') || (s[i] >= 'A' && s[i] <= 'Z');
        bool is_digit = s[i] >= '0' && s[i] <= '9';
        if (!is_letter && !is_digit && (i == 0 || strchr(marks, s[i]) == NULL))
            return false;
    }
    return len > 0;
}

bool map_class_is_valid(const char *name)
{
    return strlen(name) < META_CLASS_MAX && is_word(name, strlen(name), "._-");
}

static int by_text(const void *a, const void *b)
{
    return strcmp(a, b);
}

static bool words_parse(const char *text, size_t max, const char *marks, char *dst, size_t dst_size)
{
    char words[TAGS_MAX][META_LABELS_MAX] = {0};
    size_t count = 0, used = 0;

    dst[0] = '\0';
    for (const char *at = text; *text != '\0'; at++) {
        size_t len = strcspn(at, ",");
        if (len >= max || !is_word(at, len, marks) || count == TAGS_MAX)
            return false;
        memcpy(words[count++], at, len);
        at += len;
        if (*at == '\0')
            break;
    }
    qsort(words, count, sizeof(words[0]), by_text);
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(words[i]);
        if (i > 0 && strcmp(words[i], words[i - 1]) == 0)
            continue;
        if (used + (used > 0) + len >= dst_size)
            return false;
        if (used > 0)
            dst[used++] = ',';
        memcpy(dst + used, words[i], len + 1);
        used += len;
    }
    return true;
}

bool map_tags_parse(const char *text, char dst[META_NAME_MAX])
{
    return words_parse(text, META_CLASS_MAX, "._-", dst, META_NAME_MAX);
}

bool map_labels_parse(const char *text, uint32_t level, char dst[META_LABELS_MAX])
{
    if (level < META_LEVEL_PROVISION)
        return words_parse(text, LEVEL_2_LABEL_MAX, "._-=/:", dst, META_NAME_MAX);
    return words_parse(text, META_LABELS_MAX, "._-=/:", dst, META_LABELS_MAX);
}

static bool has_tag(const char *tags, const char *tag, size_t len)
{
    for (const char *at = tags; *at != '\0'; at++) {
        size_t own = strcspn(at, ",");
        if ((own == len || strcspn(at, "=,") == len) && memcmp(at, tag, len) == 0)
            return true;
        at += own;
        if (*at == '\0')
            break;
    }
    return false;
}

bool map_pool_is_picky(const struct map_pool *p)
{
    return p->class[0] != '\0' || p->tags[0] != '\0';
}

bool map_labels_match(const char *labels, const char *wanted)
{
    for (const char *at = wanted; *at != '\0'; at++) {
        size_t len = strcspn(at, ",");
        if (!has_tag(labels, at, len))
            return false;
        at += len;
        if (*at == '\0')
            break;
    }
    return true;
}

bool map_pool_takes(const struct map_pool *p, const struct map_osd *o)
{
    return (p->class[0] == '\0' || strcmp(p->class, o->class) == 0) &&
           map_labels_match(o->tags, p->tags);
}

/* NULL: the lead is a node or a location. */
static const char *tag_of_lead(const char *lead)
{
    return strncmp(lead, MAP_LEAD_TAG, strlen(MAP_LEAD_TAG)) == 0 ? lead + strlen(MAP_LEAD_TAG)
                                                                  : NULL;
}

bool map_lead_is_valid(const char *lead)
{
    const char *tag = tag_of_lead(lead);

    return tag != NULL ? map_class_is_valid(tag) : name_is_valid(lead);
}

bool map_node_is_in(const struct map_node *n, const char *location)
{
    const size_t len = strlen(location);

    return strncmp(n->location, location, len) == 0 &&
           (n->location[len] == '\0' || n->location[len] == '/');
}

bool map_osd_is_lead(const struct map_pool *p, const struct map_osd *o, const struct map_node *n)
{
    const char *tag = tag_of_lead(p->lead);

    if (p->lead[0] == '\0' || n == NULL)
        return false;
    if (tag != NULL)
        return has_tag(o->tags, tag, strlen(tag));
    return strcmp(n->name, p->lead) == 0 || map_node_is_in(n, p->lead);
}
