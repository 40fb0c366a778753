//! The executor of one instance. It runs a [`Program`] without a process, answers checks on the
//! task's port, and runs the agent's health check as the real executors do.

use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use client::http_client::ContentType;
use containerizer::fake::FakeContainerizer;
use messages::v1::task_status::Reason;
use messages::v1::{self, HealthCheck, KillPolicy, TaskGroupInfo, TaskInfo, TaskState, TaskStatus};
use model::ids::{ContainerId, FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use model::{Resources, own_exit};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use runtime::{Actor, Context, Declaration, Node, Placement};
use simulator::parts::Launch;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::{AbortHandle, spawn_local};

use super::facts::{self, Fact};
use super::plan::Part;
use super::site::Site;
use super::workloads::{Checks, Flaw, Program, Workload};
use super::{proxy, rivals};
use crate::events::Event;
use crate::executor::SHUTDOWN_TIME;
use crate::observer::Observer;
use crate::plan::millis;

/// Time after which a program that crashes does so.
const CRASHES_AFTER: Duration = Duration::from_millis(500);

/// Starts an executor of agent number `agent`.
pub fn start(agent: usize, launch: Launch, node: &Node, site: Site, observer: Observer) {
    let Some(environment) = launch.environment() else {
        return;
    };
    let container = launch.config.container_id;
    let now = u64::try_from(observer.now().as_millis()).unwrap_or(0);
    let executor = Executor {
        driver: ExecutorDriver::new(&environment, ContentType::Protobuf),
        framework: environment.framework_id,
        container: container.clone(),
        fake: launch.fake,
        rng: StdRng::seed_from_u64(now ^ site.plan.cluster.seed << 24 ^ (agent as u64) << 20),
        agent,
        site,
        observer,
        tasks: Vec::new(),
        state: TaskState::TaskStaging,
        updates: 0,
        subject: None,
        is_proxy: false,
        bridge_address: None,
        server: None,
        is_healthy: None,
        failures: 0,
        vouches_for_exit: false,
    };
    node.spawn(container.to_string().as_str(), executor, Placement::Here)
        .expect("container ids are unique");
}

/// Returns the status of a container with this address. The agent's own has none, since no plugin runs.
fn on_bridge(address: Ipv4Addr) -> v1::ContainerStatus {
    let address = v1::network_info::IpAddress {
        ip_address: Some(address.to_string()),
        protocol: None,
    };
    v1::ContainerStatus {
        network_infos: vec![v1::NetworkInfo {
            ip_addresses: vec![address],
            ..Default::default()
        }],
        ..Default::default()
    }
}

struct Executor {
    driver: ExecutorDriver,
    framework: FrameworkId,
    container: ContainerId,
    fake: FakeContainerizer,
    rng: StdRng,
    agent: usize,
    site: Site,
    observer: Observer,
    /// The task with the program, and then the other tasks of its pod. They all have one state.
    tasks: Vec<v1::TaskId>,
    state: TaskState,
    updates: u32,
    subject: Option<Subject>,
    /// Whether it runs a proxy that has not ended.
    is_proxy: bool,
    /// The address of its container, if a loopback port leads there.
    bridge_address: Option<Ipv4Addr>,
    server: Option<AbortHandle>,
    /// The result of the agent's last check that counts.
    is_healthy: Option<bool>,
    /// Number of consecutive failed checks that count.
    failures: u32,
    /// Whether the task's exit with 0 is its own, and the scheduler has asked to be told so.
    vouches_for_exit: bool,
}

/// A task that can be checked.
#[derive(Clone)]
struct Subject {
    task: TaskId,
    agent: usize,
    started: Duration,
    /// Time from which it serves, if it ever does.
    serves_from: Option<Duration>,
    site: Site,
    observer: Observer,
}

impl Subject {
    fn check(&self) -> bool {
        self.serves_from.is_some_and(|it| it <= self.observer.now())
            && self.site.check(&self.task, self.agent, &self.observer)
    }

    /// Answers the scheduler's checks.
    async fn serve(self, port: u16) {
        let listener = proxy::listen(port).await;
        while let Ok((mut socket, _)) = listener.accept().await {
            let subject = self.clone();
            spawn_local(async move {
                if socket.read(&mut [0; 512]).await.is_ok_and(|read| read > 0) {
                    subject
                        .observer
                        .note(Event::Fact(Fact::Probed(subject.task.clone())));
                    let status = if subject.check() { 200 } else { 503 };
                    let response = format!("HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n");
                    let _ = socket.write_all(response.as_bytes()).await;
                }
            });
        }
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        self.stop_serving();
    }
}

impl Executor {
    fn stop_serving(&mut self) {
        self.server.take().iter().for_each(AbortHandle::abort);
        if std::mem::take(&mut self.is_proxy) {
            let ended = Fact::ProxyEnded((&self.tasks[0]).into());
            self.observer.note(Event::Fact(ended));
        }
        if let Some(subject) = self.subject.take() {
            self.site.discharge(&subject.task);
        }
    }

    fn send(&mut self, task: usize, reason: Option<Reason>, context: &mut Context<'_, Self>) {
        let mut status = TaskStatus {
            task_id: self.tasks[task].clone(),
            state: self.state.into(),
            healthy: self.is_healthy.filter(|_| task == 0),
            reason: reason.map(Into::into),
            container_status: self.bridge_address.map(on_bridge),
            ..TaskStatus::default()
        };
        if self.vouches_for_exit && self.state == TaskState::TaskFinished {
            own_exit::mark(&mut status.labels);
        }
        let sent = self.driver.update(status, context);
        sent.expect("tasks say only little");
    }

    /// Changes the state of all tasks, unless they have ended.
    fn say(&mut self, state: TaskState, context: &mut Context<'_, Self>) {
        if self.state.is_terminal() {
            return;
        }
        self.state = state;
        self.updates += 1;
        if state != TaskState::TaskRunning {
            self.stop_serving();
        }
        for task in 0..self.tasks.len() {
            self.observer.note(Event::Said {
                container: self.container.to_string(),
                task: (&self.tasks[task]).into(),
                sequence: self.updates,
                state,
            });
            self.send(task, None, context);
        }
    }

    /// Changes the state after a while, if the tasks still run then.
    fn say_after(time: Duration, state: TaskState, context: &mut Context<'_, Self>) {
        context.after(time, move |executor, context| {
            if executor.state == TaskState::TaskRunning {
                executor.say(state, context);
            }
        });
    }

    fn begin(&mut self, tasks: Vec<TaskInfo>, context: &mut Context<'_, Self>) {
        for task in &tasks {
            let mut resources = Resources::from_proto_lossy(&task.resources);
            resources.unallocate();
            self.observer.note(Event::Launched {
                agent: self.agent,
                framework: self.framework.clone(),
                container: self.container.to_string(),
                task: (&task.task_id).into(),
                resources,
            });
            self.tasks.push(task.task_id.clone());
        }
        let task = &tasks[0];
        let networks = task.container.iter().flat_map(|it| &it.network_infos);
        if networks
            .flat_map(extensions::networks::machine_ports)
            .count()
            > 0
        {
            let [high, low] = facts::bridge_number(&(&task.task_id).into()).to_be_bytes();
            self.bridge_address = Some(Ipv4Addr::new(10, 231, high, low));
        }
        if let Some(time) = rivals::task_time(task) {
            self.say(TaskState::TaskRunning, context);
            return Self::say_after(time, TaskState::TaskFinished, context);
        }
        if self.site.is_broken(self.agent, self.observer.now()) {
            let failed = Fact::FailedLaunch((&task.task_id).into());
            self.observer.note(Event::Fact(failed));
            return self.say(TaskState::TaskFailed, context);
        }
        self.say(TaskState::TaskRunning, context);
        let kill = self.site.clone().await_kill((&task.task_id).into());
        context.run(kill, |executor, (), context| executor.terminate(context));
        let Some(program) = facts::program(task) else {
            let started = Fact::ProxyStarted((&task.task_id).into(), self.agent);
            self.observer.note(Event::Fact(started));
            let server = spawn_local(proxy::run(task.clone(), self.observer.clone()));
            (self.server, self.is_proxy) = (Some(server.abort_handle()), true);
            return;
        };
        if matches!(program.flaw, Flaw::Crashes | Flaw::TooLarge) {
            Self::say_after(CRASHES_AFTER, TaskState::TaskFailed, context);
        }
        match &self.site.plan.workloads[program.workload] {
            Workload::Job(job) => {
                let takes = millis(
                    &mut self.rng,
                    1_000,
                    if job.resumes { 30_000 } else { 4_000 },
                );
                Self::say_after(takes, TaskState::TaskFinished, context);
            }
            Workload::Service(service) => {
                let (plan, now) = (&self.site.plan, self.observer.now());
                if let Some(time) =
                    plan.exits_after(program.workload, program.flaw, now, &mut self.rng)
                {
                    self.vouches_for_exit = plan.part(program.workload) == Some(Part::Setup)
                        && own_exit::is_marked(task.labels.as_ref());
                    Self::say_after(time, TaskState::TaskFinished, context);
                }
                self.serve(task, program, service.checks, context);
            }
        }
    }

    fn serve(
        &mut self,
        task: &TaskInfo,
        program: Program,
        checks: Checks,
        context: &mut Context<'_, Self>,
    ) {
        let (id, now) = (TaskId::from(&task.task_id), self.observer.now());
        if checks == Checks::None {
            return self.observer.note(Event::Fact(Fact::Serves(id)));
        }
        let warms_up = (program.flaw == Flaw::None).then(|| millis(&mut self.rng, 0, 2_500));
        let subject = Subject {
            task: id.clone(),
            agent: self.agent,
            started: now,
            serves_from: warms_up.map(|it| now + it),
            site: self.site.clone(),
            observer: self.observer.clone(),
        };
        if let Some(time) = warms_up {
            context.after(time, move |executor, _| {
                if executor.state == TaskState::TaskRunning {
                    executor.observer.note(Event::Fact(Fact::Serves(id)));
                }
            });
        }
        if let Some(port) = facts::port(task) {
            self.server = Some(spawn_local(subject.clone().serve(port)).abort_handle());
        }
        self.subject = Some(subject);
        if let Some(check) = task.health_check.clone() {
            let delay = Duration::from_secs_f64(check.delay_seconds());
            context.after(delay, |executor, context| executor.check(check, context));
        }
    }

    /// Runs the agent's health check, and schedules the next one.
    fn check(&mut self, check: HealthCheck, context: &mut Context<'_, Self>) {
        let Some(subject) = &self.subject else {
            return;
        };
        let passes = subject.check();
        let grace = Duration::from_secs_f64(check.grace_period_seconds());
        let is_in_grace =
            self.is_healthy.is_none() && self.observer.now() < subject.started + grace;
        let is_news = match passes {
            true => self.is_healthy != Some(true),
            false => !is_in_grace,
        };
        if is_news {
            self.is_healthy = Some(passes);
            self.failures = if passes { 0 } else { self.failures + 1 };
            self.send(0, Some(Reason::TaskHealthCheckStatusUpdated), context);
        }
        if self.failures >= check.consecutive_failures() {
            return self.terminate(context);
        }
        let interval = Duration::from_secs_f64(check.interval_seconds());
        context.after(interval, |executor, context| executor.check(check, context));
    }

    /// Ends the tasks, which takes a while.
    fn terminate(&mut self, context: &mut Context<'_, Self>) {
        if self.state == TaskState::TaskRunning {
            self.say(TaskState::TaskKilling, context);
            context.after(millis(&mut self.rng, 0, 2_000), |executor, context| {
                executor.say(TaskState::TaskKilled, context);
            });
        }
    }

    fn exit(&mut self, how: &'static str, context: &mut Context<'_, Self>) {
        self.observer.note(Event::Exited {
            container: self.container.to_string(),
            how,
        });
        self.stop_serving();
        context.stop();
        self.fake.exit(&self.container, ExitStatus::from_raw(0));
    }
}

impl Actor for Executor {
    const KIND: &'static str = "executor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl ExecutorActor for Executor {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        self.begin(vec![task], context);
    }

    fn launch_group(&mut self, group: TaskGroupInfo, context: &mut Context<'_, Self>) {
        self.begin(group.tasks, context);
    }

    fn kill(&mut self, _: v1::TaskId, _: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        self.terminate(context);
    }

    fn acknowledged(&mut self, _: TaskStatus, context: &mut Context<'_, Self>) {
        if self.state.is_terminal() && self.driver.is_settled() {
            self.exit("ended", context);
        }
    }

    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>) {
        if !reason.is_agent_there() {
            return self.exit("left alone", context);
        }
        self.say(TaskState::TaskKilled, context);
        context.after(SHUTDOWN_TIME, |executor, context| {
            executor.exit("shut down", context);
        });
    }
}
