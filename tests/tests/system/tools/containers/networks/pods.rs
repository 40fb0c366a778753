//! A pod with all that it can have: two images, a named network, limits, a shared volume and checks.

use std::process::Command;

use serde_json::{Value, json};
use tests::images::{Layer, TestImage};
use tests::process::program;
use tests::scheduler::{Scheduler, command_task};

use super::{CniCluster, MASTER_PORT, addresses, health_check, mapped};

#[test]
fn a_pod_with_two_images_shares_its_network_and_outlives_the_agent() {
    tests::Part::Containers.require();
    let images = tempfile::tempdir().unwrap();
    let server = json!({"Cmd": ["httpd", "-f", "-p", "80", "-h", "/srv"]});
    TestImage::busybox()
        .layer(Layer::new().file("srv/hosts", "from the server\n"))
        .config(server)
        .save(images.path(), "server");
    TestImage::busybox()
        .layer(Layer::new().file("only-in-client", ""))
        .config(json!({"User": "1234", "Env": ["WORD=image"]}))
        .save(images.path(), "client");
    let mut site = CniCluster::start(&[
        "--isolation=filesystem/linux,docker/runtime,namespaces/pid,cgroups/cpu,cgroups/mem",
        "--image_providers=docker",
        &format!("--docker_registry={}", images.path().display()),
    ]);
    site.networks.add_bridge("shop", 1);

    let offer = site.scheduler.offer();
    let task = |id: &str, command: &str, mode: &str| {
        let source =
            json!({"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "shared"}});
        let mut task = command_task(id, &offer, command);
        task["container"] = json!({
            "type": "MESOS",
            "mesos": {"image": {"type": "DOCKER", "docker": {"name": id}}},
            "linux_info": {"share_cgroups": false},
            "volumes": [{"container_path": "/shared", "mode": mode, "source": source}],
        });
        task
    };
    let mut server = task("server", "", "RW");
    server["command"] = json!({"shell": false});
    server["health_check"] = health_check("HTTP");
    let fetch = "until wget -q -O page http://127.0.0.1/hosts; do sleep 0.1; done; \
                 until test -e /shared/end; do sleep 0.1; done; exit 7";
    let mut client = task("client", fetch, "RO");
    client["health_check"] = json!({
        "type": "COMMAND", "delay_seconds": 0, "interval_seconds": 0.1, "grace_period_seconds": 60,
        "command": {"value": "grep server page && test -e /only-in-client -a $(id -u)$WORD = 1234image"},
    });
    let scalar = |name, value| json!({"name": name, "type": "SCALAR", "scalar": {"value": value}});
    let executor = json!({
        "type": "DEFAULT", "executor_id": {"value": "pod"}, "framework_id": {"value": site.scheduler.framework},
        "resources": [scalar("cpus", 0.1), scalar("mem", 64.0), scalar("disk", 10.0)],
        "container": {"type": "MESOS", "network_infos": [mapped("shop", 31080)]},
    });
    let launch = json!({"executor": executor, "task_group": {"tasks": [server, client]}});
    let operations = json!([{"type": "LAUNCH_GROUP", "launch_group": launch}]);
    let accept = json!({"offer_ids": [offer["id"]], "operations": operations});
    site.scheduler
        .call(json!({"type": "ACCEPT", "accept": accept}));
    let mut unhealthy = vec!["server", "client"];
    while !unhealthy.is_empty() {
        let status = next_status(&mut site.scheduler);
        let state = &status["state"];
        assert!(
            state == "TASK_STARTING" || state == "TASK_RUNNING",
            "{status:#}"
        );
        assert_eq!(addresses(&status), ["shop 10.77.1.2"]);
        unhealthy.retain(|id| status["task_id"]["value"] != *id || status["healthy"] != true);
    }
    assert_eq!(site.file(31080, "hosts"), "from the server\n");

    site.agent.kill();
    site.restart_agent();
    let master = format!("--master={}", site.address(MASTER_PORT));
    let exec = |task: &str, command: &str| {
        let mut mesos = Command::new(program("mesos"));
        let output = mesos
            .args([&*master, "exec", task, "sh", "-c", command])
            .output();
        let output = output.unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let printed = exec("client", "touch /shared/end");
    assert!(printed.contains("Read-only"), "{printed}");
    exec("server", "test ! -e /only-in-client && touch /shared/end");
    let ends = std::iter::repeat_with(|| next_status(&mut site.scheduler));
    let ends = Vec::from_iter(ends.filter(|it| it["state"] != "TASK_RUNNING").take(2));
    // Only the updates of one task have an order.
    let end_of = |id: &str| ends.iter().find(|it| it["task_id"]["value"] == id).unwrap();
    assert_eq!(end_of("client")["state"], "TASK_FAILED");
    assert_eq!(end_of("client")["message"], "Command exited with status 7");
    assert_eq!(end_of("server")["state"], "TASK_KILLED");
    site.assert_nothing_is_left();
}

/// Waits for a status of any task, and acknowledges it.
fn next_status(scheduler: &mut Scheduler) -> Value {
    let status = scheduler.wait_for("UPDATE", |_| true)["update"]["status"].take();
    scheduler.call(json!({"type": "ACKNOWLEDGE", "acknowledge": {
        "agent_id": status["agent_id"], "task_id": status["task_id"], "uuid": status["uuid"],
    }}));
    status
}
