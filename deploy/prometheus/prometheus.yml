# Watching a Skerry cluster with Prometheus: docs/how-to/monitor.md.
#
#     promtool check config deploy/prometheus/prometheus.yml
#     prometheus --config.file=deploy/prometheus/prometheus.yml

global:
  scrape_interval: 15s

rule_files:
  - alerts.yml # beside this file

scrape_configs:
  - job_name: skerry
    static_configs:
      # One for each node: its [http] listen. Nodes listen on their own machine only, unless told otherwise.
      - targets:
          - 127.0.0.1:7480
        # labels: {cluster: NAME}   # if this Prometheus watches several clusters
