//! Pods: their launch as groups, and how the states of containers make that of an instance.

use std::time::Duration;

use messages::v1::{TaskInfo, TaskState};
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::{
    Checker, Command, Container, Engine, HealthCheck, Mount, Pod, PodContainer, Port, Probe, Spec,
    Task, Volume, VolumeSource,
};
use scheduler_core::state::{Outcome, Phase};

use crate::cluster::{Cluster, name, put, service};
use crate::placement::variable;
use crate::rollouts::with_and_without_failovers;

/// Returns a pod with the containers `c0`, `c1` … for these commands.
pub(crate) fn pod(commands: &[&str]) -> Spec {
    let container = |(index, command): (usize, &&str)| PodContainer {
        name: format!("c{index}"),
        task: Task {
            command: Command::Shell(command.to_string()),
            ..Task::default()
        },
        ..PodContainer::default()
    };
    let mut spec = service("", 1, |_| {});
    spec.task.command = Command::OfImage;
    spec.task.resources.disk = 10.0;
    spec.task.pod = Some(Pod {
        containers: commands.iter().enumerate().map(container).collect(),
        shares_cgroups: false,
    });
    spec
}

fn containers(spec: &mut Spec) -> &mut [PodContainer] {
    &mut spec.task.pod.as_mut().unwrap().containers
}

fn id(task: &TaskInfo) -> String {
    task.task_id.value.clone()
}

#[test]
fn a_pod_is_rolled_out_and_removed_as_a_whole() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", pod(&["one", "side"])));
        cluster.deploy(Change::Scale(name("web"), 2));
        assert_eq!(cluster.agents(), ["a0", "a0", "a1", "a1"]);
        let mut next = pod(&["two", "side"]);
        next.kind = cluster.workload("web").spec().kind.clone();
        cluster.deploy(put("web", next));
        assert_eq!((cluster.count("two"), cluster.running.len()), (2, 4));
        let as_app = cluster.change(vec![put("web", service("one", 1, |_| {}))]);
        assert_eq!(as_app, Err(Refusal::Exists(name("web"))));
        cluster.deploy(Change::Remove(name("web")));
        assert!(cluster.is_pristine() && cluster.scheduler.tasks().is_empty());
    });
}

#[test]
fn a_finished_container_leaves_the_others_running_and_a_failed_one_does_not() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("web", pod(&["work", "one", "side"])));
        cluster.pass(20);
        assert_eq!((cluster.launched.len(), cluster.running.len()), (3, 2));

        let (main, side) = (id(&cluster.launched[1]), id(&cluster.launched[2]));
        cluster.end(&side, TaskState::TaskFailed);
        cluster.pass(15);
        assert!(!cluster.running.contains_key(&main));
        assert_eq!((cluster.launched.len(), cluster.running.len()), (6, 2));
        let failure = cluster.workload("web").last_failure.clone().unwrap();
        assert_eq!(failure.task_id.as_str(), side);
        assert_eq!(
            (failure.state, &*failure.message),
            (Some(TaskState::TaskFailed), "c2: ")
        );
    });
}

#[test]
fn a_pod_whose_container_keeps_failing_is_reverted() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("web", pod(&["one", "side"])));
        let id = cluster.start(put("web", pod(&["two", "crash"])));
        let outcome = cluster.finish(&id, |it| assert_eq!(it.count("one"), 1));
        assert!(matches!(outcome, Outcome::Failed { .. }));
    });
}

#[test]
fn a_health_report_counts_while_another_container_still_starts() {
    with_and_without_failovers(1, |cluster| {
        let check = HealthCheck {
            probe: Probe::Command("true".to_owned()),
            checker: Checker::Agent,
            grace: Duration::ZERO,
            interval: Duration::from_secs(1),
            timeout: Duration::from_secs(1),
            delay: Duration::ZERO,
            max_failures: 1,
            unhealthy_after: None,
            dials_like_proxy: false,
        };
        let mut spec = pod(&["one", "side"]);
        spec.kind = service("", 1, |it| it.health_checks.push(check)).kind;
        containers(&mut spec)[1].health_check = Some(0);
        cluster.is_silent = true;
        let deployment = cluster.start(put("web", spec));
        cluster.pass(2);
        let (main, side) = (id(&cluster.launched[0]), id(&cluster.launched[1]));
        cluster.report_health(&side, TaskState::TaskRunning, Some(true));
        cluster.pass(5);
        let instance = cluster.workload("web").tasks().next().unwrap();
        assert_eq!(instance.phase, Phase::Staging);
        cluster.is_silent = false;
        cluster.report(&main, TaskState::TaskRunning);
        assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    });
}

#[test]
fn containers_share_the_ports_and_volumes_of_their_executor() {
    let mut cluster = Cluster::new(1);
    let login = Request::PutSecret(name("login"), b"{}".to_vec().into());
    cluster.request(login).unwrap();
    let mut spec = pod(&["one", "side"]);
    spec.task.ports.push(Port {
        name: Some("web-ui".to_owned()),
        ..Port::default()
    });
    spec.task.volumes.push(Volume {
        path: "data".to_owned(),
        read_only: false,
        source: VolumeSource::Persistent { megabytes: 20 },
    });
    let first = &mut containers(&mut spec)[0];
    first.mounts.push(Mount {
        volume: "data".to_owned(),
        path: "/var/data".to_owned(),
        read_only: false,
    });
    first.task.container = Some(Container {
        engine: Engine::Mesos,
        image: Some("private".to_owned()),
        pull_config: Some(name("login")),
        ..Container::default()
    });
    cluster.deploy(put("db", spec));
    let volume = |cluster: &Cluster| {
        let mut resources = cluster.executors.values().flat_map(|it| &it.resources);
        resources.find_map(|it| it.disk.clone()).unwrap()
    };
    let before = volume(&cluster);
    cluster.deploy(Change::Restart(name("db")));
    assert_eq!(volume(&cluster), before);

    let port = cluster.workload("db").tasks().next().unwrap().ports[0].unwrap();
    let endpoint = variable(&cluster.launched[3], "ENDPOINT_WEB_UI");
    assert_eq!(endpoint.value(), port.to_string());
    let container = cluster.launched[2].container.clone().unwrap();
    let source = container.volumes[0].source.clone().unwrap();
    assert_eq!(source.sandbox_path.unwrap().path, "data");
    let image = container.mesos.unwrap().image.unwrap().docker.unwrap();
    assert_eq!(image.config.unwrap().value.unwrap().data[..], b"{}"[..]);
    let removal = cluster.request(Request::RemoveSecret(name("login")));
    assert!(matches!(removal, Err(Refusal::SecretInUse { .. })));
}
