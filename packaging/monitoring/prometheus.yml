# A configuration of Prometheus for daemons that you start yourself; docs/start/production.md has one for `mesos init`.
# List all your daemons as targets: each serves only its own metrics, also a master that doesn't lead. Remove the job of
# a daemon that you don't run.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: mesos-master
    static_configs:
      - targets: ["127.0.0.1:5050"]
  - job_name: mesos-agent
    static_configs:
      - targets: ["127.0.0.1:5051"]
  - job_name: mesos-scheduler
    static_configs:
      - targets: ["127.0.0.1:8080"]
