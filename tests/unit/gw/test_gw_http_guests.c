/* Who stays connected to an HTTP server of four places, three of them for one address. */

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/pool.h"
#include "gw/http_guests.h"

enum { PLACES = 4, ADDRESS_PLACES = 3, TURN_MS = 1000, SOON_MS = 20000, LONG_MS = 600000 };

struct world {
    struct http_guests *guests;
    struct MHD_Daemon *daemon;
    uint16_t port;
    struct MHD_Connection *held; /* that asked for /held */
    sem_t is_held;
};

static void on_connection(void *arg, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode code)
{
    struct world *w = arg;

    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *state = mem_zalloc(sizeof(struct http_guest));
        http_guest_enter(w->guests, *state, connection);
    } else {
        http_guest_leave(*state);
        free(*state);
    }
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *data,
                                  size_t *len, void **state)
{
    struct world *w = arg;
    (void)method;
    (void)version;
    (void)data;
    (void)len;

    if (*state == NULL) {
        *state = w;
        assert_true(http_guest_serve(http_guest_of(connection)));
        if (strcmp(url, "/held") != 0)
            return MHD_YES;
        w->held = connection;
        MHD_suspend_connection(connection);
        sem_post(&w->is_held);
        return MHD_YES;
    }
    struct MHD_Response *response =
        MHD_create_response_from_buffer(4, (void *)(uintptr_t) "done", MHD_RESPMEM_PERSISTENT);
    http_guest_wait(http_guest_of(connection));
    enum MHD_Result result = MHD_queue_response(connection, 200, response);
    MHD_destroy_response(response);
    return result;
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode code)
{
    (void)arg;
    (void)state;
    (void)code;
    http_guest_wait(http_guest_of(connection));
}

static int start(void **state, uint32_t turn_ms)
{
    const struct http_guests_config config = {PLACES, ADDRESS_PLACES, turn_ms};
    struct world *w = mem_zalloc(sizeof(*w));

    *state = w;
    sem_init(&w->is_held, 0, 0);
    if (http_guests_open(&config, &w->guests) != 0)
        return -1;
    w->daemon = MHD_start_daemon(
        MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, on_request, w,
        MHD_OPTION_SOCK_ADDR,
        &(struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)},
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)PLACES + HTTP_GUESTS_SPARE,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, w, MHD_OPTION_NOTIFY_COMPLETED, on_completed,
        w, MHD_OPTION_END);
    if (w->daemon == NULL)
        return -1;
    w->port = MHD_get_daemon_info(w->daemon, MHD_DAEMON_INFO_BIND_PORT)->port;
    return 0;
}

static int start_patient(void **state)
{
    return start(state, LONG_MS);
}

static int start_strict(void **state)
{
    return start(state, TURN_MS);
}

static int end(void **state)
{
    struct world *w = *state;

    MHD_stop_daemon(w->daemon);
    http_guests_close(w->guests);
    sem_destroy(&w->is_held);
    free(w);
    return 0;
}

/* ---- Clients ---- */

static struct sockaddr_in name_of(uint32_t host, uint16_t port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons(port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK + host)};
}

/* From 127.0.0.(1 + host). */
static int client(const struct world *w, uint32_t host)
{
    const struct sockaddr_in from = name_of(host, 0), to = name_of(0, w->port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof(from)), 0);
    assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof(to)), 0);
    return fd;
}

static void say(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

static bool is_ended(int fd, int ms)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    char byte;

    return poll(&p, 1, ms) == 1 && recv(fd, &byte, 1, MSG_PEEK) <= 0;
}

/* Everything before this has been seen by the server. */
static void assert_served(int fd)
{
    char answer[1000];

    say(fd, "GET / HTTP/1.1\r\nHost: x\r\n\r\n");
    assert_true(recv(fd, answer, sizeof(answer), 0) > 15);
    assert_memory_equal(answer, "HTTP/1.1 200 OK", 15);
}

/* ---- Tests ---- */

static void one_too_many_ends_the_one_that_was_waited_for_the_longest(void **state)
{
    struct world *w = *state;
    int fds[PLACES];

    for (uint32_t i = 0; i < PLACES; i++) {
        fds[i] = client(w, i);
        assert_served(fds[i]);
    }
    assert_served(fds[0]); /* so now it is the second one */
    int newest = client(w, PLACES);
    assert_served(newest);
    assert_true(is_ended(fds[1], SOON_MS));
    assert_served(fds[0]);
    assert_served(fds[2]);
    assert_served(fds[3]);
    close(newest);
    for (uint32_t i = 0; i < PLACES; i++)
        close(fds[i]);
}

static void an_address_makes_room_for_itself(void **state)
{
    struct world *w = *state;
    int other = client(w, 1), fds[20];

    assert_served(other);
    for (uint32_t i = 0; i < COUNT_OF(fds); i++) {
        fds[i] = client(w, 0);
        say(fds[i], "GET / HT");
    }
    for (uint32_t i = 0; i < COUNT_OF(fds) - ADDRESS_PLACES; i++)
        assert_true(is_ended(fds[i], SOON_MS));
    assert_served(other);
    for (uint32_t i = 0; i < COUNT_OF(fds); i++)
        close(fds[i]);
    close(other);
}

static void who_sends_a_byte_now_and_then_has_his_deadline(void **state)
{
    struct world *w = *state;
    int fd = client(w, 0);
    uint32_t bytes = 0;

    say(fd, "GET / HTTP/1.1\r\nx: ");
    for (; !is_ended(fd, TURN_MS / 20); bytes++)
        assert_true(bytes < 400 && (send(fd, "x", 1, MSG_NOSIGNAL) == 1 || errno == EPIPE));
    assert_true(bytes > 10);
    close(fd);
}

static void who_is_served_is_never_ended(void **state)
{
    struct world *w = *state;
    int held = client(w, 0), fds[10];
    char answer[1000];

    say(held, "GET /held HTTP/1.1\r\nHost: x\r\n\r\n");
    while (sem_wait(&w->is_held) != 0)
        ;
    for (uint32_t i = 0; i < COUNT_OF(fds); i++)
        fds[i] = client(w, i % 2);
    assert_false(is_ended(held, 2 * TURN_MS));
    MHD_resume_connection(w->held);
    assert_true(recv(held, answer, sizeof(answer), 0) > 15);
    assert_memory_equal(answer, "HTTP/1.1 200 OK", 15);
    for (uint32_t i = 0; i < COUNT_OF(fds); i++)
        close(fds[i]);
    close(held);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define PATIENT(f) cmocka_unit_test_setup_teardown(f, start_patient, end)
#define STRICT(f)  cmocka_unit_test_setup_teardown(f, start_strict, end)
        PATIENT(one_too_many_ends_the_one_that_was_waited_for_the_longest),
        PATIENT(an_address_makes_room_for_itself),
        STRICT(who_sends_a_byte_now_and_then_has_his_deadline),
        STRICT(who_is_served_is_never_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
