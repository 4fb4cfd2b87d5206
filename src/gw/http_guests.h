/*
 * Deadlines and eviction for the connections of an HTTP server. A *guest* is a connection, and a
 * *place* is one of the server's connection slots (gw/places.h).
 *
 * libmicrohttpd closes only silent connections. Clients that send a byte now and then could stay
 * for ever, fill all slots, and lock others out. So we track whose *turn* it is on each connection:
 * the client's, to send a request or read a response, or the server's. During the client's turn,
 * the connection has a deadline and can be evicted. Over the total limit, we evict the connection
 * that has kept the server waiting longest; over an address's limit, one from that address. A
 * connection is never closed during the server's turn.
 *
 * Threading: any thread may call. Each server has an extra thread that enforces the deadlines.
 */

#ifndef GW_HTTP_GUESTS_H
#define GW_HTTP_GUESTS_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

#include "gw/places.h"

enum {
    /* Connections that libmicrohttpd lets in before it has closed those that made room: its limit
     * is higher than `places` by that, for each of its threads. */
    HTTP_GUESTS_SPARE = 32,
};

struct http_guests_config {
    uint32_t places;
    uint32_t address_places; /* for an address, of IPv6 a network of 64 bits. Not of unix sockets */
    uint32_t turn_ms;        /* for a whole request, and for taking an answer */
};

struct http_guests;

/* A connection: the first thing in what the server keeps of it, which is its socket context. */
struct http_guest {
    uint8_t ip[16];
    struct http_guests *guests;
    struct place place; /* idle: it is the client's turn */
    uint64_t since_ms;
    bool is_ended;
    int fd;
};

int http_guests_open(const struct http_guests_config *config,
                     struct http_guests **out); /* -errno */
/* So many places from now on, not more than at the start; half of them for one address. */
void http_guests_limit(struct http_guests *g, uint32_t places);
/* Ends all connections of a listening socket that is about to be closed, also those that have yet to enter. */
void http_guests_shut_out(struct http_guests *g, int listener);
/* Admits those of a new listening socket, which may have the same address. */
void http_guests_let_in(struct http_guests *g, int listener);
void http_guests_close(struct http_guests *g); /* all have left */

/* When libmicrohttpd says that the connection has begun, and that it ends. */
void http_guest_enter(struct http_guests *g, struct http_guest *guest,
                      struct MHD_Connection *connection);
void http_guest_leave(struct http_guest *guest);
struct http_guest *http_guest_of(struct MHD_Connection *connection);

/* The client's turn begins, as it does when he enters. */
void http_guest_wait(struct http_guest *guest);
/* The server's. False: it is too late, and nothing shall be done for this request. */
bool http_guest_serve(struct http_guest *guest);

/*
 * For MHD_OPTION_URI_LOG_CALLBACK, which sees the request line before it is taken apart: the
 * library finds no parameters. It keeps a record of each in the connection's memory, and where that
 * does not do, version 0.9.75 loses the connection: it neither answers nor closes it.
 */
void http_hide_params(const char *uri);

enum { HTTP_ADDRESS_STR = 46 };
void http_guest_address(const struct http_guest *guest, char dst[HTTP_ADDRESS_STR]); /* no port */

#endif /* GW_HTTP_GUESTS_H */
