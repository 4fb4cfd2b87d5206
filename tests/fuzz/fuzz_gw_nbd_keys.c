/* Whatever stands before it in a file of keys, a right line counts. */

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "gw/nbd/keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char last[] = "\nann:00ff";
    char *text = malloc(size + sizeof(last));
    struct nbd_key key;

    check(text != NULL);
    size = strnlen((const char *)data, size);
    memcpy(text, data, size);
    memcpy(text + size, last, sizeof(last));
    check(nbd_keys_parse(text, "ann", &key) <= size);
    check(key.len > 0 && key.len <= NBD_KEY_MAX);
    free(text);
    return 0;
}
