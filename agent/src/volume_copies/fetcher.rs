//! A run of `mesos-fetcher --volume`.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net;
use std::path::Path;
use std::process::{Child, Command};

use extensions::transfers::{FETCHER_ARGUMENT, Order};
use futures_util::future::LocalBoxFuture;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;
use tokio::task::{JoinHandle, spawn_blocking};

use super::{ArchiveStream, Packer};

/// Maximum size of a result. It may quote a path from an archive.
const MAX_RESULT_BYTES: u64 = 8 << 20;

/// A running fetcher. Dropping it kills the fetcher.
pub(super) struct Fetcher {
    child: Option<Child>,
    /// Its standard input and output.
    data: UnixStream,
    result: UnixStream,
}

impl Fetcher {
    pub(super) fn start(launcher_dir: &Path, order: &Order) -> io::Result<Self> {
        let ((data, their_data), (result, their_result)) = (pair()?, pair()?);
        let program = launcher_dir.join("mesos-fetcher");
        let child = Command::new(&program)
            .args([FETCHER_ARGUMENT, &serde_json::to_string(order)?])
            .stdin(their_data.try_clone()?)
            .stdout(their_data)
            .stderr(their_result)
            .spawn();
        let failed =
            |error| io::Error::other(format!("cannot start '{}': {error}", program.display()));
        Ok(Self {
            child: Some(child.map_err(failed)?),
            data,
            result,
        })
    }
}

impl Packer for Fetcher {
    fn archive(&mut self) -> &mut dyn ArchiveStream {
        &mut self.data
    }

    fn report(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async {
            let (mut output, mut text) = ((&mut self.result).take(MAX_RESULT_BYTES), Vec::new());
            output.read_to_end(&mut text).await.map(|_| text)
        })
    }

    fn kill(mut self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            if let Some(child) = self.child.take() {
                let _ = reap(child).await;
            }
        })
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        drop(self.child.take().map(reap));
    }
}

/// Kills a process. It may wait for a slow disk, so another thread waits for it.
fn reap(mut child: Child) -> JoinHandle<()> {
    let _ = child.kill();
    spawn_blocking(move || drop(child.wait()))
}

/// Returns the two ends of a connection to a child.
fn pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (own, theirs) = net::UnixStream::pair()?;
    own.set_nonblocking(true)?;
    Ok((UnixStream::from_std(own)?, theirs.into()))
}
