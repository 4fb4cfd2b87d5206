/*
 * The simulated world behind sim.c: virtual time, hosts, disks and a network, all in one thread,
 * and all from one seed. The same seed gives the same run, to the byte; sim_trace_hash() proves it.
 *
 * A host is a machine: a clock (with a rate error and an offset), a disk with a namespace of files,
 * and one process at a time that owns any number of loops.
 *
 * Fault model, per component:
 *
 *   disk     A write goes to a volatile cache, and is durable after a flush that began after its
 *            done(). A power failure treats each 4 KiB page of unflushed or unfinished writes on
 *            its own: it keeps nothing, everything, or a torn mix of 512-byte sectors. A crash of
 *            the process keeps what was done, and any part of what was in flight. Of names that
 *            were created, renamed or removed and not yet dir-synced, a prefix of the changes
 *            survives a power failure. On request: an error on the n-th call, flipped bits, slow or
 *            stuck I/O, lies (below), no space.
 *   network  Each connection is an ordered byte stream with random delay, cut at random positions.
 *            What a process had sent still arrives after it dies; if its host loses power, the
 *            connection breaks (reset). A partition, per direction, stalls bytes silently until it
 *            is healed or the owner gives up. A connect is refused if nobody listens on the host;
 *            if the host is cut off, it hangs and ends with -ETIMEDOUT after 127 s.
 *   process  Crash (memory gone), pause (all its loops stop, and its clock may). A child loop
 *            (io/loop_child.h) now and then stands still for up to 10 ms.
 *   clock    Its rate is off by less than 1 %, and it starts anywhere.
 */

#ifndef IO_SIM_SIM_H
#define IO_SIM_SIM_H

#include "base/prng.h"
#include "io/loop.h"

struct sim;
struct sim_host;

struct sim_config {
    uint64_t seed;
    uint64_t disk_ns_min, disk_ns_max; /* latency of a disk op; 0: 20 us .. 300 us */
    uint64_t net_ns_min, net_ns_max;   /* delay of a send; 0: 20 us .. 1 ms */
    uint64_t host_disk_bytes;          /* -ENOSPC beyond; 0: no limit */
};

struct sim *sim_create(const struct sim_config *config);
void sim_destroy(struct sim *s); /* every loop must be dead or destroyed */

/* Its address is 10.x.y.z with `number` = x.y.z, and any port. */
struct sim_host *sim_host_create(struct sim *s, uint32_t number);
void sim_host_addr(const struct sim_host *h, uint16_t port, struct loop_addr *out);

/* The simulator has no descriptors (io/shared.h). A test that needs some makes them, and answers for it
 * that they do the same in each run. */
struct sim_descriptors {
    bool (*is_readable)(int fd);
    bool (*is_over)(int socket);
    void (*close)(int fd);
};
void sim_use_descriptors(struct sim *s, const struct sim_descriptors *d);
/* Who listens at `path` gets this end of a socket, and can only release or close it. -errno: it stays the caller's. */
int sim_connect_unix(struct sim_host *h, const char *path, int socket);

/* A loop of the host's process. All its loop.h calls then work in virtual time. */
struct loop *sim_loop_create(struct sim_host *h);

/* Advance virtual time until `ns` since the start, and run every event and task. False if nothing
 * is left to happen. */
bool sim_run_until(struct sim *s, uint64_t ns);
bool sim_run_until_true(struct sim *s, bool (*cond)(void *arg), void *arg, uint64_t limit_ns);
uint64_t sim_now(const struct sim *s);          /* true time, ns since the start */
struct prng *sim_prng(struct sim *s);           /* for the generator of the test itself */
uint64_t sim_events_count(const struct sim *s); /* that have happened */

/*
 * Kill the host's process, with or without a power failure. Its loops are dead: they call nobody
 * any more, ops in flight never come back, and loop.h calls on them do nothing. The owner then
 * frees its components, destroys the loops with loop_destroy(), and may create new ones.
 */
void sim_host_crash(struct sim_host *h, bool power_loss);
void sim_host_pause(struct sim_host *h, uint64_t ns);
/* A pause in which the host's clocks stand still too, as those of a virtual machine may. */
void sim_host_suspend(struct sim_host *h, uint64_t ns);
/* This loop alone turns no more for so long, like one that waits in a call. */
void sim_loop_hold(struct loop *l, uint64_t ns);
uint64_t sim_loop_held_ns(const struct loop *l); /* how much longer a stuck disk holds it */
bool sim_loop_is_dead(const struct loop *l);
/* Whose loop turns at this moment: what it calls runs on that host. 0: nobody's. */
uint32_t sim_host_turning(const struct sim *s);

/* From now on, the host's clock runs at another rate within what the model allows, and its wall
 * clock is `wall_ms` ahead of before. loop_now() never jumps and never goes back. */
void sim_host_upset_clock(struct sim_host *h, int64_t wall_ms);

/* loop_stop() was called, so the loop turns no more. The test then does what the end of the process
 * would do: it crashes the host or halts the loop. */
bool sim_loop_is_stopped(const struct loop *l);

/* Network: cut or heal one direction. */
void sim_net_cut(struct sim *s, uint32_t from, uint32_t to, bool cut);
void sim_net_heal_all(struct sim *s); /* and nothing is spared any more */

/* This loop uses the clients' network, which is separate from the storage network: with `spare`,
 * cuts leave alone the connections that such a loop has made. */
void sim_loop_set_client(struct loop *l);
void sim_net_spare_clients(struct sim *s, bool spare);
void sim_net_set_slow(struct sim *s, uint32_t num, uint32_t den,
                      uint64_t ns_max); /* num/den of sends are delayed up to ns_max */

/* This user owns the loop's TCP connections (io/ident.h). Only the default, 0, is privileged. */
void sim_loop_set_user(struct loop *l, uint32_t uid);

/* Faults of disks. They apply to paths with a prefix ("" = every file of the host; without a
 * leading slash). `after`: how many calls still succeed. Blocking calls count, too. */
enum sim_disk_op {
    SIM_DISK_READ,
    SIM_DISK_WRITE,
    SIM_DISK_FLUSH,
    SIM_DISK_DISCARD,
    SIM_DISK_NAME, /* opening, resizing, renaming, and whatever else deals with names or sizes */
    SIM_DISK_ANY
};
void sim_disk_fail(struct sim_host *h, const char *prefix, enum sim_disk_op op, uint64_t after,
                   int error, bool once);

/* What Linux says of a device or a file system that has failed: the n-th of many, in turn. */
int sim_disk_failure(uint64_t n);
/* ... and of a file that finds no room. Of a device, this too means that it has failed. */
int sim_disk_no_room(uint64_t n);
/* The n-th of both. */
int sim_disk_error(uint64_t n);
/* ... and of a kernel that was short of something for a moment: a flush fails by it, and opening a
 * file. */
int sim_disk_passing(uint64_t n);

/* A call that reports success and does something else, once. */
enum sim_disk_lie {
    SIM_LIE_WRITE_DROPPED = 1,
    SIM_LIE_WRITE_MISDIRECTED, /* to other pages of the file */
    SIM_LIE_READ_MISDIRECTED,
    SIM_LIE_READ_FLIPPED, /* one bit, on the way */
    SIM_LIE_READ_SHORT    /* as of a file or device that ends earlier than it did */
};
void sim_disk_lie(struct sim_host *h, const char *prefix, enum sim_disk_lie lie, uint64_t after);

/* Lies begin at this offset of a file, and what goes astray lands there. */
void sim_disk_lies_from(struct sim_host *h, uint64_t offset);
void sim_disk_clear_lies(struct sim_host *h);
bool sim_disk_will_lie(const struct sim_host *h); /* one that was asked for is still to come */

/* What is asked of the disk within the next `ns` is answered only after them, blocking calls too.
 */
void sim_disk_stick(struct sim_host *h, uint64_t ns);
/* The same for this file alone, on a disk that does not rotate. The caller keeps `path`, which has no
 * leading slash. It replaces the host's last such file. */
void sim_disk_stick_file(struct sim_host *h, const char *path, uint64_t ns);
/* Ends all of these and slowness; but what is stuck stays so, and what was to fail fails. */
void sim_disk_clear_faults(struct sim_host *h);
/* A call that is to fail is under way: its error is still to come. */
bool sim_disk_is_failing(const struct sim_host *h);
void sim_disk_set_slow(struct sim_host *h, uint32_t num, uint32_t den, uint64_t ns_max);
/*
 * Sets what loop_file_info() says about every file of the host, and how the files behave. Without
 * is_volatile, a completed write survives a power failure; without can_discard, a discard fails
 * with -EOPNOTSUPP. By default, files have a volatile cache and can discard.
 */
void sim_disk_set_info(struct sim_host *h, const struct loop_file_info *info);
/* From now on reads and writes take as long as on a rotating disk (arm.c), and are never slow. Not
 * those of the file `fast`, which may be NULL. */
void sim_disk_rotate(struct sim_host *h, const struct loop_file *fast);
/* The same for this file alone. The caller keeps `path`. */
void sim_disk_rotate_only(struct sim_host *h, const char *path);
/* As sim_disk_stick(), for the reads and writes of the rotating disk alone. */
void sim_disk_stick_arm(struct sim_host *h, uint64_t ns);
/* Flip a bit of the durable content; -ENOENT, -ERANGE. */
int sim_disk_flip(struct sim_host *h, const char *path, uint64_t bit);
/* From now on each read fails that touches these bytes. A disk has one such place. */
void sim_disk_scratch(struct sim_host *h, const char *path, uint64_t offset, uint64_t len);
/* What a read would find now: 0, -ENOENT, -ERANGE. */
int sim_disk_peek(struct sim_host *h, const char *path, uint64_t offset, void *buf, size_t len);

/* `watch` is called before every call that can fail, blocking ones included. Between two calls, a crash finds nothing new. `watch` may take images, but must
 * not touch this world otherwise. NULL ends it. */
void sim_disk_watch(struct sim_host *h, void (*watch)(void *arg, enum sim_disk_op op), void *arg);

/*
 * What a file holds at one moment, with everything that a power failure could make of it. A test
 * can try each crash without living through it again. An image belongs to no world: it may be put
 * into a file of another one.
 *
 * A page is open while a write to it is not flushed or not finished. Its contents are numbered: 0
 * is the durable one, and each write to the page adds one, those under way last. Discards that are
 * under way have not happened.
 */
struct sim_image;
struct sim_image *sim_image_take(struct sim_host *h, const char *path); /* NULL: no such file */
void sim_image_free(struct sim_image *i);
uint32_t sim_image_open_pages(const struct sim_image *i);
uint64_t sim_image_page(const struct sim_image *i, uint32_t open); /* its number in the file */
uint32_t sim_image_contents(const struct sim_image *i, uint32_t open);
/* The content that reads see: without power loss, what shows is this one or a later one. */
uint32_t sim_image_cached(const struct sim_image *i, uint32_t open);

/* Of each of the 8 sectors of a page the number of the content it is of. */
struct sim_page_choice {
    uint8_t sectors[8];
};

/*
 * Turn an existing file that nobody has open into the image. choices[k] selects the content of the
 * k-th open page; NULL selects the newest. With `power_loss`, the result is durable; otherwise
 * everything except content 0 is in the cache, as after a crash of the process. -ENOENT.
 */
int sim_image_put(struct sim_host *h, const char *path, const struct sim_image *i,
                  const struct sim_page_choice *choices, bool power_loss);

/* What this process has from malloc() for the contents of disks. */
uint64_t sim_contents_bytes(void);

/* A running hash over every event: (time, kind, who, how much). sim_trace_note() adds what a test
 * observes. */
uint64_t sim_trace_hash(const struct sim *s);
void sim_trace_note(struct sim *s, uint64_t value);

#endif /* IO_SIM_SIM_H */
