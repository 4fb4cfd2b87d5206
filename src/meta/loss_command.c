#include "meta/loss_command.h"

#include "base/check.h"
#include "meta/level5_records.h"
#include "meta/missed.h"

struct meta_command loss_command_doubt(const struct map *m, const struct map_doubt *report,
                                       struct loss_command_memory *memory)
{
    const struct meta_row row = {META_TABLE_DOUBT, report->id, report->awaited != 0,
                                 .doubt = *report};

    if (level5_is_in_force(m->level))
        return level5_command(&row, NULL, memory);
    return (struct meta_command){.kind = META_DOUBT_SET,
                                 .doubt_set = {report->id, report->epoch, report->awaited}};
}

struct meta_command loss_command_index(const struct map *m, const struct map_index_loss *report,
                                       struct loss_command_memory *memory)
{
    const struct meta_row row = {META_TABLE_INDEX_LOSS, report->id, report->serial != 0,
                                 .index_loss = *report};

    if (level5_is_in_force(m->level))
        return level5_command(&row, NULL, memory);
    return (struct meta_command){
        .kind = META_INDEX_LOSS_SET,
        .index_loss_set = {report->id, report->primary, report->serial, report->acceptance}};
}

struct meta_command loss_command_missed(const struct map *m, const struct missed_record *was,
                                        const struct missed_record *record,
                                        struct loss_command_memory *memory)
{
    const struct missed_record *r = record != NULL ? record : was;

    check(r != NULL && r->id == missed_id(r->pg, r->osd) && (was == NULL || was->id == r->id));
    if (level5_is_in_force(m->level))
        return level5_command(
            &(struct meta_row){META_TABLE_MISSED, r->id, record != NULL, .missed = *r}, was,
            memory);
    for (uint32_t i = 0; i < r->images_count; i++)
        memory->images[i].image = r->images[i];
    return (struct meta_command){.kind = META_MISSED_SET,
                                 .missed_set = {.pg = r->pg,
                                                .osd = r->osd,
                                                .was = missed_digest(was),
                                                .removes = record == NULL,
                                                .epoch = r->epoch,
                                                .objects = r->objects,
                                                .above = r->above,
                                                .acceptance = r->acceptance,
                                                .hold_above = r->hold.above,
                                                .hold_epoch = r->hold.epoch,
                                                .hold_witnesses = r->hold.witnesses,
                                                .images = memory->images,
                                                .images_count = r->images_count,
                                                .has_more_images = r->has_more_images}};
}

bool loss_command_changes_missed(const struct map *m, const struct missed_record *was,
                                 const struct missed_record *record)
{
    const struct missed_record stored =
        level5_is_in_force(m->level) ? level5_missed_as_stored(record) : *record;

    return missed_digest(&stored) != missed_digest(was);
}

struct meta_command loss_command_accept(const struct map *m, uint32_t pool, enum loss_kind kind,
                                        struct loss_command_memory *memory)
{
    const uint64_t id = acceptance_id(pool, kind);
    const struct meta_row row = {META_TABLE_ACCEPTANCE, id, true, .acceptance = {id, m->revision}};

    if (level5_is_in_force(m->level))
        return level5_command(&row, NULL, memory);
    return (struct meta_command){.kind = META_LOSS_ACCEPT,
                                 .loss_accept = {pool, kind, m->revision}};
}

bool loss_command_for_orphan(const struct map *m, struct loss_command_memory *memory,
                             struct meta_command *out)
{
    return level5_is_in_force(m->level) && level5_command_for_orphan(m, memory, out);
}
