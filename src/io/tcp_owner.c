#include "io/tcp_owner.h"

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/netlink.h"
#include "io/os.h"

enum { V4_OFFSET = 12 }; /* of an IPv4 address in loop_addr.ip */

/* ---- sock_diag ---- */

static void put_address(uint32_t out[4], const struct loop_addr *a)
{
    const size_t offset = loop_addr_is_v4(a) ? V4_OFFSET : 0;

    memcpy(out, a->ip + offset, sizeof(a->ip) - offset);
}

/* A lookup by IPv4 also finds an IPv6 socket with mapped addresses. Where no connection matches,
 * the kernel falls back to a listener on that port, which the check of the state excludes. */
bool tcp_owner_find(const struct loop_addr *from, const struct loop_addr *to, uint32_t *uid)
{
    struct inet_diag_req_v2 request = {
        .sdiag_family = loop_addr_is_v4(from) ? AF_INET : AF_INET6,
        .sdiag_protocol = IPPROTO_TCP,
        .idiag_states = 1U << TCP_ESTABLISHED,
        .id = {.idiag_sport = htons(from->port),
               .idiag_dport = htons(to->port),
               .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
    struct inet_diag_msg found;

    put_address(request.id.idiag_src, from);
    put_address(request.id.idiag_dst, to);
    if (netlink_call(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, &request, sizeof(request), &found,
                     sizeof(found)) != 0 ||
        found.idiag_state != TCP_ESTABLISHED || found.idiag_inode == 0)
        return false;
    *uid = found.idiag_uid;
    return true;
}

/* ---- /proc ---- */

enum { ENDPOINT_MAX = 40, ROW_MAX = 256 };
enum { COLUMN_FROM = 1, COLUMN_TO, COLUMN_STATE, COLUMN_UID = 7, COLUMN_INODE = 9, COLUMNS };

/* The kernel prints each 32 bits of an address as a number in this machine's byte order. */
static void format_endpoint(const struct loop_addr *a, size_t offset, char out[ENDPOINT_MAX])
{
    size_t len = 0;

    for (; offset < sizeof(a->ip); offset += sizeof(uint32_t)) {
        uint32_t word;
        memcpy(&word, a->ip + offset, sizeof(word));
        len += (size_t)snprintf(out + len, ENDPOINT_MAX - len, "%08X", word);
    }
    snprintf(out + len, ENDPOINT_MAX - len, ":%04X", a->port);
}

static bool row_matches(char *row, const char *from, const char *to, uint32_t *uid)
{
    const char *columns[COLUMNS];
    char *rest = NULL;

    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = strtok_r(i == 0 ? row : NULL, " ", &rest);
        if (columns[i] == NULL)
            return false;
    }
    if (strcmp(columns[COLUMN_FROM], from) != 0 || strcmp(columns[COLUMN_TO], to) != 0 ||
        strtoul(columns[COLUMN_STATE], NULL, 16) != TCP_ESTABLISHED ||
        strcmp(columns[COLUMN_INODE], "0") == 0)
        return false;
    *uid = (uint32_t)strtoul(columns[COLUMN_UID], NULL, 10);
    return true;
}

static bool search_table(const char *path, size_t offset, const struct loop_addr *from,
                         const struct loop_addr *to, uint32_t *uid)
{
    char from_text[ENDPOINT_MAX], to_text[ENDPOINT_MAX], row[ROW_MAX];
    FILE *table = fopen(path, "re");
    bool is_found = false;

    if (table == NULL)
        return false;
    format_endpoint(from, offset, from_text);
    format_endpoint(to, offset, to_text);
    while (!is_found && fgets(row, sizeof(row), table) != NULL)
        is_found = row_matches(row, from_text, to_text, uid);
    fclose(table);
    return is_found;
}

/* Not /proc/net, which systemd's ProcSubset=pid hides. */
bool tcp_owner_search(const struct loop_addr *from, const struct loop_addr *to, uint32_t *uid)
{
    return (loop_addr_is_v4(from) && loop_addr_is_v4(to) &&
            search_table("/proc/self/net/tcp", V4_OFFSET, from, to, uid)) ||
           search_table("/proc/self/net/tcp6", 0, from, to, uid);
}
