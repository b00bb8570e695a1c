# Alert rules for the nodes of Ottla. A cluster is a job whose name begins with "ottla"; monitor.md of the manual has the scrape
# configuration. "critical": clients are refused now, or records are at risk. "warning": look at it today.
groups:
  - name: ottla
    rules:
      - alert: OttlaNodeDown
        expr: up{job=~"ottla.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start the node, or read the end of its log.

      - alert: OttlaClusterDown
        expr: max by (job) (up{job=~"ottla.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers"
          description: Start the nodes, in any order.

      - alert: OttlaNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"ottla.*"}) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active controllers"
          description: No topic is created and no leader elected. Start a majority of the controllers.

      - alert: OttlaPartitionsWithoutLeader
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"ottla.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader"
          description: All of their replicas in sync are down. `ottla status` names them.

      - alert: OttlaBelowMinInSyncReplicas
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount{job=~"ottla.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} refuse producers with acks=all"
          description: Fewer replicas are in sync than min.insync.replicas. Start the brokers that are missing.

      - alert: OttlaUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"ottla.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are short of replicas"
          description: A broker is down or lags.

      - alert: OttlaBrokerFenced
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job=~"ottla.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers of {{ $labels.job }} may not lead"
          description: A broker is down, has a full disk, does not reach the controller, or has left and was not unregistered.

      - alert: OttlaDirectoryOffline
        expr: kafka_log_logmanager_logdirectoryoffline{job=~"ottla.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.logDirectory }} of {{ $labels.instance }} has failed"
          description: The node's log names the file. Look at the disk, then start the node again.

      - alert: OttlaReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount{job=~"ottla.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} logs of {{ $labels.instance }} have failed"
          description: A disk has failed, or a log cannot be opened. The node's log has an ERROR for it.

      - alert: OttlaCompactionStopped
        expr: kafka_log_logcleaner_deadthreadcount{job=~"ottla.*"} > 0 or kafka_log_logcleanermanager_uncleanable_partitions_count{job=~"ottla.*"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Logs of {{ $labels.instance }} are not compacted"
          description: They grow until the disk is full. The node's log says why.

      # The node waits before it lists a job, and the label `error` may change between scrapes, so this rule has no `for`.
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
          summary: "{{ $labels.instance }} takes {{ $value | humanizeDuration }} for one produce request in a hundred"
          description: Its disk is slow, or a follower is.

      - alert: OttlaGroupFallsBehind
        expr: kafka_consumergroup_lag_sum{job=~"ottla.*"} > 10000 and delta(kafka_consumergroup_lag_sum{job=~"ottla.*"}[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} records behind in {{ $labels.topic }}, and the lag grows"
          description: Its members have stopped or are too slow. Choose the limit by your own traffic.

      - alert: OttlaClientsDenied
        expr: sum by (job) (rate(kafka_server_plugins_authorization_denied_total{job=~"ottla.*"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.job }} lack permissions"
          description: The nodes' logs name the user and the operation of each refusal.
