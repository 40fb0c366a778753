//! Health and readiness checks over the network.

use std::io;

use client::probe;
use runtime::{Node, Socket};
use scheduler_core::{ProbeRequest, ProbeResult};
use tokio::time::timeout;

use super::options::authority;

/// Number of bytes of a response that are read.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// The outcome of a probe.
pub(super) enum Outcome {
    Probed(ProbeResult),
    /// Neither the task nor its agent could be reached, for this reason.
    NotReached(String),
}

/// The progress of a probe, which outlasts its timeout.
#[derive(Default)]
struct Progress {
    is_connected: bool,
    status: Option<u16>,
}

pub(super) async fn probe(node: &Node, request: &ProbeRequest) -> Outcome {
    let address = authority(&request.host, request.port);
    let mut progress = Progress::default();
    let probe = ask(node, request, &address, &mut progress);
    let (failure, is_refused) = match timeout(request.timeout, probe).await {
        // What follows the status can't change the result.
        _ if progress.status.is_some() => return Outcome::Probed(Ok(progress.status)),
        Ok(Ok(())) => return Outcome::Probed(Ok(None)),
        Ok(Err(error)) => (format!("{address}: {error}"), is_refusal(&error)),
        Err(_) => {
            let time = request.timeout;
            // A task that hangs still takes connections, and a link that has failed meanwhile doesn't.
            let again = connect(node, &request.host, request.port);
            progress.is_connected = progress.is_connected && timeout(time, again).await.is_ok();
            (format!("{address} did not respond within {time:?}"), false)
        }
    };
    if let Some((host, port)) = request.agent.as_ref().filter(|_| !progress.is_connected) {
        // A firewall drops or refuses all connections alike, so only a difference proves something.
        let is_alike = match timeout(request.timeout, connect(node, host, *port)).await {
            Ok(Ok(_)) => false,
            Ok(Err(error)) => is_refusal(&error) == is_refused,
            Err(_) => !is_refused,
        };
        if is_alike {
            return Outcome::NotReached(format!(
                "{failure}, and its agent can't be reached either"
            ));
        }
    }
    Outcome::Probed(Err(failure))
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionRefused
}

async fn connect(node: &Node, host: &str, port: u16) -> io::Result<Socket> {
    let world = node.world();
    world.connect(world.resolve(host, port).await?).await
}

async fn ask(
    node: &Node,
    request: &ProbeRequest,
    address: &str,
    progress: &mut Progress,
) -> io::Result<()> {
    let socket = connect(node, &request.host, request.port).await?;
    progress.is_connected = true;
    let Some(path) = &request.path else {
        return Ok(());
    };
    let get = probe::Request {
        tls_host: request.tls.then_some(&request.host),
        authority: address,
        target: path,
        headers: &[("User-Agent", "mesos-scheduler"), ("Connection", "close")],
    };
    let response = probe::get(socket, get).await?;
    progress.status = Some(response.status());
    response.discard(MAX_RESPONSE_BYTES).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use runtime::{NodeConfig, World};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[test]
    fn probes_tell_the_status_or_why_there_is_none() {
        runtime::run(async {
            let config = NodeConfig::new(([127, 0, 0, 1], 0).into());
            let server = Node::start(config).await.unwrap();
            let ask = async |path: Option<&str>, tls| {
                let request = ProbeRequest {
                    host: "127.0.0.1".to_owned(),
                    port: server.address().port(),
                    path: path.map(str::to_owned),
                    tls,
                    timeout: Duration::from_secs(5),
                    agent: None,
                };
                match probe(&Node::offline(World::Real), &request).await {
                    Outcome::Probed(result) => result,
                    Outcome::NotReached(reason) => panic!("{reason}"),
                }
            };
            assert_eq!(ask(None, false).await, Ok(None));
            assert_eq!(ask(Some("/metrics/snapshot"), false).await, Ok(Some(200)));
            assert_eq!(ask(Some("/nothing"), false).await, Ok(Some(404)));
            assert!(ask(Some("/"), true).await.is_err());
        });
    }

    /// Returns a listener that accepts nothing. Once `backlog + 1` connections wait, Linux drops further ones.
    fn hung_listener(backlog: u32) -> (TcpListener, u16) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        (socket.listen(backlog).unwrap(), port)
    }

    // Seed 520110.
    #[test]
    fn a_link_that_fails_during_a_probe_proves_nothing() {
        runtime::run(async {
            let [(_cut, cut), (_hung, hung)] = [0, 8].map(hung_listener);
            let ask = async |port| {
                let request = ProbeRequest {
                    host: "127.0.0.1".to_owned(),
                    port,
                    path: Some("/".to_owned()),
                    tls: false,
                    timeout: Duration::from_millis(200),
                    agent: Some(("127.0.0.1".to_owned(), cut)),
                };
                probe(&Node::offline(World::Real), &request).await
            };
            assert!(matches!(ask(cut).await, Outcome::NotReached(_)));
            assert!(matches!(ask(hung).await, Outcome::Probed(Err(_))));
        });
    }
}
