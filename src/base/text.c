#include "base/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static char upper(char c)
{
    return c >= 'a' && c <= 'z' ? (char)(c - 'a' + 'A') : c;
}

bool str_copy(char *dst, size_t dst_size, const char *src)
{
    size_t len = strlen(src);

    check(dst_size > 0);
    if (len >= dst_size) {
        dst[0] = '\0';
        return false;
    }
    memcpy(dst, src, len + 1);
    return true;
}

/* Reads the digits `s` begins with; the first character after them, or NULL. */
static const char *number_parse(const char *s, uint64_t *out)
{
    uint64_t value = 0;

    if (!is_digit(*s))
        return NULL;
    for (; is_digit(*s); s++) {
        if (__builtin_mul_overflow(value, 10, &value) ||
            __builtin_add_overflow(value, (uint64_t)(*s - '0'), &value))
            return NULL;
    }
    *out = value;
    return s;
}

char *str_skip_mark(char *text)
{
    static const char mark[] = "\xef\xbb\xbf";

    return strncmp(text, mark, strlen(mark)) == 0 ? text + strlen(mark) : text;
}

bool str_to_u64(const char *s, uint64_t *out)
{
    uint64_t value;
    const char *end = number_parse(s, &value);

    if (end == NULL || *end != '\0')
        return false;
    *out = value;
    return true;
}

/* ---- Amounts: "1.5 GiB", "14 days" ---- */

enum { FRACTION_DIGITS = 9, SIZE_BLOCK = 4096 };

/* `whole` + `billionths`. */
struct amount {
    uint64_t whole, billionths;
    const char *unit; /* what is behind the number and white space */
};

static bool amount_parse(const char *s, struct amount *a)
{
    const char *at = number_parse(s, &a->whole);
    uint32_t digits = 0;

    a->billionths = 0;
    if (at != NULL && *at == '.') {
        for (at++; is_digit(*at); at++, digits++) {
            if (digits < FRACTION_DIGITS)
                a->billionths = a->billionths * 10 + (uint64_t)(*at - '0');
        }
        if (digits == 0)
            return false;
        for (; digits < FRACTION_DIGITS; digits++)
            a->billionths *= 10;
    }
    if (at == NULL)
        return false;
    while (*at == ' ')
        at++;
    a->unit = at;
    return true;
}

/* Of the amount, `unit` each; no overflow. */
static bool amount_in(const struct amount *a, uint64_t unit, uint64_t *out)
{
    unsigned __int128 sum =
        (unsigned __int128)a->whole * unit + (unsigned __int128)a->billionths * unit / 1000000000;

    if (sum > UINT64_MAX)
        return false;
    *out = (uint64_t)sum;
    return true;
}

static const char size_units[] = "KMGTP";

/* "", "B", "K", "KB", "KiB", ... in any case: as powers of 1024. */
static bool size_shift(const char *unit, unsigned *shift)
{
    static const char *const endings[] = {"", "b", "ib"};
    const char *letter = *unit == '\0' ? NULL : strchr(size_units, upper(*unit));

    *shift = letter != NULL ? 10 * (unsigned)(letter - size_units + 1) : 0;
    for (size_t i = 0; i < COUNT_OF(endings) && letter != NULL; i++) {
        if (strcasecmp(unit + 1, endings[i]) == 0)
            return true;
    }
    return *unit == '\0' || strcasecmp(unit, "b") == 0;
}

/* Where a fraction has no exact number of bytes, it is one of whole blocks. */
bool str_to_size(const char *s, uint64_t *out)
{
    struct amount a;
    unsigned shift;
    uint64_t size;

    if (!amount_parse(s, &a) || !size_shift(a.unit, &shift) ||
        !amount_in(&a, (uint64_t)1 << shift, &size) || (shift == 0 && a.billionths != 0))
        return false;
    *out = a.billionths != 0 && shift > 10 ? size & ~(uint64_t)(SIZE_BLOCK - 1) : size;
    return true;
}

bool str_to_ns(const char *s, uint64_t *out)
{
    static const struct {
        const char *names; /* between spaces */
        uint64_t ns;
    } units[] = {
        {" us usec microsecond microseconds ", 1000},
        {" ms msec millisecond milliseconds ", 1000000},
        {" s sec second seconds ", 1000000000},
        {" m min minute minutes ", 60000000000},
        {" h hr hour hours ", 3600000000000},
        {" d day days ", 86400000000000},
        {" w week weeks ", 604800000000000},
        {" y yr year years ", 31536000000000000},
    };
    char name[16] = " ";
    struct amount a;

    if (!amount_parse(s, &a) || a.unit[0] == '\0' || strlen(a.unit) > sizeof(name) - 3)
        return false;
    for (size_t i = 0; a.unit[i] != '\0'; i++) {
        if (!is_letter(a.unit[i]))
            return false;
        name[i + 1] = (char)(a.unit[i] | 0x20); /* in lower case */
    }
    name[strlen(a.unit) + 1] = ' ';
    for (size_t i = 0; i < COUNT_OF(units); i++) {
        if (strstr(units[i].names, name) != NULL)
            return amount_in(&a, units[i].ns, out);
    }
    return false;
}

bool str_may_mean_months(const char *s)
{
    struct amount a;

    return amount_parse(s, &a) && strcmp(a.unit, "M") == 0;
}

void size_to_str(uint64_t bytes, char *dst, size_t dst_size)
{
    unsigned unit = 0;

    if (bytes < 1024) {
        snprintf(dst, dst_size, "%" PRIu64 " B", bytes);
        return;
    }
    uint64_t whole, hundredths;
    do {
        unsigned shift = 10 * ++unit;
        whole = bytes >> shift;
        uint64_t rest = (bytes & (((uint64_t)1 << shift) - 1)) >> (shift - 10);
        hundredths = (rest * 100 + 512) / 1024;
        whole += hundredths / 100;
        hundredths %= 100;
    } while (whole >= 1024 && unit < sizeof(size_units) - 1);
    snprintf(dst, dst_size, "%" PRIu64 ".%02" PRIu64 " %ciB", whole, hundredths,
             size_units[unit - 1]);
}

void ms_to_str(uint64_t ms, char *dst, size_t dst_size)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"days", 86400000}, {"hours", 3600000}, {"minutes", 60000}};

    for (size_t i = 0; i < COUNT_OF(units); i++) {
        if (ms < 2 * units[i].ms)
            continue;
        snprintf(dst, dst_size, "%" PRIu64 " %s", ms / units[i].ms, units[i].name);
        return;
    }
    snprintf(dst, dst_size, "%" PRIu64 ".%" PRIu64 " s", ms / 1000, ms % 1000 / 100);
}

bool name_is_valid(const char *s)
{
    size_t len = strnlen(s, 129);

    if (len < 1 || len > 128 || !(is_digit(s[0]) || is_letter(s[0])))
        return false;
    for (size_t i = 1; i < len; i++) {
        if (!is_digit(s[i]) && !is_letter(s[i]) && strchr("._/-", s[i]) == NULL)
            return false;
    }
    return true;
}

static bool shell_is_plain(const char *s)
{
    for (size_t i = 0; s[i] != '\0'; i++) {
        if (!is_digit(s[i]) && !is_letter(s[i]) && strchr("%+,-./:=@_", s[i]) == NULL)
            return false;
    }
    return s[0] != '\0';
}

const char *shell_word(const char *src, char *dst, size_t dst_size)
{
    static const char too_long[] = "...";
    size_t len = 0;

    check(dst_size >= sizeof(too_long));
    if (shell_is_plain(src))
        return str_copy(dst, dst_size, src) ? dst : strcpy(dst, too_long);
    dst[len++] = '\'';
    for (; *src != '\0'; src++) {
        /* Between quotes only a quote means anything: it ends them, stands escaped, and opens them
         * again. */
        const char *piece = *src == '\'' ? "'\\''" : src;
        size_t piece_len = *src == '\'' ? 4 : 1;
        if (len + piece_len + sizeof("'") > dst_size)
            return strcpy(dst, too_long);
        memcpy(dst + len, piece, piece_len);
        len += piece_len;
    }
    memcpy(dst + len, "'", sizeof("'"));
    return dst;
}

void hex_encode(const void *data, size_t len, char *dst, size_t dst_size)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *p = data;

    check(dst_size > 2 * len);
    for (size_t i = 0; i < len; i++) {
        dst[2 * i] = digits[p[i] >> 4];
        dst[2 * i + 1] = digits[p[i] & 15];
    }
    dst[2 * len] = '\0';
}

void uuid_encode(const uint8_t uuid[16], char dst[UUID_TEXT])
{
    char hex[33];

    hex_encode(uuid, 16, hex, sizeof(hex));
    snprintf(dst, UUID_TEXT, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16,
             hex + 20);
}

static int hex_value(char c)
{
    if (is_digit(c))
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

bool hex_decode(const char *s, void *data, size_t len)
{
    uint8_t *p = data;

    for (size_t i = 0; i < len; i++) {
        int high = hex_value(s[2 * i]);
        int low = high < 0 ? -1 : hex_value(s[2 * i + 1]);
        if (low < 0)
            return false;
        p[i] = (uint8_t)(high << 4 | low);
    }
    return s[2 * len] == '\0';
}

bool str_to_mode(const char *s, uint32_t *out)
{
    const char *at = s;

    for (*out = 0; *at >= '0' && *at <= '7' && *out <= 0777; at++)
        *out = *out * 8 + (uint32_t)(*at - '0');
    return at > s && *at == '\0';
}
