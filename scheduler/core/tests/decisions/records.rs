//! The stored state of earlier releases.

use std::collections::BTreeMap;

use scheduler_core::records::{self, RecordError, Records};
use scheduler_core::spec::Engine;
use serde_json::Value;

use crate::cluster::name;

/// Returns the records that the first release has stored for a database, an image and a job.
fn first_format() -> Records {
    let all: BTreeMap<String, Value> = serde_json::from_str(include_str!("format-1.json")).unwrap();
    let record = |(key, value): (String, Value)| (key, value.to_string().into_bytes());
    all.into_iter().map(record).collect()
}

#[test]
fn the_first_format_opens_whole() {
    let stored = first_format();
    let state = records::load(&stored).unwrap();
    assert_eq!((state.services().count(), state.jobs().count()), (2, 1));
    let (web, db) = (
        &state.workloads[&name("web")],
        &state.workloads[&name("db")],
    );
    assert_eq!(web.spec().task.engine(), Engine::Docker);
    let instance = db.tasks().next().unwrap();
    assert!(instance.has_data && instance.volumes.contains_key("data"));

    let assert_kept = |key: String, value: Value| {
        assert_eq!(
            serde_json::from_slice::<Value>(&stored[&key]).unwrap(),
            value
        );
    };
    for workload in state.workloads.values() {
        let key = format!("workload/{}", workload.name);
        for (version, it) in &workload.revisions {
            assert_kept(
                format!("{key}@version/{}", version.0),
                serde_json::json!(it),
            );
        }
        for (id, it) in &workload.instances {
            assert_kept(format!("{key}@instance/{id}"), serde_json::json!(it));
        }
    }
}

#[test]
fn a_later_format_is_refused() {
    let mut stored = first_format();
    stored.insert("scheduler".to_owned(), br#"{"format": 13}"#.to_vec());
    let refusal = model::release::check_format(13, 12).unwrap_err();
    assert_eq!(records::load(&stored), Err(RecordError::Newer(refusal)));
}

#[test]
fn the_runs_of_format_6_open_and_are_migrated() {
    let mut stored = first_format();
    stored.insert("scheduler".to_owned(), br#"{"format": 6}"#.to_vec());
    let job = records::load(&stored)
        .unwrap()
        .jobs()
        .next()
        .unwrap()
        .name
        .clone();
    let record = stored.get_mut(&format!("workload/{job}")).unwrap();
    let mut value: Value = serde_json::from_slice(record).unwrap();
    value["runs"] = serde_json::json!({
        "active": [{"number": 2, "due": 5, "arguments": null, "failures": 1, "launches": 1, "not_before": 9}],
        "history": [{
            "number": 1, "due": 1, "started": 2, "ended": 3, "attempts": 1,
            "task_id": "ct:1:0:job:1", "host": "a0", "result": "Succeeded",
        }],
    });
    *record = value.to_string().into_bytes();
    assert!(records::need_migration(&stored));

    let state = records::load(&stored).unwrap();
    let job = &state.workloads[&job];
    assert!(!job.spec().resumes());
    assert_eq!(
        (job.runs.active[0].failures, &job.runs.history[0].agent_id),
        (1, &None)
    );
    let migrated = records::dump(&state);
    assert!(!records::need_migration(&migrated));
    assert_eq!(records::load(&migrated).unwrap(), state);
}
