#include "cli/cluster/damage.h"

#include <stdio.h>

static void print_names(const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        printf("  %s\n", json_string_value(json_array_get(names, i)));
}

void cli_print_damage(const char *cause, const json_t *certain, const json_t *possible)
{
    if (json_array_size(certain) > 0)
        printf("%s, these have data that cannot be read until it is overwritten:\n", cause);
    print_names(certain);
    if (json_array_size(possible) > 0)
        printf("These may have such data too. The nodes' logs show which of them do:\n");
    print_names(possible);
    fflush(stdout);
}
