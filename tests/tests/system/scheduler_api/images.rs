//! Images and networks on an agent without Docker.

use std::net::SocketAddr;

use serde_json::json;
use tests::agent::Agent;
use tests::cni::Networks;
use tests::hosts::Network;
use tests::images::{Access, Layer, PASSWORD, Registry, TestImage};
use tests::process::{Process, program};
use tests::{http, skip};

use super::{Site, assert_has, mesos_at, run, subscribed};

const IMAGE_FLAGS: [&str; 2] = [
    "--image_providers=docker",
    "--isolation=filesystem/linux,docker/runtime,volume/sandbox_path",
];

fn image() -> TestImage {
    TestImage::busybox().layer(Layer::new().file("index.html", "from the image\n"))
}

#[test]
fn commands_services_and_pods_run_images_with_port_mappings() {
    let Some((networks, machine)) =
        Networks::create().and_then(|it| Some((it, Network::create(1)?)))
    else {
        return;
    };
    networks.add_bridge("mesos-bridge", 1);
    let (host, folder) = (&machine.hosts[0], tempfile::tempdir().unwrap());
    let (ip, path) = (host.ip, folder.path().display());
    image().save(&folder.path().join("images"), "site");
    let daemon = |name: &str| {
        let mut command = host.command_with_cgroups(program(name));
        command.args([format!("--ip={ip}"), format!("--hostname={ip}")]);
        command
    };
    let master = SocketAddr::from((ip, 5050));
    let _master = Process::start(daemon("mesos-master").arg(format!("--work_dir={path}/master")));
    let mut agent = daemon("mesos-agent");
    agent
        .arg(format!("--master={master}"))
        .arg(format!("--docker_registry={path}/images"))
        .arg(format!("--docker_store_dir={path}/store"))
        .args([
            "--registration_backoff_factor=10ms",
            "--resources=cpus:8;mem:4096;disk:1000",
        ])
        .args(IMAGE_FLAGS)
        .args(networks.flags());
    let agent = Agent::start(&mut agent, &folder.path().join("agent"));
    agent.wait_for_line("Registered with master");
    let scheduler = Process::start(daemon("mesos-scheduler").args([
        format!("--master={master}"),
        format!("--work_dir={path}/scheduler"),
    ]));
    let address = subscribed(&scheduler);
    let mesos = |arguments: &str, input: &str| run(&mut mesos_at(master), 0, arguments, input);

    assert_has(
        &mesos("run --image=site cat /index.html", ""),
        "from the image",
    );

    let serve = "exec httpd -f -p 80 -h /";
    let service = format!(
        "service: web\nimage: site\ncommand: {serve}\nports: [{{container: 80}}]\n\
         health: {{path: /, interval: 100ms}}\nkill_grace: 100ms"
    );
    let pod = json!({
        "id": "pod", "networks": [{"mode": "container/bridge"}],
        "containers": [{
            "name": "web", "resources": {"cpus": 0.1, "mem": 32}, "image": {"kind": "DOCKER", "id": "site"},
            "exec": {"command": {"shell": serve}}, "lifecycle": {"killGracePeriodSeconds": 0.1},
            "endpoints": [{"name": "web", "containerPort": 80, "hostPort": 0}],
            "healthCheck": {"tcp": {"endpoint": "web"}, "delaySeconds": 0, "intervalSeconds": 0.2},
        }],
    });
    for (name, definition) in [("web", service), ("pod", pod.to_string())] {
        assert_has(&mesos("deploy --timeout=60 -", &definition), "1/1, healthy");
        let status = http::get(address, &format!("/v1/workloads/{name}")).json();
        let instance = status["instances"][0]["addresses"][0].as_str().unwrap();
        assert_eq!(
            http::get(instance.parse().unwrap(), "/").text(),
            "from the image\n"
        );
        mesos(&format!("remove {name}"), "");
    }
}

#[test]
fn an_app_pulls_a_private_image_with_its_pull_config() {
    if !rustix::process::geteuid().is_root() {
        return skip::because("only root can run images");
    }
    let access = Access {
        has_password: true,
        ..Access::default()
    };
    let Some(registry) = Registry::start_with(&access) else {
        return;
    };
    registry.push("team/site", &image());
    let store = tempfile::tempdir().unwrap();
    let flags = [
        format!("--docker_registry={}", registry.url()),
        format!("--docker_store_dir={}", store.path().display()),
    ];
    let site = Site::with_agent_flags(30_700, &[IMAGE_FLAGS, [&flags[0], &flags[1]]].concat());
    let login = registry.docker_config(PASSWORD);
    site.mesos(0, "secret set login", &login);
    let app = json!({
        "id": "private", "cpus": 0.1, "cmd": "exec sleep 600", "taskKillGracePeriodSeconds": 0,
        "container": {"type": "MESOS", "docker": {"image": "team/site", "pullConfig": {"secret": "s"}}},
        "secrets": {"s": {"source": "/login"}},
    });
    site.deploy(0, &app.to_string());
    assert_has(
        &site.mesos(0, "exec private cat /index.html", ""),
        "from the image",
    );
    let task = &site.cluster.get("/tasks")["tasks"][0];
    let shown = &task["container"]["mesos"]["image"]["docker"]["config"]["value"]["data"];
    assert_eq!(shown, "KioqKg==", "**** in Base64");
}
