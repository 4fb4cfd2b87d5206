/*
 * The bytes of every released kind of command, as the encoder of 0.5 wrote them. They are in logs,
 * and the previous release sends them, so never change a row.
 */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "meta/command_codec.h"
#include "meta/command_type.h"
#include "meta/pack.h"

struct recording {
    struct meta_command command;
    uint32_t level;
    const char *bytes;
    size_t len;
};

#define REQUEST "0123456789abcdef"
#define ENCODED(kind, version, count, args)                                                 \
    "\203\244kind" kind "\247version" version "\244args" count "\247request\304\20" REQUEST \
    "\244time\1" args
#define BYTES(...) ENCODED(__VA_ARGS__), sizeof(ENCODED(__VA_ARGS__)) - 1

#define WIDE (UINT64_C(1) << 32)

static const struct meta_osd_state osds[] = {{1, 2, true}, {3, 4, false}};
static const struct meta_pg_target targets[] = {{WIDE + 1, 2, {3, 4}}, {5, 0, {0}}};
static const struct meta_pg_change changes[] = {
    {META_PG_GROW, WIDE + 1, 2, 3, 4, 2, 1, {5, 6}, {7}, 1, {8}, 9, WIDE + 10},
    {.kind = META_PG_BEHIND},
};

/* The kinds of levels 1 to 3, whose members need not be named like their keys. The first row of each sets all members. */
static const struct recording with_members[] = {
    {{.kind = META_CLUSTER_INIT,
      .cluster_init = {.uuid = "AAAAAAAAAAAAAAAA", .default_replicas = 2}},
     1,
     BYTES("\1", "\1", "\204", "\247cluster\304\20AAAAAAAAAAAAAAAA\250replicas\2")},
    {{.kind = META_NODE_ADD,
      .node_add = {.join_id = "AAAAAAAAAAAAAAAA",
                   .name = "b",
                   .location = "c",
                   .addr = {.ip = "DDDDDDDDDDDDDDDD", .port = 4},
                   .token_name = "e",
                   .token_kept_ms = WIDE + 6}},
     2,
     BYTES("\2", "\2", "\210",
           "\247join_id\304\20AAAAAAAAAAAAAAAA\244name\241b\250location\241c"
           "\244addr\222\304\20DDDDDDDDDDDDDDDD\4\245value\241e\245until\317\0\0\0\1\0\0\0\6")},
    {{.kind = META_NODE_ADD,
      .node_add = {.join_id = "AAAAAAAAAAAAAAAA",
                   .name = "b",
                   .location = "c",
                   .addr = {.ip = "DDDDDDDDDDDDDDDD", .port = 4},
                   .token_name = "e"}},
     1,
     BYTES("\2", "\1", "\206",
           "\247join_id\304\20AAAAAAAAAAAAAAAA\244name\241b\250location\241c"
           "\244addr\222\304\20DDDDDDDDDDDDDDDD\4")},
    {{.kind = META_NODE_SET,
      .node_set = {.join_id = "AAAAAAAAAAAAAAAA",
                   .location = "b",
                   .addr = {.ip = "CCCCCCCCCCCCCCCC", .port = 3},
                   .node = 4,
                   .incarnation = 5,
                   .life = WIDE + 6}},
     2,
     BYTES("\3", "\2", "\210",
           "\247join_id\304\20AAAAAAAAAAAAAAAA\250location\241b\244addr\222\304\20CCCCCCCCCCCCCCCC"
           "\3\244node\4\253incarnation\5\244life\317\0\0\0\1\0\0\0\6")},
    {{.kind = META_NODE_SET,
      .node_set = {.join_id = "AAAAAAAAAAAAAAAA",
                   .location = "b",
                   .addr = {.ip = "CCCCCCCCCCCCCCCC", .port = 3},
                   .node = 4,
                   .incarnation = 5}},
     1,
     BYTES("\3", "\1", "\207",
           "\247join_id\304\20AAAAAAAAAAAAAAAA\250location\241b\244addr\222\304\20CCCCCCCCCCCCCCCC"
           "\3\244node\4\253incarnation\5")},
    {{.kind = META_OSD_ADD,
      .osd_add = {.store_uuid = "AAAAAAAAAAAAAAAA", .node = 2, .size = WIDE + 3}},
     1,
     BYTES("\4", "\1", "\205",
           "\244uuid\304\20AAAAAAAAAAAAAAAA\244node\2\244size\317\0\0\0\1\0\0\0\3")},
    {{.kind = META_OSD_UP,
      .osd_up = {.node = 1,
                 .osd = 2,
                 .incarnation = 3,
                 .size = WIDE + 4,
                 .life = WIDE + 5,
                 .class = "f"}},
     2,
     BYTES("\5", "\2", "\210",
           "\244node\1\243osd\2\253incarnation\3\244size\317\0\0\0\1\0\0\0\4"
           "\244life\317\0\0\0\1\0\0\0\5\245class\241f")},
    {{.kind = META_OSD_UP,
      .osd_up = {.node = 1, .osd = 2, .incarnation = 3, .size = WIDE + 4, .life = WIDE + 5}},
     1,
     BYTES("\5", "\1", "\207",
           "\244node\1\243osd\2\253incarnation\3\244size\317\0\0\0\1\0\0\0\4"
           "\244life\317\0\0\0\1\0\0\0\5")},
    {{.kind = META_OSD_DOWN, .osd_down = {.osds = osds, .osds_count = 2}},
     1,
     BYTES("\6", "\1", "\203", "\244osds\222\223\1\2\303\223\3\4\302")},
    {{.kind = META_OSD_FAILED, .osd_failed = {.osd = 1, .incarnation = 2}},
     1,
     BYTES("\7", "\1", "\204", "\243osd\1\253incarnation\2")},
    {{.kind = META_POOL_CREATE,
      .pool_create = {.name = "a",
                      .replicas = 2,
                      .min_size = 3,
                      .pg_count = 4,
                      .object_size = 5,
                      .domain = 6,
                      .class = "g",
                      .tags = "h",
                      .quota = WIDE + 9,
                      .data_shards = 10}},
     2,
     BYTES("\10", "\2", "\214",
           "\244name\241a\250replicas\2\250min_size\3\250pg_count\4\253object_size\5"
           "\246domain\6\245class\241g\244tags\241h\245quota\317\0\0\0\1\0\0\0\11"
           "\253data_shards\12")},
    {{.kind = META_POOL_CREATE,
      .pool_create = {.name = "a", .replicas = 2, .min_size = 3, .pg_count = 4, .object_size = 5}},
     1,
     BYTES("\10", "\1", "\207",
           "\244name\241a\250replicas\2\250min_size\3\250pg_count\4\253object_size\5")},
    {{.kind = META_PG_CHANGE, .pg_changes = {.changes = changes, .changes_count = 2}},
     1,
     BYTES("\11", "\1", "\203",
           "\247changes\222\232\3\317\0\0\0\1\0\0\0\1\2\3\4\222\5\6\221\7\11\317\0\0\0\1\0\0\0"
           "\12\221\10\231\11\0\0\0\0\220\220\0\0")},
    {{.kind = META_PG_TARGET, .pg_targets = {.targets = targets, .targets_count = 2}},
     1,
     BYTES("\12", "\1", "\203", "\247targets\222\222\317\0\0\0\1\0\0\0\1\222\3\4\222\5\220")},
    {{.kind = META_IMAGE_CREATE,
      .image_create = {.name = "a", .pool = 2, .size = WIDE + 3, .many_writers = true, .flags = 5}},
     2,
     BYTES("\13", "\2", "\207",
           "\244name\241a\244pool\2\244size\317\0\0\0\1\0\0\0\3\254many_writers\303"
           "\243set\5")},
    {{.kind = META_IMAGE_CREATE, .image_create = {.name = "a", .pool = 2, .size = WIDE + 3}},
     1,
     BYTES("\13", "\1", "\205", "\244name\241a\244pool\2\244size\317\0\0\0\1\0\0\0\3")},
    {{.kind = META_IMAGE_DELETE, .image_delete = {.name = "a", .image = WIDE + 2}},
     2,
     BYTES("\14", "\2", "\204", "\244name\241a\245image\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_IMAGE_DELETE, .image_delete = {.name = "a"}},
     1,
     BYTES("\14", "\1", "\203", "\244name\241a")},
    {{.kind = META_CLIENT_ADD, .client_add = {.join_id = "AAAAAAAAAAAAAAAA", .node = 2}},
     1,
     BYTES("\15", "\1", "\204", "\247join_id\304\20AAAAAAAAAAAAAAAA\244node\2")},
    {{.kind = META_CLIENT_REMOVE, .client_remove = {.client = WIDE + 1}},
     1,
     BYTES("\16", "\1", "\203", "\246client\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_STATE_HASH, .state_hash = {.index = WIDE + 1, .hash = WIDE + 2}},
     1,
     BYTES("\17", "\1", "\204", "\250revision\317\0\0\0\1\0\0\0\1\244hash\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_LOOK}, 1, BYTES("\20", "\1", "\202", "")},
    {{.kind = META_IMAGE_FENCE, .image_fence = {.image = WIDE + 1, .epoch = 2}},
     1,
     BYTES("\21", "\1", "\204", "\245image\317\0\0\0\1\0\0\0\1\253image_epoch\2")},
    {{.kind = META_VOLUME_CREATE,
      .volume_create =
          {.name = "a", .pool = 2, .kind = 3, .bytes_max = WIDE + 4, .files_max = WIDE + 5}},
     3,
     BYTES("\22", "\2", "\207",
           "\244name\241a\244pool\2\253volume_kind\3\245quota\317\0\0\0\1\0\0\0\4"
           "\245files\317\0\0\0\1\0\0\0\5")},
    {{.kind = META_VOLUME_CREATE, .volume_create = {.name = "a", .pool = 2, .kind = 3}},
     1,
     BYTES("\22", "\1", "\205", "\244name\241a\244pool\2\253volume_kind\3")},
    {{.kind = META_VOLUME_DELETE, .volume_delete = {.name = "a"}},
     1,
     BYTES("\23", "\1", "\203", "\244name\241a")},
    {{.kind = META_VOLUME_OWN, .volume_own = {.node = 1, .volume = 2, .was_owner = 3}},
     1,
     BYTES("\24", "\1", "\205", "\244node\1\246volume\2\245owner\3")},
    {{.kind = META_EXPORT_SET,
      .export_set = {.volume = "a",
                     .squash = 2,
                     .read_only = true,
                     .any_port = true,
                     .network = {.ip = "EEEEEEEEEEEEEEEE", .bits = 5},
                     .flags = 6,
                     .anon_uid = 7,
                     .anon_gid = 8}},
     3,
     BYTES("\25", "\2", "\212",
           "\244name\241a\246squash\2\251read_only\303\250any_"
           "port\303\247network\222\304\20EEEEEEEEEEEEEEEE"
           "\5\243set\6\243uid\7\243gid\10")},
    {{.kind = META_EXPORT_SET,
      .export_set = {.volume = "a",
                     .squash = 2,
                     .read_only = true,
                     .network = {.ip = "EEEEEEEEEEEEEEEE", .bits = 5},
                     .anon_uid = 7,
                     .anon_gid = 8}},
     1,
     BYTES("\25", "\1", "\207",
           "\244name\241a\246squash\2\251read_only\303\250any_"
           "port\302\247network\222\304\20EEEEEEEEEEEEEEEE"
           "\5")},
    {{.kind = META_EXPORT_REMOVE,
      .export_remove = {.volume = "a", .network = {.ip = "BBBBBBBBBBBBBBBB", .bits = 2}}},
     1,
     BYTES("\26", "\1", "\204", "\244name\241a\247network\222\304\20BBBBBBBBBBBBBBBB\2")},
    {{.kind = META_S3_KEY_CREATE, .s3_key_create = {.user = "a", .access_key = "b", .secret = "c"}},
     1,
     BYTES("\27", "\1", "\205", "\244name\241a\246access\241b\246secret\241c")},
    {{.kind = META_S3_KEY_DELETE, .s3_key_delete = {.access_key = "a"}},
     1,
     BYTES("\30", "\1", "\203", "\246access\241a")},
    {{.kind = META_IMAGE_PEN,
      .image_pen =
          {.image = WIDE + 1, .client = WIDE + 2, .epoch = 3, .path = WIDE + 4, .attachment = 5}},
     3,
     BYTES("\31", "\2", "\207",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\253image_epoch\3"
           "\244life\317\0\0\0\1\0\0\0\4\245owner\5")},
    {{.kind = META_IMAGE_PEN, .image_pen = {.image = WIDE + 1, .client = WIDE + 2, .epoch = 3}},
     2,
     BYTES("\31", "\1", "\205",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\253image_epoch\3")},
    {{.kind = META_IMAGE_PEN,
      .image_pen = {.image = WIDE + 1, .client = WIDE + 2, .epoch = 3, .path = WIDE + 4}},
     2,
     BYTES("\31", "\2", "\207",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\253image_epoch\3"
           "\244life\317\0\0\0\1\0\0\0\4\245owner\0")},
    {{.kind = META_IMAGE_SET,
      .image_set = {.name = "a",
                    .description = "b",
                    .labels = "c",
                    .set = 4,
                    .clear = 5,
                    .iops = 6,
                    .bytes_per_second = WIDE + 7,
                    .burst_s = 8,
                    .snapshot_every_s = 9,
                    .snapshots_kept = 10}},
     2,
     BYTES("\32", "\1", "\214",
           "\244name\241a\245value\241b\244tags\241c\243set\4\245clear\5\244iops\6"
           "\244rate\317\0\0\0\1\0\0\0\7\245burst\10\245every\11\244keep\12")},
    {{.kind = META_LEVEL_RAISE, .level_raise = {.level = 1}},
     2,
     BYTES("\33", "\1", "\203", "\245level\1")},
    {{.kind = META_OSD_SET, .osd_set = {.osd = 1, .held_back = 2, .class = "c", .tags = "d"}},
     2,
     BYTES("\34", "\1", "\206", "\243osd\1\251held_back\2\245class\241c\244tags\241d")},
    {{.kind = META_OSD_GIVE_UP, .osd_give_up = {.osds = osds, .osds_count = 2}},
     2,
     BYTES("\35", "\1", "\203", "\244osds\222\223\1\2\303\223\3\4\302")},
    {{.kind = META_OSD_REMOVE, .osd_remove = {.osd = 1, .is_lost = true, .may_lose_data = true}},
     2,
     BYTES("\36", "\1", "\205", "\243osd\1\244lost\303\250may_lose\303")},
    {{.kind = META_OSD_REMOVE, .osd_remove = {.osd = 1, .is_lost = true}},
     2,
     BYTES("\36", "\1", "\205", "\243osd\1\244lost\303\250may_lose\302")},
    {{.kind = META_NODE_DRAIN, .node_drain = {.node = 1, .is_leaving = true}},
     2,
     BYTES("\37", "\1", "\204", "\244node\1\247leaving\303")},
    {{.kind = META_NODE_RENAME, .node_rename = {.name = "a", .node = 2}},
     2,
     BYTES("\40", "\1", "\204", "\244name\241a\244node\2")},
    {{.kind = META_NODE_REMOVE, .node_remove = {.node = 1, .nodes_left = 2}},
     2,
     BYTES("\41", "\1", "\204", "\244node\1\244keep\2")},
    {{.kind = META_POOL_SET,
      .pool_set = {.pool = 1,
                   .replicas = 2,
                   .min_size = 3,
                   .pg_count = 4,
                   .domain = 5,
                   .class = "f",
                   .tags = "g",
                   .quota = WIDE + 8}},
     2,
     BYTES("\42", "\1", "\212",
           "\244pool\1\250replicas\2\250min_size\3\250pg_count\4\246domain\5"
           "\245class\241f\244tags\241g\245quota\317\0\0\0\1\0\0\0\10")},
    {{.kind = META_POOL_SETTLE, .pool_settle = {.pool = 1}},
     2,
     BYTES("\43", "\1", "\203", "\244pool\1")},
    {{.kind = META_POOL_DELETE, .pool_delete = {.name = "a"}},
     2,
     BYTES("\44", "\1", "\203", "\244name\241a")},
    {{.kind = META_REQUEST_NOTE, .request_note = {.hash = WIDE + 1}},
     2,
     BYTES("\45", "\1", "\203", "\244hash\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_SETTING_SET,
      .setting_set = {.name = "a", .value = "b", .until_ms = WIDE + 3, .is_new = true, .was = "e"}},
     2,
     BYTES("\46", "\1", "\207",
           "\244name\241a\245value\241b\245until\317\0\0\0\1\0\0\0\3\246is_new\303"
           "\243was\241e")},
    {{.kind = META_EVENT_ADD,
      .event_add = {.name = "a", .text = "b", .by = "c", .is_ongoing = true}},
     2,
     BYTES("\47", "\1", "\206", "\244name\241a\245value\241b\242by\241c\245lasts\303")},
    {{.kind = META_EVENT_END, .event_end = {.name = "a"}},
     2,
     BYTES("\50", "\1", "\203", "\244name\241a")},
    {{.kind = META_S3_KEY_SEAL, .s3_key_seal = {.access_key = "a", .sealed = "b"}},
     2,
     BYTES("\51", "\1", "\204", "\246access\241a\246secret\241b")},
    {{.kind = META_POOL_SPLIT, .pool_split = {.pool = 1, .pg_count = 2}},
     2,
     BYTES("\52", "\1", "\204", "\244pool\1\250pg_count\2")},
    {{.kind = META_SNAPSHOT_BEGIN, .snapshot_begin = {.name = "a", .images = "b"}},
     2,
     BYTES("\53", "\1", "\204", "\244name\241a\245value\241b")},
    {{.kind = META_SNAPSHOT_END,
      .snapshot_end = {.name = "a", .attempt = WIDE + 2, .cancel = true, .taken_by = "d"}},
     2,
     BYTES("\54", "\1", "\206",
           "\244name\241a\245image\317\0\0\0\1\0\0\0\2\244lost\303\242by\241d")},
    {{.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = WIDE + 1, .image_name = "b"}},
     2,
     BYTES("\55", "\2", "\204", "\245image\317\0\0\0\1\0\0\0\1\243was\241b")},
    {{.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = WIDE + 1}},
     2,
     BYTES("\55", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_IMAGE_CLONE, .image_clone = {.name = "a", .snapshot = WIDE + 2}},
     2,
     BYTES("\56", "\1", "\204", "\244name\241a\245image\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_IMAGE_ROLLBACK, .image_rollback = {.snapshot = WIDE + 1, .image_name = "b"}},
     2,
     BYTES("\57", "\2", "\204", "\245image\317\0\0\0\1\0\0\0\1\243was\241b")},
    {{.kind = META_IMAGE_ROLLBACK, .image_rollback = {.snapshot = WIDE + 1}},
     2,
     BYTES("\57", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_LAYER_FOLDED, .layer_folded = {.layer = WIDE + 1}},
     2,
     BYTES("\60", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_IMAGE_CHANGE,
      .image_change = {.new_name = "a",
                       .size = WIDE + 2,
                       .image = WIDE + 3,
                       .may_shrink = true,
                       .old_name = "e"}},
     2,
     BYTES("\61", "\2", "\207",
           "\244name\241a\244size\317\0\0\0\1\0\0\0\2\245image\317\0\0\0\1\0\0\0\3"
           "\244lost\303\243was\241e")},
    {{.kind = META_IMAGE_CHANGE,
      .image_change = {.new_name = "a", .size = WIDE + 2, .image = WIDE + 3, .may_shrink = true}},
     2,
     BYTES("\61", "\1", "\206",
           "\244name\241a\244size\317\0\0\0\1\0\0\0\2\245image\317\0\0\0\1\0\0\0\3"
           "\244lost\303")},
    {{.kind = META_IMAGE_TRASH, .image_trash = {.name = "a", .image = WIDE + 2}},
     2,
     BYTES("\62", "\1", "\204", "\244name\241a\245image\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_IMAGE_RESTORE, .image_restore = {.new_name = "a", .image = WIDE + 2}},
     2,
     BYTES("\63", "\1", "\204", "\244name\241a\245image\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_IMAGE_PURGE, .image_purge = {.image = WIDE + 1}},
     2,
     BYTES("\64", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_IMAGE_LOCK,
      .image_lock = {.image = WIDE + 1, .client = WIDE + 2, .claim = WIDE + 3, .holder = "d"}},
     2,
     BYTES("\65", "\1", "\206",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\244life\317\0\0\0\1\0"
           "\0\0\3\245value\241d")},
    {{.kind = META_IMAGE_UNLOCK,
      .image_unlock = {.image = WIDE + 1, .client = WIDE + 2, .claim = WIDE + 3}},
     2,
     BYTES("\66", "\1", "\205",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\244life\317\0\0\0\1\0"
           "\0\0\3")},
    {{.kind = META_IMAGE_CUT, .image_cut = {.image = WIDE + 1, .epoch = 2}},
     2,
     BYTES("\67", "\1", "\204", "\245image\317\0\0\0\1\0\0\0\1\253image_epoch\2")},
    {{.kind = META_IMAGE_FLATTEN, .image_flatten = {.image = WIDE + 1, .cancel = true}},
     2,
     BYTES("\70", "\1", "\204", "\245image\317\0\0\0\1\0\0\0\1\244lost\303")},
    {{.kind = META_LAYER_FLATTENED, .layer_flattened = {.layer = WIDE + 1}},
     2,
     BYTES("\71", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_CONVERT_BEGIN,
      .convert_begin = {.pool = 1,
                        .replicas = 2,
                        .min_size = 3,
                        .pg_count = 4,
                        .object_size = 5,
                        .data_shards = 6}},
     2,
     BYTES("\72", "\1", "\210",
           "\244pool\1\250replicas\2\250min_size\3\250pg_count\4\253object_size\5"
           "\253data_shards\6")},
    {{.kind = META_CONVERT_AIM, .convert_aim = {.image = WIDE + 1}},
     2,
     BYTES("\73", "\1", "\203", "\245image\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_CONVERT_COPIED,
      .convert_copied =
          {.done = WIDE + 1, .image = WIDE + 2, .ticket = WIDE + 3, .is_partial = true}},
     2,
     BYTES("\74", "\1", "\206",
           "\244size\317\0\0\0\1\0\0\0\1\245image\317\0\0\0\1\0\0\0\2\244life\317\0\0\0\1\0\0"
           "\0\3\245lasts\303")},
    {{.kind = META_CONVERT_FREEZE, .convert_freeze = {.image = WIDE + 1, .epoch = 2, .thaw = true}},
     2,
     BYTES("\75", "\1", "\205", "\245image\317\0\0\0\1\0\0\0\1\253image_epoch\2\244lost\303")},
    {{.kind = META_CONVERT_SWITCH,
      .convert_switch = {.size = WIDE + 1, .image = WIDE + 2, .epoch = 3, .ticket = WIDE + 4}},
     2,
     BYTES("\76", "\1", "\206",
           "\244size\317\0\0\0\1\0\0\0\1\245image\317\0\0\0\1\0\0\0\2\253image_epoch\3"
           "\244life\317\0\0\0\1\0\0\0\4")},
    {{.kind = META_CONVERT_END, .convert_end = {.pool = 1, .cancel = true}},
     2,
     BYTES("\77", "\1", "\204", "\244pool\1\244lost\303")},
    {{.kind = META_NUMBERS_SKIP}, 2, BYTES("\100", "\1", "\202", "")},
    {{.kind = META_IMAGE_ATTACH,
      .image_attach = {.name = "a",
                       .host_addr = {.ip = "BBBBBBBBBBBBBBBB", .port = 2},
                       .host_node = 3,
                       .snapshot = WIDE + 4,
                       .read_only = true,
                       .networks = "f",
                       .nqn = "g",
                       .others = 8}},
     3,
     BYTES("\101", "\1", "\212",
           "\244name\241a\244addr\222\304\20BBBBBBBBBBBBBBBB\2\244node\3\245image\317\0\0\0\1"
           "\0\0\0\4\251read_only\303\246access\241f\242by\241g\243set\10")},
    {{.kind = META_IMAGE_DETACH,
      .image_detach = {.name = "a",
                       .host_addr = {.ip = "BBBBBBBBBBBBBBBB", .port = 2},
                       .host_node = 3,
                       .snapshot = WIDE + 4,
                       .nqn = "e",
                       .others = 6}},
     3,
     BYTES("\102", "\1", "\210",
           "\244name\241a\244addr\222\304\20BBBBBBBBBBBBBBBB\2\244node\3\245image\317\0\0\0\1"
           "\0\0\0\4\242by\241e\243set\6")},
    {{.kind = META_IMAGE_CLOSE, .image_close = {.name = "a", .reopen = true}},
     3,
     BYTES("\103", "\1", "\204", "\244name\241a\244lost\303")},
    {{.kind = META_IMAGE_PROVISION,
      .image_provision = {.name = "a",
                          .pool = 2,
                          .size = WIDE + 3,
                          .source = WIDE + 4,
                          .attempt = WIDE + 5,
                          .volume_kind = 6,
                          .rules = "g",
                          .description = "h",
                          .labels = "i",
                          .bytes_max = WIDE + 10,
                          .flags = 11,
                          .files_max = WIDE + 12}},
     3,
     BYTES("\104", "\1", "\216",
           "\244name\241a\244pool\2\244size\317\0\0\0\1\0\0\0\3\245image\317\0\0\0\1\0\0\0\4"
           "\244life\317\0\0\0\1\0\0\0\5\253volume_kind\6\246access\241g\245value"
           "\241h\244tags\241i\245quota\317\0\0\0\1\0\0\0\12\243set\13\245files\317\0\0\0\1\0"
           "\0\0\14")},
    {{.kind = META_IMAGE_RETIRE,
      .image_retire = {.name = "a", .image = WIDE + 2, .unused_epoch = 3, .flags = 4}},
     3,
     BYTES("\105", "\1", "\206",
           "\244name\241a\245image\317\0\0\0\1\0\0\0\2\253image_epoch\3\243set\4")},
    {{.kind = META_VOLUME_CHANGE,
      .volume_change =
          {.name = "a", .new_name = "b", .bytes_max = WIDE + 3, .files_max = WIDE + 4}},
     3,
     BYTES("\106", "\1", "\206",
           "\244name\241a\245value\241b\245quota\317\0\0\0\1\0\0\0\3\245files\317\0\0\0\1\0\0"
           "\0\4")},
    {{.kind = META_S3_KEY_LIMITED,
      .s3_key_limited =
          {.user = "a", .read_only = true, .access_key = "c", .secret = "d", .scope = "e"}},
     3,
     BYTES("\107", "\1", "\207",
           "\244name\241a\251read_only\303\246access\241c\246secret\241d\245value"
           "\241e")},
    {{.kind = META_NODE_PORTAL,
      .node_portal = {.addr = {.ip = "AAAAAAAAAAAAAAAA", .port = 1}, .node = 2, .incarnation = 3}},
     3,
     BYTES("\110", "\1", "\205",
           "\244addr\222\304\20AAAAAAAAAAAAAAAA\1\244node\2\253incarnation\3")},
    {{.kind = META_IMAGE_PATH,
      .image_path = {.image = WIDE + 1,
                     .client = WIDE + 2,
                     .was_path = WIDE + 3,
                     .path = WIDE + 4,
                     .attachment = 5}},
     3,
     BYTES("\111", "\1", "\207",
           "\245image\317\0\0\0\1\0\0\0\1\246client\317\0\0\0\1\0\0\0\2\244hash\317\0\0\0\1\0"
           "\0\0\3\244life\317\0\0\0\1\0\0\0\4\245owner\5")},
    {{.kind = META_PATHS_VACATE, .paths_vacate = {.client = WIDE + 1}},
     3,
     BYTES("\112", "\1", "\203", "\246client\317\0\0\0\1\0\0\0\1")},
};

/* The kinds of levels 4 and 5. */
static const struct recording without_members[] = {
    {{.kind = META_IMAGE_UPDATE},
     4,
     BYTES("\113", "\1", "\206",
           "\244name\241a\243set\2\245clear\3\252properties\221\223\244iops\317\0\0\0\1\0\0\0"
           "\2\241c")},
    {{.kind = META_EXPORT_HOLD},
     4,
     BYTES("\114", "\1", "\206",
           "\246volume\241a\242ip\304\20BBBBBBBBBBBBBBBB\244bits\3\247holders"
           "\241d")},
    {{.kind = META_SESSION_SET},
     4,
     BYTES("\115", "\1", "\215",
           "\246client\317\0\0\0\1\0\0\0\1\246serial\317\0\0\0\1\0\0\0\2\245image\317\0\0\0\1"
           "\0\0\0\3\250snapshot\4\252attachment\5\244node\6\251host_node\7"
           "\247host_ip\304\20HHHHHHHHHHHHHHHH\243via\11\244mode\12\250is_dirty\302")},
    {{.kind = META_SESSION_END},
     4,
     BYTES("\116", "\1", "\206",
           "\246client\317\0\0\0\1\0\0\0\1\246serial\317\0\0\0\1\0\0\0\2\245image\317\0\0\0\1"
           "\0\0\0\3\245claim\317\0\0\0\1\0\0\0\4")},
    {{.kind = META_CLIENT_RENEW}, 4, BYTES("\117", "\1", "\203", "\246client\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_CLIENT_EXPIRE},
     4,
     BYTES("\120", "\1", "\203", "\246client\317\0\0\0\1\0\0\0\1")},
    {{.kind = META_BACKUP_TARGET_ADD},
     4,
     BYTES("\121", "\1", "\206", "\244name\241a\250location\241b\246sealed\241c\244spec\241d")},
    {{.kind = META_BACKUP_TARGET_SET},
     4,
     BYTES("\122", "\1", "\206",
           "\244name\241a\250location\241b\246sealed\241c\252was_sealed\241d")},
    {{.kind = META_BACKUP_TARGET_REMOVE},
     4,
     BYTES("\123", "\1", "\204", "\244name\241a\260discards_standby\303")},
    {{.kind = META_BACKUP_JOB_ADD},
     4,
     BYTES("\124", "\1", "\207",
           "\246target\241a\244kind\2\244spec\241c\247every_s\4\246late_s\5")},
    {{.kind = META_BACKUP_JOB_REMOVE}, 4, BYTES("\125", "\1", "\203", "\243job\1")},
    {{.kind = META_BACKUP_BEGIN}, 4, BYTES("\126", "\1", "\203", "\243job\1")},
    {{.kind = META_BACKUP_PROGRESS},
     4,
     BYTES("\127", "\1", "\207",
           "\243job\1\244turn\2\247percent\3\243aim\4\245bytes\317\0\0\0\1\0\0\0\5")},
    {{.kind = META_BACKUP_END},
     4,
     BYTES("\130", "\1", "\214",
           "\243job\1\244turn\2\247problem\3\244code\241d\247message\241e\246action"
           "\241f\245stats\241g\245point\10\247retries\302\257is_as_scheduled\303")},
    {{.kind = META_BACKUP_NUMBER},
     4,
     BYTES("\131", "\1", "\205", "\243job\1\244turn\2\245above\3")},
    {{.kind = META_BACKUP_LIST},
     4,
     BYTES("\132", "\1", "\210",
           "\243job\1\244turn\2\246points\221\225\1\2\317\0\0\0\1\0\0\0\3\303\302"
           "\254stored_bytes\317\0\0\0\1\0\0\0\4\252is_foreign\302\253is_verified\303")},
    {{.kind = META_BACKUP_FREEZE},
     4,
     BYTES("\133", "\1", "\206", "\243job\1\244turn\2\245image\317\0\0\0\1\0\0\0\3\245thaws\303")},
    {{.kind = META_BACKUP_AIM},
     4,
     BYTES("\134", "\1", "\211",
           "\243job\1\244turn\2\243key\241c\245point\4\244pool\5\251is_volume\303"
           "\244size\317\0\0\0\1\0\0\0\7")},
    {{.kind = META_BACKUP_COPIED},
     4,
     BYTES("\135", "\1", "\207",
           "\243job\1\244turn\2\243key\241c\244done\317\0\0\0\1\0\0\0\4\244size\317\0\0\0\1\0"
           "\0\0\5")},
    {{.kind = META_BACKUP_DROP},
     4,
     BYTES("\136", "\1", "\205", "\243job\1\244turn\2\243key\244iops")},
    {{.kind = META_BACKUP_ADOPT},
     4,
     BYTES("\137", "\1", "\205", "\243job\1\244turn\2\246images\221\222\241a\317\0\0\0\1\0\0\0\2")},
    {{.kind = META_BACKUP_SETTLE},
     4,
     BYTES("\140", "\1", "\206", "\243job\1\244turn\2\245point\3\250point_ms\317\0\0\0\1\0\0\0\4")},
    {{.kind = META_BACKUP_PUBLISH},
     4,
     BYTES("\141", "\1", "\213",
           "\243job\1\244turn\2\253volume_kind\3\245parts\221\227\241a\241b\3\4\5\317\0\0\0\1"
           "\0\0\0\6\317\0\0\0\1\0\0\0\7\245flags\5\255has_4k_blocks\303\252properties\221\223"
           "\244iops\317\0\0\0\1\0\0\0\2\241c\252master_key\241h\261retained_until_ms\317\0\0"
           "\0\1\0\0\0\11")},
    {{.kind = META_HOST_JOIN},
     4,
     BYTES("\142", "\1", "\215",
           "\244name\241a\243key\304\40BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB\246issuer\304\40CCCCCCCCCCC"
           "CCCCCCCCCCCCCCCCCCCCC"
           "\245token\317\0\0\0\1\0\0\0\4\247join_id\304\20EEEEEEEEEEEEEEEE"
           "\242ip\304\20FFFFFFFFFFFFFFFF\244port\7\251is_client\303\251read_only\302"
           "\244pool\241j\246prefix\241k")},
    {{.kind = META_HOST_REGISTER},
     4,
     BYTES("\143", "\1", "\205",
           "\244node\1\243key\304\40BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB\256is_new_cluster\302")},
    {{.kind = META_HOST_REKEY},
     4,
     BYTES("\144", "\1", "\205",
           "\244host\1\243key\304\40BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB\250next_"
           "key\304\40CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCC")},
    {{.kind = META_HOST_SET},
     4,
     BYTES("\145", "\1", "\211",
           "\244host\1\251sets_pool\303\253sets_prefix\302\256sets_read_only\303"
           "\244pool\241e\246prefix\241f\251read_only\302")},
    {{.kind = META_HOST_REMOVE}, 4, BYTES("\146", "\1", "\203", "\244host\1")},
    {{.kind = META_HOST_ENFORCE}, 4, BYTES("\147", "\1", "\203", "\253nodes_count\1")},
    {{.kind = META_S3_KEY_ADD},
     4,
     BYTES("\150", "\1", "\213",
           "\246access\241a\246sealed\241b\244user\241c\245scope\241d\246policy"
           "\241e\251read_only\303\252expires_ms\317\0\0\0\1\0\0\0\7\247made_ms\317\0\0\0\1\0"
           "\0\0\10\252changed_ms\317\0\0\0\1\0\0\0\11")},
    {{.kind = META_S3_KEY_SET},
     4,
     BYTES("\151", "\1", "\207",
           "\246access\241a\246policy\241b\252expires_ms\317\0\0\0\1\0\0\0\3"
           "\253sets_policy\303\253sets_expiry\302")},
    {{.kind = META_S3_KEY_RESEAL}, 4, BYTES("\152", "\1", "\204", "\243key\1\246sealed\241b")},
    {{.kind = META_IMAGE_NOTICE},
     4,
     BYTES("\153", "\1", "\204", "\245image\317\0\0\0\1\0\0\0\1\246notice\2")},
    {{.kind = META_NVME_ATTACH},
     4,
     BYTES("\154", "\1", "\213",
           "\244name\241a\250snapshot\317\0\0\0\1\0\0\0\2\243nqn\241c\250networks"
           "\241d\246others\5\251read_only\303\256clears_secrets\302\253host_secret"
           "\241h\261controller_secret\241i")},
    {{.kind = META_ATTACHMENT_RESEAL},
     4,
     BYTES("\155", "\1", "\203", "\247secrets\221\223\317\0\0\0\1\0\0\0\1\241b\241c")},
    {{.kind = META_CLUSTER_STOP},
     5,
     BYTES("\156", "\1", "\205", "\244node\1\253incarnation\2\242by\241c")},
    {{.kind = META_NODE_STOP},
     5,
     BYTES("\157", "\1", "\205", "\244node\1\253incarnation\2\245phase\3")},
    {{.kind = META_DISKS_RECORD},
     5,
     BYTES("\160", "\1", "\204",
           "\244node\1\245disks\221\230\1\241b\241c\241d\241e\317\0\0\0\1\0\0\0\6\302\303")},
    {{.kind = META_HOST_MOVE},
     5,
     BYTES("\161", "\1", "\204", "\244host\1\242ip\304\20BBBBBBBBBBBBBBBB")},
    {{.kind = META_BACKUP_TRIED},
     5,
     BYTES("\162", "\1", "\210",
           "\246target\1\244node\2\246sealed\241c\245flaws\4\251with_lock\302"
           "\247message\241f")},
    {{.kind = META_BACKUP_ORIGINS},
     5,
     BYTES("\163", "\1", "\207",
           "\243job\1\244turn\2\247cluster\241c\247origins\221\222\241a\241b"
           "\250is_first\302")},
    {{.kind = META_BACKUP_IDENTIFY},
     5,
     BYTES("\164", "\1", "\205", "\243job\1\244turn\2\252repository\241c")},
    {{.kind = META_BACKUP_DAMAGE},
     5,
     BYTES("\165", "\1", "\207", "\243job\1\244turn\2\245point\3\246object\4\253is_reviewed\302")},
    {{.kind = META_BACKUP_PRUNED},
     5,
     BYTES("\166", "\1", "\206",
           "\243job\1\244turn\2\253extra_bytes\317\0\0\0\1\0\0\0\3\261refused_deletions\317\0"
           "\0\0\1\0\0\0\4")},
    {{.kind = META_POOL_DEFINE},
     5,
     BYTES("\167", "\1", "\336\0\20",
           "\244pool\1\253object_size\2\253data_shards\3\250replicas\4\250min_size\5"
           "\250pg_count\6\246domain\7\245quota\317\0\0\0\1\0\0\0\10\244name"
           "\241i\245class\241j\244tags\241k\244lead\241l\252per_domain\15\245teams\16")},
    {{.kind = META_POOL_REGROUPED}, 5, BYTES("\170", "\1", "\204", "\244pool\1\245teams\2")},
    {{.kind = META_OSDS_WITHHOLD}, 5, BYTES("\171", "\1", "\203", "\244osds\221\223\1\2\3")},
    {{.kind = META_MERGES_ADVANCE}, 5, BYTES("\172", "\1", "\203", "\245steps\221\223\1\2\3")},
    {{.kind = META_VOLUME_MOVE}, 5, BYTES("\173", "\1", "\204", "\246volume\1\244node\2")},
};

static int decode(const char *bytes, size_t len, struct meta_command *out)
{
    static uint64_t memory[1024];
    struct meta_arena arena = {(uint8_t *)memory, sizeof(memory), 0};
    struct unpack u;

    unpack_init(&u, (struct slice){(const uint8_t *)bytes, len});
    return meta_command_decode(&u, &arena, out);
}

static void expect_bytes(const struct meta_command *c, const struct recording *r)
{
    uint8_t buf[1024];
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_command_encode(&p, c);
    if (p.failed || p.len != r->len || memcmp(buf, r->bytes, r->len) != 0)
        fail_msg("%s is encoded differently", meta_kind_name(c->kind));
    assert_int_equal(meta_command_level(c), r->level);
}

static void expect_round_trip(const struct recording *r)
{
    struct meta_command c;

    assert_int_equal(decode(r->bytes, r->len, &c), 0);
    assert_int_equal(c.kind, r->command.kind);
    expect_bytes(&c, r);
    for (size_t shorter = 0; shorter < r->len; shorter++)
        assert_int_equal(decode(r->bytes, shorter, &c), -EPROTO);
}

static void each_member_is_written_under_its_released_key(void **arg)
{
    (void)arg;
    for (size_t i = 0; i < COUNT_OF(with_members); i++) {
        struct meta_command c = with_members[i].command;
        memcpy(c.request_id, REQUEST, sizeof(c.request_id));
        c.time_ms = 1;
        expect_bytes(&c, &with_members[i]);
    }
}

static void released_bytes_are_read_whole_and_written_again(void **arg)
{
    (void)arg;
    for (size_t i = 0; i < COUNT_OF(with_members); i++)
        expect_round_trip(&with_members[i]);
    for (size_t i = 0; i < COUNT_OF(without_members); i++)
        expect_round_trip(&without_members[i]);
}

static void every_released_kind_is_recorded(void **arg)
{
    bool is_recorded[META_KIND_END] = {false};

    (void)arg;
    for (size_t i = 0; i < COUNT_OF(with_members); i++)
        is_recorded[with_members[i].command.kind] = true;
    for (size_t i = 0; i < COUNT_OF(without_members); i++)
        is_recorded[without_members[i].command.kind] = true;
    for (enum meta_kind kind = META_CLUSTER_INIT; kind <= META_KIND_LAST; kind++)
        assert_int_equal(is_recorded[kind],
                         meta_command_level(&(struct meta_command){.kind = kind}) <= 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_member_is_written_under_its_released_key),
        cmocka_unit_test(released_bytes_are_read_whole_and_written_again),
        cmocka_unit_test(every_released_kind_is_recorded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
