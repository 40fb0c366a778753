//! The check of ZooKeeper, and of the masters' election.

use super::{Check, daemons_at, metrics};
use crate::commands::doctor::facts::Facts;
use crate::commands::doctor::{Finding, Level, SEE_OUTAGES};

pub(super) fn election(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("zookeeper");
    check.report(
        Level::Fail,
        "Not connected to it",
        &daemons_at(facts, 0.0, |it| it.zookeeper_connected),
        "Check that the servers in --zk can be reached from there.",
    );
    check.report(
        Level::Warn,
        "The number of masters doesn't fit --quorum",
        &daemons_at(facts, 1.0, |it| it.quorum_mismatch),
        "Start the missing masters, or correct --quorum. `mesos masters` lists them.",
    );
    let Some(ensemble) = &facts.ensemble else {
        let mut all = facts.daemons.iter().filter_map(metrics);
        if facts.is_leader_distrusted {
            let text =
                "Its servers were not checked, because the leading master's machine has an outage";
            check.add(Level::Warn, text, SEE_OUTAGES);
        } else if all.any(|it| it.zookeeper_connected.is_some()) {
            let text = "Its servers were not asked, because the master doesn't show its flags";
            check.add(Level::Warn, text, "Give their URL as --master=zk://….");
        }
        return check.or_ok("Not in use: there is one master");
    };
    let faulty = ensemble.servers.iter();
    let faulty =
        faulty.filter_map(|(server, fault)| Some(format!("{server} ({})", fault.as_ref()?)));
    let (faulty, servers) = (Vec::from_iter(faulty), ensemble.servers.len());
    check.report(
        Level::Fail,
        "Not serving",
        &faulty,
        "No master can lead without most of them. See the check `outages`, or else these servers' logs.",
    );
    let masters = ensemble.masters.as_ref().map(Vec::len);
    match masters {
        Some(0) => check.add(
            Level::Fail,
            "No master stands for election",
            "Start mesos-master with the same --zk, including its path.",
        ),
        Some(1) => check.add(
            Level::Warn,
            "No master can take over from the only one",
            "Bring the other masters back, or start another mesos-master with the same --zk.",
        ),
        None if faulty.len() < servers => check.add(
            Level::Warn,
            "The list of masters can't be read",
            "`mesos masters` says why.",
        ),
        _ => {}
    }
    if servers < 3 && masters > Some(1) {
        let text = "No master can lead if one server fails";
        check.add(
            Level::Warn,
            text,
            "Run three or five servers, and name all in --zk.",
        );
    }
    check.or_ok(format!(
        "{servers} servers, {} masters",
        masters.unwrap_or(0)
    ))
}
