//! Passes requests on to masters. The calls of frameworks go over connections that stay open: a batch makes two calls for
//! each command, and a TLS handshake costs more than a short command.

use std::collections::VecDeque;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::http_client::fetch::FetchError;
use http::header::HOST;
use http::{HeaderValue, Request};
use http_body_util::Full;
use hyper::body::{Body as _, Bytes};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use runtime::Node;
use tokio::time::timeout;

use super::dials::Dials;
use crate::relay::{RESPONSE_TIMEOUT, Upstream};

/// Maximum number of unused connections. Beyond it, the oldest is closed.
const MAX_IDLE_CONNECTIONS: usize = 64;

/// Maximum age of a connection for another call. Only a new one shows that the master is there, with a valid certificate.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(10);

/// The connections to masters that wait for a call, in the order of their last use. Each call has its own login.
#[derive(Default)]
pub(super) struct CallConnections {
    idle: Mutex<VecDeque<Connection>>,
    dials: Dials,
}

struct Connection {
    master: SocketAddr,
    sender: SendRequest<Full<Bytes>>,
    opened: Instant,
}

impl CallConnections {
    /// Sends a call to a master's path `target`, at most once.
    pub(super) async fn send(
        &self,
        node: &Node,
        master: SocketAddr,
        target: &str,
        call: Request<Bytes>,
    ) -> Result<Upstream, FetchError> {
        let mut connection = match self.take(master) {
            Some(connection) => connection,
            None => self.open(node, master).await?,
        };
        let response = connection.send(target, call).await?;
        // The response to an accepted call has no body.
        if response.is_end_stream() {
            let mut idle = self.idle();
            if idle.len() == MAX_IDLE_CONNECTIONS {
                idle.pop_front();
            }
            idle.push_back(connection);
        }
        Ok(response)
    }

    /// Sends any other request, on a connection of its own.
    pub(super) async fn send_alone(
        &self,
        node: &Node,
        master: SocketAddr,
        target: &str,
        request: Request<Bytes>,
    ) -> Result<Upstream, FetchError> {
        self.open(node, master).await?.send(target, request).await
    }

    async fn open(&self, node: &Node, master: SocketAddr) -> Result<Connection, FetchError> {
        let opened = self.dials.run(master, Connection::open(node, master)).await;
        opened.map_err(|error| {
            FetchError::Unreachable(format!("cannot connect to {master}: {error}"))
        })
    }

    fn take(&self, master: SocketAddr) -> Option<Connection> {
        let (mut idle, now) = (self.idle(), Instant::now());
        idle.retain(|it| !it.sender.is_closed() && now < it.opened + MAX_CONNECTION_AGE);
        let latest = idle.iter().rposition(|it| it.master == master)?;
        idle.remove(latest)
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    async fn open(node: &Node, master: SocketAddr) -> Result<Self, Box<dyn Error>> {
        let socket = timeout(node.limits().connect_time, node.connect(master, None)).await??;
        let (sender, driver) = http1::handshake(TokioIo::new(socket)).await?;
        tokio::task::spawn_local(driver);
        Ok(Self {
            master,
            sender,
            opened: Instant::now(),
        })
    }

    async fn send(&mut self, target: &str, call: Request<Bytes>) -> Result<Upstream, FetchError> {
        let (master, sent) = (self.master, self.try_send(target, call).await);
        sent.map_err(|error| {
            FetchError::Failed(format!("the request to {master} has failed: {error}"))
        })
    }

    async fn try_send(
        &mut self,
        target: &str,
        mut call: Request<Bytes>,
    ) -> Result<Upstream, Box<dyn Error>> {
        *call.uri_mut() = target.parse()?;
        let host = HeaderValue::try_from(self.master.to_string())?;
        call.headers_mut().insert(HOST, host);
        let exchange = async {
            self.sender.ready().await?;
            self.sender.send_request(call.map(Full::new)).await
        };
        Ok(timeout(RESPONSE_TIMEOUT, exchange).await??)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use runtime::World;

    use super::*;

    #[test]
    fn calls_share_a_connection_until_the_master_closes_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let master = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for socket in listener.incoming().take(2).flatten() {
                let lines = BufReader::new(&socket).lines().map_while(Result::ok);
                for (number, _) in lines.filter(String::is_empty).take(2).enumerate() {
                    let head =
                        format!("HTTP/1.1 202 OK\r\nContent-Length: 0\r\nCall: {number}\r\n\r\n");
                    (&socket).write_all(head.as_bytes()).unwrap();
                }
            }
        });
        runtime::run(async {
            let (node, calls) = (Node::offline(World::Real), CallConnections::default());
            for number in ["0", "1", "0"] {
                let response = calls.send(&node, master, "/", Request::default()).await;
                assert_eq!(response.unwrap().headers()["Call"], number);
                while number == "1" && !calls.idle()[0].sender.is_closed() {
                    tokio::task::yield_now().await;
                }
            }
        });
    }
}
