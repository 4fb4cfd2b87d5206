/* What a restore point says about objects and configuration is foreign. What is accepted makes valid commands. */

#include "backup/cluster/remarks.h"
#include "base/text.h"
#include "meta/property.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ZEROS  "00000000000000"
#define INDEX  "\"index\":\"" ZEROS ZEROS ZEROS ZEROS ZEROS ZEROS ZEROS "\""
#define VOLUME INDEX ",\"size\":0,\"info\":{\"pool\":\"p\",\"id\":7,\"first_id\":5,\"epoch\":3,"

static const char valid[] =
    "{\"point\":1,\"time_ms\":5,\"objects\":{"
    "\"vm\":{" INDEX
    ",\"number\":1,\"size\":512,\"info\":{\"kind\":\"image\",\"pool\":\"p\",\"closed\":true,"
    "\"snapshot\":{\"time_ms\":3},"
    "\"unreadable\":{\"bytes\":9,\"ranges\":[{\"file\":2,\"offset\":0,\"length\":9,\"path\":\"/"
    "a\"}]},"
    "\"rules\":{\"10.0.0.0/8\":\"rw\"},\"properties\":{\"labels\":\"a=b\",\"iops\":9}}},"
    "\"volume:v\":{" VOLUME
    "\"kind\":\"files\",\"exports\":[{\"network\":\"::1\",\"squash\":\"all\","
    "\"anon_uid\":1,\"holders\":\"\"}]}},"
    "\"volume:s3\":{" VOLUME "\"kind\":\"buckets\"}},\"volume:s3/1\":{" VOLUME
    "\"kind\":\"buckets\"}}},"
    "\"config\":{\"version\":1,\"s3_retained_until_ms\":9,"
    "\"s3_keys\":[{\"id\":\"KEY\",\"user\":\"u\",\"buckets\":\"\",\"secret\":\"$x\"}],"
    "\"users\":[{\"name\":\"u\",\"record\":\"viewer " ZEROS ZEROS ZEROS ZEROS "00000000\"}]}}";

static void check_item(const struct plan_item *item)
{
    struct meta_property properties[META_PROPERTIES_MAX];
    const json_t *exports = json_object_get(item->info, "exports");
    struct meta_command export;

    check(name_is_valid(item->name) && item->size <= META_IMAGE_SIZE_MAX);
    check((item->size == 0) == (item->volume_kind != 0));
    for (uint32_t i = plan_properties(item, properties); i > 0; i--)
        check(property_is_valid(&properties[i - 1]));
    for (size_t i = 0; item->volume_kind != 0 && i < json_array_size(exports); i++)
        check(plan_export(json_array_get(exports, i), &export));
}

static bool is_accepted(const char *text, size_t len)
{
    struct problem p;
    struct plan plan;
    const bool is_valid = plan_make(json_loadb(text, len, 0, NULL), NULL, &plan, &p) == 0;

    for (uint32_t i = 0; is_valid && i < plan.count; i++) {
        check_item(&plan.items[i]);
        check(plan.time_ms <= plan.items[i].time_ms && plan.items[i].time_ms <= plan.point_ms);
        check(plan_find(&plan, plan.items[i].key) == &plan.items[i]);
        check((plan.items[i].volume_kind == MAP_VOLUME_BUCKETS) == (i < plan.buckets_count));
    }
    if (is_valid) {
        const struct holes_total holes = remark_holes_of(&plan);
        check(holes.bytes == 0 || holes.first[0] != '\0');
    }
    plan_free(&plan);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[sizeof(valid)];

    is_accepted((const char *)data, size);
    /* Random bytes are hardly ever JSON, so they also serve as edits of a valid manifest. */
    memcpy(text, valid, sizeof(text));
    for (size_t i = 0; i + 2 < size; i += 3)
        text[(size_t)(data[i] << 8 | data[i + 1]) % (sizeof(text) - 1)] = (char)data[i + 2];
    check(is_accepted(text, sizeof(text) - 1) || size >= 3);
    return 0;
}
