#include "cli/backup/trials.h"

#include <stdio.h>
#include <string.h>

#include "admin/body.h"
#include "cli/request.h"
#include "host/interrupt.h"
#include "io/wait.h"

enum { POLL_MS = 100, WAIT_MS = 20000, LABEL_WIDTH = 15 };

static bool is_pending(const json_t *trial)
{
    return strcmp(cli_text_of(trial, "state"), "pending") == 0;
}

static const char *pending_text(const json_t *trial)
{
    return body_flag(trial, "up") ? "has not finished its trial of the target yet"
                                  : "is down, and tries the target when it is back";
}

void cli_backup_print_trials(const json_t *target)
{
    const json_t *trials = json_object_get(target, "trials");

    for (size_t i = 0; i < json_array_size(trials); i++) {
        const json_t *trial = json_array_get(trials, i), *flaws = json_object_get(trial, "flaws");
        const char *label = i == 0 ? "trials" : "", *node = cli_text_of(trial, "node");
        if (is_pending(trial))
            cli_print_line(label, LABEL_WIDTH, "%s %s", node, pending_text(trial));
        else
            cli_print_line(label, LABEL_WIDTH, "%s: %s at %s", node, cli_text_of(trial, "state"),
                           cli_text_of(trial, "time"));
        for (size_t k = 0; k < json_array_size(flaws); k++)
            cli_print_line("", LABEL_WIDTH, "  it %s; the target needs %s",
                           cli_text_of(json_array_get(flaws, k), "message"),
                           cli_text_of(json_array_get(flaws, k), "needs"));
        if (body_text(trial, "error") != NULL)
            cli_print_line("", LABEL_WIDTH, "  first error: %s", cli_text_of(trial, "error"));
    }
}

static bool is_being_tried(const json_t *target)
{
    const json_t *trials = json_object_get(target, "trials");

    for (size_t i = 0; i < json_array_size(trials); i++) {
        if (is_pending(json_array_get(trials, i)) && body_flag(json_array_get(trials, i), "up"))
            return true;
    }
    return false;
}

/* NULL: the API does not answer. The command has done its work by then, so that is no error. */
static json_t *fetch_target(const struct cli *c, bool waits)
{
    const struct poller poller = poller_start(POLL_MS, WAIT_MS);
    struct problem ignored;
    json_t *target;

    for (;;) {
        if (cli_send(c, "GET backup-targets/{name}", c->args[0], NULL, &target, &ignored) < 0)
            return NULL;
        if (!waits || !is_being_tried(target) || interrupt_has_come() || !poller_wait(&poller))
            return target;
        json_decref(target);
    }
}

/* Voters with the same flaws as an earlier one get only one line. */
static void warn_of_trial(const json_t *trials, size_t index)
{
    const json_t *trial = json_array_get(trials, index), *flaws = json_object_get(trial, "flaws");
    const char *node = cli_text_of(trial, "node");

    for (size_t i = 0; i < index && json_array_size(flaws) > 0; i++) {
        if (json_equal(json_object_get(json_array_get(trials, i), "flaws"), flaws)) {
            fprintf(stderr, "warning: %s has found the same as %s\n", node,
                    cli_text_of(json_array_get(trials, i), "node"));
            return;
        }
    }
    for (size_t k = 0; k < json_array_size(flaws); k++) {
        const json_t *flaw = json_array_get(flaws, k);
        fprintf(stderr, "warning: %s %s\n", node, cli_text_of(flaw, "message"));
        if (k == 0)
            fprintf(stderr, "  why:  %s\n", cli_text_of(trial, "error"));
        fprintf(stderr, "  do:   the target needs %s\n", cli_text_of(flaw, "needs"));
        if (strcmp(cli_text_of(flaw, "code"), "lock") == 0)
            fprintf(stderr, "        or schedule without --lock: until then, backups will fail\n");
    }
}

void cli_backup_warn_of_flaws(const struct cli *c, bool waits)
{
    json_t *target = fetch_target(c, waits);
    const json_t *trials = json_object_get(target, "trials");

    fflush(stdout);
    for (size_t i = 0; i < json_array_size(trials); i++) {
        const json_t *trial = json_array_get(trials, i);
        if (waits && is_pending(trial))
            fprintf(stderr, "note: %s %s\n", cli_text_of(trial, "node"), pending_text(trial));
        warn_of_trial(trials, i);
    }
    json_decref(target);
}
