use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::TaskState;
use messages::v1::task_status::{Reason, Source};

use crate::effect::Effect;
use crate::testing::*;

const RESOURCES: &str = "cpus:4;mem:1024;ports:[1-9]";

const EXECUTOR: &str = "cpus:0.5;mem:64";

fn run(effects: &[Effect]) -> Vec<&messages::internal::RunTaskMessage> {
    to_agents(effects)
        .into_iter()
        .filter_map(|message| match message {
            MasterToAgent::RunTask(run) => Some(run),
            _ => None,
        })
        .collect()
}

#[test]
fn the_agent_gets_all_fields_of_a_command_task() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, "cpus:1;mem:32");
    let effects = world.accept(
        &framework,
        &[&offer],
        vec![launch(vec![task_info("t", &agent)])],
    );
    let [message] = run(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(message.framework.id.as_ref(), Some(&framework.to_proto()));
    assert_eq!(message.launch_executor, Some(true));
    assert_eq!(message.pid, None);
    let allocation = message.task.resources[0].allocation_info.as_ref().unwrap();
    assert_eq!(allocation.role(), "*");
    assert_eq!(
        world.state_of(&framework, &"t".into()),
        Some(TaskState::TaskStaging)
    );
    let snapshot = world.master.snapshot();
    let record = snapshot
        .frameworks
        .get(&framework)
        .unwrap()
        .task(&"t".into())
        .unwrap();
    assert_eq!(record.statuses().count(), 0);
    assert_eq!(record.executor(), None);
}

#[test]
fn the_number_of_parts_of_an_offer_is_limited() {
    let mut world = World::new();
    let resources = "cpus:4;mem:1024;ports:[1-20000]";
    let agent = world.agent(1, resources);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, resources);
    let ports: Vec<_> = (1..=9_998).map(|n| format!("{}-{0}", 2 * n)).collect();
    let mut splits = task_info("splits", &agent);
    let resources = format!("cpus:1;mem:32;ports:[{}]", ports.join(","));
    splits.resources = resources_of(&resources).to_proto();
    let tasks = vec![splits, task_info("next", &agent)];
    let effects = world.accept(&framework, &[&offer], vec![launch(tasks)]);
    assert_eq!(run(&effects).len(), 1);
    let [status] = statuses(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(status.task_id.value, "next");
    assert_eq!(
        status.message(),
        "The offered resources are split into more than 10000 amounts, ranges and set items, which \
         is not supported"
    );
    world.check_books();
}

#[test]
fn the_resources_of_an_executor_are_counted_once() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, "cpus:3;mem:512");
    let tasks = vec![
        by_executor(task_info("a", &agent), executor_info("e", EXECUTOR)),
        by_executor(task_info("b", &agent), executor_info("e", EXECUTOR)),
    ];
    let effects = world.accept(&framework, &[&offer], vec![launch(tasks)]);
    let new: Vec<_> = run(&effects)
        .iter()
        .map(|message| message.launch_executor)
        .collect();
    assert_eq!(new, [Some(true), Some(false)]);
    let whose = run(&effects)[0]
        .task
        .executor
        .as_ref()
        .unwrap()
        .framework_id
        .clone();
    assert_eq!(whose, Some(framework.to_proto()));
    assert_eq!(freed(&effects)[0].0, "cpus:0.5; mem:384");
    let snapshot = world.master.snapshot();
    assert_eq!(snapshot.agents.get(&agent).unwrap().executors().len(), 1);
    let again = world.offer(&framework, &agent, "cpus:1;mem:32");
    assert_eq!(
        again.executor_ids,
        [v1::ExecutorId {
            value: "e".to_owned()
        }]
    );
    world.check_books();
}

#[test]
fn invalid_tasks_are_refused_one_by_one() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    world.task(&framework, &agent, "running");
    let offer = world.offer(&framework, &agent, "cpus:2;mem:64");
    let mut large = task_info("large", &agent);
    large.resources = resources_of("cpus:100").to_proto();
    let empty = v1::TaskInfo {
        resources: vec![],
        ..task_info("empty", &agent)
    };
    let slash = task_info("a/b", &agent);
    let both = v1::TaskInfo {
        executor: Some(executor_info("e", EXECUTOR)),
        ..task_info("both", &agent)
    };
    let elsewhere = task_info("elsewhere", &"other".into());
    let tasks = vec![
        large,
        task_info("running", &agent),
        task_info("good", &agent),
        empty,
        slash,
        both,
        elsewhere,
    ];
    let effects = world.accept(&framework, &[&offer], vec![launch(tasks)]);
    assert_eq!(run(&effects).len(), 1);
    let refused: Vec<_> = statuses(&effects)
        .iter()
        .map(|status| {
            assert_eq!(status.state(), TaskState::TaskError);
            assert_eq!(status.reason(), Reason::TaskInvalid);
            assert_eq!(status.source(), Source::Master);
            assert_eq!(status.uuid, None);
            status.task_id.value.as_str()
        })
        .collect();
    assert_eq!(
        refused,
        ["large", "running", "empty", "a/b", "both", "elsewhere"]
    );
    assert_eq!(world.master.snapshot().metrics.tasks_error, 6);
    world.check_books();
}

#[test]
fn one_invalid_amount_rejects_the_whole_launch() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    for amount in [-1.0, f64::NAN, f64::INFINITY, 1e300] {
        let offer = world.offer(&framework, &agent, "cpus:2;mem:64");
        let mut bad = task_info("bad", &agent);
        bad.resources[0].scalar = Some(v1::value::Scalar { value: amount });
        let tasks = launch(vec![task_info("good", &agent), bad]);
        let effects = world.accept(&framework, &[&offer], vec![tasks]);
        assert_eq!(run(&effects).len(), 0, "{amount}");
        assert_eq!(statuses(&effects).len(), 2, "{amount}");
    }
    world.check_books();
}

#[test]
fn a_launch_has_no_operation_id() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, "cpus:2;mem:64");
    let operation = v1::offer::Operation {
        id: Some(v1::OperationId {
            value: "op".to_owned(),
        }),
        ..launch(vec![task_info("t", &agent)])
    };
    let effects = world.accept(&framework, &[&offer], vec![operation]);
    assert_eq!(
        statuses(&effects)[0].message(),
        "The `id` field cannot be set on LAUNCH operations"
    );
}

#[test]
fn tasks_cannot_run_as_root_without_root_submissions() {
    let config = crate::Config {
        root_submissions: false,
        ..Default::default()
    };
    let mut world = World::with(config, Default::default());
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, "cpus:4;mem:512");
    let as_root = || v1::CommandInfo {
        value: Some("id".to_owned()),
        user: Some("root".to_owned()),
        ..Default::default()
    };
    let command = v1::TaskInfo {
        command: Some(as_root()),
        ..task_info("command", &agent)
    };
    let executor = v1::ExecutorInfo {
        command: Some(as_root()),
        ..executor_info("e", EXECUTOR)
    };
    let custom = by_executor(task_info("executor", &agent), executor);
    let check = v1::TaskInfo {
        health_check: Some(v1::HealthCheck {
            command: Some(as_root()),
            ..Default::default()
        }),
        ..task_info("check", &agent)
    };
    let tasks = vec![command, custom, check, task_info("good", &agent)];
    let effects = world.accept(&framework, &[&offer], vec![launch(tasks)]);
    assert_eq!(run(&effects).len(), 1);
    let refused = statuses(&effects);
    assert_eq!(refused.len(), 3);
    for status in refused {
        assert_eq!(status.reason(), Reason::TaskInvalid);
        assert_eq!(
            status.message(),
            "User 'root' is not allowed to run tasks without --root_submissions set"
        );
    }
}

#[test]
fn copies_of_a_large_framework_are_bounded() {
    const LARGE: &str = "cpus:1000;mem:32000";
    let mut world = World::new();
    let agent = world.agent(1, LARGE);
    let mut info = framework_info();
    // Each of them takes 4 bytes in a request, and much more in memory.
    info.labels = Some(v1::Labels {
        labels: vec![v1::Label::default(); 15_000],
    });
    let (framework, _) = world.framework_with(info);
    let offer = world.offer(&framework, &agent, LARGE);
    let tasks = (0..1000).map(|number| task_info(&number.to_string(), &agent));
    let effects = world.accept(&framework, &[&offer], vec![launch(tasks.collect())]);
    let launched = run(&effects).len();
    let refused = statuses(&effects);
    assert!(launched > 0 && !refused.is_empty());
    assert_eq!(launched + refused.len(), 1000);
    for status in refused {
        assert!(status.message().starts_with("Too many tasks at once"));
    }
    world.check_books();
}

#[test]
fn long_error_messages_are_truncated() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, RESOURCES);
    let mut task = task_info("t", &agent);
    task.resources[0].name = "x".repeat(100_000);
    let effects = world.accept(&framework, &[&offer], vec![launch(vec![task])]);
    assert_eq!(statuses(&effects)[0].message().len(), 1024);
}

#[test]
fn a_framework_runs_commands_only_as_the_users_that_it_may_use() {
    let mut world = World::with_acls(
        r#"{"run_tasks": [{"principals": {"type": "NONE"}, "users": {"values": ["db"]}}]}"#,
    );
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, RESOURCES);
    let mut task = task_info("t", &agent);
    let command = task.command.get_or_insert_default();
    command.user = Some("db".to_owned());
    let effects = world.accept(&framework, &[&offer], vec![launch(vec![task])]);
    let status = statuses(&effects)[0];
    assert_eq!(status.reason(), Reason::TaskUnauthorized);
    assert!(
        status
            .message()
            .ends_with("rule 1 of 'run_tasks' refuses users 'db'")
    );
}

#[test]
fn paths_of_the_host_need_a_rule_if_the_file_names_the_action() {
    let ends = |rules: &str| {
        let mut world = World::with_acls(rules);
        let agent = world.agent(1, RESOURCES);
        let (framework, _) = world.framework();
        let offer = world.offer(&framework, &agent, RESOURCES);
        let mut task = task_info("t", &agent);
        let json = br#"{"type": "MESOS", "volumes": [{"mode": "RO", "container_path": "a", "host_path": "/etc"}]}"#;
        task.container = Some(messages::json::from_json(json).unwrap());
        let effects = world.accept(&framework, &[&offer], vec![launch(vec![task])]);
        Vec::from_iter(statuses(&effects).iter().map(|it| it.reason()))
    };
    assert_eq!(ends("{}"), []);
    let nobody =
        r#"{"run_privileged_tasks": [{"principals": {"type": "NONE"}, "users": {"type": "ANY"}}]}"#;
    assert_eq!(ends(nobody), [Reason::TaskUnauthorized]);
}
