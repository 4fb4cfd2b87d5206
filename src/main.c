#include <signal.h>
#include <sys/resource.h>

#include "cli/cli.h"
#include "cli/version.h"

/* A command that serves an image has a connection to each disk loop. */
static void allow_all_descriptors(void)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);
    }
}

int main(int argc, char **argv)
{
    signal(SIGXFSZ, SIG_IGN); /* a limit of files (ulimit -f) is an error like a full disk */
    allow_all_descriptors();
    return cli_main(argc, argv, &source_commit);
}
