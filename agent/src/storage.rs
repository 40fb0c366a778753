//! The actor that measures the volumes and results of teams for a scheduler. In a secured cluster, only a server's
//! certificate may ask.
//!
//! A request gets the latest measurement, and starts the next one if that is due. The sandbox of an ended container is
//! measured once.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agent_core::Snapshot;
use agent_core::results::SandboxId;
use containerizer::folder_size;
use extensions::team_usage::{ACTOR, Measure, Measured};
use files::sandboxes::SandboxOwner;
use runtime::{
    Actor, Context, Declaration, Instant, Node, Pid, Placement, SpawnError, local_message,
};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::actor::SharedSnapshot;

/// Minimum pause after a measurement.
const MIN_PAUSE: Duration = Duration::from_secs(5);

/// Minimum pause as a multiple of the measurement's duration. It bounds the cost of volumes with many files.
const PAUSE_FACTOR: u32 = 20;

/// The kept sandboxes, each with whether its container has ended.
type Kept = Vec<(Arc<SandboxId>, bool)>;

/// The role and the bytes of each sandbox that no longer changes.
type FinalSizes = BTreeMap<Arc<SandboxId>, (String, u64)>;

/// Asks the agent's actor for the kept sandboxes.
pub(crate) struct ListKept(pub(crate) oneshot::Sender<Kept>);

local_message!(ListKept = "storage.ListKept");

struct Storage {
    published: SharedSnapshot,
    agent: Pid,
    latest: Option<Measured>,
    /// `None` during a measurement.
    final_sizes: Option<FinalSizes>,
    next: Option<Instant>,
}

pub(crate) fn start(published: &SharedSnapshot, agent: Pid, node: &Node) -> Result<(), SpawnError> {
    let actor = Storage {
        published: Arc::clone(published),
        agent,
        latest: None,
        final_sizes: Some(FinalSizes::new()),
        next: None,
    };
    node.spawn(ACTOR, actor, Placement::Here).map(drop)
}

impl Storage {
    fn serve(&mut self, from: &Pid, _: Measure, context: &mut Context<'_, Self>) {
        if let Some(latest) = &self.latest {
            context.send(from, latest.clone());
        }
        let (start, is_due) = (context.now(), self.next <= Some(context.now()));
        let Some(known) = self.final_sizes.take_if(|_| is_due) else {
            return;
        };
        let (sender, kept) = oneshot::channel();
        context.send_local(&self.agent, ListKept(sender));
        let (snapshot, asker) = (self.published.load_full(), from.clone());
        let measuring = async move {
            let kept = kept.await.ok()?;
            let walking = spawn_blocking(move || measure(&snapshot, kept, known));
            walking.await.ok()
        };
        context.run_as("measure", measuring, move |actor, done, context| {
            // It fails only while the process exits.
            let Some((measured, final_sizes)) = done else {
                return;
            };
            let duration = context.now() - start;
            let seconds = context.metrics().gauge("slave/storage_measurement_secs");
            seconds.set(duration.as_secs_f64());
            actor.next = Some(context.now() + (duration * PAUSE_FACTOR).max(MIN_PAUSE));
            context.send(&asker, measured.clone());
            (actor.latest, actor.final_sizes) = (Some(measured), Some(final_sizes));
        });
    }
}

impl Actor for Storage {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on(
            "A scheduler's request for the sizes of volumes and results.",
            Self::serve,
        );
    }
}

/// Returns a measurement, and the sizes that the next one can reuse. Blocks.
fn measure(snapshot: &Snapshot, kept: Kept, mut known: FinalSizes) -> (Measured, FinalSizes) {
    let (work_dir, mut measured) = (&snapshot.config.work_dir, Measured::default());
    let volumes = snapshot.state.total.iter();
    for volume in volumes.filter(|it| it.is_unsized_volume()) {
        if let Some((id, folder)) = volume.persistence_id().zip(volume.volume_path(work_dir)) {
            let bytes = folder_size(&[folder]).bytes;
            measured.volumes.insert(id.to_owned(), bytes);
        }
    }
    let mut final_sizes = FinalSizes::new();
    for (sandbox, has_ended) in kept {
        let size = known.remove(&sandbox);
        if let Some((role, bytes)) = size.or_else(|| role_and_bytes(&sandbox.path(work_dir))) {
            *measured.results.entry(role.clone()).or_default() += bytes;
            final_sizes.extend(has_ended.then_some((sandbox, (role, bytes))));
        }
    }
    (measured, final_sizes)
}

fn role_and_bytes(sandbox: &Path) -> Option<(String, u64)> {
    let role = SandboxOwner::read(sandbox)?.role?;
    Some((role, folder_size(&[sandbox.to_owned()]).bytes))
}
