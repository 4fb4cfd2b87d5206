/*
 * `skerry image create`, `image clone` and `volume clone`. Labels and access rules are set by the
 * same request that creates the image or volume.
 */

#include "cli/cli.h"
#include "cli/endpoints.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/request.h"

/* "10.0.0.0/8,key:backup=read" */
static json_t *parse_rules(const char *text)
{
    json_t *rules = json_array();

    for (;;) {
        const size_t len = strcspn(text, "=,");
        const char *end = strchrnul(text, ',');
        json_t *rule = json_object();
        json_object_set_new(rule, "who", json_stringn(text, len));
        json_object_set_new(rule, "access",
                            text[len] == '='
                                ? json_stringn(text + len + 1, (size_t)(end - text) - len - 1)
                                : json_string("write"));
        json_array_append_new(rules, rule);
        if (*end == '\0')
            return rules;
        text = end + 1;
    }
}

static json_t *make_body(const struct cli *c, const char *name)
{
    const char *rules = cli_value(c, "--allow");

    return json_pack("{s:s, s:o*}", "name", name, "allow",
                     rules != NULL ? parse_rules(rules) : NULL);
}

/* Without a grant, a node's NBD port admits only its own clients, and only over loopback. */
static void print_next_step(const struct cli *c, const json_t *image)
{
    const char *name = cli_text_of(image, "name"), *url = cli_text_of(image, "nbd");
    char buffer[CLI_WORD_MAX];
    const char *word = shell_word(url, buffer, sizeof(buffer));

    if (json_is_true(json_object_get(image, "closed")))
        printf("Next: skerry map %s --attach\n", name);
    else if (!cli_endpoint_is_usable(c, url))
        printf("Next: skerry map %s\n", name);
    else if (cli_value(c, "--allow") != NULL)
        printf("Next, as a client that its rules admit: qemu-img info %s\n", word);
    else if (cli_endpoint_is_loopback(url))
        printf("Next: qemu-img info %s\n", word);
    else
        printf("Next: skerry map %s\n"
               "Or, on a host with a grant (such as skerry image allow %s ADDRESS): qemu-img info "
               "%s\n",
               name, name, word);
}

int cli_image_create(struct cli *c, struct problem *p)
{
    uint64_t size;

    if (cli_parse_size(c->args[1], "SIZE", &size, p) < 0)
        return -1;
    json_t *reply, *body = make_body(c, c->args[0]);
    json_object_set_new(body, "size_bytes", json_integer((json_int_t)size));
    if (cli_request(c, "POST images", NULL, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("Created image %s.\n", cli_text_of(reply, "name"));
        if (strchr(cli_text_of(reply, "name"), '/') != NULL && cli_value(c, "--pool") == NULL)
            printf(
                "It is in pool %s: the slash is a part of its name. --pool chooses another pool.\n",
                cli_text_of(reply, "pool"));
        if (cli_text_of(reply, "warning")[0] != '\0')
            printf("Warning: %s.\n", cli_text_of(reply, "warning"));
        print_next_step(c, reply);
    }
    json_decref(reply);
    return 0;
}

/* `from` is the source as the API names it. */
static int clone_from(struct cli *c, const char *from, const char *noun, struct problem *p)
{
    const bool is_live = cli_value(c, "--live") != NULL && strchr(from, '@') == NULL;
    const char *route = is_live ? "POST images/{name}/clone" : "POST snapshots/{name}/clone";
    json_t *reply;

    if (!is_live && cli_snapshot_of(c->args[0], p) == NULL) {
        problem_why(p, "only --live clones without a snapshot");
        return -1;
    }
    if (cli_request(c, route, from, make_body(c, c->args[1]), &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Created %s %s from %s.\n", noun, c->args[1], c->args[0]);
    json_decref(reply);
    return 0;
}

int cli_image_clone(struct cli *c, struct problem *p)
{
    return clone_from(c, c->args[0], "image", p);
}

int cli_volume_clone(struct cli *c, struct problem *p)
{
    const bool has_prefix = strncmp(c->args[0], CLI_VOLUME_PREFIX, strlen(CLI_VOLUME_PREFIX)) == 0;
    char from[600];

    snprintf(from, sizeof(from), "%s%s", has_prefix ? "" : CLI_VOLUME_PREFIX, c->args[0]);
    return clone_from(c, from, "volume", p);
}
