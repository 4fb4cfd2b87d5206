/* Reads a join token from a file or a terminal, and declares `skerry token list`. */

#ifndef CLI_ACCESS_TOKEN_CMD_H
#define CLI_ACCESS_TOKEN_CMD_H

#include <stdio.h>

#include "cli/cli.h"

/* A saved token has little around it; a longer file is something else. */
enum { CLI_TOKEN_FILE_MAX = 4096 };

/* Reads a file that holds a token, and returns the length. From a terminal it reads only one line, since
 * nobody knows there that Ctrl-D ends the input. */
size_t cli_read_token_text(FILE *file, char *dst, size_t dst_size);

int cli_token_list(struct cli *c, struct problem *p);

#endif /* CLI_ACCESS_TOKEN_CMD_H */
