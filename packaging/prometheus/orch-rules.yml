# Alerts for orch clusters. Each cluster is one job, whose name starts with "orch".
# docs/metrics.md explains the alerts. Thresholds and durations are yours to change.
groups:
  - name: orch
    rules:
      # All managers report the whole cluster. Take the one with the newest state, and prefer one with a
      # leader. So alerts neither double nor change when a manager is lost or cut off.
      - record: orch:newest_manager
        expr: orch_cluster_index and topk by (job) (1, orch_cluster_index * (1 + orch_cluster_has_leader))
      # A Prometheus that starts while no node answers has no targets. The outage then lasts until OrchNoTargets fires.
      - record: orch:no_leader
        expr: |
          (count by (job) (up{job=~"orch.*"}) or orch:no_leader and on (job) last_over_time(up{job=~"orch.*"}[15m]))
          unless on (job) orch_cluster_has_leader == 1
      # Without a leader, each manager tells what it reaches itself, and the best news counts.
      - record: orch:witness
        expr: orch:newest_manager or orch_cluster_index and on (job) orch:no_leader
      - record: orch:manager_heard
        expr: count by (job) (last_over_time(orch_cluster_index[4m]))

      # The managers' word on the cluster. Without a leader, a value that no manager reports stays as it was,
      # so that alerts go on while the last manager restarts or is lost. A value that may change by itself
      # stays only for a restart, or while its alert fires.
      - record: orch:node_up
        expr: |
          max by (job, node, id, role) (label_replace(
            orch_node_up and on (job, instance) orch:witness and on (job, id, role) (orch_node_up and on (job, instance) orch:newest_manager),
            "node", "$1", "hostname", "(.*)"
          ))
          or clamp_min(orch:node_up, 1) and on (job, node) up == 1 and on (job) orch:no_leader
          or orch:node_up and on (job) orch:no_leader
      # Nodes that answer Prometheus, but no manager. Nobody knows which of their tasks run.
      - record: orch:unseen_nodes
        expr: count by (job) (orch:node_up == 0 and on (job, node) up == 1) and on (job) orch:no_leader
      - record: orch:engine_up
        expr: |
          max by (job, node, id) (label_replace(orch_engine_up and on (job, instance) orch:newest_manager, "node", "$1", "hostname", "(.*)"))
          or orch:engine_up and on (job) orch:no_leader
      - record: orch:service_wanted_tasks
        expr: |
          max by (job, stack, service) (orch_service_wanted_tasks and on (job, instance) orch:newest_manager)
          or orch:service_wanted_tasks and on (job) orch:no_leader
      - record: orch:service_running_tasks
        expr: |
          max by (job, stack, service) (orch_service_running_tasks and on (job, instance) orch:witness) unless on (job) orch:unseen_nodes
          or orch:service_running_tasks and on (job) orch:no_leader and on (job) orch:manager_heard
          or orch:service_running_tasks and on (job) orch:no_leader
            and on (job, service) ALERTS{alertstate="firing", alertname=~"OrchServiceDown|OrchTasksMissing"}
      - record: orch:service_crash_loops
        expr: |
          max by (job, stack, service) (orch_service_crash_loops and on (job, instance) orch:newest_manager)
          or orch:service_crash_loops and on (job) orch:no_leader
      - record: orch:service_update_paused
        expr: |
          max by (job, stack, service) (orch_service_update_paused and on (job, instance) orch:newest_manager)
          or orch:service_update_paused and on (job) orch:no_leader
      - record: orch:store_state_failures
        expr: |
          max by (job, store) (orch_store_state_failures and on (job, instance) orch:newest_manager)
          or orch:store_state_failures and on (job) orch:no_leader
      - record: orch:store_state_timestamp_seconds
        expr: |
          max by (job) (orch_store_state_timestamp_seconds)
          or orch:store_state_timestamp_seconds and on (job) orch:no_leader
      - record: orch:volume_backup_failures
        expr: |
          max by (job, volume) (orch_volume_backup_failures and on (job, instance) orch:newest_manager)
          or orch:volume_backup_failures and on (job) orch:no_leader
      - record: orch:volume_backup_overdue
        expr: |
          max by (job, volume) (orch_volume_backup_overdue and on (job, instance) orch:newest_manager)
          or orch:volume_backup_overdue and on (job) orch:no_leader
      - record: orch:volume_backup_lacks_files
        expr: |
          max by (job, volume) (orch_volume_backup_lacks_files and on (job, instance) orch:newest_manager)
          or orch:volume_backup_lacks_files and on (job) orch:no_leader
      - record: orch:volume_verify_failures
        expr: |
          max by (job, volume) (orch_volume_verify_failures and on (job, instance) orch:newest_manager)
          or orch:volume_verify_failures and on (job) orch:no_leader
      - record: orch:mirror_current_copies
        expr: |
          max by (job, volume) (orch_mirror_current_copies and on (job, instance) orch:newest_manager)
          or orch:mirror_current_copies and on (job) orch:no_leader and on (job) orch:manager_heard
          or orch:mirror_current_copies and on (job) orch:no_leader
            and on (job, volume) ALERTS{alertstate="firing", alertname="OrchMirrorSingleCopy"}
      - record: orch:mirror_used_ratio
        expr: |
          max by (job, volume) (orch_mirror_used_bytes / orch_mirror_size_bytes and on (job, instance) orch:newest_manager)
          or orch:mirror_used_ratio and on (job) orch:no_leader
      - record: orch:ca_certificate_expiry_timestamp_seconds
        expr: |
          max by (job) (orch_ca_certificate_expiry_timestamp_seconds and on (job, instance) orch:newest_manager)
          or orch:ca_certificate_expiry_timestamp_seconds and on (job) orch:no_leader
      - record: orch:http_certificate_expiry_timestamp_seconds
        expr: |
          max by (job, host) (orch_http_certificate_expiry_timestamp_seconds and on (job, instance) orch:newest_manager)
          or orch:http_certificate_expiry_timestamp_seconds and on (job) orch:no_leader
      - record: orch:http_certificate_life_seconds
        expr: |
          max by (job, host) (orch_http_certificate_life_seconds and on (job, instance) orch:newest_manager)
          or orch:http_certificate_life_seconds and on (job) orch:no_leader

      # Reboots that go as planned raise no alert. If no manager reports, the last word counts for five minutes.
      - record: orch:node_rebooting
        expr: |
          max by (job, node, id, role) (label_replace(
            orch_node_rebooting and on (job, instance) orch:newest_manager
              or last_over_time(orch_node_rebooting[5m]) unless on (job) orch:newest_manager,
            "node", "$1", "hostname", "(.*)"
          ))
      - record: orch:service_awaits_reboot
        expr: max by (job, stack, service) (orch_service_awaits_reboot and on (job, instance) orch:newest_manager) == 1

      # Managers and nodes. With last_over_time, an alert about one node outlasts the restart of its daemon.
      - alert: OrchNoTargets
        expr: absent(up{job=~"orch.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus knows no node of an orch cluster'
          description: 'No node answers at /targets, or the name of the job does not start with "orch".'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#there-is-no-leader
      - alert: OrchNoLeader
        # No alert while the managers that do not reboot are too few for a quorum.
        expr: |
          orch:no_leader unless on (job) avg by (job) (orch:node_rebooting{role="manager"}) >= 0.5
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'No manager of {{ $labels.job }} that Prometheus reaches has a leader'
          description: 'Tasks and traffic go on, but nothing is replaced or deployed. Run `orch info` on a manager.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#there-is-no-leader
      - alert: OrchQuorumAtRisk
        expr: |
          sum by (job) (orch:node_up{role="manager"}) == floor(count by (job) (orch:node_up{role="manager"}) / 2) + 1
          and on (job) (orch:node_up{role="manager"} == 0 unless on (job, id) orch:node_rebooting == 1)
          and on (job) orch:newest_manager
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} cannot lose another manager'
          description: 'Only {{ $value }} managers are up. Bring the lost ones back, or replace them.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#replace-a-manager
      - alert: OrchNodeDown
        expr: max by (job, node) (orch:node_up == 0 unless on (job, id) orch:node_rebooting == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.node }} is down'
          description: 'While there is a leader, its tasks move to other nodes where they can. Run `orch why {{ $labels.node }}`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-node-is-down
      - alert: OrchNodeNotScraped
        expr: |
          up{job=~"orch.*"} == 0
          and on (job, node) min by (job, node) (orch:node_up) == 1
          and on (job) orch:newest_manager
          unless on (job, node) orch:node_rebooting == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus does not reach node {{ $labels.node }}'
          description: 'The managers reach the node. A firewall may block {{ $labels.instance }}.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-node-is-down
      - alert: OrchEngineSilent
        expr: max by (job, node) (orch:engine_up == 0 unless on (job, id) orch:node_up == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The Docker Engine of {{ $labels.node }} does not answer'
          description: 'Tasks keep running there, but none can start or stop. Run `orch doctor`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#the-docker-engine-does-not-answer
      - alert: OrchDiskFull
        expr: 100 * min by (job, instance, node) (last_over_time(orch_disk_free_bytes[5m]) / last_over_time(orch_disk_size_bytes[5m])) < 10
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A disk of {{ or $labels.node $labels.instance }} is almost full'
          description: '{{ $value | printf "%.1f" }} % of the disk with the data of orch or of the Docker Engine is free.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-disk-is-full

      # Backups
      - alert: OrchBackupOverdue
        expr: |
          time() - max by (job) (
            max_over_time(orch_backup_timestamp_seconds[7d]) > 0 or orch:store_state_timestamp_seconds > 0
          ) > 2 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} has no recent backup'
          description: 'The state of the cluster was last saved {{ $value | humanizeDuration }} ago, by `orch cluster backup` or in a store.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup
      - alert: OrchStoreFailing
        expr: orch:store_state_failures > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The state of {{ $labels.job }} cannot be saved in the store {{ $labels.store }}'
          description: '`orch volume store ls` shows the error.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup
      - alert: OrchVolumeBackupFailing
        expr: orch:volume_backup_failures > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Backups of the volume {{ $labels.volume }} fail'
          description: '`orch volume backup {{ $labels.volume }}` tries again, and shows the error.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup
      - alert: OrchVolumeBackupOverdue
        expr: orch:volume_backup_overdue == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: 'The volume {{ $labels.volume }} has no recent backup'
          description: '`orch doctor` says why, and what to do.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup
      - alert: OrchVolumeBackupEmpty
        expr: orch:volume_backup_lacks_files > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'The backup of the volume {{ $labels.volume }} is empty, but should have files'
          description: '`orch doctor` says why, and what to do.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup
      - alert: OrchVolumeVerifyFailing
        expr: orch:volume_verify_failures > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The backup of the volume {{ $labels.volume }} fails its test restore'
          description: '`orch volume verify {{ $labels.volume }}` tries again, and shows the error.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#backup

      # Mirrored volumes. Each mount and failover is followed by a resync, with one current copy.
      - alert: OrchMirrorSingleCopy
        expr: orch:mirror_current_copies < 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The mirrored volume {{ $labels.volume }} has only one current copy'
          description: 'Its tasks cannot fail over. `orch doctor` says why, or how far the resync is.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-mirror-has-one-copy-or-is-full
      - alert: OrchMirrorFilling
        expr: 100 * orch:mirror_used_ratio >= 85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The mirrored volume {{ $labels.volume }} is almost full'
          description: '{{ $value | printf "%.0f" }} % of it is used. Raise x-orch.size in the compose file and deploy, or delete files.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-mirror-has-one-copy-or-is-full

      # Services
      - alert: OrchCrashLoop
        expr: orch:service_crash_loops > 0 unless orch:service_awaits_reboot
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: 'Tasks of {{ $labels.service }} fail again and again'
          description: 'Run `orch service logs {{ $labels.service }}`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-task-does-not-run
      - alert: OrchServiceDown
        expr: |
          orch:service_wanted_tasks > 0 and orch:service_running_tasks == 0
          unless orch:service_crash_loops > 0
          unless orch:service_awaits_reboot
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'No task of {{ $labels.service }} runs'
          description: 'Run `orch why {{ $labels.service }}`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-task-does-not-run
      - alert: OrchTasksMissing
        expr: |
          orch:service_wanted_tasks - (orch:service_running_tasks > 0) > 0
          unless orch:service_crash_loops > 0
          unless orch:service_awaits_reboot
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }} lacks {{ $value }} of its tasks'
          description: 'Run `orch why {{ $labels.service }}`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-task-does-not-run
      - alert: OrchUpdatePaused
        expr: orch:service_update_paused == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The update of {{ $labels.service }} is paused'
          description: '`orch service inspect --pretty {{ $labels.service }}` shows the reason.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#an-update-stops

      # Traffic
      - alert: OrchClientsRefused
        expr: |
          sum by (job) (
            rate(orch_verdicts_total{verdict="passed-no-backend"}[5m]) or rate(orch_drops_total{reason="no-backend"}[5m])
          ) > 0.1
          unless on (job) (orch:service_awaits_reboot and orch:service_running_tasks == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Clients of {{ $labels.job }} call a service without a ready task'
          description: '{{ $value | printf "%.1f" }} packets a second are refused. `orch net ls --all` shows the ports without backends.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#clients-get-no-answer
      - alert: OrchSlowConnections
        expr: |
          histogram_quantile(0.9, sum by (job, service, le) (rate(orch_frontend_handshake_seconds_bucket[5m]))) > 1
          and sum by (job, service) (rate(orch_frontend_handshake_seconds_count[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Connections to {{ $labels.service }} open slowly'
          description: 'More than a tenth of the TCP handshakes take over a second. Run `orch doctor`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#some-requests-time-out
      - alert: OrchNetworkFault
        expr: |
          sum by (job, instance, node, reason) (
            rate(orch_drops_total{reason=~"collision|in-clear|malformed|no-route|not-encrypted|rewrite|too-big"}[5m])
          ) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.node $labels.instance }} drops packets ({{ $labels.reason }})'
          description: '`orch net drops` explains the reason and shows an example.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#traffic-fails-on-one-node
      - alert: OrchHTTPErrors
        expr: |
          sum by (job, service) (rate(orch_http_requests_total{class="5xx", service!=""}[5m])) > 0.1
          and sum by (job, service) (rate(orch_http_requests_total{class="5xx"}[5m]))
            / sum by (job, service) (rate(orch_http_requests_total[5m])) > 0.05
          unless on (job, service) orch:service_awaits_reboot
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'More than 5 % of the requests to {{ $labels.service }} fail'
          description: 'Run `orch http ls` and `orch service logs {{ $labels.service }}`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#clients-get-errors
      - alert: OrchReplicaEjected
        expr: max by (job, service) (orch_ejected_tasks) > 0 unless on (job, service) orch:service_awaits_reboot
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A replica of {{ $labels.service }} gets no new clients'
          description: 'It fails its clients, and the other replicas serve them. `orch why {{ $labels.service }}` names it.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-replica-is-ejected
      - alert: OrchPathLossy
        # A node that has rebooted without a leader has no network plan, and answers no probe.
        expr: |
          max by (job, from, to) (orch_path_loss_ratio) > 0.05
          unless on (job, to) label_replace(orch_table_entries{table="endpoints"} == 0, "to", "$1", "node", "(.*)")
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Packets between {{ $labels.from }} and {{ $labels.to }} are lost'
          description: 'Run `orch why {{ $labels.to }}` and `orch doctor`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#packets-between-two-nodes-are-lost
      - alert: OrchTableFull
        expr: last_over_time(orch_table_entries{evicts="false"}[5m]) / last_over_time(orch_table_size{evicts="false"}[5m]) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The table {{ $labels.table }} of {{ or $labels.node $labels.instance }} is almost full'
          description: 'Connections that find no room may break. Run `orch doctor`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-table-of-connections-is-full
      - alert: OrchLookupsFail
        expr: |
          sum by (job, instance, node) (rate(orch_dns_queries_total{result=~"failed|timed-out"}[5m])) > 0.1
          and sum by (job, instance, node) (rate(orch_dns_queries_total{result=~"failed|timed-out"}[5m]))
            / sum by (job, instance, node) (rate(orch_dns_queries_total{source="forwarded"}[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Lookups of external names fail on {{ or $labels.node $labels.instance }}'
          description: 'Check the name servers in `/etc/resolv.conf` there, and in the `dns` key of its services.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#names-do-not-resolve

      # Certificates. orch renews them when a third of their life is left.
      - alert: OrchNodeCertificateExpires
        expr: |
          last_over_time(orch_node_certificate_expiry_timestamp_seconds[5m]) - time()
            < last_over_time(orch_node_certificate_life_seconds[5m]) / 4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ or $labels.node $labels.instance }} is not renewed'
          description: 'Other nodes refuse this one when its certificate has expired. Run `orch doctor` on it.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-node-is-refused
      - alert: OrchCAExpires
        expr: orch:ca_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate authority of {{ $labels.job }} expires within 30 days'
          description: 'Replace it with `orch ca rotate`.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-node-is-refused
      - alert: OrchHostCertificateExpires
        expr: |
          (orch:http_certificate_expiry_timestamp_seconds > 0) - time()
            < clamp_max(orch:http_certificate_life_seconds / 6, 21 * 86400)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.host }} expires soon, or has expired'
          description: '`orch http ls` says why it is not renewed.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-host-name-has-no-valid-certificate
      - alert: OrchHostCertificateMissing
        expr: orch:http_certificate_expiry_timestamp_seconds == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.host }} has no certificate'
          description: '`orch http ls` says what to do.'
          runbook_url: https://github.com/orch-dev/orch/blob/main/docs/on-call.md#a-host-name-has-no-valid-certificate
