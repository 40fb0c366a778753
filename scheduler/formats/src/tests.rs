mod applications;
mod apps;
mod doubts;
mod files;
mod hints;
mod image_settings;
mod jobs;
mod networks;
mod order;
mod pods;
mod schema;
mod volumes;
mod warnings;

use std::sync::Arc;

use scheduler_core::Timestamp;
use scheduler_core::spec::{Count, Engine, HostPort, Network};
use scheduler_core::state::{Delay, Revision, Workload};
use serde_json::json;

use super::*;

const SHORT: &str = "\
service: shop/web
image: nginx:1.27
instances: 3
mem: 1GB
ports: [{name: http, container: 80}, admin]
health: /health
ready: {path: /ready, interval: 500ms}
env: {VERSION: 1.10, COUNTRY: no, TOKEN: {secret: shop/token}}
constraints: [rack LIKE a|b]
spread: '@zone'
volumes: [{path: /var/lib/data, size: 100}]
";

/// An export of Marathon 1.4, which has the old and the new forms side by side.
const OLD_APP: &str = r#"{
	"id": "/web", "cmd": null, "args": ["-v"], "cpus": "0.5", "executor": "", "storeUrls": [],
	"container": {"type": "DOCKER", "volumes": [], "docker": {
		"image": "nginx", "network": "BRIDGE", "parameters": [{"key": "dns", "value": "::1"}],
		"portMappings": [{"containerPort": 80, "hostPort": 8080, "servicePort": 10001}]}},
	"ports": [10001], "portDefinitions": [{"port": 10001}],
	"uris": ["file:///a.tgz"], "fetch": [{"uri": "file:///a.tgz", "cache": true}],
	"healthChecks": [{"protocol": "TCP", "path": "/"}, {"protocol": "COMMAND", "command": {"value": "true"}}],
	"tasks": [], "tasksRunning": 1, "version": "2017-01-01T00:00:00.000Z"
}"#;

const JOB: &str = r#"{"name": "backup", "command": "run", "schedule": "R/2016-01-01T08:00:00.000Z/PT15M",
    "epsilon": "PT30M", "async": false, "cpus": "0.5", "owner": "ops", "successCount": 7,
    "container": {"type": "docker", "image": "tool", "network": "BRIDGE"}, "uris": ["file:///x"],
    "environmentVariables": [{"name": "A", "value": "b"}], "constraints": [["rack", "EQUALS", "1"]]}"#;

fn definitions(text: &str) -> Definitions {
    read(&Document::parse(text.as_bytes()).unwrap().value).unwrap()
}

fn workload(text: &str) -> Workload {
    let found = definitions(text);
    assert_eq!(found.warnings, []);
    first_workload(found)
}

/// Reads a definition that may have warnings.
fn loaded(value: &Value) -> Workload {
    first_workload(read(value).unwrap())
}

/// Checks that `shown` has all that was `written`, as Salt does.
#[track_caller]
fn assert_contains(shown: &Value, written: &Value) {
    match (shown, written) {
        (Value::Object(_), Value::Object(entries)) => {
            entries
                .iter()
                .for_each(|(key, it)| assert_contains(&shown[key], it));
        }
        (Value::Array(all), Value::Array(items)) if all.len() == items.len() => {
            all.iter()
                .zip(items)
                .for_each(|(shown, it)| assert_contains(shown, it));
        }
        _ => assert_eq!(shown, written),
    }
}

fn first_workload(mut found: Definitions) -> Workload {
    let Definition { name, spec, .. } = found.workloads.remove(0);
    let (version, config) = (Timestamp(1), Timestamp(1));
    Workload::new(
        name,
        Arc::new(Revision {
            number: None,
            unresolved: None,
            undo: None,
            version,
            config,
            spec,
            author: None,
            has_bounded_limits: false,
        }),
    )
}

/// Returns each mistake as `line path message`.
fn mistakes(text: &str) -> String {
    let document = match Document::parse(text.as_bytes()) {
        Ok(document) => document,
        Err(error) => return error.to_string(),
    };
    let line = |it: &Finding| {
        format!(
            "{} {} {}\n",
            document.line(&it.path).unwrap_or(0),
            it.path,
            it.message
        )
    };
    read(&document.value)
        .unwrap_err()
        .iter()
        .map(line)
        .collect()
}

#[test]
fn the_short_form_keeps_texts_as_they_were_written() {
    let app = marathon::app(&workload(SHORT), &workload(SHORT).current);
    assert_eq!(
        app["env"],
        json!({"VERSION": "1.10", "COUNTRY": "no", "TOKEN": {"secret": "shop/token"}})
    );
    assert_eq!(app["mem"], 1024.0);
    assert_eq!(app["readinessChecks"][0]["intervalSeconds"], json!(1));
    assert_eq!(app["networks"], json!([{"mode": "container/bridge"}]));
    assert_eq!(app["container"]["volumes"][1]["hostPath"], "var-lib-data");
}

#[test]
fn forms_from_before_marathon_1_5_are_converted() {
    let workload = workload(OLD_APP);
    let task = &workload.spec().task;
    assert_eq!(task.network, Network::Bridge);
    let port = &task.ports[0];
    assert_eq!(
        (port.container, port.host, port.service),
        (80, HostPort::Fixed(8080), 10001)
    );
    assert_eq!(task.fetch.len(), 1);
}

#[test]
fn an_update_changes_only_what_it_names() {
    let fixed = "service: a\ncommand: [x]\nports: [{host: 80}, b]\nvolumes: [{path: k, secret: k}]";
    for text in [
        SHORT,
        OLD_APP,
        fixed,
        r#"{"id": "a", "cmd": "x", "ports": [0, 81]}"#,
    ] {
        let old = workload(text);
        let new = marathon::read_update(&old, &json!({"instances": 7, "args": null})).unwrap();
        assert_eq!(new.warnings, []);
        let changed = differences(old.spec(), &new.workloads[0].spec);
        assert_eq!(
            changed,
            [format!("instances: {} -> 7", old.count())],
            "{text}"
        );
    }
    let old = workload("service: a\ncommand: x\ninstances: per-agent");
    let new = marathon::read_update(&old, &json!({"args": ["y"], "ports": [5]})).unwrap();
    assert_eq!(
        new.workloads[0].spec.service().unwrap().count,
        Count::PerAgent
    );
}

#[test]
fn a_written_job_reads_the_same() {
    let old = workload(JOB);
    assert_eq!(workload(&chronos::job(&old).to_string()).spec(), old.spec());
}

#[test]
fn groups_resolve_relative_ids() {
    let found = definitions(
        r#"{"id": "shop", "groups": [{"id": "front", "dependencies": ["../db"],
            "apps": [{"id": "web", "cmd": "x", "dependencies": ["../db/main", "cache"]}]}]}"#,
    );
    assert_eq!(
        json!(found.groups),
        json!([["shop", []], ["shop/front", ["shop/db"]]])
    );
    let web = &found.workloads[0];
    assert_eq!(web.name.as_str(), "shop/front/web");
    assert_eq!(
        json!(web.spec.service().unwrap().dependencies),
        json!(["shop/db/main", "shop/front/cache"])
    );
}

#[test]
fn fields_without_effect_are_reported() {
    let found =
        definitions(r#"{"id": "a", "cmd": "x", "instance": 2, "role": "r", "unset": null}"#);
    let paths: Vec<_> = found.warnings.iter().map(|it| it.path.as_str()).collect();
    assert_eq!(paths, ["/role", "/instance"]);
}

#[test]
fn mistakes_have_a_line_and_a_path() {
    let cases = [
        (
            "service: a\ncommand: x\ninstance: 2",
            "3 /instance is not known here: did you mean 'instances'?",
        ),
        (
            "service: a\ncommand: x\nmem: lots",
            "3 /mem must be megabytes",
        ),
        (
            "service: a\ncommand: x\ncpus: -1",
            "3 /cpus must be a number from 0",
        ),
        (
            "service: a\ncommand: x\nports:\n- a\n- a",
            "5 /ports(1) name must be unique",
        ),
        (
            "service: a\ncommand: x\n---\njob: b\ncommand: x\nschedule: daily",
            "6 (1)/schedule 'daily' is not",
        ),
        (
            "job: b\ncommand: x\nschedule: 0 3 * * *\ntimezone: Mars",
            "4 /timezone 'Mars' is not",
        ),
        (
            "service: a\nservice: b",
            "line 2: 'service' is set twice: write a line `---`",
        ),
        ("service: a", "1 /command needs a command or an image"),
        ("", "0  defines no service"),
        ("{\"id\": \"a\",\n}", "line 2: invalid JSON: trailing comma"),
        (
            "{\"id\": \"a\", \"cmd\": \"x\",\n\t\"healthChecks\": [\n{\"port\": 70000}]}",
            "3 /healthChecks(0)/port must be",
        ),
        (
            r#"{"id": "a", "containers": []}"#,
            "1 /containers must be a list of 1 to 100",
        ),
    ];
    for (text, start) in cases {
        assert!(
            mistakes(text).starts_with(start),
            "{text}\n{}",
            mistakes(text)
        );
    }
}

#[test]
fn a_repeated_json_key_is_reported_with_its_line() {
    let text = "{\"id\": \"a\", \"env\": {\"A\": 1,\n\"A\": 2}}";
    let document = Document::parse(text.as_bytes()).unwrap();
    assert_eq!(document.value["env"]["A"], 2);
    let paths = Vec::from_iter(document.warnings.iter().map(|it| it.path.as_str()));
    assert_eq!((paths, document.line("/env/A")), (vec!["/env/A"], Some(2)));
}

#[test]
fn an_unknown_name_in_after_is_reported() {
    let found = definitions(
        "- {service: a, command: x, after: [db, bd]}\n- {service: db/main, command: x}",
    );
    let expected = Finding {
        path: "(0)/after".to_owned(),
        message: "names 'bd', which is not a service, job or group".to_owned(),
    };
    assert_eq!(found.unknown_dependencies(&Default::default()), [expected]);
}

#[test]
fn an_image_needs_a_certain_containerizer_only_for_its_features() {
    let private = r#"{"id": "a", "secrets": {"s": {"source": "/login"}},
        "container": {"type": "MESOS", "docker": {"image": "x", "pullConfig": {"secret": "s"}}}}"#;
    for (text, engine, secrets) in [
        ("service: a\nimage: x", Engine::Any, 0),
        (
            "service: a\nimage: x\ncontainerizer: docker",
            Engine::Docker,
            0,
        ),
        ("service: a\nimage: x\npull_secret: login", Engine::Mesos, 1),
        (
            "service: a\nimage: x\nvolumes: [{path: k, secret: k}]",
            Engine::Mesos,
            1,
        ),
        ("service: a\ncommand: x\nnetwork: apps", Engine::Mesos, 0),
        (private, Engine::Mesos, 1),
    ] {
        let old = workload(text);
        let task = &old.spec().task;
        assert_eq!(
            (task.engine(), task.secrets().count()),
            (engine, secrets),
            "{text}"
        );
        let scaled = marathon::read_update(&old, &json!({"instances": 2})).unwrap();
        assert_eq!(scaled.workloads[0].spec.task, *task, "{text}");
    }
}

#[test]
fn files_from_windows_read_the_same() {
    for text in [SHORT, OLD_APP] {
        assert_eq!(
            workload(&format!("\u{feff}{}", text.replace('\n', "\r\n"))),
            workload(text)
        );
    }
}

#[test]
fn aliases_work_but_cannot_explode() {
    let found = definitions("- &a {service: a, command: x}\n- {<<: *a, service: b}");
    assert_eq!(found.workloads[0].spec, found.workloads[1].spec);
    let level = |n: usize| format!("- &a{} [{}]\n", n + 1, format!("*a{n},").repeat(9));
    let text = format!("- &a0 x\n{}", (0..20).map(level).collect::<String>());
    assert!(mistakes(&text).contains("aliases repeat too much"));
    let level = |n: usize| format!("- &a{} [*a{n}]\n", n + 1);
    let text = format!("- &a0 x\n{}", (0..40).map(level).collect::<String>());
    assert!(mistakes(&text).contains("nested too deeply"));
}

#[test]
fn a_failing_service_says_when_it_is_tried_again() {
    let delay = Some(Delay {
        failures: 4,
        until: Timestamp(9000),
    });
    let status = status::Status::brief(
        &Workload {
            delay,
            ..workload(SHORT)
        },
        &Default::default(),
        Timestamp(1000),
    );
    assert_eq!(status.summary, "0/3, failing, next try in 8 s");
    assert_eq!(status.crashes, Some(4));
}

#[test]
fn a_singleton_is_one_in_both_forms_and_takes_no_setting_that_would_double_it() {
    let short = "service: lock\ncommand: x\nsingleton: true\n";
    let app = r#"{"id": "lock", "cmd": "x", "unreachableStrategy": "disabled",
        "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}"#;
    let is_singleton = |text| workload(text).spec().service().unwrap().is_singleton();
    assert!(is_singleton(short) && is_singleton(app));
    assert!(!is_singleton(
        "service: web\ncommand: x\nrollout: {min_healthy: 0, max_over: 0}"
    ));
    for more in [
        "instances: 2",
        "instances: per-agent",
        "rollout: {max_over: 1}",
    ] {
        let document = Document::parse(format!("{short}{more}").as_bytes()).unwrap();
        assert!(read(&document.value).is_err(), "{more}");
    }
}
