//! Measures the rate of offers in a large cluster with quota, while frameworks return each offer at
//! once.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::Result;
use crate::agents;
use crate::http::{Connection, PEER_TIMEOUT, put_post};
use crate::master::{Master, Side};
use crate::report::{Figures, processor_time};
use crate::scheduler::Scheduler;

const AGENTS: usize = 10_000;
const FRAMEWORKS: usize = 500;
const ROLES: usize = 50;

/// Maximum number of a framework's calls that wait for a response. Apache Mesos overflows its stack with many.
const PIPELINED_CALLS: usize = 16;

/// Time for all frameworks to subscribe, in which offers don't count.
const WARM_UP_TIME: Duration = Duration::from_secs(5);
const MEASURED_TIME: Duration = Duration::from_secs(20);

pub fn run(side: Side<'_>) -> Result<Figures> {
    measure(&prepare(side)?)
}

pub(super) fn prepare(side: Side<'_>) -> Result<Master> {
    let master = Master::start(side)?;
    agents::join(&master, AGENTS, 0)?;
    set_quotas(&master)?;
    Ok(master)
}

pub(super) fn measure(master: &Master) -> Result<Figures> {
    let start = Instant::now() + WARM_UP_TIME;
    let address = master.address;
    let frameworks: Vec<_> = (0..FRAMEWORKS)
        .map(|number| {
            thread::spawn(move || {
                let scheduler = Scheduler::subscribe_in(address, "allocate", &role(number));
                let offers = scheduler.and_then(|scheduler| count_offers(scheduler, start));
                offers.map_err(|error| error.to_string())
            })
        })
        .collect();
    thread::sleep(start.saturating_duration_since(Instant::now()));
    let process = master.process()?;
    let used_before = process.seconds()?;
    thread::sleep(MEASURED_TIME);
    let used = process.seconds()? - used_before;
    let mut offers = 0;
    for framework in frameworks {
        offers += framework.join().map_err(|_| "a framework has panicked")??;
    }
    let rate = offers as f64 / MEASURED_TIME.as_secs_f64();
    Ok(Figures::from([
        ("offers/s".to_owned(), rate),
        processor_time(used, offers, "offer"),
    ]))
}

fn role(number: usize) -> String {
    format!("role{}", number % ROLES)
}

/// Guarantees each role half of its fair share, and limits it to twice that share.
fn set_quotas(master: &Master) -> Result<()> {
    let amounts = |shares: f64| {
        let agents = shares * AGENTS as f64 / ROLES as f64;
        json!({"cpus": {"value": agents * agents::CPUS}, "mem": {"value": agents * agents::MEM}})
    };
    let configs: Vec<_> = (0..ROLES)
        .map(|it| json!({"role": role(it), "guarantees": amounts(0.5), "limits": amounts(2.0)}))
        .collect();
    let call = json!({"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": configs}});
    let (mut request, body) = (Vec::new(), call.to_string());
    let headers = "Content-Type: application/json\r\n";
    put_post(
        &mut request,
        master.address,
        "/master/api/v1",
        headers,
        body.as_bytes(),
    );
    let mut connection = Connection::open(master.address, PEER_TIMEOUT)?;
    connection.send(&request)?;
    Ok(connection.response("200", &mut Vec::new())?)
}

/// Returns each offer to the master. Counts those of the measured time.
fn count_offers(mut scheduler: Scheduler, start: Instant) -> Result<usize> {
    let mut count = 0;
    while Instant::now() < start + MEASURED_TIME {
        let Some(offer) = scheduler.offers.pop() else {
            scheduler.event()?;
            continue;
        };
        count += usize::from(Instant::now() >= start);
        // Unlike DECLINE, an ACCEPT frees the resources before the next allocation interval.
        scheduler.launch(offer, 0, "")?;
        if scheduler.offers.len().is_multiple_of(PIPELINED_CALLS) {
            scheduler.flush()?;
        }
    }
    Ok(count)
}
