# The cases for which a single minute matters; alerts.yml has the others. First a healthy cluster, with what passes by itself:
# it alerts nobody.

rule_files:
  - ../../../deploy/prometheus/alerts.yml
evaluation_interval: 1m

tests:
  - name: a healthy cluster alerts nobody, nor does a short stall, nor a node that is cut off
    interval: 1m
    input_series:
      - {series: 'up{job="skerry",instance="n1"}', values: 1x90}
      - {series: 'up{job="skerry",instance="n2"}', values: 1x10 0 1x80}
      - {series: 'skerry_cluster_writable{instance="n1"}', values: 1x10 0 1x3000}
      - {series: 'skerry_cluster_writable{instance="n2"}', values: 0x90}
      - {series: 'skerry_cluster_survives{instance="n1"}', values: 1x10 0x5 1x80}
      - {series: 'skerry_cluster_pgs{pool="default",pg_state="degraded"}', values: 0x10 64x30 0x50}
      - {series: 'skerry_cluster_nodes{instance="n1"}', values: 2x90}
      - {series: 'skerry_cluster_up_nodes{instance="n1"}', values: 2x10 1x2 2x80}
      - {series: 'skerry_cluster_voters{instance="n1"}', values: 3x90}
      - {series: 'skerry_cluster_up_voters{instance="n1"}', values: 3x10 2x2 3x80}
      - {series: 'skerry_cluster_volumes{instance="n1"}', values: 2x90}
      - {series: 'skerry_volume_serving{volume="s3",instance="n1"}', values: 1x90}
      - {series: 'skerry_volume_serving{volume="files",instance="n2"}', values: 1x20 0x2 1x70}
      - {series: 'skerry_cluster_pool_size_bytes{pool="default"}', values: 100x90}
      - {series: 'skerry_cluster_pool_free_bytes{pool="default"}', values: 90-0.01x90}
      - {series: 'skerry_node_info{instance="n1",version="0.1.0"}', values: 1x90}
      - {series: 'skerry_node_info{instance="n2",version="0.2.0"}', values: 1x90}
      - {series: 'skerry_node_directory_size_bytes{instance="n1"}', values: 100e9x90}
      - {series: 'skerry_node_directory_free_bytes{instance="n1"}', values: 50e9x90}
      - {series: 'skerry_node_certificate_end_timestamp_seconds{instance="n1"}', values: 0x90}
      - {series: 'skerry_node_certificate_end_timestamp_seconds{instance="n2"}', values: 9e9x90}
      - {series: 'skerry_process_open_files{instance="n1"}', values: 50x90}
      - {series: 'skerry_process_open_files_max{instance="n1"}', values: 20000x90}
      - {series: 'skerry_process_start_time_seconds{instance="n1"}', values: 100x30 200x60}
      - {series: 'skerry_meta_clock_off_seconds{instance="n1"}', values: 0.02x90}
      - {series: 'skerry_loop_silent_loops{instance="n1"}', values: 0x30 1 0x60}
      - {series: 'skerry_loop_cpu_seconds_total{loop="gateway",instance="n1"}', values: 0+30x90}
      - {series: 'skerry_client_fenced_total{instance="n1"}', values: 0x30 1x60}
      - {series: 'skerry_raft_term{instance="n1"}', values: 1x30 2x60}
      - {series: 'skerry_osd_serving{osd="1"}', values: 1x90}
      - {series: 'skerry_osd_failed{osd="1"}', values: 0x90}
      - {series: 'skerry_osd_full{osd="1"}', values: 0x90}
      - {series: 'skerry_osd_used_bytes{osd="1"}', values: 80x90}
      - {series: 'skerry_osd_size_bytes{osd="1"}', values: 100x90}
      - {series: 'skerry_osd_log_free_bytes{osd="1"}', values: 50x90}
      - {series: 'skerry_osd_log_size_bytes{osd="1"}', values: 100x90}
      - {series: 'skerry_osd_crc_errors_total{osd="1"}', values: 0x30 1x60}
      - {series: 'skerry_osd_scrub_bad_blocks_total{osd="1"}', values: 0x30 1x60}
      - {series: 'skerry_osd_undecided_objects_total{osd="1"}', values: 0x90}
      - {series: 'skerry_osd_slow_osd{osd="1"}', values: 0x30 2x3 0x60}
      - {series: 'skerry_osd_scrub_late{osd="1"}', values: 0x30 1x60}
      - {series: 'skerry_osd_recovery_left_objects{osd="1"}', values: 0x10 9000-150x60 0x20}
      - {series: 'skerry_osd_recovery_rate{osd="1"}', values: 0x10 2.5x60 0x20}
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="0.001024"}', values: 0+990x90}
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="+Inf"}', values: 0+991x90}
      - {series: 'skerry_nbd_requests_in_flight{instance="n1"}', values: 3x90}
      - {series: 'skerry_nbd_request_seconds_count{op="write",instance="n1"}', values: 0+100x90}
      - {series: 'skerry_nbd_errors_total{instance="n1"}', values: 0x30 5x60}
      - {series: 'skerry_nbd_memory_bytes{instance="n1"}', values: 50x90}
      - {series: 'skerry_nbd_memory_max_bytes{instance="n1"}', values: 100x90}
      - {series: 'skerry_nfs_calls_in_flight{instance="n1"}', values: 1x90}
      - {series: 'skerry_nfs_call_seconds_count{op="look",instance="n1"}', values: 0x90}
      - {series: 'skerry_nfs_errors_total{procedure="lookup",instance="n1"}', values: 0+1x90}
      - {series: 'skerry_s3_requests_in_flight{instance="n1"}', values: 1x90}
      - {series: 'skerry_s3_requests_total{op="get",result="done",instance="n1"}', values: 0+100x90}
      - {series: 'skerry_s3_requests_total{op="get",result="failed",instance="n1"}', values: 0+1x90}
      - {series: 'skerry_s3_object_bytes_total{op="read",instance="n2"}', values: 0+1000x90}
      - {series: 'skerry_s3_requests_in_flight{instance="n2"}', values: 1x90}
      - {series: 'skerry_s3_requests_total{op="get",result="done",instance="n2"}', values: 0x90}
    promql_expr_test:
      - {expr: &fires 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 13m}
      - {expr: *fires, eval_time: 34m}
      - {expr: *fires, eval_time: 60m}
      - {expr: *fires, eval_time: 89m}

  - name: when no node answers at all, clients cannot write either
    interval: 1m
    input_series:
      - {series: 'skerry_cluster_writable{instance="n1"}', values: 1x5 _x5}
    promql_expr_test:
      - {expr: *fires, eval_time: 5m}
      - {expr: *fires, eval_time: 30m, exp_samples: [{labels: '{alertname="SkerryNotWritable"}', value: 1}]}

  - name: one of two clusters loses all its nodes, and then the other does
    interval: 1m
    input_series:
      - {series: 'up{job="skerry",cluster="a",instance="a1"}', values: 1x9 0x50}
      - {series: 'skerry_cluster_writable{cluster="a",instance="a1"}', values: 1x9 stale}
      - {series: 'up{job="skerry",cluster="b",instance="b1"}', values: 1x29 0x30}
      - {series: 'skerry_cluster_writable{cluster="b",instance="b1"}', values: 1x29 stale}
    promql_expr_test:
      - {expr: &critical 'count by (cluster) (ALERTS{alertstate="firing",severity="critical"})', eval_time: 9m}
      - {expr: *critical, eval_time: 12m, exp_samples: [{labels: '{cluster="a"}', value: 1}]}
      - {expr: *critical, eval_time: 40m, exp_samples: [{labels: '{cluster="a"}', value: 1}, {labels: '{cluster="b"}', value: 1}]}
