/*
 * Virtual-hosted-style S3 addressing: finds the bucket's name in a Host header of the form
 * BUCKET.DOMAIN, and validates the list of domains.
 */

#include <ctype.h>
#include <strings.h>

#include "gw/s3/protocol/http.h"

/* Of "name:port". A dot may end a whole name. */
static struct slice host_name(struct slice host)
{
    struct slice name = s3_slice_cut(&host, ':');

    name.len -= name.len > 0 && ((const char *)name.base)[name.len - 1] == '.';
    return name;
}

/* What stands before the domain and its dot; len 0: nothing, or the name ends otherwise. */
static struct slice name_below(struct slice name, struct slice domain)
{
    if (domain.len == 0 || name.len < domain.len + 2)
        return (struct slice){"", 0};
    const char *dot = (const char *)name.base + name.len - domain.len - 1;
    name.len -= domain.len + 1;
    return *dot == '.' && strncasecmp(dot + 1, domain.base, domain.len) == 0
               ? name
               : (struct slice){"", 0};
}

/* One domain may lie below another, and is no bucket of it. */
struct slice s3_host_bucket(struct slice host, const char *domains)
{
    const struct slice name = host_name(host);
    struct slice rest = {domains, domains != NULL ? strlen(domains) : 0}, bucket = {"", 0};

    if (name.len == 0)
        return bucket;
    while (rest.base != NULL) {
        struct slice domain = s3_slice_trim(s3_slice_cut(&rest, ','));
        struct slice below = name_below(name, domain);
        if (domain.len == name.len && strncasecmp(domain.base, name.base, name.len) == 0)
            return (struct slice){"", 0};
        if (below.len > 0 && (bucket.len == 0 || below.len < bucket.len))
            bucket = below;
    }
    return bucket;
}

/* ---- Domains ---- */

/* A name of a host, and no address: its last label has a letter. */
static bool is_domain(struct slice name)
{
    const char *label = name.base, *end = label + name.len;
    bool has_letter = false;

    for (const char *c = label; c < end; c++) {
        if (*c == '.') {
            if (c == label || c[-1] == '-')
                return false;
            label = c + 1;
            has_letter = false;
        } else if (!isalnum((unsigned char)*c) && (*c != '-' || c == label)) {
            return false;
        }
        has_letter = has_letter || isalpha((unsigned char)*c);
    }
    return has_letter && end[-1] != '-';
}

bool s3_domains_are_valid(const char *domains)
{
    struct slice rest = {domains, strlen(domains)};

    while (rest.base != NULL) {
        if (!is_domain(s3_slice_trim(s3_slice_cut(&rest, ','))))
            return false;
    }
    return true;
}
