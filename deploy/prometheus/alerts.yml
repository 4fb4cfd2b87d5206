# Alerts for a Skerry cluster. Each says what is wrong and what to do.
#
#     promtool check rules deploy/prometheus/alerts.yml
#     promtool test rules tests/process/admin/alerts*.yml
#
# Every node shows what it sees of the cluster. One that is cut off sees nothing, so `max` asks whether any node sees it well.
# If one Prometheus watches several clusters, each needs a label `cluster`; without it, all nodes belong to one.

groups:
  - name: skerry-clients
    rules:
      - alert: SkerryNotWritable
        # Also if no node of a cluster answers, or if Prometheus knows no node at all.
        expr: >-
          max by (cluster) (skerry_cluster_writable) == 0
          or (max by (cluster) (up{job="skerry"}) unless max by (cluster) (skerry_cluster_writable))
          or (absent(skerry_cluster_writable) unless on () up{job="skerry"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Clients cannot write to some or all of their data. Run `skerry status`, and do what it says."

      - alert: SkerryPgInDoubt
        expr: max by (cluster) (skerry_cluster_health_check{code="PG_IN_DOUBT"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Placement groups wait for disks that may hold acknowledged writes. Bring back those that `skerry status` names, or run `skerry pool accept-loss POOL`."

      # Also what has no alert of its own: lost writes, unreadable data, late snapshots, a forgotten pause.
      - alert: SkerryUnhealthy
        expr: max by (cluster) (skerry_cluster_health) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has had a warning for an hour. Run `skerry status`, and do what it says."

      - alert: SkerryNbdClientsHang
        expr: >-
          sum by (cluster, instance) (skerry_nbd_requests_in_flight) > 0
          unless sum by (cluster, instance) (rate(skerry_nbd_request_seconds_count[2m])) > 0
          unless sum by (cluster, instance) (rate(skerry_nbd_errors_total[2m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "NBD requests wait at {{ $labels.instance }}, and none was answered for minutes. Run `skerry status`; if it finds nothing, restart that node."

      - alert: SkerryNvmeClientsHang
        expr: >-
          sum by (cluster, instance) (skerry_nvme_requests_in_flight) > 0
          unless sum by (cluster, instance) (rate(skerry_nvme_request_seconds_count[2m])) > 0
          unless sum by (cluster, instance) (rate(skerry_nvme_errors_total[2m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "NVMe requests wait at {{ $labels.instance }}, and none was answered for minutes. Run `skerry status`; if it finds nothing, restart that node."

      - alert: SkerryNfsClientsHang
        expr: >-
          sum by (cluster, instance) (skerry_nfs_calls_in_flight) > 0
          unless sum by (cluster, instance) (rate(skerry_nfs_call_seconds_count[2m])) > 0
          unless sum by (cluster, instance) (rate(skerry_nfs_errors_total[2m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "NFS calls wait at {{ $labels.instance }}, and none was answered for minutes. Run `skerry status` and `skerry volume list`; if they find nothing, restart the volume's owner."

      - alert: SkerryS3ClientsHang
        expr: >-
          sum by (cluster, instance) (skerry_s3_requests_in_flight) > 0
          unless sum by (cluster, instance) (rate(skerry_s3_requests_total[5m])) > 0
          unless sum by (cluster, instance) (rate(skerry_s3_object_bytes_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "S3 requests wait at {{ $labels.instance }}, and nothing has moved for minutes. Run `skerry status`; if it finds nothing, restart that node."

      - alert: SkerryVolumeNotServed
        expr: >-
          max by (cluster) (skerry_cluster_volumes)
          > (sum by (cluster) (skerry_volume_serving) or max by (cluster) (skerry_cluster_volumes) * 0)
          and count by (cluster) (skerry_node_info) >= max by (cluster) (skerry_cluster_up_nodes)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No node serves some volume, so its NFS or S3 clients wait. `skerry volume list` names its owner: look for \"not taken over\" in that node's log."

      - alert: SkerryNbdErrors
        expr: sum by (cluster, instance) (rate(skerry_nbd_errors_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "NBD clients of {{ $labels.instance }} have been getting errors for 10 minutes. Run `skerry status`: disks may be full. If not, look at the log of that node and of the clients."

      - alert: SkerryNvmeErrors
        expr: sum by (cluster, instance) (rate(skerry_nvme_errors_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "NVMe clients of {{ $labels.instance }} have been getting errors for 10 minutes. Run `skerry status`: disks may be full. If not, look at the log of that node and of the clients."

      - alert: SkerryS3Fails
        expr: >-
          sum by (cluster, instance) (rate(skerry_s3_requests_total{result="failed"}[5m]))
          > 0.05 * sum by (cluster, instance) (rate(skerry_s3_requests_total[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 5 % of the S3 requests to {{ $labels.instance }} fail. Run `skerry status`, and look at the log of that node."

      - alert: SkerryWritesSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(skerry_osd_operation_seconds_bucket{op="write"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One write in a hundred takes longer than a second. `skerry osd list` and `iostat -x 1` on the nodes show which disk is busy."

      - alert: SkerryRequestsWaitForMemory
        expr: >-
          skerry_nbd_memory_bytes > 0.95 * skerry_nbd_memory_max_bytes
          or skerry_nfs_memory_bytes > 0.95 * skerry_nfs_memory_max_bytes
          or skerry_s3_memory_bytes > 0.95 * skerry_s3_memory_max_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.instance }} wait for memory. Let some clients use another node."

  - name: skerry-cluster
    rules:
      - alert: SkerryWouldNotSurvive
        expr: max by (cluster) (skerry_cluster_survives) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The next node that fails would stop clients. Stop no node now. `skerry status` names what is down: start it."

      - alert: SkerryCopiesMissing
        expr: max by (cluster, pool) (skerry_cluster_pgs{pg_state="degraded"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Data of pool {{ $labels.pool }} has lacked a copy for an hour. Start what `skerry status` says is down; if a disk is gone for good, add another one with `skerry disk add`."

      - alert: SkerryRecoveryStuck
        expr: >-
          sum by (cluster) (skerry_osd_recovery_left_objects) > 0
          unless sum by (cluster) (max_over_time(skerry_osd_recovery_rate[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Copies are to be made, and none has been for half an hour. `skerry status` says what they wait for: disks may be full."

      - alert: SkerryVoterDown
        expr: max by (cluster) (skerry_cluster_up_voters) < max by (cluster) (skerry_cluster_voters)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A node that votes has been down or has stored no change for 10 minutes, and none takes its place. Start it, or look at the disk of its directory. If it is gone for good, join another node and run `skerry node remove NODE --lost`."

      - alert: SkerryNodeUnreachable
        expr: max by (cluster) (skerry_cluster_health_check{code="NODE_UNREACHABLE"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Some nodes cannot connect to a running node. `skerry status` names its address and port: open that in the firewall."

      - alert: SkerryLinkMtu
        expr: max by (cluster) (skerry_cluster_health_check{code="LINK_MTU"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A link between nodes drops full-size packets, so a node is left out and its clients hang. `skerry status` names the link: give its hosts and switch ports the same MTU."

      - alert: SkerryHistorySplit
        expr: max by (cluster) (skerry_cluster_health_check{code="HISTORY_SPLIT"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Nodes or clients have a cluster state from the other side of a `skerry recover`, so their I/O waits. `skerry status` names them; see `skerry health explain HISTORY_SPLIT`."

      - alert: SkerryLogDeviceInRam
        expr: max by (cluster) (skerry_cluster_health_check{code="LOG_DEVICE_IN_RAM"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A disk's log device is in RAM, so a reboot would make the disk unreadable. `skerry status` names it; see `skerry health explain LOG_DEVICE_IN_RAM`."

      - alert: SkerryIndexDamaged
        expr: max by (cluster) (skerry_cluster_health_check{code="INDEX_DAMAGED"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Part of a disk's index is unreadable, and has not been repaired. `skerry status` names the disk; see `skerry health explain INDEX_DAMAGED`."

      - alert: SkerryDiskMemoryLow
        expr: max by (cluster) (skerry_cluster_health_check{code="DISK_MEMORY_LOW"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "`disk.memory` is too small for a disk, or for its load. `skerry status` names the disk; see `skerry health explain DISK_MEMORY_LOW`."

      - alert: SkerryNodeMayDeadlock
        expr: max by (cluster) (skerry_cluster_health_check{code="NODE_MAY_DEADLOCK"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A node's host is also a client, and can deadlock when memory runs low. `skerry status` names the node: restart it with CAP_SYS_RESOURCE."

      - alert: SkerryNodeDirectoryLow
        expr: max by (cluster) (skerry_cluster_health_check{code="NODE_DIR_FULL"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The file system of a node directory is running out of space. `skerry status` names it: free space there before the node stops."

      - alert: SkerryVolumeDamaged
        expr: max by (cluster) (skerry_cluster_health_check{code="VOLUME_DAMAGED"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A volume's database is damaged, so some or all of its requests fail. `skerry status` names it; see `skerry health explain VOLUME_DAMAGED`."

      - alert: SkerryVolumeNearlyFull
        expr: max by (cluster) (skerry_cluster_health_check{code="VOLUME_QUOTA"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A volume is near its limit on size or files. `skerry status` names it: delete files, or raise the limit with `skerry volume set`."

      - alert: SkerryVolumeIdsLow
        expr: max by (cluster) (skerry_cluster_health_check{code="VOLUME_IDS_LOW"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A volume has used three quarters of its IDs, and can create nothing without them. See `skerry health explain VOLUME_IDS_LOW`."

      # The check clears for a moment whenever the job advances a little, or the leader changes.
      - alert: SkerryJobStalled
        expr: max by (cluster) (max_over_time(skerry_cluster_health_check{code="JOB_STALLED"}[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A background job makes no progress. `skerry status` names it; see `skerry health explain JOB_STALLED`."

      - alert: SkerryBackupLate
        expr: max by (cluster) (skerry_cluster_health_check{code="BACKUP_LATE"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A scheduled backup or verification fails or is overdue. `skerry backup target show TARGET` has the last error."

      - alert: SkerryBackupDamaged
        expr: max by (cluster) (skerry_cluster_health_check{code=~"BACKUP_DAMAGED|BACKUP_REPLACED"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Restore points are damaged, or their repository was replaced. See `skerry status`."

      - alert: SkerryBackupTargetFlawed
        expr: max by (cluster) (skerry_cluster_health_check{code="BACKUP_TARGET_FLAWED"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A voter cannot fully use a backup target. `skerry backup target show TARGET` says what it needs."

      - alert: SkerryStandbyLate
        expr: max by (cluster) (skerry_cluster_health_check{code="STANDBY_LATE"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The standby falls behind its source. `skerry backup target show TARGET` has the lag and the last error."

      - alert: SkerryElectsAgain
        expr: max by (cluster) (changes(skerry_raft_term[1h])) > 6
        labels: {severity: warning}
        annotations:
          summary: "The nodes elect a new leader again and again. Look for lost packets between them, and for slow disks under their node directories."

      - alert: SkerryClockWrong
        expr: skerry_meta_clock_off_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off. Set it, and let chrony or systemd-timesyncd keep it right: from 15 minutes on, S3 clients are refused."

      - alert: SkerryVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (skerry_node_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The nodes have been running different versions for a day. Finish the upgrade: `skerry node list` shows who is behind."

      - alert: SkerryPoolFillsUp
        expr: min by (cluster, pool) (skerry_cluster_pool_free_bytes / skerry_cluster_pool_size_bytes) < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} has {{ $value | humanizePercentage }} of its space left. Add disks with `skerry disk add`, or delete data."

      - alert: SkerryPoolFullSoon
        expr: >-
          min by (cluster, pool) (predict_linear(skerry_cluster_pool_free_bytes[6h], 4 * 86400)) < 0
          and min by (cluster, pool) (skerry_cluster_pool_free_bytes / skerry_cluster_pool_size_bytes) < 0.5
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At the pace of the last hours, pool {{ $labels.pool }} is full within four days. Add disks with `skerry disk add`, or find out who writes so much."

  - name: skerry-nodes
    rules:
      - alert: SkerryNodeDown
        expr: up{job="skerry"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The node at {{ $labels.instance }} does not answer. Start it: `systemctl start skerry`. `journalctl -u skerry -p err` says why it ended."

      - alert: SkerryNodeNotWatched
        expr: max by (cluster) (skerry_cluster_nodes) > count by (cluster) (up{job="skerry"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has {{ $value }} nodes, and Prometheus does not watch all of them. Add the others to prometheus.yml."

      - alert: SkerryNodeRestarts
        expr: changes(skerry_process_start_time_seconds[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The node at {{ $labels.instance }} has started {{ $value }} times in an hour. `journalctl -u skerry -p err` says why it ends."

      - alert: SkerryNodeHangs
        expr: skerry_loop_silent_loops > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A thread of the node at {{ $labels.instance }} does not answer. Look at its log and its disks, then restart the node."

      - alert: SkerryNodeBusy
        expr: rate(skerry_loop_cpu_seconds_total[5m]) > 0.95
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Thread {{ $labels.loop }} of {{ $labels.instance }} has no time left, and is a limit now. Let clients use other nodes if it is the gateway; if it serves disks, see `skerry health explain DISK_LOOP_SATURATED`."

      - alert: SkerryNodeTakenForDead
        expr: increase(skerry_client_fenced_total[1h]) > 2
        labels: {severity: warning}
        annotations:
          summary: "The cluster took the node at {{ $labels.instance }} for dead several times while it was running. Look for lost packets, and for a machine that stands still for seconds."

      - alert: SkerryNodeDirectoryFull
        expr: skerry_node_directory_free_bytes < 0.05 * skerry_node_directory_size_bytes or skerry_node_directory_free_bytes < 1e9
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The file system of the node directory of {{ $labels.instance }} is nearly full, and then the node stops. Free space in /var/lib/skerry's file system."

      - alert: SkerryOpenFiles
        expr: skerry_process_open_files > 0.9 * skerry_process_open_files_max
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The node at {{ $labels.instance }} has nearly as many connections and files as it may. Raise LimitNOFILE of its service, and restart it."

      - alert: SkerryCertificateEnds
        expr: 0 < skerry_node_certificate_end_timestamp_seconds < time() + 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate that {{ $labels.instance }} shows to HTTPS clients ends within 14 days. Replace the files that `[tls]` in its node file names; it needs no restart."

  - name: skerry-disks
    rules:
      - alert: SkerryDiskFailed
        expr: skerry_osd_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the disk of osd.{{ $labels.osd }}. `skerry status` on that node says why. If the device is broken, add another one with `skerry disk add`, then run `skerry osd remove osd.{{ $labels.osd }}`."

      - alert: SkerryDiskNotServed
        expr: skerry_osd_serving == 0 unless skerry_osd_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the disk of osd.{{ $labels.osd }}, and has not served it for 10 minutes. Its log says what it waits for; if it says nothing, restart the node."

      - alert: SkerryDiskFillsUp
        expr: skerry_osd_used_bytes / skerry_osd_size_bytes > 0.85 or skerry_osd_log_free_bytes / skerry_osd_log_size_bytes < 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "osd.{{ $labels.osd }} has little space left. Add disks with `skerry disk add`, or delete data."

      - alert: SkerryDiskFull
        expr: skerry_osd_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "osd.{{ $labels.osd }} is full: clients get \"no space left on device\" for new data. Delete data, or add disks with `skerry disk add`."

      - alert: SkerryDiskRots
        expr: increase(skerry_osd_crc_errors_total[1d]) + increase(skerry_osd_scrub_bad_blocks_total[1d]) > 10
        labels: {severity: warning}
        annotations:
          summary: "The device of osd.{{ $labels.osd }} returns bad blocks. They are repaired from other replicas. Replace the device soon: `skerry osd drain osd.{{ $labels.osd }}`."

      - alert: SkerryDiskSlow
        expr: skerry_osd_slow_osd > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "osd.{{ $value }} is much slower than its peers, and is left out. Look at that disk with `smartctl -a` and `iostat -x 1`, and at what else uses it."

      - alert: SkerryCopiesDiffer
        expr: increase(skerry_osd_undecided_objects_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "osd.{{ $labels.osd }} found replicas that differ, and cannot tell which is right. Its node's log names them (\"copies differ\"): compare them with a backup."

      - alert: SkerryScrubLate
        expr: skerry_osd_scrub_late == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "osd.{{ $labels.osd }} is not read as often as it should be, so damage is found late. Raise `[disk] scrub_period` in the node file, or give the disk less work."
