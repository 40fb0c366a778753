//! Measures reads of the whole state, as done by dashboards and service discovery.

use std::time::Instant;

use memchr::memmem;
use messages::v1::master::{Call, call};
use prost::Message as _;

use super::{TASKS_PER_AGENT, at_sizes};
use crate::Result;
use crate::agents::{self, LABEL};
use crate::http::{Connection, PEER_TIMEOUT, put_post};
use crate::master::{Master, Side};
use crate::report::{Figures, median, processor_time};
use crate::scheduler::Scheduler;

const READS: usize = 5;

pub fn run(side: Side<'_>) -> Result<Figures> {
    at_sizes(side, |master, size| {
        agents::join(master, size, TASKS_PER_AGENT)?;
        let state = format!(
            "GET /master/state HTTP/1.1\r\nHost: {}\r\n\r\n",
            master.address
        );
        let get_state = |media: &str, call: &[u8]| {
            let headers = format!("Content-Type: {media}\r\nAccept: {media}\r\n");
            let mut request = Vec::new();
            put_post(
                &mut request,
                master.address,
                "/master/api/v1",
                &headers,
                call,
            );
            request
        };
        let call = Call {
            r#type: Some(call::Type::GetState.into()),
            ..Default::default()
        };
        let requests = [
            ("/state", state.into_bytes()),
            (
                "GET_STATE JSON",
                get_state("application/json", br#"{"type": "GET_STATE"}"#),
            ),
            (
                "GET_STATE protobuf",
                get_state("application/x-protobuf", &call.encode_to_vec()),
            ),
        ];
        let mut figures = Figures::new();
        for (name, request) in requests {
            let tasks = size * TASKS_PER_AGENT;
            let reads = || seconds(master, &request, tasks);
            let (seconds, used) = master.process()?.during(reads)?;
            let (unit, micros) = processor_time(used, READS * tasks, "task");
            figures.insert(format!("{name} seconds"), seconds);
            figures.insert(format!("{name} {unit}"), micros);
        }
        Ok(figures)
    })
}

/// Returns the median time of several reads. Each response must contain all tasks.
fn seconds(master: &Master, request: &[u8], tasks: usize) -> Result<f64> {
    let mut connection = Connection::open(master.address, PEER_TIMEOUT)?;
    let (mut body, mut seconds) = (Vec::new(), Vec::new());
    for _ in 0..READS {
        // Change the state, so that the master can't respond from a cache.
        let _framework = Scheduler::subscribe_without(master.address, "state.read", &["*"])?;
        let started = Instant::now();
        connection.send(request)?;
        connection.response("200", &mut body)?;
        seconds.push(started.elapsed().as_secs_f64());
        let found = memmem::find_iter(&body, LABEL).count();
        if found < tasks {
            return Err(format!("a state has {found} of {tasks} tasks").into());
        }
    }
    Ok(median(&seconds))
}
