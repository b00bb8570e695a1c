# Alerting rules for Ottla. Each cluster is a Prometheus job whose name starts with "ottla".
# See monitor.md in the manual for the scrape configuration.
# "critical" means that client requests are failing or data is at risk. Investigate a "warning" the same day.
groups:
  - name: ottla
    rules:
      - alert: OttlaNodeDown
        expr: up{job=~"ottla.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: Start the node, or check its most recent log messages.

      - alert: OttlaClusterDown
        expr: max by (job) (up{job=~"ottla.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All nodes in {{ $labels.job }} are unreachable"
          description: Start the nodes in any order.

      - alert: OttlaNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"ottla.*"}) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active controllers"
          description: Topics cannot be created and leaders cannot be elected. Start a majority of the controllers.

      - alert: OttlaPartitionsWithoutLeader
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"ottla.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions in {{ $labels.job }} have no leader"
          description: All in-sync replicas of these partitions are down. Run `ottla status` to list the partitions.

      - alert: OttlaBelowMinInSyncReplicas
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount{job=~"ottla.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions in {{ $labels.job }} are rejecting writes with acks=all"
          description: The number of in-sync replicas is below min.insync.replicas. Start the brokers that are down.

      - alert: OttlaUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"ottla.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions in {{ $labels.job }} are under-replicated"
          description: A broker is down or lagging.

      - alert: OttlaBrokerFenced
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job=~"ottla.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers in {{ $labels.job }} are fenced"
          description: A broker is down, cannot reach the controller, or was removed but not unregistered.

      - alert: OttlaDirectoryOffline
        expr: kafka_log_logmanager_logdirectoryoffline{job=~"ottla.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "Log directory {{ $labels.logDirectory }} on {{ $labels.instance }} is offline"
          description: The node's log identifies the affected file. Check the disk, then restart the node.

      - alert: OttlaReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount{job=~"ottla.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are offline"
          description: A disk has failed, or a partition log cannot be opened. Check the node's log for ERROR messages.

      - alert: OttlaCompactionStopped
        expr: kafka_log_logcleaner_deadthreadcount{job=~"ottla.*"} > 0 or kafka_log_logcleanermanager_uncleanable_partitions_count{job=~"ottla.*"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Log compaction is failing on {{ $labels.instance }}"
          description: The affected partitions will grow until the disk is full. Check the node's log for the cause.

      # This rule has no `for`: the node already waits before reporting a job, and the `error` label can change
      # between scrapes.
      - alert: OttlaBackgroundJobFailing
        expr: ottla_background_job_failing_seconds{job=~"ottla.*"} >= 60
        labels: {severity: critical}
        annotations:
          summary: "The background job {{ $labels.job_name }} keeps failing on {{ $labels.instance }}"
          description: "Last error: {{ $labels.error }}. `ottla status` shows what is affected and what to do."

      - alert: OttlaTaskPanicked
        expr: increase(ottla_panics_total{job=~"ottla.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.scope }} task panicked on {{ $labels.instance }}"
          description: This is a bug in Ottla. Report it with the backtrace from the node's log.

      - alert: OttlaProduceSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(kafka_network_request_total_time_seconds_bucket{job=~"ottla.*", request="Produce"}[5m]))) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The p99 produce latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: The broker has a slow disk or a slow follower.

      - alert: OttlaGroupFallsBehind
        expr: kafka_consumergroup_lag_sum{job=~"ottla.*"} > 10000 and delta(kafka_consumergroup_lag_sum{job=~"ottla.*"}[15m]) > 0 and ottla_consumergroup_consumption_rate{job=~"ottla.*"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} records behind in {{ $labels.topic }}, and the lag is growing"
          description: The consumers have stopped or cannot keep up. Adjust this alert's threshold to your traffic.

      - alert: OttlaClientsDenied
        expr: sum by (job) (rate(kafka_server_plugins_authorization_denied_total{job=~"ottla.*"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.job }} are failing authorization"
          description: The nodes' logs show the user and operation for each denied request.
