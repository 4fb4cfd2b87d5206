/*
 * Who stays connected to an HTTP server when there are more clients than places.
 *
 * libmicrohttpd ends a connection only after a silence. A client that sends a byte now and then
 * stays for ever, and once all places are taken nobody is let in. Here a connection is at any time
 * its client's turn (to send a request, or to take an answer) or the server's. While it is the
 * client's, it has a deadline, and is what makes room: a connection too many ends the one that was
 * waited for the longest, one too many of an address ends one of the same address. What the server
 * works on is never ended.
 *
 * Threading: any thread. Each server has one more, which looks after the deadlines.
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
