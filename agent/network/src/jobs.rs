//! The work on each router, in its order. Networks don't wait for each other. Pure.

use std::collections::{BTreeMap, VecDeque};

use tokio::sync::oneshot;

use crate::{Member, NetworkId};

/// Receives a result. Its receiver may have gone, as when a launch is cancelled.
pub(crate) type Reply<T = ()> = oneshot::Sender<Result<T, String>>;

/// Waits for the result of a [`Reply`].
pub(crate) async fn outcome<T>(answer: oneshot::Receiver<Result<T, String>>) -> Result<T, String> {
    let stopping = |_| "the agent is stopping".to_owned();
    answer.await.map_err(stopping)?
}

/// A change of a router. It uses the lists of the moment at which it begins, so no router returns to an older one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Job {
    /// Stores a list, and puts it into effect.
    Refresh(NetworkId),
    Link(NetworkId, Member),
    Name(Member),
    Unlink(NetworkId, Member),
}

/// The jobs of each network that has any. A queue holds at most two for each container, one for the update and one for the repair.
#[derive(Debug, Default)]
pub(crate) struct Jobs(BTreeMap<NetworkId, VecDeque<(Job, Reply)>>);

impl Job {
    pub(crate) const fn network(&self) -> &NetworkId {
        match self {
            Self::Refresh(id) | Self::Link(id, _) | Self::Unlink(id, _) => id,
            Self::Name(member) => &member.network,
        }
    }
}

impl Jobs {
    /// Adds a job. Returns it if it may begin now.
    pub(crate) fn push(&mut self, job: Job, reply: Reply) -> Option<Job> {
        let queue = self.0.entry(job.network().clone()).or_default();
        let first = queue.is_empty().then(|| job.clone());
        queue.push_back((job, reply));
        first
    }

    /// Ends the job of a network that has begun, and returns the next one.
    pub(crate) fn finish(&mut self, id: &NetworkId, result: Result<(), String>) -> Option<Job> {
        let queue = self.0.get_mut(id)?;
        let _ = queue.pop_front()?.1.send(result);
        let next = queue.front().map(|it| it.0.clone());
        if next.is_none() {
            self.0.remove(id);
        }
        next
    }
}
