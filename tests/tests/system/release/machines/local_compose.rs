//! A Compose application without a cluster from `mesos init`.

use crate::machines::compose::project::Project;
use crate::machines::compose::{blog, first_day, images, new_version};
use crate::machines::machines;

#[test]
fn an_application_runs_on_mesos_local() {
    let machines = machines(1);
    let (machine, application) = (&machines[1], &blog::BLOG);
    let registry = images::serve(machine, &["mariadb", "wordpress"]);
    // Without this file, commands ask 127.0.0.1, as they do after a build from the sources.
    machine.run("apt install ./mesos_*.deb; rm /etc/mesos/zk");
    let command = format!("mesos-local --docker_registry={}", registry.url());
    let local = machine.spawn_as("root", &command);
    local.wait_for_line("Ready");
    let project = Project::new(machine, application.name, "", "127.0.0.1");
    project.copy_files();
    first_day(application, &project);
    new_version(application, &project);
}
