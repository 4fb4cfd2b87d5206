#include "admin/listen.h"

const struct listen_protocol listen_protocols[LISTEN_KINDS] = {
    [LISTEN_NBD] = {"nbd", "NBD", SETTING_NBD_PORT, 10809,
                    "an NBD client also needs a grant: skerry image allow, an attachment or the "
                    "setting nbd.allow. Without TLS keys, NBD believes its address; without TLS, "
                    "it is not encrypted"},
    [LISTEN_NVME] =
        {"nvme", "NVMe/TCP", SETTING_NVME_PORT, 4420,
         "NVMe/TCP is not encrypted, and has no authentication unless an attachment has "
         "a secret: whoever can use an attached host's address and NQN can use its "
         "images"},
    [LISTEN_NFS] = {"nfs", "NFS", SETTING_NFS_PORT, 2049,
                    "NFS is not encrypted, and believes the user IDs of every host that an export "
                    "names"},
    [LISTEN_S3] = {"s3", "S3", SETTING_S3_PORT, 9000,
                   "unless its node file has tls = on under [s3], a node's S3 is not encrypted; "
                   "any host that reaches the port can read public buckets"},
};

enum listen_kind listen_kind_of(const struct setting *s)
{
    enum listen_kind kind = 0;

    while (kind < LISTEN_KINDS && s != &settings[listen_protocols[kind].setting])
        kind++;
    return kind;
}
