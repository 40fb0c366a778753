# Run with `promtool test rules alerts.test.yml`. In each case, the series labelled "ok" must raise no alert.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="mesos-agent", instance="a"}', values: 0x60}
      - {series: 'up{job="mesos-agent", instance="ok"}', values: 1x60}
      - {series: 'up{job="other", instance="b"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosDaemonDown
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, job: "mesos-agent", instance: "a"}
            exp_annotations:
              summary: "a doesn't respond."
              description: "Check its machine, and the log of its service."
  - interval: 1m
    input_series:
      - {series: 'mesos_membership_machine_lagging{instance="a", machine="10.0.0.4", state="silent"}', values: 1x60}
      - {series: 'mesos_membership_machine_lagging{instance="b", machine="10.0.0.4", state="silent"}', values: 1x60}
      - {series: 'mesos_membership_machine_lagging{instance="a", machine="ok", state="behind"}', values: 1x3}
      - {series: 'mesos_membership_backup_failed{instance="a"}', values: 0x50 1x10}
      - {series: 'mesos_membership_backup_failed{instance="ok"}', values: 1x50 0x10}
    alert_rule_test:
      - alertname: MesosBackupFailed
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "The daily backup on a has failed."
              description: "`journalctl -u mesos-backup` there says why, and `systemctl start mesos-backup` repeats it."
      - alertname: MesosRosterNotApplied
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, machine: "10.0.0.4", state: "silent"}
            exp_annotations:
              summary: "mesos-membership on 10.0.0.4 is silent."
              description: "Removed logins may still work there, and its certificate can expire. `mesos doctor` says what to do."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_elected{cluster="x", instance="a"}', values: 0x60}
      - {series: 'mesos_master_elected{cluster="ok", instance="b"}', values: 1x60}
      - {series: 'mesos_master_elected{cluster="ok", instance="c"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosNoLeader
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "x"}
            exp_annotations:
              summary: "The cluster doesn't have exactly one leading master."
              description: "No task can be launched. Check ZooKeeper and the logs of the masters."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_zookeeper_connected{instance="a"}', values: 0x60}
      - {series: 'mesos_master_zookeeper_connected{instance="ok"}', values: 1x60}
    alert_rule_test:
      - alertname: MesosMasterWithoutZooKeeper
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a"}
            exp_annotations:
              summary: "ZooKeeper doesn't respond to a."
              description: "This master can't lead. Check the servers in its --zk."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_quorum_mismatch{instance="a"}', values: 1x60}
      - {series: 'mesos_master_quorum_mismatch{instance="ok"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosMasterQuorumMismatch
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "The number of masters doesn't fit the --quorum of a."
              description: "`mesos masters` lists them. Start the missing ones, or correct --quorum."
  - interval: 1m
    input_series:
      - {series: 'mesos_agent_uptime_seconds{instance="a"}', values: 0+60x30 0+60x5 0+60x5 0+60x20}
      - {series: 'mesos_master_uptime_seconds{instance="ok"}', values: 0+60x40 0+60x20}
    alert_rule_test:
      - alertname: MesosDaemonRestarting
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a keeps restarting."
              description: "The end of its log before each start says why."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_mailbox_events{instance="a", kind="messages"}', values: 20000x60}
      - {series: 'mesos_master_mailbox_events{instance="ok", kind="messages"}', values: 5x60}
    alert_rule_test:
      - alertname: MesosMasterOverloaded
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a can't keep up with its messages."
              description: "`mesos actors` shows which kind of message takes the time."
  - interval: 1m
    input_series:
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="a", le="2.5"}', values: 0x60}
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="a", le="5"}', values: 0+1x60}
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="a", le="+Inf"}', values: 0+1x60}
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="ok", le="2.5"}', values: 0+1x60}
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="ok", le="5"}', values: 0+1x60}
      - {series: 'mesos_registrar_store_duration_seconds_bucket{instance="ok", le="+Inf"}', values: 0+1x60}
    alert_rule_test:
      - alertname: MesosRegistrySlow
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a needs seconds to store a change of the registry."
              description: "The master exits if a write times out. Check the latency of ZooKeeper, or of the master's disk."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_agent_unreachable_transitions_total{instance="a", step="completed"}', values: 0x50 1x10}
      - {series: 'mesos_master_agent_unreachable_transitions_total{instance="ok", step="completed"}', values: 7x60}
    alert_rule_test:
      - alertname: MesosAgentsLost
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a", step: "completed"}
            exp_annotations:
              summary: "Agents of a have become unreachable."
              description: "`mesos agents` names them, with the reason."
  - interval: 1m
    input_series:
      - {series: 'mesos_agent_registered{instance="a"}', values: 0x60}
      - {series: 'mesos_agent_registered{instance="ok"}', values: 1x57 0x3}
    alert_rule_test:
      - alertname: MesosAgentNotRegistered
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a is not registered with a master."
              description: "Check its --master, and that both can reach each other. Its log has details."
  - interval: 1m
    input_series:
      - {series: 'mesos_system_disk_free_bytes{instance="a"}', values: 5x60}
      - {series: 'mesos_system_disk_bytes{instance="a"}', values: 100x60}
      - {series: 'mesos_system_disk_free_bytes{instance="ok"}', values: 50x60}
      - {series: 'mesos_system_disk_bytes{instance="ok"}', values: 100x60}
    alert_rule_test:
      - alertname: MesosDiskFull
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "The work directory of a has less than 10% free space."
              description: "Free space or enlarge the disk. On an agent, `mesos top --sort=disk` finds large sandboxes."
  - interval: 1m
    input_series:
      - {series: 'mesos_agent_disk_pressure{instance="a"}', values: 1x60}
      - {series: 'mesos_agent_disk_pressure{instance="ok"}', values: 0x58 1 1}
      - {series: 'mesos_agent_executors_evicted_total{instance="a"}', values: 0x55 1x4}
      - {series: 'mesos_agent_executors_evicted_total{instance="ok"}', values: 3x60}
    alert_rule_test:
      - alertname: MesosAgentRefusesTasks
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a refuses new tasks, because its disk is nearly full."
              description: "Free space or inodes. A volume, or something outside of the tasks, has filled the disk."
      - alertname: MesosTasksEvicted
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "a has killed a task that filled its disk."
              description: "The agent's log names the task. Give it a `disk` limit, or let it write less."
  - interval: 1m
    input_series:
      - {series: 'mesos_runtime_tls_certificate_remaining_seconds{instance="a"}', values: 86400x60}
      - {series: 'mesos_runtime_tls_certificate_remaining_seconds{instance="ok"}', values: 8640000x60}
    alert_rule_test:
      - alertname: MesosCertificateExpiring
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "The certificate of a expires within 14 days."
              description: "Replace its files. The daemon reads them without a restart."
  - interval: 1m
    input_series:
      - {series: 'mesos_daemon_file_damaged{instance="a", file="acls"}', values: 1x60}
      - {series: 'mesos_runtime_tls_files_unusable{instance="ok"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosSettingsUnusable
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a", file: "acls"}
            exp_annotations:
              summary: "a can't use a changed file."
              description: "Its log names the file. Correct it before the next restart."
  - interval: 1m
    input_series:
      - {series: 'mesos_master_resources{resource="mem", revocable="false"}', values: 100x60}
      - {series: 'mesos_master_resources_allocated{resource="mem", revocable="false"}', values: 99x60}
      - {series: 'mesos_master_resources{resource="gpus", revocable="false"}', values: 0x60}
      - {series: 'mesos_master_resources_allocated{resource="gpus", revocable="false"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosResourcesExhausted
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, resource: "mem", revocable: "false"}
            exp_annotations:
              summary: "More than 95% of the resource mem is allocated."
              description: "New tasks may have to wait. `mesos top` shows tasks that request more than they use."
  - interval: 1m
    input_series:
      - {series: 'mesos_framework_subscribed{framework="batch"}', values: 0x60}
      - {series: 'mesos_framework_subscribed{framework="ok"}', values: 1x60}
    alert_rule_test:
      - alertname: MesosFrameworkDisconnected
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, framework: "batch"}
            exp_annotations:
              summary: "The framework batch is disconnected."
              description: "Start its scheduler. Its tasks are killed when its failover timeout ends."
  - interval: 1m
    input_series:
      - {series: 'mesos_framework_offers{framework="batch"}', values: 3x60}
      - {series: 'mesos_framework_offers_ended_total{framework="batch", outcome="declined"}', values: 9x60}
      - {series: 'mesos_framework_offers{framework="ok"}', values: 3x60}
      - {series: 'mesos_framework_offers_ended_total{framework="ok", outcome="declined"}', values: 0+5x60}
    alert_rule_test:
      - alertname: MesosFrameworkHoardsOffers
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, framework: "batch"}
            exp_annotations:
              summary: "The framework batch holds offers and answers none."
              description: "No other framework gets these resources. Restart its scheduler, or set the master's --offer_timeout."
  - interval: 1m
    input_series:
      - {series: 'mesos_framework_tasks_ended_total{framework="batch", state="failed"}', values: 0+1x60}
      - {series: 'mesos_framework_tasks_ended_total{framework="ok", state="finished"}', values: 0+9x60}
    alert_rule_test:
      - alertname: MesosTasksFailing
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, framework: "batch"}
            exp_annotations:
              summary: "Tasks of batch keep failing."
              description: "`mesos ps --state=failed` lists them, and `mesos why` explains one."
  - interval: 1m
    input_series:
      - {series: 'mesos_scheduler_subscribed{cluster="x", instance="a"}', values: 0x60}
      - {series: 'mesos_scheduler_subscribed{cluster="ok", instance="b"}', values: 1x60}
      - {series: 'mesos_scheduler_subscribed{cluster="ok", instance="c"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosSchedulerNotSubscribed
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "x"}
            exp_annotations:
              summary: "No scheduler is subscribed to the master."
              description: "Services aren't restarted and jobs don't run. Check the logs of the schedulers."
  - interval: 1m
    input_series:
      - {series: 'mesos_scheduler_tasks_waiting{instance="a"}', values: 2x60}
      - {series: 'mesos_scheduler_tasks_waiting{instance="ok"}', values: 0x55 2x5}
    alert_rule_test:
      - alertname: MesosTasksWaiting
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "Tasks of a find no agent."
              description: "`mesos status` lists the services and jobs that wait, and `mesos why` explains one."
  # Dead daemons: only `up` is left. The cluster "ok" has lost one of two, and "plain" has no scheduler.
  - interval: 1m
    input_series:
      - {series: 'up{job="mesos-master", cluster="x", instance="a"}', values: 1x10 0x50}
      - {series: 'mesos_master_elected{cluster="x", instance="a"}', values: 1x10 stale}
      - {series: 'up{job="mesos-scheduler", cluster="x", instance="b"}', values: 1x10 0x50}
      - {series: 'mesos_scheduler_subscribed{cluster="x", instance="b"}', values: 1x10 stale}
      - {series: 'up{job="mesos-master", cluster="ok", instance="c"}', values: 0x60}
      - {series: 'mesos_master_elected{cluster="ok", instance="d"}', values: 1x60}
      - {series: 'up{job="mesos-scheduler", cluster="ok", instance="e"}', values: 0x60}
      - {series: 'mesos_scheduler_subscribed{cluster="ok", instance="f"}', values: 1x60}
      - {series: 'mesos_master_elected{cluster="plain", instance="g"}', values: 1x60}
    alert_rule_test:
      - alertname: MesosNoLeader
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "x"}
            exp_annotations: &no_leader
              summary: "The cluster doesn't have exactly one leading master."
              description: "No task can be launched. Check ZooKeeper and the logs of the masters."
      - alertname: MesosSchedulerNotSubscribed
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "x"}
            exp_annotations:
              summary: "No scheduler is subscribed to the master."
              description: "Services aren't restarted and jobs don't run. Check the logs of the schedulers."
  # Service discovery has removed all targets.
  - interval: 1m
    input_series:
      - {series: 'up{job="mesos-master", instance="a"}', values: 1x10 stale}
      - {series: 'mesos_master_elected{instance="a"}', values: 1x10 stale}
    alert_rule_test:
      - alertname: MesosNoLeader
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: *no_leader
  - interval: 1m
    input_series:
      - {series: 'mesos_scheduler_service_instances_wanted{name="down"}', values: 3x60}
      - {series: 'mesos_scheduler_service_instances_available{name="down"}', values: 0x60}
      - {series: 'mesos_scheduler_service_instances_wanted{name="short"}', values: 3x60}
      - {series: 'mesos_scheduler_service_instances_available{name="short"}', values: 2x60}
      - {series: 'mesos_scheduler_service_instances_wanted{name="ok"}', values: 3x60}
      - {series: 'mesos_scheduler_service_instances_available{name="ok"}', values: 3x55 2x5}
      - {series: 'mesos_scheduler_service_instances_wanted{name="ok/stopped"}', values: 0x60}
      - {series: 'mesos_scheduler_service_instances_available{name="ok/stopped"}', values: 0x60}
      - {series: 'mesos_scheduler_service_restarts_total{name="short"}', values: 0+1x60}
      - {series: 'mesos_scheduler_service_restarts_total{name="ok"}', values: 90x55 91x5}
      - {series: 'mesos_scheduler_proxies_missing{instance="a"}', values: 0x60}
      - {series: 'mesos_scheduler_services_with_port_faults{instance="a"}', values: 0x50 2x10}
      - {series: 'mesos_scheduler_job_failing{name="backup"}', values: 0x58 1x2}
      - {series: 'mesos_scheduler_job_failing{name="ok"}', values: 1x30 0x30}
      - {series: 'mesos_scheduler_unknown_tasks_and_volumes{cluster="a"}', values: 2x60}
      - {series: 'mesos_scheduler_unknown_tasks_and_volumes{cluster="ok"}', values: 0x55 2x5}
      - {series: 'mesos_scheduler_workloads_without_metrics{instance="a"}', values: 1x60}
      - {series: 'mesos_scheduler_workloads_without_metrics{instance="ok"}', values: 0x60}
    alert_rule_test:
      - alertname: MesosServiceDown
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, name: "down"}
            exp_annotations:
              summary: "The service down has no available instance."
              description: "`mesos why down` explains it."
      - alertname: MesosServiceShort
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, name: "short"}
            exp_annotations:
              summary: "The service short is short of instances."
              description: "`mesos why short` explains it."
      - alertname: MesosProxyFault
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Published ports don't work on some agent."
              description: "`mesos status` names the services, and `mesos why mesos-proxy` explains a missing proxy."
      - alertname: MesosServiceRestarting
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, name: "short"}
            exp_annotations:
              summary: "Instances of short keep ending."
              description: "`mesos why short` explains it."
      - alertname: MesosJobFailed
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, name: "backup"}
            exp_annotations:
              summary: "The job backup has failed, or a run was skipped or is in doubt."
              description: "`mesos why backup` explains it, and `mesos trigger` runs it again."
      - alertname: MesosUnknownTasksOrVolumes
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "a"}
            exp_annotations:
              summary: "The restored state doesn't know some tasks or volumes."
              description: "`mesos state unknown` lists them, and says what to do."
      - alertname: MesosWorkloadsWithoutMetrics
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a"}
            exp_annotations:
              summary: "Some services or jobs of a have no metrics, and raise no alerts."
              description: "Move some of them to another scheduler."
  # A job that waits, one whose scheduler has died, one that runs on time, and one that was removed.
  - interval: 1m
    input_series:
      - {series: 'mesos_scheduler_elected{cluster="x"}', values: 1x120}
      - {series: 'mesos_scheduler_job_due_timestamp_seconds{cluster="x", name="backup"}', values: 1200x120}
      - {series: 'mesos_scheduler_elected{cluster="dead"}', values: 1x10 stale}
      - {series: 'mesos_scheduler_job_due_timestamp_seconds{cluster="dead", name="backup"}', values: 1200x10 stale}
      - {series: 'mesos_scheduler_job_due_timestamp_seconds{cluster="x", name="ok"}', values: 1200x20 87600x100}
      - {series: 'mesos_scheduler_job_due_timestamp_seconds{cluster="x", name="ok/removed"}', values: 1200x10 stale}
    alert_rule_test:
      - alertname: MesosJobOverdue
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "x", name: "backup"}
            exp_annotations: &overdue
              summary: "The job backup should have started more than an hour ago."
              description: "It finds no agent, its previous run hangs, or no scheduler leads. See `mesos status`."
          - exp_labels: {severity: critical, cluster: "dead", name: "backup"}
            exp_annotations: *overdue
  # The rule in docs/operate/monitoring.md: a job succeeds once, and another is removed.
  - interval: 5m
    input_series:
      - {series: 'mesos_scheduler_job_last_success_timestamp_seconds{name="shop/backup"}', values: 0x340}
      - {series: 'mesos_scheduler_job_last_success_timestamp_seconds{name="removed"}', values: 0x2 stale}
    promql_expr_test:
      - expr: &backup absent(time() - mesos_scheduler_job_last_success_timestamp_seconds{name="shop/backup"} < 26 * 3600)
        eval_time: 25h
        exp_samples: []
      - {expr: *backup, eval_time: 27h, exp_samples: [{labels: "{}", value: 1}]}
      - expr: absent(time() - mesos_scheduler_job_last_success_timestamp_seconds{name="removed"} < 26 * 3600)
        eval_time: 1h
        exp_samples: [{labels: "{}", value: 1}]
