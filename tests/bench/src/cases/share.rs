//! Measures services and jobs beside a batch, on one shared cluster and on two fixed halves. All tasks only sleep.
//!
//! The services need a quarter of the CPUs at rest, and half of them at their peak.

mod teams;

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

pub use self::teams::run as run_teams;
use super::run_batch::output;
use crate::Result;
use crate::http::PEER_TIMEOUT;
use crate::master::{Daemon, Side, free_address, metric, program};
use crate::report::{Figures, median, percentile};

const AGENTS: usize = 4;
const SHARED: &str = "cpus:8;mem:8192";
const HALVES: &str = "cpus:4;cpus(scheduler):4;mem:8192";
const COMMANDS: usize = 200;
const SERVICES: [&str; 4] = ["a", "b", "c", "d"];

/// Pause between two changes of the services.
const PAUSE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

struct BusyCluster {
    master: SocketAddr,
    folder: PathBuf,
}

pub fn run(side: Side<'_>) -> Result<Figures> {
    let mut figures = Figures::new();
    for (layout, resources) in [("shared", SHARED), ("halves", HALVES)] {
        let own = measure(side, resources)?.into_iter();
        figures.extend(own.map(|(name, value)| (format!("{layout}: {name}"), value)));
    }
    Ok(figures)
}

fn measure(side: Side<'_>, resources: &str) -> Result<Figures> {
    let (site, _cluster) = BusyCluster::start(side, resources)?;
    let commands: Vec<_> = (0..COMMANDS)
        .map(|it| format!("sleep {}", 10 + it * 8 % 21))
        .collect();
    fs::write(site.folder.join("commands"), commands.join("\n"))?;

    thread::scope(|scope| {
        let started = Instant::now();
        let batch = scope.spawn(|| {
            site.mesos(&["run", "--commands=commands", "--cpus=1"])
                .map_err(|it| it.to_string())
        });
        sleep(PAUSE);
        let changes = scope.spawn(|| site.change_services().map_err(|it| it.to_string()));
        let mut samples = Vec::new();
        while !changes.is_finished() {
            samples.extend(metric(
                site.master.into(),
                "master/cpus_percent",
                PEER_TIMEOUT,
            )?);
            sleep(SAMPLE_INTERVAL);
        }
        let mut figures = changes.join().map_err(|_| "the changes have panicked")??;
        let summary = batch.join().map_err(|_| "the batch has panicked")??;
        let line = summary
            .lines()
            .find(|it| it.contains("preempted"))
            .unwrap_or_default();
        let mut numbers = line.split([' ', ',']).filter_map(|it| it.parse().ok());
        let own = [
            (
                "CPUs allocated, %",
                100.0 * samples.iter().sum::<f64>() / samples.len() as f64,
            ),
            ("batch, seconds", started.elapsed().as_secs_f64()),
            ("preempted commands", numbers.next().unwrap_or(0.0)),
            ("work lost, CPU seconds", numbers.next().unwrap_or(0.0)),
        ];
        figures.extend(own.map(|(name, value)| (name.to_owned(), value)));
        Ok(figures)
    })
}

fn wait_until(mut condition: impl FnMut() -> bool) -> Result<f64> {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() > PEER_TIMEOUT {
            return Err("the scheduler or a task has not started".into());
        }
        sleep(POLL_INTERVAL);
    }
    Ok(started.elapsed().as_secs_f64())
}

impl BusyCluster {
    fn start(side: Side<'_>, resources: &str) -> Result<(Self, Daemon)> {
        let site = Self {
            master: free_address()?,
            folder: tempfile::tempdir_in(side.folder)?.keep(),
        };
        let mut local = program("mesos-local", site.master.port())?;
        // The user's other commands must not find this cluster.
        local.env("XDG_STATE_HOME", &site.folder);
        local.args([
            "--agent_port=0",
            "--scheduler_port=0",
            "--team_shares",
            "--fair_share_timeout=5secs",
            &format!("--num_agents={AGENTS}"),
            &format!("--resources={resources}"),
        ]);
        let cluster = Daemon::start("mesos-local", local, side.folder, site.master.port())?;
        wait_until(|| site.mesos(&["status"]).is_ok())?;
        Ok((site, cluster))
    }

    fn mesos(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(std::env::current_exe()?.with_file_name("mesos"));
        output(
            command
                .current_dir(&self.folder)
                .env("MESOS_MASTER", self.master.to_string())
                .args(arguments),
        )
    }

    /// Deploys a service or job whose tasks add their process IDs to a file.
    fn deploy(&self, kind: &str, name: &str, seconds: u32, keys: &str) -> Result<String> {
        let command = format!(
            "echo $$ >> {}/pids; exec sleep {seconds}",
            self.folder.display()
        );
        fs::write(
            self.folder.join("next.yaml"),
            format!("{kind}: {name}\ncommand: {command}\n{keys}"),
        )?;
        self.mesos(&["deploy", "--no-wait", "next.yaml"])
    }

    fn pids(&self) -> Vec<String> {
        let text = fs::read_to_string(self.folder.join("pids")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Returns the seconds from a change until `count` tasks have started.
    fn time(&self, count: usize, change: impl FnOnce() -> Result<String>) -> Result<f64> {
        let wanted = self.pids().len() + count;
        change()?;
        wait_until(|| self.pids().len() >= wanted).inspect(|_| sleep(PAUSE))
    }

    fn change_services(&self) -> Result<Figures> {
        let (mut starts, mut returns) = (Vec::new(), Vec::new());
        let keys = "cpus: 1\ninstances: 2\nrollout: {min_uptime: 1s, max_over: 1}";
        for name in SERVICES {
            starts.push(self.time(2, || self.deploy("service", name, 3600, keys))?);
        }
        for pid in self.pids().iter().step_by(2) {
            returns.push(self.time(1, || {
                output(Command::new("sh").args(["-c", &format!("kill -9 {pid}")]))
            })?);
        }
        self.deploy("job", "report", 3, "cpus: 2")?;
        for name in &SERVICES[..2] {
            starts.push(self.time(2, || self.deploy("service", name, 3601, keys))?);
            starts.push(self.time(1, || self.mesos(&["trigger", "--no-wait", "report"]))?);
        }
        starts.push(self.time(8, || self.mesos(&["scale", "--no-wait", "d", "10"]))?);
        self.time(0, || self.mesos(&["scale", "d", "2"]))?;
        Ok(Figures::from([
            ("start, median seconds".to_owned(), median(&starts)),
            ("start, most seconds".to_owned(), percentile(&starts, 100.0)),
            (
                "return after a crash, median seconds".to_owned(),
                median(&returns),
            ),
        ]))
    }
}
