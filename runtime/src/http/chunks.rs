//! Response bodies that are written while the client reads them.

use std::fmt;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_rt::ArbiterHandle;
use bytes::Bytes;
use futures_core::Stream;
use tokio::sync::{mpsc, oneshot};

/// Size at which a chunk is sent.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

/// Writes a large response body in chunks, no faster than the client reads them.
///
/// Bytes are written through [`io::Write`], which never blocks and never fails. After each
/// item of a long list the writer is given the chance to pause, by [`BodyWriter::pause`].
#[derive(Debug)]
pub struct BodyWriter {
    buffer: Vec<u8>,
    chunks: mpsc::Sender<Bytes>,
}

impl BodyWriter {
    /// Sends the buffered bytes if they fill a chunk, and waits until the client has taken the
    /// chunk before it.
    pub async fn pause(&mut self) {
        if self.buffer.len() >= CHUNK_BYTES {
            self.send().await;
            // If each chunk is taken at once, the other responses of this thread would wait for all of this one.
            tokio::task::yield_now().await;
        }
    }

    async fn send(&mut self) {
        let next = Vec::with_capacity(self.buffer.capacity());
        let chunk = std::mem::replace(&mut self.buffer, next);
        // If the client has gone, the whole body is dropped at the next poll.
        let _ = self.chunks.send(chunk.into()).await;
    }
}

impl io::Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The chunks of a body, made as they are asked for.
pub struct Chunks {
    /// `None` once everything is written.
    write: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    chunks: mpsc::Receiver<Bytes>,
}

impl Chunks {
    /// Runs `write` as the client reads.
    pub(crate) fn new<W>(write: impl FnOnce(BodyWriter) -> W) -> Self
    where
        W: Future<Output = BodyWriter> + Send + 'static,
    {
        let (sender, chunks) = mpsc::channel(1);
        let write = write(BodyWriter {
            buffer: Vec::new(),
            chunks: sender,
        });
        let write = async move {
            let mut writer = write.await;
            if !writer.buffer.is_empty() {
                writer.send().await;
            }
        };
        Self {
            write: Some(Box::pin(write)),
            chunks,
        }
    }

    /// Moves the writing to another thread. It stops there when the chunks are dropped.
    pub(super) fn write_on(&mut self, thread: &ArbiterHandle) {
        let Some(write) = self.write.take() else {
            return;
        };
        let (mut finish, finished) = oneshot::channel::<()>();
        thread.spawn(async move {
            tokio::select! {
                // An abandoned response must not begin.
                biased;
                () = finish.closed() => {}
                () = write => {}
            }
        });
        self.write = Some(Box::pin(async { finished.await.unwrap_or_default() }));
    }

    /// Returns the next chunk, or `None` at the end of the body.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        std::future::poll_fn(|cx| self.poll_chunk(cx)).await
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if let Some(write) = &mut self.write
            && write.as_mut().poll(cx).is_ready()
        {
            self.write = None;
        }
        self.chunks.poll_recv(cx)
    }
}

impl Stream for Chunks {
    type Item = io::Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_chunk(cx).map(|chunk| chunk.map(Ok))
    }
}

impl fmt::Debug for Chunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Chunks")
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::task::Waker;

    use super::*;

    #[test]
    fn writes_no_further_than_the_client_reads() {
        let written = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
        let counter = written.clone();
        let mut chunks = Chunks::new(|mut writer| async move {
            for number in 0..100_u8 {
                writer.write_all(&[number; CHUNK_BYTES]).unwrap();
                counter.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                writer.pause().await;
            }
            writer.write_all(b"end").unwrap();
            writer
        });
        let cx = &mut Context::from_waker(Waker::noop());
        for number in 0..100_u8 {
            let Poll::Ready(Some(chunk)) = chunks.poll_chunk(cx) else {
                panic!("no chunk");
            };
            assert_eq!(chunk, vec![number; CHUNK_BYTES]);
            let ahead = written.load(std::sync::atomic::Ordering::Relaxed) - usize::from(number);
            assert!(ahead <= 3, "{ahead} chunks ahead");
        }
        assert_eq!(chunks.poll_chunk(cx), Poll::Ready(Some("end".into())));
        assert_eq!(chunks.poll_chunk(cx), Poll::Ready(None));
    }
}
