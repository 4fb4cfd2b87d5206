/*
 * `skerry osd replace`: adds a disk with the properties of an old OSD, then drains and removes that
 * OSD.
 */

#include "cli/cluster/replace.h"

#include <stdio.h>
#include <string.h>

#include "base/plural.h"
#include "base/text.h"
#include "cli/cluster/encryption.h"
#include "cli/request.h"
#include "meta/disk_key.h"

static int get_osd(struct cli *c, const char *name, json_t **reply, struct problem *p)
{
    return cli_send(c, "GET osds/{name}", name, NULL, reply, p);
}

static int change_osd(struct cli *c, const json_t *osd, json_t *body, struct problem *p)
{
    json_t *reply;

    if (cli_send(c, "PATCH osds/{name}", cli_text_of(osd, "name"), body, &reply, p) < 0)
        return -1;
    json_decref(reply);
    return 0;
}

/* Pools choose by class and tags, and the class `hdd` also decides how data is laid out. */
static void say_if_other_kind(struct cli *c, const json_t *old, const char *name)
{
    struct problem ignored;
    json_t *found;

    if (get_osd(c, name, &found, &ignored) < 0)
        return;
    const char *class = cli_text_of(found, "class"), *old_class = cli_text_of(old, "class");
    if (class[0] != '\0' && old_class[0] != '\0' &&
        (strcmp(class, "hdd") == 0) != (strcmp(old_class, "hdd") == 0))
        fprintf(stderr,
                "note: %s seems to be of the class %s, but gets that of the old disk. If no pool "
                "asks for that: skerry osd set %s --class %s\n",
                name, class, name, class);
    if (strstr(cli_text_of(old, "tags"), "write-through") != NULL &&
        strstr(cli_text_of(found, "tags"), "write-through") == NULL)
        fprintf(stderr,
                "note: %s gets the tag write-through of the old disk, but needs flushes: writes "
                "are as safe, and may be slower\n",
                name);
    json_decref(found);
}

static void say_if_other_key(const json_t *old, const json_t *added)
{
    const char *was = cli_text_of(old, "key_name"), *is = cli_text_of(added, "key_name");

    if (was[0] != '\0' && strcmp(was, is) != 0)
        fprintf(stderr, "note: %s had the key %s, but %s %s%s\n", cli_text_of(old, "name"), was,
                cli_text_of(added, "name"), is[0] != '\0' ? "has the key " : "is not encrypted",
                is);
}

/* Copies an OSD's tags, except the one for encryption. Returns whether it has that. */
static bool split_tags(const json_t *osd, char others[META_NAME_MAX])
{
    char tags[META_NAME_MAX], *rest;
    bool is_encrypted = false;
    size_t len = 0;

    others[0] = '\0';
    str_copy(tags, sizeof(tags), cli_text_of(osd, "tags"));
    for (char *tag = strtok_r(tags, ",", &rest); tag != NULL; tag = strtok_r(NULL, ",", &rest)) {
        if (strcmp(tag, DISK_ENCRYPTED_TAG) == 0)
            is_encrypted = true;
        else
            len += (size_t)snprintf(others + len, META_NAME_MAX - len, "%s%s", len > 0 ? "," : "",
                                    tag);
    }
    return is_encrypted;
}

static json_t *inherited_tags(const json_t *old, const json_t *added)
{
    char others[META_NAME_MAX];

    split_tags(old, others);
    if (!json_is_string(json_object_get(added, "key_name")))
        return json_string(others);
    return json_sprintf(DISK_ENCRYPTED_TAG "%s%s", others[0] != '\0' ? "," : "", others);
}

/* The new disk gets the data that the old one had for its size, in the same pools. */
static int take_place(struct cli *c, const json_t *old, const json_t *added, struct problem *p)
{
    long share = cli_number_of(old, NULL, "share_percent");
    json_t *body = json_pack("{s:s, s:o}", "class", cli_text_of(old, "class"), "tags",
                             inherited_tags(old, added));

    say_if_other_kind(c, old, cli_text_of(added, "name"));
    say_if_other_key(old, added);
    if (share > 0 && share < 100)
        json_object_set_new(body, "share_percent", json_integer(share));
    if (change_osd(c, added, body, p) < 0)
        return -1;
    return share > 0 ? change_osd(c, old, json_pack("{s:i}", "share_percent", 0), p) : 0;
}

/* If nobody else has its data, a dead disk is needed for as long as anybody hopes. */
static int may_be_replaced(const json_t *old, struct problem *p)
{
    long last = cli_number_of(old, NULL, "pgs_last_copy");

    if (cli_number_of(old, NULL, "pgs_last_shard") > 0 &&
        !json_is_true(json_object_get(old, "up"))) {
        problem_set(p, PROBLEM_SAFETY, "last_shard",
                    "%s is down, and too few shards are up to rebuild its data",
                    cli_text_of(old, "name"));
        problem_action(p, "bring it back, or other disks that are down: see skerry osd list");
        return -1;
    }
    if (last == 0 || json_is_true(json_object_get(old, "up")))
        return 0;
    problem_set(p, PROBLEM_SAFETY, "last_copy", "the newest data of %ld %s is on %s alone",
                COUNTED(last, "placement group"), cli_text_of(old, "name"));
    problem_why(p, "it is down, so there is nothing to copy from");
    if (json_is_true(json_object_get(old, "locked")))
        problem_action(p, "restore its key %s: the disk is intact", cli_text_of(old, "key_name"));
    else
        problem_action(
            p, "bring the disk back if at all possible; otherwise run skerry osd remove %s --lost",
            cli_text_of(old, "name"));
    return -1;
}

static int find_encrypted_osd(struct cli *c, bool *is_found, struct problem *p)
{
    char others[META_NAME_MAX];
    json_t *osds;

    if (cli_api(c, "GET", "osds", NULL, &osds, p) < 0)
        return -1;
    *is_found = false;
    for (size_t i = 0; i < json_array_size(osds) && !*is_found; i++) {
        const json_t *osd = json_array_get(osds, i);
        *is_found = json_is_string(json_object_get(osd, "key_name")) || split_tags(osd, others);
    }
    json_decref(osds);
    return 0;
}

/* The key that protects the new disk as well as the old one; NULL: the options or the defaults decide. */
static int inherit_key(struct cli *c, const json_t *old, const char **key_name, struct problem *p)
{
    const json_t *encrypted = json_object_get(old, "encrypted");
    char others[META_NAME_MAX];

    *key_name = NULL;
    if (cli_value(c, "--key-name") != NULL || cli_value(c, "--no-encrypt") != NULL)
        return 0;
    *key_name = json_string_value(json_object_get(old, "key_name"));
    if (*key_name != NULL || json_is_false(encrypted))
        return 0;
    const bool has_tag = split_tags(old, others);
    bool needs_choice = has_tag;
    /* In release 0.4, setting other tags removed this one. */
    if (!has_tag && json_is_null(encrypted) && cli_value(c, "--encrypt") == NULL &&
        find_encrypted_osd(c, &needs_choice, p) < 0)
        return -1;
    if (!needs_choice)
        return 0;
    problem_set(p, PROBLEM_SAFETY, "disk_key_unknown", "%s %s encrypted, but its key is not known",
                cli_text_of(old, "name"), has_tag ? "is" : "may be");
    problem_why(p,
                "the cluster has no record of that disk, which needs all nodes upgraded past 0.4 "
                "while the disk is there");
    problem_action(p, "add --key-name with the external key, or with cluster; or add --no-encrypt");
    return -1;
}

/* Adds the disk, unless an earlier try was interrupted after that: then the old one is leaving. */
static int add_in_place(struct cli *c, const json_t *old, json_t **added, struct problem *p)
{
    const char *key_name;

    *added = NULL;
    if (inherit_key(c, old, &key_name, p) < 0)
        return -1;
    if (cli_add_disk(c, c->args[1], key_name, added, p) < 0) {
        if (key_name != NULL && strcmp(p->code, "disk_key_missing") == 0)
            problem_action(
                p, "%s had that key: provide it on this node, or choose another with --key-name",
                cli_text_of(old, "name"));
        if (strcmp(p->code, "disk_in_use_here") != 0)
            return -1;
        if (cli_number_of(old, NULL, "share_percent") == 0)
            return 0;
        problem_action(p,
                       "if it was added in place of %s, continue with skerry osd drain %s, and "
                       "skerry osd remove",
                       cli_text_of(old, "name"), cli_text_of(old, "name"));
        return -1;
    }
    if (strcmp(cli_text_of(*added, "name"), cli_text_of(old, "name")) != 0)
        return take_place(c, old, *added, p);
    return problem_set(p, PROBLEM_EXISTS, "is_back",
                       "%s is the disk of %s, which is up again with its data: nothing to replace",
                       cli_text_of(*added, "path"), cli_text_of(old, "name"));
}

static int replace_osd(struct cli *c, const json_t *old, struct problem *p)
{
    const char *name = cli_text_of(old, "name");
    json_t *added, *reply;

    if (may_be_replaced(old, p) < 0)
        return -1;
    int result = add_in_place(c, old, &added, p);
    if (result == 0 && added != NULL && !c->json)
        printf("%s is now %s of node %s. Copying what %s had.\n", cli_text_of(added, "path"),
               cli_text_of(added, "name"), cli_text_of(added, "node"), name);
    if (result == 0 && !c->json)
        cli_print_encryption(added);
    if (result == 0)
        result = cli_osd_retire(c, name, &reply, p);
    if (result == 0) {
        json_object_set(reply, "replaced_by", json_object_get(added, "name"));
        if (!cli_print_json(c, reply))
            printf("Removed %s from the cluster.\n", name);
        json_decref(reply);
    }
    json_decref(added);
    return result;
}

int cli_osd_replace(struct cli *c, struct problem *p)
{
    json_t *old;

    if (get_osd(c, c->args[0], &old, p) < 0)
        return -1;
    int result = replace_osd(c, old, p);
    json_decref(old);
    return result;
}
