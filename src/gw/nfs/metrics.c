#include "gw/nfs/internal.h"

void nfs_server_status(const struct nfs_server *s, struct nfs_status *out)
{
    *out = s->status;
    out->connections = s->base.connections;
    out->connections_total = s->base.connections_total;
    out->memory_bytes = gw_buffers_bytes(&s->buffers);
    out->memory_bytes_max = gw_buffers_bytes_max(&s->buffers);
}

#define OF(member) METRIC_OF(struct nfs_status, member)
/* One for each procedure, told apart by their names. */
#define CALLS(procedure, name)                                                           \
    "nfs_calls_total", METRIC_COUNTER, OF(calls_total[procedure]), .label = "procedure", \
                                                                   .value = name
#define ERRORS(procedure, name)                                                            \
    "nfs_errors_total", METRIC_COUNTER, OF(errors_total[procedure]), .label = "procedure", \
                                                                     .value = name

static const struct metric_field nfs_fields[] = {
    {"nfs_connections", METRIC_GAUGE, OF(connections), .help = "Open connections."},
    {"nfs_connections_total", METRIC_COUNTER, OF(connections_total),
     .help = "Accepted connections."},
    {"nfs_calls_in_flight", METRIC_GAUGE, OF(calls_in_flight), .help = "Calls in flight."},
    {"nfs_compounds_total", METRIC_COUNTER, OF(compounds_total),
     .help = "Completed NFSv4 compounds. Their operations also count as the matching NFSv3 calls."},
    {CALLS(NFS_GETATTR, "getattr"), .help = "Completed calls."},
    {CALLS(NFS_SETATTR, "setattr")},
    {CALLS(NFS_LOOKUP, "lookup")},
    {CALLS(NFS_ACCESS, "access")},
    {CALLS(NFS_READLINK, "readlink")},
    {CALLS(NFS_READ, "read")},
    {CALLS(NFS_WRITE, "write")},
    {CALLS(NFS_CREATE, "create")},
    {CALLS(NFS_MKDIR, "mkdir")},
    {CALLS(NFS_SYMLINK, "symlink")},
    {CALLS(NFS_MKNOD, "mknod")},
    {CALLS(NFS_REMOVE, "remove")},
    {CALLS(NFS_RMDIR, "rmdir")},
    {CALLS(NFS_RENAME, "rename")},
    {CALLS(NFS_LINK, "link")},
    {CALLS(NFS_READDIR, "readdir")},
    {CALLS(NFS_READDIRPLUS, "readdirplus")},
    {CALLS(NFS_FSSTAT, "fsstat")},
    {CALLS(NFS_FSINFO, "fsinfo")},
    {CALLS(NFS_PATHCONF, "pathconf")},
    {CALLS(NFS_COMMIT, "commit")},
    {ERRORS(NFS_GETATTR, "getattr"),
     .help =
         "Calls that returned an error. Many are harmless, such as a LOOKUP of a missing name."},
    {ERRORS(NFS_SETATTR, "setattr")},
    {ERRORS(NFS_LOOKUP, "lookup")},
    {ERRORS(NFS_ACCESS, "access")},
    {ERRORS(NFS_READLINK, "readlink")},
    {ERRORS(NFS_READ, "read")},
    {ERRORS(NFS_WRITE, "write")},
    {ERRORS(NFS_CREATE, "create")},
    {ERRORS(NFS_MKDIR, "mkdir")},
    {ERRORS(NFS_SYMLINK, "symlink")},
    {ERRORS(NFS_MKNOD, "mknod")},
    {ERRORS(NFS_REMOVE, "remove")},
    {ERRORS(NFS_RMDIR, "rmdir")},
    {ERRORS(NFS_RENAME, "rename")},
    {ERRORS(NFS_LINK, "link")},
    {ERRORS(NFS_READDIR, "readdir")},
    {ERRORS(NFS_READDIRPLUS, "readdirplus")},
    {ERRORS(NFS_FSSTAT, "fsstat")},
    {ERRORS(NFS_FSINFO, "fsinfo")},
    {ERRORS(NFS_PATHCONF, "pathconf")},
    {ERRORS(NFS_COMMIT, "commit")},
    {"nfs_call_seconds", METRIC_HISTOGRAM, OF(read_times), .label = "op", .value = "read",
     .help = "Latency of successful calls. change: modifying calls other than WRITE; look: "
             "read-only calls other than READ."},
    {"nfs_call_seconds", METRIC_HISTOGRAM, OF(write_times), .label = "op", .value = "write"},
    {"nfs_call_seconds", METRIC_HISTOGRAM, OF(change_times), .label = "op", .value = "change"},
    {"nfs_call_seconds", METRIC_HISTOGRAM, OF(look_times), .label = "op", .value = "look"},
    {"nfs_call_bytes_total", METRIC_COUNTER, OF(read_bytes_total), .label = "op", .value = "read",
     .help = "Bytes transferred by successful READs and WRITEs."},
    {"nfs_call_bytes_total", METRIC_COUNTER, OF(written_bytes_total), .label = "op",
     .value = "write"},
    {"nfs_memory_bytes", METRIC_GAUGE, OF(memory_bytes), .help = "Memory used by calls."},
    {"nfs_memory_max_bytes", METRIC_GAUGE, OF(memory_bytes_max),
     .help = "Memory available for calls; further calls wait."},
};

const struct metric_table nfs_metrics = {"NFS", NULL, sizeof(struct nfs_status), nfs_fields,
                                         COUNT_OF(nfs_fields)};
