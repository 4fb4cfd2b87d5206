/* `skerry image move`: orders the move, which the cluster runs, and waits for its outcome. */

#include <stdio.h>
#include <string.h>

#include "cli/request.h"
#include "io/wait.h"
#include "transfer/transfer.h"

enum { POLL_MS = 250 };

static const json_t *move_of(const json_t *image)
{
    const json_t *move = json_object_get(image, "move");

    return json_is_object(move) ? move : NULL;
}

static bool move_is(const json_t *image, const char *state)
{
    return strcmp(cli_text_of(move_of(image), "state"), state) == 0;
}

/* Replaces *image until its move is over, or waits for something. */
static int await_outcome(struct cli *c, json_t **image, struct problem *p)
{
    char path[CLI_PATH_MAX];
    json_t *now;

    cli_route_path(c, "GET images/{name}", cli_text_of(*image, "ref"), path);
    cli_add_parameter(path, "usage", "false");
    while (move_is(*image, "running")) {
        sleep_ms(POLL_MS);
        if (cli_api(c, "GET", path, NULL, &now, p) < 0) {
            if (p->kind != PROBLEM_NOT_FOUND)
                problem_action(p, "the cluster continues the move: see skerry jobs");
            return -1;
        }
        json_decref(*image);
        *image = now;
    }
    return 0;
}

static int check_outcome(const json_t *image, const char *pool, struct problem *p)
{
    const char *name = cli_text_of(image, "name");
    const char *obstacle = cli_text_of(move_of(image), "held_up_by");

    if (strcmp(cli_text_of(image, "pool"), pool) == 0)
        return 0;
    if (move_of(image) == NULL)
        return problem_set(p, PROBLEM_FAILED, "given_up", "the move of %s was cancelled", name);
    if (move_is(image, "waiting")) {
        problem_set(p, PROBLEM_PARTIAL, "in_use", "%s is copied, but has not switched yet", name);
        problem_why(p, "%s", obstacle);
        problem_action(p, "stop its clients, and it switches by itself. Run the command again to "
                          "wait for that");
    } else if (move_is(image, "paused")) {
        problem_set(p, PROBLEM_PARTIAL, "paused", "%s has not moved yet: moves are paused", name);
        problem_action(p, "skerry jobs resume move");
    } else {
        problem_set(p, PROBLEM_PARTIAL, "held_up", "%s has not moved yet", name);
        problem_why(p, "%s", obstacle);
        problem_action(p, "the cluster keeps trying. To give up: skerry image move %s --cancel",
                       name);
    }
    return -1;
}

static void print_result(const struct cli *c, const json_t *image)
{
    if (cli_print_json(c, image))
        return;
    if (move_of(image) != NULL)
        printf("The cluster is moving %s to pool %s: see skerry jobs.\n",
               cli_text_of(image, "name"), cli_text_of(move_of(image), "pool"));
    else
        printf("Image %s is in pool %s.\n", cli_text_of(image, "name"), cli_text_of(image, "pool"));
}

static int follow(struct cli *c, json_t **image, struct problem *p)
{
    const char *pool = cli_value(c, "--pool");

    if (!c->json && move_is(*image, "running")) {
        printf("Moving %s to pool %s. The move continues if you interrupt this command.\n",
               cli_text_of(*image, "name"), pool);
        fflush(stdout);
    }
    return await_outcome(c, image, p) < 0 ? -1 : check_outcome(*image, pool, p);
}

int cli_image_move(struct cli *c, struct problem *p)
{
    const bool cancels = cli_value(c, "--cancel") != NULL;
    const bool is_worker = cli_value(c, "--unattended") != NULL;
    json_t *image = NULL;

    if ((cli_value(c, "--pool") != NULL) + cancels + is_worker != 1)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "give either --pool POOL or --cancel");
    if (is_worker)
        return image_move_run_job(
            &(struct transfer){.target = c->target, .from = c->args[0], .is_quiet = true}, p);
    int result =
        cancels ? cli_send(c, "DELETE images/{name}/move", c->args[0], NULL, &image, p)
                : cli_request(c, "POST images/{name}/move", c->args[0], json_object(), &image, p);
    if (result < 0)
        return -1;
    if (!cancels && cli_value(c, "--background") == NULL)
        result = follow(c, &image, p);
    if (result == 0)
        print_result(c, image);
    json_decref(image);
    return result;
}
