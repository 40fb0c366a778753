//! Measures the time from a request to `mesos-scheduler` until all instances run.

use std::net::SocketAddr;
use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::Result;
use crate::agents;
use crate::http::{Connection, PEER_TIMEOUT, put_post};
use crate::master::{Master, Side, start_scheduler};
use crate::report::{Figures, exponent, processor_time};

const REAL_INSTANCES: usize = 100;
const INSTANCES_PER_SERVICE: usize = 10;
const SERVICES: [usize; 2] = [100, 1_000];
const AGENTS: usize = 200;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(300);

pub fn run(side: Side<'_>) -> Result<Figures> {
    let (seconds, _) = real(side)?;
    let mut figures = Figures::from([(format!("s, {REAL_INSTANCES} real instances"), seconds)]);
    let mut costs = Vec::new();
    for services in SERVICES {
        let master = Master::start(side)?;
        agents::join(&master, AGENTS, 0)?;
        let (seconds, used) = deploy(side, &master, services, INSTANCES_PER_SERVICE)?;
        let instances = services * INSTANCES_PER_SERVICE;
        figures.insert(format!("s, {instances} simulated instances"), seconds);
        let unit = format!("instance, {instances} simulated");
        figures.extend([processor_time(used, instances, &unit)]);
        costs.push((instances as f64, seconds));
    }
    figures.insert("exponent".to_owned(), exponent(&costs));
    Ok(figures)
}

fn real(side: Side<'_>) -> Result<(f64, f64)> {
    let master = Master::start(side)?;
    let _agent = master.start_agent(side.folder, &[])?;
    deploy(side, &master, 1, REAL_INSTANCES)
}

/// Returns the seconds that a new scheduler takes for one deployment, and its processor time.
fn deploy(
    side: Side<'_>,
    master: &Master,
    services: usize,
    instances: usize,
) -> Result<(f64, f64)> {
    let (address, scheduler) = start_scheduler(side.folder, master.address)?;
    master.wait_for("master/frameworks_active", 1)?;
    (scheduler.process()).during(|| await_deployment(address, 0..services, instances))
}

/// Deploys a service for each number, and returns the seconds until all instances run.
pub(super) fn await_deployment(
    address: SocketAddr,
    services: Range<usize>,
    instances: usize,
) -> Result<f64> {
    // Marathon's form, whose deployment ends as soon as all instances run.
    let app = |number| json!({"id": format!("s{number}"), "cmd": "sleep 600", "instances": instances, "cpus": 0.1, "mem": 32, "ports": []});
    let apps = Value::from_iter(services.map(app)).to_string();
    let (mut request, mut body) = (Vec::new(), Vec::new());
    put_post(&mut request, address, "/v1/workloads", "", apps.as_bytes());
    let mut connection = Connection::open(address, PEER_TIMEOUT)?;
    let started = Instant::now();
    connection.send(&request)?;
    connection.response("200", &mut body)?;
    while is_deploying(&mut connection)? {
        if started.elapsed() > TIMEOUT {
            return Err("the deployment does not end".into());
        }
        sleep(POLL_INTERVAL);
    }
    Ok(started.elapsed().as_secs_f64())
}

/// Returns whether a deployment is in progress. The metrics tell that at a constant cost.
fn is_deploying(connection: &mut Connection) -> Result<bool> {
    let mut body = Vec::new();
    connection.get("/metrics/snapshot", &mut body)?;
    let metrics: Value = serde_json::from_slice(&body)?;
    let count = metrics.get("scheduler/deployments").and_then(Value::as_f64);
    Ok(count.ok_or("the scheduler does not count its deployments")? > 0.0)
}
