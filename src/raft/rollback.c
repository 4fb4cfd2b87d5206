#include "raft/rollback.h"

#include "base/mark.h"
#include "raft/conf.h"

void raft_rollback_init(struct raft_rollback *b)
{
    *b = (struct raft_rollback){.index = 0};
    raft_configuration_init(&b->members);
}

void raft_rollback_deinit(struct raft_rollback *b)
{
    raft_configuration_close(&b->members);
}

void raft_rollback_note(struct raft_rollback *b, const struct raft_configuration *members,
                        raft_index index)
{
    if (index == 0 || index == b->index)
        return;
    raft_configuration_close(&b->members);
    raft_configuration_init(&b->members);
    b->index = raft_conf_copy(members, &b->members) == 0 ? index : 0;
}

const struct raft_entry *raft_entry_at(const struct raft_log *log, raft_index index)
{
    const size_t count =
        log->back >= log->front ? log->back - log->front : log->size - log->front + log->back;

    if (index <= log->offset || index - log->offset > count)
        return NULL;
    return &log->entries[(log->front + index - log->offset - 1) % log->size];
}

/* The core would go back to the last change that it has applied. But every change before the last
 * one in a log is committed, applied or not: no leader makes a change while another one is open. */
static void rollback_find_change_before(struct raft *r)
{
    for (raft_index i = r->configuration_uncommitted_index; i > r->configuration_index + 1; i--) {
        const struct raft_entry *before = raft_entry_at(&r->log, i - 1);
        if (before == NULL)
            return;
        if (before->type == RAFT_CHANGE)
            r->configuration_index = i - 1;
    }
}

void raft_rollback_lend(struct raft_rollback *b, struct raft *r)
{
    rollback_find_change_before(r);

    bool is_in_log = r->configuration_index > r->log.offset;

    b->change = 0;
    if (r->configuration_uncommitted_index == 0 || is_in_log || r->configuration_index != b->index)
        return;
    b->change = r->configuration_uncommitted_index;
    r->configuration_index = b->change;
}

/* The change is still uncommitted, or was committed meanwhile, or was taken back; then there may be
 * another one already. */
int raft_rollback_end(struct raft_rollback *b, struct raft *r, raft_index truncated)
{
    bool is_taken_back = truncated != 0 && truncated <= b->change;

    if (b->change == 0)
        return 0;
    if (is_taken_back || r->configuration_uncommitted_index == b->change)
        r->configuration_index = b->index;
    if (!is_taken_back || r->configuration_uncommitted_index != 0)
        return 0;
    MARK(members_are_older_than_the_log);
    raft_configuration_close(&r->configuration);
    raft_configuration_init(&r->configuration);
    return raft_conf_copy(&b->members, &r->configuration);
}
