//! The requests of a node that await their responses.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use runtime_core::libprocess::RequestNumber;
use runtime_core::{ActorId, Pid};

use crate::actors::event::Answer;
use crate::actors::links::ExitReason;
use crate::actors::request::AskError;
use crate::machine::sync::lock;

/// Passes the end of a request to its asker. It may be called under any lock, so it runs none of the asker's code.
pub(super) type Tell = Box<dyn FnOnce(Answer) + Send>;

/// A request that awaits its response. It is linked to its receiver, and ends with that link.
pub(crate) struct OpenRequest {
    pub(super) asker: ActorId,
    pub(super) receiver: Pid,
    /// `None` once the request has ended.
    tell: Mutex<Option<Tell>>,
}

impl OpenRequest {
    /// Ends the request without a response, unless it has ended.
    pub(super) fn fail(&self, error: AskError) {
        if let Some(tell) = self.end() {
            tell(Err(error));
        }
    }

    pub(super) fn fail_by_exit(&self, reason: ExitReason) {
        self.fail(AskError::Exited(self.receiver.clone(), reason));
    }

    pub(super) fn end(&self) -> Option<Tell> {
        lock(&self.tell).take()
    }
}

/// The open requests of a node. Only their timeouts limit their number.
#[derive(Default)]
pub(super) struct OpenRequests(Mutex<HashMap<RequestNumber, Arc<OpenRequest>>>);

impl OpenRequests {
    pub(super) fn open(
        self: &Arc<Self>,
        number: RequestNumber,
        asker: &Pid,
        receiver: &Pid,
        tell: Tell,
    ) -> RequestGuard {
        let request = Arc::new(OpenRequest {
            asker: asker.id.clone(),
            receiver: receiver.clone(),
            tell: Mutex::new(Some(tell)),
        });
        lock(&self.0).insert(number, Arc::clone(&request));
        RequestGuard {
            all: Arc::clone(self),
            number,
            request,
        }
    }

    /// Ends a request. Returns the means to tell its asker, unless it has ended before.
    pub(super) fn end(&self, number: RequestNumber) -> Option<Tell> {
        lock(&self.0).get(&number)?.end()
    }

    /// Fails all requests, since their node has closed.
    pub(super) fn fail_all(&self) {
        let mut all: Vec<_> = lock(&self.0).drain().collect();
        // A simulation must repeat the order.
        all.sort_by_key(|(number, _)| *number);
        for (_, request) in all {
            request.fail_by_exit(ExitReason::ConnectionLost);
        }
    }
}

/// Keeps a request open until it is dropped.
pub(super) struct RequestGuard {
    all: Arc<OpenRequests>,
    pub(super) number: RequestNumber,
    pub(super) request: Arc<OpenRequest>,
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        lock(&self.all.0).remove(&self.number);
    }
}
