/* Ports that are chosen for "port 0". */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <sys/wait.h>
#include <unistd.h>

#include "host/setup.h"
#include "io/errand.h"

static struct loop_addr choose(void)
{
    struct loop_addr addr;
    struct problem p = {0};

    assert_true(loop_addr_parse("127.0.0.1:0", &addr));
    assert_int_equal(setup_free_port(&addr, &p), 0);
    assert_int_not_equal(addr.port, 0);
    return addr;
}

/* After a fork both go on at the same port, as two nodes may by chance. */
static void two_programs_get_different_ports_before_either_listens(void **state)
{
    int to_child[2], status;
    (void)state;

    choose();
    assert_int_equal(pipe(to_child), 0);
    const pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        uint16_t taken;
        close(to_child[1]);
        const bool is_told = read(to_child[0], &taken, sizeof(taken)) == sizeof(taken);
        _exit(is_told && choose().port != taken ? 0 : 1);
    }
    const uint16_t port = choose().port;
    assert_int_equal(write(to_child[1], &port, sizeof(port)), sizeof(port));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    close(to_child[0]);
    close(to_child[1]);
}

static void a_chosen_port_is_free_for_a_server(void **state)
{
    const struct loop_addr addr = choose();
    (void)state;

    assert_true(errand_addr_is_free(&addr, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_programs_get_different_ports_before_either_listens),
        cmocka_unit_test(a_chosen_port_is_free_for_a_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
