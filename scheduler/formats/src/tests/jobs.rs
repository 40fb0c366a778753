//! Chronos' rules for jobs.

use scheduler_core::Timestamp;
use scheduler_core::spec::{Command, Network, Spec};
use scheduler_core::state::{RunResult, Workload};
use serde_json::{Value, json};

use super::{assert_contains, loaded, workload};
use crate::chronos;
use crate::marathon::write_app::extended;

fn job(fields: Value) -> Value {
    let usual = json!({"name": "Nightly report #1", "command": "x", "schedule": "R/2030-07-01T03:00:00Z/P1D"});
    extended(usual, fields)
}

fn time(text: &str) -> Timestamp {
    format!("2030-07-{text}:00Z").parse().unwrap()
}

/// Returns a job that was set on the first of the month, and has run once.
fn after_a_run(mut job: Workload) -> Workload {
    let settings = job.spec().job().unwrap().clone();
    job.runs.set_trigger(&settings, time("01T00:00"));
    let now = job.runs.next.unwrap();
    job.runs.advance(&settings, now);
    job.runs.finish(1, None, RunResult::Succeeded, now).unwrap();
    job
}

fn posted(old: &Workload, body: &Value) -> Spec {
    let mut new = chronos::read_job(body).unwrap().workloads.remove(0).spec;
    chronos::update(old, &mut new, time("01T12:00"));
    new
}

fn expression(spec: &Spec) -> &str {
    chronos::schedule_of(spec.job().unwrap()).unwrap().0
}

#[test]
fn a_job_reads_back_as_it_was_written() {
    let pairs = json!([{"key": "b", "value": "1"}, {"key": "a", "value": "2"}]);
    let external = json!({"containerPath": "/e", "external": {"name": "v", "provider": "local", "options": pairs}});
    let infos = json!([{"name": "n", "labels": pairs, "protocol": "IPv4"}, {"name": "m"}]);
    for fields in [
        json!({
            "epsilon": "PT30M", "async": true, "dataProcessingJobType": false, "executor": "", "executorFlags": "",
            "taskInfoData": "", "scheduleTimeZone": "PST", "arguments": ["-v"], "uris": ["file:///a"], "fetch": [],
            "environmentVariables": [{"name": "B", "value": "1"}, {"name": "A", "value": "2"}],
        }),
        json!({"command": "https://example.com/run.sh", "fetch": [{"uri": "file:///a", "output_file": "b"}]}),
        json!({"command": "", "shell": true, "container": {"type": "docker", "image": "i", "volumes": [{"containerPath": "/t"}, external]}}),
        json!({"container": {"type": "MESOS", "image": "i", "network": "HOST", "networkInfos": infos}}),
        json!({"container": {"type": "DOCKER", "network": "BRIDGE"}}),
    ] {
        let stored = loaded(&job(fields.clone()));
        let shown = chronos::job(&stored);
        assert_contains(&shown, &job(fields));
        assert_eq!(&posted(&stored, &shown), stored.spec());
    }
}

#[test]
fn fields_have_the_effect_that_chronos_gives_them() {
    let spec = |fields| loaded(&job(fields)).spec().clone();
    let fetched =
        spec(json!({"command": "http://example.com/a.sh", "uris": ["file:///b.tar"]})).task;
    assert_eq!(fetched.command, Command::Shell("'./a.sh'".to_owned()));
    assert!(fetched.fetch[0].extract && fetched.fetch[1].executable);
    let arguments = spec(json!({"arguments": ["-a", "b;"]}));
    assert_eq!(arguments.job().unwrap().arguments.as_deref(), Some("-a b"));
    let container = json!({"type": "MESOS", "image": "i", "network": "HOST", "networkName": "n"});
    let network = spec(json!({"container": container})).task.network;
    assert_eq!(network, Network::Named("n".to_owned()));
    let once = chronos::read_job(&json!({"name": "a", "command": "x"})).unwrap();
    assert_eq!(expression(&once.workloads[0].spec), "R1//PT24H");
}

#[test]
fn the_start_advances_in_zones_with_javas_names() {
    for (zone, offset) in [
        ("", "Z"),
        ("null", "Z"),
        ("PST", "-07:00"),
        ("GMT+2", "+02:00"),
        ("GMT-0330", "-03:30"),
    ] {
        let fields = json!({"schedule": "R3/2030-07-01T03:00:00Z/P1D", "scheduleTimeZone": zone});
        let old = after_a_run(loaded(&job(fields)));
        let shown = chronos::job(&old);
        assert_eq!(
            shown["schedule"],
            format!("R2/2030-07-02T03:00:00.000{offset}/P1D")
        );
        assert_eq!(&posted(&old, &shown), old.spec());
    }
}

#[test]
fn a_repeat_that_has_ended_begins_again_when_it_is_posted() {
    let body = job(json!({"schedule": "R1//PT1H"}));
    let old = after_a_run(loaded(&body));
    let shown = chronos::job(&old);
    assert_contains(
        &shown,
        &json!({"schedule": "R0/2030-07-01T01:00:00.000Z/PT1H", "disabled": true}),
    );
    assert_eq!(
        expression(&posted(&old, &body)),
        "R1/2030-07-01T12:00:00.000Z/PT1H"
    );
    assert_eq!(expression(&posted(&old, &shown)), "R1//PT1H");
    let paused = extended(body, json!({"disabled": true}));
    assert_eq!(expression(&posted(&old, &paused)), "R1//PT1H");
}

#[test]
fn pausing_keeps_what_only_the_short_form_has() {
    let old = workload(
        "job: a\nimage: i\nschedule: 0 3 * * *\nretry_delay: 5s\ntime_limit: 1500ms\nlabels: {a: b}\n\
         env: {T: {secret: t}}\nvolumes: [{path: k, secret: k}]",
    );
    let new = posted(
        &old,
        &extended(chronos::job(&old), json!({"disabled": true})),
    );
    assert_eq!(
        crate::differences(old.spec(), &new),
        ["disabled: false -> true"]
    );
}

#[test]
fn a_repeat_that_lies_in_the_past_is_reported() {
    let ended = |epsilon: &str| {
        let fields = json!({"schedule": "R10/2012-10-01T05:52:00Z/PT2S", "epsilon": epsilon});
        let found = chronos::read_job(&job(fields)).unwrap();
        Vec::from_iter(
            found
                .ended_schedules(time("01T00:00"))
                .into_iter()
                .map(|it| it.path),
        )
    };
    assert_eq!(ended("PT15M"), ["/schedule"]);
    assert_eq!(ended(""), [""; 0]);
}
