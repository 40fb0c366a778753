//! Limits the attempts to connect to one master.
//!
//! A command asks all masters before each request, and waits only for the leader. Its attempts on a dead machine would
//! otherwise last for the whole timeout, and use up the requests of its login.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Maximum number of attempts on one master at the same time.
const MAX_DIALS: usize = 16;

/// Maximum time for which a further one waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Dials(Mutex<BTreeMap<SocketAddr, Arc<Semaphore>>>);

impl Dials {
    /// Runs an attempt, unless earlier ones hang.
    pub(super) async fn run<T>(
        &self,
        master: SocketAddr,
        attempt: impl Future<Output = Result<T, Box<dyn Error>>>,
    ) -> Result<T, Box<dyn Error>> {
        let turns = self.turns(master);
        let turn = timeout(TURN_TIMEOUT, turns.acquire()).await;
        let _turn = turn.map_err(|_| "it does not answer earlier attempts")??;
        attempt.await
    }

    fn turns(&self, master: SocketAddr) -> Arc<Semaphore> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Arc::new(Semaphore::new(MAX_DIALS));
        Arc::clone(all.entry(master).or_insert_with(new))
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::future::join_all;

    use super::*;

    #[test]
    fn attempts_on_a_dead_master_are_few_and_hold_up_no_other() {
        let [dead, alive] = [1, 2].map(|it| SocketAddr::from(([10, 0, 0, it], 5050)));
        let dials = Dials::default();
        let hanging = join_all((0..MAX_DIALS).map(|_| dials.run::<()>(dead, pending())));
        let further = join_all([dead, alive].map(|it| dials.run(it, ready(Ok(())))));
        let results = runtime::run(async {
            tokio::select! {
                biased;
                _ = hanging => unreachable!(),
                results = further => results,
            }
        });
        assert!(results[0].is_err() && results[1].is_ok());
    }
}
