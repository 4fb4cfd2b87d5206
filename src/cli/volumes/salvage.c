#include "cli/volumes/salvage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"
#include "transfer/volume_salvage.h"

/* The report may have millions of lines, so each loss is printed as it arrives, in JSON too. */
struct report {
    struct cli *cli;
    bool is_dry;
    struct salvage_findings findings;
    const char *last_kind;
    uint64_t count;
};

/* Names may be any bytes. One that is not UTF-8 becomes {"hex": ...}. */
static json_t *field_json(const struct salvage_field *f)
{
    if (f->text.base == NULL)
        return json_integer(f->number);
    json_t *value = json_stringn(f->text.base, f->text.len);
    if (value != NULL)
        return value;
    char *hex = mem_zalloc(2 * f->text.len + 1);
    hex_encode(f->text.base, f->text.len, hex, 2 * f->text.len + 1);
    value = json_pack("{s:s}", "hex", hex);
    free(hex);
    return value;
}

static void print_json(json_t *value)
{
    json_dumpf(value, stdout, JSON_ENCODE_ANY);
    json_decref(value);
}

static void on_findings(void *arg, const struct salvage_findings *findings,
                        const struct problem *unfinished)
{
    struct report *r = arg;

    r->findings = *findings;
    r->cli->exit_code = unfinished != NULL ? problem_exit_code(PROBLEM_PARTIAL) : 0;
    if (unfinished != NULL && !r->cli->json)
        fprintf(stderr, "warning: %s\n  do:   %s\n", unfinished->message, unfinished->action);
    if (!r->cli->json)
        return;
    printf("{\n  \"name\": ");
    print_json(problem_text(r->cli->args[0]));
    printf(",\n  \"warning\": ");
    print_json(unfinished != NULL ? problem_text(unfinished->message) : json_null());
    printf(
        ",\n  \"damaged\": %s,\n  \"salvaged\": %s,\n  \"unreadable_blocks\": %llu,\n  \"%s\": [",
        findings->is_damaged ? "true" : "false",
        findings->is_damaged && !r->is_dry ? "true" : "false",
        (unsigned long long)findings->unreadable_blocks,
        findings->is_damaged ? "earlier_losses\": [],\n  \"losses"
                             : "losses\": [],\n  \"earlier_losses");
}

static void loss_print_json(const struct report *r, const struct salvage_loss *loss)
{
    json_t *object = json_pack("{s:s}", "kind", loss->kind);

    for (uint32_t i = 0; i < loss->fields_count; i++)
        json_object_set_new(object, loss->fields[i].name, field_json(&loss->fields[i]));
    printf("%s\n    ", r->count > 0 ? "," : "");
    print_json(object);
}

/* Values are quoted as in JSON, so that no name can pass for a line of the report. A command
 * has only harmless names, and is printed as it must be typed. */
static void loss_print_text(const struct report *r, const struct salvage_loss *loss)
{
    if (r->count == 0 && !r->findings.is_damaged)
        printf("Its last salvage reported:\n\n");
    if (loss->kind != r->last_kind)
        printf("%s%s\n", r->count > 0 ? "\n" : "", loss->meaning);
    for (uint32_t i = 0; i < loss->fields_count; i++) {
        const struct salvage_field *f = &loss->fields[i];
        if (strcmp(f->name, "command") == 0) {
            printf("\n    %.*s", (int)f->text.len, (const char *)f->text.base);
            continue;
        }
        printf("%s%s ", i == 0 ? "  " : ", ", f->name);
        print_json(field_json(f));
    }
    if (loss->fields_count > 0)
        printf("\n");
}

static void on_loss(void *arg, const struct salvage_loss *loss)
{
    struct report *r = arg;

    if (r->cli->json)
        loss_print_json(r, loss);
    else
        loss_print_text(r, loss);
    r->last_kind = loss->kind;
    r->count++;
}

static void print_conclusion(const struct report *r)
{
    const char *name = r->cli->args[0];
    const char *losses = r->count > 0 ? "" : " Nothing is lost.";

    if (r->count > 0)
        printf("\n");
    if (!r->findings.is_damaged)
        printf("Volume %s is not damaged, and was not changed.\n", name);
    else if (r->is_dry)
        printf("Volume %s is damaged, and was not changed.%s\nNext: skerry volume salvage %s\n",
               name, losses, name);
    else
        printf("Salvaged volume %s.%s\n", name, losses);
}

int cli_volume_salvage(struct cli *c, struct problem *p)
{
    const struct transfer t = {.target = c->target, .from = c->args[0], .is_quiet = c->json};
    struct report report = {.cli = c, .is_dry = cli_value(c, "--dry-run") != NULL};
    const struct salvage_options options = {.owner = cli_value(c, "--owner"),
                                            .is_dry = report.is_dry,
                                            .ignores_down_disks = cli_value(c, "--force") != NULL,
                                            .on_findings = on_findings,
                                            .on_loss = on_loss,
                                            .arg = &report};

    if (volume_salvage(&t, &options, p) < 0)
        return -1;
    if (c->json)
        printf("%s]\n}\n", report.count > 0 ? "\n  " : "");
    else
        print_conclusion(&report);
    return 0;
}
