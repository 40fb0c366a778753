use messages::internal::RegisterSlaveMessage;
use model::release::RELEASE;

use super::*;

/// Returns a cluster in which `eve` has the Unix user `esmith`, and an agent of this release.
fn start_with_grant(release: &str) -> (World, AgentId) {
    let (mut world, _) = start();
    let grant = json!({"principals": {"values": ["eve"]}, "groups": {"values": [hosted::user_grant("esmith")]}});
    Arc::make_mut(&mut world.master.config.acls)
        .prepend(serde_json::from_value(json!({"deploy_privileged": [grant]})).unwrap());
    let message = RegisterSlaveMessage {
        slave: agent_info(2, RESOURCES),
        version: Some(release.to_owned()),
        agent_capabilities: agent_capabilities(),
        ..Default::default()
    };
    world.agent_says(2, AgentToMaster::Register(message));
    let agent = world
        .master
        .agents
        .by_pid(&agent_pid(2))
        .unwrap()
        .id()
        .clone();
    (world, agent)
}

fn as_user(user: &str) -> Value {
    json!({"command": {"value": "true", "user": user}})
}

#[test]
fn a_task_runs_as_the_unix_user_of_its_owner() {
    let member = |principal| info(principal, json!({}));
    let batches = || hosted_info("scheduler", json!({}));
    let outside = hosted_info("spark", json!({"roles": ["*"], "user": "nobody"}));
    let owned = |owner| changed(as_user("esmith"), label(hosted::OWNER_LABEL, owner));
    for (framework, task, words) in [
        (member("eve"), as_user("esmith"), ""),
        (batches(), owned("eve"), ""),
        (
            member("eve"),
            as_user("bob"),
            "`mesos logins unix-user eve bob`",
        ),
        (member("eve"), as_user("root"), "belongs to the system"),
        (member("teams/shop/ann"), as_user("esmith"), "unix-user"),
        (member("teams/shop/ann"), owned("eve"), "unix-user"),
        (batches(), owned("ron"), "unix-user ron esmith"),
        (batches(), as_user("esmith"), "unix-user"),
        (outside, owned("eve"), "run_tasks"),
    ] {
        let attempt = attempt_in(start_with_grant(RELEASE), framework, task, None);
        assert_says(&attempt.refusal, words);
    }
}

#[test]
fn a_personal_user_needs_a_plain_command_on_an_agent_that_checks_it() {
    let image =
        json!({"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "a"}}}});
    let docker = json!({"type": "DOCKER", "docker": {"image": "a"}});
    for (release, fields, executor, words) in [
        (RELEASE, json!({"container": image}), None, "with an image"),
        (RELEASE, json!({"container": docker}), None, "with an image"),
        (RELEASE, json!({}), Some(json!({})), "in a group"),
        (
            RELEASE,
            json!({"health_check": as_user("bob")}),
            None,
            "the user 'bob'",
        ),
        ("1.13.0", json!({}), None, "Upgrade that agent"),
    ] {
        let (eve, task) = (info("eve", json!({})), changed(as_user("esmith"), fields));
        let attempt = attempt_in(start_with_grant(release), eve, task, executor);
        assert_says(&attempt.refusal, words);
    }
}
