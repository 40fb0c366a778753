//! Containers without processes. Each is an actor that outlives the process of its agent.

use std::pin::pin;

use actors::executor_driver::ExecutorEnvironment;
use containerizer::ContainerConfig;
use containerizer::fake::{ContainerEvent, FakeContainerizer};
use model::ids::ContainerId;
use runtime::Node;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::sync::watch;
use tokio::task::LocalSet;

/// An executor to start, as an actor with the ID of its container.
#[derive(Debug)]
pub struct Launch {
    /// The container, with the executor's command and variables.
    pub config: ContainerConfig,
    /// The containerizer, which must be told when the executor exits.
    pub fake: FakeContainerizer,
}

impl Launch {
    /// Returns the executor's environment, unless the container was destroyed before its process
    /// started.
    pub fn environment(&self) -> Option<ExecutorEnvironment> {
        let (config, running) = (&self.config, self.fake.running());
        let mut running = running.iter();
        running.find(|it| it.container_id == config.container_id)?;
        let variable = |name: &'static str| {
            let found = config.environment.iter().find(|(known, _)| known == name);
            found.map(|(_, value)| value.clone())
        };
        Some(ExecutorEnvironment::read(variable).unwrap_or_else(|error| panic!("{error}")))
    }
}

/// Creates the containerizer of a machine whose executors are on `node`. It calls `destroyed` before it ends one.
pub fn containerizer(
    node: Node,
    launches: UnboundedSender<Launch>,
    destroyed: impl Fn(&ContainerId) + Send + Sync + 'static,
) -> FakeContainerizer {
    FakeContainerizer::observed(move |fake, event| match event {
        ContainerEvent::Launched(config) => {
            let launch = Launch {
                config: (**config).clone(),
                fake: fake.clone(),
            };
            // The receiver lives as long as the machine.
            let _ = launches.send(launch);
        }
        ContainerEvent::Destroyed(container) => {
            destroyed(container);
            node.terminate(&node.pid(container.to_string().as_str()));
        }
        ContainerEvent::Updated(..) => {}
    })
}

/// Runs the process of an agent until it ends or is killed. Calls `start` for its launches, outside of the process.
pub async fn run_agent_process(
    agent: impl Future<Output = turmoil::Result>,
    is_running: &mut watch::Receiver<bool>,
    launches: &mut UnboundedReceiver<Launch>,
    mut start: impl FnMut(Launch),
) -> turmoil::Result {
    // Everything in it ends with the process.
    let process = LocalSet::new();
    let mut agent = pin!(process.run_until(agent));
    loop {
        tokio::select! {
            biased;
            _ = is_running.wait_for(|is_running| !is_running) => return Ok(()),
            ended = &mut agent => return ended,
            Some(launch) = launches.recv() => start(launch),
        }
    }
}
