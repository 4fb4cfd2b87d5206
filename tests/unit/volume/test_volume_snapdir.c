/* Which snapshots `.snapshot` shows. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
/* cmocka wants setjmp.h, stdarg.h, stddef.h and stdint.h first */
#include <cmocka.h>

#include "meta/level.h"
#include "volume/snapdir.h"

enum { IMAGE = 1, AFTER_DOTS = 2 };

/* The caller frees r->reply. */
static struct fs_reply ask_folder(struct fs_request request, struct db_request *r)
{
    static struct map_snapshot snapshots[] = {{.id = 3, .image = IMAGE, .name = "pool-convert.1"},
                                              {.id = 4, .image = IMAGE + 1, .name = "foreign"},
                                              {.id = 5, .image = IMAGE, .name = "monday"}};
    static const struct map map = {
        .level = META_LEVEL_LAST, .snapshots = snapshots, .snapshots_count = 3};
    static uint8_t bytes[FS_REQUEST_MAX];
    const struct map_snapshot *found = NULL;
    struct snapdir_call call = {.fix = SNAPDIR_FIX_NONE};
    struct fs_reply reply;

    request.file = VOLUME_FILES_MAX + 1;
    *r = (struct db_request){.request = {bytes, fs_request_encode(&request, bytes, sizeof(bytes))}};
    assert_int_equal(snapdir_begin(&call, &map, IMAGE, r, &found), SNAPDIR_ANSWERED);
    assert_int_equal(fs_reply_decode((struct slice){r->reply, r->reply_len}, &reply), 0);
    return reply;
}

static void snapshots_of_conversions_and_other_volumes_are_hidden(void **state)
{
    const struct fs_request list = {.op = FS_READDIR, .cookie = AFTER_DOTS, .count = 4096};
    const struct fs_request lookup = {.op = FS_LOOKUP, .name = {"pool-convert.1", 14}};
    struct db_request r;
    struct fs_entry entry;
    size_t at = 0;

    (void)state;
    const struct slice entries = ask_folder(list, &r).entries;
    assert_true(fs_entry_next(entries, &at, &entry));
    assert_memory_equal(entry.name.base, "monday", 6);
    assert_false(fs_entry_next(entries, &at, &entry));
    free(r.reply);
    assert_int_equal(ask_folder(lookup, &r).status, -ENOENT);
    free(r.reply);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(snapshots_of_conversions_and_other_volumes_are_hidden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
