/* Whatever the text is, its settings are read to the end, inside of it, and no value has a line's end. */

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/ini.h"
#include "io/lookup.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = malloc(size + 1);
    uint32_t line = 0;
    struct ini i;

    check(text != NULL);
    memcpy(text, data, size);
    text[size] = '\0';
    ini_init(&i, text, size);
    while (ini_next(&i) == INI_PAIR) {
        check(i.line > line);
        line = i.line;
        check(i.commented == NULL || (i.commented_line < line && strchr(i.commented, ']') == NULL));
        struct lookup_name name;
        if (lookup_name_parse(i.value, 1, &name))
            check(name.port != 0 && name.host[0] != '\0' && strstr(i.value, name.host) != NULL);
        check(i.value + strlen(i.value) <= text + size);
        check(strpbrk(i.value, "\r\n") == NULL);
        check(i.key[0] != '\0' && strpbrk(i.section, "]\n") == NULL);
    }
    free(text);
    return 0;
}
