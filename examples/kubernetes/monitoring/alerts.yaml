# Alerts for any application of unisono. Each target needs the label `unisono_cluster`; prometheus.yaml sets it.
groups:
  - name: unisono
    rules:
      - alert: UnisonoNodeUnreachable
        expr: up{unisono_cluster!=""} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          action: >-
            Check the target's error in Prometheus. For a 401, fix the token; otherwise check the node's log.

      - alert: UnisonoNoNodes
        expr: absent(up{unisono_cluster!=""} == 1)
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "No node of any cluster can be scraped."
          action: >-
            Check the pods and the token. After a full-cluster shutdown, repopulate the non-durable tables.

      - alert: UnisonoLastNode
        expr: max by (unisono_cluster) (unisono_members{state="alive"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No node sees another one, so new rows have only one copy."
          action: >-
            Do not restart the remaining node. Start more nodes, or run `unisono doctor` if others are up.

      - alert: UnisonoSplit
        expr: |
          min by (unisono_cluster) (unisono_members{state="alive"})
          < count by (unisono_cluster) (unisono_members{state="alive"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The network is partitioned. Roles may run on each side (split brain)."
          action: >-
            Run `unisono doctor` on each side, and repair the network. A restart of a whole side loses its writes.

      - alert: UnisonoNoAgreement
        expr: unisono_agreed == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not agree with the others on members and roles."
          action: >-
            Run `unisono members` and `unisono doctor` there. Look for a member that only some nodes reach.

      - alert: UnisonoMembersFlap
        expr: max by (unisono_cluster) (increase(unisono_member_events_total{event="down"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "Members were declared Down more than three times in 15 minutes."
          action: >-
            `unisono events` names them. Look for crashes, memory limits, CPU throttling and packet loss.

      - alert: UnisonoNodeUnhealthy
        expr: avg_over_time(unisono_health_score[5m]) >= 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is missing replies to its SWIM probes."
          action: >-
            Give the node more CPU, or repair its network.

      - alert: UnisonoRoleMissing
        expr: min by (unisono_cluster, role) (unisono_role_wanted - unisono_role_running) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.role }} has too few instances."
          action: >-
            Run `unisono explain {{ $labels.role }}`. Add a node that can host it, or fix its task.

      - alert: UnisonoRoleSurplus
        expr: max by (unisono_cluster, role) (unisono_role_running - unisono_role_wanted) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.role }} has too many instances."
          action: >-
            Run `unisono roles`. Look for a task that ignores its stop request.

      - alert: UnisonoRoleFails
        expr: increase(unisono_role_failures_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "Role tasks keep failing on {{ $labels.instance }}."
          action: >-
            `unisono events` there shows the role and its error. Fix the cause in the application.

      - alert: UnisonoCallsFail
        expr: |
          sum by (unisono_cluster) (rate(unisono_calls_total{result!="ok"}[5m]))
          / sum by (unisono_cluster) (rate(unisono_calls_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 5 % of calls are failing."
          action: >-
            Run `unisono roles` and `unisono load`. Look for a role that is missing or overloaded.

      - alert: UnisonoReplicationLags
        expr: unisono_replication_lag_seconds > 10
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "A member lacks writes of {{ $labels.instance }} that are older than 10 s."
          action: >-
            Do not kill this node. Run `unisono doctor` there: TCP may be blocked. Otherwise reduce the write rate.

      - alert: UnisonoDiskFails
        expr: increase(unisono_storage_failures_total[2m]) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory."
          action: >-
            Do not stop all nodes. `unisono doctor` there shows the error. Free at least the data file's size.

      - alert: UnisonoDiskLags
        expr: unisono_storage_lag_seconds > 5 unless increase(unisono_storage_failures_total[2m]) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} lags more than 5 s behind its writes."
          action: >-
            Look for other load on that disk, use a faster one, or write less to durable tables.

      - alert: UnisonoClockOffset
        expr: abs(unisono_clock_offset_seconds) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is more than 500 ms off."
          action: >-
            Fix NTP on its host.

      - alert: UnisonoDiscoveryFails
        expr: |
          increase(unisono_discovery_lookups_total{result="error"}[10m]) > 0
          unless ignoring (result) increase(unisono_discovery_lookups_total{result="ok"}[10m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot look up nodes by {{ $labels.strategy }}."
          action: >-
            `unisono doctor` there shows the error. Fix it before you restart nodes, or they may not rejoin.

      - alert: UnisonoNotAuthentic
        expr: rate(unisono_datagrams_dropped_total{reason=~"unknown_key|bad_tag|plain"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps getting datagrams without a valid cluster key."
          action: >-
            Run `unisono doctor` there. Give the sender the key if it is yours, and otherwise block it.

      - alert: UnisonoJobsFailed
        expr: max without (instance, pod) (unisono_jobs_failed) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Jobs of the queue {{ $labels.queue }} are dead-lettered."
          action: >-
            Read their errors with `unisono jobs QUEUE`, and `retry` or `discard` them.

      - alert: UnisonoJobsWait
        expr: max without (instance, pod) (unisono_jobs_longest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of the queue {{ $labels.queue }} has been due for ten minutes."
          action: >-
            `unisono jobs` shows whether the queue is paused or has no worker. Otherwise add workers.

      - alert: UnisonoJobsSuspect
        expr: max without (instance, pod) (unisono_jobs_suspect) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Workers of the queue {{ $labels.queue }} keep crashing."
          action: >-
            Look for a poison job. It is dead-lettered if its next attempt also crashes the worker.
