//! Simulated agents. They respond to pings and immediately run and finish each task.
//!
//! All of them share one port. They work with any master, because they use the libprocess messages
//! of Apache Mesos' agents.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use messages::internal::{
    PongSlaveMessage, ReregisterSlaveMessage, RunTaskMessage, StatusUpdate,
    StatusUpdateAcknowledgementMessage, StatusUpdateMessage,
};
use messages::v1::{self, TaskState};
use prost::Message;
use socket2::{Domain, Socket, Type};

use crate::Result;
use crate::http::{Connection, PEER_TIMEOUT, Peer, Stream};
use crate::master::Master;
use crate::report::{Figures, processor_time};
use crate::scheduler::scalar;

/// Resources of each agent.
pub const CPUS: f64 = 16.0;
pub const MEM: f64 = 16384.0;

const FRAMEWORKS: usize = 5;
const LABELS: usize = 10;
/// Time without an answer after which agents register again.
pub const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The same for agents that the master has already passed.
const LOST_ANSWER_TIMEOUT: Duration = Duration::from_millis(50);
/// Maximum number of connections of the master that wait to be accepted.
const MAX_WAITING: i32 = 4096;

/// The response to each message.
pub const ACCEPTED: &[u8] = b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n";

/// Value of a label of each running task. It is the same in all encodings of the state.
pub const LABEL: &[u8] = b"value-0-of-a-label";

/// Lets `count` agents with `tasks` running tasks each reregister with a master at once, like after
/// a failover. Returns the time until the master has accepted all of them, and its processor time for each.
pub fn join(master: &Master, count: usize, tasks: usize) -> Result<Figures> {
    let listener = listen()?;
    let address = listener.local_addr()?;
    let (admit, admitted) = channel();
    let (to, peer, process) = (master.address, master.peer(), master.process()?);
    // The master connects anew for each agent. All of them answer on one connection.
    let answers = Mutex::new(connect(&peer)?);
    let serve = move |socket| drop(serve(socket, address, peer.clone(), &answers, &admit));
    Acceptors::start(&Arc::new(Acceptors {
        listener,
        serve: Box::new(serve),
        waiting: AtomicUsize::new(0),
    }));
    let messages = |agents: &BTreeSet<usize>| {
        let mut messages = Vec::new();
        for &agent in agents {
            let message = returning(agent, address.port(), tasks);
            let from = format!("slave({agent})@{address}");
            put_message(&mut messages, &from, "ReregisterSlaveMessage", &message);
        }
        messages
    };
    let mut waiting: BTreeSet<_> = (0..count).collect();
    let first = messages(&waiting);
    let mut to_master = connect(&master.peer())?;
    let (started, used_before) = (Instant::now(), process.seconds()?);
    to_master.write_all(&first)?;
    while !waiting.is_empty() {
        // Masters admit agents in order. After the last one, the answers to all others are there or lost.
        let timeout = match waiting.contains(&(count - 1)) {
            true => RETRY_INTERVAL,
            false => LOST_ANSWER_TIMEOUT,
        };
        match admitted.recv_timeout(timeout) {
            Ok(agent) => drop(waiting.remove(&agent)),
            // These agents share an address, so an answer can get lost when the master connects anew for the next.
            Err(_) if started.elapsed() < PEER_TIMEOUT => {
                to_master.write_all(&messages(&waiting))?;
            }
            Err(_) => {
                let left = waiting.len();
                return Err(format!("{to} has not admitted {left} of {count} agents").into());
            }
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    let used = processor_time(process.seconds()? - used_before, count, "agent");
    master.wait_for("master/slaves_connected", count)?;
    master.wait_for("master/tasks_running", count * tasks)?;
    Ok(Figures::from([("seconds".to_owned(), seconds), used]))
}

/// Threads that serve one connection after another, until the program ends. A new thread for each would take a third
/// of the time of `failover`.
struct Acceptors {
    listener: TcpListener,
    serve: Box<dyn Fn(TcpStream) + Send + Sync>,
    /// Number of threads without a connection.
    waiting: AtomicUsize,
}

impl Acceptors {
    /// Starts a thread. The last one that gets a connection starts another.
    fn start(this: &Arc<Self>) {
        let this = Arc::clone(this);
        this.waiting.fetch_add(1, Ordering::SeqCst);
        thread::spawn(move || {
            for socket in this.listener.incoming().flatten() {
                if this.waiting.fetch_sub(1, Ordering::SeqCst) == 1 {
                    Self::start(&this);
                }
                (this.serve)(socket);
                this.waiting.fetch_add(1, Ordering::SeqCst);
            }
        });
    }
}

/// Opens a port where many connections can wait to be accepted.
pub fn listen() -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())?;
    socket.listen(MAX_WAITING)?;
    Ok(socket.into())
}

/// Opens a connection for messages. Discards the responses, as libprocess does.
pub fn connect(master: &Peer) -> io::Result<Box<dyn Stream>> {
    let socket = TcpStream::connect(master.address)?;
    socket.set_write_timeout(Some(PEER_TIMEOUT))?;
    let mut answers = socket.try_clone()?;
    let stream = master.secure(socket)?;
    thread::spawn(move || io::copy(&mut answers, &mut io::sink()));
    Ok(stream)
}

/// Responds to the messages of a master until the connection ends.
fn serve(
    socket: TcpStream,
    address: SocketAddr,
    master: Peer,
    answers: &Mutex<Box<dyn Stream>>,
    admit: &Sender<usize>,
) -> Result<()> {
    let mut connection = Connection::accepted(socket, master)?;
    let (mut body, mut accepted, mut replies) = (Vec::new(), Vec::new(), Vec::new());
    let mut updates = 0;
    loop {
        if connection.is_drained() {
            // A master that has closed the connection may still have messages on it.
            let _ = connection.send(&accepted);
            let mut to_master = answers
                .lock()
                .map_err(|_| "another connection has failed")?;
            to_master.write_all(&replies)?;
            accepted.clear();
            replies.clear();
        }
        let head = connection.head()?;
        body.clear();
        connection.read_to_end(&mut body)?;
        accepted.extend_from_slice(ACCEPTED);
        // For example, "POST /slave(7)/mesos.internal.PingSlaveMessage HTTP/1.1".
        let mut path = head.first_line.split(['/', ' ']).skip(2);
        let agent = format!("{}@{address}", path.next().unwrap_or_default());
        let (framework_id, agent_id, task_id, state) = match path.next().unwrap_or_default() {
            "mesos.internal.RunTaskMessage" => {
                let run = RunTaskMessage::decode(&*body)?;
                let framework_id = run.framework.id.ok_or("a framework has no id")?;
                (
                    framework_id,
                    run.task.agent_id,
                    run.task.task_id,
                    TaskState::TaskRunning,
                )
            }
            "mesos.internal.StatusUpdateAcknowledgementMessage" => {
                let seen = StatusUpdateAcknowledgementMessage::decode(&*body)?;
                // The instances of services keep running.
                let is_service = seen.task_id.value.contains(".instance-");
                if is_service || seen.uuid.first() != Some(&(TaskState::TaskRunning as u8)) {
                    continue;
                }
                (
                    seen.framework_id,
                    seen.slave_id,
                    seen.task_id,
                    TaskState::TaskFinished,
                )
            }
            "mesos.internal.PingSlaveMessage" => {
                put_message(
                    &mut replies,
                    &agent,
                    "PongSlaveMessage",
                    &PongSlaveMessage {},
                );
                continue;
            }
            "mesos.internal.SlaveReregisteredMessage" => {
                let number = agent.split(['(', ')']).nth(1).unwrap_or_default();
                // The answer to a repeated message may come when nobody waits any more.
                let _ = admit.send(number.parse()?);
                continue;
            }
            _ => continue,
        };
        updates += 1;
        let status = status(task_id, agent_id, state, updates);
        let message = update(&agent, framework_id, status);
        put_message(&mut replies, &agent, "StatusUpdateMessage", &message);
    }
}

/// Returns the status that an executor reports now. `number` makes its UUID unique.
pub fn status(
    task_id: v1::TaskId,
    agent_id: v1::AgentId,
    state: TaskState,
    number: u64,
) -> v1::TaskStatus {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    v1::TaskStatus {
        task_id,
        state: state.into(),
        agent_id: Some(agent_id),
        source: Some(v1::task_status::Source::Executor.into()),
        timestamp: Some(now.unwrap_or_default().as_secs_f64()),
        uuid: Some(uuid(state, number)),
        ..Default::default()
    }
}

/// Returns the message by which the agent with this pid sends a status.
pub fn update(
    pid: &str,
    framework_id: v1::FrameworkId,
    status: v1::TaskStatus,
) -> StatusUpdateMessage {
    StatusUpdateMessage {
        update: StatusUpdate {
            framework_id,
            executor_id: Some(v1::ExecutorId {
                value: status.task_id.value.clone(),
            }),
            slave_id: status.agent_id.clone(),
            timestamp: status.timestamp(),
            uuid: status.uuid.clone(),
            latest_state: Some(status.state),
            status,
        },
        pid: Some(pid.to_owned()),
    }
}

/// Returns the UUID of an update. Its first byte is the task's state, so that the acknowledgement
/// shows which update comes next.
fn uuid(state: TaskState, number: u64) -> Bytes {
    let mut uuid = [0; 16];
    uuid[0] = state as u8;
    // Only version 4 of RFC 4122 is accepted.
    uuid[6] = 0x40;
    uuid[8..].copy_from_slice(&(1 << 63 | number).to_be_bytes());
    Bytes::copy_from_slice(&uuid)
}

/// Appends a message to the master in the format of libprocess.
pub fn put_message(out: &mut Vec<u8>, from: &str, name: &str, message: &impl Message) {
    let body = message.encode_to_vec();
    // Writing to a vector cannot fail.
    let _ = write!(
        out,
        "POST /master/mesos.internal.{name} HTTP/1.1\r\nUser-Agent: libprocess/{from}\r\n\
         Libprocess-From: {from}\r\nConnection: Keep-Alive\r\nHost: \r\n"
    );
    if body.is_empty() {
        out.extend_from_slice(b"\r\n");
        return;
    }
    let _ = write!(
        out,
        "Transfer-Encoding: chunked\r\n\r\n{:x}\r\n",
        body.len()
    );
    out.extend_from_slice(&body);
    out.extend_from_slice(b"\r\n0\r\n\r\n");
}

/// Returns the reregistration message of an agent with running tasks.
pub fn returning(agent: usize, port: u16, tasks: usize) -> ReregisterSlaveMessage {
    use v1::agent_info::{Capability, capability::Type};
    let capabilities = [
        Type::MultiRole,
        Type::HierarchicalRole,
        Type::ReservationRefinement,
    ];
    let frameworks = (0..FRAMEWORKS.min(tasks)).map(|number| v1::FrameworkInfo {
        user: "root".to_owned(),
        name: format!("framework {number}"),
        id: Some(framework_id(number)),
        failover_timeout: Some(3600.0),
        ..Default::default()
    });
    ReregisterSlaveMessage {
        slave: v1::AgentInfo {
            hostname: "localhost".to_owned(),
            port: Some(port.into()),
            resources: vec![
                scalar("cpus", CPUS),
                scalar("mem", MEM),
                scalar("disk", 10000.0),
            ],
            id: Some(agent_id(agent)),
            checkpoint: Some(true),
            ..Default::default()
        },
        tasks: (0..tasks).map(|task| running_task(agent, task)).collect(),
        frameworks: frameworks.collect(),
        version: Some("1.11.0".to_owned()),
        agent_capabilities: capabilities
            .map(|of| Capability {
                r#type: Some(of.into()),
            })
            .into(),
        ..Default::default()
    }
}

fn running_task(agent: usize, number: usize) -> v1::Task {
    let task_id = v1::TaskId {
        value: format!("bench-task-{agent}-{number}"),
    };
    let agent_id = agent_id(agent);
    let allocated = |name, value| v1::Resource {
        allocation_info: Some(v1::resource::AllocationInfo {
            role: Some("*".to_owned()),
        }),
        ..scalar(name, value)
    };
    let uuid = uuid(TaskState::TaskStarting, 0);
    let status = v1::TaskStatus {
        task_id: task_id.clone(),
        state: TaskState::TaskRunning.into(),
        agent_id: Some(agent_id.clone()),
        source: Some(v1::task_status::Source::Executor.into()),
        timestamp: Some(1.7e9),
        uuid: Some(uuid.clone()),
        ..Default::default()
    };
    let labels = (0..LABELS).map(|label| v1::Label {
        key: format!("label-{label}"),
        value: Some(format!("value-{label}-of-a-label")),
    });
    v1::Task {
        name: task_id.value.clone(),
        task_id,
        framework_id: framework_id(number % FRAMEWORKS),
        agent_id,
        state: TaskState::TaskRunning.into(),
        resources: vec![allocated("cpus", 0.1), allocated("mem", 32.0)],
        statuses: vec![status],
        status_update_state: Some(TaskState::TaskRunning.into()),
        status_update_uuid: Some(uuid),
        labels: Some(v1::Labels {
            labels: labels.collect(),
        }),
        ..Default::default()
    }
}

pub fn agent_id(number: usize) -> v1::AgentId {
    v1::AgentId {
        value: format!("bench-S{number}"),
    }
}

pub fn framework_id(number: usize) -> v1::FrameworkId {
    v1::FrameworkId {
        value: format!("bench-{number:04}"),
    }
}
