//! Measures the whole commands `mesos run --image` and `docker run`, for `true` in an image that is already there.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use tests::images::TestImage;
use tests::process::Process;

use super::run_batch::output;
use crate::Result;
use crate::master::{Master, Side};
use crate::report::{Figures, percentile};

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
    let mut run = Command::new(std::env::current_exe()?.with_file_name("mesos"));
    run.args([
        "run",
        &format!("--master={}", master.address),
        &format!("--image={IMAGE}"),
        "true",
    ]);
    median(|| {
        let started = Instant::now();
        output(&mut run)?;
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
