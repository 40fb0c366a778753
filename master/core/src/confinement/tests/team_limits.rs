//! The limits of a team's work that can't be preempted.

use extensions::team_usage::{Item, Meter};
use model::Scalar;
use model::claims::PREEMPTIBLE_LABEL;

use super::*;
use crate::allocator::Quota;

/// Returns a cluster of four CPUs, whose scheduler serves these teams.
fn with_teams(teams: &[&str]) -> (World, AgentId) {
    let (mut world, agent) = start();
    world.master.config.team_shares = true;
    let roles: Vec<_> = teams.iter().map(|it| format!("teams/{it}")).collect();
    world.framework_with(info("scheduler", json!({"roles": roles})));
    (world, agent)
}

fn launch_in(cluster: (World, AgentId), task: Value) -> Attempt {
    attempt_in(cluster, info("teams/shop/ann", json!({})), task, None)
}

#[test]
fn a_team_gets_half_of_the_cluster_for_work_that_cannot_be_preempted() {
    let first = launch_in(with_teams(&["shop", "blog"]), requests(1.5, 32.0));
    assert_says(&first.refusal, "");
    let mut snapshot = first.world.master.snapshot();
    assert!(snapshot.team_usage(Some("spark")).is_empty());
    snapshot.acls = Arc::default();
    let table = snapshot.team_usage(None);
    let (used, limit) = (1.5, Some(2.0));
    assert_eq!(
        table["shop"][Item::UnpreemptibleCpus],
        Meter { used, limit }
    );

    // A further framework gets no further share.
    let second = launch_in((first.world, first.agent), requests(1.0, 32.0));
    assert_says(&second.refusal, "uses 1.5 of 2 CPUs");
    assert_says(&second.refusal, "--limit=unpreemptible_cpus:");

    let preemptible = changed(requests(1.0, 32.0), label(PREEMPTIBLE_LABEL, "true"));
    let third = launch_in((second.world, second.agent), preemptible);
    assert_says(&third.refusal, "");
}

#[test]
fn a_request_for_disk_space_counts_too() {
    let mut task = requests(0.1, 32.0);
    task["resources"][2]["scalar"]["value"] = json!(600);
    let attempt = launch_in(with_teams(&["shop", "blog"]), task);
    assert_says(&attempt.refusal, "of 512 MB disk space");
}

#[test]
fn the_loss_of_an_agent_lowers_no_limit() {
    let (mut world, _) = with_teams(&["shop", "blog"]);
    let second = world.agent(2, RESOURCES);
    world.lose(2, &second);
    let mut snapshot = world.master.snapshot();
    snapshot.acls = Arc::default();
    assert_eq!(
        snapshot.team_usage(None)["shop"][Item::Disk].limit,
        Some(1024.0)
    );
}

#[test]
fn the_only_team_a_raised_limit_and_an_older_cluster_allow_more() {
    let mut raised = with_teams(&["shop", "blog"]);
    let quota = Quota {
        limits: [("unpreemptible_cpus".to_owned(), Scalar::whole(3))].into(),
        ..Quota::default()
    };
    (raised.0.master.quotas).insert(Role::parse("teams/shop").unwrap(), quota);
    let mut older = with_teams(&["shop", "blog"]);
    older.0.master.config.team_shares = false;
    for cluster in [with_teams(&["shop"]), raised, older] {
        assert_says(&launch_in(cluster, requests(3.0, 32.0)).refusal, "");
    }
}
