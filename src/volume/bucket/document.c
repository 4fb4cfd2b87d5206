#include "volume/bucket/document.h"

#include <ctype.h>

json_t *document_parse(struct slice text)
{
    json_t *root = json_loadb(text.base, text.len, JSON_REJECT_DUPLICATES, NULL);

    if (json_is_object(root))
        return root;
    json_decref(root);
    return NULL;
}

static struct slice word_next(const char **words)
{
    const struct slice word = {*words, strcspn(*words, " ")};

    *words += word.len + ((*words)[word.len] == ' ');
    return word;
}

bool document_has_only(json_t *object, const char *names)
{
    size_t known = 0;

    while (*names != '\0') {
        const struct slice name = word_next(&names);
        known += json_object_getn(object, name.base, name.len) != NULL;
    }
    return json_is_object(object) && known == json_object_size(object);
}

struct slice document_text(const json_t *string)
{
    return (struct slice){json_string_value(string), json_string_length(string)};
}

struct slice document_member(const json_t *object, const char *name)
{
    return document_text(json_object_get(object, name));
}

bool document_says(const json_t *object, const char *name, const char *text)
{
    return slice_equals(document_member(object, name), text_slice(text));
}

json_t *document_item(json_t *list, size_t index)
{
    if (json_is_array(list))
        return json_array_get(list, index);
    return index == 0 ? list : NULL;
}

bool wildcard_matches(struct slice pattern, struct slice text, bool ignores_case)
{
    const uint8_t *p = pattern.base, *t = text.base;
    size_t i = 0, after_star = 0, star_end = 0;

    for (size_t at = 0; at < text.len;) {
        if (i < pattern.len && p[i] == '*') {
            after_star = ++i;
            star_end = at;
        } else if (i < pattern.len && (p[i] == '?' || p[i] == t[at] ||
                                       (ignores_case && tolower(p[i]) == tolower(t[at])))) {
            i++;
            at++;
        } else if (after_star > 0) { /* the last star takes one more byte */
            i = after_star;
            at = ++star_end;
        } else {
            return false;
        }
    }
    while (i < pattern.len && p[i] == '*')
        i++;
    return i == pattern.len;
}

bool wildcard_matches_word(struct slice pattern, const char *words)
{
    while (*words != '\0') {
        if (wildcard_matches(pattern, word_next(&words), true))
            return true;
    }
    return false;
}
