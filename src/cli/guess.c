/* Suggests the command or option that the user probably meant, when the one given is unknown. */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/nearest.h"
#include "cli/cli.h"

/* What others call it. */
static const struct {
    const char *word, *verb;
} means[] = {
    {"remove", "delete"}, {"delete", "remove"}, {"add", "create"}, {"new", "create"},
    {"create", "add"},    {"info", "show"},     {"get", "show"},   {"ls", "list"},
    {"rm", "delete"},     {"rm", "remove"},
};

/* What belongs to another noun here. No verb: whatever follows. */
static const struct {
    const char *noun, *verb, *command;
} elsewhere[] = {
    {"image", "undelete", "trash restore NAME"},
    {"image", "restore", "trash restore NAME"},
    {"image", "snapshot", "snapshot create IMAGE@SNAPSHOT"},
    {"image", "rollback", "snapshot rollback IMAGE@SNAPSHOT"},
    {"volume", "snapshot", "snapshot create volume:NAME@SNAPSHOT"},
    {"volume", "rollback", "snapshot rollback volume:NAME@SNAPSHOT"},
    {"osd", "add", "disk add PATH"},
    {"osd", "create", "disk add PATH"},
    {"node", "add", "token create, then skerry join - on the new node"},
    {"node", "create", "token create, then skerry join - on the new node"},
    {"node", "join", "token create, then skerry join - on the new node"},
    {"node", "stop", "osd ok-to-stop NODE, then systemctl stop skerry"},
    {"node", "ok-to-stop", "osd ok-to-stop NODE"},
    {"host", "add", "token create --client, then skerry join - on that host"},
    {"host", "create", "token create --client, then skerry join - on that host"},
    {"client", "add", "token create --client, then skerry join - on that host"},
    {"host", "drain", "node drain NODE"},
    {"image", "map", "map IMAGE"},
    {"image", "unmap", "unmap IMAGE"},
    {"image", "mount", "mount IMAGE DIR"},
    {"volume", "export", "export add VOLUME NETWORK"},
    {"cluster", "status", "status"},
    {"shutdown", NULL, "cluster stop"},
    {"restore", NULL, "trash restore NAME"},
    {"undelete", NULL, "trash restore NAME"},
    {"rollback", NULL, "snapshot rollback IMAGE@SNAPSHOT"},
};

static const char *command_elsewhere(const char *const *words, int count)
{
    for (size_t i = 0; i < COUNT_OF(elsewhere); i++) {
        if (strcmp(words[0], elsewhere[i].noun) == 0 &&
            (elsewhere[i].verb == NULL || (count > 1 && strcmp(words[1], elsewhere[i].verb) == 0)))
            return elsewhere[i].command;
    }
    return NULL;
}

static const char *verb_that_means(const char *noun, const char *word)
{
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        for (size_t i = 0; i < COUNT_OF(means) && strcmp(cmd->noun, noun) == 0; i++) {
            if (cmd->verb != NULL && strcmp(means[i].word, word) == 0 &&
                strcmp(means[i].verb, cmd->verb) == 0)
                return cmd->verb;
        }
    }
    return NULL;
}

/* A verb may have two words: "key create". */
static const char *nearest_verb(const char *noun, const char *const *words, int count)
{
    char both[130] = "";
    struct nearest one = nearest_to(count > 0 ? words[0] : ""), two = nearest_to(both);

    if (count > 1)
        snprintf(both, sizeof(both), "%.60s %.60s", words[0], words[1]);
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (cmd->verb != NULL && strcmp(cmd->noun, noun) == 0)
            nearest_try(strchr(cmd->verb, ' ') != NULL ? &two : &one, cmd->verb);
    }
    if (count > 0 && one.word == NULL && two.word == NULL)
        return verb_that_means(noun, words[0]);
    return two.word != NULL ? two.word : one.word;
}

/* A drive is a `disk` until it is added, and an `osd` afterwards. */
static const char *osd_verb_for_disk(const char *const *words, int count)
{
    if (strcmp(words[0], "disk") != 0 || nearest_verb("disk", words + 1, count - 1) != NULL)
        return NULL;
    return nearest_verb("osd", words + 1, count - 1);
}

void cli_guess_command(const char *const *words, int count, char dst[CLI_GUESS_MAX])
{
    struct nearest noun = nearest_to(words[0]);
    const char *command = command_elsewhere(words, count);
    const char *osd_verb = osd_verb_for_disk(words, count);

    dst[0] = '\0';
    if (command != NULL) {
        snprintf(dst, CLI_GUESS_MAX, "did you mean skerry %s? Otherwise, ", command);
        return;
    }
    if (osd_verb != NULL) {
        snprintf(dst, CLI_GUESS_MAX, "did you mean skerry osd %s? Otherwise, ", osd_verb);
        return;
    }
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++)
        nearest_try(&noun, cmd->noun);
    if (noun.word == NULL)
        return;
    const char *verb = nearest_verb(noun.word, words + 1, count - 1);
    if (verb != NULL || strcmp(noun.word, words[0]) != 0)
        snprintf(dst, CLI_GUESS_MAX, "did you mean skerry %s%s%s? Otherwise, ", noun.word,
                 verb != NULL ? " " : "", verb != NULL ? verb : "");
}

void cli_guess_option(const struct cli_command *cmd, const char *name, char dst[CLI_GUESS_MAX])
{
    struct nearest n = nearest_to(name);
    struct cli_options all;

    dst[0] = '\0';
    for (const struct cli_option *o = cli_options_of(cmd, &all); o != NULL && o->name != NULL; o++)
        nearest_try(&n, o->name);
    for (const struct cli_option *o = cli_globals; o->name != NULL; o++)
        nearest_try(&n, o->name);
    if (n.word != NULL)
        snprintf(dst, CLI_GUESS_MAX, "did you mean %s? Otherwise, ", n.word);
}
