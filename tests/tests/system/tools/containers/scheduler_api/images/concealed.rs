//! Values from a Compose project's variables, in the errors of agents and on the pages of tasks.

use std::fs;

use tests::http;

use super::{ImageHost, PROVIDER, image};
use crate::loopback::scheduler_api::{assert_has, mesos_at, run};

#[test]
fn a_failed_pull_or_mount_shows_no_value_of_a_variable() {
    let machine = ImageHost::start();
    let folder = machine.folder.path();
    image().save(folder, "hunter2");
    let _agent = machine.add_agent(5051, &[PROVIDER]);
    fs::write(folder.join(".env"), "A=hunter2\nB=hunter3").unwrap();
    let deploy = |service: &str| {
        let project = format!("{{name: shop, services: {{db: {{{service}}}}}}}");
        fs::write(folder.join("compose.yaml"), project).unwrap();
        let arguments = "deploy --timeout=60 compose.yaml";
        run(
            mesos_at(machine.master).current_dir(folder),
            1,
            arguments,
            "",
        )
    };

    let mut told = deploy("image: $B");
    assert_has(&told, "cannot pull the image '***");
    told += &deploy("image: $A, command: [echo, $B], volumes: ['/dev/null/$B:/data']");
    assert_has(&told, "/***/***");

    let tasks = http::get(machine.master, "/tasks").json();
    let mut tasks = tasks["tasks"].as_array().unwrap().iter();
    let task = tasks.find(|it| it["state"] == "TASK_FAILED").unwrap();
    assert_has(&task.to_string(), "hunter3");
    let [framework, id] = ["framework_id", "id"].map(|it| task[it].as_str().unwrap());
    for command in ["status", "why shop/db", &format!("why {id}"), "ps --all"] {
        told += &machine.mesos(0, command, "");
    }
    let page = http::get(machine.master, &format!("/task/{framework}/{id}")).text();
    assert_has(&page, "/***/***");
    told += &page;
    told += &http::get(machine.master, "/ui/tasks?state=completed").text();
    told += &http::get(machine.scheduler, "/deployments").text();
    assert!(!told.contains("hunter"), "{told}");
}
