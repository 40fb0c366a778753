//! Forwards a query to a container's name servers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, poll};

use crate::answer::{Client, failure, is_usable};
use crate::{MAX_MESSAGE_BYTES, receive, send};

/// Time for the servers to answer. The C library waits as long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after which the next server is asked, too. Each of three is asked before [`ANSWER_TIMEOUT`].
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(2);

const DNS_PORT: u16 = 53;

/// Returns the first usable response of any server, or else a failure.
pub(crate) fn over_udp(query: &[u8], client: &Client) -> Option<Vec<u8>> {
    let (deadline, mut asked) = (Instant::now() + ANSWER_TIMEOUT, Vec::new());
    for server in &client.servers {
        asked.extend(ask(*server, query));
        let next_turn = deadline.min(Instant::now() + NEXT_SERVER_DELAY);
        if let Some(response) = wait(&mut asked, query, next_turn) {
            return Some(response);
        }
    }
    wait(&mut asked, query, deadline).or_else(|| failure(query))
}

fn ask(server: IpAddr, query: &[u8]) -> io::Result<UdpSocket> {
    let own: IpAddr = if server.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((own, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect((server, DNS_PORT))?;
    socket.send(query)?;
    Ok(socket)
}

/// Waits for a usable response until a time. Drops the sockets of the servers that have failed.
fn wait(asked: &mut Vec<UdpSocket>, query: &[u8], until: Instant) -> Option<Vec<u8>> {
    let mut buffer = vec![0; MAX_MESSAGE_BYTES];
    while !asked.is_empty() {
        let left = until.checked_duration_since(Instant::now())?;
        let mut sockets: Vec<_> = asked
            .iter()
            .map(|it| PollFd::new(it, PollFlags::IN))
            .collect();
        if poll(&mut sockets, Some(&left.try_into().ok()?)) == Ok(0) {
            return None;
        }
        for socket in std::mem::take(asked) {
            match socket.recv(&mut buffer).map(|length| buffer.get(..length)) {
                Ok(Some(response)) if is_usable(query, response) => return Some(response.to_vec()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => asked.push(socket),
                _ => {}
            }
        }
    }
    None
}

/// Returns the response of the first server that has one, or else a failure.
pub(crate) fn over_tcp(query: &[u8], client: &Client) -> Option<Vec<u8>> {
    let exchange = |server: &IpAddr| {
        let mut stream =
            TcpStream::connect_timeout(&SocketAddr::new(*server, DNS_PORT), NEXT_SERVER_DELAY)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        stream.set_write_timeout(Some(ANSWER_TIMEOUT))?;
        send(&mut stream, query)?;
        receive(&mut stream)
    };
    let mut responses = client.servers.iter().flat_map(exchange);
    responses
        .find(|it| is_usable(query, it))
        .or_else(|| failure(query))
}
