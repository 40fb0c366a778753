//! `mesos-resolver SUBNET`: the DNS server of a group's network on one machine.
//!
//! It answers the names of the group's services, and forwards other queries to the container's name servers. It is a
//! process of its own, so that names resolve while the agent is down, and the agent parses no packet of a container.
//!
//! The agent starts it in the router's folder, with a UDP socket as standard input and a TCP listener as standard
//! output. It reads its files for each query, so it needs no other word from the agent: `names`, `tasks`, and the
//! container's two in `clients`.

mod answer;
mod upstream;

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, thread};

use extensions::networks::Subnet;
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};

use answer::{Client, Group, MAX_DATAGRAM_BYTES, Step};

/// The user and group of the process. No task has them, unlike those of `nobody`.
const UNPRIVILEGED_ID: u32 = 65533;

/// Maximum number of queries that are forwarded at a time, and of TCP connections.
const MAX_THREADS: usize = 128;
/// Time after which an idle client's connection is closed.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after a socket has failed, as when the process has too many files.
const ERROR_DELAY: Duration = Duration::from_millis(100);
const MAX_MESSAGE_BYTES: usize = u16::MAX as usize;

/// Runs the program.
pub fn main() -> ExitCode {
    let Err(error) = serve();
    let _ = writeln!(
        io::stderr(),
        "mesos-resolver is for the agent to start: {error}"
    );
    ExitCode::FAILURE
}

fn serve() -> io::Result<std::convert::Infallible> {
    let subnet = env::args().nth(1).unwrap_or_default();
    let subnet: Subnet = subnet.parse().map_err(io::Error::other)?;
    let udp = UdpSocket::from(io::stdin().as_fd().try_clone_to_owned()?);
    let tcp = TcpListener::from(io::stdout().as_fd().try_clone_to_owned()?);
    // These fail unless both are sockets.
    udp.local_addr().and(tcp.local_addr())?;
    setgroups(&[])?;
    setgid(Gid::from_raw(UNPRIVILEGED_ID))?;
    setuid(Uid::from_raw(UNPRIVILEGED_ID))?;
    thread::Builder::new().spawn(move || serve_tcp(&tcp, subnet))?;
    serve_udp(udp, subnet)
}

fn serve_udp(socket: UdpSocket, subnet: Subnet) -> ! {
    let (socket, mut buffer) = (Arc::new(socket), vec![0; MAX_MESSAGE_BYTES]);
    loop {
        let Ok((length, from)) = socket.recv_from(&mut buffer) else {
            thread::sleep(ERROR_DELAY);
            continue;
        };
        let (query, client) = (buffer.get(..length).unwrap_or_default(), client(from));
        let response =
            match answer::decide(query, &client, &Group { subnet, read }, MAX_DATAGRAM_BYTES) {
                Step::Ignore => None,
                Step::Respond(response) => Some(response),
                Step::Forward => {
                    let (socket, owned) = (Arc::clone(&socket), query.to_vec());
                    // Each thread holds the socket.
                    let has_room = Arc::strong_count(&socket) <= MAX_THREADS + 1;
                    let work = move || {
                        upstream::over_udp(&owned, &client).map(|it| socket.send_to(&it, from))
                    };
                    let has_started = has_room && thread::Builder::new().spawn(work).is_ok();
                    if has_started {
                        None
                    } else {
                        answer::failure(query)
                    }
                }
            };
        // A client repeats a query that gets no response.
        let _ = response.map(|it| socket.send_to(&it, from));
    }
}

fn serve_tcp(listener: &TcpListener, subnet: Subnet) -> ! {
    // Each thread holds a clone.
    let threads = Arc::new(());
    loop {
        let Ok((stream, from)) = listener.accept() else {
            thread::sleep(ERROR_DELAY);
            continue;
        };
        if Arc::strong_count(&threads) <= MAX_THREADS {
            let counted = Arc::clone(&threads);
            let _ = thread::Builder::new()
                .spawn(move || (converse(stream, from, subnet), drop(counted)));
        }
    }
}

/// Answers the queries on a connection until it fails or ends.
fn converse(mut stream: TcpStream, from: SocketAddr, subnet: Subnet) -> io::Result<()> {
    stream.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    stream.set_write_timeout(Some(CLIENT_TIMEOUT))?;
    loop {
        let (query, client) = (receive(&mut stream)?, client(from));
        let response =
            match answer::decide(&query, &client, &Group { subnet, read }, MAX_MESSAGE_BYTES) {
                Step::Ignore => None,
                Step::Respond(response) => Some(response),
                Step::Forward => upstream::over_tcp(&query, &client),
            };
        send(&mut stream, &response.ok_or(io::ErrorKind::InvalidData)?)?;
    }
}

fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

fn client(from: SocketAddr) -> Client {
    let file = format!("clients/{}", from.ip());
    let mut client = Client::parse(from.ip(), &read(&file));
    client.names = read(&format!("{file}.names"));
    client
}

/// Sends a message after its length, see RFC 1035, 4.2.2.
fn send(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat())
}

fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(message)
}
