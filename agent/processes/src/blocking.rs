//! Runs futures that may both block and wait.
//!
//! Work on containers mixes system calls that block, such as creating a cgroup, with waits that can take minutes,
//! such as a download. Here a future is polled on one of tokio's threads for blocking work, and holds none while it
//! waits. So it can be written as ordinary async code, and changes threads only when it waits.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::{Notify, Semaphore};
use tokio::task::spawn_blocking;

/// A future that can move between threads.
pub type Answer<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Starts a future, which goes on if the result is dropped. The result is `None` if the runtime shuts down.
pub fn spawn<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> Answer<Option<T>> {
    start(None, Box::pin(future))
}

/// Like [`spawn`], but the future begins when one of `permits` is free, and holds it until it first waits.
pub fn spawn_limited<T: Send + 'static>(
    permits: &Arc<Semaphore>,
    future: impl Future<Output = T> + Send + 'static,
) -> Answer<Option<T>> {
    start(Some(Arc::clone(permits)), Box::pin(future))
}

fn start<T: Send + 'static>(
    permits: Option<Arc<Semaphore>>,
    mut future: Answer<T>,
) -> Answer<Option<T>> {
    let task = tokio::spawn(async move {
        let mut permit = match permits {
            Some(permits) => permits.acquire_owned().await.ok(),
            None => None,
        };
        let wakeups = Arc::new(Wakeups(Notify::new()));
        loop {
            let (waker, permit) = (Waker::from(Arc::clone(&wakeups)), permit.take());
            let polling = spawn_blocking(move || {
                let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
                drop(permit);
                (polled, future)
            });
            future = match polling.await.ok()? {
                (Poll::Ready(output), _) => return Some(output),
                (Poll::Pending, future) => future,
            };
            wakeups.0.notified().await;
        }
    });
    Box::pin(async { task.await.ok().flatten() })
}

/// The waker of a future. It remembers a wakeup that comes while the future is being polled.
struct Wakeups(Notify);

impl Wake for Wakeups {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_future_can_block_and_holds_no_permit_while_it_waits() {
        let permits = Arc::new(Semaphore::new(1));
        let (wake, woken) = tokio::sync::oneshot::channel();
        let (unblock, unblocked) = std::sync::mpsc::channel();
        let first = spawn_limited(&permits, async move {
            woken.await.unwrap();
            unblocked.recv().unwrap()
        });
        let second = spawn_limited(&permits, async move { wake.send(()).is_ok() });
        assert_eq!(second.await, Some(true));
        unblock.send(7).unwrap();
        assert_eq!(first.await, Some(7));
    }
}
