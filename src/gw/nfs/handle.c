#include "gw/nfs/internal.h"

#include "base/prng.h"

/*
 * A file handle, the same from every gateway for as long as the file exists:
 *
 *    0  u64 volume    little-endian
 *    8  u64 file      its number, never used again
 *   16  u8[16] tag    HMAC-SHA256 under the cluster's secret of a label and the above, cut
 *
 * So nobody can name a file that no gateway has named to somebody before. That is no secrecy:
 * permissions and exports are judged at each call.
 */

enum { TAG_SIZE = 16, DIGEST_SIZE = 32 };

void nfs_key_init(struct nfs_server *s, const uint8_t secret[32])
{
    int error = gnutls_hmac_init(&s->key, GNUTLS_MAC_SHA256, secret, 32);
    check(error == 0); /* the algorithm is always there */
}

void nfs_key_deinit(struct nfs_server *s)
{
    gnutls_hmac_deinit(s->key, NULL);
}

static void key_sign(struct nfs_server *s, const char label[16], const void *data, size_t len,
                     uint8_t digest[DIGEST_SIZE])
{
    int error = gnutls_hmac(s->key, label, 16);

    check(error == 0 && gnutls_hmac(s->key, data, len) == 0);
    gnutls_hmac_output(s->key, digest); /* and begins anew */
}

void nfs_handle_put(struct nfs_server *s, uint64_t volume, uint64_t file,
                    uint8_t out[NFS_HANDLE_SIZE])
{
    uint8_t *handle = s->handles[(mix64(volume) + file) % NFS_HANDLES_CACHED];
    uint8_t digest[DIGEST_SIZE];

    if (file == 0 || get_u64(handle) != volume || get_u64(handle + 8) != file) {
        put_u64(handle, volume);
        put_u64(handle + 8, file);
        key_sign(s, "skerry nfs file", handle, 16, digest);
        memcpy(handle + 16, digest, TAG_SIZE);
    }
    memcpy(out, handle, NFS_HANDLE_SIZE);
}

bool nfs_handle_get(struct nfs_server *s, struct slice handle, uint64_t *volume, uint64_t *file)
{
    const uint8_t *p = handle.base;
    uint8_t right[NFS_HANDLE_SIZE];

    if (handle.len != NFS_HANDLE_SIZE)
        return false;
    *volume = get_u64(p);
    *file = get_u64(p + 8);
    nfs_handle_put(s, *volume, *file, right);
    return gnutls_memcmp(right, p, NFS_HANDLE_SIZE) == 0;
}

uint64_t nfs_key_hash(struct nfs_server *s, const char label[16], struct slice data)
{
    uint8_t digest[DIGEST_SIZE];

    key_sign(s, label, data.base, data.len, digest);
    return get_u64(digest);
}

/* Not the address itself: 64 bits have to stand for all of it. */
uint64_t nfs_client_id(struct nfs_server *s, const struct loop_addr *address)
{
    uint8_t text[18];

    memcpy(text, address->ip, 16);
    put_u16(text + 16, address->port);
    return nfs_key_hash(s, "skerry nfs peer", (struct slice){text, sizeof(text)});
}
