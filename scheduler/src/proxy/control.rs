//! The control port: takes the lists from the scheduler, and answers `GET /health` and `GET /metrics`.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use model::release::RELEASE;
use scheduler_core::proxy::Report;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::ports::Ports;
use super::wire::{
    self, AUDIENCE_SEPARATOR, Audience, GREETING, Introduction, Lists, MAX_GREETING_BYTES,
    MAX_LINE_BYTES, Signer, read_line,
};
use super::{ACCEPT_RETRY, log};

/// Maximum number of connections that have not proven to come from the scheduler.
const MAX_STRANGERS: usize = 128;

/// Time for a request, or for that proof.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);

/// Time without a line after which the scheduler's connection is closed.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The ports of a proxy, as its control port sees them.
pub trait Table {
    /// Returns the addresses behind each port.
    fn lists(&self) -> Lists;
    /// Replaces them.
    fn replace(&self, lists: Lists);
    /// Sets the clients that the ports answer.
    fn restrict(&self, audience: Audience);
    /// Returns the state of the ports.
    fn report(&self) -> Report;
    /// Returns the text for Prometheus.
    fn metrics(&self) -> String;
}

/// The conversations on a control port. The simulator has them on its own sockets.
pub struct Control<T> {
    key: Box<[u8]>,
    ports: Rc<T>,
    /// The number of the scheduler's latest connection. An earlier one may be that of a former leader.
    latest: Cell<u64>,
}

impl Table for Ports {
    fn lists(&self) -> Lists {
        self.lists()
    }

    fn replace(&self, lists: Lists) {
        self.replace(lists);
        self.counters().lists.increment();
    }

    fn restrict(&self, audience: Audience) {
        self.restrict(audience);
    }

    fn report(&self) -> Report {
        self.report()
    }

    fn metrics(&self) -> String {
        self.metrics()
    }
}

/// Serves the control port. Dropping the future ends all its connections.
pub(super) async fn serve(listener: TcpListener, key: Box<[u8]>, ports: Rc<Ports>) {
    let control = Rc::new(Control::new(key, ports));
    let (strangers, mut connections) = (Arc::new(Semaphore::new(MAX_STRANGERS)), JoinSet::new());
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&strangers).try_acquire_owned() else {
            control.ports.counters().control_refused.increment();
            continue;
        };
        let (control, mut connection) = (Rc::clone(&control), BufReader::new(stream));
        connections.spawn_local(async move {
            let greeting = timeout(GREETING_TIMEOUT, control.greet(&mut connection)).await;
            drop(permit);
            match greeting {
                Ok(Ok(None)) => {}
                Ok(Ok(Some(signer))) => {
                    log("a scheduler has connected");
                    if let Err(error) = control.follow(&mut connection, signer).await {
                        log(&format!("keeping the lists without the scheduler: {error}"));
                    }
                }
                _ => control.ports.counters().control_refused.increment(),
            }
        });
    }
}

impl<T: Table> Control<T> {
    /// Creates the control of a proxy that has this key.
    pub fn new(key: Box<[u8]>, ports: Rc<T>) -> Self {
        let latest = Cell::new(0);
        Self { key, ports, latest }
    }

    /// Answers an HTTP request, or lets the scheduler prove that it has the key.
    ///
    /// # Errors
    ///
    /// If the connection fails, or the proof is wrong.
    pub async fn greet(
        &self,
        connection: &mut BufReader<impl AsyncRead + AsyncWrite + Unpin>,
    ) -> io::Result<Option<Signer>> {
        let first = read_line(connection, MAX_GREETING_BYTES).await?;
        if first != GREETING {
            return self.respond(&first, connection).await.map(|()| None);
        }
        let challenge = wire::challenge()?;
        let line = format!("{challenge}\n");
        connection.write_all(line.as_bytes()).await?;
        let mut signer = Signer::new(&self.key, challenge);
        let proof = read_line(connection, MAX_GREETING_BYTES).await?;
        signer.verify(&proof).ok_or_else(wrong_signature)?;
        Ok(Some(signer))
    }

    /// Takes the lists of a scheduler until another one connects.
    ///
    /// # Errors
    ///
    /// If the connection fails or falls silent.
    pub async fn follow(
        &self,
        connection: &mut BufReader<impl AsyncRead + AsyncWrite + Unpin>,
        mut signer: Signer,
    ) -> io::Result<()> {
        let number = self.latest.get() + 1;
        self.latest.set(number);
        let introduction = Introduction {
            lists: self.ports.lists(),
            release: RELEASE.to_owned(),
            has_all_ports: true,
            has_direct_ports: true,
            has_audience: true,
        };
        let mut answer = serde_json::to_string(&introduction)? + "\n";
        loop {
            let exchange = async {
                connection.write_all(answer.as_bytes()).await?;
                read_line(connection, MAX_LINE_BYTES).await
            };
            let line = timeout(SILENCE_TIMEOUT, exchange).await??;
            if self.latest.get() != number {
                return Ok(());
            }
            let body = signer.verify(&line).ok_or_else(wrong_signature)?;
            let (lists, audience) = body.split_once(AUDIENCE_SEPARATOR).unwrap_or((body, ""));
            // Nothing is awaited in between, so a new port accepts nobody before it has its audience.
            if !lists.is_empty() {
                self.ports.replace(serde_json::from_str(lists)?);
            }
            if !audience.is_empty() {
                self.ports.restrict(serde_json::from_str(audience)?);
            }
            answer = serde_json::to_string(&self.ports.report())? + "\n";
        }
    }

    async fn respond(
        &self,
        request: &str,
        connection: &mut BufReader<impl AsyncRead + AsyncWrite + Unpin>,
    ) -> io::Result<()> {
        while !(read_line(connection, MAX_GREETING_BYTES).await?.trim()).is_empty() {}
        let (status, body) = match request.split([' ', '?']).nth(1) {
            Some("/health") => ("200 OK", String::new()),
            Some("/metrics") => ("200 OK", self.ports.metrics()),
            _ => ("404 Not Found", String::new()),
        };
        let response = format!(
            "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        );
        connection.write_all(response.as_bytes()).await
    }
}

fn wrong_signature() -> io::Error {
    io::Error::other("a signature is wrong")
}
