/*
 * Properties: the settings of an image that users change by key, such as its limits and labels.
 *
 * A property is an integer, boolean or text member of struct map_note whose column in
 * state/tables.c has a `.property` key. Commands and the admin API use that key. Its default is 0,
 * false or "".
 */

#ifndef META_PROPERTY_H
#define META_PROPERTY_H

#include "meta/command.h"
#include "meta/state/tables.h"

/* Iterates over all properties: begins with NULL, and ends with NULL. */
const struct column *property_next(const struct column *previous);
const struct column *property_find(const char *key);

/* Whether the key is known, and the value fits its column. */
bool property_is_valid(const struct meta_property *p);

/* A text points into the note. */
struct meta_property property_get(const struct column *c, const struct map_note *n);
void property_set(const struct meta_property *p, struct map_note *n); /* a valid one */

/* The feature level that the update needs. An unknown key needs a later program. */
uint32_t property_update_level(const struct meta_image_update *u);

#endif /* META_PROPERTY_H */
