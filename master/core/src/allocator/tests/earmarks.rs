//! The room that claims hold.

use super::*;

fn earmark(cluster: &mut Cluster, agent: &str, list: &[(&str, &str)]) {
    let earmark = |&(name, text): &(&str, &str)| Earmark {
        framework_id: name.into(),
        role: role(name),
        amounts: amounts(text),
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
