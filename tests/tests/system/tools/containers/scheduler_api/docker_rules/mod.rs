//! One image behaves one way: each case of a table runs by `docker run`, and in the short form with Docker and
//! with the Mesos containerizer.

mod bare;
mod files;

use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::{Value, json};
use tests::docker::DockerCluster;
use tests::http;
use tests::images::{Layer, architecture, digest};
use tests::process::{EVENT_TIMEOUT, Process, program};

use self::files::files;
use crate::loopback::scheduler_api::docker_rules::cases::{Case, cases};
use crate::loopback::scheduler_api::{assert_has, mesos_at, run, subscribed};

/// Stands for Docker without Mesos.
const BARE: &str = "bare";
/// Stands for the Mesos containerizer with a task that is not root, as those of a team are.
const MEMBER: &str = "member";
/// Number of tasks that run at the same time.
const PARALLEL_TASKS: usize = 6;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Writes one archive with the images of all cases, which share their layer, and a link to it for each name.
fn save_images(cases: &[Case], folder: &Path) -> PathBuf {
    let layer = files().tar();
    let rootfs = json!({"type": "layers", "diff_ids": [digest(&layer)]});
    let (mut archive, mut manifest) = (Layer::new().file("layer.tar", layer), Vec::new());
    let path = folder.join("all-images");
    for Case { name, image, .. } in cases {
        let config = json!({"os": "linux", "architecture": architecture(), "config": image, "rootfs": rootfs});
        let (file, tag) = (format!("{name}.json"), format!("{name}:latest"));
        archive = archive.file(&file, config.to_string());
        manifest.push(json!({"Config": file, "RepoTags": [tag], "Layers": ["layer.tar"]}));
    }
    let archive = archive.file("manifest.json", json!(manifest).to_string());
    fs::write(&path, archive.tar()).unwrap();
    for case in cases {
        symlink(&path, folder.join(format!("{}.tar", case.name))).unwrap();
    }
    path
}

fn poll<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + 2 * EVENT_TIMEOUT;
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out: {what}");
        thread::sleep(POLL_INTERVAL);
    }
}

struct DockerComparison<'a> {
    cluster: &'a DockerCluster,
    scheduler: SocketAddr,
    /// The folder in which each task has a folder of the host.
    folder: &'a Path,
}

impl DockerComparison<'_> {
    fn call(&self, method: &str, path: &str, body: &str) -> Value {
        let answer = http::call(self.scheduler, method, path, &[], body.as_bytes());
        assert!(answer.status < 300, "{path}: {body}: {}", answer.text());
        match answer.status {
            204 => Value::Null,
            _ => answer.json(),
        }
    }

    /// Runs a case, and stops it if it prints `ready`. Returns its output with its end, and the scheduler's words.
    /// `containerizer` may be [`BARE`] or [`MEMBER`].
    fn run(&self, case: &Case, containerizer: &str) -> (String, String) {
        let name = format!("{}-{containerizer}", case.name);
        let host = self.folder.join(&name);
        fs::create_dir(&host).unwrap();
        fs::write(host.join("file"), "host\n").unwrap();
        let keys = case.keys.replace("HOST", host.to_str().unwrap());
        if containerizer == BARE {
            return (
                bare::run(&self.cluster.engine, case.name, &keys),
                String::new(),
            );
        }
        // Only services can have persistent volumes.
        let is_service = keys.contains("size:");
        let kind = if is_service { "service" } else { "job" };
        let containerizer = containerizer.replace(MEMBER, "mesos");
        let definition = format!(
            "{{{kind}: {name}, image: {}, containerizer: {containerizer}, mem: 64, {keys}}}",
            case.name
        );
        self.call("POST", "/v1/workloads", &format!("---\n{definition}"));
        if !is_service {
            self.call("POST", &format!("/v1/trigger/{name}"), "");
        }
        let path = format!("/v1/workloads/{name}");
        let id = poll(&name, || {
            let status = self.call("GET", &path, "");
            let ids = ["/instances/0/task_id", "/runs/0/task_id"].map(|it| status.pointer(it));
            Some(ids.into_iter().find_map(|it| it?.as_str())?.to_owned())
        });
        let output = || {
            let sandbox = self.cluster.find_sandbox(&id);
            let text = sandbox.and_then(|it| fs::read_to_string(it.join("stdout")).ok());
            text.unwrap_or_default()
        };
        let (master, mut is_stopped) = (tests::cluster::address(&self.cluster.master), false);
        let state = poll(&name, || {
            if !is_stopped && output().contains("ready") {
                is_stopped = true;
                match is_service {
                    true => self.call(
                        "POST",
                        &format!("/v1/scale/{name}?instances=0&force=true"),
                        "",
                    ),
                    false => self.call("POST", &format!("/v1/kill/{name}"), ""),
                };
            }
            let tasks = http::get(master, &format!("/tasks?task_id={id}")).json();
            let state = tasks["tasks"][0]["state"].as_str()?.strip_prefix("TASK_")?;
            matches!(state, "FINISHED" | "FAILED" | "KILLED").then(|| state.to_lowercase())
        });
        let mut message = String::new();
        if state == "failed" {
            message = poll(&name, || {
                let status = self.call("GET", &path, "");
                Some(status["last_failure"]["message"].as_str()?.to_owned())
            });
        }
        let exit = message.split_once("exited with status ").map(|it| it.1);
        let exit = exit.and_then(|it| it.split(|it: char| !it.is_ascii_digit()).next());
        let output = output();
        let words = output.split_whitespace().chain(["->", &state]).chain(exit);
        (Vec::from_iter(words).join(" "), message)
    }
}

#[test]
fn images_behave_alike_with_docker_and_without() {
    let (cases, folder) = (cases(), tempfile::tempdir().unwrap());
    let registry = format!("--docker_registry={}", folder.path().display());
    let flags = [
        "--no-hostname_lookup",
        "--image_providers=docker",
        "--isolation=docker/confinement",
        &registry,
    ];
    let cluster = DockerCluster::start(&flags);
    let archive = save_images(&cases, folder.path());
    let load = ["load", "--input", archive.to_str().unwrap()];
    cluster.engine.docker(&load);
    let (ip, master) = (cluster.ip(), tests::cluster::address(&cluster.master));
    let schedulers = ["root", "nobody"].map(|user| {
        Process::start(
            (cluster.host().command(program("mesos-scheduler")))
                .args([format!("--ip={ip}"), format!("--hostname={ip}")])
                .args(["--port=0", &format!("--master={master}")])
                .args([format!("--user={user}"), format!("--name={user}")])
                .arg(format!("--work_dir={}/{user}", folder.path().display())),
        )
    });
    let [of_root, of_member] = schedulers.each_ref().map(|scheduler| DockerComparison {
        cluster: &cluster,
        scheduler: subscribed(scheduler),
        folder: folder.path(),
    });

    let runs = cases.iter().flat_map(|case| {
        let in_mesos = case.difference.map_or(case.expected, |it| it.0);
        let bare = (!case.needs_mesos).then_some((case, BARE, case.expected));
        bare.into_iter()
            .chain([(case, "docker", case.expected), (case, "mesos", in_mesos)])
            .chain(case.for_member.map(|expected| (case, MEMBER, expected)))
    });
    let (runs, wrong) = (Mutex::new(runs), Mutex::new(Vec::new()));
    let next = || runs.lock().unwrap().next();
    let work = || {
        while let Some((case, containerizer, expected)) = next() {
            let site = if containerizer == MEMBER {
                &of_member
            } else {
                &of_root
            };
            let (found, message) = site.run(case, containerizer);
            let start = expected.strip_suffix('*');
            if !start.map_or(found == expected, |it| found.starts_with(it)) {
                let name = case.name;
                let line =
                    format!("{name} in {containerizer}: '{found}', not '{expected}'. {message}");
                wrong.lock().unwrap().push(line);
            }
        }
    };
    thread::scope(|scope| (0..PARALLEL_TASKS).for_each(|_| drop(scope.spawn(work))));
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    for (site, containerizer) in [(&of_root, "docker"), (&of_member, "mesos")] {
        checks_and_sessions_are_beside_the_task(site, containerizer);
    }
    let with_arguments = "run --image=entrypoint-and-cmd -- other";
    let output = cluster.on_host(|| run(&mut mesos_at(master), 0, with_arguments, ""));
    assert_has(&output, "entry other");
}

/// The check passes only among the task's processes, and only with exactly its words.
fn checks_and_sessions_are_beside_the_task(site: &DockerComparison<'_>, containerizer: &str) {
    let name = format!("checked-{containerizer}");
    site.call("PUT", "/v1/secrets/word", "sesame");
    let definition = json!({
        "service": name, "image": "default-signal", "containerizer": containerizer, "mem": 64,
        "env": {"WORD": {"secret": "word"}},
        "health": {"command": ["sh", "-c", "kill -0 $(pidof sleep) && test $0 = 'a;b'", "a;b"], "interval": 0.1},
    });
    site.call("POST", "/v1/workloads", &definition.to_string());
    let id = poll(&name, || {
        let app = site.call("GET", &format!("/v2/apps/{name}"), "");
        let id = app["app"]["tasks"][0]["id"].as_str()?.to_owned();
        (app["app"]["tasksHealthy"] == 1).then_some(id)
    });
    let master = tests::cluster::address(&site.cluster.master);
    let (exec, script) = (
        format!("exec {id} sh"),
        "kill -0 $(pidof sleep) && echo $WORD $(cat /proc/1/comm)",
    );
    let output = (site.cluster).on_host(|| run(&mut mesos_at(master), 0, &exec, script));
    assert_has(&output, "sesame sh");
}
