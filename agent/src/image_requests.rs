//! The actor that finds and pulls images for a scheduler, and removes the lasting files that it has released. In a closed
//! cluster, only a server's certificate may ask for that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use containerizer::Containerizer;
use extensions::images::{ACTOR, Outcome, Release, Released, Resolve, Resolved};
use runtime::metrics::Gauge;
use runtime::{Actor, Context, Declaration, Node, Pid, Placement, SpawnError};
use tokio::sync::watch;

/// Maximum number of requests that are under way, or whose results are remembered. Further ones wait for a repetition.
const MAX_REQUESTS: usize = 1000;

/// Time for which a result is remembered, in case its answer is lost.
const RESULT_TIME: Duration = Duration::from_secs(10);

struct ImageRequests {
    containerizer: Arc<dyn Containerizer>,
    /// The state of each request, by its number.
    requests: BTreeMap<u64, watch::Receiver<Outcome>>,
    requests_shown: Gauge,
}

pub(crate) fn start(containerizer: &Arc<dyn Containerizer>, node: &Node) -> Result<(), SpawnError> {
    let actor = ImageRequests {
        containerizer: Arc::clone(containerizer),
        requests: BTreeMap::new(),
        requests_shown: node.metrics().gauge("slave/image_requests"),
    };
    node.spawn(ACTOR, actor, Placement::Here).map(drop)
}

impl ImageRequests {
    fn resolve(&mut self, from: &Pid, request: Resolve, context: &mut Context<'_, Self>) {
        let id = request.id;
        let outcome = match self.requests.get(&id) {
            Some(state) => state.borrow().clone(),
            None if self.requests.len() >= MAX_REQUESTS => {
                Outcome::Pending(format!("{MAX_REQUESTS} other requests come first"))
            }
            None => return self.begin(from.clone(), request, context),
        };
        context.send(from, Resolved { id, outcome });
    }

    fn begin(&mut self, from: Pid, request: Resolve, context: &mut Context<'_, Self>) {
        let (id, (sender, state)) = (request.id, watch::channel(Outcome::Pending(String::new())));
        self.requests.insert(id, state);
        let progress = sender.clone();
        let report = move |text| drop(progress.send_replace(Outcome::Pending(text)));
        let resolving = self.containerizer.resolve_image(request, Box::new(report));
        context.run(resolving, move |_, outcome, context| {
            sender.send_replace(outcome.clone());
            context.send(&from, Resolved { id, outcome });
            context.after(RESULT_TIME, move |actor, _| {
                drop(actor.requests.remove(&id))
            });
        });
    }

    fn release(&mut self, from: &Pid, Release(ids): Release, context: &mut Context<'_, Self>) {
        let (from, releasing) = (from.clone(), self.containerizer.release_files(ids.clone()));
        context.run(releasing, move |_, is_done, context| {
            if is_done {
                context.send(&from, Released(ids));
            }
        });
    }
}

impl Actor for ImageRequests {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on(
                "A scheduler's request to find or pull an image.",
                Self::resolve,
            )
            .on(
                "A scheduler's word that containers' files are no longer needed.",
                Self::release,
            );
    }

    fn flush(&mut self, _: &mut Context<'_, Self>) {
        self.requests_shown.set(self.requests.len() as f64);
    }
}
