/*
 * Suggestions for "did you mean": finds the known word that is nearest to a mistyped one, by edit
 * distance. Pure; nothing allocates.
 */

#ifndef BASE_NEAREST_H
#define BASE_NEAREST_H

#include <stddef.h>

struct nearest {
    const char *asked;
    const char *word; /* the likeliest so far; NULL: none is near */
    size_t distance;
};

static inline struct nearest nearest_to(const char *asked)
{
    return (struct nearest){asked, NULL, 0};
}

/* `word` must outlive the look-up. Of words that are equally near, the first one counts. */
void nearest_try(struct nearest *n, const char *word);

/* How many letters are missing, too many, wrong, or swapped with the next one. Words that are
 * longer than 64 bytes are infinitely far. */
size_t nearest_distance(const char *a, const char *b);

#endif /* BASE_NEAREST_H */
