#include "kube/csi/secrets.h"

#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "io/whole_file.h"

enum { KEY_MIN = 32, KEY_MAX = 4096 };

static void derive(const char *key, size_t key_len, const char *purpose,
                   char dst[DHCHAP_SECRET_TEXT])
{
    struct dhchap_secret secret = {.len = 32};

    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, key_len, purpose, strlen(purpose),
                           secret.bytes) == 0);
    dhchap_secret_format(&secret, dst);
}

static const char *key_path(struct csi_call *c)
{
    const char *own = csi_format(c, "%s/dhchap-key", c->driver->config.cluster);
    const char *generated = csi_format(c, "%s/generated-key", c->driver->config.cluster);

    return access(own, F_OK) < 0 && access(generated, F_OK) == 0 ? generated : own;
}

const struct csi_secrets *csi_secrets_derive(struct csi_call *c, const char *volume_id,
                                             const char *host_nqn)
{
    const char *path = key_path(c);
    struct csi_secrets *secrets = NULL;
    size_t len;
    char *key;

    const int error = whole_file_read(path, KEY_MAX, &key, &len);
    if (error < 0) {
        csi_set_error(
            c, GRPC_FAILED_PRECONDITION,
            "%s needs authentication, but %s cannot be read: %s. It comes from the Secret "
            "skerry-csi-dhchap",
            volume_id, path, strerror(-error));
        return NULL;
    }
    if (len < KEY_MIN) {
        csi_set_error(c, GRPC_FAILED_PRECONDITION, "%s must hold at least %d random bytes", path,
                      KEY_MIN);
    } else {
        secrets = csi_alloc(c, sizeof(*secrets));
        derive(key, len, csi_format(c, "host %s %s", volume_id, host_nqn), secrets->host);
        derive(key, len, csi_format(c, "controller %s %s", volume_id, host_nqn),
               secrets->controller);
    }
    explicit_bzero(key, len);
    free(key);
    return secrets;
}

bool csi_secrets_have_key(struct csi_call *c)
{
    return csi_secrets_derive(c, "", "") != NULL;
}
