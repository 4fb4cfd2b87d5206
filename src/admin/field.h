/*
 * Describes a key of a request's body or query: its valid values, its meaning, and its command-line
 * flag.
 */

#ifndef ADMIN_FIELD_H
#define ADMIN_FIELD_H

#include <stdbool.h>
#include <stdint.h>

enum field_type { FIELD_STRING, FIELD_INTEGER, FIELD_BOOLEAN, FIELD_ARRAY, FIELD_OBJECT };

/* How the command line turns a flag into the field's value (cli/request.c). */
enum flag_form {
    FLAG_PLAIN, /* by type: text, a number, a JSON document; true, or the words of "true|false" */
    FLAG_SIZE,  /* 10G, in bytes */
    FLAG_TIME,  /* 12h, in seconds; needs `example` */

    /* These also accept 0, or `none` for it. */
    FLAG_LIMIT,     /* 100 */
    FLAG_RATE,      /* 100 or 100/s */
    FLAG_BANDWIDTH, /* 5M or 5MB/s */
    FLAG_PERIOD,    /* 10s, in seconds */

    FLAG_NEGATED, /* false if it is given */
    FLAG_ALWAYS,  /* true if it is given, and false if not */
    FLAG_CUSTOM   /* the command converts it */
};

/* A table of fields ends with {0}. Only the name, the type and the text are needed. */
struct field {
    const char *name;
    enum field_type type;
    enum flag_form form;
    const char *text;    /* its description, in the style of a flag's help */
    const char *example; /* for OpenAPI; with FLAG_TIME, for the error */
    const char *items;   /* the schema of an array's or object's members */
    const void *data;    /* for the handler */

    int64_t min, max;    /* of an integer, unless max is 0; in a query, also a string's length */
    const char *choices; /* of a string: "turns|one|many" */
    /* These replace parts of the usual error for a value outside the range or the choices. */
    const char *code, *message, *why, *action;

    const char *flag;  /* "--burst" */
    const char *value; /* what the flag takes, as help shows it; NULL: nothing */
    const char *help;  /* if the text does not suit the flag */
    const char *none;  /* a word that stands for 0 or the empty string */
    const char *label; /* under which `image show` prints it, if it is set */
    int64_t flag_max;  /* the flag takes only 1 to this */
    bool is_separate;  /* FLAGS_OF() leaves the flag out: it belongs to another command */

    bool is_required;
    bool is_byte_limit; /* a quota or a rate: a number that has lost its unit is refused */
    bool is_secret;     /* EVENT_BODY leaves it out */
    bool is_nullable;   /* the flag sends null for `none` and `off` */
};

/* `fields` may be NULL. Returns NULL if there is no such field. */
const struct field *field_find(const struct field *fields, const char *name);

/* The position of `word` in "a|b|c", or -1. */
int field_choice(const char *choices, const char *word);

enum { FIELD_CHOICES_MAX = 160 };
void field_list_choices(const char *choices, char dst[FIELD_CHOICES_MAX]); /* "a, b or c" */

static inline bool field_is_in_range(const struct field *f, int64_t number)
{
    return f->max == 0 || (number >= f->min && number <= f->max);
}

#endif /* ADMIN_FIELD_H */
