//! The keys that order a deployment: `after`, `on_deploy`, `restart` and `health.kill`.

use std::sync::Arc;

use scheduler_core::Timestamp;
use scheduler_core::spec::{Engine, Restart};
use scheduler_core::state::{FinishedInstance, Revision, Workload};
use serde_json::{Value, json};

use crate::difference::is_short_form;
use crate::status::Status;
use crate::{Definition, chronos, differences, marathon, read};

fn application() -> Vec<Definition> {
    let file = json!([
        {"service": "a/db", "image": "db", "restart": "on-failure", "health": {"failures": 3, "kill": false}},
        {"job": "a/migrate", "command": "x", "on_deploy": true, "after": "db"},
        {"job": "a/seed", "command": "x", "on_deploy": true, "after": ["migrate", {"name": "db", "until": "started"}]},
        {
            "service": "a/web", "command": "x", "restart": "on-failure", "health": {"failures": 3, "kill": false},
            "after": [{"name": "seed"}, {"name": "db", "until": "started"}],
        },
    ]);
    let found = read(&file).unwrap();
    assert_eq!(found.unknown_dependencies(&Default::default()), []);
    found.workloads
}

fn stored(definition: &Definition) -> Workload {
    let revision = Revision {
        number: None,
        unresolved: None,
        undo: None,
        version: Timestamp(1),
        config: Timestamp(1),
        spec: definition.spec.clone(),
        author: None,
        has_bounded_limits: false,
    };
    Workload::new(definition.name.clone(), Arc::new(revision))
}

#[test]
fn the_keys_are_read_and_written() {
    let all = application();
    assert!(all.iter().all(|it| is_short_form(&it.spec)));
    let db = all[0].spec.service().unwrap();
    assert_eq!(
        (db.restart, all[0].spec.task.engine()),
        (Restart::OnFailure, Engine::Mesos)
    );
    let check = &db.health_checks[0];
    assert_eq!((check.max_failures, check.unhealthy_after), (0, Some(3)));
    assert!(!all[1].spec.waits_until_started(&all[0].name));
    for (own, job) in [(&all[2], &all[1]), (&all[3], &all[2])] {
        assert_eq!(own.spec.jobs_before(), std::slice::from_ref(&job.name));
        assert!(own.spec.waits_until_started(&all[0].name));
    }
}

#[test]
fn updates_in_the_json_of_marathon_and_chronos_keep_them() {
    let all = application();
    let updated = marathon::read_update(&stored(&all[3]), &json!({"instances": 2})).unwrap();
    assert_eq!(
        differences(&all[3].spec, &updated.workloads[0].spec),
        ["instances: 1 -> 2"]
    );
    let seed = stored(&all[2]);
    let mut posted = read(&chronos::job(&seed)).unwrap().workloads.remove(0).spec;
    chronos::update(&seed, &mut posted, Timestamp(2));
    assert_eq!(posted.job(), all[2].spec.job());
}

#[test]
fn mistakes_name_their_keys() {
    let check = |mut file: Value, path: &str, words: &str| {
        file["command"] = json!("x");
        let mistakes = read(&file).unwrap_err();
        assert_eq!(mistakes[0].path, path, "{mistakes:?}");
        assert!(mistakes[0].message.contains(words), "{mistakes:?}");
    };
    check(
        json!({"job": "a", "on_deploy": true, "schedule": "0 3 * * *"}),
        "/on_deploy",
        "'schedule'",
    );
    check(
        json!({"job": "a", "on_deploy": true, "disabled": true}),
        "/disabled",
        "'on_deploy'",
    );
    check(
        json!({"job": "a", "after": {"name": "b", "until": "started"}}),
        "/after",
        "on_deploy",
    );
    check(
        json!({"service": "a", "after": {"name": "b", "until": "healthy"}}),
        "/after/until",
        "started",
    );
    check(
        json!({"service": "a", "restart": "no"}),
        "/restart",
        "on-failure",
    );
    check(
        json!({"service": "a", "restart": "on-failure", "instances": "per-agent"}),
        "/restart",
        "each agent",
    );
    check(
        json!({"service": "a", "restart": "on-failure", "image": "b", "containerizer": "docker"}),
        "/restart",
        "Docker",
    );
    check(
        json!({"service": "a", "health": {"kill": false, "failures": 501}}),
        "/health/failures",
        "500",
    );
}

#[test]
fn a_finished_service_is_not_troubled() {
    let mut web = stored(&application()[3]);
    let finished = FinishedInstance {
        has_failed: false,
        task_id: "task".into(),
        host: "a".to_owned(),
        version: Timestamp(1),
        config: Timestamp(1),
        staged: Timestamp(1),
    };
    web.finished.insert("instance".into(), finished);
    let status = Status::full(&web, &Default::default(), Timestamp(2));
    assert_eq!((&*status.summary, status.is_troubled), ("finished", false));
    assert_eq!(status.availability.unwrap().wanted, 0);
    assert_eq!(status.instances[0].state.word(), "finished");
}
