//! An operator that marks agents as gone, and retries until the master agrees. In clusters with
//! teams, it has more [`chores`].

pub mod chores;

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::ids::AgentId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::events::Event;
use crate::faults;
use crate::observer::Observer;

/// Interval between checks for new orders.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a response.
const EVENT_TIMEOUT: Duration = Duration::from_secs(20);

/// Queue of agents to mark as gone.
#[derive(Clone, Default)]
pub struct Orders(Arc<Mutex<VecDeque<AgentId>>>);

impl Orders {
    pub fn give_up(&self, agent: AgentId) {
        self.queue().push_back(agent);
    }

    fn queue(&self) -> std::sync::MutexGuard<'_, VecDeque<AgentId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next(&self) -> Option<AgentId> {
        self.queue().front().cloned()
    }
}

/// Processes the queue in order. Asks one master after the other, since only the leader can do it.
pub async fn run(masters: usize, orders: Orders, observer: Observer) -> turmoil::Result {
    for master in (0..masters).cycle() {
        sleep(POLL_INTERVAL).await;
        let Some(agent) = orders.next() else {
            continue;
        };
        let body = format!(
            r#"{{"type":"MARK_AGENT_GONE","mark_agent_gone":{{"agent_id":{{"value":"{agent}"}}}}}}"#
        );
        let status = post(master, body).await;
        observer.note(Event::Operated(agent, status));
        // With 404, the agent has already been replaced by another.
        if matches!(status, Some(200 | 404)) {
            orders.queue().pop_front();
        }
    }
    Ok(())
}

/// Sends a call once. Returns the status code of the response, if there is one in time.
pub async fn post(master: usize, body: String) -> Option<u16> {
    let status = timeout(EVENT_TIMEOUT, exchange(master, body)).await;
    status.ok()?.ok()?
}

async fn exchange(master: usize, body: String) -> io::Result<Option<u16>> {
    let host = faults::master(master);
    let mut socket = turmoil::net::TcpStream::connect((host.as_str(), 5050)).await?;
    let head = format!(
        "POST /api/v1 HTTP/1.1\r\nHost: master\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    socket.write_all((head + &body).as_bytes()).await?;
    let mut answer = [0; 12];
    socket.read_exact(&mut answer).await?;
    let text = String::from_utf8_lossy(&answer);
    Ok(text
        .strip_prefix("HTTP/1.1 ")
        .and_then(|code| code.parse().ok()))
}
