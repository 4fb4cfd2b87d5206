/* Prints the bash completion script, which is generated from the table of commands. */

#include <stdio.h>
#include <string.h>

#include "cli/cli.h"

static void print_names(const struct cli_option *o)
{
    for (; o != NULL && o->name != NULL; o++)
        printf(" %s", o->name);
}

/* Is this the first command with its noun? */
static bool is_new_noun(const struct cli_command *cmd)
{
    for (const struct cli_command *other = cli_commands; other != cmd; other++) {
        if (strcmp(other->noun, cmd->noun) == 0)
            return false;
    }
    return true;
}

/* `_skerry_words PREFIX`: what may follow these words. */
static void print_words(void)
{
    struct cli_options all;

    printf("    case $1 in\n    '') echo");
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (is_new_noun(cmd))
            printf(" %s", cmd->noun);
    }
    printf(" ;;\n");
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (!is_new_noun(cmd))
            continue;
        printf("    %s) echo", cmd->noun);
        for (const struct cli_command *of = cmd; of->noun != NULL; of++) {
            if (strcmp(of->noun, cmd->noun) != 0)
                continue;
            if (of->verb != NULL)
                printf(" %.*s", (int)strcspn(of->verb, " "), of->verb);
            else
                print_names(cli_options_of(of, &all));
        }
        printf(" ;;\n");
    }
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (cmd->verb == NULL)
            continue;
        printf("    '%s %s') echo", cmd->noun, cmd->verb);
        print_names(cli_options_of(cmd, &all));
        printf(" ;;\n");
    }
    printf("    's3 key') echo create import list show set delete ;;\n");
    printf("    's3 user') echo list show delete restore ;;\n    esac\n");
}

/* Options that may stand before the command, and whose value is the next word. */
static void print_globals_with_value(void)
{
    const char *between = "";

    for (const struct cli_option *o = cli_globals; o->name != NULL; o++) {
        if (o->value == NULL)
            continue;
        printf("%s%s", between, o->name);
        between = " | ";
    }
}

void cli_print_completion(void)
{
    printf("# bash completion for skerry(1); `skerry help --completion` prints it.\n\n"
           "_skerry_words() {\n");
    print_words();
    printf("}\n\n"
           "_skerry() {\n"
           "    local word words=() current=${COMP_WORDS[COMP_CWORD]} found i\n"
           "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
           "        case ${COMP_WORDS[i]} in\n"
           "        ");
    print_globals_with_value();
    printf(") ((++i)) ;;\n"
           "        -*) ;;\n"
           "        *) words+=(\"${COMP_WORDS[i]}\") ;;\n"
           "        esac\n"
           "    done\n"
           "    while :; do\n"
           "        word=\"${words[*]}\"\n"
           "        found=$(_skerry_words \"$word\")\n"
           "        [[ -z $found && ${#words[@]} -gt 0 ]] || break\n"
           "        unset 'words[-1]'\n"
           "    done\n"
           "    mapfile -t COMPREPLY < <(compgen -W \"$found");
    print_names(cli_globals);
    printf(
        "\" -- \"$current\")\n"
        "    [[ ${#COMPREPLY[@]} -gt 0 ]] || mapfile -t COMPREPLY < <(compgen -f -- \"$current\")\n"
        "}\n\n"
        "complete -F _skerry skerry\n");
}
