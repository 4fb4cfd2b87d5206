#include "kube/csi/program.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "io/child.h"

enum { QUOTE_MAX = 600 };

static const char *last_output(struct csi_call *c, int fd)
{
    const off_t end = lseek(fd, 0, SEEK_END);
    char *text = csi_alloc(c, QUOTE_MAX + 1);
    const ssize_t len = pread(fd, text, QUOTE_MAX, end > QUOTE_MAX ? end - QUOTE_MAX : 0);

    for (ssize_t n = 0; n < len; n++) {
        if ((uint8_t)text[n] < ' ')
            text[n] = ' ';
    }
    return len > 0 ? text : "it printed nothing";
}

int csi_program_run(struct csi_call *c, int code_max, const char *const *argv)
{
    const int fd = memfd_create("output", MFD_CLOEXEC);
    int result = 0;

    if (fd < 0)
        return csi_fail_errno(c, "run", argv[0]);
    csi_step(c, "running %s", argv[0]);
    const int code = child_run(&(struct child_config){argv, .output = fd, .errors = fd});
    errno = -code;
    if (code < 0)
        result = csi_fail_errno(c, "run", argv[0]);
    else if (code > code_max)
        result = csi_fail(c, GRPC_INTERNAL, "%s failed: %s", argv[0], last_output(c, fd));
    close(fd);
    return result;
}
