//! The lists of private networks that a new leader finds on the agents.

use std::time::Duration;

use messages::v1::TaskState;
use scheduler_core::request::Change;

use crate::cluster::{Cluster, name, put};
use crate::networks::{cluster, member};
use crate::routers::{Router, address};

fn shop() -> Cluster {
    let mut cluster = cluster(2);
    cluster.deploy(put("shop/db", member("db", "a0")));
    cluster.deploy(put("shop/app", member("app", "a1")));
    cluster
}

fn router<'a>(cluster: &'a mut Cluster, agent: &str) -> &'a mut Router {
    cluster.routers.get_mut(&address(agent)).unwrap()
}

fn is_listed(cluster: &Cluster, agent: &str, task: &str) -> bool {
    let mut lists = cluster.routers[&address(agent)].lists.values();
    lists.any(|list| list.address_of(&task.into()).is_some())
}

#[test]
fn an_ended_task_in_an_outdated_list_is_no_member() {
    let cluster = &mut shop();
    let ended = cluster.tasks_on("a0").remove(0);
    router(cluster, "a1").is_silent = true;
    cluster.end(&ended, TaskState::TaskFailed);
    // An end that only the master has reported would be stored.
    cluster.send(&ended, TaskState::TaskFailed, |status| {
        status.uuid = Some(vec![0; 16].into())
    });
    cluster.pass(20);
    assert!(is_listed(cluster, "a1", &ended) && !is_listed(cluster, "a0", &ended));

    router(cluster, "a1").is_silent = false;
    cluster.restart_after(Duration::from_secs(1));
    for _ in 0..8 {
        cluster.step();
        assert!(!is_listed(cluster, "a0", &ended), "the ended task is back");
    }
    assert!(!is_listed(cluster, "a1", &ended));
}

#[test]
fn a_later_member_keeps_its_address_each_time_that_an_older_store_is_put_back() {
    for keeps_serials in [true, false] {
        let cluster = &mut shop();
        let older = cluster.records.clone();
        cluster.deploy(Change::Restart(name("shop/db")));
        let later = cluster.tasks_on("a0").remove(0);
        for _ in 0..2 {
            // Agents of release 1.14 drop the number.
            for router in cluster.routers.values_mut().filter(|_| !keeps_serials) {
                (router.lists.values_mut()).for_each(|list| list.serial = None);
            }
            cluster.records = older.clone();
            cluster.restart_after(Duration::from_secs(60));
            for _ in 0..40 {
                cluster.step();
                assert!(is_listed(cluster, "a0", &later) && is_listed(cluster, "a1", &later));
            }
        }
    }
}

#[test]
fn a_later_member_keeps_its_address_while_only_the_scheduler_reaches_its_agent() {
    let cluster = &mut shop();
    let older = cluster.records.clone();
    cluster.deploy(Change::Restart(name("shop/db")));
    let later = cluster.tasks_on("a0").remove(0);
    cluster.cut_off("a0");
    cluster.reaches_all_agents = true;
    cluster.records = older;
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    assert!(
        is_listed(cluster, "a0", &later),
        "a running member has lost its address"
    );
}
