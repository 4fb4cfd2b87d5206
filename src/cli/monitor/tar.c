#include "cli/monitor/tar.h"

#include <string.h>

#include "base/check.h"

/* A ustar header. All its fields are text, and numbers are octal. */
struct tar_header {
    char name[TAR_NAME_MAX];
    char mode[8], uid[8], gid[8], size[12], mtime[12];
    char sum[8]; /* of all bytes of the header, as if these were blanks */
    char type, linkname[100], magic[6], version[2];
    char uname[32], gname[32], devmajor[8], devminor[8], prefix[155], padding[12];
};

static_assert(sizeof(struct tar_header) == TAR_BLOCK, "as POSIX has it");

void tar_add(FILE *out, const char *name, uint64_t time_s, const void *data, size_t len)
{
    static const char zeros[TAR_BLOCK];
    struct tar_header h = {.type = '0', .magic = "ustar", .version = {'0', '0'}};
    const unsigned char *bytes = (const unsigned char *)&h;
    unsigned sum = 0;

    check(strlen(name) < sizeof(h.name));
    memcpy(h.name, name, strlen(name));
    snprintf(h.mode, sizeof(h.mode), "%07o", 0600u);
    snprintf(h.uid, sizeof(h.uid), "%07o", 0u);
    snprintf(h.gid, sizeof(h.gid), "%07o", 0u);
    snprintf(h.size, sizeof(h.size), "%011llo", (unsigned long long)len & 077777777777);
    snprintf(h.mtime, sizeof(h.mtime), "%011llo", (unsigned long long)time_s & 077777777777);
    memset(h.sum, ' ', sizeof(h.sum));
    for (size_t i = 0; i < sizeof(h); i++)
        sum += bytes[i];
    snprintf(h.sum, sizeof(h.sum), "%06o", sum & 0777777);
    fwrite(&h, sizeof(h), 1, out);
    fwrite(data, 1, len, out);
    fwrite(zeros, 1, (TAR_BLOCK - len % TAR_BLOCK) % TAR_BLOCK, out);
}

void tar_end(FILE *out)
{
    static const char zeros[2 * TAR_BLOCK];

    fwrite(zeros, sizeof(zeros), 1, out);
}
