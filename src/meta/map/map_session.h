/*
 * Interprets session records, the rows that say which client has an image open: whether a session
 * is live, and which commands it prevents. The state machine and the readers of maps both decide by
 * these functions, so they are frozen with their feature level. The rules are C19 to C25 in
 * client/README.md. Pure.
 */

#ifndef META_MAP_MAP_SESSION_H
#define META_MAP_MAP_SESSION_H

#include "meta/map/map.h"

enum { META_SESSIONS_MAX = 1 << 17, SESSION_TEXT_MAX = 160 };

enum session_via {
    SESSION_VIA_NBD, /* a node's port */
    SESSION_VIA_NVME,
    SESSION_VIA_MAP,
    SESSION_VIA_VHOST,
    SESSION_VIA_LIBRARY,
    SESSION_VIA_TOOL,
    SESSION_VIA_REPLAY, /* of write-back data */
    SESSION_VIA_LAST = SESSION_VIA_REPLAY
};

enum session_mode {
    SESSION_READ_ONLY,
    SESSION_WRITABLE, /* it has not written yet */
    SESSION_WRITING,
    SESSION_EXCLUSIVE, /* and no other session has written since it began to */
};

enum session_standing {
    SESSION_LIVE,
    SESSION_EXPIRED,  /* its program is unresponsive, and may return */
    SESSION_STRANDED, /* its client is expired or gone, and may have left write-back data */
    SESSION_GONE,
};

/* What a command is about to do to an image. */
enum session_threat {
    SESSION_THREAT_DELETE,
    SESSION_THREAT_MOVE, /* to another pool */
    SESSION_THREAT_OVERWRITE,
    SESSION_THREAT_UNCACHE,
};

/* `client` is NULL if it has no row. */
enum session_standing session_standing(const struct map_session *t,
                                       const struct map_client *client);
bool session_is_kept(const struct map_session *t, enum session_standing standing,
                     const struct map_image *i);
bool session_prevents(const struct map_session *t, enum session_standing standing,
                      const struct map_image *i, enum session_threat threat);

const char *session_via_name(enum session_via via);
/* Why the image is in use, and what to do if that will not end by itself. */
void session_explain(const struct map_session *t, enum session_standing standing,
                     char dst[SESSION_TEXT_MAX]);

static inline enum session_standing map_session_standing(const struct map *m,
                                                         const struct map_session *t)
{
    return session_standing(t, map_client(m, t->client));
}

/* A session that prevents this, a dirty one if possible. NULL: there is none. */
const struct map_session *map_session_preventing(const struct map *m, const struct map_image *i,
                                                 enum session_threat threat);
bool map_session_is_writable_mapping(const struct map *m, const struct map_session *t);
/* A writable mapping on another host, if nothing coordinates the image's hosts. NULL: there is none. */
const struct map_session *map_rival_mapping(const struct map *m, uint64_t image,
                                            const struct map_host *host);

#endif /* META_MAP_MAP_SESSION_H */
