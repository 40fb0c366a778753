//! Simulated agents that remember their tasks, so that they can report them to the next master.
//!
//! The first agents share a few ports, because a process can't have two connections for each. A
//! new agent has a port of its own, because a master reconnects to the address of each that it admits.

use std::collections::{BTreeSet, HashSet};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use messages::internal::{
    KillTaskMessage, PongSlaveMessage, RegisterSlaveMessage, ReregisterSlaveMessage,
    RunTaskMessage, ShutdownMessage, SlaveRegisteredMessage, StatusUpdateAcknowledgementMessage,
    UnregisterSlaveMessage,
};
use messages::v1::{self, TaskState};
use prost::Message as _;

use super::lock;
use super::tasks::{FRAMEWORKS, TaskKey, first_tasks, framework_info};
use crate::Result;
use crate::agents::{self, ACCEPTED, RETRY_INTERVAL, agent_id, framework_id, put_message};
use crate::http::{Connection, PEER_TIMEOUT, Stream};

const SHARED_PORTS: usize = 100;
/// Number of reregistrations that are written at once.
const AGENTS_PER_WRITE: usize = 50;

/// All agents.
#[derive(Default)]
pub struct Fleet {
    state: Mutex<State>,
    /// Signals that the master has admitted all agents.
    admitted: Condvar,
    /// The connection on which all agents send to the leader.
    to_master: Mutex<Option<Box<dyn Stream>>>,
}

#[derive(Default)]
struct State {
    /// The agents by number. They leave in this order.
    agents: Vec<Agent>,
    /// The IDs of the first agents, which have left.
    left: HashSet<String>,
    /// The agents that wait for their admission.
    waiting: BTreeSet<usize>,
    /// The first thing that the master did wrong.
    failure: Option<String>,
}

struct Agent {
    number: usize,
    address: SocketAddr,
    id: v1::AgentId,
    tasks: Vec<Task>,
}

struct Task {
    key: TaskKey,
    state: TaskState,
    is_acknowledged: bool,
}

impl Fleet {
    /// Creates agents with running tasks.
    pub fn start(count: usize) -> Result<Arc<Self>> {
        let fleet = Arc::<Self>::default();
        let mut agents = Vec::with_capacity(count);
        let ports = (0..SHARED_PORTS).map(|_| fleet.listen());
        let ports = ports.collect::<Result<Vec<_>>>()?;
        for (number, &address) in (0..count).zip(ports.iter().cycle()) {
            agents.push(Agent::new(number, address));
        }
        for key in (0..FRAMEWORKS).flat_map(|framework| first_tasks(framework, count)) {
            agents[key.first_agent(count)].tasks.push(Task {
                key,
                state: TaskState::TaskRunning,
                is_acknowledged: true,
            });
        }
        lock(&fleet.state).agents = agents;
        Ok(fleet)
    }

    /// Lets all agents reregister at once, and waits until the master has admitted them.
    pub fn reregister(&self, master: SocketAddr) -> Result<()> {
        *lock(&self.to_master) = Some(agents::connect(&master.into())?);
        let mut connection = agents::connect(&master.into())?;
        let mut state = lock(&self.state);
        state.waiting = (state.left.len()..state.agents.len()).collect();
        drop(state);
        let started = Instant::now();
        while started.elapsed() < 2 * PEER_TIMEOUT {
            let waiting = Vec::from_iter(lock(&self.state).waiting.clone());
            for numbers in waiting.chunks(AGENTS_PER_WRITE) {
                let mut messages = Vec::new();
                for &number in numbers {
                    lock(&self.state).agents[number].put_report(&mut messages);
                }
                connection.write_all(&messages)?;
            }
            // Answers can get lost when the master connects anew.
            if self.wait_for_admissions(3 * RETRY_INTERVAL) {
                return Ok(());
            }
        }
        let count = lock(&self.state).waiting.len();
        Err(format!("{master} has not admitted {count} agents").into())
    }

    /// Lets the oldest agent leave with its tasks, and waits until a new one is registered.
    pub fn replace_agent(self: &Arc<Self>) -> Result<()> {
        let address = self.listen()?;
        let mut messages = Vec::new();
        let mut state = lock(&self.state);
        let (oldest, newest) = (state.left.len(), state.agents.len());
        let id = state.agents[oldest].leave(&mut messages);
        state.left.insert(id.value);
        let agent = Agent::new(newest, address);
        agent.put_registration(&mut messages);
        state.agents.push(agent);
        state.waiting.insert(newest);
        drop(state);
        self.send(&messages);
        match self.wait_for_admissions(PEER_TIMEOUT) {
            true => Ok(()),
            false => Err("the master does not admit a new agent".into()),
        }
    }

    pub fn has_left(&self, agent: &v1::AgentId) -> bool {
        lock(&self.state).left.contains(&agent.value)
    }

    /// Returns the running tasks in order. Fails if the master has done something wrong.
    pub fn running_tasks(&self) -> Result<Vec<TaskKey>> {
        let state = lock(&self.state);
        if let Some(failure) = &state.failure {
            return Err(failure.as_str().into());
        }
        let tasks = state.agents.iter().flat_map(|agent| &agent.tasks);
        let running = tasks.filter(|task| task.state == TaskState::TaskRunning);
        let mut keys: Vec<_> = running.map(|task| task.key).collect();
        keys.sort_unstable();
        Ok(keys)
    }

    /// Waits until all agents are admitted. Returns false if the master admits none for `timeout`.
    fn wait_for_admissions(&self, timeout: Duration) -> bool {
        loop {
            let state = lock(&self.state);
            let before = state.waiting.len();
            let waits = |state: &mut State| !state.waiting.is_empty();
            drop(self.admitted.wait_timeout_while(state, timeout, waits));
            let after = lock(&self.state).waiting.len();
            if after == 0 || after == before {
                return after == 0;
            }
        }
    }

    /// Opens a port, and serves it until the program ends.
    fn listen(self: &Arc<Self>) -> Result<SocketAddr> {
        let (listener, fleet) = (agents::listen()?, Arc::clone(self));
        let address = listener.local_addr()?;
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let fleet = Arc::clone(&fleet);
                thread::spawn(move || fleet.serve(socket).ok());
            }
        });
        Ok(address)
    }

    /// Responds to the messages of a master until the connection ends.
    fn serve(&self, socket: TcpStream) -> Result<()> {
        let master = socket.peer_addr()?;
        let mut connection = Connection::accepted(socket, master)?;
        let (mut body, mut accepted, mut replies) = (Vec::new(), Vec::new(), Vec::new());
        loop {
            if connection.is_drained() {
                self.send(&replies);
                // A master that has closed the connection may still have messages on it.
                let _ = connection.send(&accepted);
                accepted.clear();
                replies.clear();
            }
            let head = connection.head()?;
            body.clear();
            connection.read_to_end(&mut body)?;
            accepted.extend_from_slice(ACCEPTED);
            let mut state = lock(&self.state);
            let waited = !state.waiting.is_empty();
            if let Err(error) = state.receive(&head.first_line, &body, &mut replies) {
                state.failure.get_or_insert(error.to_string());
            }
            if waited && state.waiting.is_empty() {
                self.admitted.notify_all();
            }
        }
    }

    /// Sends messages to the leader. They are lost if it has ended.
    fn send(&self, messages: &[u8]) {
        if let Some(to_master) = lock(&self.to_master).as_mut() {
            let _ = to_master.write_all(messages);
        }
    }
}

impl State {
    /// Handles a request such as "POST /slave(7)/mesos.internal.PingSlaveMessage HTTP/1.1".
    fn receive(&mut self, line: &str, body: &[u8], replies: &mut Vec<u8>) -> Result<()> {
        let Some((number, _)) = line
            .strip_prefix("POST /slave(")
            .and_then(|it| it.split_once(')'))
        else {
            // Pages make the master ask for usage, which these agents don't measure.
            return Ok(());
        };
        let number: usize = number.parse()?;
        let name = line.split(['/', ' ']).nth(3).unwrap_or_default();
        if number < self.left.len() {
            return Ok(());
        }
        let agent = self.agents.get_mut(number).ok_or("an unknown agent")?;
        match name.trim_start_matches("mesos.internal.") {
            "RunTaskMessage" => agent.run(&RunTaskMessage::decode(body)?, replies)?,
            "KillTaskMessage" => agent.kill(&KillTaskMessage::decode(body)?, replies)?,
            "StatusUpdateAcknowledgementMessage" => {
                agent.acknowledged(&StatusUpdateAcknowledgementMessage::decode(body)?)?;
            }
            "PingSlaveMessage" => {
                let pong = PongSlaveMessage {};
                put_message(replies, &agent.pid(), "PongSlaveMessage", &pong);
            }
            "SlaveRegisteredMessage" => {
                agent.id = SlaveRegisteredMessage::decode(body)?.slave_id;
                self.waiting.remove(&number);
            }
            "SlaveReregisteredMessage" => {
                for task in agent.tasks.iter().filter(|task| !task.is_acknowledged) {
                    agent.put_update(task, replies);
                }
                self.waiting.remove(&number);
            }
            "ShutdownMessage" => {
                let reason = ShutdownMessage::decode(body)?;
                return Err(format!("an agent was shut down: {}", reason.message()).into());
            }
            _ => {}
        }
        Ok(())
    }
}

impl Agent {
    fn new(number: usize, address: SocketAddr) -> Self {
        Self {
            number,
            address,
            id: agent_id(number),
            tasks: Vec::new(),
        }
    }

    fn pid(&self) -> String {
        format!("slave({})@{}", self.number, self.address)
    }

    fn run(&mut self, message: &RunTaskMessage, replies: &mut Vec<u8>) -> Result<()> {
        let task = Task {
            key: TaskKey::parse(&message.task.task_id)?,
            state: TaskState::TaskRunning,
            is_acknowledged: false,
        };
        if self.tasks.iter().any(|other| other.key == task.key) {
            return Err(format!("{:?} was launched twice", task.key).into());
        }
        self.put_update(&task, replies);
        self.tasks.push(task);
        Ok(())
    }

    fn kill(&mut self, message: &KillTaskMessage, replies: &mut Vec<u8>) -> Result<()> {
        let key = TaskKey::parse(&message.task_id)?;
        let at = self.tasks.iter().position(|task| task.key == key);
        let at = at.ok_or_else(|| format!("{key:?} was killed on the wrong agent"))?;
        self.tasks[at].state = TaskState::TaskKilled;
        self.tasks[at].is_acknowledged = false;
        self.put_update(&self.tasks[at], replies);
        Ok(())
    }

    fn acknowledged(&mut self, message: &StatusUpdateAcknowledgementMessage) -> Result<()> {
        let key = TaskKey::parse(&message.task_id)?;
        self.tasks.retain_mut(|task| {
            let is_it = task.key == key && message.uuid.first() == Some(&(task.state as u8));
            task.is_acknowledged |= is_it;
            !(is_it && task.state == TaskState::TaskKilled)
        });
        Ok(())
    }

    /// Unregisters and ends all tasks. Returns the agent's ID.
    fn leave(&mut self, out: &mut Vec<u8>) -> v1::AgentId {
        self.tasks.clear();
        let message = UnregisterSlaveMessage {
            slave_id: self.id.clone(),
        };
        put_message(out, &self.pid(), "UnregisterSlaveMessage", &message);
        message.slave_id
    }

    fn status(&self, task: &Task) -> v1::TaskStatus {
        let number = task.key.number as u64;
        agents::status(task.key.id(), self.id.clone(), task.state, number)
    }

    fn put_update(&self, task: &Task, out: &mut Vec<u8>) {
        let pid = self.pid();
        let message = agents::update(&pid, framework_id(task.key.framework), self.status(task));
        put_message(out, &pid, "StatusUpdateMessage", &message);
    }

    fn put_registration(&self, out: &mut Vec<u8>) {
        let empty = agents::returning(self.number, self.address.port(), 0);
        let message = RegisterSlaveMessage {
            slave: v1::AgentInfo {
                id: None,
                ..empty.slave
            },
            version: empty.version,
            agent_capabilities: empty.agent_capabilities,
            ..Default::default()
        };
        put_message(out, &self.pid(), "RegisterSlaveMessage", &message);
    }

    fn put_report(&self, out: &mut Vec<u8>) {
        let report = |task: &Task| task.key.report(self.id.clone(), self.status(task));
        let frameworks: BTreeSet<_> = self.tasks.iter().map(|task| task.key.framework).collect();
        let mut message = ReregisterSlaveMessage {
            tasks: self.tasks.iter().map(report).collect(),
            frameworks: frameworks.into_iter().map(framework_info).collect(),
            ..agents::returning(self.number, self.address.port(), 0)
        };
        message.slave.id = Some(self.id.clone());
        put_message(out, &self.pid(), "ReregisterSlaveMessage", &message);
    }
}
