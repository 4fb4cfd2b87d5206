/* Figures as Prometheus reads them. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "admin/metrics/metrics_sum.h"
#include "admin/metrics/metrics_text.h"

struct figures {
    bool is_on;
    uint32_t reads, writes;
    uint64_t took_ns, left_s;
    struct metric_times times;
};

#define OF(member) METRIC_OF(struct figures, member)

static const struct metric_field fields[] = {
    {"a_on", METRIC_GAUGE, OF(is_on), .help = "Is it on?"},
    {"a_ops_total", METRIC_COUNTER, OF(reads), .label = "op", .value = "read", .help = "Ops."},
    {"a_ops_total", METRIC_COUNTER, OF(writes), .label = "op", .value = "write"},
    {"a_took_seconds", METRIC_GAUGE, OF(took_ns), .divisor = 1000000000, .help = "Time."},
    {"a_left_seconds", METRIC_GAUGE, OF(left_s), .help = "Left."},
};
static const struct metric_table table = {"A", "name", sizeof(struct figures), fields,
                                          COUNT_OF(fields)};

static const struct metric_field time_fields[] = {
    {"b_seconds", METRIC_HISTOGRAM, OF(times), .help = "Times."},
};
static const struct metric_table time_table = {"B", NULL, sizeof(struct figures), time_fields,
                                               COUNT_OF(time_fields)};

static const struct metric_table *const tables[] = {&table, &time_table, NULL};

static char *text_of(struct list *rows)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    assert_non_null(out);
    metrics_text(out, tables, rows);
    fclose(out);
    metric_rows_free(rows);
    return text;
}

static void samples_of_a_metric_stand_together(void **state)
{
    struct figures a = {.is_on = true, .reads = 1, .writes = 2, .took_ns = 1500000000, .left_s = 7};
    struct figures b = {.reads = 3, .writes = UINT32_MAX, .took_ns = 9, .left_s = METRIC_NEVER};
    struct list rows;
    (void)state;

    list_init(&rows);
    metric_row_label(metric_row_add(&rows, &table, &a), "name", "x");
    metric_row_label(metric_row_add(&rows, &table, &b), "name", "y");
    char *text = text_of(&rows);
    assert_string_equal(text, "# HELP skerry_a_on Is it on?\n"
                              "# TYPE skerry_a_on gauge\n"
                              "skerry_a_on{name=\"x\"} 1\n"
                              "skerry_a_on{name=\"y\"} 0\n"
                              "# HELP skerry_a_ops_total Ops.\n"
                              "# TYPE skerry_a_ops_total counter\n"
                              "skerry_a_ops_total{name=\"x\",op=\"read\"} 1\n"
                              "skerry_a_ops_total{name=\"x\",op=\"write\"} 2\n"
                              "skerry_a_ops_total{name=\"y\",op=\"read\"} 3\n"
                              "skerry_a_ops_total{name=\"y\",op=\"write\"} 4294967295\n"
                              "# HELP skerry_a_took_seconds Time.\n"
                              "# TYPE skerry_a_took_seconds gauge\n"
                              "skerry_a_took_seconds{name=\"x\"} 1.500000000\n"
                              "skerry_a_took_seconds{name=\"y\"} 0.000000009\n"
                              "# HELP skerry_a_left_seconds Left.\n"
                              "# TYPE skerry_a_left_seconds gauge\n"
                              "skerry_a_left_seconds{name=\"x\"} 7\n"
                              "skerry_a_left_seconds{name=\"y\"} +Inf\n");
    free(text);
}

static void labels_are_escaped(void **state)
{
    struct figures a = {0};
    struct list rows;
    (void)state;

    list_init(&rows);
    metric_row_label(metric_row_add(&rows, &table, &a), "name", "a\"b\\c\nd");
    char *text = text_of(&rows);
    assert_non_null(strstr(text, "skerry_a_on{name=\"a\\\"b\\\\c\\nd\"} 0\n"));
    free(text);
}

static void a_bound_belongs_to_the_bucket_below_it(void **state)
{
    (void)state;
    assert_int_equal(metric_time_place(0), 0);
    assert_int_equal(metric_time_place(16000), 0);
    assert_int_equal(metric_time_place(16001), 1);
    for (uint32_t i = 0; i < METRIC_TIME_BOUNDS; i++) {
        uint64_t bound_ns = 1000ull << (METRIC_TIME_FIRST + i);
        assert_int_equal(metric_time_place(bound_ns), i);
        assert_int_equal(metric_time_place(bound_ns + 1), i + 1);
    }
    assert_int_equal(metric_time_place(UINT64_MAX), METRIC_TIME_BOUNDS);
}

static void buckets_add_up(void **state)
{
    struct figures a = {0};
    struct list rows;
    (void)state;

    metric_time(&a.times, 16000);
    metric_time(&a.times, 16001);
    metric_time(&a.times, 1000000000);
    metric_time(&a.times, 17000000000);
    list_init(&rows);
    metric_row_add(&rows, &time_table, &a);
    char *text = text_of(&rows);
    const char *const lines[] = {
        "# TYPE skerry_b_seconds histogram\nskerry_b_seconds_bucket{le=\"0.000016\"} 1\n"
        "skerry_b_seconds_bucket{le=\"0.000032\"} 2\nskerry_b_seconds_bucket{le=\"0.000064\"} 2\n",
        "{le=\"0.524288\"} 2\n",
        "{le=\"1.048576\"} 3\n",
        "{le=\"16.777216\"} 3\nskerry_b_seconds_bucket{le=\"+Inf\"} 4\n"
        "skerry_b_seconds_sum 18.000032001\nskerry_b_seconds_count 4\n",
    };
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        assert_non_null(strstr(text, lines[i]));
    assert_null(strstr(text, "skerry_a_")); /* nobody has such figures */
    free(text);
}

static const struct metric_field shared_fields[] = {
    {"c_on", METRIC_GAUGE, OF(is_on), .help = "Is it on?"},
    {"c_reads", METRIC_COUNTER, OF(reads), .help = "Ops."},
    {"c_longest_seconds", METRIC_GAUGE, OF(took_ns), .divisor = 1000000000, .help = "The longest."},
    {"c_seconds", METRIC_HISTOGRAM, OF(times), .help = "Times."},
};
static const struct metric_table shared_table = {"C", NULL, sizeof(struct figures), shared_fields,
                                                 COUNT_OF(shared_fields)};

static void loops_that_share_their_work_have_one_figure(void **state)
{
    struct figures a = {.reads = 3, .took_ns = 9}, b = {.is_on = true, .reads = 4, .took_ns = 7};
    struct list rows;
    (void)state;

    metric_time(&a.times, 1000);
    metric_time(&b.times, 2000);
    list_init(&rows);
    metric_row_add(&rows, &shared_table, &a);
    metric_row_label(metric_row_add(&rows, &table, &a), "name", "a");
    metric_row_add(&rows, &shared_table, &b);
    metric_row_label(metric_row_add(&rows, &table, &b), "name", "b");
    metrics_add_up(&rows);

    const struct metric_row *first = container_of(rows.next, struct metric_row, link);
    const struct figures *sum = (const struct figures *)first->figures;
    assert_ptr_equal(first->table, &shared_table);
    assert_true(sum->is_on);
    assert_int_equal(sum->reads, 7);
    assert_int_equal(sum->took_ns, 9);
    assert_int_equal(sum->times.counts[0], 2);
    assert_int_equal(sum->times.sum_ns, 3000);
    uint32_t count = 0;
    list_for_each (pos, &rows)
        count++;
    assert_int_equal(count, 3);
    metric_rows_free(&rows);
}

static void without_one_of_its_loops_a_sum_is_missing(void **state)
{
    struct figures a = {.reads = 3};
    struct list rows;
    (void)state;

    list_init(&rows);
    metric_row_add(&rows, &shared_table, &a);
    metric_row_label(metric_row_add(&rows, &table, &a), "name", "a");
    metric_row_add(&rows, &shared_table, &a);
    metrics_drop_parts(&rows);
    assert_ptr_equal(container_of(rows.next, struct metric_row, link)->table, &table);
    assert_ptr_equal(rows.next, rows.prev);
    metric_rows_free(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(samples_of_a_metric_stand_together),
        cmocka_unit_test(labels_are_escaped),
        cmocka_unit_test(a_bound_belongs_to_the_bucket_below_it),
        cmocka_unit_test(buckets_add_up),
        cmocka_unit_test(loops_that_share_their_work_have_one_figure),
        cmocka_unit_test(without_one_of_its_loops_a_sum_is_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
