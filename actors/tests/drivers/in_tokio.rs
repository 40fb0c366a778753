//! Tests that frameworks and executors run inside a program's own tokio, with one thread or many.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use actors::executor_driver::{self, ExecutorActor, ExecutorDriver, ShutdownReason};
use actors::framework::{self, Driver, Runner, Scheduler, Timer};
use actors::scheduler_driver::{SchedulerActor, SchedulerDriver};
use messages::v1::{FrameworkInfo, KillPolicy, Offer, TaskId, TaskInfo, TaskStatus};
use runtime::{Actor, Context, Declaration, Handle, NodeConfig};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

const DELAY: Duration = Duration::from_millis(1);

fn runtimes() -> [Runtime; 2] {
    [Builder::new_current_thread(), Builder::new_multi_thread()]
        .map(|mut builder| builder.enable_all().build().unwrap())
}

/// Returns a daemon that never responds, and its address.
fn silent_daemon() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

fn any_port() -> NodeConfig {
    NodeConfig::new(([127, 0, 0, 1], 0).into())
}

/// Finishes when its timer fires.
#[derive(Default)]
struct Brief {
    has_fired: bool,
}

impl Scheduler for Brief {
    fn started(&mut self, driver: &mut Driver<'_>) {
        driver.after(DELAY);
    }

    fn timer(&mut self, _: Timer, driver: &mut Driver<'_>) {
        self.has_fired = true;
        driver.finish();
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
}

#[test]
fn a_scheduler_runs_blocking_and_as_a_task() {
    let (_master, address) = silent_daemon();
    for runtime in runtimes() {
        let (address, info) = (address.clone(), FrameworkInfo::default);
        let task = runtime.spawn(async move {
            let blocking = framework::run(&address, info(), Brief::default());
            [
                blocking,
                framework::run_async(&address, info(), Brief::default()).await,
            ]
        });
        for outcome in runtime.block_on(task).unwrap() {
            assert!(outcome.unwrap().has_fired);
        }
    }
}

/// Tells that it has started. Stops at once if nobody listens.
struct Served(SchedulerDriver, Option<oneshot::Sender<Handle<Self>>>);

impl Actor for Served {
    const KIND: &'static str = "served";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.0.start(context);
        match self.1.take() {
            Some(started) => started.send(context.handle()).unwrap(),
            None => context.stop(),
        }
    }
}

impl SchedulerActor for Served {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.0
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Context<'_, Self>) {}

    fn update(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {}
}

#[test]
fn a_served_actor_takes_its_nodes_settings_and_ends_with_its_future() {
    let (_master, address) = silent_daemon();
    let runner = || Runner::new(&address, FrameworkInfo::default()).without_logging();
    let advertised: SocketAddr = "127.0.0.1:7".parse().unwrap();
    for runtime in runtimes() {
        runtime.block_on(async {
            runner()
                .serve_with(any_port(), |driver| Served(driver, None))
                .unwrap();

            let (started, actor) = oneshot::channel();
            let config = NodeConfig {
                advertise: Some(advertised),
                ..any_port()
            };
            let task = tokio::spawn(runner().serve_async(config, |it| Served(it, Some(started))));
            let actor = actor.await.unwrap();
            assert_eq!(actor.pid().address, advertised);
            task.abort();
            actor.ended().await;
        });
    }
}

/// Prints its node's port when its timer fires, and stops.
struct BriefExecutor(ExecutorDriver);

#[allow(clippy::print_stdout, reason = "the parent process reads it")]
impl Actor for BriefExecutor {
    const KIND: &'static str = "executor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.0.start(context);
        context.after(DELAY, |_, context| {
            println!("its port is {}", context.node().address().port());
            context.terminate(context.me());
        });
    }
}

impl ExecutorActor for BriefExecutor {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.0
    }

    fn launch(&mut self, _: TaskInfo, _: &mut Context<'_, Self>) {}

    fn kill(&mut self, _: TaskId, _: Option<KillPolicy>, _: &mut Context<'_, Self>) {}

    fn shutdown(&mut self, _: ShutdownReason, _: &mut Context<'_, Self>) {}
}

/// An executor reads its process's variables, so the test starts itself again with them.
#[test]
fn an_executor_runs_blocking_and_as_a_task() {
    if std::env::var_os("MESOS_EXECUTOR_ID").is_some() {
        for runtime in runtimes() {
            let task = runtime.spawn(async {
                executor_driver::run(BriefExecutor).unwrap();
                executor_driver::run_async(BriefExecutor).await.unwrap();
            });
            runtime.block_on(task).unwrap();
        }
        return;
    }
    let (_agent, address) = silent_daemon();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--no-capture", "in_tokio::an_executor_runs"])
        .envs(["MESOS_FRAMEWORK_ID", "MESOS_EXECUTOR_ID", "MESOS_SLAVE_ID"].map(|it| (it, "1")))
        .env("MESOS_SLAVE_PID", format!("slave(1)@{address}"))
        .env("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", "5secs")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(printed.matches("its port is 0\n").count(), 4, "{printed}");
}
