/* The API's own description: openapi.json in this folder, compiled into the program. */

#include "admin/internal.h"

#include "admin/files.h"

void admin_openapi(struct admin_op *op)
{
    json_t *all = json_loads(admin_file_text("api/openapi.json"), JSON_REJECT_DUPLICATES, NULL);

    check(all != NULL);
    json_object_set_new(json_object_get(all, "info"), "version", json_string(SKERRY_VERSION));
    admin_answer(op, 200, all);
}
