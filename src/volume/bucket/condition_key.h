/* The condition keys of policies: which there are, and their values in a request. Pure. */

#ifndef VOLUME_BUCKET_CONDITION_KEY_H
#define VOLUME_BUCKET_CONDITION_KEY_H

#include "volume/bucket/permit.h"

enum { CONDITION_WORD_SIZE = 64 };

enum condition_key_flag {
    KEY_FROM_UPLOAD = 1, /* a multipart upload keeps the value that it started with */
};

/* In any case of letters. -1: there is no such key. */
int condition_key_flags(const char *name);

/* Can such a request have this key, which exists? */
bool condition_key_fits(const char *name, enum bucket_action action, bool names_version);

/* One of the values of a key that exists; it may lie in `word`. Base NULL: there are no more. */
struct slice condition_key_value(const char *name, const struct permit_question *q, size_t index,
                                 char word[CONDITION_WORD_SIZE]);

#endif /* VOLUME_BUCKET_CONDITION_KEY_H */
