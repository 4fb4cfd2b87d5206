#include "tests/sim/knobs.h"

#include <string.h>

#include "base/text.h"
#include "tests/sim/operators/outages.h"

static const struct {
    const char *name;
    uint64_t min, max;
    const char *what;
} own_knobs[KNOBS] = {
    [KNOB_GAP_MS] = {"gap_ms", 20, 600000, "mean time between faults"},
    [KNOB_LEASE_MS] = {"lease_ms", 100, 60000, "L, of leases"},
    [KNOB_SUBWRITE_MS] = {"subwrite_ms", 50, 60000,
                          "a member without progress for so long leaves S"},
    [KNOB_PGS] = {"pgs", 1, 512, "the image is in a pool of its own with so many PGs"},
    [KNOB_SCRUB_S] = {"scrub_s", 1, 3600, "period of scrub"},
    [KNOB_SNAPSHOT] = {"snapshot_entries", 16, 1000000, "entries of Raft between snapshots"},
    [KNOB_JOIN_S] = {"join_s", 0, 3600, "when the fourth node joins; 0: never"},
    [KNOB_BURST_DEN] = {"burst_den", 1, 100000, "a burst begins in one of so many steps of 20 ms"},
    [KNOB_STREAMS] = {"streams", 0, 1,
                      "in a coded pool, writers start writes to neighbouring blocks at once"},
    [KNOB_WIDE_DEN] = {"wide_den", 1, 100000,
                       "one of so many operations of writers zeroes many objects"},
    [KNOB_CORE] = {"core", 0, 1, "heal a core first, and require liveness of it"},
    [KNOB_REST] = {"rest", 0, 7,
                   "who is no part of the core is 0 down, 1 down without power, 2 cut off, 3 deaf, "
                   "4 mute, 5 slow, 6 stuck, 7 cut off from one other"},
    [KNOB_LAST] = {"last", 0, 1, "0: the last fault ends the seed; 1: recovery from it does"},
    [KNOB_NET_US] = {"net_us", 20, 1000000, "longest delay of a message"},
    [KNOB_DISK_US] = {"disk_us", 20, 1000000, "longest time of an operation of a disk"},
    [KNOB_TRIGGER] = {"trigger", 0, MARKS_MAX,
                      "a mark, by name, that something is done about; none"},
    [KNOB_REACTION] =
        {"reaction", 0, REACTIONS - 1,
         "0 crash of who was there, 1 power loss, 2 pause, 3 cut off, 4 crash of another, 5 any"},
    [KNOB_ONLY] = {"only", 0, 1, "1: no faults but those whose weight is set by hand"},
    [KNOB_ATTACHMENTS] = {"attachments", 0, 1, "hosts that are attached and detached"},
    [KNOB_MOVERS] = {"movers", 0, 1, "clients that go on at other gateways"},
    [KNOB_SWEEPS] = {"sweeps", 0, 1, "these zero many objects at once"},
    [KNOB_SILENT] = {"silent", 0, 1, "hosts of theirs vanish, and no gateway is told"},
    [KNOB_IMAGES] = {"images", 0, 1, "images come and go"},
    [KNOB_FIVE] = {"five", 0, 1, "there are five nodes, and so five voters"},
    [KNOB_DISKS] = {"disks", 1, 2, "OSDs of each node"},
    [KNOB_SHARES] = {"shares", 0, 1, "the operator changes how much data OSDs get"},
    [KNOB_CLASSES] = {"classes", 0, 1, "the operator changes classes of OSDs and pools"},
    [KNOB_LEAVERS] = {"leavers", 0, 1, "the operator drains nodes, and removes what is gone"},
    [KNOB_SPLITS] = {"splits", 0, 1, "placement groups are split"},
    [KNOB_SNAPS] = {"snaps", 0, 1, "snapshots are taken, and read"},
    [KNOB_FAMILIES] = {"families", 0, 1, "images are cloned, and deleted in any order"},
    [KNOB_ROLLBACKS] = {"rollbacks", 0, 1, "an image goes back to its snapshots"},
    [KNOB_UPGRADE] = {"upgrade", 0, 1, "nodes begin with programs of the previous feature level"},
    [KNOB_RDMA] = {"rdma", 0, 2, "nodes have RDMA devices; 2: these have faults of their own"},
    [KNOB_CACHED] = {"cached", 0, 1, "a guest writes through a write-back cache"},
    [KNOB_NFS4] = {"nfs4", 0, 3,
                   "an NFSv4 client changes gateways; 2: it removes open files; 3: it uses 4.2"},
    [KNOB_RIVALS] = {"rivals", 0, 1, "programs compete for an image, and their sessions expire"},
    [KNOB_NVME] = {"nvme", 0, 1, "two NVMe hosts fail over between paths, and migrate"},
    [KNOB_NEAR] = {"near", 0, 1, "who has the pen of an image reads it from its own node"},
    [KNOB_CONFIRMS] =
        {"confirms", 0, 1,
         "nodes read everything from their own replicas, as they do large parts of volumes"},
    [KNOB_LOOPS] = {"loops", 1, 16, "each client has so many loops, and lends calls to the others"},
    [KNOB_SHARED_LOOPS] = {"shared_loops", 0, (1 << CLUSTER_NODES) - 1,
                           "a bit for each node whose disks share a loop"},
    [KNOB_LOG_DEVICES] = {"log_devices", 0, 2, "each disk has a log device; 2: it is its own"},
    [KNOB_DEFRAG] = {"defrag", 0, 2,
                     "each disk moves all its objects, again and again; 2: those that are read"},
    [KNOB_BUSY] = {"busy", 0, 1, "overloaded HDDs that copy one PG at a time, on slow loops"},
    [KNOB_CODED] = {"coded", 0, CODED_KINDS - 1,
                    "clients use a pool of 0 replicas, 1 the code 2+1, 2 2+2, 3 3+2, 4 5+1, 5 3+2 "
                    "as if it were wide"},
    [KNOB_CONVERTS] = {"converts", 0, 1,
                       "a pool is converted between copies and a code, there and back"},
    [KNOB_COPIES] = {"copies", 0, 2, "1: background copies; 2: exports of a live image"},
    [KNOB_VHOST] = {"vhost", 0, 2,
                    "a virtual machine has a disk over vhost-user; 2: with write-back"},
    [KNOB_SALVAGE] = {"salvage", 0, 1,
                      "no copy of some objects is whole; in the end, blocks are lost"},
    [KNOB_WRONG_MOVE] =
        {"wrong_move", 0, 1,
         "in the end the copy of a primary is made wrong, and its PG moves at once"},
    [KNOB_DOUBT] = {"doubt", 0, 3,
                    "in the end a PG is in doubt; 2: its loss is accepted; 3: a power cut instead"},
    [KNOB_OBJECT_KIB] = {"object_kib", 128, 32768, "clients use a pool with objects of this size"},
    [KNOB_MEMORY_KIB] = {"memory_kib", 0, 1 << 20, "each store's memory budget; 0: unlimited"},
    [KNOB_WINDOW] = {"window", 0, 8192, "objects in the table of a recovery; 0: as in production"},
    [KNOB_ENCRYPTED] = {"encrypted", 0, 1, "disks are encrypted"},
    [KNOB_SCATTER] = {"scatter", 0, 1, "clients use hundreds of objects at random"},
    [KNOB_GROWTH] = {"growth", 0, 1, "disks grow"},
    [KNOB_PAGE_ROT_MS] = {"page_rot_ms", 0, 600000,
                          "mean time between attempts to corrupt an index page; 0: none"},
    [KNOB_SUSPENSION] = {"suspension", 0, 1, "in the end a node is paused with its clock"},
    [KNOB_CROWDING] = {"crowding", 0, 1,
                       "with files: in the end a disk stays full, and pools leave it"},
    [KNOB_SHUTDOWN] =
        {"shutdown", 0, 6,
         "in the end the nodes stop one by one, and one or its disk is dead (shutdowns.h)"},
    [KNOB_ABSENCE] = {"absence", 0, 4,
                      "in the end, layers are merged and flattened without a node (absences.h)"},
    [KNOB_LAYOUT] = {"layout", 0, LAYOUTS - 1,
                     "0 each node is a domain; 1 two sites and a witness; 2 a code on three racks"},
    [KNOB_TEAMS] = {"teams", 0, 1, "the operator regroups the clients' pool into other teams"},
    [KNOB_LEAD] = {"lead", 0, 1, "the operator sets and changes the lead of the clients' pool"},
    [KNOB_OUTAGE] = {"outage", 0, OUTAGES - 1, "what befalls a layout in the end (outages.h)"},
    [KNOB_OWNERS] = {"owners", 0, 2,
                     "1 the owners of volumes even out; 2 an operator moves one too"},
    [KNOB_FILES] = {"files", 0, 1, "a volume of files, and its clients"},
    [KNOB_VOLUME_PAGES] = {"volume_pages", 0, 1000,
                           "in the cache of each volume; 0: as in production"},
};

enum { WEIGHT_MAX = 1000 };

void knobs_list(FILE *f)
{
    fprintf(f, "run: --set takes:\n");
    for (uint32_t i = 0; i < KNOBS; i++)
        fprintf(f, "  %-22s %s (%llu to %llu)\n", own_knobs[i].name, own_knobs[i].what,
                (unsigned long long)own_knobs[i].min, (unsigned long long)own_knobs[i].max);
    fprintf(f, "and weights of faults, 0 to %d:\n ", WEIGHT_MAX);
    for (uint32_t k = 0; k < FAULT_KINDS; k++)
        fprintf(f, " %s", fault_name((enum fault_kind)k));
    fprintf(f, "\n");
}

static uint64_t *knob_find(struct knobs *k, const char *name, size_t len, uint64_t *min,
                           uint64_t *max)
{
    for (uint32_t i = 0; i < KNOBS; i++) {
        if (strlen(own_knobs[i].name) != len || strncmp(own_knobs[i].name, name, len) != 0)
            continue;
        *min = own_knobs[i].min;
        *max = own_knobs[i].max;
        return &k->own[i];
    }
    for (uint32_t i = 0; i < FAULT_KINDS; i++) {
        const char *kind = fault_name((enum fault_kind)i);
        if (strlen(kind) != len || strncmp(kind, name, len) != 0)
            continue;
        *min = 0;
        *max = WEIGHT_MAX;
        return &k->weights[i];
    }
    return NULL;
}

bool knobs_set(struct knobs *k, const char *text)
{
    size_t len = strcspn(text, "=");
    uint64_t min, max, value;
    uint64_t *knob = knob_find(k, text, len, &min, &max);

    if (knob == NULL) {
        fprintf(stderr, "run: there is no knob %.*s\n", (int)len, text);
        knobs_list(stderr);
        return false;
    }
    if (knob == &k->own[KNOB_TRIGGER] && text[len] == '=') {
        const char *name = text + len + 1;
        *knob = marks_find(name, strlen(name));
        if (*knob == MARKS_MAX && strcmp(name, "none") != 0) {
            fprintf(stderr, "run: there is no mark %s; --marks lists them\n", name);
            return false;
        }
        return true;
    }
    if (text[len] != '=' || !str_to_u64(text + len + 1, &value) || value < min || value > max) {
        fprintf(stderr, "run: %.*s takes a number from %llu to %llu\n", (int)len, text,
                (unsigned long long)min, (unsigned long long)max);
        return false;
    }
    *knob = value;
    return true;
}

void knobs_print(FILE *f, const struct knobs *k)
{
    for (uint32_t i = 0; i < KNOBS; i++) {
        if (i == KNOB_TRIGGER && k->own[i] != KNOB_UNSET)
            fprintf(f, " --set trigger=%s",
                    k->own[i] < MARKS_MAX ? marks_name((uint32_t)k->own[i]) : "none");
        else if (k->own[i] != KNOB_UNSET)
            fprintf(f, " --set %s=%llu", own_knobs[i].name, (unsigned long long)k->own[i]);
    }
    for (uint32_t i = 0; i < FAULT_KINDS; i++) {
        if (k->weights[i] != KNOB_UNSET)
            fprintf(f, " --set %s=%llu", fault_name((enum fault_kind)i),
                    (unsigned long long)k->weights[i]);
    }
}
