/*
 * What an idle connection keeps on the heap, GnuTLS's share included. The sockets are real, because
 * simulated ones are on the heap too. One loop has both ends of every connection.
 */

#include <malloc.h>

#include "tests/unit/net/echo.h"

enum {
    IDLE_BYTES_MAX = 32 << 10, /* at each end */
    CONNS = 16,
    FIRST = 2, /* no roster has these OSDs, so each gets a link of its own */
};

/* A sanitizer has its own allocator. */
size_t sanitizer_heap_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

static size_t heap_bytes(void)
{
    if (sanitizer_heap_bytes != NULL)
        return sanitizer_heap_bytes();
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

static bool is_quiet(const struct net *n)
{
    list_for_each (pos, &n->hub->conns) {
        if (container_of(pos, struct conn, link)->rx_buf.size > ELASTIC_SIZE_MIN)
            return false;
    }
    return true;
}

static void check_idle_bytes(bool encrypts)
{
    static struct world w;
    struct net_figures figures;

    world_open(&w, encrypts);
    const size_t before = heap_bytes();
    const size_t ends = 2 * (size_t)CONNS;
    for (uint32_t i = FIRST; i < FIRST + CONNS; i++)
        echo(&w, i, DATA);
    const uint64_t end_ns = loop_now(w.loop) + PATIENCE_S * NS_PER_S;
    size_t bytes = 0;
    do {
        world_idle(&w);
        bytes = (heap_bytes() - before) / ends;
    } while ((bytes > IDLE_BYTES_MAX || !is_quiet(w.server) || !is_quiet(w.client)) &&
             loop_now(w.loop) < end_ns);
    print_message("%zu bytes at each end\n", bytes);
    assert_in_range(bytes, sizeof(struct conn), IDLE_BYTES_MAX);
    net_figures(w.server, &figures);
    assert_int_equal(figures.tcp, CONNS);

    /* Around the size of a buffer that has shrunk, and far beyond it. */
    for (uint32_t i = FIRST; i < FIRST + CONNS; i++) {
        echo(&w, i, ELASTIC_SIZE_MIN - FRAME_HEADER - 24 + 2 * i);
        echo(&w, i, DATA);
    }
    world_close(&w);
}

static void a_connection_that_goes_idle_keeps_at_most_32_kib(void **state)
{
    (void)state;
    check_idle_bytes(false);
}

static void an_encrypted_connection_that_goes_idle_keeps_at_most_32_kib(void **state)
{
    (void)state;
    check_idle_bytes(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_that_goes_idle_keeps_at_most_32_kib),
        cmocka_unit_test(an_encrypted_connection_that_goes_idle_keeps_at_most_32_kib),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
