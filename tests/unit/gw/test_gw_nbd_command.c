/* NBD's requests and replies, byte by byte, and what is refused at once. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <string.h>

#include "base/check.h"
#include "gw/nbd/command.h"

static enum nbd_error judge(const struct nbd_command *cmd, uint64_t size)
{
    const struct nbd_terms terms = {.size = size};
    const struct nbd_fault *fault = nbd_command_check(cmd, &terms);

    return fault == NULL ? NBD_OK : fault->error;
}

static void request_beyond_the_end_has_the_code_of_its_kind(void **state)
{
    (void)state;
    static const struct {
        struct nbd_command cmd;
        enum nbd_error error;
    } cases[] = {
        {{.type = NBD_READ, .offset = 0, .len = 100}, NBD_OK},
        {{.type = NBD_READ, .offset = 1, .len = 100}, NBD_EINVAL},
        {{.type = NBD_READ, .offset = UINT64_MAX, .len = 2}, NBD_EINVAL},
        {{.type = NBD_WRITE, .offset = 100, .len = 1}, NBD_ENOSPC},
        {{.type = NBD_WRITE, .offset = 100, .len = 0}, NBD_OK},
        {{.type = NBD_WRITE, .offset = 101, .len = 0}, NBD_ENOSPC},
        {{.type = NBD_TRIM, .offset = 0, .len = UINT32_MAX}, NBD_EINVAL},
        {{.type = NBD_WRITE_ZEROES, .offset = 0, .len = 101}, NBD_ENOSPC},
        {{.type = NBD_READ, .flags = 1, .len = 1}, NBD_OK},
        {{.type = NBD_READ, .flags = 2, .len = 1}, NBD_EINVAL},
        {{.type = NBD_FLUSH, .flags = 1}, NBD_OK},
        {{.type = NBD_CACHE, .len = 100}, NBD_OK},
        {{.type = NBD_CACHE, .len = 101}, NBD_EINVAL},
        {{.type = NBD_BLOCK_STATUS, .len = 1}, NBD_EINVAL},
        {{.type = 8, .len = 1}, NBD_EINVAL},
        {{.type = 999}, NBD_EINVAL},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++)
        assert_int_equal(judge(&cases[i].cmd, 100), cases[i].error);
}

/* As proto.md has it: FUA goes with every command; a flag that is not the command's is refused, and
 * so is one that was not offered (REQ_ONE, PAYLOAD_LEN; DF without structured replies). */
static enum nbd_error error_of(uint16_t type, uint32_t flags, bool is_structured)
{
    uint32_t allowed = NBD_FUA;

    if (type == NBD_WRITE_ZEROES)
        allowed |= NBD_NO_HOLE | NBD_FAST_ZERO;
    if (type == NBD_READ && is_structured)
        allowed |= NBD_DF;
    if (type > NBD_WRITE_ZEROES || (flags & ~allowed) != 0)
        return NBD_EINVAL;
    return (flags & NBD_FAST_ZERO) != 0 && (flags & NBD_NO_HOLE) != 0 ? NBD_ENOTSUP : NBD_OK;
}

static void each_flag_is_obeyed_or_refused_by_each_command(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 32 * 65536; i++) {
        const uint16_t type = (uint16_t)(i >> 17), flags = (uint16_t)i;
        const struct nbd_terms terms = {.size = 8192, .is_structured = (i >> 16 & 1) != 0};
        const struct nbd_command cmd = {
            .type = type, .flags = flags, .len = type == NBD_FLUSH || type == NBD_DISC ? 0 : 8192};
        const struct nbd_fault *fault = nbd_command_check(&cmd, &terms);
        assert_int_equal(fault == NULL ? NBD_OK : fault->error,
                         error_of(type, flags, terms.is_structured));
    }
}

static void only_short_reads_fit_into_one_chunk(void **state)
{
    (void)state;
    const struct nbd_terms terms = {.size = 1 << 30, .is_structured = true};
    struct nbd_command cmd = {.type = NBD_READ, .flags = NBD_DF, .len = NBD_WHOLE_MAX};

    assert_null(nbd_command_check(&cmd, &terms));
    cmd.len++;
    assert_int_equal(nbd_command_check(&cmd, &terms)->error, NBD_EOVERFLOW);
    cmd.flags = 0;
    assert_null(nbd_command_check(&cmd, &terms));
}

static void read_only_export_refuses_changes(void **state)
{
    (void)state;
    const struct nbd_terms terms = {.size = 8192, .is_read_only = true};

    for (int type = 0; type <= NBD_WRITE_ZEROES; type++) {
        const struct nbd_command cmd = {.type = (uint16_t)type, .len = 4096};
        const struct nbd_fault *fault = nbd_command_check(&cmd, &terms);
        bool is_change = type == NBD_WRITE || type == NBD_TRIM || type == NBD_WRITE_ZEROES;
        assert_int_equal(fault == NULL ? NBD_OK : fault->error, is_change ? NBD_EPERM : NBD_OK);
    }
}

/* Where no whole block is freed, its bytes are read, changed and written: as fast as a WRITE. */
static void zeros_are_fast_where_a_block_is_freed(void **state)
{
    (void)state;
    static const struct {
        uint64_t offset;
        uint32_t len;
        enum nbd_error error;
    } cases[] = {{0, 4096, NBD_OK},      {0, 4095, NBD_ENOTSUP}, {1, 4096, NBD_ENOTSUP},
                 {1, 8190, NBD_ENOTSUP}, {1, 8191, NBD_OK},      {4095, 4097, NBD_OK},
                 {4096, 4096, NBD_OK},   {100, 0, NBD_OK},       {0, 12288, NBD_OK},
                 {0, 12289, NBD_ENOSPC}, {12288, 1, NBD_ENOSPC}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct nbd_command cmd = {.type = NBD_WRITE_ZEROES,
                                  .flags = NBD_FAST_ZERO,
                                  .offset = cases[i].offset,
                                  .len = cases[i].len};
        assert_int_equal(judge(&cmd, 12288), cases[i].error);
        cmd.flags = 0;
        assert_int_equal(judge(&cmd, 12288),
                         cases[i].error == NBD_ENOTSUP ? NBD_OK : cases[i].error);
    }
}

static void request_and_reply_are_the_specified_bytes(void **state)
{
    (void)state;
    struct nbd_command cmd;
    uint8_t reply[NBD_REPLY_SIZE];
    uint8_t request[NBD_REQUEST_SIZE] = "\x25\x60\x95\x13\0\x01\0\x01"
                                        "cookie!!"
                                        "\0\0\0\0\0\0\x10\0\0\0\x02";

    assert_true(nbd_command_parse(request, &cmd));
    assert_int_equal(cmd.type, NBD_WRITE);
    assert_int_equal(cmd.flags, 1);
    assert_int_equal(cmd.offset, 4096);
    assert_int_equal(cmd.len, 512);
    nbd_reply_put(reply, cmd.cookie, NBD_ENOSPC);
    assert_memory_equal(reply,
                        "\x67\x44\x66\x98\0\0\0\x1c"
                        "cookie!!",
                        sizeof(reply));
    request[0] ^= 1;
    assert_false(nbd_command_parse(request, &cmd));
}

static void chunks_are_the_specified_bytes(void **state)
{
    (void)state;
    static const struct nbd_fault fault = {NBD_EIO, "broken"};
    uint64_t cookie;
    uint8_t p[NBD_HEADER_MAX];

    memcpy(&cookie, "!!eikooc", 8);
    assert_int_equal(nbd_chunk_put_none(p, cookie), 20);
    assert_memory_equal(p, "\x66\x8e\x33\xef\0\x01\0\0cookie!!\0\0\0\0", 20);
    assert_int_equal(nbd_chunk_put_data(p, cookie, 0x1000, 512, false), 28);
    assert_memory_equal(p, "\x66\x8e\x33\xef\0\0\0\1cookie!!\0\0\x02\x08\0\0\0\0\0\0\x10\0", 28);
    assert_int_equal(nbd_chunk_put_hole(p, cookie, 0x1000, 512, true), 32);
    assert_memory_equal(
        p, "\x66\x8e\x33\xef\0\x01\0\2cookie!!\0\0\0\x0c\0\0\0\0\0\0\x10\0\0\0\x02\0", 32);
    assert_int_equal(nbd_chunk_put_error(p, cookie, &fault), 26);
    assert_memory_equal(p, "\x66\x8e\x33\xef\0\x01\x80\1cookie!!\0\0\0\x0c\0\0\0\x05\0\x06", 26);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(request_beyond_the_end_has_the_code_of_its_kind),
        cmocka_unit_test(each_flag_is_obeyed_or_refused_by_each_command),
        cmocka_unit_test(only_short_reads_fit_into_one_chunk),
        cmocka_unit_test(read_only_export_refuses_changes),
        cmocka_unit_test(zeros_are_fast_where_a_block_is_freed),
        cmocka_unit_test(request_and_reply_are_the_specified_bytes),
        cmocka_unit_test(chunks_are_the_specified_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
