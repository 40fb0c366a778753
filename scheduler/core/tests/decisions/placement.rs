//! Spreading, ports, volumes and secrets.

use std::collections::BTreeSet;

use messages::v1::{TaskInfo, container_info};
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::{
    Constraint, Container, Count, Engine, EnvValue, File, FileContent, HostPort, ImageRules,
    Network, Operator, Port,
};
use scheduler_core::state::Outcome;

use crate::cluster::{Cluster, name, put, service};
use crate::rollouts::with_and_without_failovers;
use crate::volumes::database;

pub(crate) fn variable<'a>(
    task: &'a TaskInfo,
    name: &str,
) -> &'a messages::v1::environment::Variable {
    let environment = task.command.as_ref().unwrap().environment.as_ref().unwrap();
    environment
        .variables
        .iter()
        .find(|it| it.name == name)
        .unwrap()
}

#[test]
fn a_list_from_before_an_agent_has_joined_makes_no_service_a_misfit() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("first", service("first", 1, |_| {})));
    cluster.add_agent();
    let mut web = service("web", 2, |_| {});
    web.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Unique,
    });
    let id = cluster.start(put("web", web));
    let check = |cluster: &Cluster| {
        let waiting = cluster.workload("web").waiting.clone();
        assert_eq!(waiting.and_then(|waiting| waiting.never_fits), None);
    };
    check(&cluster);
    assert_eq!(cluster.finish(&id, check), Outcome::Succeeded);
}

#[test]
fn instances_spread_while_another_service_can_never_fit() {
    let mut cluster = Cluster::new(3);
    let mut huge = service("huge", 1, |_| {});
    huge.task.resources.cpus = 64.0;
    cluster.start(put("huge", huge));
    cluster.pass(1);
    let waiting = cluster.workload("huge").waiting.clone().unwrap();
    assert_eq!(waiting.never_fits.unwrap(), "no suitable agent has 64 CPUs");
    cluster.deploy(put("web", service("one", 2, |_| {})));
    cluster.deploy(Change::Scale(name("web"), 6));
    assert_eq!(cluster.agents(), ["a0", "a0", "a1", "a1", "a2", "a2"]);
}

#[test]
fn a_per_agent_service_follows_the_matching_agents() {
    with_and_without_failovers(3, |cluster| {
        let version = |command| {
            let mut spec = service(command, 0, |it| it.count = Count::PerAgent);
            let operator = Operator::Unlike("a1".to_owned());
            spec.task.constraints.push(Constraint {
                field: "hostname".to_owned(),
                operator,
            });
            spec
        };
        cluster.deploy(put("logs", version("one")));
        assert_eq!(cluster.agents(), ["a0", "a2"]);
        cluster.add_agent();
        cluster.pass(10);
        cluster.deploy(put("logs", version("two")));
        assert_eq!(
            (cluster.agents(), cluster.count("two")),
            (vec!["a0", "a2", "a3"], 3)
        );
    });
}

#[test]
fn a_per_agent_version_that_matches_no_agent_stops_nothing() {
    let mut cluster = Cluster::new(2);
    let mut spec = service("one", 0, |it| it.count = Count::PerAgent);
    cluster.deploy(put("logs", spec.clone()));
    spec.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Like("typo".to_owned()),
    });
    cluster.start(put("logs", spec));
    cluster.pass(10);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
    let waiting = cluster.workload("logs").waiting.clone().unwrap();
    assert_eq!(
        waiting.never_fits.unwrap(),
        "no agent satisfies the constraints. Their host names include: a0, a1"
    );
}

#[test]
fn ports_are_distinct_and_in_the_environment() {
    let mut cluster = Cluster::new(1);
    let mut spec = service("one", 1, |_| {});
    spec.task.ports = vec![Port::default(); 9];
    let fixed = Port {
        name: Some("admin-ui".to_owned()),
        host: HostPort::Fixed(31_004),
        ..Port::default()
    };
    spec.task.ports.push(fixed);
    cluster.deploy(put("shop/web", spec));
    let task = &cluster.launched[0];
    let mut ports: Vec<_> = variable(task, "PORTS").value().split(',').collect();
    ports.sort_unstable();
    ports.dedup();
    assert_eq!(ports.len(), 10);
    assert_eq!(variable(task, "PORT_ADMIN_UI").value(), "31004");
    assert_eq!(variable(task, "MARATHON_APP_ID").value(), "/shop/web");
    assert_eq!(task.name, "web.shop");
    assert!(task.task_id.value.starts_with("shop_web.instance-"));
}

#[test]
fn no_instance_stops_for_a_version_that_can_never_fit() {
    let mut with_port = service("one", 1, |it| it.rollout.min_healthy = 0.0);
    with_port.task.ports.push(Port {
        host: HostPort::Fixed(31_000),
        ..Port::default()
    });
    for (good, reason) in [
        (with_port, "no suitable agent has 64 CPUs"),
        (
            database("one", 1),
            "its volumes are on a0, which lacks 64 CPUs",
        ),
    ] {
        with_and_without_failovers(1, |cluster| {
            cluster.deploy(put("db", good.clone()));
            let mut huge = good.clone();
            huge.task.resources.cpus = 64.0;
            let id = cluster.start(put("db", huge));
            cluster.pass(2);
            let waiting = cluster.workload("db").waiting.clone().unwrap();
            assert_eq!(waiting.never_fits.unwrap(), reason);
            let outcome = cluster.finish(&id, |it| assert_eq!(it.count("one"), 1));
            assert!(matches!(outcome, Outcome::Failed { .. }));
            cluster.pass(5);
            assert_eq!((cluster.launched.len(), cluster.running.len()), (1, 1));
        });
    }
}

#[test]
fn an_image_for_any_containerizer_has_the_fields_of_both_and_keeps_docker_instances() {
    let mut cluster = Cluster::new(1);
    let image = |engine| {
        let mut spec = service("one", 1, |_| {});
        spec.task.network = Network::Bridge;
        spec.task.ports.push(Port::default());
        spec.task.container = Some(Container {
            engine,
            image: Some("nginx".to_owned()),
            ..Container::default()
        });
        spec
    };
    cluster.deploy(put("web", image(Engine::Docker)));
    cluster.deploy(put("web", image(Engine::Any)));
    assert_eq!(cluster.launched.len(), 1);
    cluster.deploy(Change::Restart(name("web")));
    let container = cluster.launched[1].container.clone().unwrap();
    assert_eq!(container.r#type(), container_info::Type::Docker);
    assert_eq!(container.docker.unwrap().port_mappings.len(), 1);
    assert!(container.mesos.unwrap().image.is_some());
    assert_eq!(container.network_infos[0].name(), "mesos-bridge");
    assert_eq!(container.network_infos[0].port_mappings.len(), 1);
}

#[test]
fn an_earlier_definition_gets_dockers_rules_only_with_a_rollout() {
    let mut cluster = Cluster::new(1);
    let image = |command, count, rules| {
        let mut spec = service(command, count, |_| {});
        spec.task.container = Some(Container {
            image: Some("nginx".to_owned()),
            rules,
            ..Container::default()
        });
        put("web", spec)
    };
    cluster.deploy(image("one", 1, ImageRules::Apache));
    let version = cluster.workload("web").current.version;
    cluster.deploy(image("one", 1, ImageRules::Docker));
    assert_eq!(cluster.workload("web").current.version, version);
    cluster.deploy(image("one", 2, ImageRules::Docker));
    cluster.deploy(image("two", 1, ImageRules::Docker));
    let launched = cluster.launched.iter();
    assert_eq!(
        Vec::from_iter(launched.map(|it| ImageRules::of(it.labels.as_ref()))),
        [ImageRules::Apache, ImageRules::Apache, ImageRules::Docker]
    );
}

#[test]
fn an_image_keeps_its_host_name_with_its_data_and_gets_no_address_of_the_agent() {
    for docker_defaults in [false, true] {
        let mut cluster = Cluster::new(2);
        let mut spec = database("one", 2);
        spec.task.network = Network::Bridge;
        spec.task.ports = vec![Port {
            container: 5672,
            ..Port::default()
        }];
        spec.task.container = Some(Container {
            image: Some("rabbitmq".to_owned()),
            rules: ImageRules::Docker,
            docker_defaults,
            ..Container::default()
        });
        cluster.deploy(put("shop/My_mq", spec));
        cluster.deploy(Change::Restart(name("shop/My_mq")));
        assert_eq!(cluster.launched.len(), 4);
        let containers = cluster.launched.iter().flat_map(|it| &it.container);
        let names: BTreeSet<_> = containers.flat_map(|it| &it.hostname).collect();
        assert_eq!(names.len(), if docker_defaults { 2 } else { 0 });
        assert!(names.iter().all(|it| it.starts_with("mymq-")), "{names:?}");

        let command = cluster.launched[0].command.as_ref().unwrap();
        let variables = &command.environment.as_ref().unwrap().variables;
        let has = ["HOST", "PORT", "PORT0"].map(|name| variables.iter().any(|it| it.name == name));
        assert_eq!(has, [!docker_defaults, !docker_defaults, true]);
        // Agents of earlier releases can run it.
        assert_eq!(command.uris, []);
    }
}

#[test]
fn a_secret_reaches_its_task_and_is_not_shown() {
    with_and_without_failovers(1, |cluster| {
        let mut spec = service("one", 1, |_| {});
        spec.task
            .env
            .insert("TOKEN".to_owned(), EnvValue::Secret(name("token")));
        assert!(matches!(
            cluster.change(vec![put("web", spec.clone())]),
            Err(Refusal::Invalid { .. })
        ));
        cluster
            .request(Request::PutSecret(name("token"), b"sesame".to_vec().into()))
            .unwrap();
        cluster.deploy(put("web", spec));
        let token = variable(&cluster.launched[0], "TOKEN");
        assert_eq!(model::secrets::value_of(token).unwrap(), b"sesame");
        assert_eq!(token.value, None);
        assert!(format!("{:?}", cluster.scheduler).contains("value: <secret>"));
        let removal = cluster.request(Request::RemoveSecret(name("token")));
        assert!(matches!(removal, Err(Refusal::SecretInUse { .. })));
    });
}

#[test]
fn mistakes_name_their_fields_and_change_nothing() {
    let mut cluster = Cluster::new(1);
    let before = cluster.records.clone();
    let mut bad = database("", 20_000);
    bad.task.resources.cpus = f64::NAN;
    bad.task.volumes[0].path = "../data".to_owned();
    let answer = cluster.change(vec![
        put("good", service("one", 1, |_| {})),
        put("bad", bad),
    ]);
    let Err(Refusal::Invalid { problems, .. }) = answer else {
        panic!("{answer:?}");
    };
    let paths: Vec<_> = problems.iter().map(|it| it.path.as_str()).collect();
    assert_eq!(
        paths,
        ["command", "resources/cpus", "volumes/0/path", "count"]
    );
    assert_eq!(cluster.records, before);
}

/// `SERVICES=1000` is the size of a large site.
#[test]
fn many_services_are_placed_on_one_round_of_offers() {
    let services: usize = std::env::var("SERVICES").map_or(100, |it| it.parse().unwrap());
    let mut cluster = Cluster::new(services);
    let changes = (0..services).map(|it| put(&format!("s{it}"), service("one", 10, |_| {})));
    cluster.change(changes.collect()).unwrap();
    cluster.step();
    assert_eq!(cluster.running.len(), services * 10);
    cluster.pass(5);
    assert!(cluster.scheduler.state().deployments.is_empty());
}

#[test]
fn large_launches_are_divided_among_offers() {
    let mut cluster = Cluster::new(1);
    let mut spec = service("web", 110, |_| {});
    (spec.task.resources.cpus, spec.task.resources.mem) = (0.01, 8.0);
    spec.task.files.push(File {
        replaces: false,
        path: "large".to_owned(),
        mode: File::DEFAULT_MODE,
        content: FileContent::Text("x".repeat(120 << 10)),
        changes: Default::default(),
    });
    cluster.start(put("web", spec));
    while cluster.launched.is_empty() {
        cluster.step();
    }
    // In base64, each task's file has 160 kB.
    assert!((100..=103).contains(&cluster.launched.len()));
    cluster.pass(5);
    assert_eq!(cluster.count("web"), 110);
}
