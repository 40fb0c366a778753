//! Measures teams that share a cluster: their shares, their waits, and the work that is killed for them.

use std::collections::BTreeSet;
use std::fs;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use super::{AGENTS, BusyCluster, PAUSE, SAMPLE_INTERVAL, SHARED, wait_until};
use crate::Result;
use crate::http::PEER_TIMEOUT;
use crate::master::{Side, metric};
use crate::report::{Figures, median};

const CPUS: usize = 8 * AGENTS;

/// The teams in the order of their starts, each with the number of its batches.
const TEAMS: [(&str, usize); 2] = [("lab", 8), ("shop", 1)];
/// Number of each team's commands. They last beyond the measurement.
const TEAM_COMMANDS: usize = 256;
const TEAM_TIME: Duration = Duration::from_secs(50);

/// Number of a workflow's steps, which take a second each.
const STEPS: usize = 5;

/// Number of the commands that do nothing.
const SHORT_COMMANDS: usize = 4000;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let mut figures = compete(side)?;
    figures.extend(beside_long_commands(side)?);
    figures.extend(short_commands(side)?);
    Ok(figures)
}

fn run_for(site: &BusyCluster, team: &str, commands: usize, command: &str) -> Result<String> {
    let role = format!("--role=teams/{team}");
    let array = format!("--array=1-{commands}");
    site.mesos(&["run", &role, &array, "--cpus=1", "--workdir=.", command])
}

/// Measures two teams that both want all CPUs. Their commands count their own starts in a file.
fn compete(side: Side<'_>) -> Result<Figures> {
    let (site, _cluster) = BusyCluster::start(side, SHARED)?;
    let starts = || {
        let count = |team| fs::metadata(site.folder.join(team)).map_or(0, |file| file.len());
        TEAMS.map(|(team, _)| count(team) as f64)
    };
    thread::scope(|scope| {
        let mut batches = Vec::new();
        for (team, count) in TEAMS {
            let site = &site;
            let run = move || {
                run_for(
                    site,
                    team,
                    TEAM_COMMANDS / count,
                    &format!("echo >> {team}; sleep $((5 + {{}} % 4))"),
                )
                .map_err(|error| error.to_string())
            };
            batches.extend((0..count).map(|_| scope.spawn(run)));
            sleep(PAUSE);
        }
        sleep(PAUSE);
        let began = Instant::now();
        let before = starts();
        let mut samples = Vec::new();
        while began.elapsed() < TEAM_TIME {
            samples.extend(metric(
                site.master.into(),
                "master/cpus_percent",
                PEER_TIMEOUT,
            )?);
            sleep(SAMPLE_INTERVAL);
        }
        let after = starts();
        let [many, one] = [0, 1].map(|team| after[team] - before[team]);
        let start = site.time(2, || {
            site.deploy("service", "a", 3600, "cpus: 1\ninstances: 2")
        })?;
        for batch in batches {
            batch.join().map_err(|_| "a batch has panicked")??;
        }
        let allocated = samples.iter().sum::<f64>() / samples.len() as f64;
        Ok(Figures::from([
            (
                "share of the team with one batch, %".to_owned(),
                100.0 * one / (many + one),
            ),
            ("CPUs allocated, %".to_owned(), 100.0 * allocated),
            ("start of a service, seconds".to_owned(), start),
        ]))
    })
}

/// Measures a workflow, and then a team that wants all CPUs, on a cluster that long commands fill.
fn beside_long_commands(side: Side<'_>) -> Result<Figures> {
    let (site, _cluster) = BusyCluster::start(side, SHARED)?;
    let lines = |file: &str| -> Vec<String> {
        let text = fs::read_to_string(site.folder.join(file)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    };
    let detach = |team: &str| {
        let role = format!("--role=teams/{team}");
        let array = format!("--array=1-{}", 2 * CPUS);
        let command = format!(
            "echo {{}} >> {}/{team}; exec sleep 3600",
            site.folder.display()
        );
        site.mesos(&[
            "run",
            "--detach",
            "--name=long",
            &role,
            &array,
            "--cpus=1",
            &command,
        ])
    };
    let preemptions = || metric(site.master.into(), "master/preemptions", PEER_TIMEOUT);
    detach("lab")?;
    wait_until(|| lines("lab").len() == CPUS)?;
    let mut waits = Vec::new();
    for _ in 0..STEPS {
        let started = Instant::now();
        run_for(&site, "flow", 1, "sleep 1 # {}")?;
        waits.push(started.elapsed().as_secs_f64() - 1.0);
        sleep(Duration::from_secs(2));
    }
    let starts = lines("lab");
    let restarted: BTreeSet<_> = starts.iter().skip(CPUS).collect();
    let for_workflow = preemptions()?.unwrap_or(0.0);
    detach("shop")?;
    let wait = wait_until(|| lines("shop").len() >= CPUS / 2)?;
    sleep(2 * PAUSE);
    let figures = [
        ("workflow: wait of the first step, seconds", waits.remove(0)),
        (
            "workflow: wait of later steps, median seconds",
            median(&waits),
        ),
        (
            "workflow: long commands that were restarted",
            restarted.len() as f64,
        ),
        ("long: wait of a second team for its share, seconds", wait),
        (
            "long: its share, %",
            100.0 * lines("shop").len() as f64 / CPUS as f64,
        ),
        (
            "long: commands killed for it",
            preemptions()?.unwrap_or(0.0) - for_workflow,
        ),
    ];
    Ok(figures.map(|(name, value)| (name.to_owned(), value)).into())
}

/// Measures what taking turns costs commands that do nothing.
fn short_commands(side: Side<'_>) -> Result<Figures> {
    let (site, _cluster) = BusyCluster::start(side, SHARED)?;
    let mut figures = Figures::new();
    for teams in [&["lab"][..], &["lab", "shop"]] {
        let started = Instant::now();
        let run = |team| {
            run_for(&site, team, SHORT_COMMANDS / teams.len(), ": {}")
                .map_err(|error| error.to_string())
        };
        thread::scope(|scope| {
            let batches: Vec<_> = teams.iter().map(|team| scope.spawn(|| run(team))).collect();
            batches.into_iter().try_for_each(|batch| -> Result<()> {
                batch.join().map_err(|_| "a batch has panicked")??;
                Ok(())
            })
        })?;
        let rate = SHORT_COMMANDS as f64 / started.elapsed().as_secs_f64();
        figures.insert(
            format!("short: commands per second, {} teams", teams.len()),
            rate,
        );
    }
    Ok(figures)
}
