//! Fuzzes the scheduler's readers: JSON and YAML, and the three formats of services and jobs.

use scheduler_formats::{Document, chronos, marathon};
use serde_json::Value;

/// Asserts that JSON has the values that `serde_json` finds, and that each finding has a line.
pub(crate) fn run(data: &[u8]) {
    let Ok(document) = Document::parse(data) else {
        return;
    };
    let value = &document.value;
    if let Ok(json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_slice::<Value>(data) {
        assert_eq!(*value, json);
    }
    for read in [
        scheduler_formats::read(value),
        marathon::read_app(value),
        marathon::read_pod(value),
        marathon::read_group(value, "base"),
        chronos::read_job(value),
    ] {
        let findings = read.map_or_else(|mistakes| mistakes, |found| found.warnings);
        for finding in findings {
            // Only a list of several YAML documents, or of none, has no line itself.
            let line = document.line(&finding.path);
            assert!(line.is_some() || value.is_array(), "{finding:?}");
        }
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    crate::owned(&[
        b"service: web\ncommand: serve $PORT\ninstances: 2\ncpus: 0.5\nmem: 1GB\nports: [http]\n\
          env: &env {A: b}\n---\njob: night\ncommand: |\n  true\nschedule: '0 3 * * *'\n",
        b"- &base {service: a, command: x}\n- <<: *base\n  service: b\n",
        br#"{"id": "/a/web", "cmd": "serve", "instances": 2, "mem": 64, "env": {"A": "b"},
            "constraints": [["hostname", "GROUP_BY", "3"]], "dependencies": ["../db"],
            "container": {"type": "DOCKER", "docker": {"image": "nginx"},
              "portMappings": [{"containerPort": 80, "servicePort": 10000}],
              "volumes": [{"containerPath": "d", "mode": "RW", "persistent": {"size": 10}}]},
            "networks": [{"mode": "container/bridge"}], "backoffSeconds": 1,
            "healthChecks": [{"protocol": "MESOS_HTTP", "portIndex": 0, "intervalSeconds": 5}],
            "upgradeStrategy": {"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0}}"#,
        br#"{"id": "/g", "groups": [{"id": "h", "apps": [{"id": "a", "args": ["x"]}]}]}"#,
        br#"{"id": "/pod", "containers": [{"name": "c", "resources": {"cpus": 0.1, "mem": 32},
            "exec": {"command": {"shell": "x"}}, "endpoints": [{"name": "e", "hostPort": 0}]}]}"#,
        br#"[{"name": "j", "command": "x", "schedule": "R5/2030-01-01T00:00:00Z/PT10M",
            "scheduleTimeZone": "Europe/Berlin", "epsilon": "PT60S", "retries": 2},
            {"name": "k", "command": "x", "parents": ["j"]}]"#,
    ])
}
