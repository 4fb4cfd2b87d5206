/*
 * Charges an S3 request's resources, such as its slot and buffers, to the volume that it works on,
 * so that a stalled volume holds only its share (../README.md, S9). Any thread may call, so a lock
 * protects the accounts.
 */

#include "gw/s3/internal.h"

void s3_accounts_init(struct s3_server *s)
{
    const uint32_t totals[S3_RESOURCES] = {[S3_SLOTS] = s->requests.count,
                                           [S3_BUFFERS] = s->buffers.count,
                                           [S3_DOCUMENTS] = S3_HEAVY_MAX,
                                           [S3_REWRITES] = S3_HEAVY_MAX};

    pthread_mutex_init(&s->ledgers_lock, NULL);
    for (uint32_t i = 0; i < S3_RESOURCES; i++) {
        ledger_init(&s->ledgers[i], totals[i]);
        ledger_init(&s->anonymous_ledgers[i], (totals[i] + 1) / 2);
    }
}

void s3_accounts_deinit(struct s3_server *s)
{
    for (uint32_t i = 0; i < S3_RESOURCES; i++) {
        ledger_deinit(&s->ledgers[i]);
        ledger_deinit(&s->anonymous_ledgers[i]);
    }
    pthread_mutex_destroy(&s->ledgers_lock);
}

struct account *s3_account_of(struct ledger *l, const struct s3_request *r, uint64_t volume)
{
    const struct s3_volumes *all = &r->key.volumes;
    uint32_t i = 0;

    while (i < all->count && all->ids[i] != volume)
        i++;
    return ledger_account(l, i < all->count ? all->pools[i] : 0, volume);
}

/* A cluster's only volume has nobody to leave anything to. */
static bool is_allowed(const struct s3_request *r, const struct account *a)
{
    return r->key.volumes.count > 1 ? account_allows(a, 1) : a->ledger->used < a->ledger->total;
}

bool s3_charge(const struct s3_request *r, enum s3_resource what, uint64_t volume,
               struct s3_charge *charge)
{
    struct s3_server *s = r->server;

    s3_refund(s, charge);
    pthread_mutex_lock(&s->ledgers_lock);
    struct account *account = s3_account_of(&s->ledgers[what], r, volume);
    struct account *anonymous =
        r->auth.is_anonymous ? s3_account_of(&s->anonymous_ledgers[what], r, volume) : NULL;
    if (is_allowed(r, account) && (anonymous == NULL || is_allowed(r, anonymous))) {
        *charge = (struct s3_charge){account, anonymous};
        account_charge(account, 1);
        if (anonymous != NULL)
            account_charge(anonymous, 1);
    }
    pthread_mutex_unlock(&s->ledgers_lock);
    return charge->account != NULL;
}

void s3_refund(struct s3_server *s, struct s3_charge *charge)
{
    if (charge->account == NULL)
        return;
    pthread_mutex_lock(&s->ledgers_lock);
    account_refund(charge->account, 1);
    if (charge->anonymous != NULL)
        account_refund(charge->anonymous, 1);
    pthread_mutex_unlock(&s->ledgers_lock);
    *charge = (struct s3_charge){0};
}

bool s3_charge_slot(struct s3_request *r, uint64_t volume)
{
    if (r->slot.account != NULL && r->slot_volume == volume)
        return true;
    r->slot_volume = volume;
    return s3_charge(r, S3_SLOTS, volume, &r->slot);
}
