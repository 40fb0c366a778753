//! Measures the time from a request to the end of `true` in an image that is already there, beside `docker run`.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use messages::v1::TaskState;
use model::image_rules::ImageRules;
use serde_json::json;
use tests::images::TestImage;
use tests::process::Process;

use crate::Result;
use crate::master::{Master, Side};
use crate::report::{Figures, percentile};
use crate::scheduler::Scheduler;

const IMAGE: &str = "bench";
const STARTS: usize = 30;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let folder = tempfile::tempdir_in(side.folder)?;
    let archive = TestImage::busybox().save(folder.path(), IMAGE);
    let own = own(side, folder.path())?;
    let docker = docker(folder.path(), &archive)?;
    Ok(Figures::from([
        ("p50 ms".to_owned(), own),
        ("docker run p50 ms".to_owned(), docker),
        ("share of docker run".to_owned(), own / docker),
    ]))
}

/// Returns the median of the milliseconds that `start` reports. Its first call, which pulls the image, doesn't count.
fn median(mut start: impl FnMut() -> Result<f64>) -> Result<f64> {
    start()?;
    let times = (0..STARTS).map(|_| start()).collect::<Result<Vec<_>>>()?;
    Ok(percentile(&times, 50.0))
}

fn own(side: Side<'_>, registry: &Path) -> Result<f64> {
    let master = Master::start(side)?;
    let flags = [
        "--image_providers=docker",
        &format!("--docker_registry={}", registry.display()),
        // Docker's containers have these, too.
        "--isolation=cgroups/cpu,cgroups/mem,cgroups/devices,namespaces/pid,namespaces/ipc",
    ];
    let _agent = master.start_agent(side.folder, &flags)?;
    let mut scheduler = Scheduler::subscribe(master.address, "image.start")?;
    let image = json!({"type": "DOCKER", "docker": {"name": IMAGE}});
    let container = json!({"type": "MESOS", "mesos": {"image": image}});
    scheduler.container = Some(messages::json::from_value(&container)?);
    scheduler.rules = ImageRules::Docker;
    median(|| {
        let offer = loop {
            match scheduler.offers.pop() {
                Some(offer) => break offer,
                None => scheduler.event()?,
            };
        };
        let started = Instant::now();
        if scheduler.launch(offer, 1, "true")? == 0 {
            return Err("an offer has no room for a task".into());
        }
        while scheduler.event()? != Some(TaskState::TaskFinished) {}
        Ok(started.elapsed().as_secs_f64() * 1e3)
    })
}

/// Measures an engine of its own, which leaves the machine's network as it is.
fn docker(folder: &Path, archive: &Path) -> Result<f64> {
    let path = |name: &str| folder.join(name).display().to_string();
    let host = format!("--host=unix://{}", path("docker.sock"));
    let mut engine = Process::start(Command::new("dockerd").arg(&host).args([
        "--bridge=none",
        "--iptables=false",
        "--ip-forward=false",
        &format!("--data-root={}", path("data")),
        &format!("--exec-root={}", path("exec")),
        &format!("--pidfile={}", path("pid")),
    ]));
    engine.wait_for_line("API listen on");
    let client = |arguments: &[&str]| -> Result<String> {
        let output = Command::new("docker").arg(&host).args(arguments).output()?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
            false => Err(String::from_utf8_lossy(&output.stderr).into()),
        }
    };
    let measure = || {
        client(&["load", "--input", &archive.display().to_string()])?;
        let image = client(&["images", "--quiet"])?;
        median(|| {
            let started = Instant::now();
            client(&[
                "run",
                "--pull=never",
                "--network=host",
                &image,
                "sh",
                "-c",
                "true",
            ])?;
            Ok(started.elapsed().as_secs_f64() * 1e3)
        })
    };
    let measured = measure();
    engine.terminate();
    measured
}
