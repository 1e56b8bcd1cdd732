# promtool test rules alerts.test.yaml
# Each alert has a case that fires, and a similar one that is silent. A series has one value per minute.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: UnisonoNodeUnreachable fires
    interval: 1m
    input_series:
      - series: up{unisono_cluster="lot",instance="a"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoNodeUnreachable
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "a cannot be scraped."
              action: >-
                Check the target's error in Prometheus. For a 401, fix the token; otherwise check the node's log.
  - name: UnisonoNodeUnreachable is silent (a restart)
    interval: 1m
    input_series:
      - series: up{unisono_cluster="lot",instance="a"}
        values: "1x17 0 0 0"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoNodeUnreachable, exp_alerts: [] }

  - name: UnisonoNoNodes fires
    interval: 1m
    input_series:
      - series: up{unisono_cluster="lot",instance="a"}
        values: "0x20"
      - series: up{unisono_cluster="lot",instance="b"}
        values: "1x5 stale"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoNoNodes
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No node of any cluster can be scraped."
              action: >-
                Check the pods and the token. After a full-cluster shutdown, repopulate the non-durable tables.
  - name: UnisonoNoNodes is silent (one node answers)
    interval: 1m
    input_series:
      - series: up{unisono_cluster="lot",instance="a"}
        values: "0x20"
      - series: up{unisono_cluster="lot",instance="b"}
        values: "1x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoNoNodes, exp_alerts: [] }

  - name: UnisonoLastNode fires
    interval: 1m
    input_series:
      - series: unisono_members{unisono_cluster="lot",instance="a",state="alive"}
        values: "1x20"
      - series: unisono_members{unisono_cluster="lot",instance="b",state="alive"}
        values: "1x5 stale"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoLastNode
        exp_alerts:
          - exp_labels: { severity: critical, unisono_cluster: lot }
            exp_annotations:
              summary: "No node sees another one, so new rows have only one copy."
              action: >-
                Do not restart the remaining node. Start more nodes, or run `unisono doctor` if others are up.
  - name: UnisonoLastNode is silent (a new node is still alone)
    interval: 1m
    input_series:
      - series: unisono_members{unisono_cluster="lot",instance="a",state="alive"}
        values: "2x20"
      - series: unisono_members{unisono_cluster="lot",instance="b",state="alive"}
        values: "1x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoLastNode, exp_alerts: [] }

  - name: UnisonoSplit fires
    interval: 1m
    input_series:
      - series: unisono_members{unisono_cluster="lot",instance="a",state="alive"}
        values: "2x20"
      - series: unisono_members{unisono_cluster="lot",instance="b",state="alive"}
        values: "2x20"
      - series: unisono_members{unisono_cluster="lot",instance="c",state="alive"}
        values: "1x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoSplit
        exp_alerts:
          - exp_labels: { severity: critical, unisono_cluster: lot }
            exp_annotations:
              summary: "The network is partitioned. Roles may run on each side (split brain)."
              action: >-
                Run `unisono doctor` on each side, and repair the network. A restart of a whole side loses its writes.
  - name: UnisonoSplit is silent (a node has ended)
    interval: 1m
    input_series:
      - series: unisono_members{unisono_cluster="lot",instance="a",state="alive"}
        values: "3x5 2x14"
      - series: unisono_members{unisono_cluster="lot",instance="b",state="alive"}
        values: "3x5 2x14"
      - series: unisono_members{unisono_cluster="lot",instance="c",state="alive"}
        values: "3x5 stale"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoSplit, exp_alerts: [] }

  - name: UnisonoNoAgreement fires
    interval: 1m
    input_series:
      - series: unisono_agreed{unisono_cluster="lot",instance="a"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoNoAgreement
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "a does not agree with the others on members and roles."
              action: >-
                Run `unisono members` and `unisono doctor` there. Look for a member that only some nodes reach.
  - name: UnisonoNoAgreement is silent (a short change)
    interval: 1m
    input_series:
      - series: unisono_agreed{unisono_cluster="lot",instance="a"}
        values: "1x17 0 0 0"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoNoAgreement, exp_alerts: [] }

  - name: UnisonoMembersFlap fires
    interval: 1m
    input_series:
      - series: unisono_member_events_total{unisono_cluster="lot",instance="a",event="down"}
        values: "0+1x20"
      - series: unisono_member_events_total{unisono_cluster="lot",instance="a",event="left"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoMembersFlap
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot }
            exp_annotations:
              summary: "Members were declared Down more than three times in 15 minutes."
              action: >-
                `unisono events` names them. Look for crashes, memory limits, CPU throttling and packet loss.
  - name: UnisonoMembersFlap is silent (one crash and a rolling update)
    interval: 1m
    input_series:
      - series: unisono_member_events_total{unisono_cluster="lot",instance="a",event="down"}
        values: "0x10 1x9"
      - series: unisono_member_events_total{unisono_cluster="lot",instance="a",event="left"}
        values: "0+1x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoMembersFlap, exp_alerts: [] }

  - name: UnisonoNodeUnhealthy fires
    interval: 1m
    input_series:
      - series: unisono_health_score{unisono_cluster="lot",instance="a"}
        values: "3x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoNodeUnhealthy
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "a is missing replies to its SWIM probes."
              action: >-
                Give the node more CPU, or repair its network.
  - name: UnisonoNodeUnhealthy is silent (one peak)
    interval: 1m
    input_series:
      - series: unisono_health_score{unisono_cluster="lot",instance="a"}
        values: "0x17 4 1 0"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoNodeUnhealthy, exp_alerts: [] }

  - name: UnisonoRoleMissing fires
    interval: 1m
    input_series:
      - series: unisono_role_wanted{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x20"
      - series: unisono_role_running{unisono_cluster="lot",instance="a",role="gate"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoRoleMissing
        exp_alerts:
          - exp_labels: { severity: critical, unisono_cluster: lot, role: gate }
            exp_annotations:
              summary: "gate has too few instances."
              action: >-
                Run `unisono explain gate`. Add a node that can host it, or fix its task.
  - name: UnisonoRoleMissing is silent (a takeover)
    interval: 1m
    input_series:
      - series: unisono_role_wanted{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x20"
      - series: unisono_role_running{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x19 0"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoRoleMissing, exp_alerts: [] }

  - name: UnisonoRoleSurplus fires
    interval: 1m
    input_series:
      - series: unisono_role_wanted{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x20"
      - series: unisono_role_running{unisono_cluster="lot",instance="a",role="gate"}
        values: "2x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoRoleSurplus
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, role: gate }
            exp_annotations:
              summary: "gate has too many instances."
              action: >-
                Run `unisono roles`. Look for a task that ignores its stop request.
  - name: UnisonoRoleSurplus is silent (a handover)
    interval: 1m
    input_series:
      - series: unisono_role_wanted{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x20"
      - series: unisono_role_running{unisono_cluster="lot",instance="a",role="gate"}
        values: "1x18 2 2"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoRoleSurplus, exp_alerts: [] }

  - name: UnisonoRoleFails fires
    interval: 1m
    input_series:
      - series: unisono_role_failures_total{unisono_cluster="lot",instance="a"}
        values: "0+1x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoRoleFails
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "Role tasks keep failing on a."
              action: >-
                `unisono events` there shows the role and its error. Fix the cause in the application.
  - name: UnisonoRoleFails is silent (one failure)
    interval: 1m
    input_series:
      - series: unisono_role_failures_total{unisono_cluster="lot",instance="a"}
        values: "9x15 10x4"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoRoleFails, exp_alerts: [] }

  - name: UnisonoCallsFail fires
    interval: 1m
    input_series:
      - series: unisono_calls_total{unisono_cluster="lot",instance="a",result="ok"}
        values: "0+90x20"
      - series: unisono_calls_total{unisono_cluster="lot",instance="a",result="timeout"}
        values: "0+10x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoCallsFail
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot }
            exp_annotations:
              summary: "More than 5 % of calls are failing."
              action: >-
                Run `unisono roles` and `unisono load`. Look for a role that is missing or overloaded.
  - name: UnisonoCallsFail is silent (1 % fails)
    interval: 1m
    input_series:
      - series: unisono_calls_total{unisono_cluster="lot",instance="a",result="ok"}
        values: "0+990x20"
      - series: unisono_calls_total{unisono_cluster="lot",instance="a",result="timeout"}
        values: "0+10x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoCallsFail, exp_alerts: [] }

  - name: UnisonoReplicationLags fires
    interval: 1m
    input_series:
      - series: unisono_replication_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "30x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoReplicationLags
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "A member lacks writes of a that are older than 10 s."
              action: >-
                Do not kill this node. Run `unisono doctor` there: TCP may be blocked. Otherwise reduce the write rate.
  - name: UnisonoReplicationLags is silent (a burst)
    interval: 1m
    input_series:
      - series: unisono_replication_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "1x18 30 30"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoReplicationLags, exp_alerts: [] }

  - name: UnisonoDiskFails fires
    interval: 1m
    input_series:
      - series: unisono_storage_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "0+60x20"
      - series: unisono_storage_failures_total{unisono_cluster="lot",instance="a"}
        values: "0+12x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoDiskFails
        exp_alerts:
          - exp_labels: { severity: critical, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "a cannot write to its data directory."
              action: >-
                Do not stop all nodes. `unisono doctor` there shows the error. Free at least the data file's size.
  - name: UnisonoDiskFails is silent (the disk has recovered)
    interval: 1m
    input_series:
      - series: unisono_storage_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "0x20"
      - series: unisono_storage_failures_total{unisono_cluster="lot",instance="a"}
        values: "0x16 4x3"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoDiskFails, exp_alerts: [] }

  - name: UnisonoDiskLags fires
    interval: 1m
    input_series:
      - series: unisono_storage_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "8x20"
      - series: unisono_storage_failures_total{unisono_cluster="lot",instance="a"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoDiskLags
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "The disk of a lags more than 5 s behind its writes."
              action: >-
                Look for other load on that disk, use a faster one, or write less to durable tables.
  - name: UnisonoDiskLags is silent (the other alert fires)
    interval: 1m
    input_series:
      - series: unisono_storage_lag_seconds{unisono_cluster="lot",instance="a"}
        values: "0+60x20"
      - series: unisono_storage_failures_total{unisono_cluster="lot",instance="a"}
        values: "0+12x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoDiskLags, exp_alerts: [] }

  - name: UnisonoClockOffset fires
    interval: 1m
    input_series:
      - series: unisono_clock_offset_seconds{unisono_cluster="lot",instance="a"}
        values: "-2x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoClockOffset
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a }
            exp_annotations:
              summary: "The clock of a is more than 500 ms off."
              action: >-
                Fix NTP on its host.
  - name: UnisonoClockOffset is silent (100 ms)
    interval: 1m
    input_series:
      - series: unisono_clock_offset_seconds{unisono_cluster="lot",instance="a"}
        values: "0.1x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoClockOffset, exp_alerts: [] }

  - name: UnisonoDiscoveryFails fires
    interval: 1m
    input_series:
      - series: unisono_discovery_lookups_total{unisono_cluster="lot",instance="a",strategy="dns",result="error"}
        values: "0+2x20"
      - series: unisono_discovery_lookups_total{unisono_cluster="lot",instance="a",strategy="dns",result="ok"}
        values: "5x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoDiscoveryFails
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a, strategy: dns, result: error }
            exp_annotations:
              summary: "a cannot look up nodes by dns."
              action: >-
                `unisono doctor` there shows the error. Fix it before you restart nodes, or they may not rejoin.
  - name: UnisonoDiscoveryFails is silent (some lookups succeed)
    interval: 1m
    input_series:
      - series: unisono_discovery_lookups_total{unisono_cluster="lot",instance="a",strategy="dns",result="error"}
        values: "0+2x20"
      - series: unisono_discovery_lookups_total{unisono_cluster="lot",instance="a",strategy="dns",result="ok"}
        values: "0+1x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoDiscoveryFails, exp_alerts: [] }

  - name: UnisonoNotAuthentic fires
    interval: 1m
    input_series:
      - series: unisono_datagrams_dropped_total{unisono_cluster="lot",instance="a",reason="unknown_key"}
        values: "0+5x20"
      - series: unisono_datagrams_dropped_total{unisono_cluster="lot",instance="a",reason="late"}
        values: "0x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoNotAuthentic
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, instance: a, reason: unknown_key }
            exp_annotations:
              summary: "a keeps getting datagrams without a valid cluster key."
              action: >-
                Run `unisono doctor` there. Give the sender the key if it is yours, and otherwise block it.
  - name: UnisonoNotAuthentic is silent (a rotation, and late datagrams)
    interval: 1m
    input_series:
      - series: unisono_datagrams_dropped_total{unisono_cluster="lot",instance="a",reason="unknown_key"}
        values: "0x17 5x2"
      - series: unisono_datagrams_dropped_total{unisono_cluster="lot",instance="a",reason="late"}
        values: "0+5x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoNotAuthentic, exp_alerts: [] }

  - name: UnisonoJobsFailed fires
    interval: 1m
    input_series:
      - series: unisono_jobs_failed{unisono_cluster="lot",instance="a",queue="mail"}
        values: "2x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoJobsFailed
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, queue: mail }
            exp_annotations:
              summary: "Jobs of the queue mail are dead-lettered."
              action: >-
                Read their errors with `unisono jobs QUEUE`, and `retry` or `discard` them.
  - name: UnisonoJobsFailed is silent
    interval: 1m
    input_series:
      - series: unisono_jobs_failed{unisono_cluster="lot",instance="a",queue="mail"}
        values: "0x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoJobsFailed, exp_alerts: [] }

  - name: UnisonoJobsWait fires
    interval: 1m
    input_series:
      - series: unisono_jobs_longest_wait_seconds{unisono_cluster="lot",instance="a",queue="mail"}
        values: "0+60x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoJobsWait
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, queue: mail }
            exp_annotations:
              summary: "A job of the queue mail has been due for ten minutes."
              action: >-
                `unisono jobs` shows whether the queue is paused or has no worker. Otherwise add workers.
  - name: UnisonoJobsWait is silent
    interval: 1m
    input_series:
      - series: unisono_jobs_longest_wait_seconds{unisono_cluster="lot",instance="a",queue="mail"}
        values: "30x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoJobsWait, exp_alerts: [] }

  - name: UnisonoJobsSuspect fires
    interval: 1m
    input_series:
      - series: unisono_jobs_suspect{unisono_cluster="lot",instance="a",queue="mail"}
        values: "1x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: UnisonoJobsSuspect
        exp_alerts:
          - exp_labels: { severity: warning, unisono_cluster: lot, queue: mail }
            exp_annotations:
              summary: "Workers of the queue mail keep crashing."
              action: >-
                Look for a poison job. It is dead-lettered if its next attempt also crashes the worker.
  - name: UnisonoJobsSuspect is silent
    interval: 1m
    input_series:
      - series: unisono_jobs_suspect{unisono_cluster="lot",instance="a",queue="mail"}
        values: "0x20"
    alert_rule_test:
      - { eval_time: 20m, alertname: UnisonoJobsSuspect, exp_alerts: [] }
