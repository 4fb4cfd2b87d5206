# The rules of deploy/prometheus/alerts.yml, played with figures: promtool test rules tests/process/admin/alerts*.yml
#
# Each alert has a case of its own, in which all is well, then something is wrong for long enough, and then it is not.
# Nothing else may fire meanwhile. Every evaluation runs all rules, so the interval decides what the test costs.

rule_files:
  - ../../../deploy/prometheus/alerts.yml
evaluation_interval: 5m

tests:
  # ---- Clients ----

  - name: some data is not writable
    interval: 1m
    input_series:
      - {series: 'skerry_cluster_writable{instance="n1"}', values: 1x29 0x59 1x30}
      - {series: 'skerry_cluster_writable{instance="n2"}', values: 0x120}
    alert_rule_test:
      - alertname: SkerryNotWritable
        eval_time: 80m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Clients cannot write to some or all of their data. Run `skerry status`, and do what it says."}
    promql_expr_test:
      - {expr: &fires 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNotWritable"}', value: 1}]}
      - {expr: *fires, eval_time: 110m}

  - name: NBD requests wait, and none is answered
    interval: 1m
    input_series:
      - &writable {series: 'skerry_cluster_writable{instance="n1"}', values: 1x10 0 1x3000}
      - {series: 'skerry_nbd_requests_in_flight{instance="n1"}', values: 3x120}
      - {series: 'skerry_nbd_request_seconds_count{op="write",instance="n1"}', values: 0+100x29 3000x59 3000+100x30}
      - {series: 'skerry_nbd_errors_total{instance="n1"}', values: 7x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNbdClientsHang"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: NVMe requests wait, and none is answered
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_nvme_requests_in_flight{instance="n1"}', values: 3x120}
      - {series: 'skerry_nvme_request_seconds_count{op="write",instance="n1"}', values: 0+100x29 3000x59 3000+100x30}
      - {series: 'skerry_nvme_errors_total{instance="n1"}', values: 7x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNvmeClientsHang"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: NFS calls wait, and none is answered
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_nfs_calls_in_flight{instance="n1"}', values: 3x120}
      - {series: 'skerry_nfs_call_seconds_count{op="write",instance="n1"}', values: 0+100x29 3000x59 3000+100x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNfsClientsHang"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: S3 requests wait, and nothing moves
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_s3_requests_in_flight{instance="n1"}', values: 3x120}
      - {series: 'skerry_s3_object_bytes_total{op="read",instance="n1"}', values: 0+100x29 3000x59 3000+100x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryS3ClientsHang"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a volume has an owner that cannot serve it
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_volumes{instance="n1"}', values: 2x120}
      - {series: 'skerry_cluster_up_nodes{instance="n1"}', values: 1x120}
      - {series: 'skerry_node_info{instance="n1"}', values: 1x120}
      - {series: 'skerry_volume_serving{volume="s3",instance="n1"}', values: 1x120}
      - {series: 'skerry_volume_serving{volume="files",instance="n1"}', values: 1x29 0x59 1x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryVolumeNotServed"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: NBD clients get errors for long
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_nbd_errors_total{instance="n1"}', values: 0x29 0+1x59 60x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNbdErrors"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: NVMe clients get errors for long
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_nvme_errors_total{instance="n1"}', values: 0x29 0+1x59 60x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNvmeErrors"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: one S3 request in ten fails
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_s3_requests_total{result="done",instance="n1"}', values: 0+90x120}
      - {series: 'skerry_s3_requests_total{result="failed",instance="n1"}', values: 0x29 0+10x59 600x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryS3Fails"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: two writes in a hundred take two seconds
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="0.001024"}', values: 0+100x29 2900+98x59 8682+100x30}
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="1.048576"}', values: 0+100x29 2900+98x59 8682+100x30}
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="2.097152"}', values: 0+100x120}
      - {series: 'skerry_osd_operation_seconds_bucket{op="write",le="+Inf"}', values: 0+100x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryWritesSlow"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: the memory for NFS calls is used up
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_nfs_memory_bytes{instance="n1"}', values: 50x29 99x59 50x30}
      - {series: 'skerry_nfs_memory_max_bytes{instance="n1"}', values: 100x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryRequestsWaitForMemory"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  # ---- The cluster ----

  - name: a node is down, and the next one would be too many
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_survives{instance="n1"}', values: 1x29 0x59 1x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryWouldNotSurvive"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a copy is missing for more than an hour
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_pgs{pool="default",pg_state="degraded"}', values: 0x9 64x79 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryCopiesMissing"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: copies wait to be made
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_recovery_left_objects{osd="1"}', values: 0x29 100x59 0x30}
      - {series: 'skerry_osd_recovery_rate{osd="1"}', values: 0x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryRecoveryStuck"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a voter is down, and none takes its place
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_voters{instance="n1"}', values: 3x120}
      - {series: 'skerry_cluster_up_voters{instance="n1"}', values: 3x29 2x59 3x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryVoterDown"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a leader is elected every five minutes
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_raft_term{instance="n1"}', values: 1x29 2x5 3x5 4x5 5x5 6x5 7x5 8x5 9x5 9x200}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryElectsAgain"}', value: 1}]}
      - {expr: *fires, eval_time: 200m}

  - name: a clock is three seconds off
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_meta_clock_off_seconds{instance="n1"}', values: 0x29 3x59 0x30}
      - {series: 'skerry_meta_clock_off_seconds{instance="n2"}', values: 0.5x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryClockWrong"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: an upgrade is not finished after a day
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_node_info{instance="n1",version="0.2.0"}', values: 1x3000}
      - {series: 'skerry_node_info{instance="n2",version="0.1.0"}', values: _x9 1x1490 _x100}
      - {series: 'skerry_node_info{instance="n2",version="0.2.0"}', values: 1x8 _x1490 1x100}
    promql_expr_test:
      - {expr: *fires, eval_time: 1440m}
      - {expr: *fires, eval_time: 1480m, exp_samples: [{labels: '{alertname="SkerryVersionsDiffer"}', value: 1}]}
      - {expr: *fires, eval_time: 1540m}

  - name: a pool has a tenth of its room left
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_pool_size_bytes{pool="default"}', values: 100x120}
      - {series: 'skerry_cluster_pool_free_bytes{pool="default"}', values: 60x29 10x59 60x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryPoolFillsUp"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a pool will be full in two days
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_pool_size_bytes{pool="default"}', values: 10000x1900}
      - {series: 'skerry_cluster_pool_free_bytes{pool="default"}', values: 4800x399 4800-1x600 4200x900}
    promql_expr_test:
      - {expr: *fires, eval_time: 399m}
      - {expr: *fires, eval_time: 990m, exp_samples: [{labels: '{alertname="SkerryPoolFullSoon"}', value: 1}]}
      - {expr: *fires, eval_time: 1890m}

  # ---- Nodes ----

  - name: a node does not answer
    interval: 1m
    input_series:
      - *writable
      - {series: 'up{job="skerry",instance="n1"}', values: 1x29 0x59 1x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeDown"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: Prometheus watches two nodes of three
    interval: 1m
    input_series:
      - *writable
      - {series: 'up{job="skerry",instance="n1"}', values: 1x200}
      - {series: 'up{job="skerry",instance="n2"}', values: 1x200}
      - {series: 'skerry_cluster_nodes{instance="n1"}', values: 2x29 3x99 2x60}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 120m, exp_samples: [{labels: '{alertname="SkerryNodeNotWatched"}', value: 1}]}
      - {expr: *fires, eval_time: 150m}

  - name: a node starts every ten minutes
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_process_start_time_seconds{instance="n1"}', values: 1x29 2x9 3x9 4x9 5x9 6x9 6x200}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeRestarts"}', value: 1}]}
      - {expr: *fires, eval_time: 200m}

  - name: a thread does not answer
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_loop_silent_loops{instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeHangs"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a thread has no time left
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_loop_cpu_seconds_total{loop="gateway",instance="n1"}', values: 0+20x29 580+59x59 4061+20x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeBusy"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a node that lives is taken for dead
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_client_fenced_total{instance="n1"}', values: 0x29 1x9 2x9 3x9 4x9 4x200}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 75m, exp_samples: [{labels: '{alertname="SkerryNodeTakenForDead"}', value: 1}]}
      - {expr: *fires, eval_time: 200m}

  - name: a firewall hides a node
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="NODE_UNREACHABLE",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeUnreachable"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a link drops full-size packets
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="LINK_MTU",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryLinkMtu"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a recovery has split the cluster
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="HISTORY_SPLIT",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryHistorySplit"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a log device is in RAM
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="LOG_DEVICE_IN_RAM",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryLogDeviceInRam"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a disk has too little memory
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="DISK_MEMORY_LOW",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskMemoryLow"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: an index is damaged
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="INDEX_DAMAGED",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryIndexDamaged"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a node may deadlock with its host
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="NODE_MAY_DEADLOCK",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeMayDeadlock"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: status reports a node directory
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="NODE_DIR_FULL",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeDirectoryLow"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a volume's database is damaged
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="VOLUME_DAMAGED",instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryVolumeDamaged"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a volume nears its limit
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="VOLUME_QUOTA",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryVolumeNearlyFull"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a volume runs out of IDs
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="VOLUME_IDS_LOW",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryVolumeIdsLow"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a job makes no progress
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="JOB_STALLED",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryJobStalled"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a backup is late
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="BACKUP_LATE",instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 40m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryBackupLate"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a backup is damaged
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="BACKUP_DAMAGED",instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 40m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryBackupDamaged"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a backup target is flawed
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="BACKUP_TARGET_FLAWED",instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 40m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryBackupTargetFlawed"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: the standby falls behind
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="STANDBY_LATE",instance="n1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 40m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryStandbyLate"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: the node directory has no room left
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_node_directory_size_bytes{instance="n1"}', values: 100e9x120}
      - {series: 'skerry_node_directory_free_bytes{instance="n1"}', values: 50e9x29 4e9x59 50e9x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryNodeDirectoryFull"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a node has too many connections
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_process_open_files{instance="n1"}', values: 50x29 950x59 50x30}
      - {series: 'skerry_process_open_files_max{instance="n1"}', values: 1000x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryOpenFiles"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a certificate ends in ten days, and is replaced
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_node_certificate_end_timestamp_seconds{instance="n1"}', values: 9e9x9 864000x109 9e9x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 9m}
      - {expr: *fires, eval_time: 100m, exp_samples: [{labels: '{alertname="SkerryCertificateEnds"}', value: 1}]}
      - {expr: *fires, eval_time: 140m}

  # ---- Disks ----

  - name: a device fails
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_failed{osd="1"}', values: 0x29 1x59 0x30}
      - {series: 'skerry_osd_serving{osd="1"}', values: 1x29 0x59 1x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskFailed"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a disk is not served, though it has not failed
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_failed{osd="1"}', values: 0x120}
      - {series: 'skerry_osd_serving{osd="1"}', values: 1x29 0x59 1x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskNotServed"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: the log of a disk fills up
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_used_bytes{osd="1"}', values: 20x120}
      - {series: 'skerry_osd_size_bytes{osd="1"}', values: 100x120}
      - {series: 'skerry_osd_log_free_bytes{osd="1"}', values: 50x29 15x59 50x30}
      - {series: 'skerry_osd_log_size_bytes{osd="1"}', values: 100x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskFillsUp"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a disk fills up
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_used_bytes{osd="1"}', values: 20x29 86x59 20x30}
      - {series: 'skerry_osd_size_bytes{osd="1"}', values: 100x120}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskFillsUp"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a disk is full
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_full{osd="1"}', values: 0x29 1x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskFull"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: a warning stays
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health{instance="n1"}', values: 0x9 1x70 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 65m}
      - {expr: *fires, eval_time: 75m, exp_samples: [{labels: '{alertname="SkerryUnhealthy"}', value: 1}]}
      - {expr: *fires, eval_time: 90m}

  - name: a disk rots
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_crc_errors_total{osd="1"}', values: 0x29 0+1x19 20x2000}
      - {series: 'skerry_osd_scrub_bad_blocks_total{osd="1"}', values: 0x3000}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskRots"}', value: 1}]}
      - {expr: *fires, eval_time: 1900m}

  - name: a disk is much slower than others
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_slow_osd{osd="1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryDiskSlow"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: placement groups are in doubt
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_cluster_health_check{code="PG_IN_DOUBT",instance="n1"}', values: 0x29 2x59 0x30}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryPgInDoubt"}', value: 1}]}
      - {expr: *fires, eval_time: 115m}

  - name: nobody can tell which copy is right
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_undecided_objects_total{osd="1"}', values: 0x29 1x2000}
    promql_expr_test:
      - {expr: *fires, eval_time: 29m}
      - {expr: *fires, eval_time: 80m, exp_samples: [{labels: '{alertname="SkerryCopiesDiffer"}', value: 1}]}
      - {expr: *fires, eval_time: 1900m}

  - name: a disk is not read often enough
    interval: 1m
    input_series:
      - *writable
      - {series: 'skerry_osd_scrub_late{osd="1"}', values: 0x9 1x1490 0x100}
    promql_expr_test:
      - {expr: *fires, eval_time: 1440m}
      - {expr: *fires, eval_time: 1490m, exp_samples: [{labels: '{alertname="SkerryScrubLate"}', value: 1}]}
      - {expr: *fires, eval_time: 1540m}
