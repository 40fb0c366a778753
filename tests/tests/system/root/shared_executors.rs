//! Isolation between the commands that share an executor.

use std::fs::{self};

use serde_json::json;
use tests::cluster::wait_for_metric;
use tests::process::wait_for_end;
use tests::{Part, http};

use crate::loopback::shared_executors::{SharingFramework, start};

#[test]
fn a_command_has_the_cgroups_of_its_executor_to_itself() {
    Part::Root.require();
    let mut site = SharingFramework::start("cgroups/cpu,cgroups/mem");
    let agent = site.cluster.agents[0].1;
    let neighbour = site.launch("sleep 1000", true);
    site.wait_for(&neighbour, &["TASK_RUNNING"]);

    let greedy = site.run_after("true", "head -c 400m /dev/zero | tail > /dev/null; exit 0");
    assert_eq!(greedy["state"], "TASK_FAILED");
    assert_eq!(greedy["reason"], "REASON_CONTAINER_LIMITATION_MEMORY");
    let message = greedy["message"].as_str().unwrap();
    assert!(message.contains("more than its 32 MB"), "{message}");

    let pid = site.path("pid");
    let untidy = site.run(&format!("setsid sleep 1000 & echo $! > {pid}"), true);
    let next = site.run("true", true);
    assert_eq!([&untidy["state"], &next["state"]], ["TASK_FINISHED"; 2]);
    assert_ne!(untidy["executor_id"], next["executor_id"]);
    wait_for_end(fs::read_to_string(pid).unwrap().trim().parse().unwrap());

    let entries = http::get(agent, "/monitor/statistics").json();
    let mut entries = entries.as_array().unwrap().iter();
    let own = &entries.find(|it| it["source"] == neighbour).unwrap()["statistics"];
    assert_eq!(own["mem_limit_bytes"], 64 << 20);
    let kill = json!({"type": "KILL", "kill": {"task_id": {"value": neighbour}}});
    site.scheduler.call(kill);
    assert_eq!(site.end(&neighbour)["state"], "TASK_KILLED");
    wait_for_metric(agent, "slave/executors_running", |count| count == 0.0);
}

#[test]
fn a_command_finds_nothing_of_an_earlier_one_in_its_namespaces() {
    const IS_CLEAN: &str = r#"set -e; test $PPID = 1; test "$(id -un) $HOME" = "nobody /tmp/home"
        test "$(find /tmp /dev/shm -mindepth 1)" = /tmp/home
        test $(cat /proc/sysvipc/* | wc -l) = 3"#;
    Part::Root.require();
    let mut site = SharingFramework::with_framework(
        "cgroups/mem,filesystem/linux,filesystem/home,namespaces/pid,namespaces/ipc",
        &json!({"name": "sharing", "user": "nobody", "checkpoint": true}),
    );
    let tidy = "touch ~/a /tmp/a /dev/shm/a; rm ~/a /tmp/a /dev/shm/a";
    assert_eq!(site.run_after(tidy, IS_CLEAN)["state"], "TASK_FINISHED");
    for command in [
        "touch ~/a",
        "rmdir ~",
        "touch /tmp/a",
        "touch /dev/shm/a",
        "ipcmk --shmem=1",
        "ipcmk --semaphore=1",
        "ipcmk --queue",
        "setsid sleep 1000 &",
    ] {
        let [untidy, next] = [command, IS_CLEAN].map(|it| site.run(it, true));
        assert_eq!(
            [&untidy["state"], &next["state"]],
            ["TASK_FINISHED"; 2],
            "{command}"
        );
        assert_ne!(untidy["executor_id"], next["executor_id"], "{command}");
    }
    // It outlasts the time after which process 1 follows SIGTERM.
    assert_eq!(
        site.run_after("kill 1", "sleep 1.5")["state"],
        "TASK_FINISHED"
    );

    let task = site.launch("until test -e end; do echo waiting; sleep 0.1; done", true);
    site.wait_for(&task, &["TASK_RUNNING"]);
    let (agent, address) = &mut site.cluster.agents[0];
    agent.kill();
    agent.restart(address.port());
    agent.wait_for_line("egistered with master");
    start(&site.cluster, "mesos", &["attach", &task]).wait_for_line("waiting");
    let _session = start(&site.cluster, "mesos", &["exec", &task, "touch", "end"]);
    assert_eq!(site.end(&task)["state"], "TASK_FINISHED");
}
