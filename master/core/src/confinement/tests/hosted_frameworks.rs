use super::*;

fn batches() -> FrameworkInfo {
    hosted_info("scheduler", json!({}))
}

/// Adds rules before the present ones, and returns the result.
fn with_rules(world: &World, rules: Value) -> Arc<Acls> {
    let mut acls = Acls::clone(&world.master.config.acls);
    acls.prepend(serde_json::from_value(rules).unwrap());
    Arc::new(acls)
}

#[test]
fn a_host_needs_the_rules_for_its_role_and_user() {
    let (mut world, _) = start();
    let outside = json!({"roles": ["*"], "user": "nobody", "name": "batches"});
    for (principal, fields, words) in [
        ("scheduler", json!({}), ""),
        ("scheduler", outside, ""),
        ("scheduler", json!({"user": "root"}), "Use 'team-shop'"),
        (
            "scheduler",
            json!({"roles": ["teams/shop", "*"]}),
            "2 roles",
        ),
        ("eve", json!({}), "register_frameworks"),
        (NIGHTLY, json!({}), "register_frameworks"),
        ("spark", json!({}), "run_tasks"),
    ] {
        assert_says(
            &subscribe(&mut world, hosted_info(principal, fields)),
            words,
        );
    }
    for is_enabled in [true, false] {
        world.master.config.team_frameworks = is_enabled;
        let (id, _) = world.framework_with(batches());
        assert_eq!(hosted::is_confined(id.as_str()), is_enabled);
    }
}

#[test]
fn a_new_master_keeps_hosted_and_other_frameworks_apart() {
    let (mut world, _) = start();
    let (services, eve) = (info("scheduler", json!({})), info("eve", json!({})));
    let [of_batches, of_services, of_eve] =
        [batches(), services.clone(), eve].map(|it| world.framework_with(it).0);
    world.fail_over();
    for (info, id, words) in [
        (services, &of_batches, "in no team"),
        (batches(), &of_services, "this framework ID"),
        (
            hosted_info("eve", json!({})),
            &of_eve,
            "register_frameworks",
        ),
        (batches(), &of_batches, ""),
    ] {
        assert_says(&subscribe(&mut world, with_id(info, id)), words);
    }
}

#[test]
fn a_hosted_framework_stays_connected_while_the_rules_allow_it() {
    let (mut world, _) = start();
    let (id, _) = world.framework_with(batches());
    let refusal = json!({"principals": {"type": "NONE"}, "roles": {"type": "ANY"}});
    let refusing = with_rules(&world, json!({"register_frameworks": [refusal]}));
    for (acls, is_connected) in [(acls(&[]), true), (refusing, false)] {
        world.handle(Input::AclsChanged(acls));
        let framework = world.master.frameworks.get(&id).unwrap();
        assert_eq!(framework.is_connected(), is_connected);
    }
}

#[test]
fn a_hosted_framework_reserves_nothing_by_the_rights_of_its_host() {
    for (info, is_applied) in [(info("scheduler", json!({})), true), (batches(), false)] {
        let (mut world, agent) = start();
        let right = json!({"principals": {"values": ["scheduler"]}, "roles": {"type": "ANY"}});
        world.master.config.acls = with_rules(&world, json!({"reserve_resources": [right]}));
        let (framework, _) = world.framework_with(info);
        let role = Role::parse("teams/shop").unwrap();
        let known = world.master.frameworks.get(&framework).unwrap();
        assert_eq!(world.master.may_claim(known, &role).is_ok(), is_applied);
        let offer = offer_all(&mut world, &framework, &agent, role);
        let reservation =
            json!({"type": "DYNAMIC", "role": "teams/shop", "principal": "scheduler"});
        let cpus = changed(reserved("cpus", 1), json!({"reservations": [reservation]}));
        let effects = world.accept(&framework, &[&offer], vec![reserve(cpus)]);
        assert_eq!(!to_agents(&effects).is_empty(), is_applied, "{effects:?}");
    }
}

#[test]
fn only_hosted_tasks_have_owners_and_kept_results() {
    for key in [hosted::OWNER_LABEL, extensions::results::LABEL] {
        for (framework, words) in [(batches(), ""), (info("eve", json!({})), key)] {
            assert_says(&attempt(framework, label(key, "eve"), None).refusal, words);
        }
    }
}

#[test]
fn members_kill_hosted_tasks_but_not_their_framework() {
    let Attempt {
        mut world,
        framework,
        ..
    } = attempt(batches(), json!({}), None);
    for (operator, is_killed) in [("ron", false), ("teams/blog/bob", false), ("eve", true)] {
        let call = v1::master::call::KillTask {
            framework_id: framework.to_proto(),
            task_id: TaskId::from("t").to_proto(),
            kill_policy: None,
        };
        let effects = world.operate_as(Some(operator), 1, OperatorCall::KillTask(Box::new(call)));
        assert_eq!(!to_agents(&effects).is_empty(), is_killed, "{operator}");
    }
    let effects = world.operate_as(Some("eve"), 1, OperatorCall::Teardown(framework));
    assert_answer(&effects, 403, "teardown_frameworks");
}
