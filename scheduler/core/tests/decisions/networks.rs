//! The private networks of groups.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use extensions::networks::{List, Obstacle as Lack};
use messages::v1::TaskInfo;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{
    Constraint, Container, Engine, HostPort, Job, Network, Operator, Port, PrivateNetwork, Spec,
};
use scheduler_core::state::{NetworkFault, Obstacle, Outcome, PortFault, Shortage};

use crate::cluster::{Cluster, command, job, name, put, service};
use crate::restored::{adopt_tasks, restore_records};
use crate::routers::{Router, address};

pub(crate) fn cluster(agents: usize) -> Cluster {
    let mut cluster = Cluster::new(agents);
    let addresses = cluster.free.keys().map(|it| address(it));
    cluster.routers = addresses.map(|it| (it, Router::default())).collect();
    cluster
}

pub(crate) fn private(mut spec: Spec) -> Spec {
    spec.task.private_network = Some(PrivateNetwork::default());
    spec.task.network = Network::Bridge;
    spec.task.container = Some(Container {
        engine: Engine::Mesos,
        ..Container::default()
    });
    spec
}

/// Returns a member with one instance on an agent, and the private port 5432.
pub(crate) fn member(command: &str, agent: &str) -> Spec {
    let mut spec = private(service(command, 1, |_| {}));
    spec.task.ports.push(Port {
        host: HostPort::None,
        container: 5432,
        ..Port::default()
    });
    spec.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Is(agent.to_owned()),
    });
    spec
}

fn using(mut spec: Spec, used: &str) -> Spec {
    spec.task.uses.push(name(used));
    spec
}

/// Returns a cluster of three agents, with `shop/db` on the first and its user `shop/app` on the second.
fn shop() -> Cluster {
    let mut cluster = cluster(3);
    cluster.deploy(put("shop/db", member("db", "a0")));
    cluster.deploy(put("shop/app", using(member("app", "a1"), "shop/db")));
    cluster
}

fn router<'a>(cluster: &'a mut Cluster, agent: &str) -> &'a mut Router {
    cluster.routers.get_mut(&address(agent)).unwrap()
}

fn list(cluster: &Cluster, agent: &str) -> List {
    cluster.routers[&address(agent)].lists[&"shop".parse().unwrap()].clone()
}

fn service_address(list: &List, host: &str) -> Ipv4Addr {
    list.services[&host.parse().unwrap()].address
}

/// Returns the commands of the running tasks that a name leads to on an agent.
fn reached(cluster: &Cluster, agent: &str, host: &str) -> Vec<String> {
    let list = list(cluster, agent);
    let instances = &list.services[&host.parse().unwrap()].instances;
    let is_reached = |id: &str| {
        list.address_of(&id.into())
            .is_some_and(|it| instances.contains(&it))
    };
    let tasks = cluster.running.iter().filter(|(id, _)| is_reached(id));
    tasks.map(|(_, it)| command(it).to_owned()).collect()
}

fn variable<'a>(task: &'a TaskInfo, name: &str) -> &'a str {
    let environment = task.command.as_ref().unwrap().environment.as_ref().unwrap();
    environment
        .variables
        .iter()
        .find(|it| it.name == name)
        .unwrap()
        .value()
}

#[test]
fn members_reach_each_other_by_name_and_nothing_is_published() {
    let mut cluster = shop();
    let app = cluster.launched[1].clone();
    assert_eq!(
        (variable(&app, "DB_ADDRESS"), variable(&app, "PORT0")),
        ("db:5432", "5432")
    );
    let networks = app.container.unwrap().network_infos;
    assert_eq!(networks[0].port_mappings, []);
    let mut request = extensions::networks::request(&"shop".parse().unwrap());
    extensions::networks::add_own_name(&mut request, &"app".parse().unwrap());
    assert_eq!(networks[1], request);
    assert_eq!(reached(&cluster, "a1", "db"), ["db"]);
    assert_eq!(list(&cluster, "a0"), list(&cluster, "a1"));
    assert_eq!((cluster.running.len(), cluster.routing.lists.len()), (2, 0));

    let mut backup = using(private(job("backup", Job::default())), "shop/db");
    backup.task.constraints = member("", "a1").task.constraints;
    backup.task.private_network.as_mut().unwrap().aliases = vec!["dump".parse().unwrap()];
    cluster.change(vec![put("shop/backup", backup)]).unwrap();
    let (arguments, env) = Default::default();
    let name = name("shop/backup");
    cluster
        .request(Request::Trigger {
            name,
            arguments,
            env,
        })
        .unwrap();
    cluster.pass(2);
    assert_eq!(reached(&cluster, "a0", "dump"), ["backup"]);

    // An agent without a member is asked once for its abilities, and another group's changes reach none of these.
    assert_eq!(
        (
            router(&mut cluster, "a2").updates,
            router(&mut cluster, "a2").changes
        ),
        (1, 0)
    );
    let changes = router(&mut cluster, "a0").changes;
    cluster.deploy(put("blog/db", member("other", "a2")));
    assert_eq!(router(&mut cluster, "a0").changes, changes);
    let ports = cluster
        .scheduler
        .state()
        .networks
        .values()
        .map(|it| it.list.port);
    assert_eq!(ports.collect::<BTreeSet<_>>().len(), 2);

    let all = ["shop/db", "shop/app", "shop/backup", "blog/db"];
    cluster
        .change(
            all.map(|it| Change::Remove(crate::cluster::name(it)))
                .into(),
        )
        .unwrap();
    cluster.pass(5);
    assert!(cluster.routers.values().all(|it| it.lists.is_empty()));
    assert!(!cluster.records.keys().any(|it| it.starts_with("network/")));
}

#[test]
fn a_name_keeps_its_address_and_always_leads_to_an_instance() {
    for fails_over in [false, true] {
        let mut cluster = shop();
        cluster.fails_over = fails_over;
        let (first, mut used) = (
            service_address(&list(&cluster, "a1"), "db"),
            BTreeSet::new(),
        );
        for agent in ["a2", "a0", "a1"] {
            let deployment = cluster.start(put("shop/db", member(agent, agent)));
            let outcome = cluster.finish(&deployment, |cluster| {
                assert_ne!(reached(cluster, "a1", "db"), [""; 0]);
                assert_eq!(service_address(&list(cluster, "a1"), "db"), first);
                used.extend(list(cluster, "a1").members());
            });
            assert_eq!(outcome, Outcome::Succeeded);
            assert_eq!(reached(&cluster, "a1", "db"), [agent]);
        }
        assert_eq!(used.len(), 5);
    }
}

#[test]
fn an_instance_stays_while_a_silent_agent_knows_no_other() {
    let mut cluster = shop();
    router(&mut cluster, "a1").is_silent = true;
    let deployment = cluster.start(put("shop/db", member("new", "a2")));
    cluster.pass(700);
    let db = cluster.workload("shop/db");
    assert_eq!(db.obstacle, Some(Obstacle::NetworkBehind("a1".to_owned())));
    let fault = PortFault::Network(NetworkFault::AgentSilent("a1".to_owned()));
    assert_eq!(cluster.workload("shop/app").port_fault, Some(fault));
    assert_eq!(reached(&cluster, "a1", "db"), ["db"]);

    router(&mut cluster, "a1").is_silent = false;
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    assert_eq!(reached(&cluster, "a1", "db"), ["new"]);
    assert_eq!(cluster.workload("shop/app").port_fault, None);
}

#[test]
fn an_instance_stays_while_the_tunnel_to_its_successor_is_blocked() {
    let mut cluster = shop();
    router(&mut cluster, "a1").blocked = [address("a2").ip()].into();
    let deployment = cluster.start(put("shop/db", member("new", "a2")));
    cluster.pass(60);
    let db = cluster.workload("shop/db");
    assert_eq!(db.obstacle, Some(Obstacle::NetworkBehind("a1".to_owned())));
    assert!(reached(&cluster, "a1", "db").contains(&"db".to_owned()));

    router(&mut cluster, "a1").blocked.clear();
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    assert_eq!(reached(&cluster, "a1", "db"), ["new"]);
}

#[test]
fn a_host_name_is_a_further_name() {
    let (mut cluster, mut queue) = (shop(), member("queue", "a0"));
    queue.task.image_settings.hostname = Some("Rabbit".to_owned());
    let container = queue.task.container.as_mut().unwrap();
    container.image = Some("rabbitmq".to_owned());
    container.rules = model::image_rules::ImageRules::Docker;
    cluster.deploy(put("shop/queue", queue));
    assert_eq!(reached(&cluster, "a1", "rabbit"), ["queue"]);
}

#[test]
fn a_blocked_tunnel_shows_in_all_members_with_its_port() {
    let mut cluster = shop();
    router(&mut cluster, "a1")
        .blocked
        .insert(address("a0").ip());
    cluster.pass(5);
    let (from, to, port) = ("a1".to_owned(), "a0".to_owned(), list(&cluster, "a1").port);
    let fault = Some(PortFault::Network(NetworkFault::TunnelBlocked {
        from,
        to,
        port,
    }));
    for member in ["shop/db", "shop/app"] {
        assert_eq!(cluster.workload(member).port_fault, fault);
    }
}

#[test]
fn an_agent_that_lacks_something_gets_no_member_and_is_named_with_the_remedy() {
    for (lack, remedy) in [
        (Lack::NoRoot, "start it as root"),
        (Lack::OldRelease, "upgrade it"),
    ] {
        let mut cluster = cluster(1);
        let open = service("open", 1, |it| {
            (it.rollout.min_healthy, it.rollout.max_over) = (0.0, 0.0)
        });
        cluster.deploy(put("shop/db", open.clone()));
        router(&mut cluster, "a0").obstacle = Some(lack);
        let deployment = cluster.start(put("shop/db", private(open)));
        cluster.pass(60);
        let reason = cluster
            .workload("shop/db")
            .waiting
            .clone()
            .unwrap()
            .never_fits
            .unwrap();
        assert!(
            reason.contains("on a0, ") && reason.contains(remedy),
            "{reason}"
        );
        assert_eq!((cluster.launched.len(), cluster.running.len()), (1, 1));

        router(&mut cluster, "a0").obstacle = None;
        assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
        assert_eq!(reached(&cluster, "a0", "db"), ["open"]);
    }
}

#[test]
fn a_group_spreads_to_a_second_machine_only_with_tunnels() {
    let mut cluster = cluster(2);
    router(&mut cluster, "a0").lacks_tunnel = true;
    cluster.deploy(put("shop/db", member("db", "a0")));
    let deployment = cluster.start(put("shop/app", member("app", "a1")));
    cluster.pass(30);
    let declined = &cluster
        .workload("shop/app")
        .waiting
        .as_ref()
        .unwrap()
        .declined;
    assert!(declined.contains_key(&Shortage::Tunnel), "{declined:?}");
    router(&mut cluster, "a0").lacks_tunnel = false;
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
}

#[test]
fn the_members_of_a_lost_state_keep_their_names_and_addresses() {
    for is_announced in [true, false] {
        let mut cluster = shop();
        let export = cluster.records.clone();
        cluster.deploy(put("shop/db", member("moved", "a2")));
        cluster.deploy(put("shop/cache", member("cache", "a0")));
        let before = list(&cluster, "a1");
        if is_announced {
            restore_records(&mut cluster, export);
        } else {
            cluster.records = export;
        }
        for _ in 0..2 {
            cluster.restart_after(Duration::from_secs(60));
            for _ in 0..100 {
                cluster.step();
                assert_eq!(reached(&cluster, "a1", "db"), ["moved"]);
            }
            assert_eq!(list(&cluster, "a1"), before);
        }

        let deployment = cluster.start(put("shop/db", member("moved", "a2")));
        adopt_tasks(&mut cluster, "shop/db").unwrap();
        assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
        assert_eq!(list(&cluster, "a1"), before);

        let cache = cluster.tasks_on("a0").remove(0);
        cluster.end(&cache, messages::v1::TaskState::TaskKilled);
        cluster.pass(5);
        assert_eq!(list(&cluster, "a1").services.len(), 2);
        assert!(router(&mut cluster, "a0").lists.is_empty());
    }
}

// Seed 560024, with networks.
#[test]
fn a_lost_member_keeps_its_name_while_its_agent_is_away_with_the_one_that_it_replaced() {
    let mut cluster = shop();
    let export = cluster.records.clone();
    cluster.deploy(put("shop/db", member("next", "a0")));
    cluster.away.insert("a0".to_owned());
    restore_records(&mut cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    assert_eq!(reached(&cluster, "a1", "db"), ["next"]);
}

// Seed 56000150 of `networks`.
#[test]
fn a_lost_member_keeps_its_name_while_its_agent_is_away_and_the_known_one_is_unreachable() {
    let mut cluster = shop();
    let export = cluster.records.clone();
    cluster.deploy(put("shop/db", member("next", "a2")));
    cluster.cut_off("a0");
    cluster.away.insert("a2".to_owned());
    restore_records(&mut cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    assert!(reached(&cluster, "a1", "db").contains(&"next".to_owned()));
}

#[test]
fn a_network_that_the_restored_state_lacks_goes_on_with_its_next_deployment() {
    let mut cluster = cluster(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    let export = cluster.records.clone();
    cluster.deploy(put("shop/db", member("db", "a0")));
    let before = list(&cluster, "a0");
    restore_records(&mut cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    let deployment = cluster.start(put("shop/db", member("db", "a0")));
    adopt_tasks(&mut cluster, "shop/db").unwrap();
    let outcome = cluster.finish(&deployment, |it| assert_eq!(list(it, "a0"), before));
    assert_eq!(outcome, Outcome::Succeeded);
}

#[test]
fn changes_after_which_a_name_could_not_work_are_refused() {
    let mut cluster = shop();
    let mut twin = member("twin", "a0");
    twin.task.private_network.as_mut().unwrap().aliases = vec!["db".parse().unwrap()];
    let outsider = using(service("outsider", 1, |_| {}), "shop/db");
    for (change, expected) in [
        (put("db", member("db", "a0")), "needs a group"),
        (
            put("shop/localhost", member("db", "a0")),
            "can't be a host name",
        ),
        (put("shop/twin", twin), "which 'shop/db' has"),
        (put("shop/db", service("db", 1, |_| {})), "change both"),
        (Change::Remove(name("shop/db")), "'shop/app' uses 'shop/db'"),
        (put("blog/app", outsider), "publishes no port"),
    ] {
        let refusal = cluster.change(vec![change]).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
}
