/*
 * nfs_tree put FOLDER URL | nfs_tree get URL FOLDER: a folder with all that is in it, to or from an
 * NFS server, without a mount: for machines whose kernel has no NFS client, and users who are not
 * root. Over libnfs; URL as libnfs has it: nfs://HOST/VOLUME?nfsport=PORT&mountport=PORT
 *
 * Files, folders and symbolic links, with their modes. The other side's folder is new or empty.
 */

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <nfsc/libnfs.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef LIBNFS_API_V2 /* libnfs 6 has swapped two arguments, and dropped a function */
#define BYTES(buffer, len)                       buffer, len
#define nfs_create(nfs, path, flags, mode, file) nfs_open2(nfs, path, (flags) | O_CREAT, mode, file)
#else
#define BYTES(buffer, len) len, buffer
#endif

enum { PATH_SIZE = 4096, BUFFER = 1 << 20 };

static struct nfs_context *nfs;
static char buffer[BUFFER];
static unsigned long files, folders, links;

static void fail(const char *what, const char *path)
{
    fprintf(stderr, "nfs_tree: %s %s: %s\n", what, path, nfs_get_error(nfs));
    exit(1);
}

static void fail_here(const char *path)
{
    fprintf(stderr, "nfs_tree: %s: %s\n", path, strerror(errno));
    exit(1);
}

static void join(char *out, const char *folder, const char *name)
{
    if (snprintf(out, PATH_SIZE, "%s/%s", folder, name) >= PATH_SIZE) {
        errno = ENAMETOOLONG;
        fail_here(name);
    }
}

static bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* ---- To the server ---- */

static void put_file(const char *from, const char *to, mode_t mode)
{
    struct nfsfh *file;
    ssize_t len;
    int fd = open(from, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        fail_here(from);
    if (nfs_create(nfs, to, O_WRONLY | O_EXCL, (int)mode, &file) < 0)
        fail("cannot create", to);
    while ((len = read(fd, buffer, BUFFER)) > 0) {
        for (ssize_t done = 0; done < len;) {
            int written = nfs_write(nfs, file, BYTES(buffer + done, (size_t)(len - done)));
            if (written <= 0)
                fail("cannot write", to);
            done += written;
        }
    }
    if (len < 0)
        fail_here(from);
    close(fd);
    if (nfs_close(nfs, file) < 0)
        fail("cannot close", to);
    files++;
}

static void put_link(const char *from, const char *to)
{
    char text[PATH_SIZE];
    ssize_t len = readlink(from, text, sizeof(text) - 1);

    if (len < 0)
        fail_here(from);
    text[len] = '\0';
    if (nfs_symlink(nfs, text, to) < 0)
        fail("cannot link", to);
    links++;
}

static void put_folder(const char *from, const char *to)
{
    char source[PATH_SIZE], target[PATH_SIZE];
    DIR *dir = opendir(from);
    struct dirent *e;
    struct stat st;

    if (dir == NULL)
        fail_here(from);
    while ((e = readdir(dir)) != NULL) {
        if (is_dots(e->d_name))
            continue;
        join(source, from, e->d_name);
        join(target, to, e->d_name);
        if (lstat(source, &st) < 0)
            fail_here(source);
        if (S_ISDIR(st.st_mode)) {
            if (nfs_mkdir2(nfs, target, (int)(st.st_mode & 07777)) < 0)
                fail("cannot make", target);
            folders++;
            put_folder(source, target);
        } else if (S_ISREG(st.st_mode)) {
            put_file(source, target, st.st_mode & 07777);
        } else if (S_ISLNK(st.st_mode)) {
            put_link(source, target);
        }
    }
    closedir(dir);
}

/* ---- From the server ---- */

static void get_file(const char *from, const char *to, mode_t mode)
{
    struct nfsfh *file;
    int len, fd = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);

    if (fd < 0)
        fail_here(to);
    if (nfs_open(nfs, from, O_RDONLY, &file) < 0)
        fail("cannot open", from);
    while ((len = nfs_read(nfs, file, BYTES(buffer, BUFFER))) > 0) {
        if (write(fd, buffer, (size_t)len) != len)
            fail_here(to);
    }
    if (len < 0)
        fail("cannot read", from);
    nfs_close(nfs, file);
    if (fchmod(fd, mode) < 0 || close(fd) < 0)
        fail_here(to);
    files++;
}

static void get_link(const char *from, const char *to)
{
    char text[PATH_SIZE];

    if (nfs_readlink(nfs, from, text, sizeof(text)) < 0)
        fail("cannot read", from);
    if (symlink(text, to) < 0)
        fail_here(to);
    links++;
}

static void get_folder(const char *from, const char *to)
{
    char source[PATH_SIZE], target[PATH_SIZE];
    struct nfsdir *dir;
    struct nfsdirent *e;

    if (nfs_opendir(nfs, from, &dir) < 0)
        fail("cannot list", from);
    while ((e = nfs_readdir(nfs, dir)) != NULL) {
        if (is_dots(e->name))
            continue;
        join(source, from, e->name);
        join(target, to, e->name);
        if (S_ISDIR(e->mode)) {
            if (mkdir(target, 0700) < 0)
                fail_here(target);
            get_folder(source, target);
            if (chmod(target, e->mode & 07777) < 0)
                fail_here(target);
            folders++;
        } else if (S_ISREG(e->mode)) {
            get_file(source, target, e->mode & 07777);
        } else if (S_ISLNK(e->mode)) {
            get_link(source, target);
        }
    }
    nfs_closedir(nfs, dir);
}

int main(int argc, char **argv)
{
    bool put = argc == 4 && strcmp(argv[1], "put") == 0;

    if (!put && (argc != 4 || strcmp(argv[1], "get") != 0)) {
        fprintf(stderr, "usage: nfs_tree put FOLDER URL | nfs_tree get URL FOLDER\n");
        return 2;
    }
    nfs = nfs_init_context();
    struct nfs_url *url = nfs != NULL ? nfs_parse_url_dir(nfs, argv[put ? 3 : 2]) : NULL;
    if (url == NULL) {
        fprintf(stderr, "nfs_tree: not understood: %s\n", argv[put ? 3 : 2]);
        return 2;
    }
    if (nfs_mount(nfs, url->server, url->path) < 0)
        fail("cannot mount", url->path);
    if (put)
        put_folder(argv[2], "");
    else
        get_folder("", argv[3]);
    printf("%lu files, %lu folders, %lu links\n", files, folders, links);
    nfs_destroy_url(url);
    nfs_destroy_context(nfs);
    return 0;
}
