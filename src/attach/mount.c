#include "attach/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "attach/device_host.h"
#include "host/path.h"
#include "host/service.h"
#include "transfer/image_io.h"

/* Flushes the device, so that data in the kernel's page cache counts as the image's data too. */
static int flush_device(const char *path, struct problem *p)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int error = fd >= 0 && fsync(fd) == 0 ? 0 : errno;

    if (fd >= 0)
        close(fd);
    return error == 0 ? 0
                      : problem_set(p, PROBLEM_FAILED, "not_written", "cannot flush %s: %s", path,
                                    strerror(error));
}

static int query_has_data(struct image_io *io, const struct mapping_record *r, bool *has_data,
                          struct problem *p)
{
    struct client_handle *h;

    io->gives_up = true;
    if (image_io_find(io, r->ref[0] != '\0' ? r->ref : r->image, &h, p) < 0)
        return -1;
    if (client_handle_identity(h) != r->identity)
        return problem_set(p, PROBLEM_NOT_FOUND, "no_image",
                           "the image of /dev/nbd%u is no longer called %.200s", r->index,
                           r->image);
    return image_has_changed(io, h, 0, has_data, p);
}

/* Fails if the image has data anywhere: zeros at its start say nothing about the rest. */
static int check_no_data(const struct target *t, const struct mapping_record *r, const char *path,
                         struct problem *p)
{
    static struct image_io io;
    const struct transfer transfer = {.target = *t};
    bool has_data = false;

    if (flush_device(path, p) < 0)
        return -1;
    int result =
        image_io_open(&io, &transfer, "read", p) < 0 ? -1 : query_has_data(&io, r, &has_data, p);
    image_io_close(&io);
    if (result < 0 || image_io_interrupted(p) < 0)
        return -1;
    if (!has_data)
        return 0;
    problem_set(p, PROBLEM_SAFETY, "not_empty", "%.200s is not empty", r->image);
    problem_why(p, "it has data, though no file system is found at its start");
    problem_action(
        p, "if nothing needs that data, run mkfs on %s yourself; skerry unmap %.100s detaches it",
        path, r->image);
    return -1;
}

/* Creates a file system only on an empty image, so that the command can be repeated safely. */
static int make_file_system(const struct target *t, const struct mapping_record *r,
                            const char *path, const char *type, struct problem *p)
{
    char what[DISK_HOLDS_MAX] = "", program[16];
    const char *const words[] = {program, "-q", path, NULL};

    if (device_holds(path, what, p) < 0)
        return -1;
    if (what[0] != '\0')
        return 0;
    if (check_no_data(t, r, path, p) < 0)
        return -1;
    snprintf(program, sizeof(program), "mkfs.%s", type);
    int result = service_run(words);
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_file_system", "%s failed to create a file system on %s",
                program, path);
    if (result < 0)
        problem_action(p, "install %s", strcmp(type, "xfs") == 0 ? "xfsprogs" : "e2fsprogs");
    return -1;
}

int mount_image(const struct target *t, const struct mapping_options *options, const char *dir,
                const char *type, struct problem *p)
{
    const char *image = options->image;
    char folder[NODEDIR_PATH_MAX], path[32];
    struct mapping_record r;

    if (mapping_folder(t, folder, p) < 0)
        return -1;
    bool is_mapped = (mapping_record_find(folder, image, &r) ||
                      mapping_record_find_current(folder, image, &r)) &&
                     r.is_running && r.is_ready && r.index != DEVICE_NONE;
    if (!is_mapped && mapping_start(t, options, &r, p) < 0)
        return -1;
    const struct mapping_options as_mapped = {.waits_for_space = r.waits_for_space,
                                              .is_unprobed = device_is_unprobed(r.index),
                                              .image = r.image,
                                              .ref = r.ref,
                                              .attachment = r.attachment,
                                              .is_read_only = r.is_read_only};
    if (is_mapped && options->is_persistent && mapping_persist(folder, &as_mapped, p) < 0)
        return -1;
    snprintf(path, sizeof(path), "/dev/nbd%u", r.index);
    if (type != NULL && make_file_system(t, &r, path, type, p) < 0)
        return -1;
    const bool is_read_only = r.is_read_only || options->is_read_only;
    /* With _netdev, systemd unmounts the file system before it stops the mapping, the node and the
     * network. */
    const char *mount_options = is_read_only ? "ro,_netdev" : "rw,_netdev";
    const char *const words[] = {"mount", "-o", mount_options, path, dir, NULL};
    if (service_run(words) != 0) {
        problem_set(p, PROBLEM_FAILED, "not_mounted", "%s, which is %.100s, cannot be mounted",
                    path, image);
        problem_action(p, "a new image needs --mkfs ext4; skerry unmap %.100s detaches it", image);
        return -1;
    }
    return 0;
}

/* Finds the /dev/nbdN that is mounted at `dir`. Returns false if there is none. */
static bool device_at(const char *dir, char path[32])
{
    char link[64], target[256];
    struct stat st;

    if (stat(dir, &st) < 0)
        return false;
    snprintf(link, sizeof(link), "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    ssize_t len = readlink(link, target, sizeof(target) - 1);
    if (len < 0)
        return false;
    target[len] = '\0';
    const char *name = strrchr(target, '/');
    return name != NULL && strncmp(name, "/nbd", 4) == 0 && snprintf(path, 32, "/dev%s", name) < 32;
}

int mount_release(const struct target *t, const char *dir, struct mapping_record *r,
                  struct problem *p)
{
    const char *const words[] = {"umount", dir, NULL};
    char folder[NODEDIR_PATH_MAX], path[32];

    if (mapping_folder(t, folder, p) < 0)
        return -1;
    if (!device_at(dir, path) || !mapping_record_find(folder, path, r)) {
        problem_set(p, PROBLEM_NOT_FOUND, "not_mounted", "no image is mounted at %.200s", dir);
        problem_action(p, "if skerry maps still lists the image, run skerry unmap IMAGE");
        return -1;
    }
    if (service_run(words) != 0)
        return problem_set(p, PROBLEM_FAILED, "in_use", "%.200s cannot be unmounted", dir);
    if (mapping_detach(r, p) < 0 || mapping_stop(t, r, p) < 0)
        return -1;
    return 0;
}
