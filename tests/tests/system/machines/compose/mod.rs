//! Three real applications run from the Compose files in `tests/applications`, which a team's member deploys.

pub(crate) mod blog;
pub(crate) mod gallery;
pub(crate) mod images;
pub(crate) mod orders;
pub(crate) mod project;

use std::thread;

use tests::images::Registry;
use tests::machines::{Machine, Machines};

use self::project::Project;
use super::{await_agent, machines};

pub(crate) const SERVER: u8 = 1;
pub(crate) const AGENT: u8 = 2;
pub(crate) const LAPTOP: u8 = 3;

/// An application, and the steps that differ between applications.
pub(crate) struct Application {
    /// The name of its folder, and so of its project.
    pub(crate) name: &'static str,
    /// The services that keep running, in alphabetical order.
    pub(crate) services: &'static [&'static str],
    /// Stores data, as its users do.
    pub(crate) write: fn(&Project),
    /// Waits until it works, and has that data.
    pub(crate) check: fn(&Project),
    /// Changes and operates it.
    second_day: fn(&Project, &Machines),
}

const APPLICATIONS: [Application; 3] = [blog::BLOG, gallery::GALLERY, orders::ORDERS];

#[test]
fn the_data_of_three_applications_outlives_new_versions_and_a_power_cut() {
    let mut machines = machines(3);
    let _registry = set_up(&machines);
    for_each_application(&machines, |application, project| {
        first_day(application, project);
        (application.second_day)(project, &machines);
        (application.check)(project);
        new_version(application, project);
    });

    (SERVER..=AGENT).for_each(|it| machines[it].cut_power());
    (SERVER..=AGENT).for_each(|it| machines[it].power_on());
    for_each_application(&machines, await_recovery);

    // MariaDB has no `restart`, and exits with 0 at a shutdown. Docker would leave it stopped.
    let database = of_member(&machines, &blog::BLOG).machine_of("db");
    machines[database].reboot();
    for_each_application(&machines, await_recovery);
    orders::check_loopback_port(&of_member(&machines, &orders::ORDERS), &machines);
}

/// Makes a cluster of two machines, whose team `acme` has a quota. Its member logs in on the laptop.
pub(crate) fn set_up(machines: &Machines) -> Registry {
    let (server, agent, laptop) = (&machines[SERVER], &machines[AGENT], &machines[LAPTOP]);
    let registry = images::serve(laptop, &images::ALL);
    let url = registry.url();
    in_parallel([server, agent, laptop], |machine: &Machine| {
        machine.run(&format!(
            "apt install ./mesos_*.deb; echo {url} > /etc/mesos-agent/docker_registry"
        ));
    });
    server.run("mesos init --servers 10.0.0.1");
    agent.run(&format!("mesos join {}", server.run("mesos token agent")));
    (SERVER..=AGENT).for_each(|it| await_agent(server, it));
    let token = server
        .run(r"mesos teams add acme ann --quota='cpus:3;mem:3072' 2>&1 | grep -o 'mesos1-\S*'");
    laptop.run(&format!("mesos login {token}"));
    for machine in [server, agent] {
        machine.wait_until("id team-acme");
    }
    laptop.wait_until("mesos status");
    for application in &APPLICATIONS {
        of_member(machines, application).copy_files();
    }
    registry
}

pub(crate) fn of_member<'a>(machines: &'a Machines, application: &Application) -> Project<'a> {
    Project::new(&machines[LAPTOP], application.name, "acme/", "10.0.0.1")
}

/// Runs a step for all applications at once, since they mostly wait.
pub(crate) fn for_each_application(
    machines: &Machines,
    step: impl Fn(&Application, &Project) + Sync,
) {
    in_parallel(&APPLICATIONS, |it| step(it, &of_member(machines, it)));
}

fn in_parallel<T: Send>(items: impl IntoIterator<Item = T>, work: impl Fn(T) + Sync) {
    thread::scope(|scope| {
        for item in items {
            scope.spawn(|| work(item));
        }
    });
}

/// Deploys an application and uses it. Neither its files nor their short form change anything then.
pub(crate) fn first_day(application: &Application, project: &Project) {
    assert_eq!(project.restarted_by(project::DEPLOY), application.services);
    (application.write)(project);
    (application.check)(project);
    project.assert_unchanged(project::DEPLOY);
    project.assert_unchanged(project::DEPLOY_SHORT_FORM);
}

/// Replaces all services by those with the next images.
pub(crate) fn new_version(application: &Application, project: &Project) {
    project.run("sed -i s/^VERSION=1/VERSION=2/ .env");
    assert_eq!(project.restarted_by(project::DEPLOY), application.services);
    for service in application.services {
        assert_eq!(project.exec(service, "sh -c 'echo $VERSION'"), "2");
    }
    (application.check)(project);
}

/// Waits until an application is back after an outage, without a command.
pub(crate) fn await_recovery(application: &Application, project: &Project) {
    (application.check)(project);
    for service in application.services {
        project.wait_until(&format!(
            "mesos status $GROUP/{service} | grep -E '1/1, (healthy|running)'"
        ));
    }
}
