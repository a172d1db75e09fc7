# SPDX-License-Identifier: GPL-2.0-or-later
# Alerting rules for Prometheus. They expect that the job which asks the hosts is named virtxd.
# Each host counts the whole cluster, so rules about the cluster take the highest count of all hosts.
groups:
  - name: virtxd
    rules:
      - alert: VirtxdAway
        expr: up{job="virtxd"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot ask virtxd on {{ $labels.instance }}"
          description: "Run virtx cluster status. If the host is active, check the token and the certificate of Prometheus."
      - alert: VirtxdDependencyAway
        expr: virtxd_dependency_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "virtxd on {{ $labels.instance }} gets no answer of {{ $labels.dependency }}"
          description: "Run virtxd doctor on that host."
      - alert: VirtxdFaults
        expr: virtxd_faults > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "virtxd on {{ $labels.instance }} reports faults"
          description: "Run virtx cluster status."
      - alert: VirtxdDefect
        expr: increase(virtxd_defects_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "virtxd on {{ $labels.instance }} had an internal error"
          description: "Report it with the lines of journalctl -u virtxd."
      - alert: VirtxdFiguresOld
        expr: virtxd_sample_age_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The metrics of {{ $labels.instance }} are more than five minutes old"
          description: "Run virtxd doctor on that host. Raise this limit if its sample-interval is longer."
      - alert: VirtxdCertificateEnds
        expr: virtxd_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within a week"
          description: "It should have been renewed. Run virtxd doctor on that host."
      - alert: VirtxdAuditFails
        expr: increase(virtxd_audit_write_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log"
          description: "Check the disk of /var/lib/virtxd."
      - alert: VirtxdHostFailed
        expr: max by (job) (virtxd_cluster_hosts{state="failed"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A host of the cluster has failed"
          description: "Run virtx host list."
      - alert: VirtxdVmCrashed
        expr: virtxd_vm_state{state="crashed"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "VM {{ $labels.name }} has crashed"
          description: "Run virtx vm console {{ $labels.uuid }} --log."
      - alert: VirtxdOperationsFail
        expr: increase(virtxd_operations_ended_total{state="failed"}[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "Several operations have failed on {{ $labels.instance }}"
          description: "Run virtx operation list."
      - alert: VirtxdMigrationStuck
        expr: virtxd_operation_age_seconds{operation="VmMigrate"} > 1800
        labels: { severity: warning }
        annotations:
          summary: "A migration from {{ $labels.instance }} has run for more than half an hour"
          description: "Run virtx operation list. virtx vm migrate --abort ends it."
      - alert: VirtxdMemoryOvercommitted
        expr: virtxd_host_memory_headroom_bytes < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The VMs of {{ $labels.instance }} have more memory than the host allows"
          description: "It takes no more guests. Run virtx cluster rebalance."
      - alert: VirtxdPoolUnusable
        expr: virtxd_pool_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot use the pool {{ $labels.path }}"
          description: "Run virtx storage list."
      - alert: VirtxdPoolFilling
        expr: min by (job, path) (virtxd_pool_free_bytes / virtxd_pool_capacity_bytes) < 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The pool {{ $labels.path }} has less than a tenth of its space left"
          description: "Guests are paused when it is full. Enlarge it, or run virtx trash empty."
      - alert: VirtxdHaVmBlocked
        expr: max by (job) (virtxd_ha_vms{state="blocked"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A VM with high availability is down, and stays so"
          description: "Run virtx ha status."
      - alert: VirtxdHaRestartSlow
        expr: max by (job) (sum without (state) (virtxd_ha_vms{state=~"uncertain|waiting|starting"})) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The restart of a VM takes too long"
          description: "Run virtx ha status."
      - alert: VirtxdBackupOverdue
        expr: time() - virtxd_backup_due_timestamp_seconds > 6 * 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The backup of VM {{ $labels.name }} is six hours late"
          description: "Run virtx cluster status. virtx vm get shows its last good backup."
      - alert: VirtxdBackupNotOffsite
        expr: virtxd_backup_offsite_behind == 1
        for: 24h
        labels: { severity: warning }
        annotations:
          summary: "The off-site copy of VM {{ $labels.name }} has been behind for a day"
          description: "Run virtx cluster status, and virtx operation list."
      - alert: VirtxdHaVmUnprotected
        expr: max by (job) (virtxd_ha_vms{state="unprotected"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A VM with high availability would not be restarted"
          description: "Run virtx ha status."
      - alert: VirtxdHaHostLost
        expr: max by (job) (sum without (state) (virtxd_ha_hosts{state=~"isolated|suspect|fenced|dead"})) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A host is lost or cut off"
          description: "Run virtx ha status."
      - alert: VirtxdHaRestarted
        expr: increase(virtxd_ha_restarts_total{result="completed"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "High availability has restarted a VM on {{ $labels.instance }}"
          description: "A guest has crashed, or lost its host. Run virtx ha status."
      - alert: VirtxdHaFrozen
        expr: max by (job) (virtxd_ha_frozen) == 1
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "High availability has been frozen for four hours"
          description: "If that was forgotten, run virtx ha thaw."
