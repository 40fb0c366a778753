//! Accepting connections, and reading the messages that they bring.

pub(crate) mod bodies;
pub(crate) mod connection;
mod https_redirect;
pub(crate) mod places;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use runtime_core::libprocess::{peek_receiver, write_response};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, error, info, warn};

use self::connection::Connection;
use self::places::{Place, Use};
#[cfg(feature = "http")]
use crate::http::App;
use crate::node::{Node, NodeConfig, NodeError};
use crate::peer::links::LINKS;
use crate::platform::Transport;
use crate::tls::PeerCertificate;
use crate::world::{Listener, Socket};

/// Time for which no connections are accepted after an error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Number of bytes in which the receiver of a connection's first message is looked for.
const PEEK_BYTES: usize = 256;
/// The environment variables that name the address of a node on all addresses, in the order of their precedence.
const IP_VARIABLES: [&str; 2] = ["LIBPROCESS_ADVERTISE_IP", "LIBPROCESS_IP"];
/// The response to plain requests if only encrypted ones are allowed.
const PLAIN_REFUSED: &str = "This port only accepts encrypted connections. Use https. Programs of Mesos need \
                             `mesos login` or MESOS_LOGIN on a cluster from `mesos init`. On any other, set \
                             LIBPROCESS_SSL_ENABLED=true, LIBPROCESS_SSL_VERIFY_SERVER_CERT=true and \
                             LIBPROCESS_SSL_CA_FILE.\n";

/// The requests that a listening socket serves.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    All,
    /// The endpoints with these paths.
    #[cfg(feature = "http")]
    Only(&'static [&'static str]),
    Messages,
}

/// A configuration for [`Node::start`]. The crate `runtime-actors` has another one than [`NodeConfig`].
pub trait Start {
    /// The result of starting.
    type Started;

    /// Starts a node.
    fn start(self) -> Self::Started;
}

impl Start for NodeConfig {
    type Started = Pin<Box<dyn Future<Output = Result<Node, NodeError>> + Send>>;

    fn start(self) -> Self::Started {
        Box::pin(start(self))
    }
}

impl Node {
    /// Starts a node that listens on a port: inside [`run`](crate::run), any runtime of tokio, or a simulated host.
    ///
    /// ```
    /// use runtime::{Node, NodeConfig, NodeError};
    ///
    /// #[tokio::main(flavor = "current_thread")]
    /// async fn main() -> Result<(), NodeError> {
    ///     let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).await?;
    ///     assert_ne!(node.address().port(), 0);
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// If the address can't be listened on, or connections can't be encrypted as the environment asks for.
    pub fn start<C: Start>(config: C) -> C::Started {
        config.start()
    }
}

async fn start(config: NodeConfig) -> Result<Node, NodeError> {
    let (listen, threads) = (config.listen, config.http_threads);
    let listen_error = |source| NodeError::Listen {
        address: listen,
        source,
    };
    let listener = config.world.listen(listen).await.map_err(listen_error)?;
    let bound = listener.local_addr().map_err(listen_error)?;
    let address = match config.advertise {
        Some(address) if address.port() == 0 => SocketAddr::new(address.ip(), bound.port()),
        Some(address) => address,
        None if config.world.has_threads() => reachable(bound),
        None => SocketAddr::new(listen.ip(), bound.port()),
    };
    let node = Node::create(config, address, None);
    if let Some(tls) = node.inner.network.tls.clone()? {
        tls.check_server()?;
    }
    #[cfg(feature = "http")]
    crate::observe::install(&node);
    serve(&node, listener, threads, Scope::All).map_err(listen_error)?;
    Ok(node)
}

/// Returns the address by which others reach a listener. For one on all addresses, it is that in the environment, or
/// else that of the default route.
pub(crate) fn reachable(bound: SocketAddr) -> SocketAddr {
    // `far` is reserved for documentation, so only the default route matches it.
    let (far, loopback): (IpAddr, IpAddr) = match bound.ip() {
        ip if !ip.is_unspecified() => return bound,
        IpAddr::V4(_) => ([192, 0, 2, 1].into(), Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(_) => (
            [0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into(),
            Ipv6Addr::LOCALHOST.into(),
        ),
    };
    if let Some(ip) = named_ip(|name| std::env::var(name).ok()) {
        return SocketAddr::new(ip, bound.port());
    }
    // Connecting a UDP socket sends nothing.
    let route = UdpSocket::bind((bound.ip(), 0))
        .and_then(|socket| socket.connect((far, 9)).and_then(|()| socket.local_addr()));
    let ip = route.map(|it| it.ip()).unwrap_or_else(|_| {
        warn!("there is no default route, so pids have the address {loopback}; NodeConfig::advertise sets another");
        loopback
    });
    SocketAddr::new(ip, bound.port())
}

/// Returns the first address in the [`IP_VARIABLES`] that doesn't stand for all addresses.
fn named_ip(variable: impl Fn(&str) -> Option<String>) -> Option<IpAddr> {
    IP_VARIABLES.into_iter().find_map(|name| {
        let text = variable(name).filter(|it| !it.is_empty())?;
        let invalid = |_: &_| warn!("ignoring {name}, since '{text}' is no IP address");
        let ip = text.parse::<IpAddr>().inspect_err(invalid).ok()?;
        (!ip.is_unspecified()).then_some(ip)
    })
}

/// Serves a node's port. Each thread accepts connections and serves them. Without threads, as in a simulation, the
/// node's own thread does.
pub(crate) fn serve(
    node: &Node,
    listener: Listener,
    threads: usize,
    scope: Scope,
) -> io::Result<()> {
    let limit = node.max_connections();
    if limit < node.limits().connections {
        info!(
            limit,
            "the limit on open files (ulimit -n) limits connections"
        );
    }
    let Listener::Real(listener) = listener else {
        (node.inner.threads).spawn_here(serve_here(node.clone(), listener, scope));
        return Ok(());
    };
    let listener = listener.into_std()?;
    for _ in 0..threads.max(1) {
        let (listener, owner) = (listener.try_clone()?, node.clone());
        let start = move || match TcpListener::from_std(listener) {
            Ok(listener) => {
                let serve = serve_here(owner.clone(), Listener::Real(listener), scope);
                owner.inner.threads.spawn_here(serve);
            }
            Err(error) => error!(%error, "can't listen on another thread"),
        };
        match threads {
            0 => node.inner.threads.run(start),
            _ => node.run_on_thread(start),
        }
    }
    Ok(())
}

/// Accepts and serves connections for as long as the thread lives.
pub(crate) async fn serve_here(node: Node, listener: Listener, scope: Scope) {
    let _close = CloseOnDrop(node.clone());
    let server = Server {
        node: node.clone(),
        scope,
        #[cfg(feature = "http")]
        app: App::new(&node, scope).await,
    };
    let is_at_home = node.inner.threads.would_run_at_home();
    let serve = async move |socket, peer, place: &mut Place| match socket {
        Socket::Real(stream) if !is_at_home => server.serve_or_move(stream, peer, place).await,
        socket => server.serve(socket, peer, Some(place)).await,
    };
    accept(node, async || listener.accept().await, serve).await;
}

/// Closes a node when its server ends.
struct CloseOnDrop(Node);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The server of one thread.
#[derive(Clone)]
struct Server {
    node: Node,
    scope: Scope,
    /// The service for requests that are no messages. `None` if it is created when one comes.
    #[cfg(feature = "http")]
    app: Option<App>,
}

impl Server {
    /// Serves a connection until it ends. Messages come first, if there are any. From the first other request on,
    /// actix-web takes over. `peer` is `None` on a domain socket.
    async fn serve(&self, socket: Socket, peer: Option<SocketAddr>, place: Option<&mut Place>) {
        let (node, network) = (&self.node, &self.node.inner.network);
        let mut socket = match network.accept(socket, peer).await {
            Ok(socket) => socket,
            Err(error) => {
                return debug!(peer = peer.map(display), %error, "a connection could not be encrypted");
            }
        };
        let lacks_encryption = network.lacks_required_encryption(&socket);
        if lacks_encryption
            && let Socket::Real(stream) = &mut socket
            && Box::pin(https_redirect::answer(stream)).await
        {
            return;
        }
        let certificate = PeerCertificate::of(&socket).map(Arc::new);
        let check = |message: &_| node.check_message(certificate.as_deref(), message);
        let mut connection = Connection::placed(node, socket, peer, place).checked(&check);
        if lacks_encryption {
            return connection.reject(426, PLAIN_REFUSED).await;
        }
        if !connection.serve().await {
            return;
        }
        #[cfg(feature = "http")]
        if let Some(app) = self.app().await {
            return (app.serve(node, connection.into_parts(), peer, certificate.clone())).await;
        }
        connection
            .reject(404, "This port only takes messages.\n")
            .await;
    }

    #[cfg(feature = "http")]
    async fn app(&self) -> Option<App> {
        match &self.app {
            Some(app) => Some(app.clone()),
            None => Box::pin(App::new(&self.node, self.scope)).await,
        }
    }

    /// Serves a connection on the node's own thread if it brings messages for an actor there, and otherwise here.
    /// Each message then wakes one thread instead of two.
    async fn serve_or_move(&self, stream: TcpStream, peer: Option<SocketAddr>, place: &mut Place) {
        let mut head = [0; PEEK_BYTES];
        let Ok(Ok(length)) = timeout(self.node.limits().keep_alive, stream.peek(&mut head)).await
        else {
            return;
        };
        let is_at_home =
            |id: &str| id == LINKS || self.node.find(id).is_some_and(|it| it.is_at_home);
        if !head
            .get(..length)
            .and_then(peek_receiver)
            .is_some_and(is_at_home)
        {
            return self.serve(Socket::Real(stream), peer, Some(place)).await;
        }
        place.note(Use::Calls);
        let Ok(stream) = stream.into_std() else {
            return;
        };
        // The channel ends each task when the other ends. This task holds the connection's place until then.
        let (mut here, there) = oneshot::channel::<()>();
        let (node, scope) = (self.node.clone(), self.scope);
        self.node.inner.threads.run_at_home(move || {
            let server = Self {
                node,
                scope,
                #[cfg(feature = "http")]
                app: None,
            };
            actix_rt::spawn(async move {
                if let Ok(stream) = TcpStream::from_std(stream) {
                    tokio::select! {
                        biased;
                        () = server.serve(Socket::Real(stream), peer, None) => {}
                        _ = there => {}
                    }
                }
            });
        });
        here.closed().await;
    }
}

/// Accepts connections from `next` for as long as the thread lives, within the node's limit. `serve` runs as a
/// task for each, and is dropped if the connection loses its place.
pub async fn accept<S: Transport>(
    node: Node,
    next: impl AsyncFn() -> io::Result<(S, Option<SocketAddr>)>,
    serve: impl AsyncFn(S, Option<SocketAddr>, &mut Place) + Clone + 'static,
) {
    let (places, setting) = (&node.inner.places, node.inner.connections_setting);
    let limit = places.limit();
    loop {
        if places.is_full() {
            // An evicted connection frees its file only when its task runs.
            tokio::task::yield_now().await;
        }
        match next().await {
            Ok((socket, peer)) => {
                let Some((mut place, evicted)) = places.take(peer.map(|it| it.ip())) else {
                    refuse(socket, setting).await;
                    continue;
                };
                let serve = serve.clone();
                node.inner.threads.spawn_here(async move {
                    tokio::select! {
                        biased;
                        _ = evicted => warn!(
                            client = peer.map(|it| it.ip().to_string()),
                            limit,
                            "connection limit reached: closing a connection of the client that has the most. \
                             Raise {setting} and the limit on open files"
                        ),
                        () = serve(socket, peer, &mut place) => {}
                    }
                });
            }
            Err(error) => {
                error!(%error, "can't accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Tells a client that there is no place for it. Waiting for its request would hold up the others.
async fn refuse(mut socket: impl Transport, setting: &str) {
    let text = format!(
        "All connections are in use. Try again, or raise {setting} and the limit on open files of \
         the server.\n"
    );
    let mut response = Vec::new();
    write_response(503, &text, true, &mut response);
    // The buffer of a new socket has room, and it is closed in any case.
    let _ = socket.write_all(&response).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_variable_with_a_real_address_names_the_node() {
        for (advertised, own, expected) in [
            ("10.0.0.1", "10.0.0.2", Some("10.0.0.1")),
            ("", "10.0.0.2", Some("10.0.0.2")),
            ("here", "0.0.0.0", None),
        ] {
            let variable = |name: &str| match name {
                "LIBPROCESS_IP" => Some(own.to_owned()),
                _ => Some(advertised.to_owned()),
            };
            assert_eq!(named_ip(variable), expected.map(|it| it.parse().unwrap()));
        }
    }
}
