//! Sockets of either world, plain or encrypted.

#[cfg(feature = "tls")]
mod certificate;
#[cfg(feature = "tls")]
pub(crate) mod errors;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

#[cfg(feature = "tls")]
use tokio::io::AsyncBufRead as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
#[cfg(feature = "tls")]
use tokio_rustls::TlsStream;

#[cfg(feature = "tls")]
use super::platform::PeerCertificate;
use super::platform::{Machine, Transport};

/// A listening socket of either world.
pub(crate) enum Listener {
    Real(TcpListener),
    #[cfg_attr(not(feature = "http"), expect(dead_code))]
    Domain(UnixListener),
    #[cfg(feature = "simulator")]
    Simulated(turmoil::net::TcpListener),
}

impl Listener {
    /// Accepts a connection. Clients of a domain socket have no address.
    pub(crate) async fn accept(&self) -> io::Result<(Socket, Option<SocketAddr>)> {
        match self {
            Self::Real(listener) => {
                let (stream, peer) = Machine::accept(listener).await?;
                Ok((Socket::Real(stream), Some(peer)))
            }
            Self::Domain(listener) => Ok((Socket::Domain(listener.accept().await?.0), None)),
            #[cfg(feature = "simulator")]
            Self::Simulated(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Socket::Simulated(stream), Some(peer)))
            }
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            Self::Domain(_) => Err(io::ErrorKind::Unsupported.into()),
            #[cfg(feature = "simulator")]
            Self::Simulated(listener) => listener.local_addr(),
        }
    }
}

/// A connected socket of either world.
#[derive(Debug)]
pub enum Socket {
    /// A socket of this machine.
    Real(TcpStream),
    /// An encrypted connection of this machine.
    #[cfg(feature = "tls")]
    Encrypted(Box<TlsStream<TcpStream>>),
    /// A Unix domain socket of this machine.
    Domain(UnixStream),
    /// A socket of the simulation.
    #[cfg(feature = "simulator")]
    Simulated(turmoil::net::TcpStream),
}

macro_rules! delegate {
    ($self:ident, $method:ident ( $($argument:expr),* )) => {
        match $self.get_mut() {
            Self::Real(stream) => Pin::new(stream).$method($($argument),*),
            Self::Domain(stream) => Pin::new(stream).$method($($argument),*),
            #[cfg(feature = "tls")]
            Self::Encrypted(stream) => Pin::new(stream).$method($($argument),*),
            #[cfg(feature = "simulator")]
            Self::Simulated(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl Transport for Socket {
    fn local_address(&self) -> Option<SocketAddr> {
        match self {
            Self::Real(stream) => stream.local_addr().ok(),
            #[cfg(feature = "tls")]
            Self::Encrypted(stream) => stream.get_ref().0.local_addr().ok(),
            Self::Domain(_) => None,
            #[cfg(feature = "simulator")]
            Self::Simulated(stream) => stream.local_addr().ok(),
        }
    }

    #[cfg(feature = "tls")]
    fn peer_certificate(&self) -> Option<PeerCertificate> {
        PeerCertificate::of(self)
    }

    /// Simulated sockets can't tell: reading them waits.
    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Real(stream) => stream.poll_read_ready(cx),
            Self::Domain(stream) => stream.poll_read_ready(cx),
            // Decrypts what has arrived, and keeps it.
            #[cfg(feature = "tls")]
            Self::Encrypted(stream) => match &mut **stream {
                TlsStream::Client(stream) => Pin::new(stream).poll_fill_buf(cx).map_ok(|_| ()),
                TlsStream::Server(stream) => Pin::new(stream).poll_fill_buf(cx).map_ok(|_| ()),
            },
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = delegate!(self, poll_read(cx, buffer));
        #[cfg(feature = "tls")]
        let read = read.map_err(errors::explain);
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        delegate!(self, poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_shutdown(cx))
    }
}
