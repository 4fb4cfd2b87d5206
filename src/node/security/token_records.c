#include "node/security/token_records.h"

#include <semaphore.h>

#include "admin/api/cluster/token.h"
#include "base/log.h"
#include "host/token_spool.h"
#include "node/internal.h"

enum { SUBMIT_MS = 2000 };

struct submission {
    struct node *node;
    struct token_record record;
    struct meta_call call;
    sem_t done;
};

static void on_submitted(struct meta_call *call)
{
    sem_post(&container_of(call, struct submission, call)->done);
}

static int can_store_on_control(void *arg)
{
    struct node *n = arg;

    return meta_map(n->meta) != NULL && meta_hears_leader(n->meta);
}

/* False: there is nothing to submit. Usually `token create` has stored the record itself. */
static int submit_on_control(void *arg)
{
    struct submission *s = arg;
    struct loop *loop = s->node->control.loop;
    struct meta_access *access = meta_access(s->node->meta);

    if (s->call.command.setting_set.until_ms < loop_wall_ms(loop) ||
        map_setting(meta_map(s->node->meta), s->record.name) != NULL)
        return false;
    s->call.loop = loop;
    s->call.deadline_ns = loop_now(loop) + SUBMIT_MS * NS_PER_MS;
    s->call.done = on_submitted;
    access->submit(access, &s->call);
    return true;
}

static bool store_record(void *arg, json_t *record)
{
    struct submission s = {.node = arg};
    struct problem p;

    if (!node_thread_call(&s.node->control, can_store_on_control, s.node))
        return false;
    if (token_record_command(record, s.node->identity.node, &s.record, &s.call.command, &p) < 0) {
        log_error("node", "dropped a damaged record of " TOKEN_SPOOL);
        return true;
    }
    sem_init(&s.done, 0, 0);
    if (node_thread_call(&s.node->control, submit_on_control, &s)) {
        while (sem_wait(&s.done) != 0)
            continue;
    }
    sem_destroy(&s.done);
    return s.call.result.code == 0;
}

void node_store_token_records(struct node *n)
{
    spool_drain(n->conf.dir, TOKEN_SPOOL, store_record, n);
}
