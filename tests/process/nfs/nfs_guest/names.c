/*
 * A folder is listed while another client makes and removes files in it.
 *
 *   names FOLDER OTHER COUNT SECONDS
 *
 * Both are the same folder, through different nodes, and it has the files stay-0 to stay-(COUNT-1).
 * Each listing must have each of these exactly once, and nothing twice. Exit 0: so it was; 1: not.
 */

#define _GNU_SOURCE

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { OTHERS_MAX = 1 << 20 };

static double now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void fail(const char *what, const char *name)
{
    printf("names: %s: %s: %m\n", name, what);
    exit(1);
}

static void make(const char *folder, const char *kind, int number)
{
    char path[4096];

    snprintf(path, sizeof(path), "%s/%s-%d", folder, kind, number);
    int fd = open(path, O_CREAT | O_EXCL | O_WRONLY, 0644);
    if (fd < 0 || close(fd) != 0)
        fail("not made", path);
}

static void take(const char *folder, const char *kind, int number)
{
    char path[4096];

    snprintf(path, sizeof(path), "%s/%s-%d", folder, kind, number);
    if (unlink(path) != 0)
        fail("not removed", path);
}

/* Ten at a time, until `end`. No name comes twice, so none may be listed twice. */
static void disturb(const char *folder, double end)
{
    int made = 0, taken = 0;

    while (now() < end && made < OTHERS_MAX) {
        make(folder, "other", made++);
        if (made - taken > 10)
            take(folder, "other", taken++);
    }
    while (taken < made)
        take(folder, "other", taken++);
}

/* The number of others that were seen. */
static int list(const char *folder, int count)
{
    bool *seen = calloc((size_t)count + OTHERS_MAX, 1);
    struct dirent *entry;
    int staying = 0, others = 0;
    DIR *d = opendir(folder);

    if (d == NULL)
        fail("not opened", folder);
    while ((entry = readdir(d)) != NULL) {
        int number;
        bool stays = sscanf(entry->d_name, "stay-%d", &number) == 1;
        if (!stays && sscanf(entry->d_name, "other-%d", &number) != 1)
            continue;
        bool *s = &seen[stays ? number : count + number];
        if (*s)
            fail("listed twice", entry->d_name);
        *s = true;
        staying += stays;
        others += !stays;
    }
    closedir(d);
    free(seen);
    if (staying != count) {
        printf("names: %d of %d files that stay were listed\n", staying, count);
        exit(1);
    }
    return others;
}

static int list_all(const char *folder, const char *other, int count, double end)
{
    double begin, longest = 0;
    int lists = 0, others = 0, status = 1;

    pid_t pid = fork();
    if (pid == 0) {
        disturb(other, end);
        exit(0);
    }
    do {
        begin = now();
        others += list(folder, count);
        lists++;
        if (now() - begin > longest)
            longest = now() - begin;
    } while (now() < end);
    waitpid(pid, &status, 0);
    printf("names: %d listings, the longest took %.1f s, %d other names seen\n", lists, longest,
           others);
    return status != 0;
}

int main(int argc, char **argv)
{
    return argc == 5 ? list_all(argv[1], argv[2], atoi(argv[3]), now() + atof(argv[4])) : 2;
}
