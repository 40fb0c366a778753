//! Runs a case by `docker run`, without Mesos.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use scheduler_formats::Document;
use serde_json::Value;
use tests::docker::Engine;

/// The statuses by which Docker and its process 1 say that the command didn't start.
const NOT_STARTED: [i32; 3] = [125, 126, 127];

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn tmpfs(entry: &Value) -> String {
    let Some(keys) = entry.as_object() else {
        return format!("--tmpfs={}", text(entry));
    };
    let options = keys.iter().filter_map(|(key, value)| match key.as_str() {
        "path" => None,
        "exec" => Some(key.clone()),
        "size" => Some(format!("size={}m", text(value))),
        _ => Some(format!("{key}={}", text(value))),
    });
    let options: Vec<_> = options.collect();
    format!("--tmpfs={}:{}", text(&entry["path"]), options.join(","))
}

/// Returns the options that mean the same as the keys of a definition, and the arguments that follow the image.
fn translate(keys: &str) -> (Vec<String>, Vec<String>) {
    let document = Document::parse(format!("---\n{{mem: 64, {keys}}}").as_bytes()).unwrap();
    let (mut options, mut arguments) = (Vec::new(), Vec::new());
    for (key, value) in document.value.as_object().unwrap() {
        match (key.as_str(), value) {
            ("command", Value::Array(words)) => arguments.extend(words.iter().map(text)),
            ("command", _) => {
                options.push("--entrypoint=/bin/sh".to_owned());
                arguments.extend(["-c".to_owned(), text(value)]);
            }
            ("entrypoint", _) => {
                let words = value
                    .as_array()
                    .map_or(std::slice::from_ref(value), Vec::as_slice);
                options.push(format!("--entrypoint={}", text(&words[0])));
                arguments.splice(..0, words[1..].iter().map(text));
            }
            ("env", Value::Object(all)) => {
                options.extend(
                    all.iter()
                        .map(|it| format!("--env={}={}", it.0, text(it.1))),
                );
            }
            ("kill_grace", _) => options.push("--stop-timeout=0".to_owned()),
            ("mem", _) => options.push(format!("--memory={}m", text(value))),
            ("hostname" | "init" | "network" | "read_only" | "user", _) => {
                options.push(format!("--{}={}", key.replace('_', "-"), text(value)));
            }
            ("ports", _) => options.push(format!("--publish={}", text(&value[0]["container"]))),
            ("shm_size", _) => options.push(format!("--shm-size={}m", text(value))),
            ("tmpfs", Value::Array(all)) => options.extend(all.iter().map(tmpfs)),
            ("tmpfs", _) => options.push(tmpfs(value)),
            ("ulimits", Value::Object(all)) => options.extend(all.iter().map(|(name, limit)| {
                let [soft, hard] = ["soft", "hard"].map(|it| text(limit.get(it).unwrap_or(limit)));
                format!("--ulimit={name}={soft}:{hard}")
            })),
            ("volumes", Value::Array(all)) => options.extend(all.iter().map(|volume| {
                let mode = volume.get("read_only").map(|_| "ro");
                let parts = [volume["host"].as_str(), volume["path"].as_str(), mode];
                format!(
                    "--volume={}",
                    Vec::from_iter(parts.into_iter().flatten()).join(":")
                )
            })),
            _ => panic!("Docker has no option for '{key}'"),
        }
    }
    if document.value.get("network").is_none() {
        options.push("--network=host".to_owned());
    }
    (options, arguments)
}

/// Runs an image, and stops it if it prints `ready`. Returns the words of its output, and its end.
pub(super) fn run(engine: &Engine, image: &str, keys: &str) -> String {
    let ((options, arguments), name) = (translate(keys), format!("{image}-bare"));
    let mut command = engine.client();
    command.args(["run", "--name", &name]).args(options);
    command.arg(image).args(arguments);
    let mut client = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let (mut words, mut is_stopped) = (Vec::new(), false);
    for line in BufReader::new(client.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        words.extend(line.split_whitespace().map(str::to_owned));
        if line == "ready" {
            engine.docker(&["stop", &name]);
            is_stopped = true;
        }
    }
    words.push(match client.wait().unwrap().code().unwrap() {
        _ if is_stopped => "-> killed".to_owned(),
        0 => "-> finished".to_owned(),
        status if NOT_STARTED.contains(&status) => "-> failed".to_owned(),
        status => format!("-> failed {status}"),
    });
    words.join(" ")
}
