#include "kube/csi/methods.h"

#include <string.h>

#include "base/check.h"

static const struct {
    const char *prefix;
    const ProtobufCServiceDescriptor *descriptor;
    bool in_controller, in_node;
} services[] = {
    {"/csi.v1.Identity/", &csi__identity__descriptor, true, true},
    {"/csi.v1.Controller/", &csi__controller__descriptor, true, false},
    {"/csi.v1.Node/", &csi__node__descriptor, false, true},
    {"/pluginregistration.Registration/", &csi__registration__descriptor, false, true},
};

static const struct csi_method methods[] = {
    {"GetPluginInfo", csi_plugin_info, {NULL}, false},
    {"GetPluginCapabilities", csi_plugin_capabilities, {NULL}, false},
    {"Probe", csi_probe, {NULL}, false},
    {"GetInfo", csi_registration_info, {NULL}, false},
    {"NotifyRegistrationStatus", csi_registration_status, {NULL}, false},

    {"ControllerGetCapabilities", csi_controller_capabilities, {NULL}, false},
    {"CreateVolume", csi_create_volume, {"name", "volume_capabilities"}, true},
    {"DeleteVolume", csi_delete_volume, {"volume_id"}, true},
    {"ControllerPublishVolume",
     csi_controller_publish,
     {"volume_id", "node_id", "volume_capability"},
     true},
    {"ControllerUnpublishVolume", csi_controller_unpublish, {"volume_id"}, true},
    {"ControllerExpandVolume", csi_expand_volume, {"volume_id", "capacity_range"}, true},
    {"ControllerModifyVolume", csi_modify_volume, {"volume_id"}, true},
    {"ControllerGetVolume", csi_get_volume, {"volume_id"}, false},
    {"ValidateVolumeCapabilities",
     csi_validate_volume,
     {"volume_id", "volume_capabilities"},
     false},
    {"ListVolumes", csi_list_volumes, {NULL}, false},
    {"GetCapacity", csi_get_capacity, {NULL}, false},
    {"CreateSnapshot", csi_create_snapshot, {"name", "source_volume_id"}, true},
    {"DeleteSnapshot", csi_delete_snapshot, {"snapshot_id"}, true},
    {"ListSnapshots", csi_list_snapshots, {NULL}, false},

    {"NodeGetCapabilities", csi_node_capabilities, {NULL}, false},
    {"NodeGetInfo", csi_node_info, {NULL}, false},
    {"NodeStageVolume",
     csi_node_stage,
     {"volume_id", "staging_target_path", "volume_capability"},
     true},
    {"NodeUnstageVolume", csi_node_unstage, {"volume_id", "staging_target_path"}, true},
    {"NodePublishVolume",
     csi_node_publish,
     {"volume_id", "target_path", "volume_capability"},
     true},
    {"NodeUnpublishVolume", csi_node_unpublish, {"volume_id", "target_path"}, true},
    {"NodeExpandVolume", csi_node_expand, {"volume_id", "volume_path"}, true},
    /* By path: a mount that hangs holds one thread, and does not keep other calls from its volume. */
    {"NodeGetVolumeStats", csi_node_stats, {"volume_path", "volume_id"}, true},
};

static const ProtobufCMethodDescriptor *find_rpc(const char *path, bool is_node)
{
    for (size_t n = 0; n < COUNT_OF(services); n++) {
        const size_t len = strlen(services[n].prefix);
        if ((is_node ? services[n].in_node : services[n].in_controller) &&
            strncmp(path, services[n].prefix, len) == 0)
            return protobuf_c_service_descriptor_get_method_by_name(services[n].descriptor,
                                                                    path + len);
    }
    return NULL;
}

static const struct csi_method *method_of(const ProtobufCMethodDescriptor *rpc)
{
    for (size_t n = 0; n < COUNT_OF(methods); n++) {
        if (strcmp(methods[n].name, rpc->name) == 0)
            return &methods[n];
    }
    never("csi.proto has a call without a handler");
}

/* A string, a message or an array of messages. NULL: it is missing or empty. */
static const void *field_of(const ProtobufCMessage *message, const char *name)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
    const char *value;

    memcpy(&value, (const char *)message + field->offset, sizeof(value));
    return field->type == PROTOBUF_C_TYPE_STRING && value[0] == '\0' ? NULL : value;
}

static void *allocate(void *call, size_t size)
{
    return csi_alloc(call, size);
}

static void free_with_call(void *call, void *memory)
{
    (void)call;
    (void)memory;
}

const struct csi_method *csi_method_prepare(struct csi_call *c, const struct grpc_request *q)
{
    const ProtobufCMethodDescriptor *rpc = find_rpc(q->path, c->driver->config.is_node);
    ProtobufCAllocator allocator = {allocate, free_with_call, c};

    if (rpc == NULL) {
        csi_set_error(c, GRPC_UNIMPLEMENTED, "%s is not served here", q->path);
        return NULL;
    }
    c->request = protobuf_c_message_unpack(rpc->input, &allocator, q->len, q->data);
    c->response = csi_new(c, rpc->output);
    if (c->request == NULL) {
        csi_set_error(c, GRPC_INTERNAL, "the request of %s cannot be decoded", rpc->name);
        return NULL;
    }
    const struct csi_method *m = method_of(rpc);
    for (const char *const *name = m->required; *name != NULL; name++) {
        if (field_of(c->request, *name) == NULL) {
            csi_set_error(c, GRPC_INVALID_ARGUMENT, "%s is required", *name);
            return NULL;
        }
    }
    return m;
}

const char *csi_method_subject(const struct csi_method *m, const struct csi_call *c)
{
    return m->takes_turns ? field_of(c->request, m->required[0]) : NULL;
}
