/* A key file that was written a moment ago must survive a power failure, because the superblocks that need it do. */

#include <errno.h>
#include <gnutls/crypto.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "host/kek_source.h"

static char dir[] = "kek-XXXXXX", path[32];
static int files_flushed, dirs_flushed, flush_error;

/* Replaces the C library's. */
int fsync(int fd)
{
    struct stat st;

    assert_int_equal(fstat(fd, &st), 0);
    files_flushed += S_ISREG(st.st_mode);
    dirs_flushed += S_ISDIR(st.st_mode);
    errno = flush_error;
    return flush_error != 0 ? -1 : 0;
}

static int find_with_flush_error(int error)
{
    const struct kek_source source = {.dir = dir, .command = ""};
    struct problem p;
    struct kek kek;

    files_flushed = dirs_flushed = 0;
    flush_error = error;
    return kek_source_find_for_wrap(&source, "rack1", &kek, &p);
}

static void a_key_file_and_its_name_are_flushed_before_a_wrap(void **state)
{
    (void)state;
    assert_int_equal(find_with_flush_error(0), 0);
    assert_int_equal(files_flushed, 1);
    assert_int_equal(dirs_flushed, 1);
}

static void a_failed_flush_refuses_the_key_and_an_unsupported_one_does_not(void **state)
{
    (void)state;
    assert_int_equal(find_with_flush_error(EIO), -1);
    assert_int_equal(find_with_flush_error(EINVAL), 0);
}

#define KEY "0123456789abcdef0123456789abcdef"

static const struct kek_source key_dir = {.dir = dir, .command = ""};
static const char utf16[] =
    "\xff\xfe"
    "0\0001\0002\0003\0004\0005\0006\0007\0008\0009\000a\000b\000c\000d\000e\000f\000"
    "0\0001\0002\0003\0004\0005\0006\0007\0008\0009\000a\000b\000c\000d\000e\000f\000";

static void save(const char *bytes, size_t len)
{
    FILE *file = fopen(path, "we");

    assert_true(file != NULL && fwrite(bytes, 1, len, file) == len && fclose(file) == 0);
}

/* Does the key file open a disk that was wrapped with the SHA-256 of these bytes? */
static bool opens(const char *bytes, size_t len)
{
    struct kek kek = {.name = "rack1"};
    struct disk_key key = {{7}};
    struct key_slots slots;
    struct problem p;

    assert_int_equal(gnutls_hash_fast(GNUTLS_DIG_SHA256, bytes, len, kek.bytes), 0);
    key_slots_wrap(&slots, &key, &kek, (uint8_t[KEY_SALT_SIZE]){1});
    return kek_source_unlock(&key_dir, "disk", &slots, &key, &p) == 0;
}

static void a_key_that_an_editor_has_saved_again_opens_its_disk(void **state)
{
    static const char padded[] = "\xef\xbb\xbf 0123456789abcdef\r\n\xc2\xa0"
                                 "0123456789abcdef\xe2\x80\x8b\f";

    (void)state;
    save(padded, sizeof(padded) - 1);
    assert_true(opens(KEY, strlen(KEY)));
    save(utf16, sizeof(utf16) - 1);
    assert_true(opens(KEY, strlen(KEY)));
    assert_false(opens(KEY "0", strlen(KEY) + 1));
}

static void binary_keys_and_those_that_release_0_4_took_as_utf16_keep_their_meaning(void **state)
{
    static const char binary[] = "\x01\000\x80" KEY;
    uint8_t digest[KEK_SIZE];
    struct problem p;
    struct kek kek;

    (void)state;
    save(utf16, sizeof(utf16) - 1);
    assert_true(opens(utf16, sizeof(utf16) - 1));
    save(binary, sizeof(binary) - 1);
    assert_int_equal(gnutls_hash_fast(GNUTLS_DIG_SHA256, binary, sizeof(binary) - 1, digest), 0);
    assert_int_equal(kek_source_find_for_wrap(&key_dir, "rack1", &kek, &p), 0);
    assert_memory_equal(kek.bytes, digest, KEK_SIZE);
}

static int write_key(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof(path), "%s/rack1", dir);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    fputs("0123456789abcdef0123456789abcdef\n", file);
    return fclose(file);
}

static int remove_key(void **state)
{
    (void)state;
    return unlink(path) < 0 ? -1 : rmdir(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_file_and_its_name_are_flushed_before_a_wrap),
        cmocka_unit_test(a_failed_flush_refuses_the_key_and_an_unsupported_one_does_not),
        cmocka_unit_test(a_key_that_an_editor_has_saved_again_opens_its_disk),
        cmocka_unit_test(binary_keys_and_those_that_release_0_4_took_as_utf16_keep_their_meaning),
    };

    return cmocka_run_group_tests(tests, write_key, remove_key);
}
