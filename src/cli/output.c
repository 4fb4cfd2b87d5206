#include "cli/cli.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/dependents.h"

enum { CELL_MAX = 160, COLUMNS_MAX = 24, LINE_MAX = 80 };

bool cli_print_json(const struct cli *c, const json_t *object)
{
    if (!c->json)
        return false;
    json_t *extended =
        c->dependents != NULL && json_is_object(object) ? json_deep_copy(object) : NULL;
    if (extended != NULL)
        cli_add_dependents(extended, c->dependents);
    json_dumpf(extended != NULL ? extended : object, stdout,
               JSON_INDENT(2) | JSON_ENCODE_ANY | JSON_REAL_PRECISION(12));
    json_decref(extended);
    fputc('\n', stdout);
    return true;
}

static void cell_format(const json_t *row, const struct cli_column *col, char *dst)
{
    const json_t *v = json_object_get(row, col->key);
    if (col->form == CLI_COPIES && json_is_string(json_object_get(row, "ec")))
        v = json_object_get(row, "ec");
    if (v == NULL || json_is_null(v))
        snprintf(dst, CELL_MAX, "-");
    else if (col->form == CLI_SIZE)
        size_to_str((uint64_t)json_integer_value(v), dst, CELL_MAX);
    else if (col->form == CLI_YESNO)
        snprintf(dst, CELL_MAX, "%s", json_is_true(v) ? "yes" : "no");
    else if (json_is_array(v))
        snprintf(dst, CELL_MAX, "%zu", json_array_size(v));
    else if (json_is_integer(v))
        snprintf(dst, CELL_MAX, "%" JSON_INTEGER_FORMAT, json_integer_value(v));
    else
        snprintf(dst, CELL_MAX, "%s", json_is_string(v) ? json_string_value(v) : "?");
}

static bool cell_is_right(const struct cli_column *col)
{
    return col->form == CLI_NUMBER || col->form == CLI_SIZE || col->form == CLI_COPIES;
}

void cli_print_table(const json_t *rows, const struct cli_column *columns, int columns_count)
{
    int width[COLUMNS_MAX] = {0};
    char cell[CELL_MAX];
    size_t index;
    const json_t *row;

    check(columns_count <= COLUMNS_MAX);
    for (int i = 0; i < columns_count; i++)
        width[i] = (int)strlen(columns[i].title);
    json_array_foreach((json_t *)(uintptr_t)rows, index, row)
    {
        for (int i = 0; i < columns_count; i++) {
            cell_format(row, &columns[i], cell);
            if ((int)strlen(cell) > width[i])
                width[i] = (int)strlen(cell);
        }
    }
    for (int i = 0; i < columns_count; i++)
        printf("%s%*s", i > 0 ? "  " : "", cell_is_right(&columns[i]) ? width[i] : -width[i],
               columns[i].title);
    printf("\n");
    json_array_foreach((json_t *)(uintptr_t)rows, index, row)
    {
        for (int i = 0; i < columns_count; i++) {
            cell_format(row, &columns[i], cell);
            printf("%s%*s", i > 0 ? "  " : "", cell_is_right(&columns[i]) ? width[i] : -width[i],
                   cell);
        }
        printf("\n");
    }
}

void cli_print_object(const json_t *object, const struct cli_column *columns, int columns_count)
{
    char cell[CELL_MAX];
    for (int i = 0; i < columns_count; i++) {
        cell_format(object, &columns[i], cell);
        printf("%-14s %s\n", columns[i].title, cell);
    }
}

void cli_say_seconds(json_int_t seconds, char *dst, size_t dst_size)
{
    static const struct {
        json_int_t seconds;
        const char *name;
    } units[] = {{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}};
    size_t i = 0;

    while (i + 1 < COUNT_OF(units) && seconds < units[i].seconds)
        i++;
    int len =
        snprintf(dst, dst_size, "%lld %s", (long long)(seconds / units[i].seconds), units[i].name);
    seconds %= units[i].seconds;
    if (i + 1 < COUNT_OF(units) && seconds >= units[i + 1].seconds)
        snprintf(dst + len, dst_size - (size_t)len, " %lld %s",
                 (long long)(seconds / units[i + 1].seconds), units[i + 1].name);
}

void cli_say_time(json_int_t seconds, char *dst, size_t dst_size)
{
    static const struct {
        json_int_t seconds;
        const char *name;
    } units[] = {{86400, "day"}, {3600, "hour"}, {60, "minute"}, {1, "second"}};

    for (size_t i = 0; i < COUNT_OF(units); i++) {
        const json_int_t count = seconds / units[i].seconds;
        if (count == 0)
            continue;
        if (seconds % units[i].seconds == 0)
            snprintf(dst, dst_size, "%lld %s%s", (long long)count, units[i].name,
                     count == 1 ? "" : "s");
        else
            cli_say_seconds(seconds, dst, dst_size);
        return;
    }
    cli_say_seconds(seconds, dst, dst_size);
}

void cli_print_line(const char *label, int indent, const char *fmt, ...)
{
    char text[1024];
    va_list args;
    const int len_of_label = (int)strlen(label);
    const bool is_long =
        len_of_label > 0 && len_of_label >= indent && label[len_of_label - 1] != ' ';
    int at = len_of_label + is_long > indent ? len_of_label + is_long : indent;

    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    printf("%-*s%s", indent, label, is_long ? " " : "");
    for (const char *word = text; *word != '\0';) {
        int len = (int)strcspn(word, " ");
        if (word != text && at + 1 + len > LINE_MAX) {
            printf("\n%*s", indent, "");
            at = indent;
        } else if (word != text) {
            at += printf(" ");
        }
        at += printf("%.*s", len, word);
        word += len + (word[len] == ' ');
    }
    printf("\n");
}
