#include "meta/meta.h"

#define OF_RAFT(member) METRIC_OF(struct raft_core_status, member)

static const struct metric_field raft_fields[] = {
    {"raft_term", METRIC_GAUGE, OF_RAFT(term),
     .help = "The current term; every election starts a new one."},
    {"raft_leader_node", METRIC_GAUGE, OF_RAFT(leader),
     .help = "Node number of the known leader; 0 if none."},
    {"raft_leading", METRIC_GAUGE, OF_RAFT(leading), .help = "1 if this node is the leader."},
    {"raft_members", METRIC_GAUGE, OF_RAFT(members_count),
     .help = "Raft members, including non-voters; 0 if this node is not one."},
    {"raft_last_index", METRIC_GAUGE, OF_RAFT(last_index), .help = "Index of the last log entry."},
    {"raft_commit_index", METRIC_GAUGE, OF_RAFT(commit_index),
     .help = "Index of the last committed entry."},
    {"raft_applied_index", METRIC_GAUGE, OF_RAFT(applied_index),
     .help = "Index of the last entry applied on this node."},
    {"raft_snapshot_index", METRIC_GAUGE, OF_RAFT(snapshot_index),
     .help = "Index of the last entry that the newest snapshot covers."},
};

const struct metric_table raft_metrics = {"Raft", NULL, sizeof(struct raft_core_status),
                                          raft_fields, COUNT_OF(raft_fields)};

#define OF(member) METRIC_OF(struct meta_status, member)

static const struct metric_field fields[] = {
    {"meta_revision", METRIC_GAUGE, OF(revision),
     .help = "Revision of the cluster state that this node knows."},
    {"meta_commands_waiting", METRIC_GAUGE, OF(calls),
     .help = "Pending state changes requested through this node."},
    {"meta_watchers", METRIC_GAUGE, OF(watchers),
     .help = "Nodes and clients that follow the cluster state through this node."},
    {"meta_proposed_entries_total", METRIC_COUNTER, OF(entries_proposed),
     .help = "Log entries that this node proposed as the leader."},
    {"meta_applied_commands_total", METRIC_COUNTER, OF(commands_applied),
     .help = "State changes applied."},
    {"meta_sent_rows_total", METRIC_COUNTER, OF(rows_sent), .help = "State rows sent to watchers."},
    {"meta_clock_off_seconds", METRIC_GAUGE, OF(clock_off_ms), .divisor = 1000,
     .help = "This node's clock offset from most other nodes; 0 if too small to measure."},
};

const struct metric_table meta_metrics = {"Cluster state", NULL, sizeof(struct meta_status), fields,
                                          COUNT_OF(fields)};
