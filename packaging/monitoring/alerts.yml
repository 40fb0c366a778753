# Alert rules for Prometheus. With several clusters, give their targets a label `cluster`.
# A dead daemon has no metrics, so the rules about leaders fall back on `up`.
groups:
  - name: mesos
    rules:
      - alert: MesosDaemonDown
        expr: up{job=~"mesos-.+"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't respond."
          description: "Check its machine, and the log of its service."
      - alert: MesosRosterNotApplied
        expr: max by (cluster, machine, state) (mesos_membership_machine_lagging) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "mesos-membership on {{ $labels.machine }} is {{ $labels.state }}."
          description: "Removed logins may still work there, and its certificate can expire. `mesos doctor` says what to do."
      - alert: MesosBackupFailed
        expr: mesos_membership_backup_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "The daily backup on {{ $labels.instance }} has failed."
          description: "`journalctl -u mesos-backup` there says why, and `systemctl start mesos-backup` repeats it."
      - alert: MesosNoLeader
        expr: >-
          (sum by (cluster) (mesos_master_elected) or 0 * sum by (cluster) (up{job=~"mesos-master.*"})) != 1
          or (absent(mesos_master_elected) unless on () up{job=~"mesos-master.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The cluster doesn't have exactly one leading master."
          description: "No task can be launched. Check ZooKeeper and the logs of the masters."
      - alert: MesosMasterWithoutZooKeeper
        expr: mesos_master_zookeeper_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "ZooKeeper doesn't respond to {{ $labels.instance }}."
          description: "This master can't lead. Check the servers in its --zk."
      - alert: MesosMasterQuorumMismatch
        expr: mesos_master_quorum_mismatch == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The number of masters doesn't fit the --quorum of {{ $labels.instance }}."
          description: "`mesos masters` lists them. Start the missing ones, or correct --quorum."
      - alert: MesosDaemonRestarting
        expr: resets(mesos_master_uptime_seconds[30m]) >= 3 or resets(mesos_agent_uptime_seconds[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          description: "The end of its log before each start says why."
      - alert: MesosMasterOverloaded
        expr: sum without (kind) (mesos_master_mailbox_events) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't keep up with its messages."
          description: "`mesos actors` shows which kind of message takes the time."
      - alert: MesosRegistrySlow
        expr: histogram_quantile(0.9, rate(mesos_registrar_store_duration_seconds_bucket[10m])) > 2.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs seconds to store a change of the registry."
          description: "The master exits if a write times out. Check the latency of ZooKeeper, or of the master's disk."
      - alert: MesosAgentsLost
        expr: increase(mesos_master_agent_unreachable_transitions_total{step="completed"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Agents of {{ $labels.instance }} have become unreachable."
          description: "`mesos agents` names them, with the reason."
      - alert: MesosAgentNotRegistered
        expr: mesos_agent_registered == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not registered with a master."
          description: "Check its --master, and that both can reach each other. Its log has details."
      - alert: MesosDiskFull
        expr: mesos_system_disk_free_bytes / mesos_system_disk_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The work directory of {{ $labels.instance }} has less than 10% free space."
          description: "Free space or enlarge the disk. On an agent, `mesos top --sort=disk` finds large sandboxes."
      - alert: MesosAgentRefusesTasks
        expr: mesos_agent_disk_pressure == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses new tasks, because its disk is nearly full."
          description: "Free space or inodes. A volume, or something outside of the tasks, has filled the disk."
      - alert: MesosTasksEvicted
        expr: increase(mesos_agent_executors_evicted_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has killed a task that filled its disk."
          description: "The agent's log names the task. Give it a `disk` limit, or let it write less."
      - alert: MesosCertificateExpiring
        expr: mesos_runtime_tls_certificate_remaining_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 14 days."
          description: "Replace its files. The daemon reads them without a restart."
      - alert: MesosSettingsUnusable
        expr: mesos_daemon_file_damaged == 1 or mesos_runtime_tls_files_unusable == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't use a changed file."
          description: "Its log names the file. Correct it before the next restart."
      - alert: MesosResourcesExhausted
        expr: mesos_master_resources_allocated{revocable="false"} / mesos_master_resources{revocable="false"} > 0.95
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "More than 95% of the resource {{ $labels.resource }} is allocated."
          description: "New tasks may have to wait. `mesos top` shows tasks that request more than they use."
      - alert: MesosFrameworkDisconnected
        expr: mesos_framework_subscribed == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The framework {{ $labels.framework }} is disconnected."
          description: "Start its scheduler. Its tasks are killed when its failover timeout ends."
      - alert: MesosFrameworkHoardsOffers
        expr: mesos_framework_offers > 0 and sum without (outcome) (increase(mesos_framework_offers_ended_total[5m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The framework {{ $labels.framework }} holds offers and answers none."
          description: "No other framework gets these resources. Restart its scheduler, or set the master's --offer_timeout."
      - alert: MesosTasksFailing
        expr: sum without (state) (increase(mesos_framework_tasks_ended_total{state=~"failed|error"}[10m])) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.framework }} keep failing."
          description: "`mesos ps --state=failed` lists them, and `mesos why` explains one."
      - alert: MesosSchedulerNotSubscribed
        expr: (sum by (cluster) (mesos_scheduler_subscribed) or 0 * sum by (cluster) (up{job=~"mesos-scheduler.*"})) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No scheduler is subscribed to the master."
          description: "Services aren't restarted and jobs don't run. Check the logs of the schedulers."
      - alert: MesosTasksWaiting
        expr: mesos_scheduler_tasks_waiting > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.instance }} find no agent."
          description: "`mesos status` lists the services and jobs that wait, and `mesos why` explains one."
      # These take the maximum over all schedulers, so that an alert outlasts a change of the leader.
      - alert: MesosServiceDown
        expr: >-
          max by (cluster, name) (mesos_scheduler_service_instances_available) == 0
          and max by (cluster, name) (mesos_scheduler_service_instances_wanted) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The service {{ $labels.name }} has no available instance."
          description: "`mesos why {{ $labels.name }}` explains it."
      - alert: MesosServiceShort
        expr: >-
          (max by (cluster, name) (mesos_scheduler_service_instances_available) > 0)
          < max by (cluster, name) (mesos_scheduler_service_instances_wanted)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The service {{ $labels.name }} is short of instances."
          description: "`mesos why {{ $labels.name }}` explains it."
      - alert: MesosProxyFault
        expr: max by (cluster) (mesos_scheduler_proxies_missing + mesos_scheduler_services_with_port_faults) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Published ports don't work on some agent."
          description: "`mesos status` names the services, and `mesos why mesos-proxy` explains a missing proxy."
      - alert: MesosServiceRestarting
        expr: max by (cluster, name) (increase(mesos_scheduler_service_restarts_total[30m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Instances of {{ $labels.name }} keep ending."
          description: "`mesos why {{ $labels.name }}` explains it."
      - alert: MesosJobFailed
        expr: max by (cluster, name) (mesos_scheduler_job_failing) == 1
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.name }} has failed, or a run was skipped or is in doubt."
          description: "`mesos why {{ $labels.name }}` explains it, and `mesos trigger` runs it again."
      # While no scheduler leads, the series is absent, and its last value counts.
      - alert: MesosJobOverdue
        expr: >-
          time() - (
            max by (cluster, name) (mesos_scheduler_job_due_timestamp_seconds)
            or (
              max by (cluster, name) (last_over_time(mesos_scheduler_job_due_timestamp_seconds[2d]))
              unless on (cluster) mesos_scheduler_elected == 1
            )
          ) > 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.name }} should have started more than an hour ago."
          description: "It finds no agent, its previous run hangs, or no scheduler leads. See `mesos status`."
      - alert: MesosUnknownTasksOrVolumes
        expr: max by (cluster) (mesos_scheduler_unknown_tasks_and_volumes) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The restored state doesn't know some tasks or volumes."
          description: "`mesos state unknown` lists them, and says what to do."
      - alert: MesosWorkloadsWithoutMetrics
        expr: mesos_scheduler_workloads_without_metrics > 0
        labels: {severity: warning}
        annotations:
          summary: "Some services or jobs of {{ $labels.instance }} have no metrics, and raise no alerts."
          description: "Move some of them to another scheduler."
