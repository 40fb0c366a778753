//! Tasks in images on an agent without Docker, as their framework and their operator see them.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::Part;
use tests::cluster::{Cluster, metric, wait_for_metric};
use tests::http::post;
use tests::images::{Access, Layer, PASSWORD, Registry, TestImage};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task, framework_info};

const STORE: &str = "containerizer/mesos/provisioner/docker_store";

/// A cluster whose agent provides images, and a framework.
struct ImageCluster {
    scheduler: Scheduler,
    agent: SocketAddr,
    work_dir: PathBuf,
    cluster: Cluster,
}

fn image(name: &str) -> Value {
    json!({"type": "DOCKER", "docker": {"name": name}})
}

impl ImageCluster {
    fn start(registry: &str, flags: &[&str]) -> Self {
        let mut cluster = Cluster::master(&["--allocation_interval=10ms"]);
        let own = [
            "--resources=cpus:8;mem:4096;disk:4096",
            "--image_providers=docker",
            &format!("--docker_registry={registry}"),
        ];
        let agent = cluster.add_agent(&[&own, flags].concat());
        let mut info = framework_info("images");
        info["checkpoint"] = true.into();
        let flags = tests::http::get(agent, "/flags").json();
        Self {
            scheduler: Scheduler::subscribe(cluster.address, &info),
            agent,
            work_dir: flags["flags"]["work_dir"].as_str().unwrap().into(),
            cluster,
        }
    }

    /// Launches a task in an image. `fields` replace those of a task that runs `true`.
    fn launch(&mut self, id: &str, image: &Value, fields: &Value) {
        // The offers so far may have been rescinded. The response to this call comes after all of them.
        let tasks = json!([{"task_id": {"value": "unknown"}}]);
        let reconcile = json!({"type": "RECONCILE", "reconcile": {"tasks": tasks}});
        assert_eq!(self.scheduler.call(reconcile).status, 202);
        self.scheduler.status("unknown");
        for event in std::mem::take(&mut self.scheduler.passed) {
            if event["type"] == "OFFERS" {
                self.scheduler.decline(&event["offers"]["offers"][0], 0.0);
            }
        }
        let offer = self.scheduler.offer();
        let mut task = command_task(id, &offer, "true");
        task["container"] = json!({"type": "MESOS", "mesos": {"image": image}});
        for (name, value) in fields.as_object().unwrap() {
            task[name] = value.clone();
        }
        self.scheduler.launch(&offer, &[task], 0.0);
    }

    fn assert_fails(&mut self, id: &str, words: &str) {
        let status = self.scheduler.wait_for_state(id, "TASK_FAILED");
        let message = status["message"].as_str().unwrap();
        assert!(message.contains(words), "{words}: {message}");
    }

    /// Runs a program of this project for the cluster. It must succeed. Returns its output.
    fn run(&self, name: &str, words: &[&str]) -> String {
        let mut command = Command::new(program(name));
        command.arg(format!("--master={}", self.cluster.address));
        let mut process = Process::start(command.args(words));
        assert!(process.wait().success(), "{}", process.printed());
        process.printed()
    }

    fn restart_agent(&mut self) {
        let (agent, _) = &mut self.cluster.agents[0];
        agent.restart(self.agent.port());
        agent.wait_for_line("Re-registered with master");
    }

    /// Sends `PRUNE_IMAGES`, and returns the number of layers that this process of the agent has removed.
    fn prune(&self, excluded: &[Value]) -> f64 {
        let call = json!({"type": "PRUNE_IMAGES", "prune_images": {"excluded_images": excluded}});
        let answer = post(self.agent, "/api/v1", &call);
        assert_eq!(answer.status, 200, "{}", answer.text());
        metric(self.agent, &format!("{STORE}/layers_pruned"))
    }

    fn assert_nothing_is_left(&self) {
        wait_for_metric(self.agent, "slave/frameworks_active", |count| count == 0.0);
        assert_eq!(
            self.work_dir
                .join("image-roots")
                .read_dir()
                .unwrap()
                .count(),
            0
        );
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        assert!(
            !mounts.contains(self.work_dir.to_str().unwrap()),
            "{mounts}"
        );
    }
}

#[test]
fn any_user_opens_the_output_by_name_also_while_the_agent_is_down() {
    Part::Containers.require();
    let images = tempfile::tempdir().unwrap();
    let web = TestImage::busybox().layer(Layer::new().symlink("access.log", "/dev/stdout"));
    web.save(images.path(), "web");
    let registry = images.path().to_str().unwrap();
    let mut site = ImageCluster::start(registry, &["--isolation=namespaces/pid,filesystem/linux"]);
    let script = "set -e; mkfifo go done; echo 1; (echo 2 > /proc/1/fd/1) > /dev/null; \
                  su app -s /bin/sh -c 'echo 3 > /access.log; echo 4 > /proc/self/fd/1'; \
                  echo > ready; cat go; seq 5 100000; echo > done";
    site.launch("web", &image("web"), &json!({"command": {"value": script}}));
    site.scheduler.wait_for_state("web", "TASK_RUNNING");
    let session = "until test -e ready; do sleep 0.1; done; su app -s /bin/sh -c 'echo session > /access.log'";
    let seen = site.run("mesos", &["exec", "web", "sh", "-c", session]);
    assert!(seen.contains("session"), "{seen}");

    let state = tests::http::get(site.agent, "/state").json();
    let sandbox = &state["frameworks"][0]["executors"][0]["directory"];
    let sandbox = Path::new(sandbox.as_str().unwrap());
    site.cluster.agents[0].0.kill();
    fs::write(sandbox.join("go"), "").unwrap();
    // The task gets here only if more than the capacity of a pipe was copied.
    fs::read(sandbox.join("done")).unwrap();
    site.restart_agent();
    site.scheduler.wait_for_state("web", "TASK_FINISHED");
    let output = fs::read_to_string(sandbox.join("stdout")).unwrap();
    let expected = (1..=100_000).map(|number| number.to_string());
    assert!(output.lines().eq(expected), "{output:.200}");
}

#[test]
fn a_task_runs_in_its_image_with_checks_and_sessions_and_outlives_its_agent() {
    let registry = Registry::start();
    let script =
        "echo $0 $FROM_IMAGE $KEY > /tmp/started; until test -e /tmp/end; do sleep 0.1; done";
    let web = TestImage::busybox().layer(Layer::new().file("marker", "inside\n"));
    let web = web.config(json!({
        "Entrypoint": ["sh", "-c", script], "Env": ["FROM_IMAGE=image"], "User": "app", "WorkingDir": "/tmp",
    }));
    registry.push("web:1", &web);
    let mut site = ImageCluster::start(
        &registry.url(),
        &["--isolation=namespaces/pid,filesystem/linux"],
    );
    let secret = json!({"type": "VALUE", "value": {"data": "aHVudGVyMg=="}});
    let variables = json!([{"name": "KEY", "type": "SECRET", "secret": secret}]);
    let check = json!({"value": "test -e /marker -a -e started"});
    let fields = json!({
        "command": {"shell": false, "arguments": ["own"], "environment": {"variables": variables}},
        "health_check": {"type": "COMMAND", "command": check, "delay_seconds": 0, "interval_seconds": 0.1},
    });
    site.launch("web", &image("web:1"), &fields);
    while site.scheduler.wait_for_state("web", "TASK_RUNNING")["healthy"] != true {}
    let look = "cat /marker started; echo $(id -u) $FROM_IMAGE; head -n 1 $MESOS_SANDBOX/stderr";
    let seen = site.run("mesos", &["exec", "web", "sh", "-c", look]);
    for line in ["inside", "own image hunter2", "1234 image", "Pulling web:1"] {
        assert!(seen.contains(line), "{line}: {seen}");
    }

    site.cluster.agents[0].0.kill();
    site.restart_agent();
    assert_eq!(site.prune(&[]), 0.0);
    let end = "test -S $MESOS_DOMAIN_SOCKET && stat -c 'links %h' $MESOS_DOMAIN_SOCKET";
    // The other link is the socket of the present agent.
    assert!(
        site.run("mesos", &["exec", "web", "sh", "-c", end])
            .contains("links 2")
    );
    let mut last = Command::new(program("mesos"));
    last.arg(format!("--master={}", site.cluster.address));
    // It may end together with its task.
    Process::start(last.args(["exec", "web", "touch", "end"])).wait();
    site.scheduler.wait_for_state("web", "TASK_FINISHED");
    site.assert_nothing_is_left();
    assert_eq!(site.prune(&[image("web:1")]), 0.0);
    assert_eq!(site.prune(&[]), 2.0);

    let ImageCluster {
        scheduler, cluster, ..
    } = site;
    scheduler.teardown();
    let mut execute = Command::new(program("mesos-execute"));
    execute.arg(format!("--master={}", cluster.address));
    execute.args([
        "--name=n",
        "--docker_image=web:1",
        "--command=test -e /marker",
    ]);
    Process::start(&mut execute).wait_for_line("TASK_FINISHED");
}

#[test]
fn the_status_says_what_is_wrong_with_an_image() {
    let access = Access {
        has_password: true,
        ..Access::default()
    };
    let registry = Registry::start_with(&access);
    let small = || TestImage::empty().layer(Layer::new().file("file", ""));
    registry.push("empty", &small());
    registry.push("stranger", &small().config(json!({"User": "postgres"})));
    registry.push_index("foreign", &[&small().architecture("s390x")]);
    let config = format!("--docker_config={}", registry.docker_config(PASSWORD));
    let mut site = ImageCluster::start(&registry.url(), &[&config]);
    let mut wrong_password = image("empty");
    let data = STANDARD.encode(registry.docker_config("wrong"));
    wrong_password["docker"]["config"] = json!({"type": "VALUE", "value": {"data": data}});
    let csi = json!({"type": "CSI_VOLUME", "csi_volume": {"plugin_name": "p", "static_provisioning": {
        "volume_id": "v", "volume_capability": {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}},
    }}});
    let volumes = [json!({"container_path": "v", "mode": "RW", "source": csi})];
    let csi = json!({"type": "MESOS", "mesos": {"image": image("empty")}, "volumes": volumes});
    let appc = json!({"type": "APPC", "appc": {"name": "app"}});
    for (id, image, fields, words) in [
        ("missing", image("missing"), json!({}), "'missing'"),
        ("tag", image("empty:2"), json!({}), "'empty:2'"),
        ("name", image("Empty image"), json!({}), "Empty image"),
        ("platform", image("foreign"), json!({}), "s390x"),
        ("password", wrong_password, json!({}), "credentials"),
        ("user", image("stranger"), json!({}), "user 'postgres'"),
        ("shell", image("empty"), json!({}), "/bin/sh"),
        (
            "command",
            image("empty"),
            json!({"command": {"shell": false}}),
            "nothing to run",
        ),
        ("appc", appc, json!({}), "appc images are not supported"),
        ("csi", Value::Null, json!({"container": csi}), "volume/csi"),
    ] {
        site.launch(id, &image, &fields);
        site.assert_fails(id, words);
    }
    site.assert_nothing_is_left();
    assert_eq!(metric(site.agent, &format!("{STORE}/pulls_failed")), 4.0);
}

/// Creates a folder with the agent's helpers. One kills the agent at its start if a file `kill-NAME` is there.
fn killing_helpers(folder: &Path) -> String {
    symlink(program("mesos-executor"), folder.join("mesos-executor")).unwrap();
    for name in ["mesos-containerizer", "mesos-fetcher"] {
        let (order, real) = (folder.join(format!("kill-{name}")), program(name));
        let (order, real) = (order.display(), real.display());
        let script = format!(
            "#!/bin/sh\n/bin/rm {order} 2> /dev/null && kill -9 $PPID\nexec {real} \"$@\"\n"
        );
        fs::write(folder.join(name), script).unwrap();
        fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    format!("--launcher_dir={}", folder.display())
}

#[test]
fn an_agent_that_dies_at_any_step_leaves_one_status_and_no_files() {
    Part::Containers.require();
    let folder = tempfile::tempdir().unwrap();
    let helpers = killing_helpers(folder.path());
    TestImage::busybox().save(folder.path(), "app");
    let flags = [helpers.as_str(), "--image_provisioner_backend=copy"];
    let mut site = ImageCluster::start(folder.path().to_str().unwrap(), &flags);
    let interrupt = |site: &mut ImageCluster, step: &str, helper: &str| {
        fs::write(folder.path().join(format!("kill-{helper}")), "").unwrap();
        site.launch(step, &image("app"), &json!({}));
        site.restart_agent();
        let status = site.scheduler.wait_for_state(step, "TASK_LOST");
        assert_eq!(status["reason"], "REASON_AGENT_RESTARTED");
        site.assert_nothing_is_left();
    };
    interrupt(&mut site, "pull", "mesos-fetcher");
    interrupt(&mut site, "mount", "mesos-containerizer");
    // The image is stored by now.
    interrupt(&mut site, "copy", "mesos-fetcher");

    site.launch("whole", &image("app"), &json!({}));
    site.scheduler.wait_for_state("whole", "TASK_FINISHED");
    site.assert_nothing_is_left();

    // A registry that never responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let registry = format!("--docker_registry=http://{}", silent.local_addr().unwrap());
    let port = format!("--port={}", site.agent.port());
    let restart_with = |site: &mut ImageCluster, timeout: &str| {
        let (agent, _) = &mut site.cluster.agents[0];
        agent.kill();
        agent.restart_with(&[
            &port,
            &registry,
            &format!("--fetcher_stall_timeout={timeout}"),
        ]);
        agent.wait_for_line("Re-registered with master");
    };
    let stalling = image("other");
    restart_with(&mut site, "1secs");
    site.launch("stalled", &stalling, &json!({}));
    site.assert_fails("stalled", "cannot pull the image");
    site.assert_nothing_is_left();

    restart_with(&mut site, "10mins");
    site.launch("killed", &stalling, &json!({}));
    wait_for_metric(site.agent, &format!("{STORE}/pulls_active"), |count| {
        count == 1.0
    });
    let kill = json!({"type": "KILL", "kill": {"task_id": {"value": "killed"}}});
    assert_eq!(site.scheduler.call(kill).status, 202);
    site.scheduler.wait_for_state("killed", "TASK_KILLED");
    site.assert_nothing_is_left();
}
