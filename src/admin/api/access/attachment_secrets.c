#include "admin/api/access/attachment_secrets.h"

#include <string.h>

#include "admin/internal.h"
#include "gw/nvme/secret.h"
#include "net/seal.h"

static int seal(const struct admin *a, const char *nqn, const char *whose, const char *text,
                char dst[MAP_SECRET_SIZE], struct problem *p)
{
    struct dhchap_secret secret;
    char sealed[SEAL_LONG_TEXT];
    uint8_t nonce[SEAL_NONCE];

    if (text == NULL)
        return 0;
    const char *wrong = dhchap_secret_parse(text, &secret);
    explicit_bzero(&secret, sizeof(secret));
    if (wrong != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid", "the %s secret is not valid", whose);
        problem_why(p, "%s", wrong);
        problem_action(p, "create one with nvme gen-dhchap-key");
        return -1;
    }
    loop_random(a->config.loop, nonce, sizeof(nonce));
    check(seal_close_long(keys_shown(a->config.keys), nqn, nonce, text, sealed));
    check(str_copy(dst, MAP_SECRET_SIZE, sealed));
    return 0;
}

int attachment_take_secrets(const struct admin_op *op, const char *nqn,
                            struct attachment_secrets *out, struct problem *p)
{
    const char *host = body_text(op->body, "dhchap_secret");
    const char *controller = body_text(op->body, "dhchap_ctrl_secret");

    *out = (struct attachment_secrets){.clears = body_flag(op->body, "clear_dhchap")};
    if (host == NULL && controller == NULL && !out->clears)
        return 0;
    if (nqn[0] == '\0')
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "only NVMe hosts have DH-HMAC-CHAP secrets: give a host NQN");
    if (controller != NULL && (host == NULL || strcmp(host, controller) == 0))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "a controller secret needs a host secret too, and they must differ");
    if (seal(op->admin, nqn, "host", host, out->host, p) < 0)
        return -1;
    return seal(op->admin, nqn, "controller", controller, out->controller, p);
}

struct meta_command attachment_with_secrets(const struct meta_image_attach *a,
                                            const struct attachment_secrets *secrets)
{
    if (!secrets->clears && secrets->host[0] == '\0')
        return (struct meta_command){.kind = META_IMAGE_ATTACH, .image_attach = *a};
    return (struct meta_command){.kind = META_NVME_ATTACH,
                                 .nvme_attach = {.name = a->name,
                                                 .snapshot = a->snapshot,
                                                 .nqn = a->nqn,
                                                 .networks = a->networks,
                                                 .others = a->others,
                                                 .read_only = a->read_only,
                                                 .clears_secrets = secrets->clears,
                                                 .host_secret = secrets->host,
                                                 .controller_secret = secrets->controller}};
}
