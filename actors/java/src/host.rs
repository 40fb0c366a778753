//! The node of this process, with the actors of all drivers.

use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};
use std::thread;

use runtime::{Node, NodeConfig, NodeError, World};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

/// The reason why there is no node.
#[derive(Debug, Error)]
pub(crate) enum HostError {
    #[error(
        "can't listen on {address}: {source}. LIBPROCESS_IP and LIBPROCESS_PORT select another address"
    )]
    Listen {
        address: SocketAddr,
        source: io::Error,
    },
    #[error(transparent)]
    Node(NodeError),
    #[error("the driver has failed; standard error has the reason")]
    Ended,
    #[error("can't start a thread: {0}")]
    Thread(#[from] io::Error),
}

/// Runs on the thread of the drivers, with the node or the reason why there is none.
type Task = Box<dyn FnOnce(Result<&Node, HostError>) + Send>;

struct Request {
    listen: Option<NodeConfig>,
    task: Task,
}

static REQUESTS: Mutex<Option<mpsc::UnboundedSender<Request>>> = Mutex::new(None);

/// Runs `task` with a node, on the node's thread, and returns its result. The first driver that listens chooses the
/// port, which others share.
pub(crate) fn with_node<T: Send + 'static>(
    listen: Option<NodeConfig>,
    task: impl FnOnce(&Node) -> T + Send + 'static,
) -> Result<T, HostError> {
    let (answer, answered) = oneshot::channel();
    let request = Request {
        listen,
        task: Box::new(move |node| drop(answer.send(node.map(task)))),
    };
    requests()?.send(request).map_err(|_| HostError::Ended)?;
    answered.blocking_recv().map_err(|_| HostError::Ended)?
}

/// Returns the queue of the thread of the drivers, which starts when it is first needed.
fn requests() -> Result<mpsc::UnboundedSender<Request>, HostError> {
    let mut requests = REQUESTS.lock().unwrap_or_else(PoisonError::into_inner);
    match &*requests {
        Some(requests) if !requests.is_closed() => Ok(requests.clone()),
        _ => Ok(requests.insert(start()?).clone()),
    }
}

/// Starts the thread of the drivers. It lasts as long as the process.
fn start() -> Result<mpsc::UnboundedSender<Request>, HostError> {
    let (requests, mut received) = mpsc::unbounded_channel();
    thread::Builder::new()
        .name("mesos-drivers".to_owned())
        .spawn(move || {
            runtime::run(async {
                let offline = Node::offline(World::Real);
                let mut listening = None;
                while let Some(Request { listen, task }) = received.recv().await {
                    // A lack of threads is a panic. It must end only the driver that needs one.
                    let task = |node: Result<&Node, HostError>| {
                        drop(catch_unwind(AssertUnwindSafe(|| task(node))));
                    };
                    let Some(config) = listen else {
                        task(Ok(&offline));
                        continue;
                    };
                    let node = match listening.take() {
                        Some(node) => Ok(node),
                        None => Node::start(config).await,
                    };
                    match node {
                        Ok(node) => task(Ok(listening.insert(node))),
                        Err(NodeError::Listen { address, source }) => {
                            task(Err(HostError::Listen { address, source }));
                        }
                        Err(error) => task(Err(HostError::Node(error))),
                    }
                }
            });
        })?;
    Ok(requests)
}
