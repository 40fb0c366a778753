//! The actor for the data of persistent volumes: their exports and imports, and the descriptions of a scheduler's copies.
//!
//! A volume has one transfer at a time, which ends as soon as a task gets the volume. An import changes the volume only
//! after the whole archive is unpacked and verified, and marks the volume while it exchanges the data.

mod descriptions;
mod fetcher;
mod files;
mod install;
mod transfer;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use extensions::descriptions::ACTOR;
use extensions::image_settings::ListedUpload;
use extensions::transfers::Sender;
use runtime::http::{Responder, Response, Upload};
use runtime::metrics::Gauge;
use runtime::{Actor, Context, Declaration, Node, Placement, SpawnError, local_message};
use tokio::sync::oneshot;
use tracing::{info, warn};

use self::descriptions::Descriptions;
pub(crate) use self::files::RealVolumeFiles;
pub use self::files::{ArchiveStream, FolderChange, FolderState, Packer, VolumeFiles};
use self::transfer::{Staged, TransferError, Volume};
use crate::actor::SharedSnapshot;

/// Maximum number of requests at the same time. Each has a process.
const MAX_REQUESTS: usize = 16;

/// Polling interval for a task that gets a volume during its transfer.
const USE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A request of a client that has the right to it.
pub(crate) struct VolumeRequest {
    pub(crate) id: String,
    pub(crate) role: String,
    pub(crate) operation: Operation,
    /// The client's principal, for the audit log.
    pub(crate) principal: Option<String>,
    pub(crate) responder: Responder,
}

local_message!(VolumeRequest = "agent.VolumeRequest");

pub(crate) enum Operation {
    Measure,
    Compare(ListedUpload),
    Export,
    Import {
        archive: Upload,
        sender: Sender,
        may_replace: bool,
    },
}

struct VolumeCopies {
    published: SharedSnapshot,
    files: Arc<dyn VolumeFiles>,
    descriptions: Descriptions,
    /// The exports and imports in progress, by their volumes' folders.
    transfers: BTreeMap<PathBuf, Transfer>,
    /// Number of measurements and comparisons in progress.
    measurements: usize,
    requests_shown: Gauge,
    is_polling: bool,
}

struct Transfer {
    volume: Volume,
    /// Ends it early, with the reason.
    abort: Option<oneshot::Sender<TransferError>>,
}

pub(crate) fn start(
    published: &SharedSnapshot,
    files: Arc<dyn VolumeFiles>,
    node: &Node,
) -> Result<(), SpawnError> {
    let actor = VolumeCopies {
        published: Arc::clone(published),
        files,
        descriptions: Descriptions::default(),
        transfers: BTreeMap::new(),
        measurements: 0,
        requests_shown: node.metrics().gauge("slave/volume_transfers"),
        is_polling: false,
    };
    node.spawn(ACTOR, actor, Placement::Here).map(drop)
}

impl VolumeCopies {
    fn serve(&mut self, request: VolumeRequest, context: &mut Context<'_, Self>) {
        let (responder, principal) = (request.responder, request.principal);
        let volume = match self.admit(&request.id, &request.role) {
            Ok(volume) => volume,
            Err(error) => return responder.answer(error.response()),
        };
        match request.operation {
            Operation::Measure => self.measure(volume, responder, context),
            Operation::Compare(upload) => {
                self.measurements += 1;
                let comparing = self.files.compare(volume.folder().to_owned(), upload);
                context.run(comparing, move |actor, left, _| {
                    actor.measurements -= 1;
                    responder.answer(match left {
                        Ok(left) => Response::json(&left),
                        Err(error) => Response::text(422, error),
                    });
                });
            }
            Operation::Export => {
                info!(principal, %volume, "audit: a client exports a volume");
                self.export(volume, responder, context);
            }
            Operation::Import {
                archive,
                sender,
                may_replace,
            } => {
                info!(principal, %volume, replaces = may_replace, "audit: a client imports a volume");
                let aborted = match self.begin(&volume, context) {
                    Ok(aborted) => aborted,
                    Err(error) => return responder.answer(error.response()),
                };
                let staging = volume.clone().stage(archive, sender, may_replace, aborted);
                context.run(staging, move |actor, staged, context| {
                    actor.install(volume, staged, responder, context);
                });
            }
        }
    }

    fn admit(&self, id: &str, role: &str) -> Result<Volume, TransferError> {
        let snapshot = self.published.load();
        if snapshot.state.recovery_time.is_none() {
            return Err(TransferError::Recovering);
        }
        let volume =
            Volume::find(&snapshot, &self.files, id, Some(role)).ok_or(TransferError::Missing)?;
        if self.requests() >= MAX_REQUESTS {
            return Err(TransferError::Overloaded(MAX_REQUESTS));
        }
        Ok(volume)
    }

    fn requests(&self) -> usize {
        self.transfers.len() + self.measurements
    }

    fn measure(&mut self, volume: Volume, responder: Responder, context: &mut Context<'_, Self>) {
        self.measurements += 1;
        context.run(volume.clone().measure(), move |actor, usage, _| {
            actor.measurements -= 1;
            let is_in_use = volume.check_unused(&actor.published.load()).is_err();
            responder.answer(match usage {
                Ok(usage) => Response::json(&extensions::transfers::Usage { is_in_use, ..usage }),
                Err(error) => error.response(),
            });
        });
    }

    fn export(&mut self, volume: Volume, responder: Responder, context: &mut Context<'_, Self>) {
        let aborted = match self.begin(&volume, context) {
            Ok(aborted) => aborted,
            Err(error) => return responder.answer(error.response()),
        };
        context.run(
            volume.clone().export(responder, aborted),
            move |actor, ending, _| {
                // The client may begin the next transfer as soon as it has the end of this one.
                actor.transfers.remove(volume.folder());
                if let Err(error) = ending.send(volume.check_unused(&actor.published.load())) {
                    warn!(%volume, "an export has failed: {error}");
                }
            },
        );
    }

    /// Exchanges a volume's data for the staged one, unless a task has got the volume meanwhile.
    fn install(
        &mut self,
        volume: Volume,
        staged: Result<Staged, TransferError>,
        responder: Responder,
        context: &mut Context<'_, Self>,
    ) {
        // A launch shows in the snapshot before it looks for the mark. So one of the two sees the other.
        let unused = volume.check_unused(&self.published.load());
        context.run(
            volume.clone().install(staged, unused),
            move |actor, result, _| {
                actor.transfers.remove(volume.folder());
                responder.answer(match result {
                Ok(lost) => Response::json(&lost),
                Err(error) => {
                    warn!(%volume, "an import has failed: {}", error.to_string().escape_debug());
                    error.response()
                }
            });
            },
        );
    }

    /// Records the transfer of a volume that neither a task nor another transfer has. Returns the signal that ends it.
    fn begin(
        &mut self,
        volume: &Volume,
        context: &mut Context<'_, Self>,
    ) -> Result<oneshot::Receiver<TransferError>, TransferError> {
        volume.check_unused(&self.published.load())?;
        if self.transfers.contains_key(volume.folder()) {
            return Err(TransferError::Busy);
        }
        let (abort, aborted) = oneshot::channel();
        let transfer = Transfer {
            volume: volume.clone(),
            abort: Some(abort),
        };
        self.transfers.insert(volume.folder().to_owned(), transfer);
        if !self.is_polling {
            self.abort_used(context);
        }
        Ok(aborted)
    }

    /// Ends the transfers whose volumes a task has got, and looks again while there are any.
    fn abort_used(&mut self, context: &mut Context<'_, Self>) {
        let snapshot = self.published.load();
        for transfer in self.transfers.values_mut() {
            if let Err(error) = transfer.volume.check_unused(&snapshot)
                && let Some(abort) = transfer.abort.take()
            {
                // The transfer may be past the point at which it can be ended.
                let _ = abort.send(error);
            }
        }
        self.is_polling = !self.transfers.is_empty();
        if self.is_polling {
            context.after(USE_POLL_INTERVAL, Self::abort_used);
        }
    }
}

impl Actor for VolumeCopies {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on("A scheduler's descriptions of its copies.", Self::describe)
            .on_local(
                "A client's request to measure, export or import a volume.",
                |actor, _, request: VolumeRequest, context| actor.serve(request, context),
            );
    }

    fn flush(&mut self, _: &mut Context<'_, Self>) {
        self.requests_shown.set(self.requests() as f64);
    }
}
