/*
 * Macros with which the files of this folder describe their commands (meta/command_type.h).
 *
 * Each ARG macro describes the member `m` of struct meta_`name`, and fails to compile if that has
 * another type. More members of struct meta_arg may follow, such as `.key = "image"`.
 */

#ifndef META_ARGS_TABLE_H
#define META_ARGS_TABLE_H

#include "meta/command_type.h"

/*
 *     ARG(name, m)                          a boolean, a number, an address or a network
 *     ARG_BYTES(name, m)
 *     ARG_TEXT(name, m, size_max)
 *     ARG_MEMBERS(name, m, count)           `count` is the member that has its length
 *     ARG_LIST(name, m, fields, count_max)  the member `m`_count has its length
 *     COMMAND_TYPE(name)                    a command whose members are in `name`_fields[]
 *
 * The comma makes what follows optional, which C17 does not allow for `...` itself.
 */
#define ARG(...)          ARG_WITH(__VA_ARGS__, )
#define ARG_BYTES(...)    ARG_BYTES_WITH(__VA_ARGS__, )
#define ARG_TEXT(...)     ARG_TEXT_WITH(__VA_ARGS__, )
#define ARG_MEMBERS(...)  ARG_MEMBERS_WITH(__VA_ARGS__, )
#define ARG_LIST(...)     ARG_LIST_WITH(__VA_ARGS__, )
#define COMMAND_TYPE(...) COMMAND_TYPE_WITH(__VA_ARGS__, )

/* Members that some commands gained at levels 2 and 3. The second kind never selects version 2. */
#define VERSION_2(level)  .is_in_version_2 = true, .version_2_level = (level)
#define FOLLOWS_VERSION_2 .is_in_version_2 = true

#define MEMBER(name, m) (((struct meta_##name *)0)->m)
#define PLACE(name, m)  .member = #m, .offset = offsetof(struct meta_##name, m)

/* clang-format off */
#define ARG_WITH(name, m, ...) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m), bool: META_ARG_BOOL, \
                                      uint32_t: META_ARG_U32, uint64_t: META_ARG_U64, \
                                      struct loop_addr: META_ARG_ADDR, \
                                      struct map_network: META_ARG_NETWORK), __VA_ARGS__}
#define ARG_BYTES_WITH(name, m, ...) \
    {PLACE(name, m), .type = _Generic(&MEMBER(name, m)[0], uint8_t *: META_ARG_BYTES), \
     .size = sizeof(MEMBER(name, m)), __VA_ARGS__}
#define ARG_TEXT_WITH(name, m, size_max, ...) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m), const char *: META_ARG_TEXT), \
     .size = (size_max), __VA_ARGS__}
#define ARG_MEMBERS_WITH(name, m, count, ...) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, count), uint8_t: META_ARG_MEMBERS), \
     .count_offset = offsetof(struct meta_##name, count), __VA_ARGS__}
#define ARG_LIST_WITH(name, m, fields, count_max, ...) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m##_count), uint32_t: META_ARG_LIST), \
     .size = (count_max), .count_offset = offsetof(struct meta_##name, m##_count), \
     .item_size = sizeof(*MEMBER(name, m)), .item_fields = (fields), \
     .item_fields_count = COUNT_OF(fields), __VA_ARGS__}
#define COMMAND_TYPE_WITH(command, ...) \
    const struct meta_command_type meta_##command##_type = { \
        .name = #command, .fields = command##_fields, \
        .fields_count = COUNT_OF(command##_fields), __VA_ARGS__}
/* clang-format on */

extern const struct meta_arg meta_property_fields[3]; /* of struct meta_property */

static inline bool arg_is_printable(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == '\0';
}

#endif /* META_ARGS_TABLE_H */
