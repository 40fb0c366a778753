//! Copies bytes between a client and an instance, so that each sees the end that a direct connection would have.
//!
//! | one side | the other side gets |
//! | --- | --- |
//! | ends its stream | the end of the stream, and may go on sending |
//! | resets, or its machine vanishes | all bytes that have arrived here, and then a reset |
//!
//! Closing a socket resets it, unless both streams have ended. So a proxy that is killed completes no transfer.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::libc;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::TcpKeepCount;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::SetOnce;
use tokio::time::sleep;

/// Size of the buffer for each direction.
const BUFFER_BYTES: usize = 8 << 10;

/// Ends an idle connection 45 seconds after the last packet from the other machine.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(15))
    .with_interval(Duration::from_secs(5));
const KEEPALIVE_PROBES: u32 = 6;

/// Time for one side to take the last bytes of the other, once that has failed.
const LAST_BYTES_TIMEOUT: Duration = Duration::from_secs(10);

/// Polling interval while those bytes are not acknowledged.
const LAST_BYTES_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The state of the client's or the instance's connection.
#[derive(Default)]
struct Side {
    has_ended_stream: Cell<bool>,
    /// Its first error. Linux reports that only once, to a read or to a write.
    failure: SetOnce<ErrorKind>,
}

#[derive(PartialEq, Eq)]
enum End {
    Orderly,
    Reset,
}

/// Sets the options of a socket that is relayed. Accepted connections inherit those of their listener.
pub(super) fn prepare(socket: &SockRef<'_>) -> io::Result<()> {
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(&KEEPALIVE)?;
    setsockopt(&**socket, TcpKeepCount, &KEEPALIVE_PROBES)?;
    socket.set_linger(Some(Duration::ZERO))
}

/// Relays two connections that were [`prepare`]d, until both have ended or one has failed.
pub(super) async fn relay(mut client: TcpStream, mut instance: TcpStream) {
    let (near, far) = (Side::default(), Side::default());
    let ((from_client, to_client), (from_instance, to_instance)) =
        (client.split(), instance.split());
    let deadline = async {
        tokio::select! {
            _ = near.failure.wait() => {}
            _ = far.failure.wait() => {}
        }
        sleep(LAST_BYTES_TIMEOUT).await;
    };
    let end = tokio::select! {
        end = pass_on((from_client, &near), (to_instance, &far)) => end,
        end = pass_on((from_instance, &far), (to_client, &near)) => end,
        () = deadline => End::Reset,
    };
    if end == End::Orderly {
        for stream in [&client, &instance] {
            let _ = SockRef::from(stream).set_linger(None);
        }
    }
}

/// Copies one direction. Returns once both directions have ended, or the sender has failed.
async fn pass_on(
    (mut reader, sender): (ReadHalf<'_>, &Side),
    (mut writer, receiver): (WriteHalf<'_>, &Side),
) -> End {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    while sender.check(reader.read_buf(&mut buffer).await) > Some(0) {
        // Bytes for a receiver that has failed are dropped. The sender may read its answer only after sending all.
        if !receiver.failure.initialized() {
            receiver.check(writer.write_all(&buffer).await);
        }
        buffer.clear();
    }
    // A reset after the end of the stream is reported as a broken pipe.
    if matches!(sender.failure.get(), None | Some(ErrorKind::BrokenPipe)) {
        let _ = writer.shutdown().await;
        sender.has_ended_stream.set(true);
        if receiver.has_ended_stream.get() {
            return End::Orderly;
        }
        tokio::select! {
            _ = sender.failure.wait() => {}
            _ = reader.ready(Interest::ERROR) => {
                let _ = sender.failure.set(ErrorKind::BrokenPipe);
            }
        }
    }
    // A reset discards the bytes that are still queued.
    while writer.peer_addr().is_ok() && has_queued_bytes(writer.as_ref()) {
        sleep(LAST_BYTES_POLL_INTERVAL).await;
    }
    End::Reset
}

impl Side {
    /// Records the error of a read or write.
    fn check<T>(&self, result: io::Result<T>) -> Option<T> {
        result.map_err(|it| self.failure.set(it.kind())).ok()
    }
}

/// Returns whether the peer has not acknowledged all that was written.
#[allow(unsafe_code)]
fn has_queued_bytes(stream: &TcpStream) -> bool {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and this request writes one `int`.
    let status = unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    status == 0 && bytes > 0
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{self, Shutdown};
    use std::thread::{self, JoinHandle};

    use super::*;

    /// Returns both ends of a connection on loopback. The second one is prepared.
    fn pair() -> (net::TcpStream, net::TcpStream) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        prepare(&SockRef::from(&listener)).unwrap();
        let outer = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        outer.set_nodelay(true).unwrap();
        (outer, listener.accept().unwrap().0)
    }

    /// Returns the two ends of a relayed connection, and the relay's thread.
    fn relayed() -> (net::TcpStream, net::TcpStream, JoinHandle<()>) {
        let ((client, near), (instance, far)) = (pair(), pair());
        let adopt = |stream: net::TcpStream| {
            stream.set_nonblocking(true).unwrap();
            TcpStream::from_std(stream).unwrap()
        };
        let run = move || runtime::run(async move { relay(adopt(near), adopt(far)).await });
        (client, instance, thread::spawn(run))
    }

    fn reset(stream: net::TcpStream) {
        let socket = SockRef::from(&stream);
        socket.set_linger(Some(Duration::ZERO)).unwrap();
    }

    fn read_all(stream: &mut net::TcpStream) -> (Vec<u8>, Option<ErrorKind>) {
        let mut bytes = Vec::new();
        let error = stream.read_to_end(&mut bytes).err();
        (bytes, error.map(|it| it.kind()))
    }

    #[test]
    fn a_large_answer_follows_the_end_of_the_request() {
        let (mut client, mut instance, relay) = relayed();
        client.write_all(b"request").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(read_all(&mut instance), (b"request".into(), None));
        thread::spawn(move || instance.write_all(&vec![7; 20 << 20]).unwrap());
        let (answer, error) = read_all(&mut client);
        assert_eq!((answer.len(), error), (20 << 20, None));
        relay.join().unwrap();
    }

    #[test]
    fn a_reset_follows_the_last_bytes_in_both_directions() {
        for is_upload in [false, true] {
            let (client, instance, relay) = relayed();
            let (mut sender, mut receiver) = match is_upload {
                true => (client, instance),
                false => (instance, client),
            };
            sender.write_all(b"half").unwrap();
            reset(sender);
            let expected = (b"half".into(), Some(ErrorKind::ConnectionReset));
            assert_eq!(read_all(&mut receiver), expected);
            relay.join().unwrap();
        }
    }

    #[test]
    fn an_early_answer_reaches_a_client_that_still_sends() {
        for _ in 0..50 {
            let (mut client, mut instance, relay) = relayed();
            thread::spawn(move || {
                instance.read_exact(&mut [0; 100]).unwrap();
                instance.write_all(b"too large").unwrap();
            });
            while client.write_all(&[0; 1 << 16]).is_ok() {}
            assert_eq!(read_all(&mut client).0, b"too large");
            relay.join().unwrap();
        }
    }

    #[test]
    fn a_reset_after_the_end_of_a_stream_frees_a_silent_connection() {
        let (client, mut instance, relay) = relayed();
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(read_all(&mut instance), (Vec::new(), None));
        reset(client);
        relay.join().unwrap();
        assert!(instance.write_all(b"answer").is_err());
    }

    #[test]
    fn an_accepted_connection_is_probed_and_is_reset_if_it_is_not_relayed() {
        let (mut client, accepted) = pair();
        assert!(SockRef::from(&accepted).keepalive().unwrap());
        let probes = nix::sys::socket::getsockopt(&accepted, TcpKeepCount);
        assert_eq!(probes, Ok(KEEPALIVE_PROBES));
        drop(accepted);
        assert_eq!(read_all(&mut client).1, Some(ErrorKind::ConnectionReset));
    }
}
