#include "net/shm_setup.h"

#include <errno.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/mutant.h"
#include "io/shared.h"

#define SHM_MAGIC 0x4d534b53u /* "SKSM" */

enum { AT_STEP = 4, AT_YES = 5, AT_PORT = 6, AT_IP = 8, AT_MAILBOX = 24 };

static_assert(AT_MAILBOX + MAILBOX_NAME == SHM_MESSAGE_SIZE, "the mailbox is the last field");

void shm_message_encode(const struct shm_message *m, uint8_t bytes[SHM_MESSAGE_SIZE])
{
    put_u32(bytes, SHM_MAGIC);
    bytes[AT_STEP] = (uint8_t)m->step;
    bytes[AT_YES] = m->is_yes;
    put_u16(bytes + AT_PORT, m->client.port);
    memcpy(bytes + AT_IP, m->client.ip, sizeof(m->client.ip));
    memcpy(bytes + AT_MAILBOX, m->mailbox, MAILBOX_NAME);
}

int shm_message_decode(const uint8_t bytes[SHM_MESSAGE_SIZE], struct shm_message *out)
{
    if (get_u32(bytes) != SHM_MAGIC || bytes[AT_STEP] < SHM_OFFER || bytes[AT_STEP] > SHM_CONFIRM ||
        bytes[AT_YES] > 1)
        return -EPROTO;
    out->step = (enum shm_step)bytes[AT_STEP];
    out->is_yes = bytes[AT_YES] == 1;
    out->client.port = get_u16(bytes + AT_PORT);
    memcpy(out->client.ip, bytes + AT_IP, sizeof(out->client.ip));
    memcpy(out->mailbox, bytes + AT_MAILBOX, MAILBOX_NAME);
    return 0;
}

void shm_setup_init(struct shm_setup *s, const struct loop_addr *client, size_t memory_len)
{
    *s = (struct shm_setup){.client = *client, .memory_len = memory_len, .mailbox = -1};
}

static void mailbox_close(struct shm_setup *s)
{
    shared_close(s->mailbox);
    s->mailbox = -1;
}

void shm_setup_deinit(struct shm_setup *s)
{
    mailbox_close(s);
    shared_pair_close(&s->pair);
}

static void setup_decide(struct shm_setup *s, int result)
{
    s->last.is_yes = result >= 0;
    if (result < 0)
        log_debug("net", "shared memory cannot be set up, so TCP is used step=%d error=%d",
                  (int)s->last.step, result);
}

void shm_setup_offer(struct shm_setup *s, bool is_willing)
{
    s->last = (struct shm_message){.step = SHM_OFFER, .client = s->client};
    if (!is_willing)
        return;
    s->mailbox = mailbox_open_maker(s->last.mailbox);
    setup_decide(s, s->mailbox);
}

/* Does our part of what `m` says yes to. Negative: that has failed. */
static int setup_act(struct shm_setup *s, const struct shm_message *m)
{
    if (m->step == SHM_OFFER) {
        if (!loop_addr_equal(&m->client, &s->client) && RULE(shm_is_not_proxied))
            return -EADDRNOTAVAIL;
        s->mailbox = mailbox_open_taker(s->last.mailbox, m->mailbox);
        return s->mailbox;
    }
    const int error = m->step == SHM_REQUEST
                          ? shared_pair_make(&s->pair, s->memory_len, s->mailbox, m->mailbox)
                          : shared_pair_take(&s->pair, s->memory_len, s->mailbox);
    mailbox_close(s);
    return error;
}

int shm_setup_input(struct shm_setup *s, const uint8_t bytes[SHM_MESSAGE_SIZE])
{
    struct shm_message m;

    if (shm_message_decode(bytes, &m) != 0 ||
        (m.step != s->last.step + 1 && RULE(shm_order_of_steps)))
        return -EPROTO;
    s->last = m;
    if (shm_setup_is_over(s))
        return 0;
    s->last = (struct shm_message){.step = m.step + 1};
    setup_decide(s, setup_act(s, &m));
    return 1;
}

bool shm_setup_is_over(const struct shm_setup *s)
{
    return s->last.step == SHM_CONFIRM || (s->last.step >= SHM_OFFER && !s->last.is_yes);
}
