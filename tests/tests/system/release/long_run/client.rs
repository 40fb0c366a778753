//! A client of the service `web`, which finds its instances as a load balancer does.
//!
//! It polls Marathon's API for the tasks in `TASK_RUNNING`, and keeps the last list while no scheduler answers. Requests
//! take turns among them, and go on to the next instance if one doesn't respond.

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::changes::MIN_WEB_INSTANCES;
use super::site::{LongRunCluster, Role, items, text};

const LIST_INTERVAL: Duration = Duration::from_millis(300);
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

/// The kernel accepts connections, so this can be short on a busy machine, too.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

/// The client. Its threads end when it is dropped.
pub(super) struct Client(Arc<Balancer>);

struct Balancer {
    schedulers: Vec<SocketAddr>,
    /// The only hosts that get requests for `web`.
    agents: Vec<IpAddr>,
    seen: Mutex<Seen>,
}

/// The client's knowledge and results.
struct Seen {
    instances: Vec<SocketAddr>,
    /// Time at which that list was requested.
    listed: Instant,
    /// Start of the present round.
    since: Instant,
    /// The shortest list of this round, with the response that it is from.
    fewest: Option<(usize, Value)>,
    requests: usize,
    /// The first request that has failed.
    failure: Option<String>,
}

/// Sends a request, and returns the status and the body of the response.
pub(super) fn get(address: SocketAddr, path: &str) -> Result<(u16, String), String> {
    let exchange = || -> io::Result<String> {
        let mut socket = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;
        let mut response = String::new();
        socket
            .take(MAX_RESPONSE_BYTES)
            .read_to_string(&mut response)?;
        Ok(response)
    };
    let response = exchange().map_err(|error| format!("{address}: {error}"))?;
    let status = response.split(' ').nth(1).and_then(|it| it.parse().ok());
    let body = response.split_once("\r\n\r\n").map(|(_, it)| it.to_owned());
    status
        .zip(body)
        .ok_or_else(|| format!("{address}: incomplete response"))
}

/// Does some work at intervals, for as long as the client exists.
fn repeat(balancer: Weak<Balancer>, interval: Duration, work: impl Fn(&Balancer) + Send + 'static) {
    thread::spawn(move || {
        while balancer.upgrade().map(|it| work(&it)).is_some() {
            thread::sleep(interval);
        }
    });
}

impl Balancer {
    /// Asks a scheduler for the instances. Returns `None` if it doesn't tell.
    fn list(&self, scheduler: SocketAddr) -> Option<()> {
        let asked = Instant::now();
        let (_, body) = get(scheduler, "/v2/apps/web/tasks")
            .ok()
            .filter(|(status, _)| *status == 200)?;
        let response: Value = serde_json::from_str(&body).ok()?;
        let address = |task: &Value| {
            format!("{}:{}", text(&task["host"]), task["ports"][0])
                .parse()
                .ok()
        };
        let running = items(&response["tasks"]).filter(|it| it["state"] == "TASK_RUNNING");
        let is_own = |it: &SocketAddr| self.agents.contains(&it.ip());
        let instances = Vec::from_iter(running.filter_map(address).filter(is_own));

        let mut seen = self.seen.lock().unwrap();
        let is_fewest = seen
            .fewest
            .as_ref()
            .is_none_or(|(count, _)| instances.len() < *count);
        if is_fewest && asked >= seen.since {
            seen.fewest = Some((instances.len(), response));
        }
        if asked >= seen.listed {
            (seen.instances, seen.listed) = (instances, asked);
        }
        Some(())
    }

    fn list_from_any(&self) -> Option<()> {
        self.schedulers.iter().find_map(|it| self.list(*it))
    }

    /// Sends a request to the instances in turn, until one responds.
    fn forward(&self, turn: usize) -> Result<(), String> {
        let instances = self.seen.lock().unwrap().instances.clone();
        let (first, mut errors) = (turn % instances.len().max(1), Vec::new());
        for address in instances.iter().cycle().skip(first).take(instances.len()) {
            match get(*address, "/") {
                Ok((200, page)) if page.starts_with("release") => return Ok(()),
                Ok(response) => return Err(format!("{address} has answered {response:?}")),
                Err(error) => errors.push(error),
            }
        }
        Err(format!("no instance has responded: {errors:?}"))
    }

    fn request(&self) {
        let turn = self.seen.lock().unwrap().requests;
        // On a busy machine the list may be older than a handover, which is not the scheduler's fault.
        let result = self.forward(turn).or_else(|_| {
            self.list_from_any();
            self.forward(turn)
        });
        let mut seen = self.seen.lock().unwrap();
        seen.requests += 1;
        if let (Err(error), None) = (result, &seen.failure) {
            seen.failure = Some(format!(
                "{:?} into the round, {error}",
                seen.since.elapsed()
            ));
        }
    }
}

impl Client {
    /// Starts the requests. The service must run.
    pub(super) fn start(site: &mut LongRunCluster) -> Self {
        let schedulers = site.replicas.iter().filter(|it| it.role == Role::Scheduler);
        let balancer = Arc::new(Balancer {
            schedulers: schedulers.map(|it| it.address).collect(),
            agents: site.machines.iter().map(|it| it.host.ip.into()).collect(),
            seen: Mutex::new(Seen {
                instances: Vec::new(),
                listed: Instant::now(),
                since: Instant::now(),
                fewest: None,
                requests: 0,
                failure: None,
            }),
        });
        site.until(|_| {
            balancer
                .list_from_any()
                .ok_or("no scheduler lists the tasks".to_owned())
        });
        // One that hangs must not keep the client from asking the other.
        for scheduler in balancer.schedulers.clone() {
            repeat(Arc::downgrade(&balancer), LIST_INTERVAL, move |it| {
                it.list(scheduler);
            });
        }
        repeat(
            Arc::downgrade(&balancer),
            REQUEST_INTERVAL,
            Balancer::request,
        );
        Self(balancer)
    }

    /// Asserts that no request has failed, and that the scheduler has kept enough instances up in this round.
    pub(super) fn check(&self, may_have_lacked_instances: bool) {
        let mut seen = self.0.seen.lock().unwrap();
        seen.since = Instant::now();
        let (failure, fewest) = (seen.failure.take(), seen.fewest.take());
        drop(seen);
        assert_eq!(failure, None, "a request to web has failed");
        if let Some((count, response)) = fewest.filter(|_| !may_have_lacked_instances) {
            assert!(
                count >= MIN_WEB_INSTANCES,
                "web had only {count} instances: {response:#}"
            );
        }
    }

    /// Ends the requests.
    pub(super) fn finish(self) {
        let requests = self.0.seen.lock().unwrap().requests;
        assert!(requests > 0, "the client has sent no request");
        println!("{requests} requests to web have succeeded");
    }
}
