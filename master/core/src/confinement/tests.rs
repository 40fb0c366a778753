use std::sync::Arc;

use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::task_status::Reason;
use messages::v1::{self, TaskState};
use model::teams::{BOUNDED_LABEL, MEMORY_QUOTA_LABEL, login_label};
use model::{AgentId, FrameworkId, Role, TaskId};
use serde_json::{Value, json};

use super::*;
use crate::allocator::messages::{Input as ToAllocator, Offered, Offers};
use crate::registry::Registry;
use crate::testing::*;
use crate::{Config, Effect, Input, OperatorCall};

mod hosted_frameworks;
mod personal_users;
mod team_limits;

const RESOURCES: &str = "cpus:4;mem:1024;disk:1024;ports:[31000-31009]";
const NIGHTLY: &str = "tasks/teams/shop/nightly";

/// Returns rules as from `mesos init`, in which the person `eve` is in these teams.
fn acls(teams: &[&str]) -> Arc<Acls> {
    let aliases: Vec<_> = teams.iter().map(|it| format!("teams/{it}/eve")).collect();
    let rules = json!({
        "permissive": false,
        "acts_as": {"eve": aliases, "ron": ["team-readers/shop/ron"]},
        "register_agents": [{"principals": {"type": "ANY"}, "agents": {"type": "ANY"}}],
        "register_frameworks": [
            {"principals": {"values": ["scheduler", "spark"]}, "roles": {"type": "ANY"}},
            {"principals": {"values": ["teams/blog/%"]}, "roles": {"values": ["granted"]}},
        ],
        "run_tasks": [
            {"principals": {"values": ["scheduler"]}, "users": {"type": "ANY"}},
            {"principals": {"values": ["spark"]}, "users": {"values": ["nobody"]}},
        ],
        "use_limits": [{"principals": {"values": ["teams/blog/%"]}, "groups": {"values": ["blog", "shop"]}}],
    });
    Arc::new(serde_json::from_value(rules).unwrap())
}

fn start() -> (World, AgentId) {
    let config = Config {
        acls: acls(&["blog", "shop"]),
        team_frameworks: true,
        ..Config::default()
    };
    let mut world = World::with(config, Registry::default());
    let agent = world.agent(1, RESOURCES);
    (world, agent)
}

/// Returns an object with further or other fields.
fn changed(mut object: Value, fields: Value) -> Value {
    object
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    object
}

/// Returns a framework of the team `shop`, unless `fields` say otherwise.
fn info(principal: &str, fields: Value) -> FrameworkInfo {
    let usual = json!({
        "name": "batch", "principal": principal, "user": "team-shop", "roles": ["teams/shop"],
        "capabilities": [{"type": "MULTI_ROLE"}], "failover_timeout": 60, "checkpoint": true,
    });
    messages::json::from_json(changed(usual, fields).to_string().as_bytes()).unwrap()
}

/// Returns a framework of the team `shop` that asks for its confinement, unless `fields` say otherwise.
fn hosted_info(principal: &str, fields: Value) -> FrameworkInfo {
    let mut info = info(principal, changed(json!({"name": "shop/batches"}), fields));
    hosted::ask_for_confinement(&mut info.labels);
    info
}

/// Subscribes, and returns the refusal, or an empty text.
fn subscribe(world: &mut World, info: FrameworkInfo) -> String {
    let (_, effects) = world.subscribe_with(info);
    events(&effects)
        .flat_map(|it| &it.error)
        .map(|it| it.message.as_str())
        .collect()
}

fn label(key: &str, value: &str) -> Value {
    json!({"labels": {"labels": [{"key": key, "value": value}]}})
}

fn requests(cpus: f64, mem: f64) -> Value {
    let scalar =
        |(name, value)| json!({"name": name, "type": "SCALAR", "scalar": {"value": value}});
    json!({"resources": ([("cpus", cpus), ("mem", mem), ("disk", 10.0)].map(scalar))})
}

fn offer_all(world: &mut World, framework: &FrameworkId, agent: &AgentId, role: Role) -> v1::Offer {
    let offers = vec![Offered {
        framework_id: framework.clone(),
        agent_id: agent.clone(),
        resources: resources_of(RESOURCES).allocated(&role),
        role,
    }];
    let effects = world.handle(Input::Offers(Offers { offers }));
    events(&effects)
        .find_map(|it| it.offers.clone()?.offers.pop())
        .unwrap()
}

/// A framework that has tried to launch the task `t`.
struct Attempt {
    world: World,
    agent: AgentId,
    framework: FrameworkId,
    /// Empty if the task was launched.
    refusal: String,
    /// The task as its agent gets it.
    sent: Option<v1::TaskInfo>,
}

/// Launches a task with these fields. With those of an executor, it is in a group.
fn attempt(info: FrameworkInfo, task: Value, executor: Option<Value>) -> Attempt {
    attempt_in(start(), info, task, executor)
}

fn attempt_in(
    (mut world, agent): (World, AgentId),
    info: FrameworkInfo,
    task: Value,
    executor: Option<Value>,
) -> Attempt {
    let role = Role::parse(first_role(&info)).unwrap();
    let (framework, _) = world.framework_with(info);
    let offer = offer_all(&mut world, &framework, &agent, role);
    let complete = |usual, fields| changed(changed(usual, requests(1.0, 32.0)), fields);
    let task = complete(
        json!({"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": agent.as_str()}, "command": {"value": "true"}}),
        task,
    );
    let default = json!({"type": "DEFAULT", "executor_id": {"value": "e"}, "framework_id": {"value": framework.as_str()}});
    let operation = match executor.map(|it| complete(default, it)) {
        Some(executor) => {
            json!({"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}})
        }
        None => json!({"type": "LAUNCH", "launch": {"task_infos": [task]}}),
    };
    let operation = messages::json::from_json(operation.to_string().as_bytes()).unwrap();
    let effects = world.accept(&framework, &[&offer], vec![operation]);
    let mut refusal = String::new();
    for status in statuses(&effects) {
        assert!(
            matches!(
                status.reason(),
                Reason::TaskUnauthorized | Reason::TaskGroupUnauthorized
            ),
            "{status:?}"
        );
        refusal += status.message();
    }
    assert_ne!(refusal.is_empty(), to_agents(&effects).is_empty());
    let sent = to_agents(&effects).into_iter().find_map(|it| match it {
        MasterToAgent::RunTask(it) => Some(it.task.clone()),
        MasterToAgent::RunTaskGroup(it) => it.task_group.tasks.first().cloned(),
        _ => None,
    });
    Attempt {
        world,
        agent,
        framework,
        refusal,
        sent,
    }
}

/// Asserts that a refusal has these words. Without words, there must be no refusal.
#[track_caller]
fn assert_says(refusal: &str, words: &str) {
    assert!(
        refusal.contains(words) && refusal.is_empty() == words.is_empty(),
        "'{words}': {refusal}"
    );
}

#[test]
fn a_member_subscribes_only_as_one_of_her_teams() {
    let (mut world, _) = start();
    let outside = json!({"roles": ["*"], "user": "nobody"});
    for (principal, fields, words) in [
        ("teams/shop/ann", json!({}), ""),
        ("eve", json!({"name": "shop/report"}), ""),
        ("eve", json!({"roles": ["granted"], "user": "any"}), ""),
        ("spark", json!({"roles": []}), ""),
        (NIGHTLY, json!({}), ""),
        ("tasks/nightly", outside.clone(), ""),
        ("tasks/nightly", json!({}), "Use the one role '*'"),
        (NIGHTLY, outside.clone(), "Use the one role 'teams/shop'"),
        ("eve", outside, "'teams/blog' or 'teams/shop'"),
        ("teams/blog/bob", json!({}), "the role 'teams/shop'"),
        ("ron", json!({}), "register_frameworks"),
        ("ron", json!({"roles": []}), "register_frameworks"),
        ("teams/shop/ann", json!({"roles": []}), "0 roles"),
        (
            "eve",
            json!({"roles": ["teams/shop", "teams/blog"]}),
            "2 roles",
        ),
        ("eve", json!({"roles": ["teams/shop/below"]}), "the role"),
        ("eve", json!({"user": "team-blog"}), "Use 'team-shop'"),
        ("eve", json!({"name": "blog/web"}), "begins with 'shop/'"),
        (
            "eve",
            json!({"name": "mesos-scheduler"}),
            "scheduler's name",
        ),
        (
            "eve",
            label("scheduler", "mesos-scheduler"),
            "scheduler's label",
        ),
        ("eve", label("summary_path", "/"), "scheduler's label"),
        (
            "eve",
            json!({"capabilities": [{"type": "MULTI_ROLE"}, {"type": "REVOCABLE_RESOURCES"}]}),
            "revocable",
        ),
    ] {
        assert_says(&subscribe(&mut world, info(principal, fields)), words);
    }
    world.master.config.team_frameworks = false;
    assert_says(
        &subscribe(&mut world, info("eve", json!({}))),
        "register_frameworks",
    );
}

#[test]
fn a_new_master_knows_whose_id_it_is() {
    let (mut world, _) = start();
    let [of_scheduler, of_eve] =
        ["scheduler", "eve"].map(|it| world.framework_with(info(it, json!({}))).0);
    world.fail_over();
    let in_blog = json!({"roles": ["teams/blog"], "user": "team-blog"});
    for (principal, fields, id, words) in [
        ("eve", json!({}), &of_scheduler, "this framework ID"),
        ("teams/shop/ann", json!({}), &of_eve, "this framework ID"),
        ("eve", in_blog, &of_eve, "this framework ID"),
        ("eve", json!({"roles": ["granted"]}), &of_eve, "the role"),
        ("spark", json!({}), &of_eve, "in no team"),
        ("eve", json!({}), &of_eve, ""),
        ("scheduler", json!({}), &of_scheduler, ""),
    ] {
        assert_says(
            &subscribe(&mut world, with_id(info(principal, fields), id)),
            words,
        );
    }
    let eve = info("eve", json!({}));
    let next = FrameworkId::from(format!("m1-{}-0000", Confinement::new(&eve).seal()));
    world.framework_with(with_id(eve.clone(), &next));
    assert_ne!(world.framework_with(eve).0, next);
}

#[test]
fn the_allocator_learns_that_a_framework_is_confined() {
    let (mut world, _) = start();
    for (principal, expected) in [("eve", true), ("scheduler", false)] {
        let (_, effects) = world.subscribe_with(info(principal, json!({})));
        let inputs = to_allocator(&effects);
        assert!(
            matches!(inputs[..], [ToAllocator::AddFramework(it)] if it.facts.capabilities.is_confined == expected)
        );
    }
}

#[test]
fn her_tasks_get_no_more_than_her_services() {
    let command = |fields| json!({"command": changed(json!({"value": "true"}), fields)});
    let uri = |uri| command(json!({"uris": [{"value": uri}]}));
    let container = |fields| json!({"container": changed(json!({"type": "MESOS"}), fields)});
    let volume =
        |from, to| json!({"volumes": [{"mode": "RW", "host_path": from, "container_path": to}]});
    let image = json!({"mesos": {"image": {"type": "DOCKER", "docker": {"name": "a"}}}});
    let docker = json!({"type": "DOCKER", "docker": {"image": "a"}});
    let mapping = json!({"network_infos": [{"name": "n", "port_mappings": [{"host_port": 5051, "container_port": 1}]}]});
    let limits = json!({"limits": {"cpus": {"value": 2}}});
    let eve = || info("eve", json!({}));
    for (fields, words) in [
        (command(json!({"user": "team-shop"})), ""),
        (uri("https://example.com/a"), ""),
        (container(changed(image, volume("a", "/a"))), ""),
        (command(json!({"user": "team-blog"})), "Use 'team-shop'"),
        (
            json!({"health_check": command(json!({"user": "root"}))}),
            "the user 'root'",
        ),
        (
            changed(
                command(json!({"user": "team-shop"})),
                label("image_rules", "docker"),
            ),
            "image_user",
        ),
        (uri("/etc/passwd"), "file of the host"),
        (uri("file:///etc/passwd"), "file of the host"),
        (container(volume("/etc", "a")), "a volume of the host"),
        (container(volume("../a", "a")), "lead to the host"),
        (container(volume("a", "/etc")), "cover"),
        (
            container(changed(docker, volume("a", "a"))),
            "lead to the host",
        ),
        (container(json!({"rlimit_info": {}})), "rlimits"),
        (
            container(json!({"network_infos": [{"name": "container:a"}]})),
            "another container",
        ),
        (container(mapping), "a port of the host"),
        (limits.clone(), "mesos teams allow shop use_limits shop"),
        (requests(0.0, 32.0), "at least"),
        (requests(1.0, 1.0), "at least"),
        (
            json!({"executor": {"executor_id": {"value": "e"}, "command": {"value": "a"}}}),
            "custom executor",
        ),
        (
            json!({"task_id": {"value": "ct:1:0:blog:report:1"}}),
            "task ID",
        ),
        (json!({"name": "web@1a2b3c4d"}), "the name"),
        (label("mesos.login", "a"), "the label"),
    ] {
        for executor in [None, Some(json!({}))] {
            for framework in [eve(), hosted_info("scheduler", json!({}))] {
                assert_says(
                    &attempt(framework, fields.clone(), executor.clone()).refusal,
                    words,
                );
            }
        }
    }
    for (executor, words) in [
        (command(json!({})), "custom executor"),
        (
            container(json!({"linux_info": {"share_pid_namespace": true}})),
            "a namespace of the host",
        ),
        (requests(1.0, 0.0), "at least"),
    ] {
        assert_says(&attempt(eve(), json!({}), Some(executor)).refusal, words);
    }
    let in_blog = info("eve", json!({"roles": ["teams/blog"], "user": "team-blog"}));
    assert_says(&attempt(in_blog, limits, None).refusal, "");
}

#[test]
fn a_quota_bounds_the_limits_of_a_team_without_the_right_to_them() {
    let sent = |(principal, key), team: &str, has_quota: bool, executor| {
        let (mut world, agent) = start();
        let members = json!({"values": [format!("teams/{team}/%")]});
        let rules =
            json!({"change_groups": [{"principals": members, "groups": {"values": [team]}}]});
        Arc::make_mut(&mut world.master.config.acls)
            .prepend(serde_json::from_value(rules).unwrap());
        let limits = [("cpus", 3.0), ("mem", 512.0)];
        let quota = crate::allocator::Quota {
            limits: limits
                .map(|(name, it)| (name.to_owned(), model::Scalar::from_f64(it).unwrap()))
                .into(),
            ..Default::default()
        };
        let role = teams::role(team);
        world
            .master
            .quotas
            .extend(has_quota.then(|| (Role::parse(&role).unwrap(), quota)));
        let framework = info(
            principal,
            json!({"roles": [role], "user": teams::user(team)}),
        );
        let limits = json!({"limits": {"cpus": {"value": 2}, "mem": {"value": 4096}},
            "container": {"type": "MESOS", "linux_info": {"share_cgroups": false}}});
        let mut task = changed(limits, label(key, "9999"));
        if Option::is_none(&executor) {
            task["container"] = Value::Null;
        }
        let attempt = attempt_in((world, agent), framework, task, executor);
        let task = attempt.sent.expect(&attempt.refusal);
        let labels = task.labels.iter().flat_map(|it| &it.labels);
        let labels: String = labels.map(v1::Label::value).collect();
        let limits = ["cpus", "mem"].map(|it| task.limits[it].value);
        (limits, labels, teams::is_bounded(task.labels.as_ref()))
    };
    let as_written = |quota: &str| ([2.0, 4096.0], quota.to_owned(), false);
    for sender in [("eve", MEMORY_QUOTA_LABEL), ("scheduler", BOUNDED_LABEL)] {
        for executor in [None, Some(json!({}))] {
            let bounded = ([2.0, 512.0], "512".to_owned(), true);
            assert_eq!(sent(sender, "shop", true, executor), bounded);
        }
        assert_eq!(sent(sender, "shop", false, None), as_written("inf"));
        assert_eq!(sent(sender, "blog", true, None), as_written("inf"));
    }
    // The scheduler doesn't ask for the bound if release 1.12 has stored the limits.
    let unmarked = ("scheduler", MEMORY_QUOTA_LABEL);
    assert_eq!(sent(unmarked, "shop", true, None), as_written("512"));
}

#[test]
fn members_remove_only_the_confined_frameworks_of_their_team() {
    let (mut world, _) = start();
    for (owner, operator, is_removed) in [
        ("eve", "teams/shop/ann", true),
        (NIGHTLY, "eve", true),
        ("scheduler", "eve", false),
        ("eve", "teams/blog/bob", false),
        ("eve", "ron", false),
        ("eve", NIGHTLY, false),
    ] {
        let (id, _) = world.framework_with(info(owner, json!({})));
        world.operate_as(Some(operator), 1, OperatorCall::Teardown(id.clone()));
        assert_eq!(
            world.master.frameworks.is_removed(&id),
            is_removed,
            "{owner} {operator}"
        );
    }
}

#[test]
fn the_subscription_of_a_person_who_leaves_the_team_ends() {
    let (mut world, _) = start();
    let all =
        ["eve", "teams/shop/ann", NIGHTLY].map(|it| world.framework_with(info(it, json!({}))));
    let effects = world.handle(Input::AclsChanged(acls(&["blog"])));
    assert!(
        effects
            .iter()
            .any(|it| matches!(it, Effect::CloseStream(stream) if *stream == all[0].1))
    );
    let connected = all.map(|(id, _)| world.master.frameworks.get(&id).unwrap().is_connected());
    assert_eq!(connected, [false, true, true]);
    assert_eq!(world.master.snapshot().own_teams(Some("eve")), ["blog"]);
}

fn with_login(framework: FrameworkInfo, principal: &str) -> Attempt {
    attempt(
        framework,
        label("mesos.login", &login_label(principal, "secret")),
        None,
    )
}

#[test]
fn a_login_needs_a_task_of_its_team_and_user_under_a_trusted_framework() {
    for (launcher, role, user, principal, is_valid) in [
        ("scheduler", "teams/shop", "team-shop", NIGHTLY, true),
        ("scheduler", "scheduler", "nobody", "tasks/a", true),
        ("scheduler", "teams/blog", "team-blog", NIGHTLY, false),
        ("scheduler", "teams/shop", "nobody", "tasks/a", false),
        ("scheduler", "scheduler", "team-shop", "tasks/a", false),
        ("scheduler", "scheduler", "nobody", "admin", false),
        ("spark", "spark", "nobody", "tasks/a", false),
    ] {
        let launched = with_login(
            info(launcher, json!({"roles": [role], "user": user})),
            principal,
        );
        let check = |secret| {
            launched
                .world
                .master
                .snapshot()
                .check_task_login(principal, secret)
        };
        assert_eq!(
            check("secret") == LoginVerdict::Valid,
            is_valid,
            "{launcher} {role} {user} {principal}"
        );
        assert_eq!(check("wrong"), LoginVerdict::Invalid);
    }
}

#[test]
fn a_login_returns_with_its_agent_and_ends_with_its_task() {
    let scheduler = with_capability(
        info("scheduler", json!({})),
        v1::framework_info::capability::Type::PartitionAware,
    );
    let Attempt {
        mut world,
        agent,
        framework,
        ..
    } = with_login(scheduler.clone(), NIGHTLY);
    let check = |world: &World| world.master.snapshot().check_task_login(NIGHTLY, "secret");
    let task = TaskId::from("t");
    let mut report = report_with_task(1, &agent, RESOURCES, with_id(scheduler, &framework));
    report.tasks = vec![
        world
            .master
            .frameworks
            .get(&framework)
            .unwrap()
            .task(&task)
            .unwrap()
            .to_proto(),
    ];
    for is_failover in [false, true] {
        if is_failover {
            world.fail_over();
        } else {
            world.lose(1, &agent);
        }
        assert_eq!(check(&world), LoginVerdict::Unknown);
        world.hold_writes = true;
        world.agent_says(1, AgentToMaster::Reregister(report.clone()));
        assert_ne!(check(&world), LoginVerdict::Invalid);
        world.write();
        world.hold_writes = false;
        assert_eq!(check(&world), LoginVerdict::Valid);
    }
    world.update(1, &agent, &framework, &task, TaskState::TaskFinished, 1);
    assert_eq!(check(&world), LoginVerdict::Invalid);
    world.lose(1, &agent);
    assert_eq!(world.master.task_logins.len(), 0);
}
