//! A scheduler for the v1 API with two connections, one for events and one for calls.

use std::io::{BufRead as _, Read as _};
use std::net::SocketAddr;
use std::time::Instant;

use messages::v1::scheduler::{Call, Event, call};
use messages::v1::{self, TaskState};
use model::image_rules::ImageRules;
use prost::Message as _;

use crate::Result;
use crate::closed::PRINCIPAL;
use crate::http::{Connection, PEER_TIMEOUT, Peer, put_post};

const API: &str = "/master/api/v1/scheduler";
const MEDIA: &str = "Content-Type: application/x-protobuf\r\nAccept: application/x-protobuf\r\n";

/// Maximum number of calls to send before reading the responses. Apache Mesos crashes with
/// thousands of pending calls.
const MAX_PIPELINED_CALLS: usize = 256;

/// Resources of each task.
const TASK_CPUS: f64 = 0.01;
const TASK_MEM: f64 = 1.0;

/// A subscribed scheduler.
pub struct Scheduler {
    events: Connection,
    calls: Calls,
    /// Unused offers.
    pub offers: Vec<v1::Offer>,
    /// The container of the tasks that it launches.
    pub container: Option<v1::ContainerInfo>,
    /// The rules for its image.
    pub rules: ImageRules,
    launched: usize,
    last_update: Instant,
}

impl Scheduler {
    /// Subscribes a framework.
    pub fn subscribe(master: impl Into<Peer>, name: &str) -> Result<Self> {
        Self::open(master, subscription(name))
    }

    /// Subscribes a framework that gets no offers for some roles.
    pub fn subscribe_without(master: SocketAddr, name: &str, roles: &[&str]) -> Result<Self> {
        let mut subscribe = subscription(name);
        subscribe.suppressed_roles = roles.iter().map(|&role| role.to_owned()).collect();
        Self::open(master, subscribe)
    }

    /// Subscribes a framework in a role.
    pub fn subscribe_in(master: SocketAddr, name: &str, role: &str) -> Result<Self> {
        let mut subscribe = subscription(name);
        subscribe.framework_info.role = Some(role.to_owned());
        Self::open(master, subscribe)
    }

    fn open(master: impl Into<Peer>, subscribe: call::Subscribe) -> Result<Self> {
        let (events, calls) = open(master, subscribe)?;
        Ok(Self {
            events,
            calls,
            offers: Vec::new(),
            container: None,
            rules: ImageRules::default(),
            launched: 0,
            last_update: Instant::now(),
        })
    }

    /// Waits for an event. Stores offers. Acknowledges status updates and returns their state.
    ///
    /// Fails if a task fails, or if there is no update for [`PEER_TIMEOUT`].
    pub fn event(&mut self) -> Result<Option<TaskState>> {
        if self.events.is_drained() {
            self.calls.flush()?;
        }
        let event = read_event(&mut self.events)?;
        if let Some(offers) = event.offers {
            self.offers.extend(offers.offers);
        }
        let Some(update) = event.update else {
            if self.last_update.elapsed() > PEER_TIMEOUT {
                return Err("the master sends no more task updates".into());
            }
            return Ok(None);
        };
        self.last_update = Instant::now();
        let (status, state) = (&update.status, update.status.state());
        if !matches!(
            state,
            TaskState::TaskStarting | TaskState::TaskRunning | TaskState::TaskFinished
        ) {
            let (task, message) = (&status.task_id.value, status.message());
            return Err(format!("task {task} is {}: {message}", state.as_str_name()).into());
        }
        self.calls.acknowledge(status)?;
        Ok(Some(state))
    }

    /// Sends the queued calls, and waits for their responses.
    pub fn flush(&mut self) -> Result<()> {
        self.calls.flush()
    }

    /// Launches `count` tasks on an offer, or fewer if there is not enough room. Returns the number
    /// of tasks.
    pub fn launch(&mut self, offer: v1::Offer, count: usize, command: &str) -> Result<usize> {
        let cpus: f64 = offer
            .resources
            .iter()
            .filter(|resource| resource.name == "cpus")
            .filter_map(|resource| Some(resource.scalar.as_ref()?.value))
            .sum();
        let count = count.min((cpus / TASK_CPUS).round() as usize);
        let tasks = (self.launched..self.launched + count).map(|number| v1::TaskInfo {
            name: "bench".to_owned(),
            task_id: v1::TaskId {
                value: format!("t{number}"),
            },
            agent_id: offer.agent_id.clone(),
            resources: vec![scalar("cpus", TASK_CPUS), scalar("mem", TASK_MEM)],
            container: self.container.clone(),
            command: Some(v1::CommandInfo {
                value: Some(command.to_owned()),
                ..Default::default()
            }),
            ..Default::default()
        });
        let mut tasks: Vec<_> = tasks.collect();
        tasks.iter_mut().for_each(|task| self.rules.mark(task));
        self.calls.launch(offer.id, tasks, 0.0)?;
        self.launched += count;
        Ok(count)
    }
}

/// The connection on which a subscribed scheduler makes its calls.
pub struct Calls {
    connection: Connection,
    headers: String,
    framework_id: v1::FrameworkId,
    outgoing: Vec<u8>,
    unanswered: usize,
}

impl Calls {
    /// Queues the launch of tasks, and refuses the rest of the offer for some time.
    pub fn launch(
        &mut self,
        offer: v1::OfferId,
        task_infos: Vec<v1::TaskInfo>,
        refuse_seconds: f64,
    ) -> Result<()> {
        let launch = v1::offer::Operation {
            r#type: Some(v1::offer::operation::Type::Launch.into()),
            launch: Some(v1::offer::operation::Launch { task_infos }),
            ..Default::default()
        };
        let accept = call::Accept {
            offer_ids: vec![offer],
            operations: vec![launch],
            filters: Some(v1::Filters {
                refuse_seconds: Some(refuse_seconds),
            }),
        };
        self.call(Call {
            r#type: Some(call::Type::Accept.into()),
            accept: Some(accept),
            ..Default::default()
        })
    }

    /// Queues the acknowledgement of a status, if it needs one.
    pub fn acknowledge(&mut self, status: &v1::TaskStatus) -> Result<()> {
        if let (Some(uuid), Some(agent_id)) = (status.uuid.clone(), status.agent_id.clone()) {
            let acknowledge = call::Acknowledge {
                agent_id,
                task_id: status.task_id.clone(),
                uuid,
            };
            self.call(Call {
                r#type: Some(call::Type::Acknowledge.into()),
                acknowledge: Some(acknowledge),
                ..Default::default()
            })?;
        }
        Ok(())
    }

    /// Queues a call. [`Self::flush`] sends it at the latest.
    pub fn call(&mut self, call: Call) -> Result<()> {
        let call = Call {
            framework_id: Some(self.framework_id.clone()),
            ..call
        };
        let (master, body) = (self.connection.peer(), call.encode_to_vec());
        put_post(&mut self.outgoing, master, API, &self.headers, &body);
        self.unanswered += 1;
        match self.unanswered {
            MAX_PIPELINED_CALLS => self.flush(),
            _ => Ok(()),
        }
    }

    /// Sends the queued calls, and waits for their responses.
    pub fn flush(&mut self) -> Result<()> {
        self.connection.send(&self.outgoing)?;
        self.outgoing.clear();
        while self.unanswered > 0 {
            self.connection.response("202", &mut Vec::new())?;
            self.unanswered -= 1;
        }
        Ok(())
    }
}

/// Subscribes a framework. Returns the connections for its events and for its calls.
pub fn open(
    master: impl Into<Peer>,
    mut subscribe: call::Subscribe,
) -> Result<(Connection, Calls)> {
    let peer = master.into();
    let (master, headers) = (peer.address, format!("{MEDIA}{}", peer.login()));
    subscribe.framework_info.principal = peer.closed.as_ref().map(|_| PRINCIPAL.to_owned());
    let subscribe = Call {
        r#type: Some(call::Type::Subscribe.into()),
        framework_id: subscribe.framework_info.id.clone(),
        subscribe: Some(subscribe),
        ..Default::default()
    };
    let mut request = Vec::new();
    put_post(
        &mut request,
        master,
        API,
        &headers,
        &subscribe.encode_to_vec(),
    );
    let mut events = Connection::open(peer.clone(), PEER_TIMEOUT)?;
    events.send(&request)?;
    let head = events.head()?;
    let Some(id) = head.stream_id else {
        return Err(format!("{master} answered SUBSCRIBE by '{}'", head.first_line).into());
    };
    let first = read_event(&mut events)?.subscribed;
    let calls = Calls {
        connection: Connection::open(peer, PEER_TIMEOUT)?,
        headers: format!("{headers}Mesos-Stream-Id: {id}\r\n"),
        framework_id: first
            .ok_or("SUBSCRIBED is not the first event")?
            .framework_id,
        outgoing: Vec::new(),
        unanswered: 0,
    };
    Ok((events, calls))
}

pub fn subscription(name: &str) -> call::Subscribe {
    call::Subscribe {
        framework_info: v1::FrameworkInfo {
            user: "root".to_owned(),
            name: name.to_owned(),
            checkpoint: Some(true),
            ..Default::default()
        },
        ..Default::default()
    }
}

/// Reads a RecordIO record: its length, a line feed and the content.
pub fn read_event(events: &mut Connection) -> Result<Event> {
    let mut length = String::new();
    events.read_line(&mut length)?;
    let mut record = vec![0; length.trim_end().parse()?];
    events.read_exact(&mut record)?;
    Ok(Event::decode(&*record)?)
}

/// Returns a scalar resource.
pub fn scalar(name: &str, value: f64) -> v1::Resource {
    v1::Resource {
        name: name.to_owned(),
        r#type: v1::value::Type::Scalar.into(),
        scalar: Some(v1::value::Scalar { value }),
        ..Default::default()
    }
}
