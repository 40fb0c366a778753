//! Images and networks on an agent without Docker.

mod compose;
mod tags;
mod volumes;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use tests::agent::Agent;
use tests::cni::Networks;
use tests::hosts::{Host, Network};
use tests::images::{Access, Layer, PASSWORD, Registry, TestImage};
use tests::process::{Process, program};
use tests::{Part, http};

use crate::loopback::scheduler_api::{
    ServiceCluster, assert_has, eventually, mesos_at, run, subscribed,
};

/// The only flag that images need.
const PROVIDER: &str = "--image_providers=docker";
const NGINX: &str = "/usr/sbin/nginx";

/// Size of a download that the buffers of a connection can't hold.
const DOWNLOAD_BYTES: usize = 32 << 20;

fn image() -> TestImage {
    TestImage::busybox().layer(Layer::new().file("index.html", "from the image\n"))
}

/// Returns an image of this machine's nginx, with the stop signal of the official one, that serves `/tmp`.
fn nginx() -> TestImage {
    let layer = Layer::programs(&[NGINX]);
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let folders = folders
        .map(|it| format!("{it}_temp_path /tmp/{it};"))
        .concat();
    let config = format!(
        "daemon off; pid /tmp/pid; error_log stderr notice; events {{}}
         http {{ access_log off; {folders} server {{ listen 80; root /tmp; }} }}"
    );
    let start =
        format!("truncate -s {DOWNLOAD_BYTES} /tmp/large; exec nginx -e stderr -c /nginx.conf");
    let settings = json!({"Cmd": ["sh", "-c", start], "User": "app", "StopSignal": "SIGQUIT"});
    let image = TestImage::busybox().layer(layer.file("nginx.conf", config));
    image.config(settings)
}

/// A master and a scheduler on a host of their own, which takes the agents' bridge with it.
struct ImageHost {
    master: SocketAddr,
    scheduler: SocketAddr,
    _daemons: [Process; 2],
    network: Network,
    folder: TempDir,
}

impl ImageHost {
    fn start() -> Self {
        Self::with_flag("--user=root")
    }

    /// Starts one whose scheduler has this flag.
    fn with_flag(flag: &str) -> Self {
        // The default bridge needs the same plugins.
        Networks::create();
        let (network, folder) = (Network::create(1), tempfile::tempdir().unwrap());
        let (host, path) = (&network.hosts[0], folder.path().display());
        let master = SocketAddr::from((host.ip, 5050));
        let daemons = [
            Process::start(daemon(host, "mesos-master").arg(format!("--work_dir={path}/master"))),
            Process::start(daemon(host, "mesos-scheduler").args([
                format!("--master={master}"),
                format!("--work_dir={path}/scheduler"),
                flag.to_owned(),
            ])),
        ];
        Self {
            master,
            scheduler: subscribed(&daemons[1]),
            _daemons: daemons,
            network,
            folder,
        }
    }

    fn add_agent(&self, port: u16, flags: &[&str]) -> Agent {
        let mut command = daemon(&self.network.hosts[0], "mesos-agent");
        let has_folder = !flags
            .iter()
            .any(|flag| flag.starts_with("--docker_registry="));
        command
            .args([
                format!("--master={}", self.master),
                format!("--port={port}"),
            ])
            .args(has_folder.then(|| format!("--docker_registry={}", self.folder.path().display())))
            .arg("--registration_backoff_factor=10ms")
            .arg("--resources=cpus:8;mem:4096;disk:1000")
            .args(flags);
        let agent = Agent::start(&mut command, &self.folder.path().join(port.to_string()));
        agent.wait_for_line("Registered with master");
        agent
    }

    fn mesos(&self, status: i32, arguments: &str, input: &str) -> String {
        run(&mut mesos_at(self.master), status, arguments, input)
    }

    /// Deploys a service, and returns the address of its instance.
    fn deploy(&self, name: &str, definition: &str) -> SocketAddr {
        let output = self.mesos(0, "deploy --timeout=60 -", definition);
        assert_has(&output, "1/1, healthy");
        let status = http::get(self.scheduler, &format!("/v1/workloads/{name}")).json();
        let address = status["instances"][0]["addresses"][0].as_str().unwrap();
        address.parse().unwrap()
    }
}

fn daemon(host: &Host, name: &str) -> Command {
    let mut command = host.command_with_cgroups(program(name));
    command.args([
        format!("--ip={}", host.ip),
        format!("--hostname={}", host.ip),
    ]);
    command
}

#[test]
fn nginx_waits_for_an_agent_with_images_and_finishes_a_download_while_it_is_stopped() {
    Part::Containers.require_file(NGINX);
    let machine = ImageHost::start();
    nginx().save(machine.folder.path(), "nginx");
    let mut agent = machine.add_agent(5051, &[]);
    let service = "service: web\nimage: nginx\nports: [{container: 80}]\nhealth: {interval: 100ms}\n\
                   rollout: {min_uptime: 0, handover: 0}\nkill_grace: 60";
    let refused = machine.mesos(1, "deploy --timeout=60 -", service);
    assert_has(&refused, "no suitable agent has images (--image_providers");
    assert_eq!(
        http::get(machine.master, "/tasks").json()["tasks"],
        json!([])
    );
    agent.kill();
    agent.restart_with(&[PROVIDER]);
    eventually("the service starts", || {
        machine.mesos(0, "status", "").contains("1/1, healthy")
    });

    let mut download = TcpStream::connect(machine.deploy("web", service)).unwrap();
    download.write_all(b"GET /large HTTP/1.0\r\n\r\n").unwrap();
    download.peek(&mut [0]).unwrap();
    machine.mesos(0, "scale --no-wait web 0", "");
    eventually("nginx gets its signal", || {
        let log = machine.mesos(0, "logs --stderr web", "");
        log.contains("gracefully shutting down")
    });
    let mut response = Vec::new();
    download.read_to_end(&mut response).unwrap();
    assert_eq!(
        response.iter().rev().position(|it| *it != 0),
        Some(DOWNLOAD_BYTES)
    );
    drop(download);
    machine.mesos(0, "remove web", "");
}

#[test]
fn one_flag_gives_commands_services_and_pods_images_volumes_secrets_and_a_bridge() {
    let machine = ImageHost::start();
    let config = json!({"Cmd": ["echo", "default"]});
    image().config(config).save(machine.folder.path(), "site");
    let _agent = machine.add_agent(5051, &[PROVIDER]);
    // As on a machine with Docker.
    let mut iptables = machine.network.hosts[0].command("iptables");
    assert!(
        iptables
            .args(["-P", "FORWARD", "DROP"])
            .status()
            .unwrap()
            .success()
    );
    let mesos = |arguments: &str, input: &str| machine.mesos(0, arguments, input);
    for (command, output) in [
        (" cat /index.html", "from the image"),
        (" -- cat index.html", "from the image"),
        ("", "default"),
    ] {
        assert_has(&mesos(&format!("run --image=site{command}"), ""), output);
    }
    mesos("secret set token", "hunter2");
    mesos(
        "deploy -",
        "job: plain\ncommand: grep hunter2 token\nvolumes: [{path: token, secret: token}]",
    );
    mesos("trigger plain", "");

    let serve = "exec httpd -f -p 80 -h /";
    let service = format!(
        "service: web\nimage: site\ncommand: {serve}\nports: [{{container: 80}}]\n\
         health: {{path: /, interval: 100ms}}\nkill_grace: 100ms\nuser: '4711:7'\n\
         volumes: [{{path: /data, size: 10}}, {{path: /data/key, secret: token}}]"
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
        let instance = machine.deploy(name, &definition);
        assert_eq!(http::get(instance, "/").text(), "from the image\n");
    }
    let ask = "job: ask\nimage: site\nnetwork: bridge\nuses: [web, pod]\nretries: 0\n\
               command: wget -O- http://$WEB_ADDRESS http://$POD_HOST:$POD_PORT_WEB";
    mesos("deploy -", ask);
    mesos("trigger ask", "");
    mesos("remove ask", "");
    assert_has(&mesos("exec web cat data/key", ""), "hunter2");
    assert_has(&mesos("exec web id", ""), "uid=4711 gid=7");
    mesos("remove --destroy-volumes web", "");
    mesos("remove pod", "");
}

#[test]
fn an_app_pulls_a_private_image_with_its_pull_config() {
    Part::Containers.require();
    let access = Access {
        has_password: true,
        ..Access::default()
    };
    let registry = Registry::start_with(&access);
    registry.push("team/site", &image());
    let store = tempfile::tempdir().unwrap();
    let flags = [
        format!("--docker_registry={}", registry.url()),
        format!("--docker_store_dir={}", store.path().display()),
    ];
    let site = ServiceCluster::with_agent_flags(30_700, &[PROVIDER, &flags[0], &flags[1]]);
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
