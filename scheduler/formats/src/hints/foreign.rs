//! Recognizes the files of other tools, and says what to write instead.

use serde_json::Value;

const COMPOSE: &str = "is a file of Docker Compose, which only `mesos deploy FILE` reads, and not together with \
    service files. See docs/run/compose.md";

const NOMAD: &str = "is a job of Nomad: write a document `service: NAME` or `job: NAME` in YAML for \
    each task, with `image`, `command`, `env`, `cpus` and `mem`. `count` becomes `instances`, and \
    `periodic` becomes `schedule`";

const DOCKERFILE: &str =
    "is a Dockerfile: build and push its image, and deploy `service: NAME` with `image: IMAGE`";

const CRONTAB: &str = "is a crontab: write a document `job: NAME` for each line, with `command` and \
    the five fields in quotes as `schedule`";

const MARKDOWN: &str = "is a block of Markdown: remove the lines with ```";

const SYSTEMD: &str = "is a unit of systemd: write `service: NAME`, with `ExecStart` as `command`";

/// Returns the advice for a parsed document that is in none of our formats.
pub(crate) fn of_value(document: &Value) -> Option<String> {
    let has = |key: &str| document.get(key).is_some();
    let kind = document.get("kind").and_then(Value::as_str);
    let advice = match (document, kind) {
        (Value::String(text), _) => of_text(text)?,
        (_, Some(kind)) if has("apiVersion") => {
            return Some(format!("is an object of Kubernetes: {}", kubernetes(kind)));
        }
        _ if has("Job") || has("TaskGroups") => NOMAD,
        _ if document.get("services").is_some_and(Value::is_object) => COMPOSE,
        _ => return None,
    };
    Some(advice.to_owned())
}

fn kubernetes(kind: &str) -> &'static str {
    match kind {
        "Deployment" | "StatefulSet" | "ReplicaSet" | "Pod" => {
            "write `service: NAME` with the container's `image` and `env`. `replicas` becomes \
             `instances`, `resources` become `cpus` and `mem`, and the probes `health` and `ready`"
        }
        "DaemonSet" => "write `service: NAME` with `image` and `instances: per-agent`",
        "Job" | "CronJob" => "write `job: NAME` with `image`, `command` and perhaps `schedule`",
        "Service" => "give a port of the service `publish: NUMBER`, or name the service in `uses`",
        "Ingress" => "run nginx, HAProxy or Traefik as a service that `uses` the others",
        "ConfigMap" => "put its data into `env` or `files` of the service",
        "Secret" => "store it with `mesos secrets set NAME`, and use it as {secret: NAME}",
        "PersistentVolumeClaim" => "give the service `volumes: [{path: /data, size: 1GB}]`",
        _ => "only `service: NAME` and `job: NAME` can be deployed",
    }
}

/// Returns the advice for a text that is neither YAML nor JSON, or that YAML takes for one value.
pub(crate) fn of_text(text: &str) -> Option<&'static str> {
    let is_content = |line: &&str| !line.trim().is_empty() && !line.starts_with(['#', '/']);
    let mut lines = text.lines().filter(is_content);
    let first = lines.clone().next()?;
    let is_time = |word: &str| word.chars().all(|it| "0123456789*/,-".contains(it));
    let times = first.split_whitespace().take_while(|it| is_time(it));
    match first.split(' ').next()? {
        word if word.starts_with("```") => Some(MARKDOWN),
        "FROM" => Some(DOCKERFILE),
        "[Unit]" | "[Service]" => Some(SYSTEMD),
        _ if times.count() == 5 => Some(CRONTAB),
        "variable" | "locals" if text.contains("job \"") => Some(NOMAD),
        _ => lines.any(|it| it.starts_with("job \"")).then_some(NOMAD),
    }
}
