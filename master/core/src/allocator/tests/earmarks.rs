//! The room that claims hold.

use super::*;

fn earmark(cluster: &mut Cluster, agent: &str, list: &[(&str, &str)]) {
    let earmark = |&(name, text): &(&str, &str)| Earmark {
        framework_id: name.into(),
        role: role(name),
        amounts: amounts(text),
        is_urgent: true,
        is_quota_only: false,
    };
    let (agent_id, earmarks) = (agent.into(), list.iter().map(earmark).collect());
    cluster.tell(UpdateEarmarks { agent_id, earmarks });
}

#[test]
fn earmarked_resources_go_to_nobody_else() {
    let mut cluster = Cluster::new();
    cluster.add_framework("batch", &["batch"]);
    earmark(
        &mut cluster,
        "s",
        &[("web", "cpus:1;ports:2"), ("db", "cpus:2")],
    );
    cluster.add_agent("s", "cpus:4;ports:[1-1,5-9]");
    assert_eq!(
        cluster.run(),
        [offered("batch", "batch", "s", "cpus:1;ports:[6-9]")]
    );
    cluster.add_framework("db", &["db"]);
    assert_eq!(cluster.run(), [offered("db", "db", "s", "cpus:2")]);
    cluster.suppress("db", &[]);
    earmark(&mut cluster, "s", &[]);
    assert_eq!(
        cluster.run(),
        [offered("batch", "batch", "s", "cpus:1;ports:[1-1,5-5]")]
    );
}

/// Returns a cluster in which "poor" has the agent "s", and "rich" a larger one.
fn poor_beside_rich() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.add_framework("poor", &["poor"]);
    cluster.add_agent("s", "cpus:3");
    cluster.one_offer();
    cluster.suppress("poor", &[]);
    cluster.add_framework("rich", &["rich"]);
    cluster.add_agent("t", "cpus:8");
    cluster.one_offer();
    cluster.revive("poor", &[]);
    cluster
}

fn hold_for_rich(cluster: &mut Cluster, text: &str) {
    let earmarks = vec![Earmark {
        framework_id: "rich".into(),
        role: role("rich"),
        amounts: amounts(text),
        is_urgent: false,
        is_quota_only: false,
    }];
    let agent_id = "s".into();
    cluster.tell(UpdateEarmarks { agent_id, earmarks });
}

#[track_caller]
fn assert_cpu_passes(cluster: &mut Cluster, from: &str, to: &str) {
    cluster.recover(&offered(from, from, "s", "cpus:1"), None);
    assert_eq!(cluster.run(), [offered(to, to, "s", "cpus:1")]);
}

// Seeds 49000109 and 49000559 of `teams`.
#[test]
fn a_batch_gets_no_further_first_turn_while_its_room_is_offered() {
    let mut cluster = poor_beside_rich();
    hold_for_rich(&mut cluster, "cpus:1");
    assert_cpu_passes(&mut cluster, "poor", "rich");
    // It declines, and the room stays its own.
    assert_cpu_passes(&mut cluster, "rich", "rich");
    assert_cpu_passes(&mut cluster, "poor", "poor");
}

// Seed 51000105 of `teams`.
#[test]
fn a_launch_does_not_renew_the_turn_of_room_that_is_offered_already() {
    let mut cluster = poor_beside_rich();
    hold_for_rich(&mut cluster, "cpus:2");
    assert_cpu_passes(&mut cluster, "poor", "rich");
    assert_cpu_passes(&mut cluster, "poor", "rich");
    hold_for_rich(&mut cluster, "cpus:1");
    assert_cpu_passes(&mut cluster, "poor", "poor");
}

// Seed 49000803 of `teams`.
#[test]
fn a_small_place_brings_its_owner_none_of_the_room_that_a_batch_holds() {
    let mut cluster = Cluster::new();
    let earmark = |name: &str, text| Earmark {
        framework_id: name.into(),
        role: role(name),
        amounts: amounts(text),
        is_urgent: name == "web",
        is_quota_only: false,
    };
    cluster.tell(UpdateEarmarks {
        agent_id: "s".into(),
        earmarks: vec![earmark("web", "cpus:0.5"), earmark("batch", "cpus:3")],
    });
    cluster.add_agent("s", "cpus:4");
    cluster.add_framework("web", &["web"]);
    assert_eq!(cluster.run(), [offered("web", "web", "s", "cpus:1")]);
}

#[test]
fn urgent_needs_come_before_a_lower_share_where_they_fit() {
    let mut cluster = Cluster::new();
    cluster.add_framework("web", &["web"]);
    cluster.add_agent("full", "cpus:16");
    cluster.one_offer();
    cluster.add_framework("batch", &["batch"]);
    let (framework_id, needs) = ("web".into(), [(role("web"), amounts("cpus:2"))].into());
    cluster.tell(UpdateUrgentNeeds {
        framework_id,
        needs,
    });
    cluster.add_agent("large", "cpus:2");
    assert_eq!(cluster.run(), [offered("web", "web", "large", "cpus:2")]);
    cluster.add_agent("small", "cpus:1");
    assert_eq!(
        cluster.run(),
        [offered("batch", "batch", "small", "cpus:1")]
    );
}

#[test]
fn an_earmark_neither_takes_a_guarantee_nor_counts_as_its_headroom() {
    let mut cluster = Cluster::new();
    cluster.set_quota("sure", "cpus:2", "");
    cluster.add_framework("batch", &["batch"]);
    earmark(&mut cluster, "s", &[("web", "cpus:3")]);
    cluster.add_agent("s", "cpus:3");
    cluster.add_agent("t", "cpus:2");
    cluster.no_offer();
    cluster.withdraw("t", Some(Withdrawal::Deactivated));
    cluster.add_framework("sure", &["sure"]);
    assert_eq!(cluster.run(), [offered("sure", "sure", "s", "cpus:2")]);
}

#[test]
fn an_earmark_keeps_its_quota_from_less_urgent_frameworks_on_all_agents() {
    for guarantee in ["", "cpus:4"] {
        let mut cluster = Cluster::new();
        cluster.set_quota("team", guarantee, "cpus:4");
        let keep = |cluster: &mut Cluster, names: &[&str]| {
            let earmarks = names.iter().map(|&name| Earmark {
                framework_id: name.into(),
                role: role("team"),
                amounts: amounts("cpus:1"),
                is_urgent: name == "web",
                is_quota_only: false,
            });
            cluster.tell(UpdateEarmarks {
                agent_id: "away".into(),
                earmarks: earmarks.collect(),
            });
        };
        keep(&mut cluster, &["web", "web", "poor"]);
        cluster.add_agent("s", "cpus:8");
        for name in ["rich", "poor"] {
            cluster.add_framework(name, &["team"]);
            assert_eq!(cluster.run(), [offered(name, "team", "s", "cpus:1")]);
        }
        cluster.suppress("poor", &[]);
        keep(&mut cluster, &["web"]);
        assert_eq!(cluster.run(), [offered("rich", "team", "s", "cpus:1")]);
        cluster.add_framework("web", &["team"]);
        assert_eq!(cluster.run(), [offered("web", "team", "s", "cpus:1")]);
    }
}

#[test]
fn a_guarantee_leaves_the_earmarks_of_its_own_role() {
    let mut cluster = Cluster::new();
    cluster.set_quota("web", "cpus:1", "");
    cluster.add_framework("batch", &["web"]);
    earmark(&mut cluster, "s", &[("web", "cpus:1")]);
    cluster.add_agent("s", "cpus:1");
    cluster.no_offer();
}

#[test]
fn an_earmark_of_quota_alone_leaves_the_agent_to_other_roles() {
    let mut cluster = Cluster::new();
    cluster.set_quota("lab", "", "cpus:4");
    let earmarks = vec![Earmark {
        framework_id: "large".into(),
        role: role("lab"),
        amounts: amounts("cpus:3"),
        is_urgent: false,
        is_quota_only: true,
    }];
    let agent_id = "s".into();
    cluster.tell(UpdateEarmarks { agent_id, earmarks });
    cluster.add_agent("s", "cpus:4");
    cluster.add_framework("small", &["lab"]);
    assert_eq!(cluster.run(), [offered("small", "lab", "s", "cpus:1")]);
    cluster.add_framework("large", &["lab"]);
    cluster.add_framework("other", &["shop"]);
    assert_eq!(cluster.run(), [offered("other", "shop", "s", "cpus:3")]);
}
