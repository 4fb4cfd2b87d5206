/*
 * The CSI driver's input, up to where a handler would act on it. The first byte chooses: HTTP/2 frames
 * after a valid preface, the same inside an open request, or the body of one of the calls.
 */

#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"
#include "kube/csi/options.h"

static const uint8_t preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
static const uint8_t headers[] = "\0\0\x22\1\4\0\0\0\1\x83\4\x1f/csi.v1.Controller/CreateVolume";

static void check_create(struct csi_call *c, const Csi__CreateVolumeRequest *q)
{
    const int64_t size = csi_size_choose(c, q->capacity_range, 0);
    struct csi_parameters p = csi_parameters_default(c);

    check(size == -1 || (size > 0 && size % 4096 == 0 && csi_size_fits(q->capacity_range, size)));
    if (csi_parameters_parse(c, q->parameters, q->n_parameters, false, &p) == 0)
        check(p.pool[0] == '\0' || name_is_valid(p.pool));
    if (csi_capability_check(c, q->volume_capabilities[0], false) == 0)
        check(!csi_mode_is_shared(q->volume_capabilities[0]));
}

static void check_id(struct csi_call *c, const char *id)
{
    struct csi_volume v;
    struct csi_worker w;

    check(name_is_valid(csi_word(c, id)) && strchr(csi_word(c, id), '/') == NULL);
    if (csi_volume_parse(c, id, &v) == 0)
        check(strpbrk(strchr(v.path, '/') + 1, "/?&# ") == NULL);
    if (csi_worker_parse(c, id, &w) == 0)
        check(strpbrk(w.nqn, ",= \n") == NULL);
}

/* `g` is NULL if there is no connection. */
static void on_request(void *driver, struct grpc *g, const struct grpc_request *q)
{
    struct csi_call c;

    csi_call_init(&c, driver, 0);
    const struct csi_method *m = csi_method_prepare(&c, q);
    check((m == NULL) == (c.code != GRPC_OK));
    if (m != NULL && m->takes_turns)
        check_id(&c, csi_method_subject(m, &c));
    if (m != NULL && m->run == csi_create_volume)
        check_create(&c, c.request);
    if (g != NULL && q->len % 2 == 0)
        grpc_reply(g, q->stream, q->data, q->len);
    else if (g != NULL)
        grpc_refuse(g, q->stream, GRPC_INTERNAL, c.text);
    csi_call_deinit(&c);
}

static void fuzz_connection(uint8_t choice, const uint8_t *data, size_t size)
{
    const size_t piece = 1 + (choice >> 2);
    struct csi_driver driver = {0};
    struct grpc *g = grpc_open(on_request, &driver);
    const uint8_t *output;

    grpc_receive(g, preface, sizeof(preface) - 1);
    if (choice & 2)
        grpc_receive(g, headers, sizeof(headers) - 1);
    check(!grpc_is_over(g));
    for (size_t at = 0; at < size && !grpc_is_over(g); at += piece) {
        grpc_receive(g, data + at, size - at < piece ? size - at : piece);
        for (size_t len; (len = grpc_pending(g, &output)) > 0;)
            grpc_sent(g, len < piece ? len : piece);
    }
    grpc_close(g);
}

static void fuzz_body(uint8_t choice, const uint8_t *data, size_t size)
{
    struct csi_driver driver = {.config = {.is_node = (choice & 2) != 0}};
    const ProtobufCServiceDescriptor *s =
        driver.config.is_node ? &csi__node__descriptor : &csi__controller__descriptor;
    char path[128];

    snprintf(path, sizeof(path), "/csi.v1.%s/%s", s->short_name,
             s->methods[choice / 4U % s->n_methods].name);
    on_request(&driver, NULL, &(struct grpc_request){.path = path, .data = data, .len = size});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0)
        (data[0] & 1 ? fuzz_connection : fuzz_body)(data[0], data + 1, size - 1);
    return 0;
}
