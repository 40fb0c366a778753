//! A node's port. It passes each connection through `tls`, and gives its messages to `remote` and the rest to `http`.

pub(crate) mod connection_check;
#[cfg(feature = "http")]
mod domain_socket;
mod https_redirect;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use runtime_core::libprocess::peek_receiver;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, info};

use self::connection_check::Client;
use crate::actors::hooks::CheckSenders as _;
use crate::actors::node::Node;
#[cfg(feature = "http")]
use crate::http::App;
use crate::machine::log::error;
use crate::machine::platform::Transport as _;
use crate::machine::socket::{Listener, Socket};
use crate::remote::incoming::Connection;
use crate::remote::links::LINKS;
use crate::remote::listener::accept;
use crate::remote::places::{Place, Use};

/// Number of bytes in which the receiver of a connection's first message is looked for.
const PEEK_BYTES: usize = 256;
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
}

#[cfg(feature = "http")]
impl Scope {
    /// Creates the service for the requests that are no messages, if there are any.
    async fn app(self, node: &Node) -> Option<App> {
        match self {
            Self::All => App::new(node, None).await,
            Self::Only(paths) => App::new(node, Some(paths)).await,
        }
    }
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
        node.threads()
            .spawn_here(serve_here(node.clone(), listener, scope));
        return Ok(());
    };
    let listener = listener.into_std()?;
    for _ in 0..threads.max(1) {
        let (listener, owner) = (listener.try_clone()?, node.clone());
        let start = move || match TcpListener::from_std(listener) {
            Ok(listener) => {
                let serve = serve_here(owner.clone(), Listener::Real(listener), scope);
                owner.threads().spawn_here(serve);
            }
            Err(error) => error!(%error, "can't listen on another thread"),
        };
        match threads {
            0 => node.threads().run(start),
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
        app: scope.app(&node).await,
    };
    let is_at_home = node.threads().would_run_at_home();
    let serve = async move |socket, peer, place: &mut Place| {
        if let Some(text) = server.refusal(&socket) {
            return Box::pin(server.refuse(socket, peer, place, text)).await;
        }
        match socket {
            Socket::Real(stream) if !is_at_home => server.serve_or_move(stream, peer, place).await,
            socket => server.serve(socket, peer, Some(place)).await,
        }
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
    /// Returns why a new connection is not admitted.
    fn refusal(&self, socket: &Socket) -> Option<String> {
        let check = self.node.attached().connection_check.as_ref()?;
        match Client::of(socket) {
            Ok(client) => check.refusal(client),
            Err(error) => Some(format!("Can't tell who has connected: {error}\n")),
        }
    }

    /// Responds with 403 once the request begins. HTTP clients take an earlier response for a broken connection.
    async fn refuse(
        &self,
        mut socket: Socket,
        peer: Option<SocketAddr>,
        place: &mut Place,
        text: String,
    ) {
        let _ = timeout(self.node.limits().keep_alive, socket.read_u8()).await;
        let mut connection = Connection::new(&self.node, socket, peer, Some(place));
        connection.reject(403, &text).await;
    }

    /// Serves a connection until it ends. Messages come first, if there are any. From the first other request on,
    /// actix-web takes over. `peer` is `None` on a domain socket.
    async fn serve(&self, socket: Socket, peer: Option<SocketAddr>, place: Option<&mut Place>) {
        let (node, network) = (&self.node, &self.node.attached().network);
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
        let certificate = socket.peer_certificate().map(Arc::new);
        let check = |message: &_| network.check_message(certificate.as_deref(), message);
        let mut connection = Connection::new(node, socket, peer, place).checked(&check);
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
            None => Box::pin(self.scope.app(&self.node)).await,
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
        self.node.threads().run_at_home(move || {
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
